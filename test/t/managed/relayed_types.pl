# A migration brings a type that the relay lacks. The relay creates its extension, omits the column, or stops in time.
# Row types of tables, and other odd types and tables, stop nothing.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');

query($source, <<'SQL');
CREATE EXTENSION ltree;
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION isn;
CREATE EXTENSION dblink;
CREATE TYPE pair AS (a int);
CREATE TABLE trusted (id int PRIMARY KEY, pair pair);
CREATE TABLE plain (id int PRIMARY KEY, secret text);
CREATE TABLE tree (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE tree_1 PARTITION OF tree FOR VALUES IN (1);
CREATE TABLE keyed (id text PRIMARY KEY);
CREATE TABLE filtered (id int PRIMARY KEY, kind text);
CREATE TABLE states (id int PRIMARY KEY, state text);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
SQL
create_storing_relay($relay, 'ty', $source);

# The cases with generated columns are about those that the stream lacks.
query($relay, q(CALL kafka.alter_relay('ty', options => '{"generated_columns": false}')));
create_pipeline($relay, 'ty', options => {
	include          => '.*',
	exclude          => '.*_new',
	auto_repair      => 'off',
	topic_partitions => 1,
	tables           => { outbox => { route => 'outbox' }, plain => { mask => { secret => { truncate => 2 } } } }
});

sub list_rows
{
	my ($table) = @_;

	catch_up($relay);
	return [ map { s/^\S+ (.) null/$1/r } list_changes("ty.public.$table") ];
}

sub list_warnings
{
	return query($relay, q(SELECT string_agg("table" || '=' || kind, ' ' ORDER BY "table"::text) FROM kafka.warnings));
}

sub list_extensions
{
	return query($relay, q(SELECT string_agg(extname, ' ' ORDER BY extname) FROM pg_extension
		WHERE extnamespace = 'kafka_relay_ty'::regnamespace));
}

sub create_type
{
	my ($hint) = @_;
	return query($relay, $hint =~ /^On the relay, run (.*)\.$/);
}

query($source, <<'SQL');
BEGIN;
CREATE DOMAIN email AS citext;
ALTER TABLE trusted ADD path ltree, ADD mail email[];
ALTER TYPE pair ADD ATTRIBUTE tags hstore;
INSERT INTO trusted VALUES (1, NULL, 'a.b', '{Ann}');
COMMIT;
SQL
is_deeply(list_rows('trusted'), ['c {"id":1,"mail":["Ann"],"pair":null,"path":"a.b"}'], 'trusted types need no step');
is(list_extensions(), 'citext hstore ltree', "... and their extensions are in the relay's own schema");

query($source, <<'SQL');
BEGIN;
ALTER TABLE plain ADD link dblink_pkey_results, ALTER secret TYPE dblink_pkey_results USING NULL;
ALTER TABLE tree ADD class regclass;
CREATE TABLE tree_2 PARTITION OF tree FOR VALUES IN (2);
ALTER TABLE outbox ADD class regclass;
INSERT INTO plain VALUES (1, '(7,hidden)', '(1,a)');
INSERT INTO tree VALUES (1, 'pg_class'), (2, 'pg_type');
INSERT INTO outbox VALUES (1, 'ty', 'a', 'paid', 'first');
DELETE FROM outbox;
COMMIT;
SQL
is_deeply(list_rows('plain'), ['c {"id":1}'], 'a table goes on without the types of an untrusted extension');
is_deeply(list_rows('tree'), [ 'c {"id":1}', 'c {"id":2}' ], '... and so do old and new partitions without a regclass');

# Without stored rows nothing tells whether the rewrite has come before the row.
is(join(' ', sort split / /, list_warnings()), 'plain=not_sent ' . 'plain=rewritten ' x !stores_rows() . 'tree=not_sent',
	'... with warnings');
query($relay, q(CALL kafka.repair('ty', 'plain')));
is_deeply(list_rows('plain'), ['c {"id":1}'], '... and a repair finds nothing to do');
create_type($_) foreach split /\n/, query($relay, 'SELECT hint FROM kafka.warnings');
wait_until { list_warnings() =~ /plain=column_added.*tree=column_added/ } sub { 'the columns: ' . list_warnings() };
catch_up($relay);
query($relay, "CALL kafka.repair('ty', '$_')") foreach qw(plain tree);
is_deeply(list_rows('plain'), [ 'c {"id":1}', 'r {"id":1,"link":{"colname":"a","position":1},"secret":"(7"}' ],
	'after the hint a repair brings the columns, with their masks');
is_deeply([ sort @{ list_rows('tree') } ],
	[ 'c {"id":1}', 'c {"id":2}', 'r {"class":"pg_class","id":1}', 'r {"class":"pg_type","id":2}' ],
	'... also those of partitions');
is(list_warnings(), '', '... and settles the warnings');

query($source, <<'SQL');
INSERT INTO keyed VALUES ('text');
ALTER TABLE keyed ALTER id TYPE regtype USING id::regtype;
INSERT INTO keyed VALUES ('uuid');
ALTER TABLE outbox ALTER aggregateid TYPE regnamespace USING NULL;
INSERT INTO outbox VALUES (2, 'ty', 'public', 'paid', 'second');
DELETE FROM outbox;
SQL
my $hint = relay_becomes($relay, qr/^failed\|.*column "id" of table public.keyed/, 'the relay stops for a key');
is(query($relay, 'TABLE keyed'), stores_rows() ? 'text' : '', '... and the copy keeps its rows');
create_type($hint);
create_type(relay_becomes($relay, qr/^failed\|.*"aggregateid" of table public.outbox/, 'it stops for an outbox'));
is_deeply(list_rows('keyed'), [ 'c {"id":"text"}', 'c {"id":"uuid"}' ], 'the hints lose no row');
is_deeply([ map { $_->{payload} } consume('outbox.event.ty') ], [qw(first second)], '... and no event');

query($source, <<'SQL');
CREATE TABLE outbox_new (LIKE outbox INCLUDING ALL, language regdictionary);
DROP TABLE outbox;
ALTER TABLE outbox_new RENAME TO outbox;
INSERT INTO outbox VALUES (3, 'ty', 'public', 'paid', 'third');
DROP TABLE outbox;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text, p regproc)
	PARTITION BY LIST (id);
