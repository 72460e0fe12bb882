# kafka.produce(): a record is as durable, as ordered and as private as the rows of the caller's transaction.
use strict;
use warnings;

use IPC::Run ();
use KafkaRequest ();
use Kcat qw(kcat_read);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
query($node, 'CREATE TABLE prod_t (id int PRIMARY KEY); CREATE TABLE prod_src (id int PRIMARY KEY)');

# After each change of the envelope, an automatic repair would send the earlier rows again at some moment.
create_pipeline($node, 'prod', tables => ['prod_t'],
	options => { envelope => 'plain', topic_partitions => 1, checkpoint_interval => '5ms', auto_repair => 'off' });
query($node, q(SELECT kafka.set_table('prod', 'prod_t', '{"topic": "prod_stream"}')));
settle($node, 'prod');

# Runs SQL in one session, then waits until all committed changes are in Kafka.
sub sent
{
	my ($sql, %parameters) = @_;

	query($node, $sql, %parameters);
	is(query($node, q(SELECT kafka.wait_for(timeout => '300s')), %parameters), 't', 'all in Kafka') or die 'not in Kafka';
	return;
}

# Returns the error message of SQL that must fail.
sub refusal
{
	my ($sql) = @_;
	my $errors = '';

	isnt($node->psql('postgres', $sql, stderr => \$errors), 0, "refused: $sql");
	return $errors;
}

