# The image's entrypoint and health check (docker/), with the stand-ins of test/container/images for the official
# scripts: a first start succeeds after kills and outages, also with the slot of a lost volume. Later starts apply what
# has changed, and no log has a password.
use strict;
use warnings;

use Container;
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;

my $folder = PostgreSQL::Test::Utils::tempdir();
my $source = new_source('source');
my $secret = q(not_to_be_shown 'a' \b :c `d` $e);

query($source, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, card text);
CREATE TABLE users (id int PRIMARY KEY, email text);
CREATE TABLE "it's" (id int PRIMARY KEY);
INSERT INTO orders VALUES (1, '4111');
INSERT INTO users VALUES (1, 'a@example.com');
SQL
append_to_file("$folder/source", address_of($source) . "\n");

my %variables = (
	RELAY_NAME             => 'boxed',
	RELAY_SOURCE_FILE      => "$folder/source",
	RELAY_BROKERS          => broker(),
	RELAY_INCLUDE          => 'public\..*|orders',
	RELAY_EXCLUDE          => q(public\.(users|it's)),
	RELAY_OPTIONS          => '{"topic_partitions": 1, "follow": "table", '
	  . '"tables": {"orders": {"mask": {"card": "omit"}}}}',
	RELAY_KAFKA_PROPERTIES => '{"compression.type": "lz4", "linger.ms": 5}',
	RELAY_KAFKA_SECRETS    => JSON::PP->new->encode({ mask_key => $secret, 'sasl.password' => $secret }));
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

sub run_script { return $container->run_script(@_); }

my %unset = map { $_ => '' } keys %variables;
is(run_script([qw(start echo as before)], %unset), "0: as before\n", 'without the variables a command runs');
is(run_script(['health'], %unset), '0: ', '... and is healthy');
foreach my $case (
	[ { RELAY_BROKERS     => '' },      qr/"bootstrap.servers" is missing\n.*set RELAY_BROKERS/ ],
	[ { RELAY_SOURCE      => $secret }, qr/both RELAY_SOURCE and RELAY_SOURCE_FILE are set/ ],
	[ { RELAY_SOURCE_FILE => $secret }, qr/the file that RELAY_SOURCE_FILE names can't be read/ ])
{
	like(run_script(['plan'], %{ $case->[0] }), qr/^3: .*$case->[1]/, "refused: $case->[1]");
}

# Each of these programs kills the container when it has done its work.
foreach my $program (qw(initdb sync))
{
	append_to_file("$container->{folder}/$program", qq(#!/bin/sh\nrm "\$0"\n$program "\$@"\nkill -KILL 0\n));
	chmod 0755, "$container->{folder}/$program";
	$container->spawn;
	$container->await_end;
	ok(!-e "$container->{folder}/$program" && !-e $relay->data_dir . '/PG_VERSION',
		"a start that is killed after $program leaves no database");
}

$source->stop;
$container->start;
$container->log_shows(qr/ERROR:  could not connect to the source.*\n.*Trying again/,
	'the log says that the source is down');
like(run_script(['health']), qr/^1: unhealthy\nthe variables are not applied yet/,
	'... and the container is unhealthy');

# The slot's creation waits for this transaction. Until that has begun, the lock keeps the container from trying again.
my $gate = open_session($relay);
$gate->(q(SELECT pg_advisory_lock(hashtext('kafka-relay apply'))));
$source->start;
my $writer = open_session($source);
$writer->(q(BEGIN; INSERT INTO orders VALUES (2, '4222')));
$gate->('SELECT pg_advisory_unlock_all()');
wait_until { list_leftovers($source) =~ /^kafka_relay_boxed\nkafka_relay_boxed\n/ } 'the slot';
my @family = map { ($_, TransactionalKafka::children($_)) } TransactionalKafka::children($relay->{_pid});
my $arguments = join "\n", map { eval { slurp_file("/proc/$_/cmdline") } // () } @family;
like($arguments, qr/kafka_relay[.]startup\0watch/, 'the container tries again by itself');
unlike($arguments, qr/not_to_be_shown/, 'no process has a password in its arguments');
$container->kill_all;
$writer->('COMMIT');

$source->stop;
$container->start;
$container->log_shows(qr/an earlier start was interrupted/, 'the next start waits until the source is clean');
$source->start;
$container->health_becomes(qr/^0: healthy\nrelay "boxed": running\npipeline "boxed": running/,
	'... and then succeeds');
catch_up($relay);
is_deeply(fold_topic('boxed.public.orders'), [ '{"id":1}', '{"id":2}' ], 'the topic has the rows, with their mask');
is(query($relay, 'SELECT "table" FROM kafka.relay_tables'), 'orders', 'RELAY_EXCLUDE applies');
like(slurp_file($relay->logfile),
	qr/WARNING:  $_ include: "orders" in the pattern .* matches no table\nHINT:  Perhaps you meant .*\Q|.*[.]orders/,
	"the log has the slip of $_")
  foreach 'relay "boxed", argument', 'pipeline "boxed", option';
unlike(slurp_file($relay->logfile), qr/WARNING: .* exclude: /, '... and none for excluded tables, which have no copy');
$variables{RELAY_INCLUDE} = 'public\..*';
my $list_options = q(SELECT options - '{include,exclude,snapshot}'::text[] FROM kafka.pipelines);
my $list_properties = <<'SQL';
SELECT string_agg(o, ' ' ORDER BY o COLLATE "C")
FROM pg_foreign_server s JOIN pg_user_mapping ON umserver = s.oid, unnest(srvoptions || umoptions) o
WHERE o !~ '^bootstrap'
SQL
is(query($relay, $list_options), '{"follow": "table", "topic_partitions": 1}',
	'the pipeline has the options of RELAY_OPTIONS, and no others');
is(query($relay, $list_properties), "compression.type=lz4 linger.ms=5 mask_key=$secret sasl.password=$secret",
	'properties and secrets arrive unchanged');

foreach my $case (
	[ RELAY_KAFKA_SECRETS    => qq({"sasl.password": not_to_be_shown}), qr/RELAY_KAFKA_SECRETS is not a JSON object/ ],
	[ RELAY_KAFKA_SECRETS    => '{"": "not_to_be_shown"}',              qr/RELAY_KAFKA_SECRETS: / ],
	[ RELAY_KAFKA_PROPERTIES => '{"sasl.password": "not_to_be_shown"}', qr/"sasl.password" is given twice/ ],
	[ RELAY_CONFIRM          => 'true',                                 qr/RELAY_CONFIRM: .*confirm/ ],
	[ RELAY_ADOPT            => 'maybe',                                qr/RELAY_ADOPT: .*adopt/ ],
	[ RELAY_OPTIONS          => '[]',                                   qr/RELAY_OPTIONS is not a JSON object/ ],
	[ RELAY_OPTIONS          => '{"folow": "name"}',                    qr/"folow"/ ],
	[ RELAY_OPTIONS          => '{"tables": {"gone": {}}}',             qr/table public.gone, .* has no copy/ ],
	[ RELAY_OPTIONS          => '{"tables": {"a": {}, "public.a": {}}}', qr/table public.a twice/ ],
	[ RELAY_NAME             => 'other',                                qr/set RELAY_NAME=boxed/ ])
{
	like(run_script(['apply'], @$case[ 0, 1 ]), qr/^3: .*$case->[2]/s, "refused: $case->[2]");
}
like(run_script(['apply'], RELAY_EXLUDE => 'x'), qr/^0: .*WARNING: RELAY_EXLUDE is ignored/,
	'a misspelt variable gets a warning');
query($relay, 'CREATE DATABASE second');
like(run_script(['apply'], POSTGRES_DB => 'second', RELAY_NAME => 'second', RELAY_BROKERS => '127.0.0.1:1'),
	qr/^3: ERROR:  pipeline "second" could not start.*127\.0\.0\.1:1/s, 'a first start says that Kafka is down');
unlike(list_leftovers($source), qr/second/, '... before it touches the source');

subtest 'a database that an ordinary role owns' => sub {
	my @owned = (POSTGRES_DB => 'owned', RELAY_NAME => 'boxed_owned');
	query($relay, $_) foreach 'CREATE ROLE app', 'CREATE DATABASE owned OWNER app';

	# This session is older than the settings of the database.
	my $session = $relay->background_psql('owned');
	my $run     = sub { $session->query_safe("SET client_min_messages = error; $_[0]; RESET ROLE") };
	$run->(<<'SQL');
SET ROLE app;
CREATE SCHEMA kafka;
CREATE FUNCTION public.format(text, text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RAISE 'code of app'; END $$;
CREATE FUNCTION public.to_jsonb(numeric) RETURNS jsonb LANGUAGE plpgsql AS $$ BEGIN RAISE 'code of app'; END $$;
CREATE FUNCTION public.equal(name, name) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RAISE 'code of app'; END $$;
CREATE OPERATOR public.= (FUNCTION = equal, LEFTARG = name, RIGHTARG = name)
SQL
	$run->("SET ROLE app; ALTER DATABASE owned SET $_")
	  foreach 'search_path = mine, public, pg_catalog', 'role = app', 'default_transaction_read_only = on',
	  'default_transaction_isolation = serializable', 'statement_timeout = 1', 'idle_session_timeout = 1',
	  ('standard_conforming_strings = off') x (query($relay, 'SHOW server_version_num') < 190000),    # 19 refuses it
	  'client_min_messages = log', 'debug_print_parse = on',
	  'local_preload_libraries = absent', 'default_tablespace = pg_global', 'exit_on_error = on';
	$run->('ALTER ROLE CURRENT_USER IN DATABASE owned SET quote_all_identifiers = on');

	like(run_script([$_], @owned), qr/^[13]: ERROR:  schema "kafka" may have code/, "$_ refuses its schema kafka")
	  foreach qw(apply health);
	$run->('DROP SCHEMA kafka; CREATE EXTENSION transactional_kafka; GRANT CREATE ON SCHEMA kafka TO PUBLIC');
	like(run_script(['apply'], @owned), qr/^3: ERROR:  schema "kafka" may have code/, '... and one that it can write');
	$run->(<<"SQL");
REVOKE CREATE ON SCHEMA kafka FROM PUBLIC;
CREATE SERVER events FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" '$variables{RELAY_BROKERS}');
ALTER SERVER events OWNER TO app;
COMMENT ON SERVER events IS 'no JSON'
SQL
	like(run_script(['apply'], @owned), qr/^3: ERROR:  foreign server "events" belongs to/, 'its server is refused');
	is($run->('SELECT count(*) FROM pg_user_mapping'), 0, '... and gets no secret');
	like(run_script(['health'], @owned), qr/^1: unhealthy\nthe variables are not/, '... and its comment is not read');

	$run->(<<'SQL');
ALTER SERVER events RENAME TO theirs;
ALTER ROLE app SUPERUSER;
SET ROLE app;
CALL kafka.create_pipeline('boxed_theirs', 'theirs');
ALTER ROLE app NOSUPERUSER
SQL
	like(run_script(['apply'], @owned, RELAY_NAME => 'boxed_theirs'), qr/^3: ERROR:  pipeline "boxed_theirs" belongs/,
		'its pipeline is refused');
	$run->(q(CALL kafka.drop_pipeline('boxed_theirs', force => true)));

	like(run_script(['apply'], @owned), qr/^0: .*agree with the variables/s, 'its code and settings have no effect')
	  or return;
	$container->health_becomes(qr/^0: healthy/, '... nor on the check', @owned);
	is_deeply([ map { value($_)->{after} } consume_until('boxed_owned.public.orders', 2, settle => 0) ],
		[ { id => 1 }, { id => 2 } ], 'a name without a schema has given the copy its mask');

	$run->('SET ROLE app; CREATE SCHEMA mine CREATE TABLE users (id int PRIMARY KEY, email text)');
	push @owned, RELAY_EXCLUDE => '', RELAY_OPTIONS => '{"tables": {"\"users\"": {"mask": {"email": "omit"}}}}';
	push @owned, RELAY_ALLOW => run_script(['plan'], @owned) =~ /add (\S+) to the variable RELAY_ALLOW/;
	like(run_script(['apply'], @owned), qr/^0: .*agree with the variables/s, 'a later start adds a table');
	is_deeply([ map { value($_)->{after} } consume_until('boxed_owned.public.users', 1, settle => 0) ],
		[ { id => 1 } ], "... whose mask doesn't go to the role's table of that name");
	$run->("CALL kafka.drop_$_('boxed_owned')") foreach qw(pipeline relay);
	$session->quit;
};

query($relay, q(SELECT kafka.alter_pipeline('boxed', '{"retained_checkpoints": 7}')));
$container->kill_all;
query($source, q(INSERT INTO orders VALUES (3, '4333')));
@variables{qw(RELAY_EXCLUDE RELAY_OPTIONS RELAY_KAFKA_PROPERTIES RELAY_KAFKA_SECRETS)} =
  ('', '{"tables": {"users": {"mask": {"email": "omit"}}}}', '{"linger.ms": 6}',
	'{"sasl.password": "not_to_be_shown"}');
$container->start;
$container->log_shows(qr/need your permission.*"card" of table public.orders would be sent in clear.*Trying again/s,
	'variables that lack a mask need permission');
catch_up($relay);
is(fold_topic('boxed.public.orders')->[2], '{"id":3}', 'meanwhile the pipeline goes on with its mask');
($variables{RELAY_ALLOW}) = $container->read_log =~ /add (\S+) to the variable RELAY_ALLOW/;
$container->kill_all;
$container->start;
$container->health_becomes(qr/^0: healthy/, 'RELAY_ALLOW gives that permission');
is(query($relay, $list_options), '{"retained_checkpoints": 7}',
	'removed options are reset, and those of SQL stay');
is(query($relay, $list_properties), 'linger.ms=6 sasl.password=not_to_be_shown', 'so are properties and secrets');
query($source, q(INSERT INTO orders VALUES (4, '4444')));
catch_up($relay);
is(join(' ', map { $_->{after}{id} } grep { $_->{op} eq 'c' } map { value($_) } consume('boxed.public.orders')), '3 4',
	'the pipeline continues, and sends each insert once');
wait_until { 4 == grep { /card/ } @{ fold_topic('boxed.public.orders') } } 'auto_repair';
is(fold_topic('boxed.public.orders')->[0], '{"card":"4111","id":1}',
	'the removed mask is gone, and the topic mends itself');
is_deeply([ map { value($_)->{after} } consume_until('boxed.public.users', 1, settle => 0) ], [ { id => 1 } ],
	'a new table is never sent without its mask');

subtest 'a container with an empty volume goes on where the lost one has stopped' => sub {
	my $kafka    = start_broker('own');
	my %settings = (
		RELAY_NAME    => 'reboxed',
		RELAY_SOURCE  => address_of($source),
		RELAY_BROKERS => $kafka->address,
		RELAY_INCLUDE => 'web\..*',
		RELAY_STORE   => 'false',
		RELAY_CONFIRM => 'disk',
		RELAY_OPTIONS => '{"topic_partitions": 1, "tables": {"web.visits": {"mask": {"address": "omit"}}}}');
	my $box   = Container->new('adopter', \%settings);
	my $visit = sub { query($source, 'INSERT INTO web.visits DEFAULT VALUES; DELETE FROM web.visits WHERE id > 1') };
	my $list  = sub {
		catch_up($box->{node});
		return join ' ', map { join '', $_->{op}, $_->{after} ? values %{ $_->{after} } : $_->{before}{id} }
		  map { value($_) // () } consume('reboxed.web.visits', broker => $kafka->address);
	};

	query($source, q(CREATE SCHEMA web CREATE TABLE visits (id serial PRIMARY KEY, address text DEFAULT 'hidden')));
	$visit->();
	$box->start;
	$box->health_becomes(qr/^0: healthy/, 'the first container has nothing to adopt');
	$settings{RELAY_CONFIRM} = 'kafka';
	like($box->run_script(['apply']), qr/^0: /, 'a later start takes RELAY_CONFIRM');
	is($list->(), 'r1', 'the snapshot is sent');

	# Only the relay's disk and the slot have this visit. The source doesn't notice the end of the connection.
	$kafka->kill9;
	$visit->();
	my $position = query($source, 'SELECT pg_current_wal_lsn()');
	wait_until { query($box->{node}, "SELECT 1 FROM pg_replication_origin_status WHERE remote_lsn > '$position'") }
	'the visit at the relay';
	my $sender = query($source, q(SELECT active_pid FROM pg_replication_slots WHERE slot_name ~ 'reboxed$'));
	freeze($sender);
	$box->lose_volume;
	$visit->();

	$box->start;
	$box->log_shows(qr/could not start.*Trying again/s, 'the new container waits for Kafka');
	$kafka->start;
	$box->log_shows(qr/ERROR: [^\n]*uses its slot.*Trying again/s, "... and for the lost relay's connection");
	kill 'CONT', $sender;
	$box->health_becomes(qr/^0: healthy/, '... and then becomes healthy by itself');
	is($list->(), 'r1 c2 d2 c3 d3', 'each change is sent once, and the snapshot is not repeated');

	# A wrong table stops these starts between the relay and its pipeline.
	foreach (1 .. 2)
	{
		local $settings{RELAY_OPTIONS} = '{"tables": {"absent": {}}}';
		$box->lose_volume;
		$box->start;
		$box->log_shows(qr/"public.absent" does not exist/, 'a start adopts the slot, and gets no pipeline');
		$visit->();
	}
	$box->kill_all;
	$box->start;
	$box->health_becomes(qr/^0: healthy/, 'the next start completes it');
	is($list->(), 'r1 c2 d2 c3 d3 c4 d4 c5 d5', '... and has lost nothing');
	is(query($box->{node}, 'SELECT reason FROM kafka.warnings'), '', '... so it has no warning');
	$box->kill_all;
};

subtest 'a failed update of the catalog is shown, and the container goes on after it' => sub {
	my $version     = query($relay, q(SELECT extversion FROM pg_extension WHERE extname = 'transactional_kafka'));
	my $set_version = q(UPDATE pg_extension SET extversion = '%s' WHERE extname = 'transactional_kafka');

	# The update fails, because this catalog has the new columns already.
	query($relay, sprintf $set_version, '1.8');
	$container->kill_all;
	$container->start;
	$container->log_shows(qr/^ERROR:  the extension's catalog has version 1.8, .* has failed.*Trying again/ms,
		'the log has the reason');
	like(run_script([$_]), qr/^\d: unhealthy\n.*"boxed": retrying: .* has failed/s, "$_ has the reason")
	  foreach qw(health status);
	query($relay, sprintf $set_version, $version);
	$container->kill_all;
	$container->start;
	$container->health_becomes(qr/^0: healthy/, 'the container is healthy with the current catalog');
};

my $masks = '"tables": {"users": {"mask": {"email": "omit"}}}';
my $slip  = qq({"column_rules": [{"pattern": "card", "mask": "omit"}], $masks});
like(run_script(['apply'], RELAY_OPTIONS => $slip), qr/^3: .*need your permission.*"card"/s,
	'a mistyped rule needs permission');
my $replicas = 2;
wait_until {
	run_script(['apply'], RELAY_OPTIONS => sprintf qq({"topic_replication_factor": %d, $masks}), ++$replicas) =~
	  /^0: .*WARNING: [^\n]*Kafka would not create/s
} 'the warning of a setting that Kafka refuses';
run_script(['apply'], RELAY_OPTIONS => qq({"snapshot": "none", $masks})) =~ /^0:/ or die 'the option is refused';
query($relay, q(CALL kafka.pause('boxed')));
$source->stop;
like(run_script(['apply']), qr/^0: .*agree with the variables/s,
	'a start with the same source and patterns needs no source');
is(query($relay, q(SELECT options ? 'snapshot' FROM kafka.pipelines)), 'f', 'snapshots are back without "none"');
$container->health_becomes(qr/^1: unhealthy\nrelay "boxed": retrying: .*\npipeline "boxed": stopped/,
	'the check shows both states');

unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $source->logfile;
$container->kill_all;
unlike(slurp_file($relay->logfile), qr/not_to_be_shown/, "... nor in the container's log, which has all statements");

done_testing();