CREATE TABLE outbox_1 PARTITION OF outbox DEFAULT;
INSERT INTO outbox VALUES (4, 'ty', 'public', 'paid', 'fourth');
DELETE FROM outbox;
SQL
catch_up($relay);
is_deeply([ map { $_->{payload} } consume('outbox.event.ty') ], [qw(first second third fourth)],
	'the new table of a swap goes on without a missing type too');

query($source, <<'SQL');
ALTER TABLE tree ADD config regconfig NOT NULL DEFAULT 'simple';
CREATE UNIQUE INDEX wide ON tree_1 (id, config);
ALTER TABLE tree_1 REPLICA IDENTITY USING INDEX wide;
UPDATE tree_1 SET class = NULL;
SQL
create_type(relay_becomes($relay, qr/^failed\|.*"config" of table public.tree_1/, "it stops for a partition's key"));
is_deeply([ map { /\bu .*?(\S+)$/ } @{ list_rows('tree') } ], ['{"class":null,"config":"simple","id":1}'],
	'... and the parent gets the type before the next change');

SKIP:
{
	skip 'row filters need PostgreSQL 15', 5 if $relay->pg_version < 15;
	query($relay, q(SELECT kafka.set_table('ty', 'filtered', '{"operations": ["insert"], "where": "kind IS NULL"}')));
	query($source, 'ALTER TABLE filtered ALTER kind TYPE regrole USING NULL; INSERT INTO filtered VALUES (1), (2)');
	relay_becomes($relay, qr/^failed\|.*"kind" of table public.filtered.*"where"/, 'it stops for a row filter');
	query($relay, q(SELECT kafka.set_table('ty', 'filtered', '{"operations": ["insert"], "where": "id > 1"}')));
	is_deeply(list_rows('filtered'), ['c {"id":2}'], '... and goes on with another one');

	query($relay, q(SELECT kafka.set_table('ty', 'states', '{"operations": ["insert"], "where": "state = ''a''"}')));
	query($source, q(CREATE TYPE state AS ENUM ('a'); ALTER TABLE states ALTER state TYPE state USING 'a';
		INSERT INTO states VALUES (1, 'a')));
	like(relay_becomes($relay, qr/^failed\|.*"state" of table public.states/, 'it stops for an enum in a row filter'),
		qr/^Select the rows without this column/, '... which no condition can use');
	query($relay, q(SELECT kafka.set_table('ty', 'states', '{"where": "id > 0"}')));
	is_deeply(list_rows('states'), ['c {"id":1,"state":"a"}'], '... and that hint loses no row');
}

