# Updates relays that the binaries of 1.4 to 2.0 have made. Nothing is lost, repeated, compared or copied again.
# "make updates" and "test/run/releases relay" build those binaries and run this file.
use strict;
use warnings;

use Clones qw(copy_disk);
use Container;
use Cwd qw(abs_path);
use ExtensionObjects;
use File::Basename qw(dirname);
use IPC::Run ();
use JSON::PP ();
use List::Util qw(max);
use ManagedSource;
use MIME::Base64 qw(decode_base64);
use Pace qw(set_read_rate);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;

plan skip_all => 'run by "make updates"' unless $ENV{TK_RELEASES};

my $docker      = abs_path(dirname(__FILE__) . '/../../../docker');
my $load_script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my ($current)   = slurp_file("$docker/../src/base/version.h") =~ /TK_VERSION "(.*)"/;

# A comparison raises "doubts", and a copy changes the file.
my $list_copies = <<'SQL';
SELECT "table", doubts, pg_relation_filenode("table") FROM kafka.relay_table WHERE "table"::text !~ '^added' ORDER BY 1
SQL

my $list_old_defaults = 'SELECT store, confirm, old_defaults FROM kafka.relay';
my $old_defaults      = 'true|disk|{"store": true, "confirm": "disk", "children": false, "computed_columns": false, '
  . '"generated_columns": false, "set_replica_identity": false}';

# Each call has the next number, and reads exactly two rows: the counter and its event.
my $application = <<'SQL';
CREATE TYPE stage AS ENUM ();
CREATE TABLE counter (id int PRIMARY KEY, n int);
CREATE TABLE ledger (id int PRIMARY KEY, card text);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
CREATE TABLE idle (id int PRIMARY KEY);
INSERT INTO counter VALUES (1, 0);
INSERT INTO idle VALUES (1);
CREATE FUNCTION work() RETURNS int LANGUAGE plpgsql AS $$
DECLARE
	number int;
BEGIN
	UPDATE counter SET n = n + 1 RETURNING n INTO number;
	INSERT INTO ledger VALUES (number, '4111');
	INSERT INTO outbox (id, payload) VALUES (number, number);
	DELETE FROM outbox;
	RETURN number;
END $$;
SQL
append_to_file($load_script, 'SELECT work()');

# Each part sets these: the name of its relay and pipeline, their first version, their servers, and the first number
# after each migration.
my ($name, $version, $source, $relay, %migrations);

# Skips the subtest if this run lacks the binaries of the version.
sub require_release
{
	($version) = @_;
	plan skip_all => "it needs version $version" unless grep { $_ eq $version } split ' ', $ENV{TK_VERSIONS};
	return;
}

sub start_servers
{
	$name = shift;
	require_release(@_);
	local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version";

	%migrations = ();
	$source     = new_source("${name}_source");
	$relay      = new_relay($name);
	return;
}

sub start_new_binaries
{
	$relay->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$relay->start;
	wait_until { extension_version($relay) eq $current } 'the update of the catalog';
	return;
}

sub run_image_script
{
	my ($folder, $command, $options) = @_;
	local %ENV = (%ENV, PGHOST => $relay->host, PGPORT => $relay->port, POSTGRES_DB => 'postgres',
		POSTGRES_USER => query($relay, 'SELECT current_user'), RELAY_NAME => $name, RELAY_BROKERS => broker(),
		RELAY_SOURCE  => address_of($source), RELAY_INCLUDE => '.*', RELAY_OPTIONS => JSON::PP::encode_json($options));

	my $output;
	return ok(IPC::Run::run([ "$folder/kafka-relay", $command ], '<', \undef, '>&', \$output), "kafka-relay $command")
	  || diag $output;
}

# Returns '' for the objects of 1.4.
sub read_source_version
{
	my $call = "kafka_relay_$name.version()";

	return query($source, "SELECT to_regprocedure('$call')") && query($source, "SELECT $call");
}

sub is_still_old
{
	return is(extension_version($relay) . '|' . read_source_version(), $version eq '1.4' ? '1.4|' : "$version|$version",
		"catalog and source are those of $version");
}

sub await_new_source
{
	wait_until { read_source_version() !~ /^(\Q$version\E)?$/ } 'the new objects at the source';
	return is(read_source_version(), $current, 'the source is updated');
}

# A process reports its reads at the latest when it ends, so the relay must be stopped.
sub count_rows_read
{
	my $others = q(FROM pg_stat_activity WHERE datname IS NOT NULL AND pid <> pg_backend_pid());

	wait_until { query($source, "SELECT count(*) $others") eq '0' } 'the end of the sessions at the source';
	return query($source,
		q(SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_user_tables WHERE schemaname = 'public'));
}

sub work { return $source->safe_psql('postgres', 'SELECT work()'); }

# Changes a type and a table, and creates a table, between other rows.
sub migrate
{
	my ($stage) = @_;

	work();
	$migrations{$stage} = $source->safe_psql('postgres', <<"SQL");
ALTER TYPE stage ADD VALUE '$stage';
CREATE TABLE added_$stage (id int PRIMARY KEY, stage stage);
INSERT INTO added_$stage VALUES (1, '$stage');
BEGIN;
LOCK counter;
ALTER TABLE ledger ADD $stage int, ALTER $stage SET DEFAULT 7;
SELECT work();
COMMIT;
SQL
	return;
}

sub await_progress
{
	my $number = work();

	wait_until { query($relay, 'SELECT n FROM counter') > $number + 10 } 'new rows at the relay';
	return;
}

sub expect_ledger_row
{
	my ($id) = @_;

	return [ 'c', { id => $id, map { $_ => 7 } grep { $migrations{$_} <= $id } keys %migrations } ];
}

# Returns the number of calls so far.
sub has_each_change_once
{
	my ($when, $copies) = @_;
	my $count = work();

	catch_up($relay);
	settle($relay, $name);
	is_deeply([ map { [ @{ value($_) }{qw(op after)} ] } consume("$name.public.ledger") ],
		[ map { expect_ledger_row($_) } 1 .. $count ], "$when each insert has come once, with its columns and mask");
	is_deeply([ values_of('after.n', consume("$name.public.counter")) ], [ 0 .. $count ], '... and each update');
	is_deeply([ map { $_->{payload} } consume("$name.events") ], [ 1 .. $count ], '... and each deleted event');
	is_deeply([ list_changes("$name.public.idle") ], ['{"id":1} r null {"id":1}'], '... and the snapshot');
	is_deeply([ list_changes("$name.public.added_$_") ], [qq({"id":1} c null {"id":1,"stage":"$_"})],
		"... and the row of added_$_")
	  foreach sort keys %migrations;
	is(query($relay, $list_copies), $copies, '... no copy was in doubt or rewritten');
	is(query($relay, 'SELECT kind, reason FROM kafka.warnings'), '', '... and there is no warning');
	is(query($relay, 'SELECT state, reason FROM kafka.relays'), 'running|', '... nor a reason');
	return $count;
}