# Returns records as [key, value], as bytes; undef is Kafka's null.
sub raw
{
	my ($topic) = @_;
	my $output = kcat_read(broker(), $topic, format => '%K %S %k%s');
	my @records;

	while ($output =~ s/^(-?\d+) (-?\d+) //)
	{
		my @lengths = ($1, $2);

		push @records, [ map { $_ < 0 ? undef : substr $output, 0, $_, '' } @lengths ];
	}
	is($output, '', "$topic: nothing left of kcat's output");
	return @records;
}

sub payloads
{
	my ($topic, $enough) = @_;
	return [ map { $_->{payload} } $enough ? consume_until($topic, $enough) : consume($topic) ];
}

sub rejected
{
	my ($pipeline) = @_;
	return query($node, "SELECT rejected_messages FROM kafka.stat_pipelines WHERE pipeline = '$pipeline'");
}

#
# Rows and records in one transaction, with a crash after each of them
#
my $last = 0;
my @crashes = ([ plain => 'exit', 1 ], [ plain => 'kill', 2 ], [ debezium => 'exit', 2 ]);

push @crashes, [ plain => 'exit', 2 ], [ plain => 'exit', 3 ], [ plain => 'kill', 1 ], [ plain => 'kill', 3 ],
  [ debezium => 'exit', 1 ], [ debezium => 'kill', 1 ], [ debezium => 'kill', 2 ]
  if is_check_all();
foreach my $case (@crashes)
{
	my ($envelope, $action, $n) = @$case;
	my $log = -s $node->logfile;
	my ($one, $two, $three) = map { $last + $_ } 1 .. 3;

	# records are counted from the start of the process
	set_failpoint($node, "after-append:$action\@$n");
	with_new_worker { query($node, qq(SELECT kafka.alter_pipeline('prod', '{"envelope": "$envelope"}'))) } $node, 'prod';

	# the server may crash before it can report that this has committed
	$node->psql('postgres', <<"SQL");
BEGIN;
INSERT INTO prod_t VALUES ($one);
SELECT kafka.produce('prod_stream', '{"id": $two}'::jsonb, key => '{"id":$two}');
INSERT INTO prod_t VALUES ($three);
COMMIT;
SQL
	wait_until { logged($node, qr/fail-point "after-append"/, $log) } "record $n";
	if ($action eq 'kill')
	{
		await_crash($node);
		clear_failpoint($node);
		$node->start;
	}
	else
	{
		set_failpoint($node, '');
		start_anew($node, 'prod');
	}
	$last = $three;
	my @records = consume_until('prod_stream', $last);
	my @ids = map { my $value = value($_); $value->{after} ? $value->{after}->{id} : $value->{id} } @records;
	is_deeply(\@ids, [ 1 .. $last ], "$envelope, $action after record $n of INSERT, produce(), INSERT: all three, in order, once");
}

#
# Bytes
#
my $all_bytes = join '', map { chr } 0 .. 255;
my $hex = unpack 'H*', $all_bytes;

sent(<<"SQL");
SELECT kafka.produce('prod_values', 'text', 'key');
SELECT kafka.produce('prod_values', E'caf\\u00e9', E'\\u20ac');
SELECT kafka.produce('prod_values', '\\x$hex'::bytea, '\\x00ff00'::bytea);
SELECT kafka.produce('prod_values', '{"b": [null, "x"], "a": 1.50}'::jsonb, 'json');
SELECT kafka.produce('prod_values', 'no key');
SELECT kafka.produce('prod_values', NULL, key => 'tombstone');
SELECT kafka.produce('prod_values', NULL::bytea, key => '\\x00'::bytea);
SELECT kafka.produce('prod_values', NULL);
SELECT kafka.produce('prod_values', '', '');
SELECT kafka.produce('prod_values', ''::bytea, ''::bytea);
SELECT kafka.produce('prod_values', 'null'::jsonb, NULL);
SELECT kafka.produce('prod_values', repeat('x', 100000), repeat('k', 5000));
SQL
is_deeply(
	[ raw('prod_values') ],
	[
		[ 'key', 'text' ],
		[ "\xe2\x82\xac", "caf\xc3\xa9" ],
		[ "\0\xff\0", $all_bytes ],
		[ 'json', '{"a": 1.50, "b": [null, "x"]}' ],
		[ undef, 'no key' ],
		[ 'tombstone', undef ],
		[ "\0", undef ],
		[ undef, undef ],
		[ '', '' ],
		[ '', '' ],
		[ undef, 'null' ],
		[ 'k' x 5000, 'x' x 100000 ]
	],
	'text, bytea and jsonb arrive byte for byte; null and empty stay apart');

sent(<<'SQL');
SELECT kafka.produce('prod_headers', 'all', headers =>
	'{"a": "1", "b": ["2", "3", null, "2"], "n": null, "t": true, "num": 1.50, "none": [], "empty": "", "": "x", "é": "€"}');
SELECT kafka.produce('prod_headers', 'no headers', headers => '{}');
SELECT kafka.produce('prod_headers', 'null headers', headers => NULL);
SELECT kafka.produce('prod_headers', 'tombstone with a header', NULL, '{"h": "1"}');
SELECT kafka.produce('prod_headers', NULL, 'k', '{"h": "2"}');
SELECT kafka.produce('prod_headers', 'many', headers =>
	(SELECT jsonb_build_object('h', jsonb_agg(i)) FROM generate_series(1, 1000) i));
SQL
my @records = consume('prod_headers');
is_deeply(
	$records[0]->{header_list},
	[ a => '1', b => '2', b => '3', b => undef, b => '2', n => undef, t => 'true', num => '1.50', empty => '', '' => 'x',
		"\x{e9}" => "\x{20ac}" ],
	'headers: in the object\'s order, an array repeats its name, null is Kafka\'s null');
is_deeply([ map { $_->{header_list} } @records[ 1 .. 4 ] ], [ [], [], [ h => '1' ], [ h => '2' ] ], 'headers: none, and one');
is_deeply($records[5]->{header_list}, [ map { (h => $_) } 1 .. 1000 ], 'headers: a thousand');

sent(<<'SQL');
SELECT kafka.produce('prod_json', 'literal', headers => ' { "bb" : 1e2 , "a" : [ "2" , "\u00e9\ud83d\ude00\n" ] , "bb" : 1.0 } ');
SELECT kafka.produce('prod_json', 'json', headers => json_build_object('bb', 1, 'a', true, 'bb', 'x'));
SELECT kafka.produce('prod_json', 'jsonb', headers => jsonb_build_object('bb', 1e2, 'a', true));
SELECT kafka.produce('prod_json', '\x6a'::bytea, headers => '{"b": 1, "a": 2}'::json);
SELECT kafka.produce('prod_json', '{}'::jsonb, headers => '{"b": 1, "a": 2}');
PREPARE untyped AS SELECT kafka.produce('prod_json', $1, headers => $2);
EXECUTE untyped('prepared', '{"b": 1, "a": 2}');
SQL
is_deeply(
	[ map { $_->{header_list} } consume('prod_json') ],
	[
		[ bb => '1e2', a => '2', a => "\x{e9}\x{1f600}\n", bb => '1.0' ],
		[ bb => '1', a => 'true', bb => 'x' ],
		[ a => 'true', bb => '100' ],
		([ b => '1', a => '2' ]) x 3
	],
	'headers: of a literal, json and an untyped parameter order and repeated names are kept, numbers as written; jsonb has its own order');

query($node, q(SELECT kafka.alter_pipeline('prod', '{"topic_partitions": 3}')));
settle($node, 'prod');
sent(<<'SQL');
SELECT kafka.produce('prod_partitions', p::text, key => 'same', partition => p) FROM unnest('{2,0,1,2}'::int[]) p;
SQL
is_deeply([ map { "$_->{partition}:$_->{payload}" } consume('prod_partitions') ], [ '0:0', '1:1', '2:2', '2:2' ],
	'partition: as given, whatever the key');
query($node, q(SELECT kafka.alter_pipeline('prod', '{"topic_partitions": 1}')));

#
# A record belongs to its transaction
#
sent(<<'SQL');
BEGIN;
SELECT kafka.produce('prod_tx', '1');
SAVEPOINT back;
SELECT kafka.produce('prod_tx', 'never');
ROLLBACK TO back;
SELECT kafka.produce('prod_tx', '2');
SAVEPOINT kept;
SELECT kafka.produce('prod_tx', '3');
RELEASE kept;
COMMIT;
BEGIN;
SELECT kafka.produce('prod_tx', 'never');
ROLLBACK;
DO $$
BEGIN
	PERFORM kafka.produce('prod_tx', 'never');
	RAISE division_by_zero;
EXCEPTION WHEN division_by_zero THEN
	PERFORM kafka.produce('prod_tx', '4');
END $$;
SQL
is_deeply(payloads('prod_tx'), [ 1, 2, 3, 4 ], 'records before a ROLLBACK, an exception or a rollback to a savepoint are never sent');

# A message has the position at which the next WAL record begins. The table has no index, whose records would lie between.
query($node, q(CREATE TABLE prod_tie (id int); SELECT kafka.add_table('prod', 'prod_tie',
	'{"topic": "prod_tie", "operations": "insert"}')));
settle($node, 'prod');
sent(join '', map { <<"SQL" } 1, 4, 7);
BEGIN;
INSERT INTO prod_tie VALUES ($_);
SAVEPOINT s;
SELECT kafka.produce('prod_tie', '{"id":' || ($_ + 1) || '}');
RELEASE s;
INSERT INTO prod_tie VALUES ($_ + 2);
COMMIT;
SQL
is_deeply([ map { ($_->{after} // $_)->{id} } map { value($_) } consume('prod_tie') ],
	[ 1 .. 9 ], 'records and rows keep their order across subtransactions');

sent(<<'SQL');
BEGIN;
SELECT kafka.produce('prod_2pc', 'prepared');
SAVEPOINT back;
SELECT kafka.produce('prod_2pc', 'never');
ROLLBACK TO back;
INSERT INTO prod_src VALUES (1000);
PREPARE TRANSACTION 'prod_commit';
BEGIN;
SELECT kafka.produce('prod_2pc', 'never');
PREPARE TRANSACTION 'prod_rollback';
SELECT kafka.produce('prod_2pc', 'meanwhile');
SQL
is_deeply(payloads('prod_2pc'), ['meanwhile'], 'PREPARE TRANSACTION sends nothing yet');
sent(<<'SQL');
ROLLBACK PREPARED 'prod_rollback';
SELECT kafka.produce('prod_2pc', 'after');
SQL
is_deeply(payloads('prod_2pc'), [ 'meanwhile', 'after' ], 'ROLLBACK PREPARED sends nothing');

# The other transaction is committed by another server process, after a restart, while the pipeline is paused.
query($node, q(CALL kafka.pause('prod')));
query($node, q(SELECT kafka.produce('prod_2pc', 'paused')));
# The next one commits directly after the restart, when no scout has read the definitions yet. A lock makes sure of
# this.
query($node, q(BEGIN; LOCK kafka.pipeline IN ACCESS EXCLUSIVE MODE; PREPARE TRANSACTION 'prod_lock'));
$node->restart;
my @early = map { background_sql($node, $_) }
  (q(SELECT kafka.produce('prod_2pc', 'early')), q(SELECT kafka.wait_for(timeout => '300s')));
wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE query ~ '^SELECT kafka' AND wait_event_type = 'Lock')) eq '2' }
'the early callers';
query($node, q(ROLLBACK PREPARED 'prod_lock'));
$_->{run}->finish foreach @early;
is($early[0]->{errors}, '', 'produce() right after the server\'s start waits until the pipelines are known');
like($early[1]->{errors}, qr/pipeline "prod" is not running/, '… and so does wait_for(): the database has a pipeline');
is(state($node, 'prod'), 'stopped', 'paused over a restart');
query($node, q(COMMIT PREPARED 'prod_commit'; SELECT kafka.produce('prod_2pc', 'still paused')));
is_deeply(payloads('prod_2pc'), [ 'meanwhile', 'after' ], 'a paused pipeline sends nothing');
query($node, q(CALL kafka.resume('prod')));
is_deeply(
	payloads('prod_2pc', 6),
	[ 'meanwhile', 'after', 'paused', 'early', 'prepared', 'still paused' ],
	'resume() sends everything, and prepared records are at the place of their COMMIT PREPARED');

#
# Callers
#
sent(<<'SQL');
CREATE FUNCTION prod_tell() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM kafka.produce('prod_trigger', NEW.id::text, TG_OP);
	RETURN NEW;
END $$;
CREATE TRIGGER tell AFTER INSERT OR UPDATE ON prod_src FOR EACH ROW EXECUTE FUNCTION prod_tell();
INSERT INTO prod_src VALUES (1), (2);
COPY prod_src FROM STDIN;
3
4
\.
UPDATE prod_src SET id = 5 WHERE id = 1;
INSERT INTO prod_src VALUES (2) ON CONFLICT DO NOTHING;
SQL
is_deeply(
	[ map { "$_->{key} $_->{payload}" } consume('prod_trigger') ],
	[ 'INSERT 1', 'INSERT 2', 'INSERT 3', 'INSERT 4', 'UPDATE 5' ],
	'from a trigger, under COPY too');

sent(<<'SQL');
CREATE FUNCTION prod_sql(n int) RETURNS void LANGUAGE sql AS $$ SELECT kafka.produce('prod_callers', n::text) $$;
CREATE FUNCTION prod_definer(n int) RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
	EXECUTE 'SELECT kafka.produce($1, $2)' USING 'prod_callers', n::text;
END $$;
CREATE PROCEDURE prod_loop() LANGUAGE plpgsql AS $$
BEGIN
	FOR i IN 5 .. 8 LOOP
		PERFORM kafka.produce('prod_callers', i::text);
		IF i % 2 = 0 THEN ROLLBACK; ELSE COMMIT; END IF;
	END LOOP;
END $$;
SELECT prod_sql(1);
DO $$ BEGIN PERFORM kafka.produce('prod_callers', '2'); END $$;
CREATE ROLE prod_user;
SET ROLE prod_user;
SELECT prod_definer(3);
RESET ROLE;
GRANT USAGE ON FOREIGN SERVER kafka TO prod_user;
SET ROLE prod_user;
SELECT kafka.produce('prod_callers', '4');
RESET ROLE;
CALL prod_loop();
WITH rows AS (INSERT INTO prod_src VALUES (9) RETURNING id) SELECT kafka.produce('prod_callers', id::text) FROM rows;
PREPARE p(text) AS SELECT kafka.produce('prod_callers', $1);
EXECUTE p('10');
EXECUTE p(NULL);
SQL
is_deeply(
	payloads('prod_callers'),
	[ 1, 2, 3, 4, 5, 7, 9, 10, undef ],
	'from functions, DO, a procedure that commits, a query, a prepared statement, and by whoever has USAGE');

#
# 100 serializable transactions, ten at a time
#
$node->append_conf('postgresql.conf', "log_min_error_statement = error\n");
my $serial = "$PostgreSQL::Test::Utils::tmp_check/prod_serial.pgbench";
PostgreSQL::Test::Utils::append_to_file($serial, <<'SQL');
\set n :n + 1
BEGIN ISOLATION LEVEL SERIALIZABLE;
SELECT kafka.produce('prod_serial', :client_id || '.' || :n);
SELECT kafka.produce('prod_serial', :client_id || '.' || :n || ' again', headers => '{"h": "1"}');
COMMIT;
SQL
my ($output, $errors) = ('', '');
ok(
	IPC::Run::run(
		[ 'pgbench', '-n', '-c', '10', '-j', '2', '-t', '10', '-D', 'n=0', '-f', $serial, $node->connstr('postgres') ],
		'<', \undef, '>', \$output, '2>', \$errors),
	'100 SERIALIZABLE transactions that produce') or diag($output, $errors);
like($output, qr{number of transactions actually processed: 100/100}, '… all commit');
unlike($output, qr/number of failed transactions: [1-9]/, '… none fails to serialize');
sent('SELECT 1');
@records = map { $_->{payload} } consume('prod_serial');
my @wanted = map { my $client = $_; map { ("$client.$_", "$client.$_ again") } 1 .. 10 } 0 .. 9;
is_deeply([ sort @records ], [ sort @wanted ], '… each record arrives once');
is_deeply(
	[ grep { /again/ } map { $records[ 2 * $_ ] . ' again' eq $records[ 2 * $_ + 1 ] ? () : "$_: $records[2 * $_] again" } 0 .. 99 ],
	[], '… and transactions are not mixed');

#
# Messages that produce() hasn't written
#
is(rejected('prod'), 0, 'nothing was rejected so far');
my $log = -s $node->logfile;
sent(<<'SQL');
SELECT FROM pg_create_logical_replication_slot('prod_spy', 'test_decoding');
SELECT kafka.produce('prod_forged', 'genuine', 'k', '{"h": "1"}');
CREATE TABLE prod_stolen AS
SELECT substring(data FROM position('content:'::bytea IN data) + 8) AS message
FROM pg_logical_slot_get_binary_changes('prod_spy', NULL, NULL)
WHERE position('prefix: transactional_kafka'::bytea IN data) > 0;
SELECT pg_drop_replication_slot('prod_spy');
CREATE ROLE prod_forger;
GRANT SELECT ON prod_stolen TO prod_forger;
SQL
is(query($node, q(SELECT count(*), bool_and(position('prod_forged'::bytea IN message) > 0 AND
	position('genuine'::bytea IN message) > 0) FROM prod_stolen)), '1|t', 'a thief has the bytes of a genuine message');

my $rejected = 0;
foreach my $transactional ('true', 'false')
{
	foreach my $forged (q('hello'), q(''), q('\x01'::bytea), q((SELECT message FROM prod_stolen)),
		q((SELECT substring(message FOR length(message) - 1) FROM prod_stolen)),
		q((SELECT set_byte(message, length(message) - 1, 50) FROM prod_stolen)))
	{
		# with a transaction id, so that the commit flushes the message without one too
		sent("SET ROLE prod_forger; SELECT txid_current(), pg_logical_emit_message($transactional, 'transactional_kafka', $forged)");
		is(rejected('prod'), ++$rejected, "forged, transactional $transactional, $forged: counted");
	}
}
sent(q(SELECT pg_logical_emit_message(true, 'another', 'hello'), txid_current(), pg_logical_emit_message(false, 'another', 'hello')));
is(rejected('prod'), $rejected, 'a message of another prefix is none of our business');

# A copied message is useless in its own transaction too: the same bytes again, the bytes with the next number, or the
# bytes of a message that was rolled back to a savepoint. They are read from the WAL, so they must be on a single page.
sent(<<'SQL');
CREATE FUNCTION prod_last_message(start pg_lsn, stop pg_lsn) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
	prefix CONSTANT bytea := 'transactional_kafka'::bytea || '\x00';
	segment text;
	begins int;
	bytes bytea;
BEGIN
	PERFORM pg_switch_wal();	-- which flushes
	SELECT file_name, file_offset INTO segment, begins FROM pg_walfile_name_offset(start);
	IF begins / 8192 <> (begins + (stop - start)::int) / 8192 THEN
		RETURN NULL;
	END IF;
	bytes := pg_read_binary_file('pg_wal/' || segment, begins, (stop - start)::int);
	RETURN substring(bytes FROM position(prefix IN bytes) + length(prefix));
END $$;
CREATE PROCEDURE prod_forge() LANGUAGE plpgsql AS $$
DECLARE
	start pg_lsn;
	message bytea;
BEGIN
	LOOP
		start := pg_current_wal_insert_lsn();
		PERFORM kafka.produce('prod_forged', 'same transaction');
		message := prod_last_message(start, pg_current_wal_insert_lsn());
		EXIT WHEN message IS NOT NULL;
		ROLLBACK;
	END LOOP;
	-- the record is padded to 8 bytes
	message := substring(message FOR position('same transaction'::bytea IN message) + 15 + 2);
	PERFORM pg_logical_emit_message(true, 'transactional_kafka', message);
	PERFORM pg_logical_emit_message(true, 'transactional_kafka', set_byte(message, 20, get_byte(message, 20) + 1));
	PERFORM pg_logical_emit_message(false, 'transactional_kafka', message);
	PERFORM kafka.produce('prod_forged', 'goes on');
	PERFORM pg_logical_emit_message(true, 'transactional_kafka', message);
END $$;
CALL prod_forge();
SQL
is(rejected('prod'), $rejected += 4, 'repeated in its own transaction, as it is and with another number: counted');
is_deeply(payloads('prod_forged'), [ 'genuine', 'same transaction', 'goes on' ], 'no forged message is ever sent');
is(state($node, 'prod'), 'running', 'nor harms the pipeline');
cmp_ok(
	logged($node,
		qr/LOG:  pipeline "prod" ignored a message of transaction \d+ that kafka\.produce\(\) has not written\n.*DETAIL:  Such messages so far: \d+\./,
		$log),
	'>=', 1, 'it is logged');
cmp_ok(logged($node, qr/pipeline "prod" ignored a message/, $log), '<', $rejected, '… but not each time');

#
# Which pipeline sends the record
#
create_pipeline($node, 'prod_other', options => { envelope => 'plain', topic_partitions => 1, checkpoint_interval => '5ms' });
sent(<<'SQL');
BEGIN;
SELECT kafka.produce('prod_which', 'by prod', pipeline => 'prod');
SELECT kafka.produce('prod_which_other', 'by prod_other', headers => '{"h": "1"}', pipeline => 'prod_other');
SELECT kafka.produce('prod_which', 'by prod again', pipeline => 'prod');
SELECT kafka.produce('prod_which_other', 'by prod_other again', headers => '{"h": "2"}', pipeline => 'prod_other');
COMMIT;
SQL
is_deeply(payloads('prod_which'), [ 'by prod', 'by prod again' ], 'a message is sent by its pipeline only');
@records = consume('prod_which_other');
is_deeply([ map { $_->{payload} } @records ], [ 'by prod_other', 'by prod_other again' ], '… each by its own');
is_deeply(
	[ map { $_->{header_list} } @records ],
	[ [ h => '1' ], [ h => '2', 'pg.last' => 'true' ] ],
	'with metadata headers the last record of a transaction is marked');
is(rejected('prod') . rejected('prod_other'), "${rejected}0", '… and the other pipeline\'s is nothing to reject');

# a pipeline whose slot still waits for an open transaction
my ($in, $out) = ("BEGIN;\nSELECT 'writes' FROM txid_current();\n", '');
my $writer = IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('postgres') ], '<', \$in, '>&', \$out);
wait_until { $writer->pump_nb; $out =~ /writes/ } 'an open transaction';
my $creation = background_sql($node, q(CALL kafka.create_pipeline('prod_late', 'kafka')));
wait_until { query($node, q(SELECT count(*) FROM kafka.live() JOIN kafka.pipeline USING (pipeline_id) WHERE name = 'prod_late')) eq '1' }
'the definition of prod_late';
like(
	refusal(q(SELECT kafka.produce('prod_late', 'x', pipeline => 'prod_late'))),
	qr/pipeline "prod_late" does not capture yet.*DETAIL:  Its replication slot is not there; the record would be lost/s,
	'before the slot is there a record would be lost: an error');
