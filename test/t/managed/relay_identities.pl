# The relay's option set_replica_identity sends tables without a key, and no migration fails because of it.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $options = q(options => '{"set_replica_identity": true, "generated_columns": false, "store": true}');
my $create  = "CALL kafka.create_relay('ri', " . quote(address_of($source) . ' user=reader');
my $warnings = q(SELECT "table", kind FROM kafka.warnings WHERE kind <> 'no_key' AND "table"::text <> 'opted');

sub migrate { return try_sql($source, "SET SESSION AUTHORIZATION app; $_[0]"); }

sub list_identities
{
	return query($source, <<"SQL");
SELECT string_agg(concat(relname, ':', relreplident), ' ' ORDER BY relname) FROM pg_class
WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND relname ~ '^($_[0])\$'
SQL
}

sub list_keys
{
	catch_up($relay);
	return join ' ', map { /^(\S+ [rcud]) / } map { s/"//gr } list_changes("ri.public.$_[0]");
}

query($source, <<'SQL');
CREATE ROLE admin LOGIN SUPERUSER;
CREATE ROLE reader LOGIN REPLICATION;
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE TABLE link (a int NOT NULL, b int NOT NULL, c int UNIQUE, UNIQUE (a, b));
CREATE UNIQUE INDEX ON link (a) WHERE b < 0;
CREATE TABLE clicks (url text);
CREATE TABLE busy (n int);
CREATE TABLE opted (n int);
ALTER TABLE opted REPLICA IDENTITY NOTHING;
CREATE TABLE tree (id int NOT NULL UNIQUE) PARTITION BY LIST (id);
CREATE TABLE leaf PARTITION OF tree DEFAULT;
CREATE TABLE totals (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED);
INSERT INTO link VALUES (1, 1), (1, 2);
INSERT INTO clicks VALUES ('a');
SQL
my $reader = open_session($source);
$reader->('BEGIN; TABLE busy');
prepare_source($relay, $source, "'ri', 'reader', $options");
like(try_sql($relay, "$create, $options)"), qr/does not copy generated columns\nDETAIL: +public.totals: "twice"\n/,
	'create_relay() names the generated columns');
is(query($relay, q(SELECT state, found FROM kafka.check('kafka', 'ri', '{totals}') WHERE item = 'generated columns')),
	'ok|the relay does not copy these columns of table public.totals: "twice"', '... and so does check()');
is(list_identities('.*'), 'busy:d clicks:f leaf:i link:i opted:n totals:d', 'tables get an index, or else FULL');
$reader->('COMMIT');
ok(wait_until(sub { list_identities('busy') eq 'busy:f' }, 'the retry'), '... and a busy one gets it later');

create_pipeline($relay, 'ri', options => { include => '.*', topic_partitions => 1 });
migrate(q(DELETE FROM link WHERE b = 2; UPDATE clicks SET url = 'b'));
is(list_keys('link'),   '{a:1,b:1} r {a:1,b:2} r {a:1,b:2} d', 'the index is the key, and deletes are sent');
is(list_keys('clicks'), 'null r null u',                       'with FULL updates are sent');

is(migrate(<<'SQL'), '', 'migrations add keys after their tables');
BEGIN;
CREATE TABLE pairs (a int NOT NULL);
CREATE UNIQUE INDEX pairs_a ON pairs (a);
CREATE TABLE filled AS SELECT 1 AS id;
ALTER TABLE filled ADD PRIMARY KEY (id);
COMMIT;
INSERT INTO pairs VALUES (1);
DELETE FROM pairs;
CREATE TABLE stepwise (id int NOT NULL, n int);
CREATE UNIQUE INDEX ON stepwise (id);
INSERT INTO stepwise VALUES (1, 1);
SQL
is(list_keys('pairs') . ', ' . list_keys('filled') . ', ' . list_keys('stepwise'),
	'{a:1} c {a:1} d, {id:1} r, {id:1} c', '... and each record has the key');

is(migrate(<<'SQL'), '', 'a migration changes the rows of its new tables');
CREATE TABLE logs (a int, b int) PARTITION BY LIST (a);
CREATE TABLE logs_1 PARTITION OF logs FOR VALUES IN (1);
BEGIN;
CREATE TABLE logs_2 PARTITION OF logs FOR VALUES IN (2);
CREATE TABLE seeded (a int, b int);
CREATE TABLE keyed (a int, b int);
INSERT INTO logs VALUES (2, 1), (2, 2);
INSERT INTO seeded VALUES (1, 1), (2, 2);
INSERT INTO keyed VALUES (1, 1), (2, 2);
ALTER TABLE seeded ADD c int;
UPDATE logs SET b = 3 WHERE b = 1;
UPDATE seeded SET b = 3 WHERE b = 1;
UPDATE keyed SET b = 3 WHERE b = 1;
DELETE FROM logs WHERE b = 2;
DELETE FROM seeded WHERE b = 2;
DELETE FROM keyed WHERE b = 2;
ALTER TABLE keyed ADD PRIMARY KEY (a);
COMMIT;
SQL
is(list_keys('logs'), 'null c null c null u null d', '... and all changes of a partition are sent');
is(list_keys('seeded') . ', ' . list_keys('keyed'), 'null r, {a:1} r', '... and the rows of a table, with its key');
is(join(' ', map { value($_)->{after}{b} } map { consume("ri.public.$_") } qw(seeded keyed)),
	'3 3', '... and their last values');
is(list_identities('keyed|logs_2|seeded'), 'keyed:d logs_2:f seeded:f', '... and a primary key ends FULL');
is(query($relay, $warnings), '', '... without a warning');

migrate('ALTER TABLE keyed DROP CONSTRAINT keyed_pkey; DROP TABLE logs_2');
catch_up($relay);
unlike(query($relay, 'SELECT hint FROM kafka.warnings'), qr/kafka\.repair/, 'no hint repairs a table without a key');
follow_warning_hint($relay, @$_, [qr/dismiss/]) foreach [qw(keyed key_changed)], [qw(logs partition_removed)];
is(query($relay, $warnings), '', '... and the hints work');

query($relay, 'CREATE PUBLICATION everything FOR ALL TABLES');
is(migrate(<<'SQL') . list_identities('logs_3|own'), 'logs_3:d own:f', "the application's own identities win");
BEGIN;
CREATE TABLE logs_3 PARTITION OF logs FOR VALUES IN (3);
CREATE TABLE own (n int);
INSERT INTO own VALUES (1);
UPDATE own SET n = 2;
ALTER TABLE own REPLICA IDENTITY FULL;
ALTER TABLE own ADD PRIMARY KEY (n);
ALTER TABLE logs ADD PRIMARY KEY (a);
INSERT INTO logs VALUES (3, 1);
COMMIT;
SQL
like(list_keys('logs'), qr/ \{a:3\} c$/, '... and give the key');
is(query($relay, 'TABLE own'), '2', '... and a publication of all copies does not stop the relay');
query($relay, 'DROP PUBLICATION everything');
migrate('DROP TABLE keyed, logs, own, seeded');

# Returns the error of a script that the source gets as one string.
sub migrate_at_once
{
	my ($script) = @_;

	return migrate("SELECT \$script\$$script\$script\$ \\gexec");
}

my $indexes  = q(SELECT array_agg(indexrelid) FROM pg_index WHERE indrelid = 'scripted'::regclass);
my $unlocked = q(ASSERT NOT EXISTS (SELECT FROM pg_locks
	WHERE relation = 'scripted'::regclass AND mode = 'AccessExclusiveLock'));
my $loosen = 'ALTER TABLE scripted ALTER id DROP NOT NULL';
my $other  = 'ALTER TABLE totals ALTER id SET STATISTICS 5';
migrate('CREATE TABLE scripted (id int NOT NULL UNIQUE, user_id int NOT NULL)');
catch_up($relay);
my $built = query($relay, $indexes);
migrate_at_once("$other; COMMENT ON TABLE totals IS '; $loosen'; ALTER TABLE scripted ALTER user_id DROP NOT NULL");
has_copies($relay, $source, 'a script loosens a column outside the identity', 'scripted');
is(query($relay, $indexes), $built, '... and the copy keeps its index');
foreach my $case (
	[ 'is not locked early' => "$other; DO \$\$ BEGIN $unlocked; END \$\$; $other; $loosen; $other" ],
	[ 'is not locked early in a block' => "DO \$\$ BEGIN $other; $unlocked; $loosen; END \$\$" ],
	[ 'is not locked early after a commit' =>
		  "BEGIN; $other; COMMIT; $other; DO \$x\$ BEGIN $other; $unlocked; END\$x\$; $loosen" ],
	[ 'follows quoted commands' => qq($other; SELECT '--; $other', \$a\$ \$\$'; $other \$a\$ AS "; $other", 1 AS a\$\$;
		/* ; $other */ -- '; $other\n$loosen; SELECT 1 AS b\$\$) ],
	[ 'follows an escaped quote' => "$other; SELECT E'\\'; $other; \\''; $loosen" ],
	[ 'follows nested comments'  => "$other; /* /* */ ; $other; */ $loosen" ],
	[ 'follows a rollback'       => "BEGIN; $other; SAVEPOINT s; $other; ROLLBACK TO s; $loosen; COMMIT" ],
	[ 'follows RESET ALL'        => "$other; RESET ALL; $loosen" ])
{
	my ($name, $script) = @$case;

	is(migrate_at_once($script) . list_identities('scripted'), 'scripted:f', "a loosened table in a script $name");
	is(migrate('ALTER TABLE scripted ALTER id SET NOT NULL') . list_identities('scripted'),
		'scripted:i', '... and gets its index back');
}
migrate('DROP TABLE scripted');

foreach my $case (
	[ 'ALTER TABLE stepwise ADD PRIMARY KEY (id)',                                      'stepwise:d' ],
	[ 'ALTER TABLE stepwise DROP CONSTRAINT stepwise_pkey; UPDATE stepwise SET n = 2',  'stepwise:i' ],
	[ 'BEGIN; DROP INDEX pairs_a; UPDATE pairs SET a = 2; COMMIT',                      'pairs:f' ],
	[ 'ALTER TABLE pairs REPLICA IDENTITY FULL; ALTER TABLE pairs ADD PRIMARY KEY (a)', 'pairs:f' ],
	[ 'ALTER TABLE link ALTER c SET NOT NULL, ALTER a TYPE bigint',                     'link:i' ],
	[ 'ALTER TABLE "link" ALTER COLUMN "b" DROP NOT NULL',                              'link:i' ],
	[ 'ALTER TABLE link ALTER c DROP NOT NULL; UPDATE link SET c = NULL',               'link:f' ],
	[ 'ALTER TABLE tree ALTER id DROP NOT NULL',                                        'leaf:f' ],
	[ 'BEGIN; SET CONSTRAINTS ALL IMMEDIATE; CREATE TABLE early (n int); COMMIT',       'early:f' ],
	[ 'BEGIN; CREATE TABLE brief (n int); DROP TABLE brief; DROP TABLE busy; COMMIT',   'clicks:f' ])
{
	my ($sql, $identity) = @$case;

	migrate('UPDATE link SET c = 1') if $sql =~ /SET NOT NULL/;
	is(migrate($sql) . list_identities($identity =~ s/:.*//r), $identity, $sql);
}
catch_up($relay);
wait_until { query($relay, q(SELECT count(*) FROM kafka.relay_table WHERE description ? 'awaits_identity')) eq '0' }
'the survey';
has_copies($relay, $source, 'the copies follow', 'link|clicks|pairs|stepwise|early');
is(logged($source, qr/could not describe \w/), 0, '... and no event trigger has failed');

query($relay, "CALL kafka.$_('ri')") foreach qw(drop_pipeline drop_relay);
my $own = 'clicks:d early:d filled:d leaf:d link:d opted:n pairs:f stepwise:d totals:d';
is(list_identities('.*'), $own, 'drop_relay() takes back only the identities that the relay has given');
query($source, query($relay, q(SELECT kafka.clean_source_sql('ri'))));

create_storing_relay($relay, 'ri', $source);
is(list_identities('.*'), $own =~ s/stepwise:d/stepwise:i/r, 'by default a table gets only an index');
query($relay, "CALL kafka.alter_relay('ri', $options)");
catch_up($relay);
is(list_identities('clicks|stepwise'), 'clicks:f stepwise:i', 'alter_relay() turns it on');
query($relay, q(CALL kafka.drop_relay('ri')));
is(list_identities('.*') . list_leftovers($source), $own, "... and the administrator's removal takes them back too");

done_testing();
