# The option "store": a table without a copy gets the warnings that a comparison would give, and can change its mode
# while the stream goes on.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use Pace qw(set_read_rate stop_writers);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');

# Returns the warnings that a migration causes, and dismisses them. Those about the subscription pass by themselves.
sub warnings_after
{
	query($source, $_) foreach @_;
	catch_up($relay);
	my $warnings = query($relay, q(SELECT string_agg(concat_ws(' ', "table", kind), ', ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE kind NOT IN ('no_key', 'subscription_stopped', 'subscription_copying')));
	query($relay, q(SELECT kafka.dismiss_warnings(name) FROM kafka.pipeline));
	return $warnings;
}

sub list_ops
{
	return join ' ', map { $_->{op} . (($_->{after} // $_->{before} // {})->{id} // '') }
	  map { value($_) // () } consume("st.public.$_[0]");
}

sub set_store
{
	return try_sql($relay, qq(CALL kafka.alter_relay('st', options => '{"store": $_[0]}')));
}

sub await_file
{
	my ($table) = @_;

	query($relay, q(CALL kafka.alter_relay('st')));
	await_files($relay, $source, $table);
	return;
}

query($source, <<'SQL');
CREATE TABLE items (id int PRIMARY KEY, v int);
CREATE TABLE unused (LIKE items INCLUDING ALL);
CREATE TABLE kept (LIKE items INCLUDING ALL);
CREATE TABLE ranks (id int PRIMARY KEY DEFERRABLE, v int);
ALTER TABLE ranks REPLICA IDENTITY FULL;
INSERT INTO items VALUES (1, 1), (2, 2);
INSERT INTO kept VALUES (1, 1);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text DEFAULT 'storing', aggregateid text DEFAULT 'k',
	payload serial)
	PARTITION BY RANGE (id);
CREATE SCHEMA aside;
CREATE TABLE aside.events (LIKE outbox INCLUDING ALL);
INSERT INTO aside.events VALUES (1), (2);
CREATE TABLE aside.late (LIKE items INCLUDING ALL);
SQL
is(query($relay, q(SELECT kafka.prepare_source_sql('st', 'reader', options => '{"store": false}')
	= kafka.prepare_source_sql('st', 'reader'))), 't', "the source's script does not depend on the option store");
create_relay($relay, 'st', $source, q(include => 'public\..*', options => '{"store": "public.kept"}'));
like(set_store('"public.kept,public.items"'), qr/ERROR.*matches no table/, 'a slip in the pattern empties no copy');
like(set_store('"public.Kept"'), qr/Perhaps you meant "public\[\.\]kept"/, '... and gets the likely spelling');
like(try_sql($relay, q(CALL kafka.alter_relay('st', exclude => '*.late'))), qr/ERROR.*\n.*meant "\Q.*[.]late"/,
	'so does a wildcard');
like(try_sql($relay, q(CALL kafka.alter_relay('st', exclude => 'late'))),
	qr/WARNING:  relay "st", argument exclude: .* matches no table\nHINT:  Perhaps you meant '\Q.*[.]late'/,
	'... and a bare name of a table that only the source has');
like(try_sql($relay, q(CALL kafka.alter_relay('st', exclude => 'public.(late|itmes)'))),
	qr/ERROR:  relay "st", argument exclude: .* matches no table, but nearly matches public.items/,
	'a slip that would have a table copied is refused');
is(try_sql($relay, qq(CALL kafka.alter_relay('st', exclude => '$_'))), '', "no warning for '$_'")
  foreach '.*[.]late', '';
like(set_store($_), qr/ERROR.*option "store"/s, "the value $_ is refused")
  foreach '"false"', '"items"', '""', '[]', '"a.("';
create_pipeline($relay, 'st', options => { include => '.*', topic_partitions => 1, toast => 'fetch',
	auto_repair => 'off', resend_history => \1, tables => { outbox => { route => 'outbox' } } });
is(warnings_after(), '', 'a new relay has no warnings');
like(try_sql($relay, qq(UPDATE kafka.relay_table SET $_ WHERE "table" = 'kept'::regclass)),
	qr/violates check constraint "relay_table_mode"/, "a stored copy refuses $_, which gives no mode")
  foreach 'keeps_rows = false', 'is_supplied = true', 'is_switching = true';

is(warnings_after(<<'SQL'), '', 'nor have tables that come with rows');
BEGIN;
ALTER TABLE outbox ATTACH PARTITION aside.events DEFAULT;
INSERT INTO outbox VALUES (3);
CREATE TABLE made AS SELECT 1 AS id;
ALTER TABLE made ADD PRIMARY KEY (id);
COMMIT;
INSERT INTO outbox VALUES (4);
SQL
is(list_ops('made'), 'r1', '... which get one snapshot');
is(warnings_after(map { "ALTER TABLE $_ ALTER v TYPE int USING v + 1" } qw(items unused)), 'items skipped',
	'a rewrite gives a warning if the table has rows');
is(warnings_after('ALTER TABLE outbox ALTER payload TYPE int USING payload + 0'), '', '... and is no outbox');

rewrite_unexplained($source, $_, 'id TYPE int USING id + 0') foreach qw(made items);
await_file($_) foreach qw(made items);
like(warnings_after(), qr/^items \w+$/, 'a new file alone gives a warning only if the topic differs');

is(warnings_after('TRUNCATE made; INSERT INTO made VALUES (2)'), 'made truncated',
	'a TRUNCATE has the warning of a stored table');
await_file('made');
is(warnings_after(), '', '... and its new file has none');

is(warnings_after('INSERT INTO ranks VALUES (1, 1), (2, 2)',
	'BEGIN; UPDATE ranks SET id = 3 - id; UPDATE ranks SET id = id + 2; COMMIT'), '', 'rows swap deferrable keys');
is("@{ fold_topic('st.public.ranks') }", '{"id":3,"v":2} {"id":4,"v":1}', '... and the topic has their last versions');
is(warnings_after('BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO ranks VALUES (3, 0); '
	. 'DELETE FROM ranks WHERE v = 0; COMMIT'), 'ranks rows_missing',
	'an empty copy does not prove that a key is free');

my $writer = open_session($source);
$writer->('BEGIN; INSERT INTO aside.late VALUES (1)');
query($relay, q(CALL kafka.alter_relay('st', include => 'public\..*|aside.late')));
relay_becomes($relay, qr/late|process/, 'a table that is published beside a writer waits');
$writer->('COMMIT');
warnings_after();
is("@{ fold_topic('st.aside.late') }", '{"id":1,"v":null}', "... and its snapshot has that writer's row");

my $by_value = q(SELECT kafka.set_table('st', 'items', '{"partition_by": ["v"]}'));
like(try_sql($relay, $by_value), qr/ERROR.*HINT.*'store'/s, 'an option that needs old values is refused');
like(query($relay, q(SELECT hint FROM kafka.check('kafka', 'other', '{items}',
	options => '{"tables": {"items": {"key": ["v"]}}}') WHERE state = 'missing')), qr/'store'/, '... as check() says');
like(try_sql($relay, 'ALTER TABLE items REPLICA IDENTITY FULL'), qr/ERROR.*HINT.*'store'/s, '... and so is FULL');
query($relay, 'ALTER TABLE kept REPLICA IDENTITY FULL');
like(set_store('false'), qr/must store table public.kept/, 'a copy that logs more than its table stays');
query($relay, 'ALTER TABLE kept REPLICA IDENTITY DEFAULT');
warnings_after();

query($relay, q(CALL kafka.resync_relay('st')));
is(query($relay, q(SELECT count(*) FROM kafka.kept_keys WHERE "table" = 'items'::regclass)), 1,
	'after a lost slot stale keys stay');
is(warnings_after(), 'aside.late skipped, items skipped, made skipped, outbox skipped, ranks skipped',
	'... and the tables with rows have warnings');
is(join(' ', sort map { $_->{payload} =~ tr/"//dr } consume('outbox.event.storing')), '1 2 3 4',
	'the outbox has sent each event once');

sub await_stored
{
	my ($tables) = @_;
	my $shown;

	wait_until { ($shown = query($relay, q(SELECT string_agg(concat("table", reason), ' ' ORDER BY "table"::text)
		FROM kafka.relay_tables WHERE reason IS DISTINCT FROM 'it is not stored'))) eq $tables }
	sub { "the stored tables to be \"$tables\", and not \"$shown\"" };
	return;
}

warnings_after('ALTER TABLE kept RENAME TO renamed');
query($source, <<'SQL');
BEGIN;
CREATE TABLE keyless AS SELECT 1 AS id;
ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE TABLE docs AS SELECT g AS id, 0 AS v, 'mailbox' || g % 3 AS email,
	(SELECT string_agg(md5(g || '.' || i), '') FROM generate_series(1, 100) i) AS doc FROM generate_series(1, 200) g;
ALTER TABLE docs ADD PRIMARY KEY (id);
CREATE SEQUENCE versions;
COMMIT;
SQL
catch_up($relay);
my $hint = query($relay, q(SELECT hint FROM kafka.warnings WHERE kind = 'rows_missing'));
query($relay, join ';', $hint =~ /(CALL .*)\. Then (SELECT .*\))/);
is(warnings_after() . list_ops('keyless'), 'r1', 'the hint for a table without ranges has it stored and sent')
  or diag $hint;
await_stored('keyless renamed');
warnings_after('CREATE TABLE tree (LIKE renamed INCLUDING ALL) PARTITION BY LIST (id); '
	. 'ALTER TABLE tree ATTACH PARTITION renamed DEFAULT');
await_stored('keyless');
is(query($relay, q(SELECT pg_relation_size('renamed'))), 0, "an attached table gets its root's mode");

my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
append_to_file($script, "\\set id random(1, 200)\nUPDATE docs SET v = nextval('versions') WHERE id = :id;\n");
my $load = IPC::Run::start([ qw(pgbench -n -R 30 -T 600 -f), $script, $source->connstr('postgres') ],
	'>&', \my $output);
my $snapshots = query($relay, 'SELECT max(number) FROM kafka.snapshot');
set_store('"public.docs"');
await_stored('docs');
query($relay, q(CALL kafka.pause('st'); ANALYZE docs));
set_store('false');
like(set_store('"public.dogs"'), qr/WARNING.*matches no table/, 'a pattern that stores nothing gets a warning');
wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_table WHERE is_switching AND switched_at IS NOT NULL') }
'the switch';
crash($relay);
$relay->start;
is(query($relay, 'SELECT count(*) FROM docs'), 200, 'a copy keeps its rows for a pipeline that is behind');
query($relay, q(CALL kafka.resume('st')));
await_stored('');
is(query($relay, q(SELECT pg_relation_size('docs'), count(*) FROM pg_stats WHERE tablename = 'docs')), '0|0',
	'... and then loses them, with their statistics');
set_store('"public.docs"');
await_stored('docs');
stop_writers($source, $load);
is(warnings_after(), '', 'the switches give no warning');
is(query($relay, 'SELECT max(number) FROM kafka.snapshot'), $snapshots, '... and no snapshot');
my @docs = map { value($_) } consume('st.public.docs');
is(join(' ', map { $_->{op} eq 'u' ? $_->{after}{v} : () } @docs),
	join(' ', 1 .. query($source, 'SELECT max(v) FROM docs')), '... and send each change once');
my %latest = map { $_->{after}{id} => join '|', @{ $_->{after} }{qw(id v doc)} } @docs;
ok(join("\n", @latest{ 1 .. 200 }) eq query($source, 'SELECT id, v, doc FROM docs ORDER BY id'), '... with all values');
has_copies($relay, $source, 'the copy is whole again', 'docs');

query($relay, q(INSERT INTO kafka.relay_wanted
	SELECT pipeline_id, 'docs', '0/1', '{1}', '{"{7}","{0}"}' FROM kafka.pipeline));
catch_up($relay);
is_deeply([ map { join '|', @{ value($_)->{after} }{qw(id v doc)} } splice @{ [ consume('st.public.docs') ] }, @docs ],
	[ $latest{7} ], 'a row that is still wanted comes from the copy');

set_read_rate($relay, 1);
set_store('"public.(large|docs)"');
query($source, 'BEGIN; CREATE TABLE large AS SELECT g AS id, 0 AS v FROM generate_series(1, 5000) g; '
	. 'ALTER TABLE large ADD PRIMARY KEY (id); COMMIT');
wait_until { query($relay, q(SELECT count(*) FROM kafka.relay_progress WHERE rows_done > 0)) } 'a first copy';
set_store('false');
await_stored('');
set_read_rate($relay, 0);
is(warnings_after() . list_ops('large'), join(' ', map { "r$_" } 1 .. 5000), 'a first copy is given up for a snapshot');

set_read_rate($relay, 1);
set_store('"public.large"');
relay_becomes($relay, qr/^copying.*"store"/, 'a copy is filled again');
query($source, 'ALTER TABLE large ALTER v TYPE int USING 1');
set_read_rate($relay, 0);
is(warnings_after(), 'large skipped', '... and a rewrite meanwhile has its warning');
has_copies($relay, $source, '... and its rows', 'large');

warnings_after('CREATE TABLE users (id int PRIMARY KEY, secret text, note text)');
query($relay, q(SELECT kafka.set_table('st', 'users', '{"mask": {"secret": "omit"}}')));
migrate_unreported($source, q(ALTER TABLE users RENAME secret TO a; ALTER TABLE users DROP note;
	INSERT INTO users VALUES (1, 'hidden'); ALTER TABLE users DROP a; ALTER TABLE users ADD b text));
like(warnings_after(), qr/users kept_hidden/, 'a column that may be a hidden one gives a warning');
unlike(join(' ', list_changes('st.public.users')), qr/hidden|^$/, '... and its row comes without the value');

SKIP:
{
	skip 'row filters need PostgreSQL 15', 3 if $relay->pg_version < 15;
	warnings_after('CREATE TABLE sales (id int, tenant int, PRIMARY KEY (id, tenant))');
	query($relay, q(SELECT kafka.set_table('st', 'sales', '{"where": "tenant = 1"}')));
	catch_up($relay);
	warnings_after('INSERT INTO sales VALUES (1, 1), (2, 1), (3, 2)',
		'ALTER TABLE sales DROP CONSTRAINT sales_pkey, ADD PRIMARY KEY (id)');
	query($source, 'DELETE FROM sales WHERE id = 1');
	run_hint($relay, relay_becomes($relay, qr/^failed.*'store'/, 'a filter that loses its old values stops the relay'));
	wait_until { query($relay, 'SELECT state FROM kafka.relays') ne 'failed' } 'the end of the stop';
	like(warnings_after(), qr/sales skipped/, '... whose hint leaves a warning for the changes without a copy');
	is(warnings_after('DELETE FROM sales') . list_ops('sales'), 'c1 c2 d2', '... and then the filter works');
}

query($relay, q(CALL kafka.drop_relay('st')));
is(query($relay, q(SELECT pg_relation_size('kafka.relay_wanted') + pg_relation_size('kafka.relay_supply'))), 0,
	'drop_relay leaves no keys');

done_testing();