$in .= "COMMIT;\n\\q\n";
$writer->finish;
$creation->{run}->finish;
query($node, q(SELECT kafka.produce('prod_late', 'captured', pipeline => 'prod_late')));
is_deeply(payloads('prod_late', 1), ['captured'], '… and once it is, none is');
query($node, qq(CALL kafka.drop_pipeline('$_', force => true))) foreach qw(prod_late prod_other);

#
# Topics and partitions that do not exist
#
query($node, q(SELECT kafka.alter_pipeline('prod', '{"create_topics": false}')));
settle($node, 'prod');
query($node, q(BEGIN; SELECT kafka.produce('prod_callers', '11'); SELECT kafka.produce('prod_missing', '1'); COMMIT));
is_stopped($node, 'prod', 'failed', qr/topic "prod_missing" does not exist and create_topics is false/);
is(scalar @{ payloads('prod_callers') }, 9, 'nothing of the transaction is visible');
query($node, q(SELECT kafka.produce('prod_callers', '12')));
$node->psql('postgres', q(CALL kafka.resume('prod')));    # it may see the pipeline running before that record is read
is_stopped($node, 'prod', 'failed', qr/topic "prod_missing" does not exist/);
query($node, q(SELECT kafka.alter_pipeline('prod', '{"create_topics": null}')));
query($node, q(CALL kafka.resume('prod')));
is_deeply(payloads('prod_missing', 1), ['1'], 'with create_topics it continues, and the topic is created');
is_deeply(
	payloads('prod_callers', 11),
	[ 1, 2, 3, 4, 5, 7, 9, 10, undef, 11, 12 ],
	'… with all that was produced meanwhile');

