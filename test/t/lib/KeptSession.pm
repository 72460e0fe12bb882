# Keeps the session of query() for the next call. A new backend, with its empty caches, costs several times as much as
# a test's usual statement.
#
# No test may notice that. The session is reset before each use. It ends before any SQL that could see it, wait for it,
# or give later sessions other settings, and before its server is stopped or reloaded. "make check-all" keeps none.
#
# A server named "source" or "relay" also keeps sessions in other databases, and gives them ordinary scripts. At a
# source each new session would compile and plan the event triggers again.
package KeptSession;

use strict;
use warnings;

use PostgreSQL::Test::Cluster ();
use Session ();
use Tier qw(is_check_all);

my %kept;    # by process and server, and then by database, so that a forked process leaves its parent's alone

# These leave nothing behind in their session, unless they match the next pattern too.
my $ordinary = qr/^\s*(?:SELECT|WITH|INSERT|UPDATE|DELETE|TRUNCATE|CALL|(?:CREATE|ALTER|DROP) TABLE)\b/;
my $ordinary_in_script = qr/$ordinary|^(?:BEGIN|COMMIT|(?:CREATE|ALTER|DROP) (?:UNIQUE|INDEX|SCHEMA|TYPE|DOMAIN))\b/;

my $concerns_sessions = join '|', 'pg_stat_(?!activity)', '_replication_slot\(', 'kafka\.serialize',
  '(?i:(?:ALTER|CREATE|DROP) (?:DATABASE|ROLE|USER|SYSTEM))',
  qw(DATABASE ROLE USER SYSTEM pg_reload_conf pg_backend_ pg_advisory pg_temp pg_replication_origin);
my $sees_kept_session = qr/$concerns_sessions|pg_stat_activity/;

sub end
{
	my ($node) = @_;

	$_->finish foreach values %{ delete $kept{"$$ $node"} // {} };
	return;
}

# Returns what Session::run() does, or nothing if the server doesn't let us in.
sub run_in_session
{
	my ($node, $database, $keep, @statements) = @_;

	# Other programs drop and copy the other databases.
	$keep &&= !is_check_all() && $node->pg_version >= 15 && ($database eq 'postgres' || $node->{shares_sessions});
	my $session = $keep && delete $kept{"$$ $node"}{$database};

	$session = $session->finish if $session && !$session->renew($node, $database);
	$session ||= Session->new($node, $database) or return;
	my @result = $session->run(@statements);

	# A backend that ends reports its statistics; one that stays would keep them for up to ten seconds. Version 14
	# lacks this function, and keeps no session.
	if ($keep && $session->is_idle)
	{
		$session->run('SELECT pg_catalog.pg_stat_force_next_flush()');
		$kept{"$$ $node"}{$database} = $session;
	}
	else { $session->finish; }
	return @result;
}

# Runs a single statement.
sub run
{
	my ($node, $database, $sql) = @_;
	my $is_ordinary = $sql =~ $ordinary && $sql !~ /$concerns_sessions/;

	end($node) if $sql =~ /$concerns_sessions/ || ($database ne 'postgres' && $sql =~ $sees_kept_session);
	return run_in_session($node, $database, $is_ordinary, $sql);
}

# Runs several statements, as psql would.
sub run_script
{
	my ($node, $database, @statements) = @_;
	my $is_ordinary = !grep { $_ !~ $ordinary_in_script || $_ =~ $sees_kept_session } @statements;

	end($node) if "@statements" =~ $sees_kept_session;
	return run_in_session($node, $database, $is_ordinary && $node->{shares_sessions}, @statements);
}

foreach my $name (qw(psql reload restart stop promote))
{
	my $method = PostgreSQL::Test::Cluster->can($name);

	no strict 'refs';          ## no critic (ProhibitNoStrict)
	no warnings 'redefine';    ## no critic (ProhibitNoWarnings)
	*{"PostgreSQL::Test::Cluster::$name"} = sub {
		end($_[0]) if $name ne 'psql' || ($_[2] // '') =~ $sees_kept_session;
		goto &$method;
	};
}

1;
