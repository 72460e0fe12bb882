# What the option auto_repair does about each kind of warning, and which keys it leaves alone.
use strict;
use warnings;

use AutoRepair;
use Hints qw(follow_hint);
use KafkaRequest ();
use Test::More;
use TransactionalKafka;
use Verify qw(verification);

my $node = new_node('main', "client_min_messages = error\n");

sub create_tables
{
	my @names = @_;

	query($node, join '', map { <<"SQL" } @names);
CREATE TABLE $_ (id int PRIMARY KEY, v text); INSERT INTO $_ VALUES (1, 'one'), (2, 'two');
SQL
	return;
}

sub count_deletes
{
	my ($table) = @_;
	return scalar grep { !defined $_->{payload} } consume("auto.public.$table");
}

create_server($node);
create_tables(qw(filled rekeyed moved masked emptied swapped));
query($node, <<'SQL');
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2);
INSERT INTO parts VALUES (1), (2);
CREATE SCHEMA aside;
SQL
# Without the rule, the mask would hide column v of later tables.
create_pipeline($node, 'auto', options => {
	include => 'public[.].*', auto_repair => 'rows', resend_history => \1, topic_partitions => 1,
	column_rules => [ { pattern => '.*[.]v', mask => 'none' } ],
	tables => { masked => { mask => { v => 'omit' } } } });

#
# rows
#
KafkaRequest::empty_partition(broker(), 'auto.public.filled') == 0 or die 'the records stay';
query($node, <<'SQL');
BEGIN;
ALTER TABLE filled ADD n int DEFAULT 7;
ALTER TABLE rekeyed RENAME id TO nr;
ALTER TABLE moved RENAME TO renamed;
ALTER TABLE masked ADD v_text text DEFAULT 'secret';
TRUNCATE emptied;
COMMIT;
SQL
my $only_rows = 'stale keys stay, because the option auto_repair is "rows"';
warnings_become($node, <<"END", '"rows" settles the warnings about rows and values, and says why others stay');
emptied truncated: $only_rows
masked column_added: the table is skipped while it has the warning unmasked_copy
masked unmasked_copy
rekeyed key_changed: $only_rows
END
is_mirrored($node, 'auto.public.filled', 'TABLE filled', 'rows whose records had expired have their new column');
is_mirrored($node, 'auto.public.renamed', 'TABLE renamed', 'a renamed table is in its new topic');
is(verification($node, 'auto', 'rekeyed'), 'different: 2 matching, 2 stale, 2 repaired', 'rows have their new keys');
is(query($node, q(SELECT string_agg("table"::text, ' ' ORDER BY topic) FROM kafka.verifications WHERE automatic)),
	'filled rekeyed renamed', 'the view tells which tables were repaired');

query($node, <<'SQL');
BEGIN;
SELECT kafka.set_table('auto', 'masked', '{"mask": {"v": "omit", "v_text": {"replace": "*"}}}');
SELECT kafka.dismiss_warnings('auto', 'masked', 'unmasked_copy');
COMMIT;
SELECT kafka.dismiss_warnings('auto', 'masked', 'late_mask');
SQL
becomes($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'masked'::regclass), '', 'a copy has got its mask');
is_mirrored($node, 'auto.public.masked', q(SELECT id, '*' AS v_text FROM masked), '... so its table is repaired');
is(scalar(grep { $_->{payload} =~ /secret/ } consume('auto.public.masked')), 0, '... and never in clear');

#
# all
#
query($node, <<'SQL');
BEGIN;
DROP TABLE parts_1;
SELECT kafka.dismiss_warnings('auto', 'parts');
COMMIT;
TRUNCATE parts_2;

BEGIN;
CREATE TABLE aside.swapped (id int PRIMARY KEY, v text);
INSERT INTO aside.swapped VALUES (2, 'new');
ALTER TABLE swapped RENAME TO archived;
ALTER INDEX swapped_pkey RENAME TO archived_pkey;
ALTER TABLE aside.swapped SET SCHEMA public;
COMMIT;

