# The rows of an excluded table or of an outbox stay out of Kafka when a partition comes or goes, although the patterns
# match the partition's own name. The relay excludes logins, and its pipeline excludes cards.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use SourceUpgrade qw(release_source restore_dump resync_unchanged upgrade_source);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my @roots  = qw(cards logins outbox visits);

query($source, <<'SQL' =~ s/@/$_/gr) foreach @roots;
CREATE TABLE @ (id int PRIMARY KEY, aggregatetype text DEFAULT 'xp', aggregateid text DEFAULT 'k', type text,
	payload text) PARTITION BY LIST (id);
CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1);
CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2);
CREATE TABLE @_34 PARTITION OF @ FOR VALUES IN (3, 4) PARTITION BY LIST (id);
CREATE TABLE @_3 PARTITION OF @_34 FOR VALUES IN (3);
CREATE TABLE @_4 PARTITION OF @_34 FOR VALUES IN (4);
INSERT INTO @ SELECT generate_series(1, 4);
SQL

my $arguments = q(include => 'public\..*', exclude => 'public\.logins');

sub start_sending
{
	query($relay, "CALL kafka.create_relay('xp', " . quote(address_of($source) . ' user=reader')
		  . qq(, $arguments, options => '{"confirm": "kafka", "adopt": true}'\)));
	create_pipeline($relay, 'xp', options => {
			include      => 'public\..*', exclude => 'public\.cards', tables => { outbox => { route => 'outbox' } },
			column_rules => [ { pattern => 'public\.visits\.payload', mask => 'omit' } ] });
	return;
}

query($source, 'CREATE ROLE admin LOGIN SUPERUSER; CREATE ROLE reader LOGIN REPLICATION');
prepare_source($relay, $source, "'xp', 'reader', $arguments");
start_sending();

sub list_tables
{
	my ($rows) = @_;

	catch_up($relay);
	return query($relay, qq(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text COLLATE "C") FROM $rows));
}

# pg_partman makes its partitions like this.
query($source, <<'SQL' =~ s/@/$_/gr) foreach qw(cards logins);
CREATE TABLE @_5 (LIKE @ INCLUDING ALL);
ALTER TABLE @ ATTACH PARTITION @_5 FOR VALUES IN (5);
INSERT INTO @ VALUES (5);
SQL
is(list_tables('kafka.pipeline_tables'), 'outbox visits', 'a table leaves when it is attached to an excluded one');
is(list_tables('kafka.warnings'),        '',              'the attached table leaves without a warning');

query($source, 'CREATE TABLE logins_6 (LIKE logins INCLUDING ALL)');
catch_up($relay);
migrate_unreported($source, 'ALTER TABLE logins ATTACH PARTITION logins_6 FOR VALUES IN (6)');
wait_until { list_tables('kafka.relay_tables') !~ /logins/ } 'the survey';
is(query($source, q(SELECT tablename FROM pg_publication_tables WHERE tablename ~ 'logins')),
	'', 'the source publishes no such table, even after an ATTACH that no event trigger has reported');
is(query($relay, q(SELECT topic FROM kafka.written_topic WHERE topic ~ 'cards|logins')), '', 'no topic has their rows');
is(query($source, q(SELECT has_table_privilege('reader', 'logins_5', 'SELECT'))),
	'f', "the relay's role can't read an attached table");
query($source, 'DROP TABLE logins_5, logins_6');

# The last command describes each table, which a survey would otherwise do a little later.
foreach my $root (@roots)
{
	query($source, s/@/$root/gr)
	  foreach 'ALTER TABLE @ DETACH PARTITION @_1; CREATE TABLE @_next (LIKE @ INCLUDING ALL)',
	  'ALTER TABLE @ DETACH PARTITION @_2 CONCURRENTLY', 'ALTER TABLE @_34 DETACH PARTITION @_3',
	  'ALTER TABLE @ DETACH PARTITION @_34', 'ALTER TABLE @_34 DETACH PARTITION @_4',
	  map { "ALTER TABLE \@_$_ ALTER id SET STATISTICS 10" } 1 .. 4, 34;
}
my $copied_logins = q(kafka.relay_tables WHERE "table"::text ~ 'logins');

sub keeps_out
{
	my ($who) = @_;

	is(list_tables('kafka.pipeline_tables'),
		'cards_next logins_next outbox outbox_next visits visits_next', "$who sends no detached partition");
	is(list_tables($copied_logins), 'logins_next', "$who copies no former partition of the table that it excludes");
	return;
}

my $held_back = q(kafka.pipeline_table WHERE dropped_at = '0/0');
my $warned    = q(kafka.warnings WHERE kind IN ('not_sent', 'kept_hidden'));
my $held      = 'cards_1 cards_2 cards_3 cards_34 cards_4 outbox_1 outbox_2 outbox_3 outbox_34 outbox_4 '
  . 'visits_1 visits_2 visits_3 visits_34 visits_4';

