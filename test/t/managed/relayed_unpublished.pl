# If the source has published or described something late, no change is lost or wrong unless a warning names its table.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

# The test asserts warnings that an automatic repair would remove.
use_options(auto_repair => 'off');

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $columns = '(id int PRIMARY KEY, v int)';

sub list_warnings
{
	catch_up($relay);
	return query($relay, q(SELECT string_agg("table" || '=' || kind, ' ' ORDER BY "table"::text) FROM kafka.warnings));
}

query($source, <<"SQL");
CREATE TABLE tree $columns PARTITION BY LIST (id);
CREATE TABLE spare $columns PARTITION BY LIST (id);
CREATE TABLE rekeyed $columns;
CREATE TABLE keyless (id int, v int);
CREATE TABLE unwanted $columns;
INSERT INTO rekeyed VALUES (1, 1);
INSERT INTO keyless VALUES (1, 1);
INSERT INTO unwanted VALUES (1, 1);
SQL
create_storing_relay($relay, 'up', $source, q(exclude => 'public.unwanted'));
create_pipeline($relay, 'up', options => { include => '.*', topic_partitions => 1 });

query($source, 'ALTER TABLE keyless ADD PRIMARY KEY (id)');
migrate_unreported($source, 'CREATE TABLE spare_1 PARTITION OF spare DEFAULT');
query($relay, q(CALL kafka.alter_relay('up', exclude => 'public.none')));
is(list_warnings(), '', 'a first key, an empty partition and new patterns give no warning');

# Each table ends with the rows that its copy has.
migrate_unreported($source, <<"SQL");
CREATE TABLE tree_1 PARTITION OF tree DEFAULT;
INSERT INTO tree VALUES (1, 1);
UPDATE tree SET v = 2;
UPDATE tree SET v = 1;
CREATE TABLE fresh $columns;
INSERT INTO fresh VALUES (1, 1);
DELETE FROM fresh
SQL
wait_until { list_warnings() =~ /fresh.*tree/ } sub { 'the survey: ' . list_warnings() };
is(list_warnings(), 'fresh=skipped tree=skipped', 'a table and a partition that no event trigger has published');
query($relay, q(SELECT kafka.dismiss_warnings('up')));

SKIP:
{
	skip 'ALTER PUBLICATION locks its publication from version 15 on', 1 if $source->pg_version < 15;
	my $locker = open_session($source);

	query($source, 'ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey');
	$locker->('BEGIN');
	$locker->("COMMENT ON PUBLICATION kafka_relay_up_all$_ IS NULL") foreach 0 .. 7;
	query($source, 'ALTER TABLE rekeyed ADD PRIMARY KEY (id); UPDATE rekeyed SET v = 2; UPDATE rekeyed SET v = 1');
	$locker->('ROLLBACK');
	like(list_warnings(), qr/rekeyed=skipped/, 'a table that has got its key while the publications were locked');
}

query($source, q(CREATE TYPE address AS (street text, zip int); CREATE TYPE mood AS ENUM ('sad', 'glad');
	CREATE TABLE homes (id int PRIMARY KEY, places address[]); CREATE TABLE moods (id int PRIMARY KEY, m mood)));

# A snapshot that is still pending would send the corrected rows without a warning.
catch_up($relay);
query($relay, q(SELECT kafka.wait_for_snapshots('up')));
migrate_unreported($source, <<'SQL');
ALTER TYPE address DROP ATTRIBUTE zip, ADD ATTRIBUTE floor int;
INSERT INTO homes VALUES (1, '{"(s,7)"}');
ALTER TYPE mood RENAME VALUE 'sad' TO 'blue';
ALTER TYPE mood RENAME VALUE 'glad' TO 'sad';
INSERT INTO moods VALUES (1, 'sad')
SQL
wait_until { list_warnings() =~ /homes=rows_missing.*moods=rows_missing/ } sub { 'the types: ' . list_warnings() };
has_copies($relay, $source, 'values that have come before the description of their type are corrected', 'homes|moods');
query($relay, q(CALL kafka.repair('up', 'homes')));
is_deeply(fold_topic('up.public.homes'), ['{"id":1,"places":[{"floor":7,"street":"s"}]}'], '... also in the topic');

stop_applying($relay, $source);
query($source, <<'SQL');
CREATE TYPE span AS RANGE (subtype = int, multirange_type_name = spans);
CREATE TABLE slots (id int PRIMARY KEY, s spans);
INSERT INTO slots VALUES (1, '{[1,2)}');
ALTER TYPE spans RENAME TO periods;
SQL
query($relay, 'ALTER SUBSCRIPTION kafka_relay_up ENABLE');
catch_up($relay);
is_deeply([ list_changes('up.public.slots') ], ['{"id":1} c null {"id":1,"s":"{[1,2)}"}'],
	'a multirange that the source has renamed since is no missing type');

