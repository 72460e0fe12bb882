# One source has both a pipeline and a relay. After migrations that a description can give, the two pipelines have sent
# the same records and warnings. After the others, their topics come to have the same rows.
use strict;
use warnings;

use Hints qw(follow_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_node('source');
my $relay   = new_relay('relay');
my %options = (include => '.*', exclude => '.*_(new|old)|kafka_relay_.*', auto_repair => 'off', topic_partitions => 1);
my %pipeline_of = (mg_direct => $source, mg_relayed => $relay);

# PostgreSQL allows these copies no primary key, since they or their partitions are partitioned by an expression.
my $all_but_keyless = '^(?!public.(by_name|by_code|by_both|by_both_2|by_tenant|by_tenant_2)$)';

sub settle_both
{
	catch_up($relay);
	settle($source, 'mg_direct');
	return;
}

sub list_warnings
{
	my ($node) = @_;
	return query($node, q(SELECT kind, CASE WHEN kind <> 'table_gone' THEN "table"::text END
		FROM kafka.warnings ORDER BY 2, 1));
}

sub has_same_records
{
	my ($name, @tables) = @_;

	settle_both();
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $table (map { /\./ ? $_ : "public.$_" } @tables)
	{
		my @direct = list_changes("mg_direct.$table");

		is_deeply([ list_changes("mg_relayed.$table") ], @direct ? \@direct : ['some records'], "$name: $table");
	}
	return;
}

create_server($source);
query($source, <<'SQL');
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN price AS numeric(10,2) CHECK (VALUE >= 0);
CREATE TYPE place AS (city text, zip int);
CREATE TABLE fees (id int PRIMARY KEY, amount numeric(10,2), a text, b text, ssn text,
	consent boolean NOT NULL DEFAULT true);
CREATE TABLE typed (id int PRIMARY KEY, m mood, ms mood[], p price, at place,
	twice int GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE events (id int, day date, note text, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('2026-02-01');
CREATE TABLE by_both (n int, name text, v int, PRIMARY KEY (n, name)) PARTITION BY LIST (n);
CREATE TABLE by_both_1 PARTITION OF by_both FOR VALUES IN (1);
CREATE TABLE by_both_2 PARTITION OF by_both FOR VALUES IN (2) PARTITION BY RANGE (name);
CREATE TABLE by_both_2a PARTITION OF by_both_2 FOR VALUES FROM ('a') TO ('n');
INSERT INTO by_both VALUES (1, 'ada', 1);
CREATE TABLE "Odd ""name%" ("a b" int PRIMARY KEY, "it's %s" text DEFAULT 'it''s');
INSERT INTO fees VALUES (1, 19.90, 'a', 'b', 'secret', false);
INSERT INTO typed VALUES (1, 'sad', '{sad,glad}', 1.50, ('Ulm', 89073));
INSERT INTO events VALUES (1, '2026-01-01', 'first');
INSERT INTO "Odd ""name%" VALUES (1);
SQL
create_storing_relay($relay, 'mg', $source);
has_copies($relay, $source, 'create_relay() returns with the tables copied', $all_but_keyless);
create_pipeline($pipeline_of{$_}, $_, options => \%options) foreach sort keys %pipeline_of;

query($source, <<'SQL');
BEGIN;
INSERT INTO fees VALUES (2, 1, 'a2', 'b2', 'secret');
ALTER TABLE fees ADD since date NOT NULL DEFAULT '2026-01-01', ADD tags int[] DEFAULT '{1,2}';
UPDATE fees SET amount = 2 WHERE id = 1;
ALTER TABLE fees RENAME a TO c;
ALTER TABLE fees RENAME b TO a;
ALTER TABLE fees RENAME c TO b;
INSERT INTO fees (id, a, b) VALUES (3, 'a3', 'b3');
SAVEPOINT s;
ALTER TABLE fees DROP a;
ROLLBACK TO s;
ALTER TABLE fees DROP ssn, DROP consent;
UPDATE fees SET amount = 3 WHERE id = 2;
COMMIT;
ALTER TABLE fees ALTER amount TYPE numeric(12,4), ALTER id TYPE bigint;
INSERT INTO fees (id, amount) VALUES (4, 0.0049);
ALTER TABLE fees RENAME id TO fee_id;
DELETE FROM fees WHERE fee_id = 3;

ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad';
ALTER TYPE mood RENAME VALUE 'sad' TO 'blue';
ALTER TYPE mood RENAME TO temper;
ALTER TYPE place ADD ATTRIBUTE street text;
ALTER TYPE place RENAME ATTRIBUTE zip TO code;
INSERT INTO typed VALUES (2, 'calm', '{blue}', 2, ('Jena', 7743, 'Markt'));

CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM ('2026-02-01') TO ('2026-03-01');
CREATE TABLE events_rest PARTITION OF events DEFAULT;
ALTER TABLE events ADD kind int DEFAULT 7;
INSERT INTO events VALUES (2, '2026-02-02', 'second'), (3, '2027-01-01', 'third');
UPDATE events SET day = '2026-02-03' WHERE id = 1;
DROP TABLE events_rest;

BEGIN;
CREATE SCHEMA tenant;
CREATE TABLE tenant.notes (id int PRIMARY KEY, body text);
INSERT INTO tenant.notes VALUES (1, 'born');
COMMIT;

CREATE TABLE documents (n int, body json, spot point);
ALTER TABLE documents REPLICA IDENTITY FULL;
CREATE TABLE coded (code text NOT NULL, n int);
CREATE UNIQUE INDEX coded_code ON coded (code);
ALTER TABLE coded REPLICA IDENTITY USING INDEX coded_code;
CREATE TABLE by_letter (name text, n int) PARTITION BY LIST (lower(left(name, 1)));
CREATE TABLE by_letter_a PARTITION OF by_letter (PRIMARY KEY (name)) FOR VALUES IN ('a');
CREATE TABLE by_letter_b PARTITION OF by_letter (PRIMARY KEY (name)) FOR VALUES IN ('b');
CREATE TABLE by_name (name text PRIMARY KEY, n int) PARTITION BY RANGE (name);
CREATE TABLE by_name_a PARTITION OF by_name FOR VALUES FROM ('a') TO ('n');
CREATE TABLE by_name_n PARTITION OF by_name DEFAULT;
CREATE TABLE by_code (code text NOT NULL) PARTITION BY RANGE (code);
CREATE TABLE by_code_all PARTITION OF by_code DEFAULT;
CREATE UNIQUE INDEX by_code_key ON by_code (code);
BEGIN;
ALTER TABLE by_code REPLICA IDENTITY USING INDEX by_code_key;
ALTER TABLE by_code_all REPLICA IDENTITY USING INDEX by_code_all_code_idx;
COMMIT;
CREATE TABLE parent (id int PRIMARY KEY, v int);
CREATE TABLE child (extra text, PRIMARY KEY (id)) INHERITS (parent);
ALTER TABLE "Odd ""name%" ADD "x""y" text DEFAULT 'a''b\c';
SQL
settle_both();
query($source, <<'SQL');
INSERT INTO documents VALUES (1, '{"a": 1}', '(1,2)'), (1, '{"a": 2}', '(1,2)');
UPDATE documents SET n = 2 WHERE body ->> 'a' = '2';
DELETE FROM documents WHERE n = 1;
INSERT INTO coded VALUES ('x', 1);
UPDATE coded SET code = 'y';
INSERT INTO by_letter VALUES ('Ada', 1), ('Bob', 2);
UPDATE by_letter SET n = 3 WHERE name = 'Bob';
INSERT INTO by_name VALUES ('ada', 1), ('zoe', 2);
UPDATE by_name SET name = 'yan' WHERE n = 1;
CREATE TABLE by_both_3 PARTITION OF by_both FOR VALUES IN (3);
INSERT INTO by_both VALUES (2, 'bob', 2), (3, 'eve', 3);
UPDATE by_both SET v = v + 1;
INSERT INTO child VALUES (1, 1, 'x');
ALTER TABLE parent RENAME v TO w;
ALTER TABLE parent ADD z int DEFAULT 5;
UPDATE child SET w = 2;
SQL
has_copies($relay, $source, 'the copies follow migrations', $all_but_keyless);
has_same_records('the same records',
	qw(fees typed events tenant.notes documents coded by_letter by_name by_both child));
# The rewrite of "fees" may have cleared the default of its new column before the relay has seen that default.
is(list_warnings($relay) =~ s/column_added\|fees\n//r, list_warnings($source) =~ s/column_added\|fees\n//r,
	'... and the same warnings');
is(logged($relay, qr/relay "mg" has copied table/), 6, '... without copying a table again');
is( query($relay, q(SELECT enum_range(NULL::temper), count(*) FROM pg_constraint WHERE contypid = 'price'::regtype)),
	'{blue,calm,glad}|0', 'an enum keeps its order, and a domain has no check of the source');

query($source, <<'SQL');
BEGIN;
INSERT INTO tenant.notes VALUES (2, 'before');
ALTER SCHEMA tenant RENAME TO client;
CREATE SCHEMA tenant;
CREATE TABLE tenant.notes (id int PRIMARY KEY, body text);
INSERT INTO client.notes VALUES (3, 'after');
COMMIT;
BEGIN;
CREATE TABLE fees_new (LIKE fees INCLUDING ALL);
INSERT INTO fees_new TABLE fees;
ALTER TABLE fees RENAME TO fees_old;
ALTER TABLE fees_new RENAME TO fees;
DROP TABLE fees_old;
COMMIT;
ALTER TABLE events DETACH PARTITION events_1 CONCURRENTLY;
ALTER TABLE child NO INHERIT parent;
DROP TYPE place CASCADE;
DROP TABLE "Odd ""name%";
SQL
has_copies($relay, $source, 'the copies follow swaps, detached partitions and drops', $all_but_keyless);
has_same_records('the same records after swaps', qw(fees client.notes));
is(list_warnings($relay), list_warnings($source), '... and the same warnings');

query($source, 'CREATE TABLE rates (id int PRIMARY KEY); INSERT INTO rates VALUES (1)');
settle_both();
query($source, 'BEGIN; ALTER TABLE rates RENAME TO rates_2025; CREATE TABLE rates (LIKE rates_2025 INCLUDING ALL); COMMIT');
query($source, 'INSERT INTO rates_2025 VALUES (2)');
has_same_records('the old table of a swap sends its later changes', 'rates_2025');
is(query($relay, q(SELECT kind, dismissed FROM kafka.warning WHERE "table" = 'rates_2025'::regclass)), 'renamed|t',
	'... and is an archive');

query($source, 'CREATE TABLE made AS SELECT g AS id FROM generate_series(1, 3) g;
	ALTER TABLE made ADD PRIMARY KEY (id)');
catch_up($relay);
is_deeply([ map { s/.* (\w) null.*/$1/r } list_changes('mg_relayed.public.made') ], [qw(r r r)],
	'the rows of CREATE TABLE AS come once, as the reads of a snapshot');

foreach my $pipeline (sort keys %pipeline_of)
{
	query($pipeline_of{$pipeline}, "SELECT kafka.dismiss_warnings('$pipeline')");
	query($pipeline_of{$pipeline}, qq(SELECT kafka.alter_pipeline('$pipeline', '{"auto_repair": "all"}')));
}
query($source, <<'SQL');
CREATE TABLE doubled (id int PRIMARY KEY, v int, secret text);
CREATE TABLE stamped (id int PRIMARY KEY);
CREATE TABLE parsed (id int PRIMARY KEY, v text);
CREATE TABLE shifted (id int PRIMARY KEY, v int);
CREATE TABLE by_tenant (n int, name text, v int, PRIMARY KEY (n, name)) PARTITION BY LIST (n);
CREATE TABLE by_tenant_1 PARTITION OF by_tenant FOR VALUES IN (1);
CREATE TABLE computed (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED);
SQL
settle_both();
query($pipeline_of{$_}, qq(SELECT kafka.set_table('$_', 'doubled', '{"mask": {"secret": "omit"}}')))
	foreach sort keys %pipeline_of;
query($source, <<'SQL');
INSERT INTO doubled SELECT g, g, 'in clear' FROM generate_series(1, 20) g;
INSERT INTO stamped VALUES (1), (2);
INSERT INTO parsed VALUES (1, '1 kg'), (2, '2 kg');
INSERT INTO shifted VALUES (1, 1), (2, 2);
INSERT INTO computed VALUES (1);
INSERT INTO by_tenant VALUES (1, 'ada', 1);
SQL
settle_both();
query($source, <<'SQL');
ALTER TABLE doubled ALTER v TYPE int USING v * 2;
UPDATE doubled SET v = 0 WHERE id = 1;
ALTER TABLE stamped ADD token uuid NOT NULL DEFAULT gen_random_uuid();
DELETE FROM stamped WHERE id = 1;
ALTER TABLE parsed ALTER v TYPE int USING left(v, 1)::int;
ALTER TABLE parsed RENAME v TO kg;
BEGIN;
ALTER TABLE shifted ALTER id TYPE int USING id + 1000;
INSERT INTO shifted VALUES (1, 3);
COMMIT;
ALTER TABLE computed ALTER twice DROP EXPRESSION;
CREATE TABLE by_tenant_2 PARTITION OF by_tenant FOR VALUES IN (2) PARTITION BY RANGE (name);
CREATE TABLE by_tenant_2a PARTITION OF by_tenant_2 FOR VALUES FROM ('a') TO ('n');
INSERT INTO by_tenant VALUES (2, 'bob', 2);
UPDATE by_tenant SET v = v + 1;
SQL
has_copies($relay, $source, 'tables whose rows a migration has changed are copied again', $all_but_keyless);
foreach my $table (qw(doubled stamped parsed computed by_tenant))
{
	my $rows = query($source, "SELECT count(*) FROM $table");

	wait_until { query($_, qq(SELECT count(*) FROM kafka.warnings WHERE "table" = '$table'::regclass)) eq '0' }
	"the repair of $table" foreach $relay, $source;
	settle_both();
	is_deeply(fold_topic("mg_relayed.public.$table"), fold_topic("mg_direct.public.$table"),
		"... and topic $table follows");
	is(scalar @{ fold_topic("mg_relayed.public.$table") }, $rows, '... with all its rows');
}
unlike(join('', list_changes('mg_relayed.public.doubled')), qr/in clear| [dt] /,
	'... with its masks, and without a delete');

# The DELETEs of a table without a replica identity aren't published, so the copies of the default partition keep rows.
query($source, <<'SQL');
CREATE TABLE visits (day int) PARTITION BY LIST (day);
CREATE TABLE visits_rest PARTITION OF visits DEFAULT PARTITION BY HASH (day);
CREATE TABLE visits_even PARTITION OF visits_rest FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE visits_odd PARTITION OF visits_rest FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO visits SELECT generate_series(1, 9);
DELETE FROM visits WHERE day < 9;
CREATE TABLE visits_1 PARTITION OF visits FOR VALUES IN (1, 2, 3, 4, 5, 6, 7, 8);
INSERT INTO visits VALUES (1), (10);
DELETE FROM visits WHERE day = 10;
CREATE TABLE visits_10 (day int);
ALTER TABLE visits ATTACH PARTITION visits_10 FOR VALUES IN (10);

CREATE TABLE searched (id int PRIMARY KEY, words text);
INSERT INTO searched VALUES (1, 'at 10:x');
ALTER TABLE searched ALTER words TYPE tsvector USING to_tsvector('simple', words);

ALTER TABLE child INHERIT parent;
ALTER TABLE parent ADD kept int, ADD dropped int;
UPDATE child SET kept = 1;
ALTER TABLE ONLY parent DROP kept;
ALTER TABLE parent DROP dropped;
ALTER TABLE parent ADD a int DEFAULT 1, ADD b int DEFAULT 2;
ALTER TABLE parent DROP a, ADD a text DEFAULT 'new', DROP b, ADD b int;
ALTER TABLE parent DROP z, ADD z int;

CREATE TYPE shape AS (id int);
CREATE TABLE shaped OF shape (PRIMARY KEY (id));
ALTER TYPE shape ADD ATTRIBUTE sides int CASCADE;
INSERT INTO shaped VALUES (1, 3);
ALTER TYPE shape RENAME ATTRIBUTE sides TO corners CASCADE;
INSERT INTO shaped VALUES (2, 4);

CREATE TABLE sparse (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE sparse_leafless PARTITION OF sparse FOR VALUES IN (1) PARTITION BY LIST (id);
CREATE TABLE sparse_2 PARTITION OF sparse FOR VALUES IN (2);
INSERT INTO sparse VALUES (2);
ALTER TABLE sparse ADD n int DEFAULT 7;
SQL
has_copies($relay, $source, "rows that don't fit are copied again, and children, partitions and typed tables follow",
	$all_but_keyless);

# Before version 18 a child may drop the NOT NULL of its parent. From then on the parent must keep it to itself.
my $own_only = $source->pg_version >= 18 ? 'NO INHERIT' : '';
query($source, <<"SQL");
CREATE TABLE strict (id int PRIMARY KEY, v int NOT NULL $own_only);
CREATE TABLE lax (PRIMARY KEY (id)) INHERITS (strict);
ALTER TABLE lax ALTER v DROP NOT NULL;
INSERT INTO lax VALUES (1, NULL);
SQL
has_copies($relay, $source, 'a child takes nulls that its parent refuses', 'strict|lax');

query($source, <<'SQL');
CREATE TABLE elder (id int PRIMARY KEY, v int DEFAULT 1, w int DEFAULT 1, x int);
CREATE TABLE younger (PRIMARY KEY (id)) INHERITS (elder);
INSERT INTO younger VALUES (1, NULL, 1, 1);
SQL
my $defaults = <<'SQL';
SELECT table_name, column_name, substring(column_default FROM '[0-9]+') FROM information_schema.columns
WHERE table_name IN ('elder', 'younger') ORDER BY 1, 2
SQL
for my $migration (
	'ALTER TABLE ONLY elder ALTER v SET NOT NULL; INSERT INTO younger VALUES (2, NULL, 1, 1)',
	'ALTER TABLE ONLY elder ALTER x SET NOT NULL',
	'ALTER TABLE elder ALTER w SET NOT NULL',
	'ALTER TABLE ONLY elder ALTER w DROP NOT NULL, ALTER w SET DEFAULT 2, ALTER v DROP DEFAULT',
	'ALTER TABLE elder ALTER w TYPE bigint',
	'ALTER TABLE elder ALTER w SET NOT NULL, ALTER w SET DEFAULT 3, ADD y int NOT NULL DEFAULT 4',
	'ALTER TABLE elder ALTER w DROP NOT NULL, ALTER w DROP DEFAULT')
{
	query($source, $migration);
	has_copies($relay, $source, "a child is as at the source after $migration", 'elder|younger');
	is(query($relay, $defaults), query($source, $defaults), 'and so are the defaults');
}

# From version 18 on a primary key and a new parent need a NOT NULL that children inherit.
query($source, <<'SQL');
CREATE TABLE line_1 (id int, a int, b int, c int);
CREATE TABLE line_2 () INHERITS (line_1);
CREATE TABLE line_3 () INHERITS (line_2);
CREATE TABLE line_0 (a int NOT NULL);
CREATE TABLE line_parts (id int NOT NULL, a int NOT NULL, b int NOT NULL, c int) PARTITION BY LIST (id);
INSERT INTO line_3 VALUES (1, 1, 1, NULL);
SQL
for my $migration (
	'ALTER TABLE line_1 ALTER id SET NOT NULL, ALTER a SET NOT NULL, ALTER b SET NOT NULL',
	'ALTER TABLE line_1 ADD PRIMARY KEY (id)',
	'ALTER TABLE line_1 INHERIT line_0',
	'ALTER TABLE line_3 NO INHERIT line_2; ALTER TABLE line_2 NO INHERIT line_1',
	'ALTER TABLE line_parts ATTACH PARTITION line_2 DEFAULT',
	$source->pg_version < 18 && $relay->pg_version < 18
	? 'ALTER TABLE line_3 INHERIT line_1; ALTER TABLE ONLY line_1 DROP CONSTRAINT line_1_pkey, ADD PRIMARY KEY (c)' : ())
{
	query($source, $migration);
	has_copies($relay, $source, "a line of children follows $migration", 'line_.*');
}

# These children only inherit their NOT NULL, but their copies also have it of their own.
query($source, <<'SQL');
CREATE TABLE heir_1 (id int PRIMARY KEY, v int NOT NULL);
CREATE TABLE heir_2 () INHERITS (heir_1);
CREATE TABLE heir_3 () INHERITS (heir_2);
ALTER TABLE heir_3 ADD PRIMARY KEY (id);
CREATE TABLE heir_parts (id int, v int NOT NULL, t text) PARTITION BY LIST (id);
CREATE TABLE heir_part PARTITION OF heir_parts DEFAULT PARTITION BY RANGE (t);
CREATE TABLE heir_leaf PARTITION OF heir_part DEFAULT;
INSERT INTO heir_3 VALUES (1, 1);
INSERT INTO heir_parts VALUES (1, 1, 'a');
ALTER TABLE heir_1 ALTER id TYPE bigint, ALTER v TYPE bigint;
ALTER TABLE heir_parts ALTER v TYPE bigint;
ALTER TABLE heir_1 ALTER v TYPE numeric, ALTER v DROP NOT NULL;
INSERT INTO heir_3 VALUES (5000000000, NULL);
SQL
has_copies($relay, $source, 'an inherited column with NOT NULL gets another type', 'heir_.*');

# From version 18 on PostgreSQL refuses this UPDATE while the table's updates are published without the column.
my $storage = $source->pg_version >= 18 ? 'VIRTUAL' : 'STORED';
query($source, <<"SQL");
CREATE TABLE derived (id int PRIMARY KEY, v int, twice int GENERATED ALWAYS AS (v * 2) $storage);
INSERT INTO derived VALUES (1, 1);
ALTER TABLE derived REPLICA IDENTITY FULL;
UPDATE derived SET v = 2;
SQL
if ($source->pg_version >= 18)
{
	my $shown = q(SELECT hint FROM kafka.warnings WHERE reason ~ 'derived is not copied, because it has a generated');

	follow_hint($source, (wait_until { query($relay, $shown) } 'the warning of the table'), [qr/IDENTITY DEFAULT/]);
}
has_copies($relay, $source, 'a table with FULL and a generated column stays writable, and gets its copy', 'derived');

query($source, 'INSERT INTO fees (fee_id) VALUES (9)');
catch_up($relay);
my @times = map { value((consume("$_.public.fees"))[-1])->{source}{ts_ms} } qw(mg_relayed mg_direct);
is($times[0], $times[1], "a record has the source's commit time");

done_testing();
