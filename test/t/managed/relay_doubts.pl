# Each change becomes its record, whatever rows its copy has. No record shows how the relay has made that possible.
use strict;
use warnings;

use ManagedSource;
use PlayedStandby;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay', "wal_sender_timeout = 0\n");
my $large  = q((SELECT string_agg(md5(g::text), '') FROM generate_series(1, 200) g));
my $ticks  = 0;

# wait_for_relay() would also wait for the comparisons.
sub await_stream
{
	query($source, 'INSERT INTO ticks VALUES (' . ++$ticks . ')');
	wait_until { query($relay, 'SELECT count(*) FROM ticks') == $ticks } 'the stream';
	wait_until { consume('rd.public.ticks') == $ticks } 'the pipeline';
	return;
}

sub has_changes
{
	my ($table, $expected, $name) = @_;
	my @found = map { s/"//gr =~ s/^\S+ //r =~ s/([0-9a-f]{4})[0-9a-f]{6396}/$1.../gir }
	  grep { /^\S+ [cudt] / } list_changes("rd.public.$table");

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join("\n", @found), join("\n", @$expected), $name);
}

query($source, <<"SQL");
CREATE TABLE ticks (id int PRIMARY KEY);
CREATE TABLE emptied (id int PRIMARY KEY, level text NOT NULL, doc text NOT NULL);
INSERT INTO emptied VALUES (1, 'gold', $large), (2, 'none', 'x'), (3, 'none', 'x');
CREATE TABLE stale (id int PRIMARY KEY, v int, doc text);
INSERT INTO stale VALUES (1, 1, $large);
CREATE TABLE whole (LIKE stale INCLUDING ALL);
CREATE TABLE keyless (v int);
CREATE TABLE shifted (id int PRIMARY KEY, code int NOT NULL UNIQUE);
ALTER TABLE whole REPLICA IDENTITY FULL;
ALTER TABLE keyless REPLICA IDENTITY FULL;
ALTER TABLE shifted REPLICA IDENTITY USING INDEX shifted_code_key;
INSERT INTO whole TABLE stale;
INSERT INTO keyless VALUES (1), (2);
INSERT INTO shifted VALUES (1, 1), (2, 2), (3, 3);
CREATE TABLE swapped (id int PRIMARY KEY);
CREATE TABLE lacking (id int PRIMARY KEY, v int);
CREATE TABLE surplus (id int PRIMARY KEY, v int);
INSERT INTO swapped VALUES (1), (2);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb) PARTITION BY RANGE (id);
CREATE TABLE outbox_0 PARTITION OF outbox FOR VALUES FROM (0) TO (10);
SQL
create_storing_relay($relay, 'rd', $source, q(exclude => '.*_new'));
create_pipeline($relay, 'rd', options => { include => '.*', follow => 'name', auto_repair => 'all', toast => 'fetch',
	topic_partitions => 1, tables => { outbox => { route => 'outbox' } } });

