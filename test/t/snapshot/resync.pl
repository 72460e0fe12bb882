# What asks for a copy of existing rows: a new pipeline, a table that joins its publication later, kafka.resync(); what ends
# it; and what is seen of it.
use strict;
use warnings;

use JSON::PP ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

# Returns the events of a topic as "op id", in their order; $enough of them.
sub events
{
	my ($topic, $enough) = @_;

	return map { my $value = value($_); $value ? "$value->{op} " . ($value->{after} || $value->{before})->{id} : () } consume_until($topic, $enough);
}

#
# By default existing rows are copied
#
query($node, 'CREATE TABLE a (id int PRIMARY KEY, t text); INSERT INTO a VALUES (1), (2)');
query($node, q(CALL kafka.create_pipeline('re_default', 'kafka', tables => '{a}', options => '{"topic_partitions": 1}')));
settle($node, 're_default');
query($node, 'INSERT INTO a VALUES (3)');
is_deeply([ events('re_default.public.a', 3) ], [ 'r 1', 'r 2', 'c 3' ], 'a new pipeline copies the rows that are there');
my ($row) = consume('re_default.public.a');
is(value($row)->{source}->{snapshot}, 'incremental', 'such an event says that it is of a snapshot');

#
# All envelopes; a column list and a row filter, which publications have from PostgreSQL 15 on
#
if ($node->pg_version >= 15)
{
	query($node, 'CREATE PUBLICATION a_part FOR TABLE a (id) WHERE (id <> 2)');
	create_pipeline($node, 're_plain', publication => 'a_part', options => { snapshot => 'initial', envelope => 'plain', topic_partitions => 1 });
	my @plain = consume_until('re_plain.public.a', 2);
	is_deeply([ map { "$_->{key} $_->{payload} $_->{headers}->{'pg.op'} $_->{headers}->{'pg.last'}" } @plain ],
		[ '{"id":1} {"id":1} r true', '{"id":3} {"id":3} r true' ], 'the copy goes by the column list and the row filter of the publication');
	query($node, q(CALL kafka.drop_pipeline('re_plain', force => true); DROP PUBLICATION a_part));
}

#
# Partitions go to the topic of their root, an outbox to those of its rows
#
query($node, <<'SQL');
CREATE TABLE root (id int PRIMARY KEY, t text) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF root FOR VALUES FROM (0) TO (10);
CREATE TABLE high (t text, gone int, id int NOT NULL);
ALTER TABLE high DROP gone;
ALTER TABLE root ATTACH PARTITION high FOR VALUES FROM (10) TO (20);
INSERT INTO root VALUES (1, 'low'), (11, 'high');
SQL
create_pipeline($node, 're_root', tables => ['root'], options => { snapshot => 'initial', topic_partitions => 1 });
is_deeply([ sort { $a cmp $b } map { value($_)->{after}->{t} } consume_until('re_root.public.root', 2) ], [ 'high', 'low' ],
	'partitions are copied to the topic of their root, whatever the order of their columns is');

#
# A table that joins later is copied by itself, with what an open transaction was writing to it
#
query($node, 'CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1); CREATE PUBLICATION joined FOR TABLE a');
create_pipeline($node, 're_joined', publication => 'joined', options => { snapshot => 'initial', topic_partitions => 1 });
my $writer = $node->background_psql('postgres');
$writer->query_safe('BEGIN; INSERT INTO b VALUES (2)');
query($node, 'ALTER PUBLICATION joined ADD TABLE b');
wait_until { query($node, q(SELECT waits_for FROM kafka.stat_progress_snapshots WHERE "table" = 'b'::regclass)) =~ /transactions older than/ }
'the copy to wait for the open transaction';
$writer->query_safe('INSERT INTO b VALUES (3); COMMIT');
$writer->quit;
settle($node, 're_joined');
query($node, 'INSERT INTO b VALUES (4)');
all_sent($node, 're_joined');
my %seen = map { $_ => 1 } values_of('after.id', consume('re_joined.public.b'));
is_deeply([ sort keys %seen ], [ 1 .. 4 ], 'a table that joins the publication is copied, and nothing written meanwhile is missing');

#
# A table that is created in a publication for all tables has nothing to copy
#
query($node, 'CREATE PUBLICATION everything FOR ALL TABLES');
create_pipeline($node, 're_all', publication => 'everything', options => { snapshot => 'initial', topic_partitions => 1 });
query($node, 'CREATE TABLE born (id int PRIMARY KEY); INSERT INTO born VALUES (1)');
wait_until { query($node, q(SELECT count(*) FROM kafka.snapshot s JOIN kafka.pipeline USING (pipeline_id) WHERE name = 're_all' AND "table" = 'born'::regclass AND finished_at IS NOT NULL)) eq '1' }
'the new table to be noticed';
query($node, 'INSERT INTO born VALUES (2)');
all_sent($node, 're_all');
is_deeply([ events('re_all.public.born', 2) ], [ 'c 1', 'c 2' ], 'a table that was published from its creation on is not copied');

# A partition that is published under its own name stays what it was when it is detached.
sub create_noticed
{
	my ($sql, $table) = @_;

	query($node, $sql);
	wait_until { query($node, qq(SELECT count(*) FROM kafka.snapshot WHERE "table" = '$table'::regclass AND finished_at IS NOT NULL)) eq '1' } "table $table to be noticed";
	return;
}
create_noticed('CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parts FOR VALUES FROM (0) TO (10)', 'part');
query($node, 'INSERT INTO parts VALUES (1); ALTER TABLE parts DETACH PARTITION part');
create_noticed('CREATE TABLE after_part (id int PRIMARY KEY)', 'after_part');
query($node, 'INSERT INTO part VALUES (2)');
all_sent($node, 're_all');
is_deeply([ events('re_all.public.part', 2) ], [ 'c 1', 'c 2' ], 'a partition with a topic of its own is not copied again when it is detached');
query($node, q(CALL kafka.drop_pipeline('re_all', force => true); DROP PUBLICATION everything));