keeps_out('the relay');
is(list_tables($held_back), $held, 'the pipeline keeps each partition out');
query($relay, q(SELECT kafka.alter_pipeline('xp', '{"expect": "public[.]visits"}')));
is(list_tables($warned), '', 'no detached partition has a warning, even after a change of the options');
is(query($relay, q(SELECT DISTINCT state FROM kafka.check('kafka', 'xp') WHERE item ~ 'table .*cards_\d')),
	'ok', 'check() lists these partitions only as advice');

await_notes($source);
lose_relay($relay, $source);
query($source, 'ALTER TABLE cards DETACH PARTITION cards_5; ALTER TABLE visits_1 RENAME payload TO body');
$relay = new_relay('successor');
start_sending();
keeps_out('its successor');
is(list_tables($held_back), $held =~ s/cards_4\K/ cards_5/r, 'a partition that was detached meanwhile stays out too');
is(list_tables($warned), '', 'the successor warns of no detached partition');
query($relay, "SELECT kafka.add_table('xp', 'visits_$_')") foreach 1 .. 4, 34;
is(query($relay, q(SELECT count(*) FROM kafka.pipeline_columns
	WHERE "table"::text ~ '^visits_\d' AND "column" IN ('payload', 'body') AND sent_as <> 'clear')),
	5, 'they keep the mask of a rule, also under a name that a column got meanwhile');

query($source, 'ALTER TABLE cards_5 RENAME TO in_use');
is(list_tables($warned), 'in_use', 'a partition that gets another name is warned of');
my $hint = query($relay, q(SELECT hint FROM kafka.warnings WHERE "table" = 'in_use'::regclass));
query($relay, $hint =~ /stay out, (.*)\. Otherwise/ ? $1 : die "no statement in: $hint");
is(list_tables($warned), '', "the hint's first statement ends the warning");

query($relay, q(SELECT kafka.add_table('xp', 'cards_1')));
is(scalar(() = consume_until('xp.public.cards_1', 1)), 1, 'add_table() sends such a table');
query($relay, q(SELECT kafka.alter_pipeline('xp', '{"exclude": "public[.](cards.*|outbox_.*|in_use)"}')));
is(list_tables(q(kafka.warning WHERE kind = 'not_sent')), '', 'not even a dismissed warning stays after exclude');

query($source, 'ALTER TABLE logins_1 RENAME TO public_logins; DROP TABLE logins_2');
is(list_tables($copied_logins), 'logins_next', 'a former partition stays out under a new name');
is(query($source, q(SELECT count(*) FROM pg_proc WHERE proname ~ '^excluded_')), 4, "a dropped table's note is gone");
query($source, 'DROP FUNCTION kafka_relay_xp.excluded_' . query($source, q(SELECT 'public_logins'::regclass::oid)));
wait_until { list_tables($copied_logins) eq 'logins_next public_logins' } 'the table whose note was dropped';
prepare_source($relay, $source, q('xp', 'reader', include => 'public\..*', exclude => 'public\.cards.*'));
query($relay, q(CALL kafka.alter_relay('xp', exclude => 'public\.cards.*')));
is(list_tables($copied_logins), 'logins logins_3 logins_34 logins_4 logins_next public_logins',
	'the former partitions come when their root is no longer excluded');

# "exclude" matches the partition's own name until the RENAME. A restore gives the table another OID.
query($source, <<'SQL');
CREATE TABLE cards_6 PARTITION OF cards FOR VALUES IN (6);
ALTER TABLE cards DETACH PARTITION cards_6;
ALTER TABLE cards_6 RENAME TO archive;
SQL
my $copied_archive = q(kafka.relay_tables WHERE "table"::text ~ 'archive');
is(list_tables($copied_archive), '', 'a former partition stays out if the patterns want it only after a RENAME');
unlike(slurp_file($source->logfile), qr/LOG: +kafka_relay_\w+ could not describe/, 'no trigger has failed');

if (is_check_all())
{
	$source = upgrade_source($relay, $source, 'restored', by => \&restore_dump);
	query($source, 'ALTER TABLE archive RENAME TO archive_2');
	is(list_tables($copied_archive), '', '... and when the source is restored from a dump');

	query($source, 'CREATE TABLE cards_7 PARTITION OF cards FOR VALUES IN (7);
		ALTER TABLE cards DETACH PARTITION cards_7; ALTER TABLE cards_7 RENAME TO archive_7');
	release_source($relay);
	$source = restore_dump($source, 'migrated');
	query($source, 'ALTER TABLE archive_2 RENAME TO archive_3; ALTER TABLE archive_7 ADD note text');
	resync_unchanged($relay);
	is(list_tables($copied_archive), '', '... also if a migration comes before resync_relay, and the dump has the triggers');
}

done_testing();
