# Everyday use of pg_dump and pg_restore: a database's owner can dump it, and a dump can be restored again and again.
use strict;
use warnings;

use Clones qw(forget_original);
use IPC::Run ();
use Manual qw(read_section);
use PostgreSQL::Test::Utils;
use Swaps qw(applied);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $dump = PostgreSQL::Test::Utils::tempdir() . '/shop.dump';

# Returns what a client program writes, with its messages.
sub run_client
{
	my ($name, @command) = @_;
	my $output = '';

	ok(IPC::Run::run(\@command, '<', \undef, '>&', \$output), $name) or diag $output;
	return $output;
}

sub restore
{
	my ($name, @options) = @_;

	return run_client($name, 'pg_restore', '--exit-on-error', @options, '-d', $node->connstr('trial'), $dump);
}

sub waits_for_resume
{
	my ($database) = @_;

	is( query($node, <<'SQL', database => $database),
SELECT DISTINCT p.state, p.reason, s.reason = p.reason, replace(p.hint, quote_literal(pipeline), 'its name')
FROM kafka.pipelines p JOIN kafka.stat_pipelines s USING (pipeline)
SQL
		'stopped|this definition was restored or cloned into this database|t|'
		  . 'CALL kafka.resume(its name) starts it here, as a new pipeline.',
		"$database: the views say what the pipelines wait for");
	return;
}

query($node, 'CREATE ROLE keeper LOGIN; CREATE ROLE clerk; CREATE DATABASE shop OWNER keeper; CREATE DATABASE trial');
create_server($node, database => 'shop');
query($node, <<'SQL', database => 'shop');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash');
SET ROLE keeper;
CREATE TABLE users (id int PRIMARY KEY, email text);
CREATE PUBLICATION chosen FOR TABLE users;
SQL
my %masks = (tables => { users => { mask => { email => 'omit' } } });
create_pipeline($node, 'dumps_own', tables => ['users'], options => {%masks}, database => 'shop');
create_pipeline($node, 'dumps_chosen', publication => 'chosen', options => {%masks}, database => 'shop');

#
# The owner of the database
#
my @by_owner = ('pg_dump', '-U', 'keeper', '-d', $node->connstr('shop'));
my $text = run_client('the owner of a database can dump it', @by_owner);
my $key = query($node, q(SELECT encode(key, 'hex') FROM kafka.produce_key), database => 'shop');

like($text, qr/^\d+\tdumps_own\t/m, 'the dump has the definitions');
unlike($text, qr/$key|long enough/, '... but no secret');
fails_with($node, "SET ROLE keeper; $_", qr/permission denied/, "the owner gets no more than that: $_", 'shop')
  foreach 'TABLE kafka.produce_key', 'TABLE kafka.checkpoint', 'TABLE kafka.pipeline_state',
  'TABLE kafka.skipped_change', 'DELETE FROM kafka.pipeline_table', q(SELECT nextval('kafka.pipeline_id_seq'));
fails_with($node, 'SET ROLE clerk; TABLE kafka.pipeline', qr/permission denied/, 'other roles get nothing', 'shop');

#
# pg_restore --clean
#
run_client('the owner writes an archive', @by_owner, '-Fc', '-f', $dump);
restore('it can be restored');
waits_for_resume('trial');
restore('... and again, over pipelines that were never resumed', '--clean');
restore('... also in one transaction', '--clean', '--if-exists', '--single-transaction') if is_check_all();
waits_for_resume('trial');
query($node, 'CREATE DATABASE clone TEMPLATE trial');
waits_for_resume('clone');

forget_original($node, 'trial');
query($node, q(CALL kafka.resume('dumps_own'); INSERT INTO users VALUES (1, 'hidden')), database => 'trial');
is_deeply([ values_of('after', consume_until('dumps_own.public.users', 1)) ], [ { id => 1 } ],
	'the restored pipeline works, with its masks');
is(query($node, q(SELECT pipeline, "table" FROM kafka.warnings WHERE kind = 'replaced'), database => 'trial'),
	'', 'it keeps no warning about a topic that was empty');
fails_with($node, 'DROP PUBLICATION tk_1_insert', qr/because pipeline "dumps_own" uses it/,
	'from then on its publications can not be dropped', 'trial');

query($node, 'DROP PUBLICATION tk_1_insert', database => 'clone');
fails_with($node, q(CALL kafka.resume('dumps_own')), qr/its publication "tk_1_insert" was dropped/,
	'a pipeline does not start without them', 'clone');