# a topic that the pipeline already uses, and one that it must create
foreach my $topic ('prod_tx', 'prod_new')
{
	my $before = @{ payloads('prod_stream') };
	my ($first, $second) = ($last + 1, $last + 2);

	$last = $second;
	query($node, <<"SQL");
BEGIN;
INSERT INTO prod_t VALUES ($first);
SELECT kafka.produce('$topic', 'nowhere', 'k', partition => 5);
INSERT INTO prod_t VALUES ($second);
COMMIT;
SQL
	is_stopped($node, 'prod', 'failed', qr{topic "$topic" has no partition 5});
	like(pipeline_field($node, 'prod', 'hint'), qr{Add partitions to the topic, .*CALL kafka.resume}, '… with a useful hint');
	is(scalar @{ payloads('prod_stream') }, $before, 'nothing of the transaction is visible');
	KafkaRequest::add_partitions(broker(), $topic, 6) == 0 or die 'no partitions were added';
	wait_until { !grep { KafkaRequest::partition_error(broker(), $topic, $_) } 1 .. 5 } 'the new partitions';
	query($node, q(CALL kafka.resume('prod')));
	is_deeply([ map { $_->{payload} } grep { $_->{partition} == 5 } consume_until($topic, sub { grep { $_->{partition} == 5 } @_ }) ],
		['nowhere'], 'when there is a partition 5 it continues');
	is(scalar @{ payloads('prod_stream', $before + 2) }, $before + 2, '… with the rows of that transaction');
}