#
# resync
#
query($node, q(SELECT kafka.resync('re_default', 'a')));
settle($node, 're_default');
is_deeply([ events('re_default.public.a', 6) ], [ 'r 1', 'r 2', 'c 3', 'r 1', 'r 2', 'r 3' ], 'resync() copies the rows again');
create_pipeline($node, 're_none', tables => ['a'], options => { snapshot => 'none', topic_partitions => 1 });
query($node, 'INSERT INTO a VALUES (4)');
is_deeply([ events('re_none.public.a', 1) ], ['c 4'], 'with the option "none" existing rows are not copied');
query($node, q(SELECT kafka.resync('re_none')));
settle($node, 're_none');
is_deeply([ events('re_none.public.a', 5) ], [ 'c 4', 'r 1', 'r 2', 'r 3', 'r 4' ], '… until resync() asks for it');
fails_with($node, q(SELECT kafka.resync('re_none', 'b')), qr/table public.b is not part of pipeline "re_none"/, 'resync() of another table is refused');

#
# A copy can be paused and cancelled; DDL that rewrites the table lets it begin again
#
query($node, 'CREATE TABLE big (id int PRIMARY KEY, t text) WITH (fillfactor = 10); INSERT INTO big SELECT i, 1 FROM generate_series(1, 2000) i');
set_failpoint($node, 'snapshot-chunk:wait');
create_pipeline($node, 're_big', tables => ['big'], options => { snapshot => 'initial', topic_partitions => 1 });
wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/) } 'the first chunk';
like(query($node, q(SELECT "table", blocks_done > 0 AND blocks_done < blocks_total, rows > 0 FROM kafka.stat_progress_snapshots WHERE pipeline = 're_big')),
	qr/^big\|t\|t$/, 'the view shows how far the copy is');
query($node, q(ALTER TABLE big ALTER t TYPE int USING t::int + 1));
set_failpoint($node, '');
query($node, q(CALL kafka.pause('re_big')));
query($node, q(CALL kafka.resume('re_big')));
settle($node, 're_big');
my %last;
foreach my $value (map { value($_) } consume('re_big.public.big'))
{
	$last{ $value->{after}->{id} } = $value->{after}->{t};
}
is(scalar(grep { $_ eq '2' } values %last), 2000, 'after ALTER TABLE has rewritten the table its rows have the new values');

query($node, 'TRUNCATE big; INSERT INTO big SELECT i, 3 FROM generate_series(1, 2000) i');

# A later repair of the TRUNCATE would find the topic equal, and so settle the next warning too.
wait_until { query($node, q(SELECT count(*) FROM kafka.warnings WHERE pipeline = 're_big')) eq '0' } 'the repair';
set_failpoint($node, 'snapshot-chunk:wait');
my $log = -s $node->logfile;
query($node, q(SELECT kafka.resync('re_big')));
wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/, $log) } 'the first chunk again';
my (undef, undef, $notice) = $node->psql('postgres', q(SELECT kafka.cancel_snapshot('re_big')));
like($notice, qr/NOTICE:  pipeline "re_big" leaves out the existing rows of table public\.big that it has not copied yet\nDETAIL:  It has read \d+ of \d+ blocks\.\n.*WARNING: .* was cancelled, so its topic may lack rows/,
	'cancel_snapshot() says what it leaves out');
set_failpoint($node, '');
wait_for_state($node, 're_big', 'running');
all_sent($node, 're_big');
is(query($node, q(SELECT count(*) FROM kafka.stat_progress_snapshots)), '0', '… and ends the copy');
my $copied = grep { value($_)->{op} eq 'r' } consume('re_big.public.big');
cmp_ok($copied, '<', 6000, '… before its end');
settle($node, 're_big');
is(query($node, q(SELECT kind FROM kafka.warnings WHERE pipeline = 're_big' AND kind = 'rows_missing')), 'rows_missing',
	'… and no automatic repair takes the cancelled rows up');

#
# An option that changes the records lets an unfinished copy begin again
#
query($node, 'CREATE TABLE priced (id int PRIMARY KEY, amount numeric(5,2)) WITH (fillfactor = 10);
	INSERT INTO priced SELECT i, 1 FROM generate_series(1, 2000) i');
foreach my $case (
	[ re_table    => q(set_table('re_table', 'priced', '{"rename": {"amount": "other"}}')), qr/"other"/ ],
	[ re_decimals => q(alter_pipeline('re_decimals', '{"decimals": "string"}')),            qr/"1\.00"/ ])
{
	my ($name, $call, $new_form) = @$case;

	$log = -s $node->logfile;
	set_failpoint($node, 'snapshot-chunk:wait@2');
	create_pipeline($node, $name, tables => ['priced'],
		options => { snapshot => 'initial', envelope => 'plain', scalars => 'debezium' });
	wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/, $log) } 'the second chunk';
	query($node, "SELECT kafka.$call");
	set_failpoint($node, '');
	settle($node, $name);
	my %latest = map { $_->{key} => $_->{payload} } consume("$name.public.priced");
	is(scalar(grep { /$new_form/ } values %latest), 2000, "after $call each key has the new form");
}

done_testing();