#
# pg_restore --jobs begins with the largest table, so it may load the options of tables before their pipelines.
#
query($node, <<'SQL', database => 'shop');
SELECT format('CREATE TABLE t%1$s (id int PRIMARY KEY, email text); SELECT kafka.add_table(%2$L, %3$L, %4$L)',
	n, 'dumps_own', 't' || n, jsonb_build_object('mask', jsonb_build_object('email',
		jsonb_build_object('replace', (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 100) i)))))
FROM generate_series(1, 6) n \gexec
SQL
run_client('a larger archive', 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('shop'));
my @contents = split /^/, run_client('the contents of the archive', 'pg_restore', '--list', $dump);
my $options = 'SELECT pipeline_id, "table"::text, options FROM kafka.pipeline_table ORDER BY 1, 2';

# The jobs race with each other. This list makes sure of the order that a foreign key would refuse.
my $is_pipelines = qr/TABLE DATA kafka pipeline /;
append_to_file("$dump.order", join '', (grep { !/$is_pipelines/ } @contents), grep { /$is_pipelines/ } @contents);
my %orders = (reordered => "--use-list=$dump.order", jobs => '--jobs=2');
foreach my $database ('reordered', is_check_all() ? 'jobs' : ())
{
	query($node, "CREATE DATABASE $database");
	run_client("$database: the options can be restored before their pipelines",
		'pg_restore', '--exit-on-error', $orders{$database}, '-d', $node->connstr($database), $dump);
	is(query($node, $options, database => $database), query($node, $options, database => 'shop'), '... all of them');
	query($node, q(CALL kafka.drop_pipeline('dumps_own', force => true)), database => $database);
	is(query($node, 'SELECT DISTINCT pipeline_id FROM kafka.pipeline_table', database => $database),
		'2', 'drop_pipeline() deletes the options of its pipeline');
}

query($node, 'CREATE DATABASE partial');
append_to_file("$dump.list", join '', grep { !/TABLE DATA kafka pipeline_table / } @contents);
run_client('a restore without the options', 'pg_restore', '-L', "$dump.list", '-d', $node->connstr('partial'), $dump);
fails_with(
	$node,
	q(CALL kafka.resume('dumps_own')),
	qr/options of table public.\w+ in pipeline "dumps_own" were not restored.*HINT: .*kafka.set_table/s,
	'resume() refuses to send without them', 'partial');
forget_original($node, 'partial');
query($node, <<'SQL', database => 'partial');
SELECT kafka.set_table(pipeline, "table", '{"mask": {"email": "omit"}}')
FROM kafka.pipeline_tables WHERE pipeline = 'dumps_own';
CALL kafka.resume('dumps_own');
INSERT INTO t1 VALUES (1, 'hidden');
SQL
is_deeply([ values_of('after', consume_until('dumps_own.public.t1', 1)) ], [ { id => 1 } ], 'the hint helps');

#
# A dump that excludes tables which are no part of the pipeline
#
query($node, <<'SQL', database => 'shop');
CREATE TABLE visits (id int PRIMARY KEY, email text) PARTITION BY RANGE (id);
CREATE TABLE visits_old PARTITION OF visits DEFAULT;
SELECT kafka.add_table('dumps_own', 'visits', '{"mask": {"email": "omit"}}'), kafka.remove_table('dumps_own', 't2');
ALTER TABLE visits DETACH PARTITION visits_old;
SQL
query($node, 'CREATE DATABASE smaller');
run_client('pg_dump --exclude-table', 'pg_dump', '-d', $node->connstr('shop'),
	'-Fc', '-T', 'visits_old', '-T', 't2', '-f', $dump);
run_client('... can be restored', 'pg_restore', '--exit-on-error', '-d', $node->connstr('smaller'), $dump);
is(query($node, q(SELECT mask FROM kafka.pipeline_tables WHERE "table" = 'visits'::regclass), database => 'smaller'),
	'{"email": "omit"}', '... with the masks of the other tables');

#
# A dump replaces the original
#
query($node, 'CREATE DATABASE replaced');
create_server($node, database => 'replaced');
query($node, <<'SQL', database => 'replaced');
CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE log (id int); INSERT INTO t VALUES (1);
CREATE TABLE gone (id int PRIMARY KEY);
SQL
create_pipeline($node, 'dumps_replaced', tables => [qw(t log gone)], database => 'replaced',
	options => { snapshot => 'none', tables => { log => { operations => 'insert' } } });
