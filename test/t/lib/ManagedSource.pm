# For tests of kafka.create_relay(): a source, its relay, and what they must have in common.
package ManagedSource;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename qw(dirname);
use File::Path ();
use File::Spec ();
use JSON::XS ();
use PostgreSQL::Test::Utils qw(slurp_file);
use Session ();
use Test::More ();
use TransactionalKafka;

our @EXPORT = qw(new_source new_hosted_source new_relay address_of create_relay catch_up relay_becomes has_copies
  list_leftovers list_changes fold_topic try_sql open_session run_hint stop_applying migrate_unreported prepare_source
  run_script_hint stores_rows store_argument repeat_unstored count_scanned lose_relay await_files await_notes read_notes
  create_storing_relay withhold_values read_no_values rewrite_unexplained run_in_schemas);

my $json = JSON::XS->new->canonical->allow_nonref;

# A test of the copies lets its relay store all tables, or with TK_STORE=off none.
sub stores_rows { return ($ENV{TK_STORE} // '') ne 'off'; }
sub store_argument { return sprintf q(, options => '{"store": %s}'), stores_rows() ? 'true' : 'false'; }

# Runs another file of the test's folder in that mode. Its topics have the same names, so it gets another broker.
sub repeat_unstored
{
	my ($file) = @_;

	local $ENV{TK_STORE} = 'off';
	local $ENV{BROKER} = start_broker('unstored')->address;
	do(File::Spec->rel2abs($file, dirname($0))) // die "$file: " . ($@ || $!);
	return;
}

# TK_SOURCE_INSTALL names the folder of another PostgreSQL, to run the sources that don't need the extension.
sub new_source
{
	my ($name, $configuration) = @_;
	my $other = $ENV{TK_SOURCE_INSTALL};

	local $ENV{TK_STAGE}   = '';
	local $ENV{TK_SPEEDUP} = '';
	return new_node($name, "shared_preload_libraries = ''\n" . ($configuration // ''),
		$other ? (install_path => $other) : ());
}

# Returns a source whose role "admin" is a provider's administrator, and a function to call after create_relay().
#
# TK_SUPAUTILS names the library with which Supabase gives a role these rights. Without it only a superuser can create
# an event trigger, so the role is a superuser until that function is called.
sub new_hosted_source
{
	my ($name) = @_;
	my $library = $ENV{TK_SUPAUTILS};
	my $source  = new_source($name,
		$library ? "shared_preload_libraries = '$library'\nsupautils.privileged_role = admin\n" : '');

	query($source, 'CREATE ROLE admin LOGIN REPLICATION; GRANT CREATE ON DATABASE postgres TO admin');
	query($source, 'ALTER ROLE admin SUPERUSER') unless $library;
	return ($source, sub { query($source, 'ALTER ROLE admin NOSUPERUSER') });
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
	my ($node, $database) = @_;
	my $session = Session->new($node, $database // 'postgres');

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

sub create_storing_relay
{
	my ($relay, $name, $source, $arguments) = @_;

	return create_relay($relay, $name, $source, join ', ', $arguments // (), store_argument() =~ s/^, //r);
}

# Runs the script that kafka.prepare_source_sql() prints for these arguments, as the role "admin".
sub prepare_source
{
	my ($relay, $source, $arguments) = @_;
	my $script = query($relay, "SELECT kafka.prepare_source_sql($arguments)");

	$source->safe_psql('postgres', $script, extra_params => [ '-U', 'admin' ]);
	return;
}

sub run_script_hint
{
	my ($relay, $source, $hint) = @_;

	return prepare_source($relay, $source,
		$hint =~ /prepare_source_sql\((.*)\) prints/ ? $1 : die "no script in: $hint");
}

sub catch_up
{
	my ($relay) = @_;
	my $timeout = 0.8 * $PostgreSQL::Test::Utils::timeout_default;

	query($relay, "SELECT kafka.wait_for_relay(relay, '${timeout}s') FROM kafka.relays") eq 'f'
	  and die 'the relay has not caught up: ' . query($relay, 'SELECT state, reason FROM kafka.relays');
	return;
}

# Returns the hint as soon as "state|reason" matches.
sub relay_becomes
{
	my ($relay, $pattern, $name) = @_;
	my ($shown, $hint);

	# A pattern in the reason or the hint may have a "|" too.
	wait_until {
		($shown, $hint) = split /\x1f/, query($relay, 'SELECT state, reason, concat(chr(31), hint) FROM kafka.relays'), 2;
		($shown .= $hint //= '') =~ $pattern;
	}
	sub { "\"$name\"; the relay shows: $shown" };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::like($shown, $pattern, $name);
	return $hint;
}

sub run_hint
{
	my ($node, $hint) = @_;

	query($node, $hint =~ /((?:CALL|ALTER) .*?)(?: goes on| creates|\.$)/ ? $1 : die "no statement in: $hint");
	return;
}

sub stop_applying
{
	my ($relay, $source) = @_;
	my $slot = query($relay, 'SELECT slot_name FROM kafka.relays');

	query($relay, "ALTER SUBSCRIPTION $slot DISABLE");
	wait_until { query($source, "SELECT active FROM pg_replication_slots WHERE slot_name = '$slot'") ne 't' }
	'the slot to be free';
	return;
}

# Runs the statements so that the relay can't read the TOASTed values that they leave unchanged in these tables. Their
# records get placeholders. Returns the session whose COMMIT lets the relay read the whole rows.
sub withhold_values
{
	my ($relay, $source, $tables, @statements) = @_;
	my $locker = open_session($source);

	stop_applying($relay, $source);
	query($source, $_) foreach @statements;
	$locker->('BEGIN; LOCK ' . join ', ', @$tables);
	query($relay, 'ALTER SUBSCRIPTION ' . query($relay, 'SELECT slot_name FROM kafka.relays') . ' ENABLE');
	return $locker;
}

# Lets the relay's reads of the TOASTed values of UPDATEs find no row. So each such record has placeholders, and the
# whole row follows. Such a read takes no row unless its snapshot sees the UPDATE (src/relay/tap/value_reads.c).
sub read_no_values
{
	my ($source) = @_;

	query($source, <<'SQL');
ALTER FUNCTION pg_catalog.pg_visible_in_snapshot RENAME TO is_really_visible;
CREATE FUNCTION pg_catalog.pg_visible_in_snapshot(xid8, pg_snapshot) RETURNS boolean LANGUAGE sql STABLE
RETURN current_query() !~ 'sees_writer' AND is_really_visible($1, $2);
SQL
	return;
}

# With "confirm": "kafka" the slot passes a position only when the notes for a successor are newer.
sub await_notes
{
	my ($source, $name) = @_;
	my $position = query($source, 'SELECT pg_current_wal_lsn()');
	my $slots    = "pg_replication_slots WHERE slot_name ^@ 'kafka_relay_" . ($name // '') . "'";

	query($source, 'SELECT pg_current_xact_id()');    # an idle source would stay at that position
	wait_until { query($source, "SELECT count(*) FROM $slots AND confirmed_flush_lsn > '$position'") } 'the notes';
	return;
}

# Returns the text of the notes that a successor of this relay would find.
sub read_notes
{
	my ($relay, $source) = @_;

	return query($source, 'TABLE kafka_relay_' . query($relay, 'SELECT name FROM kafka.relay') . '.message');
}

# Kills the relay, and deletes its data directory unless the test wants the relay to come back. Most tests
# pause a pipeline only to make it lag, so the notes forget each pause unless the test passes "keeps_pauses".
sub lose_relay
{
	my ($relay, $source, %o) = @_;

	crash($relay);
	File::Path::remove_tree($relay->data_dir) unless $o{comes_back};
	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name ~ 'kafka.relay')) }
	"the end of the relay's sessions";
	return if $o{keeps_pauses};
	foreach my $notes (split /\n/, query($source, q(SELECT oid::regclass FROM pg_class
		WHERE relname = 'message' AND relnamespace::regnamespace::text ^@ 'kafka_relay_')))
	{
		query($source, "UPDATE $notes SET body = body #- '{note, paused}' WHERE body -> 'note' ? 'paused'")
		  if query($source, "SELECT count(*) FROM $notes WHERE body -> 'note' ? 'paused'");
	}
	return;
}

# Supabase skips event triggers for superusers. The relay can't see that here either.
sub migrate_unreported
{
	my ($source, $sql) = @_;
	my $alter = q(SELECT string_agg('ALTER EVENT TRIGGER ' || evtname || ' DISABLE', '; ') FROM pg_event_trigger);
	my $off   = query($source, $alter);

	query($source, "BEGIN; $off; $sql; " . $off =~ s/DISABLE/ENABLE ALWAYS/gr . '; COMMIT');
	return;
}

# Rewrites a table by ALTER COLUMN so that the catalog doesn't show which command has made the table's new file.
sub rewrite_unexplained
{
	my ($source, $table, $change) = @_;

	query($source, "BEGIN; ALTER TABLE $table ALTER $change; SAVEPOINT s; REINDEX TABLE $table; END");
	return;
}

# Waits until the relay knows the present files of these tables. After an unreported rewrite only a survey finds them,
# for which catch_up() doesn't wait.
sub await_files
{
	my ($relay, $source, @tables) = @_;
	my $names = join ',', @tables;
	my $files = query($source, "SELECT array_agg(pg_relation_filenode(t)) FROM unnest('{$names}'::regclass[]) t");

	wait_until { query($relay, "SELECT array_agg(description ->> 'file') @> '$files' FROM kafka.relay_table") eq 't' }
	'the survey';
	return;
}

sub list_tables
{
	my ($node, $pattern, @database) = @_;
	my $sql = slurp_file(dirname(__FILE__) . '/../tools/copies.sql') =~ s/~ \K:pattern/quote($pattern)/er;

	return query($node, "SET TimeZone = UTC;\n$sql", @database);
}

# Checks by plain queries that the relay has the source's tables, or those that match a pattern. The source's database
# may follow, as for query(). Copies that aren't stored must be empty.
sub has_copies
{
	my ($relay, $source, $name, $pattern, @database) = @_;

	catch_up($relay);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is_deeply([ split /\n/, list_tables($relay, $pattern // '') ],
		[ map { stores_rows() ? $_ : s/\|\d+ \w+$/|0/r } split /\n/, list_tables($source, $pattern // '', @database) ],
		$name);
}

# Returns how many of a table's rows were read. A session has reported its counts when it has ended.
sub count_scanned
{
	my ($source, $table, @database) = @_;

	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity
		WHERE application_name ~ '^(transactional_)?kafka.relay')) } "the end of the relay's sessions";

	# PostgreSQL 14 answers from a file of statistics that may be half a second old.
	if ($source->pg_version < 15)
	{
		my $end = query($source, 'SELECT now()');

		wait_until { query($source, "SELECT pg_stat_get_snapshot_timestamp() > '$end'", @database) eq 't' } 'statistics';
	}
	return query($source,
		"SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relid = t.relid)
		FROM pg_stat_user_tables t WHERE relname = '$table'", @database);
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

# Runs one transaction in each schema: on the relay for the schema "direct", and otherwise at the source.
sub run_in_schemas
{
	my ($relay, $source, $sql, @schemas) = @_;

	query($_ eq 'direct' ? $relay : $source, "BEGIN; SET LOCAL search_path = $_; $sql; COMMIT") foreach @schemas;
	return;
}

# Returns a line for each record of a topic, without what names its server.
sub list_changes
{
	my ($topic) = @_;

	return map {
		my $value = value($_);
		join ' ', $_->{key} // 'null',
			$value ? ($value->{op}, $json->encode($value->{before}), $json->encode($value->{after})) : ();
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
