# A source without a superuser and without event triggers.  A pipeline moves there from the user's subscription.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $by_hand = new_relay('by_hand');
my $options = q(options => '{"event_triggers": false}');
my $address = address_of($source) . ' user=reader';
my $create  = "CALL kafka.create_relay('rn', " . quote($address);
my $notes   = 'CREATE TABLE notes (id int PRIMARY KEY, n int)';

sub migrate { return try_sql($source, "SET ROLE admin; $_[0]"); }
sub list_operations { return join '', map { /^\S+ (\w) / } list_changes("rn.public.$_[0]"); }

query($source, <<"SQL");
CREATE ROLE admin LOGIN REPLICATION CREATEROLE;
GRANT CREATE ON DATABASE postgres TO admin;
GRANT CREATE ON SCHEMA public TO admin;
SET ROLE admin;
CREATE ROLE reader LOGIN;
$notes;
INSERT INTO notes VALUES (1, 0), (2, 0), (3, 0);
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON notes USING (id = 1);
GRANT SELECT ON notes TO reader;
CREATE PUBLICATION relay FOR TABLE notes;
RESET ROLE;
ALTER ROLE reader REPLICATION;
SQL

query($source, 'ALTER ROLE reader BYPASSRLS');
query($by_hand, "$notes; CREATE SUBSCRIPTION relay CONNECTION " . quote($address) . ' PUBLICATION relay');
wait_until { query($by_hand, q(SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel)) eq 't' } 'the copy';
create_pipeline($by_hand, 'rn', options => { include => '.*', topic_partitions => 1 });

like(try_sql($relay, "$create, options => '$_')"), qr/invalid options.*"event_triggers": true/s, "refused: $_")
  foreach '[]', '{"triggers": false}', '{"event_triggers": "no"}';
like(try_sql($relay, "CALL kafka.create_relay('rn', " . quote("$address user=admin") . ')'),
	qr/can't create an event trigger.*\Q$options\E/s, 'the refusal names the option');
like(migrate(query($relay, q(SELECT kafka.prepare_source_sql('rn', 'reader')))), qr/HINT: .*"event_triggers": false/,
	'... and so does the script');
run_script_hint($relay, $source, try_sql($relay, "$create, $options)"));
like(try_sql($relay, "$create, " . $options =~ s/}/, "store": true}/r . ')'),
	qr/WARNING: .*UPDATEs and DELETEs fail.*by a snapshot/s,
	"create_relay() says what the relay can't do");
relay_becomes($relay, qr/^running\|\|/, '... and the relay is running');

query($by_hand, $_) foreach q(CALL kafka.drop_pipeline('rn', force => true)), 'DROP SUBSCRIPTION relay';
$by_hand->stop;
migrate('DROP PUBLICATION relay; DELETE FROM notes WHERE id = 3');
catch_up($relay);
create_pipeline($relay, 'rn', options => { include => '.*', auto_repair => 'all', topic_partitions => 1 });
query($relay, q(CALL kafka.repair('rn', delete_stale => true)));
is_deeply(fold_topic('rn.public.notes'), [ '{"id":1,"n":0}', '{"id":2,"n":0}' ], 'the pipeline has moved');

is(migrate(<<'SQL'), '', 'a key is replaced in one statement');
ALTER TABLE notes ADD v numeric DEFAULT 0.5, DROP CONSTRAINT notes_pkey, ADD PRIMARY KEY (id, n);
UPDATE notes SET v = 0.25 WHERE id = 1;
BEGIN;
CREATE TABLE later (id int PRIMARY KEY, n int);
INSERT INTO later VALUES (1, 1);
COMMIT;
SQL
has_copies($relay, $source, 'wait_for_relay() waits for a new table');
like(join("\n", list_changes('rn.public.notes')), qr/^\{"id":1,"n":0\} u .*"v":"0.25"/m,
	'the change after a migration has the new key and column');
migrate('UPDATE later SET n = 2');
catch_up($relay);
is(list_operations('later'), 'ru', "a new table's first rows come by a snapshot, and the next as changes");

migrate('ALTER TABLE later DROP CONSTRAINT later_pkey');
ok(wait_until(sub { migrate('UPDATE later SET n = 3') eq '' }, 'the survey'), 'a table without a key becomes writable');
migrate('DROP TABLE later');
has_copies($relay, $source, 'a dropped table loses its copy');

# Queued readings wait, as on a relay that lags, while a trigger raises the numbers of their heartbeats.
sub count_readings { return query($relay, 'SELECT count(DISTINCT heartbeat) FROM kafka.relay_reading'); }