query($node, 'INSERT INTO gone VALUES (1)', database => 'replaced');
run_client('the last dump', 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('replaced'));
my $add_table = q(CREATE TABLE %1$s (id int PRIMARY KEY); SELECT kafka.add_table('dumps_replaced', '%1$s'););
query($node, sprintf($add_table, 'late') . 'INSERT INTO t VALUES (2); INSERT INTO late VALUES (1)',
	database => 'replaced');
settle($node, 'dumps_replaced', database => 'replaced');
query($node, 'DROP DATABASE replaced WITH (FORCE); CREATE DATABASE replaced');
run_client('... is restored', 'pg_restore', '--exit-on-error', '-d', $node->connstr('replaced'), $dump);
query($node, q(INSERT INTO t VALUES (3); DROP TABLE gone; CALL kafka.resume('dumps_replaced')), database => 'replaced');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'table_gone'), database => 'replaced'),
	qr/^table public.gone was dropped/, 'resume() keeps the warning of a table that was dropped after the restore');
my $kinds =
  q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY kind) FROM kafka.warnings WHERE kind <> 'table_gone');
is(query($node, $kinds, database => 'replaced'), 't replaced, log rows_missing', 'resume() warns of each table');
query($node, q(CALL kafka.repair('dumps_replaced', 't', delete_stale => true)), database => 'replaced');
is(applied(consume('dumps_replaced.public.t')), 'id=1 id=3', 'a repair makes the topic equal to its table');
is(query($node, $kinds, database => 'replaced'), 'log rows_missing', '... and settles its warning');

# The migration that followed the dump runs again.  The first try to send the table "fresh" leaves aborted records.
query($node, sprintf($add_table, $_), database => 'replaced') foreach qw(late fresh);
settle($node, 'dumps_replaced', database => 'replaced');
set_failpoint($node, 'after-flush:exit');
query($node, 'INSERT INTO fresh VALUES (2); INSERT INTO late VALUES (2)', database => 'replaced');
consume_until('dumps_replaced.public.fresh', 1, isolation => 'read_uncommitted', settle => 0);
set_failpoint($node, '');
consume_until('dumps_replaced.public.fresh', 1);
settle($node, 'dumps_replaced', database => 'replaced');
is(query($node, $kinds, database => 'replaced'), 'late replaced, log rows_missing',
	'a new table gets a warning only if its topic has records from before the restore');

#
# A migration between pg_restore and resume()
#
my @migrated = (database => 'migrated');
query($node, 'CREATE DATABASE migrated');
create_server($node, @migrated);
query($node, <<'SQL', @migrated);
CREATE TABLE t (id int PRIMARY KEY, email text);
CREATE TABLE early (LIKE t INCLUDING ALL);
CREATE TABLE parted (LIKE t INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE part (LIKE t INCLUDING ALL);
CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root);
SQL
my $omit = { mask => { email => 'omit' } };
create_pipeline($node, 'dumps_follows', @migrated,
	options => { include => 'public\.(t|u|parted|part)', tables => { t => $omit, part => $omit } });
create_pipeline($node, 'dumps_matches', @migrated,
	options => { include => 'public\.(t|early)', follow => 'table', tables => { t => $omit, early => $omit } });
create_pipeline($node, 'dumps_altered', @migrated,
	options => { include => 'public\.early', follow => 'table', tables => { early => $omit } });
create_pipeline($node, 'dumps_all', publication => 'everything', @migrated,
	options => { include => 'public\.t', tables => { t => $omit } });