#
# Another encoding. And the extension is dropped and created again, with a new signing key, while a session that
# produces stays connected.
#
query($node, q(CREATE DATABASE prod_latin1 ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0));
my $again = sub {
	my ($n) = @_;
	return <<"SQL";
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" '${\ broker()}');
CALL kafka.create_pipeline('prod_again', 'kafka', options => '{"topic_partitions": 1}');
SELECT kafka.produce('prod_again', 'caf' || chr(233) || ' $n', chr(233), jsonb_build_object(chr(233), chr(233)));
SELECT kafka.wait_for(timeout => '300s');
SELECT 'rejected', rejected_messages FROM kafka.stat_pipelines;
SQL
};
is(
	query(
		$node,
		"SET client_min_messages = warning;\n" . $again->(1)
		  . "CALL kafka.drop_pipeline('prod_again', force => true);\nDROP EXTENSION transactional_kafka CASCADE;\n" . $again->(2),
		database => 'prod_latin1'),
	"\nt\nrejected|0\n\nt\nrejected|0",
	'DROP EXTENSION, CREATE EXTENSION: the same session goes on to produce');
@records = consume('prod_again');
is_deeply(
	[ map { [ $_->{key}, $_->{payload}, @{ $_->{header_list} } ] } @records ],
	[ map { [ "\x{e9}", "caf\x{e9} $_", "\x{e9}", "\x{e9}" ] } 1, 2 ],
	'… both records arrive, from LATIN1 as UTF-8');