# The two functions get the options of the pipeline. The second one runs when the new binaries have started.
sub update_running_relay
{
	my ($create, $after_start) = @_;
	my %options = (include => '.*', topic_partitions => 1, tables => {
			ledger => { mask  => { card => 'omit' } },
			outbox => { route => 'outbox', outbox => { topic => "$name.events" } } });

	$source->safe_psql('postgres', $application);
	$create->(\%options);
	settle($relay, $name);
	my $copies = query($relay, $list_copies);
	migrate('released');
	my $before = has_each_change_once("under $version", $copies);
	$relay->stop;
	my $rows_read = count_rows_read();
	cmp_ok($rows_read, '>', 2 * $before, "the source's statistics show the first copy");
	migrate("backlog_$_") foreach 1, 2;

	my $log_start = -s $relay->logfile;
	my $load = IPC::Run::start([ qw(pgbench -n -R 100 -T 3600 -f), $load_script, $source->connstr('postgres') ],
		'>&', \my $output);
	start_new_binaries();
	$after_start->(\%options);
	await_progress();
	migrate('after_update');
	await_new_source();
	migrate('new_source');
	await_progress();
	$load->kill_kill;
	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT work()')) }
	'the end of the load';
	has_each_change_once('after the update', $copies);
	like((consume(query($relay, 'SELECT progress_topic FROM kafka.pipeline_state')))[-1]{payload},
		qr{"source_lsn":"0/\w\w+"}, "the progress record has the source's position");

	$relay->restart;
	migrate('restarted');
	my $after = has_each_change_once('after a restart', $copies);
	is_deeply([ (values_of('source.version', consume("$name.public.ledger")))[ $before - 1, $before ] ],
		[ $version, extension_version($relay) ], 'the new library has sent the backlog');
	$relay->stop;
	is(count_rows_read() - $rows_read, 2 * ($after - $before), 'only the application has read rows at the source');
	is_deeply([ slurp_file($relay->logfile, $log_start) =~ /((?:WARNING: |has copied table).*)/g ], [],
		'the log has no warning and no copy');
	return $source->stop;
}

subtest 'by SQL' => sub {
	start_servers('updated_sql', '1.4');
	update_running_relay(
		sub { create_relay($relay, $name, $source); create_pipeline($relay, $name, options => $_[0]) },
		sub { });
};

subtest "by the image's scripts" => sub {
	start_servers('updated_image', '1.4');
	update_running_relay(
		sub { run_image_script("$ENV{TK_RELEASES}/$version.docker", 'apply', @_) },
		sub {
			run_image_script($docker, 'apply', @_);
			catch_up($relay);
			settle($relay, $name);
			run_image_script($docker, 'health', @_);
		});
};

# Returns the call that creates the relay.
sub prepare_own_role
{
	query($source, 'CREATE ROLE admin LOGIN SUPERUSER; CREATE ROLE relay LOGIN REPLICATION');
	query($source, $_) foreach @_;
	prepare_source($relay, $source, "'$name', 'relay'");
	return "CALL kafka.create_relay('$name', " . quote(address_of($source) . ' user=relay') . ')';
}

# The relay goes on with the objects of 1.8 or later. With older ones it applies nothing until the script has run.
sub run_awaited_script
{
	my $goes_on = $version ge '1.8';
	my $hint    = relay_becomes($relay, $goes_on ? qr/^running\|.*needs the administrator/ : qr/^failed\|.*older than/,
		'the relay asks for the script');
	my $applied = query($relay, 'SELECT n FROM counter');

	migrate('old_source');
	if ($goes_on)
	{
		await_progress();
		is(read_source_version(), $version, 'the relay works with the older objects');
	}
	else
	{
		my $refusals = logged($relay, qr/ERROR: .*at the source are older than/);

		wait_until { logged($relay, qr/ERROR: .*at the source are older than/) > $refusals + 1 } 'further attempts';
		is(query($relay, 'SELECT n FROM counter'), $applied, 'the relay waits meanwhile');
	}
	run_script_hint($relay, $source, $hint);
	return relay_becomes($relay, qr/^running\|\|/, 'the script ends that request');
}

# The test reads the relay's copies, which only releases before 2.0 store by default.
foreach my $released (qw(1.5 1.6 1.7 1.8 2.0))
{
	subtest "a relay of $released with a role of its own" => sub {
		start_servers('updated_role_' . $released =~ tr/./_/r, $released);
		my $store = $released ge '2.0' ? q(, options => '{"store": true}') : '';

		update_running_relay(
			sub { query($relay, prepare_own_role() =~ s/\)$/$store)/r); create_pipeline($relay, $name, options => $_[0]) },
			\&run_awaited_script);
	};
}

subtest 'a lost relay of 1.5' => sub {
	start_servers('updated_lost', '1.5');
	my %options = (include => '.*', topic_partitions => 1,
		tables => { outbox => { route => 'outbox', outbox => { topic => "$name.events" } } });

	$source->safe_psql('postgres', $application);
	my $create = prepare_own_role();
	query($relay, $create);
	create_pipeline($relay, $name, options => \%options);
	catch_up($relay);
	my $before = () = consume("$name.events");
	lose_relay($relay, $source);
	query($source, 'SELECT work()');

	$relay = new_relay('successor');
	$create =~ s/\)$/, options => '{"adopt": true}')/;
	run_script_hint($relay, $source, try_sql($relay, $create));
	like(try_sql($relay, $create), qr/WARNING:  the lost relay has left no notes/, 'the call warns');
	create_pipeline($relay, $name, options => \%options, settle => 0);
	give_up_lost_disk();
	catch_up($relay);
	is(scalar(my @events = consume("$name.events")), $before + 1, "the slot's event is sent, and no older one");
	is(query($relay, q(SELECT kind FROM kafka.warnings WHERE "table" = 'outbox'::regclass)), 'skipped',
		'the outbox has a warning');
	$_->stop foreach $relay, $source;
};

# A relay is lost while its slot has changes that Kafka has, and others that it lacks. Only its notes tell that
# "number" is hidden. "$adopt" gets the call that adopts the slot, and leaves the successor in $relay.
sub replace_lost_relay
{
	my ($create, $adopt) = @_;
	my %options = (include => '.*', topic_partitions => 1, column_rules => [ { pattern => '.*\.card', mask => 'omit' } ],
		tables => { outbox => { route => 'outbox', outbox => { topic => "$name.events" } } });

	$create =~ s/\)$/, options => '{"store": "public.counter", "confirm": "kafka", "adopt": true}')/;
	$source->safe_psql('postgres', $application);
	query($relay, $create);
	create_pipeline($relay, $name,          options => \%options);
	create_pipeline($relay, "${name}_idle", tables  => ['idle']);
	catch_up($relay);
	query($source, 'ALTER TABLE ledger RENAME card TO number');
	work();
	catch_up($relay);
	my $position = query($source, 'SELECT pg_current_wal_lsn()');
	wait_until { query($source, "SELECT bool_and(confirmed_flush_lsn >= '$position') FROM pg_replication_slots") eq 't' }
	'the slot to pass the migration';
	query($relay, "CALL kafka.pause('${name}_idle')");
	consume_until("$name.events", work(), settle => 0);
	query($relay, "CALL kafka.pause('$name')");
	my $unsent = work();
	wait_until { query($relay, 'SELECT n FROM counter') == $unsent } 'the change that only the relay gets';
	is_still_old();
	lose_relay($relay, $source);
	work();

	$adopt->($create);
	create_pipeline($relay, $name, options => \%options, settle => 0);
	create_pipeline($relay, "${name}_idle", tables => ['idle'], settle => 0);
	my $count = work();
	catch_up($relay);
	is_deeply([ map { [ @{ value($_) }{qw(op after)} ] } consume("$name.public.ledger") ],
		[ map { expect_ledger_row($_) } 1 .. $count ], 'each insert has come once, without the hidden column');
	is_deeply([ values_of('after.n', consume("$name.public.counter")) ], [ 0 .. $count ], 'each update has come once');
	is_deeply([ map { $_->{payload} } consume("$name.events") ], [ 1 .. $count ], 'each event has come once');
	is_deeply([ map { list_changes("$_.public.idle") } $name, "${name}_idle" ], [ ('{"id":1} r null {"id":1}') x 2 ],
		'no snapshot is repeated');
	is(query($relay, 'SELECT "table", kind FROM kafka.warnings'), 'ledger|kept_hidden', 'only the mask has a warning');
	return has_copies($relay, $source, 'the stored table is copied again', 'counter');
}

