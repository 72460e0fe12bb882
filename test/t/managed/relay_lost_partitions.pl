# Partitions come and go while a relay is lost. Its successor sends each change to the topic to which the lost relay
# would have sent it, and gives the warning "skipped" only where it can't. Tables that have lost their keys go on too.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
plan skip_all => '"where" needs PostgreSQL 15' if $source->pg_version < 15;

my $relay  = new_relay('relay');
my @roots  = qw(brief dropped dropped_busy filtered outbox passed stored unreported widened);
my %masked = (mask => { payload => 'omit' });
my %tables = (
	outbox   => { route        => 'outbox' },
	filtered => { where        => 'id <> 22' },
	named    => { topic_config => { 'cleanup.policy' => 'delete' } },
	map { $_ => \%masked } qw(brief passed widened));

query($source, <<'SQL' =~ s/@/$_/gr) foreach @roots;
CREATE TABLE @ (id int PRIMARY KEY, aggregatetype text DEFAULT 'lp', aggregateid text DEFAULT 'k', type text,
	payload text DEFAULT 'secret') PARTITION BY RANGE (id);
CREATE TABLE @_1 PARTITION OF @ FOR VALUES FROM (10) TO (20);
CREATE TABLE @_2 PARTITION OF @ FOR VALUES FROM (20) TO (30);
INSERT INTO @ VALUES (10);
SQL
query($source, "CREATE TABLE $_ (id int PRIMARY KEY)") foreach qw(matched named);

sub await_sent { catch_up($relay); settle($relay, 'lp'); return; }

sub start_sending
{
	create_relay($relay, 'lp', $source,
		q(include => 'public\..*', options => '{"store": "public.stored", "confirm": "kafka", "adopt": true}'));

	# An automatic repair would settle the warnings before the test reads them.
	create_pipeline($relay, 'lp', settle => 0,
		options => { include => 'public\..*', auto_repair => 'off', topic_partitions => 1, tables => \%tables });
	return;
}

sub list_ids { return join ' ', map { $_->{op} . $_->{after}{id} } map { value($_) } consume("lp.public.$_[0]"); }

sub list_warned
{
	my ($kind) = @_;

	return query($relay, qq(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text COLLATE "C")
		FROM kafka.warnings WHERE kind = '$kind'));
}

start_sending();
await_sent();
query($source, "ALTER TABLE $_ DROP CONSTRAINT ${_}_pkey") foreach qw(matched named);
await_sent();
like(query($relay, q(SELECT reason FROM kafka.warnings WHERE "table" = 'named'::regclass AND kind = 'no_key')),
	qr/^updates and deletes of table public.named are not sent/, 'a relay claims no failing writes');
await_notes($source);
lose_relay($relay, $source);

query($source, <<'SQL' =~ s/@/$_/gr) foreach qw(outbox passed stored widened);
CREATE TABLE @_3 PARTITION OF @ FOR VALUES FROM (30) TO (40);
INSERT INTO @ VALUES (11);
ALTER TABLE @ DETACH PARTITION @_1;
INSERT INTO @_1 VALUES (12);
INSERT INTO @ VALUES (21);
SQL
query($source, $_) foreach split /\n/, <<'SQL';
ALTER TABLE stored DETACH PARTITION stored_2 CONCURRENTLY
INSERT INTO stored_2 VALUES (22)
ALTER TABLE widened_1 ADD note text
DROP TABLE dropped_1, outbox_3
INSERT INTO dropped_busy VALUES (11); DROP TABLE dropped_busy_1
CREATE TABLE brief_3 PARTITION OF brief DEFAULT; INSERT INTO brief VALUES (31)
ALTER TABLE brief DETACH PARTITION brief_3; INSERT INTO brief_3 VALUES (32)
CREATE TABLE outbox_4 (LIKE outbox INCLUDING ALL); ALTER TABLE outbox ATTACH PARTITION outbox_4 DEFAULT
INSERT INTO outbox VALUES (41)
ALTER TABLE outbox DETACH PARTITION outbox_4
INSERT INTO unreported VALUES (11); INSERT INTO matched VALUES (1); INSERT INTO named VALUES (1)
SQL
migrate_unreported($source, 'ALTER TABLE unreported DETACH PARTITION unreported_1');