query($source, <<'SQL');
BEGIN;
CREATE TYPE size AS ENUM ('s');
CREATE TABLE item (id int PRIMARY KEY, gone int, size size GENERATED ALWAYS AS ('s') STORED, n int);
ALTER TABLE item DROP gone;
CREATE DOMAIN some_item AS item;
CREATE TYPE wrapper AS (item some_item);
CREATE TABLE history (id int PRIMARY KEY, was item, list wrapper[]);
INSERT INTO item (id, n) VALUES (1, 2);
INSERT INTO history SELECT 1, item, ARRAY[ROW(item)::wrapper] FROM item;
CREATE TABLE older AS TABLE history;
ALTER TABLE older ADD PRIMARY KEY (id);
ALTER TABLE item RENAME size TO class;
ALTER TABLE item ALTER class DROP EXPRESSION, ADD m int;
INSERT INTO history VALUES (2, '(1,s,2,3)');
ALTER TABLE item RENAME TO article;
COMMIT;
SQL
is_deeply(
	[ grep { !/^r/ } @{ list_rows('history') } ],
	[
		'c {"id":1,"list":[{"item":{"class":"s","id":1,"n":2}}],"was":{"class":"s","id":1,"n":2}}',
		'c {"id":2,"list":null,"was":{"class":"s","id":1,"m":3,"n":2}}'
	],
	'a row type has the generated columns of its table, and follows its migrations');
is(query($relay, 'SELECT was FROM older'), stores_rows() ? '(1,s,2,)' : '', '... and its values can be copied');

query($source, <<'SQL');
CREATE TABLE part (a int PRIMARY KEY);
CREATE DOMAIN parts AS part[];
CREATE TABLE machine (id int PRIMARY KEY, parts parts);
INSERT INTO machine VALUES (1, '{(1)}');
SQL
migrate_unreported($source, q(ALTER TABLE part ADD b int; INSERT INTO machine VALUES (2, '{"(1,2)"}')));
catch_up($relay);
is_deeply([ grep { !/^r/ } @{ list_rows('machine') } ],
	[ 'c {"id":1,"parts":[{"a":1}]}', 'c {"id":2,"parts":[{"a":1,"b":2}]}' ],
	'... also those that no event trigger reports');

query($relay, q(SELECT kafka.set_table('ty', 'history', '{"mask": {"was": {"truncate": 2}}}');
	SELECT kafka.wait_for_snapshots('ty'), kafka.dismiss_warnings('ty', kind => 'late_mask')));
query($relay, q(CALL kafka.alter_relay('ty', exclude => 'public.(article|older)')));
query($source, q(INSERT INTO history VALUES (3, '(7,s,2,3)')));
is(list_rows('history')->[-1], 'c {"id":3}', 'a table goes on when that of its row type leaves the relay');
create_type(
	query($relay, q(SELECT hint FROM kafka.warnings WHERE "table" = 'history'::regclass AND kind = 'not_sent')));
wait_until { list_warnings() !~ /history=not_sent/ } 'the columns of the row type';
query($source, 'UPDATE history SET list = NULL WHERE id = 3');
like(list_rows('history')->[-1], qr/\Q{"id":3,"list":null,"was":"(7"}\E$/, '... and the hint keeps the mask');