# No comparison or copy can begin while the supervisor waits here.
set_failpoint($relay, 'relay-ranges-read:wait');
query($source, <<'SQL');
ALTER TABLE emptied ALTER level TYPE int USING (level = 'gold')::int;
BEGIN;
UPDATE emptied SET level = 7 WHERE id = 1;
UPDATE emptied SET id = 4 WHERE id = 2;
DELETE FROM emptied WHERE id = 3;
INSERT INTO emptied VALUES (5, 5, 'y');
UPDATE emptied SET doc = 'z' WHERE id = 5;
COMMIT;
ALTER TABLE stale ALTER doc TYPE text USING upper(doc);
UPDATE stale SET v = 2;
ALTER TABLE whole ALTER doc TYPE text USING upper(doc), ALTER v TYPE int USING -v;
UPDATE whole SET v = 2;
ALTER TABLE keyless ALTER v TYPE int USING -v;
UPDATE keyless SET v = 5 WHERE v = -1;
DELETE FROM keyless WHERE v = -2;
ALTER TABLE shifted ALTER id TYPE int USING id + 10, ALTER code TYPE int USING code + 10;
INSERT INTO shifted VALUES (1, 2);
UPDATE shifted SET code = 3 WHERE id = 1;
BEGIN;
CREATE TABLE swapped_new AS TABLE swapped;
ALTER TABLE swapped_new ADD PRIMARY KEY (id);
DROP TABLE swapped;
ALTER TABLE swapped_new RENAME TO swapped;
COMMIT;
DELETE FROM swapped WHERE id = 2;
CREATE TABLE outbox_new (LIKE outbox);
INSERT INTO outbox_new VALUES (10, 'rd', 'k', '10'), (11, 'rd', 'k', '11');
ALTER TABLE outbox ATTACH PARTITION outbox_new FOR VALUES FROM (10) TO (20);
CREATE TABLE filled AS SELECT 1 AS id, 'x' AS doc;
ALTER TABLE filled ADD PRIMARY KEY (id);
INSERT INTO filled VALUES (2, (SELECT doc FROM whole));
UPDATE filled SET id = 3 WHERE id = 2;
INSERT INTO outbox VALUES (12, 'rd', 'k', '12'), (13, 'rd', 'k', '13');
UPDATE outbox SET aggregateid = 'k' WHERE id IN (11, 13);
DELETE FROM outbox WHERE id = 12;
SQL
await_stream();
is(query($relay, q(SELECT count(*) FROM kafka.relay_tables WHERE state <> 'streaming')), '8',
	'the copies are in doubt');

my $unknown = '__debezium_unavailable_value';
has_changes('emptied', [ "u null {doc:$unknown,id:1,level:7}", 'd {id:2} null',
	'c null {doc:x,id:4,level:0}', 'd {id:3} null', 'c null {doc:y,id:5,level:5}',
	'u null {doc:z,id:5,level:5}' ], 'the changes of rows that a copy lacks are sent');
has_changes('stale', ["u null {doc:$unknown,id:1,v:2}"], 'an outdated TOASTed value is not');
has_changes('whole', ['u {doc:C4CA...,id:1,v:-1} {doc:C4CA...,id:1,v:2}'], 'the old row is that of the source');
has_changes('keyless', [ 'u {v:-1} {v:5}', 'd {v:-2} null' ], '... also without a key');
has_changes('shifted', [ 'c null {code:2,id:1}', 'd {code:2} null', 'c null {code:3,id:1}' ],
	'wrong rows in two unique indexes give way unseen');
has_changes('swapped', ['d {id:2} null'], 'a DELETE after a swap arrives before the rows');
is(join(' ', map { $_->{payload} } consume('outbox.event.rd')), '12 13 11',
	'an outbox that awaits its rows sends new events, and an older one at its UPDATE, as in any snapshot');

# Writes to a copy stand for any difference of which the relay doesn't know.
query($source, 'INSERT INTO lacking VALUES (1, 1), (2, 2)');
await_stream();
query($relay, 'DELETE FROM lacking; INSERT INTO surplus VALUES (1, 0)');
query($source, 'UPDATE lacking SET v = 3 WHERE id = 1; DELETE FROM lacking WHERE id = 2');
await_stream();
query($source, 'INSERT INTO surplus VALUES (1, 1)');
await_stream();
has_changes('lacking', [ 'c null {id:1,v:1}', 'c null {id:2,v:2}', 'd {id:1} null', 'd {id:2} null',
	'u null {id:1,v:3}', 'd {id:2} null' ], 'a row that is missing unexpectedly loses no change');
has_changes('surplus', [ 'c null {id:1,v:0}', 'c null {id:1,v:1}' ], '... nor does one that is in the way');
is(logged($relay, qr/conflict=\w+_missing/), 0, '... and the log has no values of such rows');