# The first successor is lost too, before its stream has reached any of these commands.
$relay = new_relay('first_successor', "transactional_kafka.failpoints = 'relay-change-passed:wait'");
start_sending();
wait_until { query($source, q(SELECT count(*) FROM kafka_relay_lp.message WHERE body::text ~ 'brief_3')) } 'its notes';
lose_relay($relay, $source);
query($source, $_) foreach split /\n/, <<'SQL';
CREATE TABLE passed_4 (LIKE passed); ALTER TABLE passed ATTACH PARTITION passed_4 FOR VALUES FROM (40) TO (50)
CREATE TABLE stored_4 PARTITION OF stored FOR VALUES FROM (40) TO (50)
INSERT INTO passed VALUES (41); INSERT INTO stored VALUES (41)
CREATE TABLE born (id int PRIMARY KEY); INSERT INTO born VALUES (1)
CREATE TABLE reborn (id int PRIMARY KEY); INSERT INTO reborn VALUES (1); ALTER TABLE reborn ADD n int DEFAULT 1
SQL

$relay = new_relay('successor');
start_sending();
await_sent();
wait_until { query($relay, q(SELECT relispartition FROM pg_class WHERE relname = 'unreported_1')) eq 'f' } 'the survey';
query($source, 'INSERT INTO unreported_1 VALUES (12)');
await_sent();