my $has_icu = !grep { !query($_, q(SELECT to_regcollation('"en-x-icu"'))) } $source, $relay;
my ($collation, $low, $high) = $has_icu ? qw(en-x-icu a B) : qw(C B a);
query($source, <<"SQL");
CREATE TYPE words AS RANGE (subtype = text, collation = "$collation");
CREATE TYPE word AS (w text COLLATE "$collation");
CREATE TABLE odd_range (k words PRIMARY KEY);
CREATE TABLE odd_bound (k word PRIMARY KEY) PARTITION BY RANGE (k);
CREATE TABLE odd_bound_1 PARTITION OF odd_bound FOR VALUES FROM ('($low)') TO ('($high)');
CREATE TABLE odd_row (k int) PARTITION BY LIST ((odd_row));
CREATE TABLE odd_row_1 PARTITION OF odd_row (PRIMARY KEY (k)) DEFAULT;
CREATE TABLE odd_cursor (k refcursor);
ALTER TABLE odd_cursor REPLICA IDENTITY FULL;
CREATE TABLE odd_index (k int NOT NULL);
CREATE UNIQUE INDEX twice ON odd_index (k, k);
ALTER TABLE odd_index REPLICA IDENTITY USING INDEX twice;
CREATE TABLE odd_type (k regoper PRIMARY KEY) PARTITION BY HASH (k);
CREATE TABLE odd_type_1 PARTITION OF odd_type FOR VALUES WITH (modulus 1, remainder 0);
SQL
create_type(relay_becomes($relay, qr/^incomplete\|.*odd_type_1/, 'a partition key can have a missing type'));
relay_becomes($relay, qr/^running\|/, '... and get it later');
settle($relay, 'ty');
my %odd = (range => "[$low,$high]", bound => "($low)", row => 1, cursor => 'c', index => 1, type => '|/');
query($source, "INSERT INTO odd_$_ VALUES ('$odd{$_}'); DELETE FROM odd_$_") foreach sort keys %odd;
catch_up($relay);
is(join('', map { /^\S+ (.) / } list_changes("ty.public.odd_$_")), 'cd', "a table with an odd $_ is sent")
  foreach sort keys %odd;

SKIP:
{
	skip 'from PostgreSQL 16 on a child generates only what its parent does', 1 if $source->pg_version >= 16;
	query($source, <<'SQL');
CREATE TABLE parent (id int PRIMARY KEY, g int NOT NULL);
CREATE TABLE child (id int PRIMARY KEY, g int NOT NULL GENERATED ALWAYS AS (id) STORED) INHERITS (parent);
SQL
	catch_up($relay);
	query($source, 'INSERT INTO child VALUES (1)');
	is_deeply(list_rows('child'), ['c {"g":null,"id":1}'], 'a child can generate an inherited column');
}

query($relay, 'CREATE ROLE planter; GRANT CREATE ON SCHEMA kafka_relay_ty TO planter');
query($source, 'CREATE TABLE books (id int PRIMARY KEY, code isbn); INSERT INTO books VALUES (1)');
$hint = relay_becomes($relay, qr/^incomplete\|table public.books is not copied/,
	'no extension is created in an open schema, and a table that was never sent is not copied');
query($relay, 'REVOKE CREATE ON SCHEMA kafka_relay_ty FROM planter');
query($source, 'ALTER TABLE books ADD v int; INSERT INTO books VALUES (2)');
is_deeply(list_rows('books'), [], "a description that only repeats the type doesn't start the table");
create_type($hint);
relay_becomes($relay, qr/^running\|/, 'the hint does');
is(scalar @{ list_rows('books') }, 2, '... and each row is sent once');

