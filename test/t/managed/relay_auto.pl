# "store": "auto" stores the tables without ranges while they are small, so that their rows arrive.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $writer = open_session($source);
my $visits = 100;

sub start_relay
{
	create_relay($relay, 'au', $source,
		q(include => 'public\..*', options => '{"store": "auto", "confirm": "kafka", "adopt": true}'));
	return;
}

sub start_pipeline
{
	create_pipeline($relay, 'au',
		options => { include => '.*', exclude => 'public.growing', topic_partitions => 1, skip_unchanged => \1 });
	return;
}

sub list_stored
{
	catch_up($relay);
	return query($relay, q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.relay_table
		WHERE keeps_rows));
}

sub list_ids
{
	return join ' ', sort { $a <=> $b } map { value($_)->{after}{id} } consume("au.public.$_[0]");
}

sub list_warnings
{
	return query($relay, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE kind <> 'no_key'));
}

sub set_store { return try_sql($relay, qq(CALL kafka.alter_relay('au', options => '{"store": $_[0]}'))); }
sub visit     { query($source, 'INSERT INTO visits VALUES (' . ++$visits . ')'); return; }

# With this fillfactor each row takes a block, so 13,000 rows take more than 100 MB.
my $sparse = q(SELECT generate_series(1, 13000) AS id, repeat('x', 500) AS pad);

query($source, <<"SQL");
CREATE ROLE app;
CREATE TABLE visits AS SELECT generate_series(1, $visits) AS id;
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE uniques (id int NOT NULL UNIQUE);
CREATE TABLE guarded (id int PRIMARY KEY);
ALTER TABLE guarded OWNER TO app, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
INSERT INTO orders VALUES (1);
INSERT INTO uniques VALUES (1);
INSERT INTO guarded VALUES (1);
CREATE TABLE growing (id int, pad text);
CREATE TABLE logs (id int, pad text) PARTITION BY RANGE (id);
CREATE TABLE logs_1 PARTITION OF logs FOR VALUES FROM (1) TO (7000) WITH (fillfactor = 10);
CREATE TABLE logs_2 PARTITION OF logs DEFAULT WITH (fillfactor = 10);
INSERT INTO logs $sparse;
DELETE FROM logs WHERE id > 3;
SQL
query($source, "ALTER TABLE $_ REPLICA IDENTITY FULL") foreach qw(visits uniques logs logs_1 logs_2);
start_relay();
visit();
start_pipeline();
visit();
is(list_stored(), 'growing guarded visits', 'only the small tables without ranges are stored');
is(join(', ', map { list_ids($_) } qw(visits orders uniques guarded logs)), "@{[ 1 .. $visits ]}, 1, 1, 1, ",
	'each row of the stored tables and of those with ranges arrives once');
is(list_warnings(), 'logs rows_missing', 'a table whose partitions exceed the limit together gets a warning');

$writer->('BEGIN; SELECT pg_current_xact_id()');
query($source, 'BEGIN; CREATE TABLE links AS SELECT generate_series(1, 3) AS id; '
	  . 'ALTER TABLE links REPLICA IDENTITY FULL; COMMIT');
relay_becomes($relay, qr/^copying\|it waits for the open transaction of process/,
	'a new table waits for a transaction');
query($source, 'INSERT INTO links VALUES (4); INSERT INTO orders VALUES (2)');
query($relay, q(SELECT kafka.resync('au', 'uniques')));
wait_until { list_ids('orders') eq '1 2' && list_ids('uniques') eq '1 1' } 'a change and a snapshot of other tables';
is(list_ids('links'), '4', 'changes and snapshots of other tables go on while the copy waits');
$relay->restart;
query($source, 'INSERT INTO links VALUES (3), (4), (5)');
query($source, 'UPDATE links SET id = 1 WHERE id = 1; UPDATE links SET id = 9 WHERE id = 2');
wait_until { list_ids('links') =~ /9/ } 'an UPDATE before the copy';
$writer->('COMMIT');
is(list_stored(), 'growing guarded links visits', 'the new table is stored');
is(list_ids('links'), '1 3 3 4 4 5 9 9',
	'rows arrive once over a restart, also equal ones and one whose UPDATE is skipped; an updated row is repeated');

query($relay, 'ALTER TABLE growing SET (fillfactor = 10)');
query($source, "INSERT INTO growing $sparse");
wait_until { query($relay, q(SELECT NOT keeps_rows AND pg_relation_size('growing') = 0 FROM kafka.relay_table
	WHERE "table" = 'growing'::regclass)) eq 't' } 'the copy to be emptied';
query($source, 'TRUNCATE growing; ALTER TABLE growing ADD note text');
is(list_stored(), 'guarded links visits', 'a table that has outgrown the limit stays unstored');

query($source, 'DELETE FROM links WHERE id IN (3, 4); ALTER TABLE links ADD PRIMARY KEY (id)');
query($source, 'ALTER TABLE orders DROP CONSTRAINT orders_pkey, REPLICA IDENTITY FULL');
is(list_stored(), 'guarded orders visits', 'the modes follow a new key and a lost one');
is(query($relay, 'SELECT count(*) FROM orders'), 2, 'the copy of the table without its key is filled');
query($relay, q(SELECT kafka.dismiss_warnings('au', t) FROM unnest('{links, orders}'::regclass[]) t));