DELETE FROM renamed WHERE id = 1;
ALTER TABLE renamed RENAME TO moved;
SELECT kafka.alter_pipeline('auto', '{"auto_repair": "all"}');
SQL
my $only_copy = q(stale keys stay, because the topic may have their only copy, and the table's option auto_delete);
warnings_become($node, <<"END", '"all" settles those about keys, but not after archiving or a new key');
parts truncated: $only_copy lacks "partition_removed"
rekeyed key_changed: stale keys stay, because they may be the old keys of rows that have got new ones
swapped replaced: $only_copy lacks "replaced"
END
query($node, q(CALL kafka.repair('auto', 'rekeyed', delete_stale => true)));
is_mirrored($node, "auto.public.$_", "TABLE $_", "table $_ equals its topic") foreach qw(emptied rekeyed moved);
is(count_deletes('parts') + count_deletes('swapped'), 0, 'the other topics keep their keys');

query($node, <<'SQL');
BEGIN;
SELECT kafka.set_table('auto', 'parts', '{"auto_delete": ["partition_removed"]}');
SELECT kafka.set_table('auto', 'swapped', '{"auto_delete": ["replaced"]}');
COMMIT;
SQL
warnings_become($node, '', 'the option auto_delete lets them go');
is_mirrored($node, "auto.public.$_", "TABLE $_", "table $_ equals its topic") foreach qw(parts swapped);
is(query($node, 'SELECT count(*) FROM kafka.kept_keys'), 0, '... and then no topic has an only copy');

subtest 'keys stay that no warning has told of' => sub {
	query($node, <<"SQL") foreach qw(archive unlogged);
CREATE TABLE $_ (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE ${_}_1 PARTITION OF $_ FOR VALUES IN (1);
CREATE TABLE ${_}_2 PARTITION OF $_ FOR VALUES IN (2);
INSERT INTO $_ VALUES (1), (2);
SQL
	create_tables('undeleted');
	my $operations = q(SELECT kafka.set_table('auto', t, '{"operations": %s}') FROM unnest('{archive,undeleted}'::regclass[]) t);
	query($node, sprintf $operations, '["insert", "update"]');
	settle($node, 'auto');
	query($node, <<'SQL');
DROP TABLE archive_1;
BEGIN; ALTER TABLE unlogged_1 SET UNLOGGED; DROP TABLE unlogged_1; COMMIT;
BEGIN; ALTER TABLE undeleted RENAME TO former; CREATE TABLE undeleted (id int PRIMARY KEY, v text); COMMIT;
SQL
	query($node, sprintf $operations, 'null');
	warnings_become($node, <<"END", 'after drops and a swap while no deletes were sent, and of an unlogged partition');
archive redefined: $only_copy lacks "partition_removed"
undeleted redefined: $only_copy lacks "replaced"
unlogged unlogged: $only_copy lacks "partition_removed"
END
	is(count_deletes($_), 0, "... $_ gets no delete") foreach qw(archive undeleted unlogged);

	like(query($node, <<'SQL'), qr/^CALL kafka.repair\('auto', 'public.archive_2026'\)/, 'a hint follows a new name');
BEGIN; ALTER TABLE archive ADD n int DEFAULT 1; ALTER TABLE archive RENAME TO archive_2026;
SELECT hint FROM kafka.warnings WHERE kind = 'column_added'; COMMIT
SQL
	query($node, q(DROP TABLE archive_2026, undeleted, unlogged));
	query($node, q(SELECT kafka.dismiss_warnings('auto')));
};

subtest 'keys stay of partitions and children that were dropped while they were not sent' => sub {
	my @partitioned = qw(readded renamed_back successor);
	my @parents = qw(disowned forgotten);
	my $set = q(SELECT kafka.%s_table('auto', 'aside.%s', '{"auto_delete": ["replaced"]%s}'););
	my $create = sub { return <<"SQL" };
CREATE TABLE aside.$_[0] (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE aside.$_[0]_1 PARTITION OF aside.$_[0] FOR VALUES IN (1);
CREATE TABLE aside.$_[0]_2 PARTITION OF aside.$_[0] FOR VALUES IN (2);
SQL

	query($node, $create->($_) . "INSERT INTO aside.$_ VALUES (1), (2);" . sprintf $set, 'add', $_, '')
	  foreach @partitioned;
	query($node, <<"SQL" . sprintf $set, 'add', $_, ', "children": true') foreach @parents;
CREATE TABLE aside.$_ (id int PRIMARY KEY);
CREATE TABLE aside.${_}_1 (PRIMARY KEY (id)) INHERITS (aside.$_);
INSERT INTO aside.${_}_1 VALUES (1);
SQL
	settle($node, 'auto');
	query($node, <<'SQL' . $create->('successor') . join '', map { sprintf $set, 'add', $_, '' } qw(readded forgotten));
SELECT kafka.set_table('auto', 'aside.disowned', '{"children": false}');
DROP TABLE aside.disowned_1;

SELECT kafka.remove_table('auto', 'aside.readded'), kafka.remove_table('auto', 'aside.forgotten');
DROP TABLE aside.readded_1, aside.forgotten_1;
ANALYZE aside.forgotten;

ALTER TABLE aside.renamed_back RENAME TO away;
DROP TABLE aside.renamed_back_1;
ALTER TABLE aside.away RENAME TO renamed_back;

DROP TABLE aside.successor;
SQL
	becomes($node, <<'SQL', join("\n", map { "aside.$_" } qw(disowned forgotten readded renamed_back)), 'they are left');
SELECT DISTINCT "table"::text COLLATE "C" FROM kafka.warnings WHERE auto_repair LIKE '%lacks "partition_removed"'
ORDER BY 1
SQL
	becomes($node, q(SELECT kind FROM kafka.warnings WHERE "table" = 'aside.successor'::regclass), '',
		'a partitioned table that replaces another one needs only "replaced"');
	is_mirrored($node, 'auto.aside.successor', 'TABLE aside.successor', '... to have its keys deleted');
	is(scalar(grep { !defined $_->{payload} } consume("auto.aside.$_")), 0, "$_ gets no delete")
	  foreach qw(readded renamed_back), @parents;

	query($node, 'DROP TABLE ' . join ', ', map { "aside.$_" } @partitioned, @parents);
	my $gone = q(FROM kafka.warnings WHERE kind = 'table_gone' ORDER BY reason);
	my ($first, @others) = split /\n/, query($node, "SELECT reason $gone");
	follow_hint($node, query($node, "SELECT hint $gone LIMIT 1"), [qr/dismiss_warnings/]);
	cmp_ok(scalar @others, '>', 0, 'several tables are gone');
	is(query($node, "SELECT reason $gone"), join("\n", @others), '... and a hint dismisses only its own warning');
	query($node, q(SELECT kafka.dismiss_warnings('auto')));
};

subtest 'keys stay of a partition that was dropped while ALTER PUBLICATION had taken its table out' => sub {
	query($node, <<'SQL');
CREATE TABLE aside.listed (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE aside.listed_1 PARTITION OF aside.listed FOR VALUES IN (1);
CREATE TABLE aside.listed_2 PARTITION OF aside.listed FOR VALUES IN (2);
INSERT INTO aside.listed VALUES (1), (2);
CREATE PUBLICATION listing FOR TABLE aside.listed WITH (publish_via_partition_root);
SQL
	create_pipeline($node, 'listing', publication => 'listing', options => {
		topic_partitions => 1, tables => { 'aside.listed' => { auto_delete => ['replaced'] } } });
	settle($node, 'listing');
	query($node, <<'SQL');
BEGIN;
ALTER PUBLICATION listing DROP TABLE aside.listed;
DROP TABLE aside.listed_1;
ALTER PUBLICATION listing ADD TABLE aside.listed;
COMMIT;
SELECT kafka.dismiss_warnings('listing');
TRUNCATE aside.listed;
SQL
	warnings_become($node, qq(aside.listed truncated: $only_copy lacks "partition_removed"), 'a TRUNCATE is left');
	is(scalar(grep { !defined $_->{payload} } consume('listing.aside.listed')), 0, '... without a delete');
	query($node, q(CALL kafka.drop_pipeline('listing', force => true)));
};

subtest 'keys stay after skip() has left out the changes of a table' => sub {
	create_topic('skips.aside_clashing');
	
	# Without a snapshot the table can't wait for its topic.
	create_pipeline($node, 'skips', options => { include => 'aside[.]clashing', snapshot => 'none' });
	query($node, 'BEGIN; CREATE TABLE aside.clashing (id int PRIMARY KEY); INSERT INTO aside.clashing VALUES (1); COMMIT');
	is_stopped($node, 'skips', 'failed', 'aside_clashing');
	KafkaRequest::delete_topic(broker(), 'skips.aside_clashing') == 0 or die 'the topic stays';
	query($node, q(CALL kafka.skip('skips'); INSERT INTO aside.clashing VALUES (2)));
	settle($node, 'skips');
	query($node, q(BEGIN; SELECT kafka.dismiss_warnings('skips'); TRUNCATE aside.clashing; COMMIT));
	warnings_become($node, qr/\Aaside.clashing truncated: stale keys stay, .* skipped transactions\z/,
		'a TRUNCATE is left');
	is(scalar(grep { !defined $_->{payload} } consume('skips.aside.clashing')), 0, '... without a delete');
	query($node, q(CALL kafka.drop_pipeline('skips', force => true)));
};

subtest 'no warning is left of a table that is gone' => sub {
	create_tables('twice');
	settle($node, 'auto');
	query($node, <<'SQL');
BEGIN;
ALTER TABLE twice RENAME id TO nr;
DROP TABLE twice;
CREATE TABLE twice (id int PRIMARY KEY, v text);
INSERT INTO twice VALUES (1), (2);
COMMIT;
INSERT INTO parts VALUES (2);
SQL
	settle($node, 'auto');
	query($node, 'BEGIN; ALTER TABLE parts DETACH PARTITION parts_2; DROP TABLE parts_2; COMMIT');
	becomes($node, 'SELECT kind FROM kafka.warnings', '', 'neither of a predecessor nor of a detached partition');
};

subtest 'keys stay that a topic had before the first record of the pipeline' => sub {
	my @used = qw(prefilled unwritten);

	query($node, "CREATE TABLE aside.$_ (id int PRIMARY KEY)") foreach @used, 'aborted';
	my %topics = map { ("aside.$_" => { topic => "used.$_" }) } @used;
	create_pipeline($node, 'other', tables => [ sort keys %topics ],
		options => { topic_partitions => 3, source_name => 'auto', tables => \%topics });
	query($node, "INSERT INTO aside.$_ SELECT generate_series(1, 9)") foreach @used;
	settle($node, 'other');
	query($node, q(CALL kafka.drop_pipeline('other', force => true)));
	query($node, q(DELETE FROM kafka.written_topic WHERE topic LIKE 'used.%'));
	my $no_rows = $node->pg_version >= 15 ? '"where": "id > 9"' : '"operations": ["update", "delete"]';
	query($node, <<"SQL");
DELETE FROM aside.prefilled WHERE id > 5;
SELECT kafka.add_table('auto', 'aside.prefilled', '{"topic": "used.prefilled"}');
SELECT kafka.add_table('auto', 'aside.unwritten', '{"topic": "used.unwritten", $no_rows}');
SELECT kafka.dismiss_warnings('auto');
SQL
	settle($node, 'auto');
	query($node, 'TRUNCATE aside.prefilled, aside.unwritten');
	becomes($node, <<'SQL', 0, 'the repairs of two truncated tables end');
SELECT count(*) FROM kafka.warnings WHERE auto_repair IS NULL OR retry_at IS NOT NULL
SQL
	is_mirrored($node, 'used.prefilled', 'SELECT generate_series(6, 9) AS id', '... which delete only our own keys');
	is_mirrored($node, 'used.unwritten', 'SELECT generate_series(1, 9) AS id', '... and none if we have sent nothing');
	query($node, q(DROP TABLE aside.prefilled, aside.unwritten));
	query($node, q(SELECT kafka.dismiss_warnings('auto')));

	query($node, q(SELECT kafka.add_table('auto', 'aside.aborted')));
	settle($node, 'auto');
	set_failpoint($node, 'after-flush:error');
	query($node, 'INSERT INTO aside.aborted VALUES (1)');
	wait_until { logged($node, qr/fail-point "after-flush"/) } 'the first record of a topic to be aborted';
	set_failpoint($node, '');
	settle($node, 'auto');
	is(query($node, q(SELECT first_offsets IS NULL FROM kafka.written_topic WHERE topic = 'auto.aside.aborted')), 't',
		'aborted records are no keys from before the pipeline');
	query($node, 'TRUNCATE aside.aborted');
	warnings_become($node, '', '... so the topic is repaired');
	is(scalar(grep { !defined $_->{payload} } consume('auto.aside.aborted')), 1, '... by a delete');
	query($node, q(SELECT kafka.remove_table('auto', 'aside.aborted'), kafka.dismiss_warnings('auto')));
};

# Sinks keep the record with the highest position, and a transaction that is older than the keys may be open.
my $open = $node->background_psql('postgres');
$open->query_safe(q(BEGIN; INSERT INTO filled VALUES (3)));
query($node, 'INSERT INTO emptied VALUES (3); TRUNCATE emptied');
warnings_become($node, '', 'an open transaction does not hold up deletes');
my @events = grep { $_ } map { value($_) } grep { $_->{key} eq '{"id":3}' } consume('auto.public.emptied');
is(join(' ', map { $_->{op} } @events), 'c d', '... so the key is deleted');
cmp_ok($events[1]{source}{lsn}, '>', $events[0]{source}{lsn}, '... at a position after its insert');
$open->quit;

#
# accept_position()
#
sub accept_lost_slot
{
	$node->psql('postgres', q(CALL kafka.resume('auto')), stderr => \my $errors);
	wait_for_state($node, 'auto', 'slot_lost');
	return query($node, q(CALL kafka.accept_position('auto', pg_current_wal_flush_lsn())));
}

create_tables(qw(absent removed gapped));
query($node, <<'SQL');
CREATE TABLE shelved (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE shelved_1 PARTITION OF shelved FOR VALUES IN (1);
INSERT INTO shelved VALUES (1);
SQL
settle($node, 'auto');
query($node, <<'SQL');
CALL kafka.pause('auto');
DELETE FROM gapped WHERE id = 1;
DROP TABLE shelved_1;
SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines;
SQL
accept_lost_slot();
becomes($node, <<'SQL', 'shelved|t', 'a lost slot in the same history leaves only the keys of a dropped partition');
SELECT "table", auto_repair LIKE '%lacks "partition_removed"' FROM kafka.warnings
WHERE kind = 'skipped' AND "table"::text IN ('gapped', 'shelved')
SQL
is(count_deletes('gapped') . count_deletes('shelved'), '10', '... so a row of the gap gets its delete');
becomes($node, 'SELECT count(*) FROM kafka.warnings WHERE auto_repair IS NULL OR retry_at IS NOT NULL', 0,
	'the repairs end');
query($node, q(SELECT kafka.dismiss_warnings('auto')));

# Without its progress record, nothing proves that Kafka has this server's history.
query($node, <<'SQL');
SELECT kafka.alter_pipeline('auto', '{"include": "public[.](swapped|absent)"}');
ALTER TABLE absent RENAME TO away;
CALL kafka.pause('auto');
DELETE FROM away WHERE id = 1;
DELETE FROM removed WHERE id = 1;
DELETE FROM swapped;
INSERT INTO swapped VALUES (3, 'skipped');
SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines;
SQL
KafkaRequest::delete_topic(broker(), pipeline_field($node, 'auto', 'progress_topic')) == 0 or die 'the topic stays';
accept_lost_slot();
warnings_become($node, qr/\Aswapped skipped: stale keys stay, .* skipped transactions\z/,
	'after accept_position() not even auto_delete lets keys go');
is(verification($node, 'auto', 'swapped'), 'different: 1 matching, 1 stale, 1 repaired', '... but rows are sent');

query($node, <<'SQL');
SELECT kafka.dismiss_warnings('auto');
ALTER TABLE away RENAME TO absent;
SELECT kafka.add_table('auto', 'removed', '{"auto_delete": ["replaced"]}');
SQL
my $history = qr/replaced: stale keys stay, .* skipped transactions/;
warnings_become($node, qr/\Aabsent $history\nremoved $history\z/, 'nor do those of tables that were not sent then');
is(count_deletes($_), 0, "... so $_ gets no delete") foreach qw(absent removed);

$node->stop;
done_testing();