# The first snapshot settles the warning field_moved, so it must also send the row that the stream has sent.
query($source, 'CREATE TABLE moved AS SELECT 1 AS id, 1 AS v; ALTER TABLE moved ADD PRIMARY KEY (id)');
await_stream();
query($source, 'INSERT INTO moved VALUES (2, 2); ALTER TABLE moved RENAME v TO w');
await_stream();

# A standby keeps the pipeline's reader before the quiet writes, while the pipeline takes the requests for snapshots.
my $standby = PlayedStandby->new($relay);
my $worker  = worker_pid($relay, 'rd') // 0;
my $flushed = q(SELECT pg_current_wal_flush_lsn() - '0/0');
my $polls   = 0;

query($relay, q(SELECT kafka.alter_pipeline('rd', '{"standby_confirms": 1}')));
wait_until { (worker_pid($relay, 'rd') // $worker) != $worker } 'the next worker';
query($source, 'INSERT INTO ticks VALUES (' . ++$ticks . ')');
wait_until {
	$standby->confirm(query($relay, $flushed));
	consume('rd.public.ticks') == $ticks;
} 'its first change';
set_failpoint($relay, '');
wait_until { !query($relay, 'SELECT 1 FROM kafka.relay_table WHERE doubt IS NOT NULL') } 'the copies';
wait_until {
	# If another snapshot's checkpoint awaits the standby, the pipeline takes no request until that has ended.
	$standby->confirm(query($relay, $flushed)) if ++$polls > 50;
	!query($relay, 'SELECT 1 FROM kafka.copy_request
		UNION SELECT 1 FROM kafka.snapshot WHERE num_nonnulls(number, joined, finished_at) = 0');
} 'the snapshots';
query($relay, q(SELECT kafka.alter_pipeline('rd', '{"standby_confirms": 0}')));
$standby->disconnect;
has_copies($relay, $source, 'the copies are mended');
is(join(' ', sort map { $_->{payload} } consume('outbox.event.rd')), '10 11 12 13', '... and no event is repeated');
is(query($relay, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'outbox'::regclass)), '0',
	'... or said to be lost');
wait_until { query($relay, q(SELECT count(*) FROM kafka.warnings
	WHERE "table"::text ~ 'emptied|stale|shifted')) eq '0' }
'the repairs';
catch_up($relay);
foreach my $table (qw(emptied stale shifted swapped filled moved))
{
	is_deeply(fold_topic("rd.public.$table"), [ sort split /\n/, query($source, "SELECT (SELECT replace(
		json_object_agg(key, value ORDER BY key)::text, ' ', '') FROM json_each(to_json(t))) FROM $table t") ],
		"the topic of $table has all values");
}

# The copy comes into doubt after auto_repair has planned its repair, which waits for the copy's lock.
my $holder  = open_session($relay);
my $attempt = q(SELECT failures, auto_repair FROM kafka.warning
	WHERE "table" = 'filled'::regclass AND kind = 'skipped');

set_failpoint($relay, 'relay-ranges-read:wait');
$holder->('BEGIN; LOCK filled');
query($relay, q(SELECT kafka.relay_warn_unpublished('filled')));
wait_until { query($relay, q(SELECT count(*) FROM pg_locks WHERE relation = 'filled'::regclass AND NOT granted)) }
'the repair to begin';
$holder->(q(SELECT kafka.relay_doubt('{filled}', 'the source has rewritten it'); COMMIT));
like((wait_until { query($relay, "$attempt AND auto_repair <> 'a repair has begun'") } 'the end of the attempt'),
	qr/^0\|/, "a repair that meets a copy in doubt doesn't count as futile");
set_failpoint($relay, '');
catch_up($relay);

# The comparison finds the outdated value, and the lock keeps the fetch from replacing it. Then the row moves twice.
my $of_stale = q(WHERE "table" = 'stale'::regclass);

set_failpoint($relay, 'relay-ranges-read:wait');
query($source, q(ALTER TABLE stale ALTER doc TYPE text USING 'new' || doc));
await_stream();
$holder->('BEGIN; LOCK stale IN SHARE MODE');
set_failpoint($relay, '');
wait_until { query($relay, "SELECT retry_at FROM kafka.relay_table JOIN kafka.relay_key USING (\"table\") $of_stale") }
'a fetch that gives up';
$holder->("UPDATE kafka.relay_table SET retry_at = 'infinity' $of_stale; COMMIT");
query($source, 'UPDATE stale SET id = 2; UPDATE stale SET id = 3');
await_stream();
query($relay, "UPDATE kafka.relay_table SET retry_at = NULL $of_stale");
has_copies($relay, $source, 'a row that moves while it awaits its fetch gets its TOASTed value', 'stale');

# Each pair of commands that has written and changed a row takes memory until the commit.
query($source, 'CREATE TABLE bulk (id int PRIMARY KEY, n int, doc text)');
catch_up($relay);
query($relay, q(SELECT pg_create_logical_replication_slot('subscriber', 'test_decoding')));
query($source, q(BEGIN; INSERT INTO bulk SELECT generate_series(1, 3000), 0; UPDATE bulk SET n = 1;
	ALTER TABLE bulk ALTER n TYPE bigint; UPDATE bulk SET n = 2; UPDATE bulk SET doc = repeat('x', 100000) WHERE id = 1;
	DELETE FROM bulk WHERE id = 1; COMMIT));
has_copies($relay, $source, 'a large transaction changes its own rows', 'bulk');
cmp_ok(query($relay, 'SELECT count(DISTINCT cmin::text) FROM bulk'), '<', 10, '... in a few commands');
my @bulk = grep { $_->{op} ne 'r' } map { value($_) // () } consume('rd.public.bulk');
is(join('', map { $_->{op} . ($_->{after}{n} // '') } @bulk), 'c0' x 3000 . 'u1' x 3000 . 'u2' x 3001 . 'd',
	'... and each change has its record');
is(length $bulk[-2]{after}{doc}, 100000, '... also one of 100 kB');
is(scalar(grep { $bulk[$_]{source}{lsn} <= $bulk[ $_ - 1 ]{source}{lsn} } 1 .. $#bulk), 0, '... with a later position');
is(query($relay, q(SELECT string_agg(kind || count, ' ' ORDER BY kind) FROM (
	SELECT substr(line, 20, 1) AS kind, count(*)
	FROM pg_logical_slot_peek_binary_changes('subscriber', NULL, NULL), encode(data, 'escape') line
	WHERE line ^@ 'table public.bulk:' GROUP BY 1) c)), 'D1 I3000 U6001', "... and reaches the relay's other slots once");

# The same bytes under an origin that SQL can set
query($relay, <<'SQL');
CREATE TEMP TABLE forged AS
SELECT substr(data, position('content:' IN data) + 8) AS content
FROM pg_logical_slot_get_binary_changes('subscriber', NULL, NULL) WHERE position('prefix: tk,' IN data) > 0 LIMIT 1;
SELECT pg_drop_replication_slot('subscriber'), pg_replication_origin_create('forger');
SELECT pg_replication_origin_session_setup('forger');
SELECT 1 / count(pg_logical_emit_message(true, 'tk', content)) FROM forged;
SQL
catch_up($relay);
is(scalar(grep { $_->{op} ne 'r' } map { value($_) // () } consume('rd.public.bulk')), scalar @bulk,
	'SQL cannot forge a passed row');

# A relay before version 17 would refuse that by itself.
if (query($source, 'SHOW server_version_num') >= 170000)
{
	query($source, q(BEGIN; CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE moods (id mood PRIMARY KEY);
		ALTER TYPE mood ADD VALUE 'glad'; INSERT INTO moods VALUES ('glad'); COMMIT));
	catch_up($relay);
	has_changes('moods', ['c null {id:glad}'], 'a transaction may use a label that it has added to its new enum');
}

done_testing();