lose_relay($relay, $source);
is(query($source, q(SELECT sum(seq_tup_read) FROM pg_stat_user_tables WHERE relname ~ '^logs')), 13000,
	'only the DELETE has read the large table');
visit();
$relay = new_relay('successor');
start_relay();
start_pipeline();
visit();
is(list_stored(), 'growing guarded orders visits', 'a successor chooses the stored tables anew');
is(list_ids('visits'), "@{[ 1 .. $visits ]}", 'an adoption repeats no row');
is(query($relay, 'SELECT count(*) FROM visits'), $visits, "the successor's copy is complete");

query($source, 'ALTER ROLE app BYPASSRLS');
wait_until { query($relay, q(SELECT keeps_rows FROM kafka.relay_table WHERE "table" = 'guarded'::regclass)) eq 'f' }
'the relay to notice BYPASSRLS';
is(list_stored(), 'growing orders visits', 'a table that gets ranges by BYPASSRLS is no longer stored');
like(set_store($_), qr/HINT:  Write "auto" in lower case/, "$_ gets a hint") foreach '"Auto"', '"AUTO|public[.]links"';

if (is_check_all())
{
	query($source, 'ALTER ROLE app NOBYPASSRLS');
	query($relay, q(SELECT kafka.resync('au', 'guarded')));
	wait_until { list_stored() =~ /guarded/ } 'the relay to notice NOBYPASSRLS';
	is(query($relay, 'SELECT count(*) FROM guarded'), 1, 'a table that has lost its ranges is stored at its next read');

	follow_warning_hint($relay, 'logs', 'rows_missing', [ qr/alter_relay/, qr/wait_for_relay/, qr/resync/ ]);
	is(list_stored(), 'growing guarded logs logs_1 logs_2 orders visits', 'the hint adds the large table to "auto"');
	is(list_ids('logs'), '1 2 3', 'the hint sends the rows of the large table');

	is(set_store('false') . list_stored(), '', 'false ends "auto"');
	is(set_store('"auto"') . list_stored(), 'growing guarded orders visits', '"auto" stores the small tables again');
	is(query($relay, 'SELECT count(*) FROM visits') . ' ' . list_ids('visits'), "$visits @{[ 1 .. $visits ]}",
		'a change of the option fills the copy, and sends no row again');

	query($source, 'DROP TABLE logs');
	is(set_store('true') . list_stored(), 'growing guarded links orders uniques visits', 'true stores all tables');
	my $file = query($relay, q(SELECT pg_relation_filenode('guarded')));
	is(set_store('"auto"') . list_stored(), 'growing guarded orders visits', '"auto" empties the tables with ranges');
	is(query($relay, q(SELECT pg_relation_filenode('guarded'))), $file, '"auto" keeps the copy of a small table');

	query($source, <<'SQL');
BEGIN;
CREATE SCHEMA aside;
CREATE TABLE aside.tenants AS SELECT 1 AS id;
ALTER TABLE aside.tenants ADD PRIMARY KEY (id), OWNER TO app, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE TABLE days (id int) PARTITION BY LIST (id);
CREATE TABLE days_1 PARTITION OF days FOR VALUES IN (1);
CREATE TABLE aside.days_2 AS SELECT 2 AS id;
ALTER TABLE days REPLICA IDENTITY FULL;
ALTER TABLE days_1 REPLICA IDENTITY FULL;
ALTER TABLE aside.days_2 REPLICA IDENTITY FULL;
INSERT INTO days VALUES (1);
COMMIT;
ALTER TABLE aside.tenants SET SCHEMA public;
ALTER TABLE days ATTACH PARTITION aside.days_2 DEFAULT;
SQL
	is(list_stored(), 'aside.days_2 days days_1 growing guarded orders tenants visits', 'later tables get their modes');
	is(list_ids('tenants') . ', ' . list_ids('days'), '1, 1 2', 'later tables get their existing rows once');

	query($source, "CREATE TABLE part_$_ WITH (fillfactor = 10) AS $sparse LIMIT 0") foreach 1, 2;
	catch_up($relay);
	query($relay, "ALTER TABLE part_$_ SET (fillfactor = 10)") foreach 1, 2;
	query($source, "INSERT INTO part_$_ $sparse LIMIT 1000 + 4000 * $_") foreach 1, 2;
	wait_until { list_stored() !~ /part_2/ } 'the limit';
	like(list_stored(), qr/part_1/, 'of two tables that exceed the limit together, only the larger one gives way');

	$writer->('BEGIN; LOCK visits');
	is(set_store(q("auto|public[.]links")), '', 'a pattern beside "auto" gets no warning');
	query($source, 'CREATE TABLE tags AS SELECT 1 AS id');
	wait_until { query($relay, q(SELECT count(*) FROM kafka.relay_table
		WHERE description ->> 'name' = 'tags' AND source_bytes > 0)) } 'a size beside a locked table';
	$writer->('COMMIT');
	like(list_stored(), qr/links .*tags .*visits/, 'a locked table keeps its mode');
}

done_testing();