# A type with a modifier, of an extension that only the source's server has
query($source, <<'SQL');
SET client_min_messages = warning;
CREATE EXTENSION seg;
CREATE FUNCTION vec_in(cstring, oid, int) RETURNS vec LANGUAGE internal IMMUTABLE STRICT AS 'varcharin';
CREATE FUNCTION vec_out(vec) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'varcharout';
CREATE TYPE vec (INPUT = vec_in, OUTPUT = vec_out, TYPMOD_IN = varchartypmodin, LIKE = text);
ALTER EXTENSION seg ADD TYPE vec;
UPDATE pg_extension SET extname = 'embeddings' WHERE extname = 'seg';
CREATE DOMAIN short_vec AS vec(5);
CREATE TABLE items (id int PRIMARY KEY, v vec(9), list vec(9)[], short short_vec);
INSERT INTO items VALUES (1, '[1,2]', '{"[3]"}', '[4]');
SQL
create_type(relay_becomes($relay, qr/^incomplete\|table public.items is not copied/, 'the server lacks an extension'));
relay_becomes($relay, qr/^running\|/, 'the hint works without that extension');
is_deeply(list_rows('items'), ['r {"id":1,"list":["[3]"],"short":"[4]","v":"[1,2]"}'], '... and values arrive as text');

# Like PostGIS's geometry, this type separates the elements of its arrays by colons.
query($source, <<'SQL');
SET client_min_messages = warning;
CREATE FUNCTION shape_in(cstring) RETURNS shape LANGUAGE internal IMMUTABLE STRICT AS 'textin';
CREATE FUNCTION shape_out(shape) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
CREATE TYPE shape (INPUT = shape_in, OUTPUT = shape_out, LIKE = text, DELIMITER = ':');
CREATE DOMAIN outline AS shape;
CREATE TYPE layer AS (shapes shape[]);
CREATE TABLE maps (id int PRIMARY KEY, one shape, list shape[], outlines outline[], layer layer);
INSERT INTO maps VALUES (1, 'a:b', '{a,b:NULL:"c:d"}', '{e:f}', '({g:h})');
SQL
create_type(relay_becomes($relay, qr/^incomplete\|table public.maps is not copied/, 'a type has its own delimiter'));
relay_becomes($relay, qr/^running\|/, 'a domain over text starts its table');
settle($relay, 'ty');
query($source, q(INSERT INTO maps (id, list) VALUES (2, '{{a:b}:{c:d}}')));
is_deeply(list_rows('maps'), [
		'r {"id":1,"layer":{"shapes":["g","h"]},"list":["a,b",null,"c:d"],"one":"a:b","outlines":["e","f"]}',
		'c {"id":2,"layer":null,"list":[["a","b"],["c","d"]],"one":null,"outlines":null}' ],
	'its arrays have each element, also in other types');
is(query($relay, q(SELECT count(*) FROM maps WHERE list = '{{a:b}:{c:d}}')), stores_rows() ? 1 : 0,
	'such arrays can be compared, as a key or REPLICA IDENTITY FULL needs');

# The apply worker has left out the domain, and waits to note the enum, when the missing type comes.
my $user = open_session($relay);
$user->('BEGIN; LOCK kafka.relay_type IN SHARE MODE');
query($source, <<'SQL');
SET client_min_messages = warning;
CREATE FUNCTION area_in(cstring) RETURNS area LANGUAGE internal IMMUTABLE STRICT AS 'textin';
CREATE FUNCTION area_out(area) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
CREATE TYPE area (INPUT = area_in, OUTPUT = area_out, LIKE = text);
CREATE DOMAIN plot AS area;
CREATE TYPE usage AS ENUM ('farm');
CREATE TABLE parcels (id int PRIMARY KEY, plots plot[], usage usage);
INSERT INTO parcels VALUES (1, '{a,b}', 'farm');
SQL
wait_until { query($relay, q(SELECT 1 FROM pg_locks WHERE relation = 'kafka.relay_type'::regclass AND NOT granted)) }
'the waiting apply worker';
$user->('CREATE DOMAIN kafka_relay_ty.area AS text; COMMIT');
is_deeply([ map { substr $_, 2 } @{ list_rows('parcels') } ], ['{"id":1,"plots":["a","b"],"usage":"farm"}'],
	'a type that comes amid a migration also serves the types that are made of it');

query($relay, "CALL kafka.$_('ty')") foreach qw(drop_pipeline drop_relay);
is(query($relay, q(SELECT count(*) FROM pg_extension WHERE extname = 'ltree')), 0, 'drop_relay drops its extensions');

done_testing();