query($node, 'ALTER TABLE parted ATTACH PARTITION part DEFAULT', @migrated);
query($node, 'DROP TABLE early; CREATE TABLE early (LIKE t INCLUDING ALL)', @migrated);
run_client('a dump with patterns', 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('migrated'));
query($node, 'DROP DATABASE migrated WITH (FORCE); CREATE DATABASE migrated');
run_client('... is restored', 'pg_restore', '--exit-on-error', '-d', $node->connstr('migrated'), $dump);
query($node, <<'SQL', @migrated);
CREATE TABLE u (id int PRIMARY KEY);
INSERT INTO u VALUES (1);
BEGIN; CREATE TABLE n (LIKE t INCLUDING ALL); DROP TABLE t; ALTER TABLE n RENAME TO t; COMMIT;
BEGIN; CREATE TABLE n (LIKE t INCLUDING ALL); ALTER TABLE t RENAME TO old; ALTER TABLE n RENAME TO t; COMMIT;
DROP TABLE parted;
CREATE TABLE parted (LIKE t INCLUDING ALL);
INSERT INTO t VALUES (1, 'hidden');
INSERT INTO parted VALUES (1, 'hidden');
CALL kafka.resume('dumps_follows');
CALL kafka.resume('dumps_matches');
CALL kafka.resume('dumps_all');
SELECT kafka.alter_pipeline('dumps_altered', '{"exclude": ".*_bak"}');
CALL kafka.resume('dumps_altered');
INSERT INTO u VALUES (2);
INSERT INTO t VALUES (2, 'hidden');
INSERT INTO parted VALUES (2, 'hidden');
SQL
settle($node, "dumps_$_", @migrated) foreach qw(follows all);
is_deeply([ sort { $a->{id} <=> $b->{id} } values_of('after', consume($_)) ], [ { id => 1 }, { id => 2 } ],
	"$_ gets each row once, and no masked column")
  foreach qw(dumps_follows.public.u dumps_follows.public.t dumps_follows.public.parted dumps_all.public.t);
is( query($node, q(SELECT pipeline, "table" FROM kafka.pipeline_tables ORDER BY 1, "table"::text), @migrated),
	"dumps_all|t\ndumps_follows|parted\ndumps_follows|t\ndumps_follows|u",
	'with "follow": "table", no successor of a masked table joins, also if it is older than the dump');
is( query($node, q(SELECT pipeline, "table", kind FROM kafka.warnings ORDER BY "table"::text, 1), @migrated),
	"dumps_altered|early|not_sent\ndumps_matches|early|not_sent\ndumps_matches|t|not_sent", '... and each has a warning');
query($node, <<'SQL', @migrated);
ALTER TABLE early ADD note text;
SELECT kafka.alter_pipeline('dumps_matches', '{"include": "public[.](t|early|later)"}');
SQL
my $masks = q(SELECT "table", mask FROM kafka.pipeline_tables WHERE pipeline = 'dumps_matches');
is(query($node, $masks, @migrated), '', 'they stay out after ALTER TABLE and with other patterns');
query($node, q(INSERT INTO early VALUES (1, 'hidden', 'n')), @migrated);
is(query($node, <<'SQL', @migrated), '', 'add_table() does not take a table that was never sent for one that returns');
BEGIN;
SELECT FROM kafka.add_table('dumps_matches', 'early', '{"mask": {"email": "omit"}}');
SELECT kind FROM kafka.warnings WHERE pipeline = 'dumps_matches' AND "table" = 'early'::regclass;
COMMIT;
SQL
is_deeply([ values_of('after', consume_until('dumps_matches.public.early', 1)) ],
	[ { id => 1, note => 'n' } ], '... and the table is sent with its new masks');

#
# The manual's recipe restores an outbox without sending its events again.
#
my $without_snapshot = (read_section('servers', 'Dumps and cloned databases') =~ /^```sql\n(.*?)^```/msg)[1];
query($node, 'CREATE DATABASE events');
create_server($node, database => 'events');
query($node, <<'SQL', database => 'events');
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
INSERT INTO outbox (id, payload) VALUES (1, 'sent');
SQL
create_pipeline($node, 'dumps_events', tables => [qw(t outbox)], database => 'events',
	options => { tables => { outbox => { route => 'outbox', outbox => { topic => 'dumps_events' } } } });
query($node, q(CALL kafka.pause('dumps_events'); INSERT INTO t VALUES (1)), database => 'events');
run_client('a dump with a sent event and an unsent row', 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('events'));
query($node, 'DROP DATABASE events WITH (FORCE); CREATE DATABASE events');
run_client('... is restored', 'pg_restore', '--exit-on-error', '-d', $node->connstr('events'), $dump);
query($node, $without_snapshot =~ s/'shop'/'dumps_events'/gr, database => 'events');
query($node, q(INSERT INTO outbox (id, payload) VALUES (2, 'new')), database => 'events');
settle($node, 'dumps_events', database => 'events');
is_deeply([ map { $_->{payload} } consume('dumps_events') ], [qw(sent new)], 'each event comes once');
is(applied(consume('dumps_events.public.t')), 'id=1', '... and the repair sends the row');

done_testing();