sub adopt_with_new_binaries
{
	my ($create) = @_;

	$relay = new_relay("${name}_successor");
	return unlike(try_sql($relay, $create), qr/ERROR|WARNING/, 'a relay of this version adopts the slot');
}

# Before 2.0 a relay without options has confirmed what its disk had.
sub give_up_lost_disk
{
	wait_until { pipeline_field($relay, $name, 'cause') eq 'needs_lost_disk' } 'the successor to ask';
	return query($relay, "SELECT kafka.forget_lost_pipeline('$name')");
}

sub call_as_administrator { return "CALL kafka.create_relay('$name', " . quote(address_of($source)) . ')'; }

foreach my $released (qw(1.6 1.7 1.8 2.0))
{
	my $tag = $released =~ tr/./_/r;

	subtest "a lost relay of $released that logs in as the administrator" => sub {
		start_servers("lost_admin_$tag", $released);
		replace_lost_relay(call_as_administrator(), \&adopt_with_new_binaries);
		await_new_source();
		$_->stop foreach $relay, $source;
	};

	subtest "a lost relay of $released with a role of its own" => sub {
		start_servers("lost_role_$tag", $released);
		replace_lost_relay(prepare_own_role(), sub {
			$relay = new_relay("${name}_successor");
			run_script_hint($relay, $source, try_sql($relay, $_[0])) if $released lt '1.8';
			unlike(try_sql($relay, $_[0]), qr/ERROR|WARNING/, 'a relay of this version adopts the slot');
		});
		is(read_source_version(), $released lt '1.8' ? $current : $released,
			'only objects before 1.8 have needed the administrator');
		prepare_source($relay, $source, "'$name'");
		work();
		catch_up($relay);
		is_deeply([ map { $_->{payload} } consume("$name.events") ], [ 1 .. query($source, 'SELECT n FROM counter') ],
			'the events go on with the new objects');
		$_->stop foreach $relay, $source;
	};

	subtest "an adoption that $released has begun" => sub {
		start_servers("lost_updated_$tag", $released);
		replace_lost_relay(call_as_administrator(), sub {
			$relay = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version"; new_relay("${name}_successor") };
			query($relay, $_[0]);
			isnt(query($relay, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows")
			  foreach qw(relay_heir relay_lost_note);
			$relay->stop;
			start_new_binaries();
		});
		await_new_source();
		$_->stop foreach $relay, $source;
	};
}

# Returns the calls that have made a relay of 1.8 without options, and its pipeline. That keeps the key of a truncated
# table, which today's defaults would delete.
sub create_with_defaults
{
	start_servers($_[0], '1.8');
	my $create = call_as_administrator() =~ s/\)$/, include => 'public[.].*')/r
	  . qq(; CALL kafka.create_pipeline('$name', 'kafka', options => '{"include": ".*", "topic_partitions": 1}'));

	query($source, 'CREATE TABLE orders (id serial PRIMARY KEY); CREATE TABLE emptied (id int PRIMARY KEY)');
	query($relay, $create);
	catch_up($relay);
	query($source, 'INSERT INTO orders DEFAULT VALUES; INSERT INTO emptied VALUES (1); TRUNCATE emptied');
	catch_up($relay);
	await_notes($source);
	return $create;
}

sub keeps_old_defaults
{
	my $list_hints = "SELECT hint FROM kafka.check('kafka', '$name') WHERE item ~ '^old defaults'";

	query($source, 'INSERT INTO orders DEFAULT VALUES');
	catch_up($relay);
	is_deeply([ values_of('after.id', consume("$name.public.orders")) ], [ 1 .. 3 ], 'each row has come once');
	is(query($relay, $list_old_defaults), $old_defaults, 'the relay has its old defaults');
	is(query($relay, 'SELECT old_defaults, options @> old_defaults FROM kafka.pipeline'),
		'{"toast": "by_topic", "follow": "table", "children": false, "auto_repair": "off", "compression": "none", '
		  . '"compact_topics": false, "resend_history": true, "generated_columns": false, '
		  . '"set_replica_identity": false}|t',
		'the pipeline has its old defaults');
	is_deeply([ fold_topic("$name.public.emptied") ], [ ['{"id":1}'] ], 'the key of the truncated table stays');
	query($relay, $_) foreach query($relay, $list_hints) =~ /defaults: (.*)/g;
	is(query($relay, $list_old_defaults), '"auto"|kafka|{}', "the hint of kafka.check() gives the relay today's defaults");
	return is(query($relay, $list_hints), '', 'no old default is left');
}

subtest 'a lost relay of 1.8 without options' => sub {
	my $create = create_with_defaults('lost_defaults');

	lose_relay($relay, $source);
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	$relay = new_relay("${name}_successor");
	like(try_sql($relay, $create), qr/sends nothing yet, because the disk of the lost relay/, 'the successor waits');
	give_up_lost_disk();
	keeps_old_defaults();
	$_->stop foreach $relay, $source;
};

subtest 'a relay of 1.8 without options, whose update fails at first' => sub {
	create_with_defaults('failed_update');
	query($relay, <<'SQL');
CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'not today'; END$$;
CREATE EVENT TRIGGER refuse ON ddl_command_start WHEN TAG IN ('ALTER EXTENSION') EXECUTE FUNCTION refuse();
SQL
	$relay->stop;
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	$relay->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$relay->start;
	relay_becomes($relay, qr/^retrying\|.*version 1.8, and its update .* has failed: not today\|.*tries again/,
		'kafka.relays says why the relay waits');
	is(query($relay, 'SELECT count(*) FROM orders'), 1, 'the relay applies nothing meanwhile');
	query($relay, 'DROP EVENT TRIGGER refuse');
	wait_until { extension_version($relay) eq $current } 'the update of the catalog';
	keeps_old_defaults();
	wait_until { !@{ fold_topic("$name.public.emptied") } } "today's defaults to delete the key";
	$_->stop foreach $relay, $source;
};

