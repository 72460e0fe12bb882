# create_relay() names what the source lacks, and leaves nothing there if it fails. drop_relay() removes everything. No
# message, view or log has the password.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source  = new_source('source',
	"wal_level = replica\nsynchronous_standby_names = '*'\nsynchronous_commit = local\n");
my $relay   = new_relay('relay', "log_statement = none\n");
my $address = address_of($source);
my $create  = "CALL kafka.create_relay('rc', " . quote($address);

query($source, 'CREATE ROLE plain LOGIN; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
	CREATE TABLE u (id int)');
my $refusal = try_sql($relay, "CALL kafka.create_relay('rc', " . quote("$address user=plain") . ')');

# From PostgreSQL 19 on, the wal_level replica suffices.
like($refusal, $_, "the check says: $_")
  foreach $source->pg_version <= 18 ? qr/wal_level is not logical/ : (), qr/GRANT CREATE ON DATABASE postgres TO plain/,
	qr/ALTER ROLE plain REPLICATION/,
  qr/commits could wait for the relay/, qr/can't create an event trigger.*prepare_source_sql/s;
$source->append_conf('postgresql.conf', "wal_level = logical\nsynchronous_standby_names = ''");
query($source, q(CREATE ROLE guarded LOGIN PASSWORD 'not_to_be_shown'));
my $rules = $source->data_dir . '/pg_hba.conf';
my $trusting = slurp_file($rules);
unlink $rules;
$source->append_conf('pg_hba.conf', "local all guarded scram-sha-256\n$trusting");
$source->restart;

foreach my $case (
	[ "CALL kafka.create_relay('Shop', 'x')",                              qr/invalid name of a relay/ ],
	[ "CALL kafka.create_relay('rc', NULL)",                               qr/"source" must not be null/ ],
	[ "CALL kafka.create_relay('rc', 'not_to_be_shown')",                  qr/not a valid connection string/ ],
	[ "CALL kafka.create_relay('rc', 'postgresql://u:a\@not_to_be_shown\@127.0.0.1:1/d')",
		qr/not a valid connection string/ ],
	[ "CALL kafka.create_relay('rc', 'postgresql://u:not_to_be_shown\@127.0.0.1:1/d')",    qr/could not connect to the source/ ],
	[ "CALL kafka.create_relay('rc', " . quote($source->connstr('postgres') =~ s/'//gr . ' user=guarded') . ')',
		qr/no password supplied.*HINT:  Put the password into ~\/.pgpass/s ],
	[ "$create, include => '(')",                                          qr/invalid regular expression/ ],
	[ "BEGIN; $create)",                                                   qr/transaction block/ ],
	[ "CREATE TABLE mine (id int); $create)",                              qr/this database has tables or views/ ],
	[ "CALL kafka.drop_relay('rc')",                                       qr/relay "rc" does not exist/ ])
{
	my $messages = try_sql($relay, $case->[0]);

	like($messages, $case->[1], "refused: $case->[1]");
	unlike($messages, qr/not_to_be_shown/, '... without the password');
}
query($relay, 'DROP TABLE mine');

# The slot's creation waits for this transaction.
my $writer = open_session($source);
$writer->('BEGIN; INSERT INTO t VALUES (2)');
foreach my $function (qw(pg_cancel_backend pg_terminate_backend))
{
	my $call = background_sql($relay, "$create)");

	wait_until { list_leftovers($source) =~ /^kafka_relay_rc\nkafka_relay_rc\n/ } 'the slot';
	is(query($relay, q(SELECT count(*) FROM pg_stat_activity WHERE query ~ 'not_to_be_(s)hown')), '0',
		'pg_stat_activity lacks the password');
	query($relay, "SELECT $function(pid) FROM pg_stat_activity WHERE query = 'CALL kafka.create_relay()'");
	$call->{run}->finish;
	wait_until { query($relay, 'SELECT count(*) FROM kafka.relays') eq '0' } 'the supervisor'
		if $function =~ /terminate/;
	is(list_leftovers($source), '', "nothing stays at the source after $function()");
	is(query($relay, 'SELECT count(*) FROM pg_subscription'), '0', '... nor at the relay');
}

my $interrupted = background_sql($relay, "$create)");
wait_until { list_leftovers($source) =~ /^kafka_relay_rc\nkafka_relay_rc\n/ } 'the slot';
$source->stop;
$interrupted->{run}->finish;
relay_becomes($relay, qr/^failed\|its creation was interrupted/, 'a relay stays while its source is down');
$source->start;
wait_until { query($relay, 'SELECT count(*) FROM kafka.relays') eq '0' } 'the supervisor';
is(list_leftovers($source), '', '... and is removed there afterwards');

query($source, 'CREATE PUBLICATION everything FOR ALL TABLES; CREATE DATABASE subscriber');
query($source, q(SELECT pg_create_logical_replication_slot('theirs', 'pgoutput')));
query($source, "CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int); CREATE SUBSCRIPTION theirs CONNECTION "
	  . quote($address) . ' PUBLICATION everything WITH (create_slot = false, copy_data = false)',
		database => 'subscriber');
my ($allowed, $tables) = try_sql($relay, "$create)") =~ /ERROR: .*FOR ALL TABLES.*the option (".*?\]).*run: (.*)/s;
is($allowed, '"allow_publications": ["everything"]', 'a relay that could stop a subscriber of all tables is refused');
like(try_sql($source, query($relay, q(SELECT kafka.prepare_source_sql('rc', current_user)))),
	qr/ERROR:  publication "everything" at the source is FOR ALL TABLES/, "... and so is the administrator's script");
is(query($source, q(SELECT to_regnamespace('kafka_relay_rc'))), '', '... which leaves nothing');
like(try_sql($relay, qq[$create, options => '{"allow_publications": true}')]), qr/invalid value.*allow_publications/,
	'the option takes only names');
query($source, $tables, database => 'subscriber');

create_relay($relay, 'rc', $source, q(include => 'PUBLIC\..*', exclude => 'public\.u')
	  . store_argument() =~ s/\{/{$allowed, /r);
query($source, 'INSERT INTO t VALUES (3)');
ok(wait_until(sub { query($source, 'TABLE t', database => 'subscriber') eq '3' }, 'the row'),
	'... and the hint keeps it running');
query($source, 'DROP SUBSCRIPTION theirs', database => 'subscriber');
query($source, 'DROP PUBLICATION everything');
is(query($relay, 'SELECT "table", state FROM kafka.relay_tables'), 't|streaming', 'the patterns choose the tables');
is( query($relay, 'SELECT state, reason, hint, lag_seconds < 300, source_retained_wal_bytes > 0, slot_name
	FROM kafka.relays'),
	'running|||t|t|kafka_relay_rc', 'the view shows a relay that is well');
is(query($relay, 'SELECT tableowner FROM pg_tables WHERE tablename = $$t$$'), 'kafka_relay',
	'a role without privileges owns the copy');
like(try_sql($relay, "$create)"), qr/already has the relay "rc"/, 'a database has one relay');
like(try_sql($relay, q(CALL kafka.create_pipeline('rc', 'kafka', options => '{"origin": "none"}'))),
	qr/option "origin".*relay/s, 'a pipeline that would leave out all changes is refused');
like(try_sql($relay, 'DROP EXTENSION transactional_kafka CASCADE'), qr/First CALL kafka.drop_relay\('rc'\)/,
	'DROP EXTENSION would leave the slot, and is refused');

query($relay, 'CREATE ROLE watcher');
is(query($relay, 'SET ROLE watcher; SELECT count(*) FROM kafka.relays'), '0', 'the view needs pg_monitor');
like(try_sql($relay, "SET ROLE watcher; CALL kafka.drop_relay('rc')"), qr/must be superuser/,
	'... and the calls a superuser');

query($relay, 'CREATE DATABASE second');
query($relay, 'CREATE EXTENSION transactional_kafka', database => 'second');
like(try_sql($relay, "\\c second\n$create)"), qr/source already has a relay "rc"/, "another relay can't take the name");
has_copies($relay, $source, '... and leaves the first one alone', '^public.t');

query($relay, q(CALL kafka.alter_relay('rc', include => 'public\.u', exclude => '')));
has_copies($relay, $source, 'alter_relay() adds tables', '^public.u');
is(query($relay, 'SELECT "table" FROM kafka.relay_tables'), 'u', '... and removes others');

query($relay, q(CALL kafka.drop_relay('rc')));
is(list_leftovers($source), '', 'drop_relay() removes everything at the source');
is(query($relay, q(SELECT to_regclass('u'), to_regnamespace('kafka_relay_rc'), count(*) FROM pg_subscription)), '||0',
	'... and at the relay');

create_storing_relay($relay, 'rc', $source);
$source->append_conf('postgresql.conf', "synchronous_standby_names = '*'");
$source->reload;
relay_becomes($relay, qr/^running\|commits at the source can wait/, 'a relay that may be a synchronous standby says so');
$source->stop;
relay_becomes($relay, qr/^retrying\|could not connect to the source/, 'the state shows that the source is down');
is(query($relay, q(SELECT kafka.wait_for_relay('rc', '10ms'))), 'f', '... and wait_for_relay() times out');
my ($removal) = try_sql($relay, q(CALL kafka.drop_relay('rc'))) =~ /WARNING: .* could not be removed.*database: (.*)/s;
$source->start;
query($source, $removal);
is(list_leftovers($source), '', 'if the source is down, drop_relay() says what to run there');

is(logged($relay, qr/not_to_be_shown/), 0, 'the log lacks the password');

done_testing();