# A table without a key is compared only when the source's open transactions have ended.
query($source, q(CREATE TABLE notes (note text); ALTER TABLE notes REPLICA IDENTITY FULL;
	INSERT INTO notes VALUES ('a')));
catch_up($relay);
my $holder = open_session($source);
$holder->('BEGIN; SELECT txid_current()');
query($source, q(ALTER TABLE notes ALTER note TYPE text USING 'b'; UPDATE notes SET note = 'c'));
wait_until { query($relay, q(SELECT state FROM kafka.relay_tables WHERE "table" = 'notes'::regclass)) ne 'streaming' }
'the doubt';
query($relay, q(SELECT kafka.resync('up', 'notes'), kafka.resync('up', 'moods')));
query($relay, q(SELECT kafka.wait_for_snapshots('up', 'moods')));
$holder->('COMMIT');
catch_up($relay);
is_deeply([ map { /\b([cur]) .*"(\w)"\}$/ } list_changes('up.public.notes') ], [qw(c a u c r c)],
	'a snapshot waits for the comparison, and so sends no outdated row');

query($relay, 'DROP TABLE keyless');
query($source, 'INSERT INTO keyless VALUES (2, 2)');
has_copies($relay, $source, 'a copy that was dropped on the relay comes again', 'keyless');
is(scalar(grep { / c null \{"id":2/ } list_changes('up.public.keyless')), 1, '... with the change that has waited');

# This message changes nothing on the relay, so each new apply worker commits it again before it fails.
stop_applying($relay, $source);
query($source, q(SELECT kafka_relay_up.send('{"descriptions": []}')));
migrate_unreported($source, q(CREATE TABLE spare_2 PARTITION OF spare FOR VALUES IN (2);
	INSERT INTO spare VALUES (2, 2); ALTER TABLE spare DETACH PARTITION spare_2));
query($relay, 'ALTER SUBSCRIPTION kafka_relay_up ENABLE');
like(relay_becomes($relay, qr/^failed\|.*spare_2 was a partition/, 'the relay stops for a partition that has left'),
	qr/attach it again/, '... and says what to do');
query($source, 'ALTER TABLE spare ATTACH PARTITION spare_2 FOR VALUES IN (2)');
relay_becomes($relay, qr/^running\|/, 'the hint helps');
catch_up($relay);
is_deeply([ grep { !/ r / } list_changes('up.public.spare') ], ['{"id":2} c null {"id":2,"v":2}'],
	'... and loses no change');

# The survey asks for one description after the other, so a migration can come between those of a parent and its child.
query($relay, q(SELECT kafka.alter_pipeline('up', '{"exclude": "public.junior"}')));
query($source, 'CREATE TABLE elder (id int PRIMARY KEY); CREATE TABLE junior (PRIMARY KEY (id)) INHERITS (elder)');
catch_up($relay);
query($relay, q(SELECT kafka.set_table('up', 'elder', '{"children": true}')));
migrate_unreported($source, q(ALTER TABLE elder ADD v int; SELECT kafka_relay_up.repeat('table', 'junior'::regclass);
	INSERT INTO junior VALUES (1, 7)));
catch_up($relay);
is_deeply([ list_changes('up.public.elder') ], ['{"id":1} c null {"id":1,"v":7}'],
	"a child that is described first has its parent's new column");

query($source, q(CREATE TABLE unsent_events (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb)));
query($relay, q(CALL kafka.alter_relay('up', exclude => '.*_events')));
query($source, q(INSERT INTO unsent_events VALUES (1, 'up', 'k', '1')));
catch_up($relay);
query($relay, q(SELECT kafka.alter_pipeline('up', '{"exclude": "public.junior,.*_events"}')));
set_failpoint($relay, 'relay-ranges-read:wait');
query($relay, q(CALL kafka.alter_relay('up', exclude => '')));
wait_until { query($relay, q(SELECT to_regclass('unsent_events'))) } 'the copy';
query($relay, q(SELECT kafka.alter_pipeline('up', '{"exclude": "public.junior"}');
	SELECT kafka.set_table('up', 'unsent_events', '{"route": "outbox"}')));
set_failpoint($relay, '');
unlike(list_warnings(), qr/unsent_events=skipped/, 'an outbox that joins by new patterns is not said to lack events');
is(join(' ', map { $_->{payload} } consume('outbox.event.up')), '1', '... and sends its older event');

query($relay, q(CALL kafka.alter_relay('up', exclude => 'public.rekeyed')));
catch_up($relay);
like(query($relay, q(SELECT reason FROM kafka.warnings WHERE kind = 'table_gone')),
	qr/^table public.rekeyed was dropped or has left the relay's patterns/m, 'the warning fits an excluded table too');

done_testing();