# Leaves a relay of 2.0 with its defaults, so that it stores no rows. Of three pipelines one runs, one is paused with a
# backlog and owes a repair, and one is dropped. $replace goes on with the binaries of this version.
sub update_with_defaults_of_2_0
{
	my ($tag, $replace) = @_;

	start_servers($tag, '2.0');
	my $create = join ';', call_as_administrator(),
	  map {qq(CALL kafka.create_pipeline('$_', 'kafka', options => '{"include": ".*", "topic_partitions": 1}'))} $name,
	  "${name}_paused";

	query($source, 'CREATE TABLE orders (id serial PRIMARY KEY); CREATE TABLE emptied (id int PRIMARY KEY);'
		  . 'INSERT INTO orders DEFAULT VALUES; INSERT INTO emptied VALUES (1)');
	query($relay, $create);
	create_pipeline($relay, "${name}_dropped", tables => ['orders']);
	catch_up($relay);
	query($relay, "CALL kafka.drop_pipeline('${name}_dropped'); CALL kafka.pause('${name}_paused')");

	# The paused pipeline holds the slot, so await_notes() would not return.
	wait_until { query($source, "SELECT count(*) FROM kafka_relay_$name.message WHERE body -> 'note' ? 'paused'") }
	'the note of the pause';
	query($source, 'INSERT INTO orders DEFAULT VALUES; TRUNCATE emptied');
	wait_until { !@{ fold_topic("$name.public.emptied") } } 'the repair by 2.0';
	is_still_old();

	$replace->($create);
	await_new_source();
	is(state($relay, "${name}_paused"), 'stopped', 'the pipeline is still paused');
	query($relay, "CALL kafka.resume('${name}_paused')");
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	catch_up($relay);
	is_deeply([ values_of('after.id', consume("$_.public.orders")) ], [ 1 .. 3 ], "$_ has sent each row once")
	  foreach $name, "${name}_paused";
	wait_until { !query($relay, 'SELECT count(*) FROM kafka.warnings') } 'the repair that was owed';
	is_deeply(fold_topic("${name}_paused.public.emptied"), [], 'the repair has deleted the truncated key');
	is(query($relay, $list_old_defaults), '"auto"|kafka|{"computed_columns": false}',
		'the relay does not begin to compute generated columns');
	is(query($relay, 'SELECT DISTINCT old_defaults FROM kafka.pipeline'), '{}', 'the pipelines have none either');
	is(query($relay, q(SELECT sum(pg_relation_size("table")) FROM kafka.relay_table)), 0, 'the relay has no rows');
	$_->stop foreach $relay, $source;
	return;
}

subtest 'the disk of a relay of 2.0 without options' => \&update_with_defaults_of_2_0, 'kept_2_0', sub {
	crash($relay);
	start_new_binaries();
};

subtest 'a lost relay of 2.0 without options' => \&update_with_defaults_of_2_0, 'lost_2_0', sub {
	lose_relay($relay, $source, keeps_pauses => 1);
	$relay = new_relay("${name}_successor");
	is_deeply([ try_sql($relay, $_[0]) =~ /(?:ERROR|WARNING):  (.*)/g ], [qq(pipeline "${name}_paused" is paused)],
		'the successor warns only of the pause');
};

# The answers of 1.6 say nothing of heartbeats, so only its moving position shows that it runs. After a switch of the
# WAL the clone's history seems to contain that position.
subtest 'a clone of the source of a running relay of 1.6' => sub {
	my $options = q(options => '{"store": false, "confirm": "kafka", "adopt": true}');

	start_servers('cloned_source', '1.6');
	query($source, 'CREATE TABLE t (id int PRIMARY KEY)');
	create_relay($relay, $name, $source, $options);
	create_pipeline($relay, $name, tables => ['t']);
	catch_up($relay);
	my $pid     = worker_pid($relay, $name);
	my $clone   = copy_disk($source, 'clone');
	my $staging = do { local $ENV{TK_SPEEDUP} = ''; new_relay('staging') };

	$clone->start;
	query($clone, 'SELECT pg_switch_wal(); INSERT INTO t VALUES (1)');
	create_relay($staging, $name, $clone, $options);
	like(try_sql($staging, "CALL kafka.create_pipeline('$name', 'kafka', '{t}')"),
		qr/sends nothing yet, because the relay that it would replace still runs/, 'the pipeline of the clone waits');
	query($source, 'INSERT INTO t VALUES (2)');
	catch_up($relay);
	is(worker_pid($relay, $name), $pid, "production's worker goes on");
	is_deeply([ values_of('after.id', consume("$name.public.t")) ], [2], 'its topic has only its own row');
	$_->stop foreach $staging, $clone, $relay, $source;
};

sub states_become
{
	my ($expected, $test) = @_;
	my $list = q(SELECT string_agg("table" || ' ' || state, ', ' ORDER BY "table"::text) FROM kafka.relay_tables);
	my $shown;

	wait_until { ($shown = query($relay, $list)) eq $expected } sub { "$expected; the relay shows $shown" };
	return pass($test);
}

sub topic_becomes
{
	my ($table, @rows) = @_;
	my $shown;

	wait_until { ($shown = "@{ fold_topic(qq($name.public.$table)) }") eq "@rows" } sub { "@rows instead of $shown" };
	return pass("the topic has the rows of $table");
}

subtest 'copies in each state' => sub {
	my $left_out = 'lapsed not_copied, unsent not_copied';
	my $settled  = "changed streaming, equal streaming, filled streaming, $left_out";
	my $warnings = q(SELECT "table", kind FROM kafka.warnings ORDER BY "table"::text, kind);

	start_servers('updated_states', '1.4');
	query($source, "CREATE TABLE $_ (id int PRIMARY KEY, v int); INSERT INTO $_ VALUES (1, 1)")
	  foreach qw(changed equal lapsed);
	create_relay($relay, $name, $source);
	create_pipeline($relay, $name, options => { include => '.*', auto_repair => 'all', topic_partitions => 1 });

	# Comparisons and copies need a slot, whose creation waits for this transaction.
	my $session = open_session($source);
	$session->('BEGIN; SELECT txid_current()');

	# No event trigger reports VACUUM, and a supervisor that waits for its slot surveys nothing.
	query($source, 'VACUUM FULL equal');
	states_become('changed streaming, equal comparing, lapsed streaming', '1.4 has found the new file');
	query($source, <<'SQL');
CREATE EXTENSION hstore;
CREATE TABLE unsent (id int PRIMARY KEY, tags hstore);
INSERT INTO unsent VALUES (1);
ALTER TABLE lapsed ADD tags hstore;
UPDATE lapsed SET v = 2;
ALTER TABLE changed ALTER v TYPE int USING -v;
BEGIN;
CREATE TABLE filled AS SELECT 1 AS id, 1 AS v;
ALTER TABLE filled ADD PRIMARY KEY (id);
COMMIT;
SQL
	states_become("changed comparing, equal comparing, filled copying, $left_out", '1.4 leaves each state');
	$relay->stop;
	$session->('COMMIT');

	start_new_binaries();
	states_become($settled, 'the new binaries finish the comparisons and the copy');
	await_new_source();
	query($source, "INSERT INTO $_ VALUES (2)") foreach qw(changed equal filled lapsed unsent);
	catch_up($relay);
	settle($relay, $name);
	topic_becomes(changed => '{"id":1,"v":-1}', '{"id":2,"v":null}');
	topic_becomes(filled  => '{"id":1,"v":1}',  '{"id":2,"v":null}');
	is_deeply([ values_of('op', consume("$name.public.equal")) ], [qw(r c)], 'an equal table is not sent again');
	is_deeply([ values_of('op', consume("$name.public.lapsed")) ], ['r'], 'a table that was sent keeps its topic');
	is(scalar(my @sent = consume("$name.public.unsent")), 0, 'a table that was never sent is not started');
	is(join(' ', query($relay, $warnings) =~ /^(\w+)\|not_sent$/mg), 'lapsed unsent', 'both have their warning');

	query($relay, 'CREATE EXTENSION hstore');
	states_become($settled =~ s/not_copied/streaming/gr, 'the missing extension starts both');
	has_copies($relay, $source, 'all copies equal their tables');
	topic_becomes(lapsed => '{"id":1,"tags":null,"v":2}', '{"id":2,"tags":null,"v":null}');
	topic_becomes(unsent => '{"id":1,"tags":null}',       '{"id":2,"tags":null}');
	$_->stop foreach $relay, $source;
};

