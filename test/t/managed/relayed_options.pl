# The source of a relay runs the migrations that a table with options would refuse. The options follow, or else the
# relay or its pipeline stops, and goes on after its hint. Each change becomes one record, and nothing hidden is sent.
use strict;
use warnings;

use Hints qw(follow_hint follow_state_hint);
use JSON::XS ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $json   = JSON::XS->new->canonical;

sub shorten { my ($text) = @_; return $text =~ tr/"{}//dr; }

# A record is expected as its operation, its key, and its new row.
sub has_records
{
	my ($table, $expected, $name) = @_;

	catch_up($relay);
	my @records =
	  map { shorten(join ' ', value($_)->{op}, $_->{key}, map { $json->encode($_) } value($_)->{after} // ()) }
	  grep { defined $_->{payload} } consume("ro.public.$table");
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(\@records, $expected, $name) || diag(explain(\@records));
}

sub set_options
{
	my (%options) = @_;

	catch_up($relay);
	query($relay,
		join '', map { "SELECT kafka.set_table('ro', '$_', " . quote($options{$_}) . ');' } sort keys %options);
	return;
}

sub show_option
{
	my ($table, $option) = @_;
	return query($relay, qq(SELECT options ->> '$option' FROM kafka.pipeline_table WHERE "table" = '$table'::regclass));
}

sub stops_relay
{
	my ($migration, $pattern, $step, $name) = @_;

	query($source, $migration);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	follow_hint($relay, relay_becomes($relay, qr/^failed\|.*$pattern/, $name),
		[ !stores_rows() && $step =~ /ALTER TABLE/ ? qr/alter_relay/ : (), $step ]);
	wait_until { query($relay, 'SELECT state FROM kafka.relays') ne 'failed' } 'the end of the stop';
	catch_up($relay);
	return;
}

sub stops_pipeline
{
	my ($migration, $pattern, $step, $name) = @_;

	query($source, $migration);
	wait_for_state($relay, 'ro', 'failed');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	like(pipeline_field($relay, 'ro', 'reason'), $pattern, $name);
	follow_state_hint($relay, 'ro', 'failed', [ $step, qr/resume/ ]);
	return;
}

query($source, <<'SQL');
CREATE TABLE keyed (a int, b int, c int, PRIMARY KEY (a, b, c));
CREATE TABLE brief (LIKE keyed INCLUDING ALL);
CREATE TABLE refilled (id int PRIMARY KEY, code int);
ALTER TABLE refilled REPLICA IDENTITY FULL;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text, type text, trace text);
CREATE TABLE rekeyed (id int PRIMARY KEY, n int);
CREATE TABLE masked (id int PRIMARY KEY, code text);
CREATE TABLE a_b (id int PRIMARY KEY);
CREATE TABLE rival (id int PRIMARY KEY);
CREATE TABLE users (id int PRIMARY KEY, name text, fax text, pin text, code int);
CREATE TABLE shops (id int, tenant int, fax text, PRIMARY KEY (id, tenant)) PARTITION BY RANGE (id);
CREATE TABLE shops_1 PARTITION OF shops DEFAULT;
CREATE TABLE sales (id int, tenant int, PRIMARY KEY (id, tenant));
SQL
query($relay,
	q(CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key 'a secret that has more than 32 characters')));
create_storing_relay($relay, 'ro', $source);
create_pipeline($relay, 'ro', options => { include => '.*', auto_repair => 'off', topic_partitions => 1 });
set_options(
	keyed    => '{"key": ["a"], "partition_by": ["b"]}',
	brief    => '{"key": ["a"]}',
	refilled => '{"key": ["code"]}',
	rekeyed  => '{"key": ["id"]}',
	masked   => '{"mask": {"code": "omit"}}',
	outbox   => '{"route": "outbox", "event_type_header": true, "outbox": {"headers": ["trace"]}}');

# The paused pipeline gets the last options before it sends the first row.
query($relay, q(CALL kafka.pause('ro')));
query($source, <<'SQL');
INSERT INTO keyed VALUES (1, 10, 100);
ALTER TABLE keyed RENAME a TO x;
INSERT INTO keyed VALUES (2, 20, 200);
ALTER TABLE keyed RENAME b TO a;
ALTER TABLE keyed RENAME x TO b;
INSERT INTO keyed VALUES (3, 30, 300);
INSERT INTO brief VALUES (1, 10, 100);
ALTER TABLE brief RENAME a TO x;
DELETE FROM brief;
ALTER TABLE refilled ADD wide bigint;
INSERT INTO refilled VALUES (1, 7);
UPDATE refilled SET wide = code;
ALTER TABLE refilled DROP code;
ALTER TABLE refilled RENAME wide TO code;
DELETE FROM refilled;
DROP TABLE brief;
SQL
wait_until { query($relay, q(SELECT to_regclass('brief') IS NULL)) eq 't' } 'the migrations';
query($relay, q(CALL kafka.resume('ro')));
has_records('keyed', [ 'c a:1 a:1,b:10,c:100', 'c x:2 b:20,c:200,x:2', 'c b:3 a:30,b:3,c:300' ],
	'the key stays with its column when names are swapped');
is(show_option('keyed', 'partition_by'), '["a"]', 'so does partition_by');
has_records('brief', [ 'c a:1 a:1,b:10,c:100', 'd x:1' ], 'also if the table is dropped before its changes are sent');
has_records('refilled', [ 'c code:7 code:7,id:1,wide:null', 'u code:7 code:7,id:1,wide:7', 'd code:7' ],
	'a column that replaces the key counts only from then on');

query($source, <<'SQL');
BEGIN;
INSERT INTO outbox VALUES (1, 'ro', 'k1', 'one', 'made', 't1');
ALTER TABLE outbox RENAME payload TO body;
ALTER TABLE outbox RENAME type TO kind;
ALTER TABLE outbox RENAME trace TO span;
ALTER TABLE outbox RENAME aggregatetype TO payload;
INSERT INTO outbox VALUES (2, 'ro', 'k2', 'two', 'paid', 't2');
COMMIT;
SQL
catch_up($relay);
is_deeply([ map { "@$_{qw(key payload)} @{ $_->{headers} }{qw(id eventType trace)}" } consume('outbox.event.ro') ],
	[ 'k1 one 1 made t1', 'k2 two 2 paid t2' ], 'the events of an outbox stay the same when its columns are renamed');

create_pipeline($relay, 'ro_letters', tables => ['refilled'],
	options => { undeliverable => 'dead_letter', tables => { refilled => { key => ['code'] } } });
stops_pipeline(
	'BEGIN; INSERT INTO refilled VALUES (2, 8); ALTER TABLE refilled DROP code, ADD tag int;
	INSERT INTO refilled VALUES (3, 9); COMMIT',
	qr/"code" of table "public.refilled"/, [ qr/set_table/, \'tag' ], 'a dropped key column stops the pipeline');
catch_up($relay);
is_deeply([ map { shorten($_->{key}) } consume('ro.public.refilled', from => 4) ], [qw(code:8 tag:9)],
	'a new key holds for the changes that have its column');
is_deeply([ map { scalar(() = consume("ro_letters.$_")) } qw(public.refilled dead_letter) ], [ 1, 1 ],
	'with dead letters the pipeline goes on');
query($relay, q(CALL kafka.drop_pipeline('ro_letters', force => true)));

stops_pipeline(
	'BEGIN; ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (n);
	INSERT INTO rekeyed VALUES (1, 2); DELETE FROM rekeyed; COMMIT',
	qr/"id" of table "public.rekeyed" is not in its replica identity/, qr/set_table/,
	'no DELETE is sent without a key');
has_records('rekeyed', [ 'c n:2 id:1,n:2', 'd n:2' ], 'it is sent with the new key');

stops_pipeline(
	q(ALTER TABLE masked RENAME code TO pin;
	ALTER TABLE masked DROP CONSTRAINT masked_pkey, ADD PRIMARY KEY (pin); INSERT INTO masked VALUES (1, 'secret')),
	qr/"pin" of table "public.masked" is masked/, qr/set_table/, 'a masked column becomes the key');
like(shorten(join '|', list_changes('ro.public.masked')), qr/^pin:([0-9a-f]{64}) c null id:1,pin:\1$/, 'it is hashed');

stops_pipeline('INSERT INTO a_b VALUES (1); ALTER TABLE rival RENAME TO "a b"; INSERT INTO "a b" VALUES (2)',
	qr/would share the topic/, [ qr/set_table/, \'ro.public.other' ], 'a RENAME gives two tables one topic');
has_records('a_b',   ['c id:1 id:1'], 'one keeps it');
has_records('other', ['c id:2 id:2'], 'and the other gets its own');

SKIP:
{
	skip 'the options columns and where need PostgreSQL 15', 1 if query($relay, 'SHOW server_version_num') < 150000;
	set_options(
		users => '{"columns": ["id", "name", "fax"]}',
		shops => '{"columns": ["id", "tenant", "fax"], "where": "tenant = 1"}',
		sales => '{"where": "tenant = 1"}');
	query($source, <<'SQL');
BEGIN;
INSERT INTO users VALUES (1, 'ada', 'f', 'secret', 11);
ALTER TABLE users DROP fax;
ALTER TABLE users RENAME pin TO fax;
INSERT INTO users VALUES (2, 'bob', 'secret', 12);
ALTER TABLE shops ALTER tenant TYPE numeric, DROP fax;
ALTER TABLE shops RENAME tenant TO owner;
ALTER TABLE shops ALTER owner TYPE bigint;
INSERT INTO shops VALUES (1, 1), (2, 4294967297);
DELETE FROM shops;
CREATE TABLE shops_2 PARTITION OF shops FOR VALUES FROM (10) TO (20);
ALTER TABLE shops_2 REPLICA IDENTITY NOTHING;
INSERT INTO shops VALUES (3, 1);
DELETE FROM shops_1;
COMMIT;
SQL
	has_records('shops', [ map { ("c id:$_,owner:1 id:$_,owner:1", "d id:$_,owner:1") } 1, 3 ],
		'where follows names and types, and a partition without a replica identity holds back no other');
	is(show_option('users', 'columns'), '["id", "name"]', 'columns loses a dropped column');

	stops_relay(
		q(BEGIN; ALTER TABLE users RENAME name TO nick; ALTER TABLE users DROP id, ADD PRIMARY KEY (code);
		INSERT INTO users VALUES ('cy', 'secret', 13); COMMIT),
		qr/"code" of table public.users becomes a part of the key/, qr/set_table/, 'a hidden column becomes the key');
	stops_relay(
		q(BEGIN; DELETE FROM users WHERE code > 11; ALTER TABLE users DROP code, ADD uid int DEFAULT 5 PRIMARY KEY;
		UPDATE users SET nick = 'eve'; COMMIT),
		qr/"uid" of table public.users/, qr/set_table/, 'a new column becomes the key');
	stops_relay('ALTER TABLE users REPLICA IDENTITY FULL; DELETE FROM users',
		qr/"users".*set_table/, qr/set_table/, 'REPLICA IDENTITY FULL with columns');
	has_records(
		'users',
		[
			'c id:1 fax:f,id:1,name:ada', 'c id:2 id:2,name:bob', 'c code:13 code:13,nick:cy', 'd code:12',
			'd code:13', 'u uid:5 nick:eve,uid:5', 'd uid:5'
		],
		'the hints lose no change');
	unlike(join('', list_changes('ro.public.users')), qr/secret/, 'and no record has the hidden column');

	stops_relay(q(ALTER TABLE sales ALTER tenant TYPE text; INSERT INTO sales VALUES (1, '1'), (2, '2')),
		qr/"tenant" of table public.sales gets a type/, [ qr/set_table/, \q(tenant = ''1'') ], 'where fits no longer');
	stops_relay('ALTER TABLE sales DROP CONSTRAINT sales_pkey, ADD PRIMARY KEY (id); DELETE FROM sales',
		qr/"sales".*"tenant"/, qr/ALTER TABLE/, 'its column leaves the replica identity');
	stops_relay('ALTER TABLE sales DROP tenant; INSERT INTO sales VALUES (3), (4)',
		qr/"tenant" of table public.sales is dropped/, [ qr/set_table/, \'id = 3' ], 'its column is dropped');
	has_records('sales', [ 'c id:1,tenant:1 id:1,tenant:1', stores_rows() ? 'd id:1' : (), 'c id:3 id:3' ],
		'only selected rows are sent');
	is(logged($relay, qr/public.sales may lack .* deletes, because .* not stored its old rows/), stores_rows() ? 0 : 1,
		'... and a DELETE whose old row nobody has gives a warning');

	query($relay, 'CREATE PUBLICATION own FOR TABLE rekeyed (id, n)');
	stops_relay('ALTER TABLE rekeyed DROP id', qr/"id" of table public.rekeyed, which publication "own" names/,
		[ qr/ALTER PUBLICATION/, \'(n)' ], "a user's publication lists a dropped column");
}

query($source, <<'SQL');
CREATE TYPE mood AS ENUM ('sad');
CREATE DOMAIN moods AS mood[];
CREATE TYPE pair AS (x int);
CREATE TYPE first AS RANGE (subtype = int, multirange_type_name = spans);
ALTER TYPE first RENAME TO span;
CREATE TABLE typed (id int PRIMARY KEY, m moods, p pair[], s spans);
INSERT INTO typed VALUES (1, '{sad}', '{(1)}', '{[1,2)}');
SQL
catch_up($relay);
query($source, <<'SQL');
CREATE SCHEMA kafka;
CREATE SCHEMA other;
ALTER TYPE mood SET SCHEMA kafka;
ALTER TYPE pair SET SCHEMA kafka;
ALTER DOMAIN moods SET SCHEMA other;
ALTER TYPE spans SET SCHEMA other;
ALTER TYPE span RENAME TO old_span;
ALTER SCHEMA other RENAME TO another;
CREATE TYPE span AS RANGE (subtype = int);
CREATE TYPE mood AS ENUM ('new');
ALTER TYPE kafka.mood ADD VALUE 'glad';
ALTER TYPE kafka.pair RENAME ATTRIBUTE x TO y;
SQL
catch_up($relay);    # the stream doesn't show an attribute's name
query($source, <<'SQL');
ALTER TABLE typed ADD r span[], ADD n mood;
INSERT INTO typed VALUES (2, '{glad}', '{(2)}', '{[2,3)}', '{empty}', 'new');
SQL
catch_up($relay);    # nothing would tell what the dropped types were made of
query($source, <<'SQL');
DROP TYPE kafka.mood, old_span, span CASCADE;
INSERT INTO typed VALUES (3);
SQL
has_records(
	'typed',
	[
		'c id:1 id:1,m:[sad],p:[x:1],s:[1,2)', 'c id:2 id:2,m:[glad],n:new,p:[y:2],r:[empty],s:[2,3)',
		'c id:3 id:3,n:null,p:null'
	],
	'types of each kind are moved, altered, replaced and dropped');

# resync_relay() follows the source's catalog, in another process than the apply worker.
query($source, <<'SQL');
ALTER EVENT TRIGGER kafka_relay_ro_ddl DISABLE;
BEGIN;
ALTER TABLE typed ALTER p TYPE text;
ALTER TYPE kafka.pair ALTER ATTRIBUTE y TYPE text;
ALTER TABLE typed ALTER p TYPE kafka.pair[] USING p::kafka.pair[];
ALTER TABLE keyed RENAME b TO k;
ALTER TABLE outbox DROP span;
COMMIT;
SQL
query($relay, q(CALL kafka.resync_relay('ro')));
query($source, q(INSERT INTO typed VALUES (4, '{(four)}')));
catch_up($relay);
is(query($relay, 'SELECT string_agg(p[1].y, $$,$$ ORDER BY id) FROM typed'), stores_rows() ? '1,2,four' : '',
	'an attribute is retyped although a copy uses its type');
like((list_changes('ro.public.typed'))[-1], qr/"y":"four"/, '... and its values are sent');
is(show_option('keyed', 'key'), '["k"]', 'options also follow a migration that no event trigger has reported');

done_testing();