#
# A compacted topic takes no record without a key.
#
query($node, 'CREATE TABLE prod_filled (id int PRIMARY KEY); INSERT INTO prod_filled VALUES (1)');
query($node, "CREATE TABLE prod_$_ (id int PRIMARY KEY)") foreach qw(empty kept);
create_topic('prod_nulls.public.prod_kept');
create_pipeline($node, 'prod_nulls', tables => [qw(prod_filled prod_empty prod_kept)]);
my $notice = q(SELECT kafka.produce('prod_nulls.public.prod_%s', 'notice', %s, pipeline => 'prod_nulls'));
foreach my $table (qw(filled empty))
{
	fails_with($node, sprintf($notice, $table, 'NULL'), qr/key must not be null for topic .*compacted.*HINT/s,
		"a null key is refused for the compacted topic of the $table table");
}
query($node, sprintf $notice, @$_) foreach [ empty => q('') ], [ kept => 'NULL' ], [ other => 'NULL' ];
all_sent($node, 'prod_nulls');
is(join(' ', map { $_->{payload} } map { consume("prod_nulls.public.prod_$_") } qw(empty kept other)),
	'notice notice notice', 'an empty key is sent, and so is a null key to topics that are not compacted');
KafkaRequest::alter_topic(broker(), 'prod_nulls.public.prod_filled', 'cleanup.policy' => 'delete') == 0
  or die 'the policy stays';
wait_until { !$node->psql('postgres', 'BEGIN; ' . sprintf($notice, 'filled', 'NULL')) } 'the end of the refusal';
query($node, q(SELECT kafka.alter_pipeline('prod_nulls', '{"undeliverable": "dead_letter"}')));
$node->safe_psql('postgres', sprintf $notice, 'empty', 'NULL');
is(value((consume_until('prod_nulls.dead_letter', 1))[0])->{error}, 'no key', 'with dead letters the call succeeds');

done_testing();