# Lets the supervisor come to a fail-point, and leaves it there.
sub hold_supervisor
{
	my ($point, $cause) = @_;
	my $waits = logged($relay, qr/fail-point "$point" waits/);

	set_failpoint($relay, "$point:wait");
	$cause->();
	wait_until { logged($relay, qr/fail-point "$point" waits/) > $waits } "the supervisor at $point";
	return;
}

# The session has locked the table "large". Lets the relay fetch one more range of it.
sub copy_one_range
{
	my ($locker, $test) = @_;
	my $progress = q(SELECT coalesce(max(rows_done), 0) FROM kafka.relay_progress WHERE "table"::text = 'large');
	my $before   = query($relay, $progress);
	my $postponed = q(SELECT retry_at FROM kafka.relay_table WHERE "table"::text = 'large');

	wait_until {
		hold_supervisor('relay-range-fetched', sub { $locker->('COMMIT') });
		$locker->('BEGIN; LOCK large');
		my $earlier = query($relay, $postponed);
		set_failpoint($relay, '');
		wait_until { query($relay, $postponed) !~ /^(\Q$earlier\E)?$/ } 'the relay to meet the lock';
		query($relay, $progress) > $before
	} 'a range';
	return is(query($relay, q(SELECT state FROM kafka.relay_tables WHERE "table"::text = 'large')), 'copying', $test);
}

sub list_streamed
{
	my ($pipeline, @tables) = @_;
	return [ grep { /^\S+ [cud] / } map { list_changes("$pipeline.public.$_") } @tables ];
}