query($relay, q(CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN NEW.heartbeat := NEW.heartbeat + 1e17; RETURN NEW; END'));
migrate(q(CREATE TYPE size AS ENUM ('s');
	CREATE TABLE sizes (k size PRIMARY KEY, n int DEFAULT 1) PARTITION BY LIST (k)));
catch_up($relay);
query($relay, 'CREATE TRIGGER hold BEFORE INSERT ON kafka.relay_reading FOR EACH ROW EXECUTE FUNCTION hold()');
migrate('ALTER TABLE notes ADD first int');
wait_until { count_readings() == 1 } 'the reading';
catch_up($relay);
is(count_readings(), 1, 'a migration is queued once');
migrate('ALTER TABLE notes ADD second int; UPDATE notes SET second = 7 WHERE id = 1');
wait_until { query($relay, q(SELECT count(*) FROM notes t WHERE to_jsonb(t) @> '{"second": 7}')) } 'the change';
migrate($_) foreach q(ALTER TYPE size ADD VALUE 'l'), q(CREATE TABLE sizes_l PARTITION OF sizes FOR VALUES IN ('l'));
wait_until { query($relay, q(SELECT count(*) FROM kafka.relay_reading WHERE message::text ~ '"l"')) } 'the readings';
query($relay, 'BEGIN; DROP TRIGGER hold ON kafka.relay_reading;
	UPDATE kafka.relay_reading SET heartbeat = heartbeat - 1e17; COMMIT');
catch_up($relay);
is(query($relay, q(SELECT second, (SELECT count(*) FROM pg_attribute WHERE attrelid = t.tableoid AND attisdropped)
	FROM notes t WHERE id = 1)), '7|0', 'a reading does not drop a column that the stream has added since');
is(query($relay, 'SELECT count(*) FROM sizes_l'), '0', 'a bound can have a label whose reading is queued');

my $sizes = q(SELECT to_regtype('size'), description @? '$.columns.default', description -> 'partitions' <> '[]'
	FROM kafka.relay_table WHERE "table" = 'sizes'::regclass);
migrate('ALTER TABLE sizes ALTER n DROP DEFAULT; ALTER TABLE sizes DETACH PARTITION sizes_l');
catch_up($relay);
is(query($relay, $sizes), 'size|f|f', 'the survey finds a dropped default and a DETACH');
migrate('DROP TABLE sizes, sizes_l; DROP TYPE size');
catch_up($relay);
is(query($relay, q(SELECT num_nonnulls(to_regtype('size'), to_regclass('sizes'), to_regclass('sizes_l')))), '0',
	'the survey finds dropped tables and their dropped type');

# The row has the former names, and the later catalog no longer shows that "note" was the hidden column.
my %endings = (dropped => 'DROP note', both_dropped => 'DROP note, DROP email', renamed => 'RENAME note TO other');
migrate("CREATE TABLE $_ (id int PRIMARY KEY, note text, email text)") foreach keys %endings;
catch_up($relay);
foreach my $table (sort keys %endings)
{
	query($relay, qq(SELECT kafka.set_table('rn', '$table', '{"mask": {"email": "omit"}}')));
	migrate("BEGIN; ALTER TABLE $table DROP note; ALTER TABLE $table RENAME email TO note;
		ALTER TABLE $table ADD email text; INSERT INTO $table VALUES (1, 'secret', 'e');
		ALTER TABLE $table $endings{$table}; COMMIT");
}
has_copies($relay, $source, 'the copies follow migrations that reuse all names');
foreach my $table (sort keys %endings)
{
	my $changes = join "\n", list_changes("rn.public.$table");

	like($changes, qr/ c null \{"id":1,"note":"__debezium_unavailable_value"\}/, "$table: the row has a placeholder");
	unlike($changes, qr/secret/, '... and no record has the hidden value');
}

# A renamed key stands where the hidden column could stand. The rows come before or after the migration.
my %keyed = (
	rows_before => [ 'id', '(a int, id int PRIMARY KEY, email text); ALTER TABLE T REPLICA IDENTITY FULL',
		'INSERT INTO T VALUES (0, 1); DELETE FROM T;
		ALTER TABLE T DROP a, ADD c int; ALTER TABLE T RENAME email TO mail; ALTER TABLE T RENAME id TO pk' ],
	rows_after => [ 'pk', '(email text, id int PRIMARY KEY)',
		'ALTER TABLE T DROP email, ADD c int; ALTER TABLE T RENAME id TO pk;
		INSERT INTO T VALUES (1); DELETE FROM T' ]);
foreach my $table (sort keys %keyed)
{
	my ($key, $definition, $migration) = map { s/\bT\b/$table/gr } @{ $keyed{$table} };

	migrate("CREATE TABLE $table $definition");
	catch_up($relay);
	query($relay, qq(SELECT kafka.set_table('rn', '$table', '{"mask": {"email": "omit"}}')));
	migrate("BEGIN; $migration; COMMIT");
	catch_up($relay);
	is(join(' ', map { /^(\S+ [cd]) / } list_changes("rn.public.$table")), qq({"$key":1} c {"$key":1} d),
		"$table: the changes have their key");
}

# The hidden column is in the key too, so the row's key can't tell the two columns apart.
migrate('CREATE TABLE hidden_key (email text, id text, PRIMARY KEY (email, id))');
catch_up($relay);
query($relay, q(SELECT kafka.set_table('rn', 'hidden_key', '{"key": ["id"], "mask": {"email": "omit"}}')));
migrate(<<'SQL');
BEGIN;
ALTER TABLE hidden_key RENAME email TO code;
INSERT INTO hidden_key VALUES ('secret', '1');
ALTER TABLE hidden_key DROP code, ADD PRIMARY KEY (id), ADD c text;
ALTER TABLE hidden_key RENAME id TO code;
COMMIT;
SQL
catch_up($relay);
like(join(' ', list_changes('rn.public.hidden_key')), qr/^(?!.*secret).* c null /,
	'a hidden part of the key stays hidden');

query($source, 'ALTER ROLE admin SUPERUSER');
query($relay, qq[CALL kafka.alter_relay('rn', options => '{"event_triggers": null}', source => '$address user=admin')]);
is(query($source, 'SELECT count(*) FROM pg_event_trigger'), '3', 'alter_relay() adds the event triggers');
query($relay, "CALL kafka.alter_relay('rn', $options)");
is(query($source, 'SELECT count(*) FROM pg_event_trigger'), '0', '... and drops them');
query($relay, q(CALL kafka.alter_relay('rn', NULL, '.*')));
relay_becomes($relay, qr/^running\|\|/, '... and its form without options keeps them');

done_testing();
