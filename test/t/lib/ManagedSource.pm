# For tests of kafka.create_relay(): a source, its relay, and what they must have in common.
package ManagedSource;

use strict;
use warnings;

use Exporter qw(import);
use JSON::XS ();
use Session ();
use Test::More ();
use TransactionalKafka;

our @EXPORT = qw(new_source new_relay address_of create_relay catch_up relay_becomes has_copies list_leftovers
  list_changes fold_topic try_sql open_session);

my $json = JSON::XS->new->canonical->allow_nonref;

# TK_SOURCE_INSTALL names the folder of another PostgreSQL, to run the sources that don't need the extension.
sub new_source
{
	my ($name, $configuration) = @_;
	my $other = $ENV{TK_SOURCE_INSTALL};

	local $ENV{TK_STAGE}   = '';
	local $ENV{TK_SPEEDUP} = '';
	return new_node($name, "shared_preload_libraries = ''\n" . ($configuration // ''), $other ? (install_path => $other) : ());
}

sub new_relay
{
	my ($name, $configuration) = @_;
	my $node = new_node($name, "wal_retrieve_retry_interval = 200ms\n" . ($configuration // ''));

	create_server($node);
	return $node;
}

sub address_of
{
	my ($source, $database) = @_;
	return $source->connstr($database // 'postgres') =~ s/'//gr . ' password=not_to_be_shown';
}

# Returns the messages, also those of an error.
sub try_sql
{
	my ($node, $sql) = @_;
	my (undef, undef, $messages) = $node->psql('postgres', $sql);

	return $messages;
}

# Returns a function that runs SQL in a session of its own, which lasts.
sub open_session
{
	my ($node) = @_;
	my $session = Session->new($node, 'postgres');

	return sub {
		my ($rows, $error) = $session->run(@_);

		die "error in @_: $error" if defined $error;
		return $rows;
	};
}

sub create_relay
{
	my ($relay, $name, $source, $arguments) = @_;

	query($relay, "CALL kafka.create_relay('$name', " . quote(address_of($source)) . ($arguments ? ", $arguments)" : ')'));
	return;
}

sub catch_up
{
	my ($relay) = @_;

	query($relay, q(SELECT kafka.wait_for_relay(relay, '240s'), state, reason FROM kafka.relays)) =~ /^(f.*)/
	  and die "the relay has not caught up: $1";
	return;
}

# Returns the hint as soon as "state|reason" matches.
sub relay_becomes
{
	my ($relay, $pattern, $name) = @_;
	my $shown;

	wait_until { ($shown = query($relay, 'SELECT state, reason, hint FROM kafka.relays')) =~ $pattern }
	sub { "\"$name\"; the relay shows: $shown" };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::like($shown, $pattern, $name);
	return $shown =~ s/.*\|//sr;
}

# Lists the tables with their columns, keys, parents and rows.
sub list_tables
{
	my ($node, $pattern) = @_;

	return query($node, <<"SQL");
SET TimeZone = UTC;
SELECT c.oid::regclass, c.relkind, c.relreplident,
	(SELECT string_agg(inhparent::regclass::text, ',' ORDER BY inhseqno) FROM pg_inherits WHERE inhrelid = c.oid),
	(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p'), a.definitions,
	CASE c.relkind WHEN 'r' THEN (xpath('//sum/text()', query_to_xml(format(
		'SELECT count(*) || '' '' || coalesce(md5(string_agg(ROW(%1\$s)::text, '''' ORDER BY ROW(%1\$s)::text COLLATE "C")), '''') AS sum '
		'FROM ONLY %2\$s', a.names, c.oid::regclass), false, false, '')))[1]::text END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
	SELECT string_agg(quote_ident(attname), ', ' ORDER BY attname),
		string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod), CASE WHEN attnotnull THEN 'NOT NULL' END), ', '
			ORDER BY attname)
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '') a (names, definitions)
WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND n.nspname !~ '^(pg_|kafka|information_schema)'
	AND n.nspname || '.' || c.relname ~ '$pattern'
ORDER BY c.oid::regclass::text COLLATE "C"
SQL
}

# Checks by plain queries that the relay has the source's tables, or those that match a pattern.
sub has_copies
{
	my ($relay, $source, $name, $pattern) = @_;

	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is_deeply(map({ [ split /\n/, list_tables($_, $pattern // '') ] } $relay, $source), $name);
}

sub list_leftovers
{
	my ($source) = @_;

	return query($source, <<'SQL');
SELECT name FROM (
	SELECT slot_name FROM pg_replication_slots UNION ALL SELECT nspname FROM pg_namespace UNION ALL
	SELECT pubname FROM pg_publication UNION ALL SELECT evtname FROM pg_event_trigger) o (name)
WHERE name ~ 'relay' ORDER BY 1
SQL
}

# Returns a line for each record of a topic, without what names its server.
sub list_changes
{
	my ($topic) = @_;

	return map {
		my $value = value($_);
		join ' ', $_->{key} // 'null', $value ? ($value->{op}, $json->encode($value->{before}), $json->encode($value->{after})) : ();
	} consume($topic);
}

# Returns the rows that a consumer has who keeps the last one of each key.
sub fold_topic
{
	my ($topic) = @_;
	my %rows = map { $_->{key} // 'null' => value($_) } consume($topic);

	return [ sort map { $json->encode($_->{after}) } grep { $_ && $_->{after} } values %rows ];
}

1;