# Version 1.5 has written each change of a copy in doubt on a stand-in row. One pipeline sends that WAL under 1.5, one
# while the relay waits for the script, and one after it. Locks at the source keep "large" and "late" in doubt.
subtest 'copies that 1.5 leaves in doubt, and their unsent changes' => sub {
	my @doubted = qw(early whole late);
	my @tables  = (@doubted, 'large');
	my $toasted = q((SELECT string_agg(md5(g::text), '') FROM generate_series(1, 200) g));
	my %options = (include => '.*', auto_repair => 'all', topic_partitions => 1);

	start_servers('updated_doubts', '1.5');
	query($source, "CREATE TABLE $_ (id int PRIMARY KEY, v int, doc text); "
		  . "INSERT INTO $_ SELECT generate_series(1, 5), 0, $toasted") foreach @doubted;
	query($source, 'ALTER TABLE whole REPLICA IDENTITY FULL');
	query($relay,  prepare_own_role());
	create_pipeline($relay, $_, options => \%options) foreach $name, "${name}_old", "${name}_new";

	my ($locker, $late_locker) = map { open_session($source) } 1, 2;
	$locker->("BEGIN; CREATE TABLE large AS SELECT id, 0 AS v, CASE WHEN id % 29990 <= 5 THEN $toasted END AS doc "
		  . 'FROM generate_series(1, 30000) id; ALTER TABLE large ADD PRIMARY KEY (id)');
	copy_one_range($locker, '1.5 has begun a copy');
	query($relay, "CALL kafka.pause('${name}_$_')") foreach qw(old new);
	hold_supervisor('relay-ranges-read', sub { });
	$locker->('COMMIT');
	query($source, "ALTER TABLE $_ ALTER doc TYPE text USING upper(doc)") foreach @doubted;
	query($source, <<"SQL") foreach @tables;
UPDATE $_ SET v = 1 WHERE id % 29990 = 1;
BEGIN;
UPDATE $_ SET doc = reverse(doc) WHERE id % 29990 = 2;
DELETE FROM $_ WHERE id % 29990 = 3;
UPDATE $_ SET id = -id WHERE id % 29990 = 4;
INSERT INTO $_ VALUES (0, 0, $toasted);
COMMIT;
SQL
	$locker->('BEGIN; LOCK large');
	$late_locker->('BEGIN; LOCK late');
	wait_until { grep { /^\{"id":0\} c/ } @{ list_streamed($name, 'large') } } 'the last change';
	my $sent = list_streamed($name, @tables);
	is(join('', map { (split)[1] } @$sent), 'uuddcc' x 3 . 'uuuudddcdcc', '1.5 sends each change');
	isnt(query($relay, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows") foreach qw(relay_range relay_key);
	$relay->stop;

	my $resume = sub {
		my ($pipeline, $test) = @_;

		query($relay, "CALL kafka.resume('$pipeline')");
		all_sent($relay, $pipeline);
		is_deeply(list_streamed($pipeline, @tables), $sent, $test);
	};
	start_new_binaries();
	set_failpoint($relay, '');
	$resume->("${name}_old", 'the new library makes the same records of that WAL');
	run_script_hint($relay, $source, relay_becomes($relay, qr/^failed\|.*older than/, 'the relay waits'));
	states_become('early streaming, large copying, late comparing, whole streaming', 'the relay settles doubts');
	copy_one_range($locker, 'the copy goes on');
	$resume->("${name}_new", 'the records are the same after the script');
	$_->('COMMIT') foreach $locker, $late_locker;
	has_copies($relay, $source, 'the copy ends');

	wait_until { !query($relay, 'SELECT count(*) FROM kafka.warnings') }
	sub { 'the repairs of ' . query($relay, 'SELECT pipeline, "table", kind, auto_repair FROM kafka.warnings') };
	foreach my $pipeline ($name, "${name}_old", "${name}_new")
	{
		settle($relay, $pipeline);
		is_deeply(fold_topic("$pipeline.public.$_"),
			[ sort split /\n/, query($source, "SELECT to_json(r) FROM (SELECT doc, id, v FROM $_) r") ],
			"$pipeline has the rows of $_")
		  foreach @tables;
	}
	$_->stop foreach $relay, $source;
};

# max_read_rate keeps the snapshot of "large" from ending. That snapshot goes on under the release, and after the update.
sub update_amid_snapshot
{
	my ($released) = @_;
	my $tag      = $released =~ tr/./_/r;
	my $rows     = 30000;
	my $topic    = "updated_unstored_$tag.public.large";
	my $progress = q(SELECT max(rows_done) FROM kafka.relay_supply WHERE "table"::text = 'large' AND NOT by_keys);
	my $goes_on  = sub {
		my ($test) = @_;
		my $before = query($relay, $progress) || 0;

		# Row 1 stays in its block, and would be read again if the snapshot were still there.
		wait_until { (query($relay, $progress) || 0) > max($before, 100) } 'further rows of the snapshot';
		query($source, 'UPDATE large SET v = v + 1 WHERE id = 1');
		cmp_ok(query($relay, $progress), '<', $rows, $test);
	};

	start_servers("updated_unstored_$tag", $released);
	query($source, <<"SQL");
CREATE TABLE large (id int PRIMARY KEY, v int, pad text) WITH (fillfactor = 90, autovacuum_enabled = off);
INSERT INTO large SELECT generate_series(1, $rows), 0, repeat('x', 100);
CREATE TABLE docs (id int PRIMARY KEY, v int, doc text);
ALTER TABLE docs ALTER doc SET STORAGE EXTERNAL;
INSERT INTO docs VALUES (1, 0, repeat('d', 3000));
CREATE TABLE rewritten (id int PRIMARY KEY, v int);
INSERT INTO rewritten VALUES (1, 1);
SQL
	create_relay($relay, $name, $source, q(options => '{"store": false, "confirm": "kafka"}'));
	create_pipeline($relay, "${name}_docs", tables => ['docs'], options => { toast => 'fetch' });
	create_pipeline($relay, "${name}_rewritten", tables => ['rewritten'], options => { auto_repair => 'off' });
	catch_up($relay);

	# Only a comparison can tell that the values have changed, and a paused pipeline makes none.
	query($relay, "CALL kafka.pause('${name}_rewritten')");
	migrate_unreported($source, 'ALTER TABLE rewritten ALTER v TYPE int USING -v');
	wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_comparison') } 'the request for a comparison';

	set_read_rate($relay, '10kB');
	create_pipeline($relay, $name, tables => ['large'], options => { topic_partitions => 1 }, settle => 0);
	consume_until($topic, 1, settle => 0);
	$goes_on->("$released has sent a part of the snapshot");
	is(query($relay, 'SELECT count(source_file) FROM kafka.relay_supply'), 1, '... by blocks') if $released ge '1.7';
	hold_supervisor('relay-supply-held', sub { });
	query($source, 'UPDATE docs SET v = 1');
	wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_wanted') } 'the key of a TOASTed value';

	# An UPDATE that is decoded again would want its row again.
	consume_until("${name}_docs.public.docs", 2, settle => 0);
	crash($relay);
	clear_failpoint($relay);

	start_new_binaries();
	$goes_on->('the new library goes on with the snapshot');
	await_new_source();
	$goes_on->('the snapshot goes on after the update');
	set_read_rate($relay, 0);
	query($relay, "CALL kafka.resume('${name}_rewritten')");
	catch_up($relay);

	my @records = map { value($_) } consume($topic);
	is(join(' ', map { $_->{op} eq 'r' ? $_->{after}{id} : () } @records), join(' ', 1 .. $rows),
		'the snapshot has each row once');
	is(join(' ', map { $_->{op} eq 'r' ? () : $_->{after}{v} } @records), '1 2 3', 'each change has come once');
	is(join(' ', map { $_->{source}{version} } @records[ 0, -1 ]), "$released " . extension_version($relay),
		'both libraries have sent rows');
	is_deeply([ map { "$_->{op} $_->{after}{v} " . ($_->{after}{doc} eq 'd' x 3000 ? 'whole' : 'partial') }
			map { value($_) } consume("${name}_docs.public.docs") ],
		[ 'r 0 whole', 'u 1 partial', 'r 1 whole' ], "the row that $released has wanted follows once");

	# The kind depends on the default of resend_history.
	is(query($relay, 'SELECT "table", kind FROM kafka.warnings'),
		$released ge '2.0' ? 'rewritten|rewritten' : 'rewritten|rows_missing',
		"the comparison that $released has requested gives the only warning");
	is(query($relay, q(SELECT sum(pg_relation_size("table")) FROM kafka.relay_table)), 0, 'the relay has no rows');
	$_->stop foreach $relay, $source;
	return;
}

subtest "a relay of $_ that stores nothing, amid a snapshot" => \&update_amid_snapshot, $_
  foreach qw(1.6 1.7 1.8 2.0);

subtest 'a relay of 1.7 with "store": "auto" that has released its source' => sub {
	my $list_modes = 'SELECT "table", is_automatic, is_stored, source_bytes FROM kafka.relay_table ORDER BY 1';

	start_servers('updated_auto', '1.7');
	query($source, 'CREATE TABLE keyed (id int PRIMARY KEY); CREATE TABLE keyless (id int);'
		  . 'ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyed VALUES (1); INSERT INTO keyless VALUES (1)');
	create_relay($relay, $name, $source, q(options => '{"store": "auto", "confirm": "kafka"}'));
	create_pipeline($relay, $name, options => { include => '.*', topic_partitions => 1 });
	catch_up($relay);
	my ($modes, $warnings) = map { query($relay, $_) } $list_modes, 'SELECT kind, reason FROM kafka.warnings';
	like($modes, qr/^keyed\|t\|f\|.*\nkeyless\|t\|t\|/, '1.7 stores only the table without a key');
	query($relay, "CALL kafka.release_source('$name')");
	$relay->stop;
	start_new_binaries();
	query($relay, "CALL kafka.resync_relay('$name', unchanged => true)");
	query($source, 'INSERT INTO keyed VALUES (2); INSERT INTO keyless VALUES (2)');
	catch_up($relay);
	await_new_source();
	is(join('', values_of('op', consume("$name.public.$_"))), 'rc', "no row of $_ is sent again")
	  foreach qw(keyed keyless);
	is(query($relay, $list_modes) =~ s/\d//gr, $modes =~ s/\d//gr, 'the tables keep their modes');
	is(query($relay, 'SELECT kind, reason FROM kafka.warnings'), $warnings, 'there is no new warning');
	$_->stop foreach $relay, $source;
};

subtest 'an array that 1.7 has taken for one element, and a logical message in its WAL' => sub {
	start_servers('updated_array', '1.7');
	query($source, <<'SQL');
SET client_min_messages = warning;
CREATE FUNCTION shape_in(cstring) RETURNS shape LANGUAGE internal IMMUTABLE STRICT AS 'textin';
CREATE FUNCTION shape_out(shape) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
CREATE TYPE shape (INPUT = shape_in, OUTPUT = shape_out, LIKE = text, DELIMITER = ':');
CREATE TABLE maps (id int PRIMARY KEY, list shape[]);
INSERT INTO maps VALUES (1, '{a:b}');
SQL
	create_relay($relay, $name, $source);
	query($relay, "CREATE DOMAIN kafka_relay_$name.shape AS text");
	states_become('maps streaming', 'a domain over text starts the table');
	create_pipeline($relay, $name, options => { include => '.*', auto_repair => 'all' });
	topic_becomes(maps => '{"id":1,"list":["a:b"]}');
	create_pipeline($relay, "${name}_late", options => { messages => 'app', topic_partitions => 1 });
	catch_up($relay);
	query($relay,  "CALL kafka.pause('${name}_late')");
	query($source, q(SELECT pg_logical_emit_message(true, 'app', 'old')));
	query($source, 'CREATE TABLE after_message (id int PRIMARY KEY)');
	wait_until { query($relay, q(SELECT to_regclass('after_message'))) } 'the table after the message';
	$relay->stop;
	start_new_binaries();
	topic_becomes(maps => '{"id":1,"list":["a","b"]}');
	query($relay,  "CALL kafka.resume('${name}_late')");
	query($source, q(SELECT pg_logical_emit_message(true, 'app', 'new')));
	catch_up($relay);
	is_deeply([ map { decode_base64($_) } values_of('message.content', consume("${name}_late.message")) ],
		[qw(old new)], 'each message has come once');
	$_->stop foreach $relay, $source;
};

# Leaves a change in the relay's WAL that the pipeline has not sent.
sub hold_in_volume
{
	my ($sql) = @_;

	query($relay,  "CALL kafka.pause('$name')");
	query($source, $sql);
	my $position = query($source, 'SELECT pg_current_wal_lsn()');
	wait_until { query($relay, "SELECT bool_and(remote_lsn >= '$position') FROM pg_replication_origin_status") eq 't' }
	'the relay to apply the change';
	return;
}

# A released container applies a file, and $interrupt ends it while the slot and the volume have a backlog. The image of
# this version then starts with the same file. With a role, the released container's script has prepared the source.
sub update_container
{
	my ($released, $interrupt, $role) = @_;
	require_release($released);
	$name = join '_', $interrupt, $released =~ tr/./_/r, $role // ();
	$source = new_source("${name}_source");
	my $url       = address_of($source) . ($role ? " user=$role" : '');
	my $container = Container->new($name, { URL => $url, BROKERS => broker(), KEY => 'k' x 32 });
	my $insert    = q(INSERT INTO orders DEFAULT VALUES; SELECT pg_logical_emit_message(true, 'app', ''));
	my $list_rows = sub { [ map { value($_) } consume("$_[0].public.orders") ] };

	$relay = $container->{node};
	query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111', email text DEFAULT 'ann');
CREATE TABLE secrets (id int PRIMARY KEY);
INSERT INTO orders DEFAULT VALUES;
SQL
	my $file = <<"END";
name: $name
source:
  url: \${URL}
  include: public[.].*
kafka:
  bootstrap.servers: \${BROKERS}
  mask_key: \${KEY}
pipelines:
  $name:
    topic_partitions: 1
    exclude: ['public[.]secrets', 'public[.]orders_[0-9]+']
    messages: app
    column_rules: [{pattern: '.*[.]email', mask: hash}]
    tables:
      orders:
        mask: {card: omit}
  ${name}_new:
    topic_partitions: 1
    snapshot: none
    exclude: public[.]secrets
    column_rules: [{pattern: '.*[.](card|email)', mask: omit}]
END
	$container->write_file($file);
	$container->choose_release($version);
	if ($role)
	{
		local $ENV{TK_STAGE} = $container->{release};
		query($source, "CREATE ROLE $role LOGIN REPLICATION");
		$container->prepare_source($source, $file, $role);
	}
	$container->start;
	$container->log_shows(qr/agree with the file/, "$version applies the file");
	catch_up($relay);
	query($source, $insert);
	catch_up($relay);
	await_notes($source);
	is_still_old();
	hold_in_volume($insert);
	$container->$interrupt;
	query($source, $insert);

	$container->choose_release();
	$container->start;
	$container->log_shows(qr/agree with the file/, 'this version needs no permission for the same file');
	await_new_source() unless $role;

	# From 2.0 on the notes have the pause.
	query($relay, "CALL kafka.resume('$name')") if $interrupt eq 'kill_all' || $version ge '2.0';
	query($source, $insert);
	catch_up($relay);
	is(extension_version($relay), $current, 'the catalog is that of this version');
	my ($all, $new) = map { $list_rows->($_) } $name, "${name}_new";
	my $hash = $all->[0]{after}{email};
	like($hash, qr/^[0-9a-f]{32,}$/, "$version has hashed the column");
	is_deeply([ map { [ @$_{qw(op after)}, $_->{source}{version} ] } @$all ],
		[ map { [ $_ == 1 ? 'r' : 'c', { id => $_, email => $hash }, $_ < 3 ? $version : $current ] } 1 .. 5 ],
		'each row has come once, with the same masks');
	is_deeply([ map { $_->{after} } @$new ], [ map { { id => $_ } } 2 .. 5 ], 'a pipeline without a snapshot gets none');
	is(scalar(() = consume("$name.message")), 4, 'each message has come once');
	is(query($relay, 'SELECT DISTINCT "table" FROM kafka.pipeline_tables'), 'orders', 'the excluded table stays out');
	is(query($relay, 'SELECT kind, reason FROM kafka.warnings'), '', 'there is no warning');
	my $plan = $container->run_script(['plan']);
	like($plan, qr/^0: (?!.*set by SQL)(?:.*\n)?Nothing would change/s, 'the plan has no change');
	is(join(' ', sort keys %{ { map { $_ => 1 } $plan =~ /earlier release .*?value: (\w+)/g } }),
		$version ge '2.0' ? 'computed_columns'
		: 'auto_delete children compact_topics computed_columns generated_columns set_replica_identity toast',
		'the plan lists the old defaults');
	$container->health_becomes(qr/^0: healthy/, 'the container is healthy');
	$container->kill_all;
	return $source->stop;
}

foreach my $released (qw(1.7 1.8 2.0))
{
	subtest "the volume of a container of $released with a file" => \&update_container, $released, 'kill_all';
	subtest "a lost container of $released with a file"          => \&update_container, $released, 'lose_volume';
}
foreach my $released (qw(1.8 2.0))
{
	subtest "a source that a container of $released has prepared: $_" => \&update_container, $released, $_, 'reader'
	  foreach qw(kill_all lose_volume);
}

# By variables, 1.8 has stored all tables, and has confirmed what its disk had. So only a volume that is kept can have a
# backlog.
sub update_container_by_variables
{
	my ($interrupt) = @_;
	require_release('1.8');
	$name   = "variables_$interrupt";
	$source = new_source("${name}_source");
	my %options = (topic_partitions => 1, exclude => 'public[.]secrets',
		column_rules => [ { pattern => '.*[.]card', mask => 'omit' } ]);
	my $container = Container->new($name, { RELAY_NAME => $name, RELAY_SOURCE => address_of($source),
		RELAY_BROKERS => broker(), RELAY_INCLUDE => 'public[.].*', RELAY_OPTIONS => JSON::PP::encode_json(\%options) });
	my $insert = 'INSERT INTO orders DEFAULT VALUES';
	my $is_kept = $interrupt eq 'kill_all';

	$relay = $container->{node};
	query($source, <<"SQL");
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111');
CREATE TABLE secrets AS SELECT 1 AS id;
CREATE TABLE idle AS SELECT 1 AS id;
ALTER TABLE secrets ADD PRIMARY KEY (id);
ALTER TABLE idle ADD PRIMARY KEY (id);
$insert;
SQL
	$container->choose_release($version);
	$container->start;
	$container->health_becomes(qr/^0: /, '1.8 applies the variables');
	catch_up($relay);
	query($source, $insert);
	catch_up($relay);
	await_notes($source);
	is_still_old();
	my $copies = query($relay, $list_copies);
	hold_in_volume($insert) if $is_kept;
	$container->$interrupt;
	query($source, $insert);

	$container->choose_release();
	$container->start;
	if (!$is_kept)
	{
		$container->log_shows(qr/the lost relay's volume may have changes/, 'the successor asks for the lost volume');
		like($container->allow($container->run_script(['apply'])), qr/^0: /, 'the code gives that volume up');
	}
	$container->log_shows(qr/agree with the/, 'this version needs no other permission for the same variables');
	await_new_source();
	query($relay, "CALL kafka.resume('$name')") if $is_kept;
	query($source, $insert);
	catch_up($relay);

	# With "confirm": "disk" a successor can't know that Kafka has all, so auto_repair compares the topics.
	wait_until { !query($relay, 'SELECT kind FROM kafka.warnings') } 'the comparison' unless $is_kept;
	is(extension_version($relay), $current, 'the catalog is that of this version');
	is_deeply([ map { [ @{ value($_) }{qw(op after)} ] } consume("$name.public.orders") ],
		[ map { [ $_ == 1 ? 'r' : 'c', { id => $_ } ] } 1 .. ($is_kept ? 5 : 4) ],
		'each row has come once, without the hidden column');
	is_deeply([ list_changes("$name.public.idle") ], ['{"id":1} r null {"id":1}'], 'an idle table gets no record');
	is(query($relay, $list_old_defaults), $old_defaults, 'the relay keeps the defaults of the variables');
	is(query($relay, 'SELECT "table"::text FROM kafka.pipeline_tables ORDER BY 1'), "idle\norders",
		'the excluded table stays out');
	has_copies($relay, $source, 'the relay still stores its tables');
	is(query($relay, $list_copies), $copies, 'no copy was in doubt or rewritten') if $is_kept;
	is(query($relay, 'SELECT "table", kind FROM kafka.warnings'), '', 'there is no warning');
	my $plan = $container->run_script(['plan']);
	like($plan, qr/^0: .*earlier release .*: store: true\n.*earlier release .*: confirm: "?disk/s,
		'the plan has no change, and lists the old defaults');
	unlike($plan, qr/set by SQL/, 'the plan shows no old default as set by SQL');
	$container->health_becomes(qr/^0: healthy/, 'the container is healthy');
	$container->kill_all;
	return $source->stop;
}

subtest 'the volume of a container of 1.8 with variables' => \&update_container_by_variables, 'kill_all';
subtest 'a lost container of 1.8 with variables'          => \&update_container_by_variables, 'lose_volume';

# The administrator's script overwrites the patterns of a prepared source, and the notes of 1.7 lack them.
sub change_lost_container
{
	($name, my $role) = @_;
	require_release('1.7');
	$source = new_source("${name}_source");
	my $url       = address_of($source) . ($role ? " user=$role" : '');
	my $container = Container->new($name, { URL => $url, BROKERS => broker() });
	my $file      = <<"END";
name: $name
source:
  url: \${URL}
  include: public[.].*
  exclude: public[.]secrets
kafka:
  bootstrap.servers: \${BROKERS}
pipelines:
  $name:
    topic_partitions: 1
END
	my $start = sub {
		my ($text) = @_;

		$container->write_file($text);
		if ($role)
		{
			local $ENV{TK_STAGE} = $container->{release} || $ENV{TK_STAGE};
			my (undef, $sql) = $container->run_apart([ 'prepare', $role, Container::list_stage_settings() ]);
			$source->safe_psql('postgres', $sql);
		}
		return $container->start;
	};

	$relay = $container->{node};
	query($source, <<'SQL');
CREATE ROLE reader LOGIN REPLICATION;
CREATE TABLE secrets (id int PRIMARY KEY);
CREATE TABLE orders (id serial PRIMARY KEY, email text DEFAULT 'ann');
INSERT INTO secrets VALUES (1);
INSERT INTO orders DEFAULT VALUES;
SQL
	$container->choose_release($version);
	$start->($file);
	$container->log_shows(qr/agree with the file/, '1.7 applies the file');
	catch_up($relay);
	consume_until("$name.public.orders", 1);
	await_notes($source);
	$container->lose_volume;
	query($source, 'INSERT INTO orders DEFAULT VALUES; CREATE TABLE born (id int PRIMARY KEY)');

	$container->choose_release();
	$file .= "    column_rules: [{pattern: '.*[.]email', mask: omit}]\n";
	$start->($file);
	$container->log_shows(qr/DETAIL: [^\n]*had no option "column_rules"\nHINT/,
		'a new rule needs a code, and a table that was created since needs none');
	my ($code) = $container->read_log =~ /"allow: \[(.*?)\]"/;
	$container->lose_volume;
	$start->("allow: [$code]\n" . $file =~ s/^  exclude.*\n//mr);
	$container->log_shows($role ? qr/table public.secrets would be sent/ : qr/"exclude" no longer has/,
		'a table that "exclude" has hidden needs another code');
	is(scalar(() = consume("$name.public.orders")), 1, 'nothing is sent meanwhile');
	$container->lose_volume;
	$start->("allow: [$code]\n$file");
	$container->log_shows(qr/keeps the values of table public.orders.*agree with the file/s, 'the code lets it go on');
	catch_up($relay);
	is_deeply([ map { value($_)->{after} } consume_until("$name.public.orders", 3) ],
		[ { id => 1, email => 'ann' }, { id => 2 }, { id => 1 } ], 'both rows have the new mask, the old one by a repair');
	is(query($relay, 'SELECT "table"::text FROM kafka.pipeline_tables ORDER BY 1'), "born\norders",
		'the excluded table stays out');
	$container->kill_all;
	return $source->stop;
}

subtest 'a lost container of 1.7 and a changed file'  => \&change_lost_container, 'changed_file';
subtest 'a changed file at a source prepared for 1.7' => \&change_lost_container, 'changed_prepared', 'reader';

subtest 'a source that gives PUBLIC no right on the functions of 1.5' => sub {
	my $table  = 'CREATE ROLE app; CREATE TABLE t AS SELECT 1 AS id; ALTER TABLE t ADD PRIMARY KEY (id), OWNER TO app';
	my $harden = 'ALTER DEFAULT PRIVILEGES FOR ROLE %s REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC';

	start_servers('updated_hardened', '1.5');
	query($source, sprintf "$table; $harden", 'CURRENT_USER');
	create_relay($relay, $name, $source);
	states_become('t not_copied', "1.5 can't copy a table");
	$relay->stop;
	start_new_binaries();
	states_become('t streaming', 'the update suffices');
	has_copies($relay, $source, '... for its rows');
	$_->stop foreach $relay, $source;

	start_servers('updated_refused', '1.5');
	my $create = prepare_own_role($table, sprintf $harden, 'admin');
	like(try_sql($relay, $create), qr/permission denied for function/, "1.5 can't create a relay with its own role");
	$relay->stop;
	start_new_binaries();
	run_script_hint($relay, $source, try_sql($relay, $create));
	query($relay, $create =~ s/\)\z/store_argument() . ')'/er);
	has_copies($relay, $source, 'after the update the hint helps');
	$_->stop foreach $relay, $source;
};

done_testing();