foreach my $root (qw(passed stored))
{
	is(list_ids($root), 'r10 c11 c21 c41', "$root: the root's topic gets each change of its partitions once");
	is(query($relay, "SELECT topic FROM kafka.written_topic WHERE topic ~ '${root}_'"), '',
		"$root: the detached tables get no topic");
}
is(list_ids('born'),     'c1',  'a new table gets no snapshot if the slot has all its rows');
is(list_ids('reborn'),   'c1 r1',  'a new table gets a snapshot if a migration has changed its rows');
is(query($relay, 'TABLE stored_2 ORDER BY id') =~ s/[|].*//gr, "21\n22", 'DETACH CONCURRENTLY is followed too');
is(query($relay, 'SELECT count(*) FROM stored_1'), 3, "the detached table's copy is stored, as its root is");
is(list_ids('unreported'), 'r10 c11', 'the survey finds an unreported DETACH');
is(list_ids('brief'), 'r10 c31', "the root's topic gets the change of a partition that has come and gone");
is(query($relay, q(SELECT "table" FROM kafka.pipeline_tables WHERE "table"::text ~ '_\d$')),
	'', "no former partition joins by the pattern, not even one that no longer fits its root");
query($relay, "SELECT kafka.add_table('lp', '$_')") foreach qw(brief_3 passed_1 widened_1);
await_sent();
like(join('', list_changes("lp.public.$_")), qr/\A(?!.*secret).*aggregateid/, "$_ keeps its root's mask")
  foreach qw(brief_3 passed_1 widened_1);
is(scalar(() = consume('outbox.event.lp')), 4, 'each event of an outbox comes once');
is(query($relay, q(SELECT "table" FROM kafka.pipeline_tables WHERE "table"::text ~ 'outbox_')),
	'', "the outbox's former partitions stay out");
is(list_warned('not_sent'), '', 'they leave no warning');
is(query($relay, q(SELECT topic FROM kafka.written_topic WHERE topic ~ 'outbox_')), '', 'no topic has their rows');
is(list_ids($_), $_ eq 'widened' ? 'r10 c11 c21' : 'r10 c11', "$_: the root's topic gets its former partition's change")
  foreach qw(dropped_busy widened);
is(list_warned('skipped'), '', 'no topic lacks a change');
is(list_warned('partition_removed'), 'brief dropped dropped_busy passed stored unreported widened',
	'a warning tells of the rows that stay in a topic');

is(list_ids('named'),   'c1', 'a table without a key gets its insert');
is(list_ids('matched'), '',   'a compacted topic takes no such record');
is(list_warned('rows_missing'), 'matched', 'a warning tells of that insert');
query($source, "ALTER TABLE $_ ADD PRIMARY KEY (id); UPDATE $_ SET id = id") foreach qw(matched named);
await_sent();
is(list_ids('named'),   'c1 u1', 'the named table gets its updates once it has a key');
is(list_ids('matched'), 'u1',    'the matched table gets its updates once it has a key');

# The relay follows DETACHes before it is lost. A paused pipeline holds the slot, so the outdated notes stay.
sub await_note
{
	my ($table, $kind, $condition) = @_;

	wait_until { query($source, <<"SQL") } "the note on $table";
SELECT count(*) FROM kafka_relay_lp.message, jsonb_extract_path(body, 'note') note
WHERE note \@> '{"is": "$kind", "pipeline": "lp", "name": "public.$table"}' AND NOT body ? 'until' AND $condition
SQL
	return;
}

sub detach
{
	my (@partitions) = @_;

	query($source, 'ALTER TABLE ' . s/_\d//r . " DETACH PARTITION $_") foreach @partitions;
	await_note($_, 'copy', q(NOT note ? 'attached')) foreach @partitions;
	query($relay, "SELECT kafka.add_table('lp', '$_')") foreach grep { !/outbox/ } @partitions;
	await_note($_, 'copy', q(note ? 'root')) foreach grep { !/outbox/ } @partitions;
	return;
}

sub mask_type
{
	my ($table) = @_;

	query($relay, qq(SELECT kafka.set_table('lp', '$table', '{"mask": {"payload": "omit", "aggregatetype": "omit"}}')));
	await_note($table, 'table', q(note::text ~ 'aggregatetype'));

	# Notes that are made while the call commits may have its masks, but not yet its option.
	await_note($table, 'copy', q(NOT note ? 'detached_after'));
	return;
}

# The paused pipeline holds the slot. That must be after the first loss, whose migrations would otherwise come again.
await_notes($source);
create_pipeline($relay, 'lp_paused');
query($relay, $_) foreach q(SELECT kafka.dismiss_warnings('lp')), q(CALL kafka.pause('lp_paused'));
detach(qw(passed_2 brief_2));
await_note($_, 'copy', q(note ? 'root' AND NOT note ? 'unfinished')) foreach qw(passed_2 brief_2);
mask_type('brief_2');
query($source, 'INSERT INTO born VALUES (2)');
wait_until { list_ids('born') eq 'c1 c2' } 'a change after the notes';

# Kafka lacks what follows.
query($relay, q(CALL kafka.pause('lp')));
query($source, "INSERT INTO $_") foreach 'stored VALUES (31)', 'passed VALUES (31), (42)', 'outbox VALUES (22)';
detach(qw(stored_3 passed_3 outbox_2 widened_3 filtered_2));
mask_type('widened_3');
query($source, "INSERT INTO $_")
  foreach 'passed_3 VALUES (32)', 'outbox_2 VALUES (23)', 'widened_3 VALUES (31)', 'filtered_2 VALUES (22)';
lose_relay($relay, $source);

$relay = new_relay('last_successor');
start_sending();
is(query($relay, 'SELECT kafka.relay_list_differences(p) FROM kafka.pipeline p'),
	'had the option "where" for table public.filtered_2', "the user decides on a table that has lost its root's filter");
query($relay, "SELECT kafka.forget_lost_pipeline('$_')") foreach qw(lp lp_paused);
await_sent();
is(list_ids('stored'), 'r10 c11 c21 c41 c31', "a stored root's topic gets the unsent change of a detached partition");
is(list_ids('passed'), 'r10 c11 c21 c41 c31 c42', 'so does the topic of a root that is not stored');
is(scalar(() = consume('outbox.event.lp')), 5, 'an outbox gets the unsent event of a detached partition');
is(list_ids('passed_2'), 'r21', "a detached table's finished snapshot is not sent again");
is(list_warned('replaced'), '', "the records in a detached table's topic count as its own");
is(list_ids('stored_3'), 'r31', "a detached table's unfinished snapshot is sent");
like(join('', list_changes('lp.public.passed_3')), qr/\A(?!.*secret).*aggregateid/, "passed_3 keeps its root's mask");
like(join('', list_changes('lp.public.widened_3')), qr/\A(?!.*aggregatetype).*aggregateid/,
	'a detached table keeps a mask of its own');
like(list_ids('filtered_2'), qr/22/, "a table that was added without its root's filter stays without it");
is(list_warned('skipped'), 'filtered widened',
	'the root of such a table gets "skipped", unless Kafka has passed the DETACH');

query($source, 'INSERT INTO passed_2 VALUES (22); INSERT INTO outbox_2 VALUES (24)');
await_sent();
is(list_ids('passed_2'), 'r21 c22', 'the successor goes on sending a partition that was added after its DETACH');
is(query($relay, q(SELECT topic FROM kafka.written_topic WHERE topic ~ 'outbox_')), '', 'it sends no other partition');

done_testing();
