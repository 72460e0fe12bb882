# The warnings "replaced" and "table_gone" depend on whether a topic has records, and not only on what a session knows.
use strict;
use warnings;

use KafkaRequest ();
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node   = new_node('main');
my @tables = qw(deleted emptied remade kept joins_early joins_late returns);
my $kinds  = q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings);

sub delete_topic
{
	my ($table) = @_;
	my $topic = "vacant.public.$table";

	KafkaRequest::delete_topic(broker(), $topic) == 0 or die "could not delete $topic";
	wait_until { KafkaRequest::partition_error(broker(), $topic, 0) } "the deletion of $topic";
	return;
}

# Returns the WARNINGs of the statements.
sub run
{
	my ($sql) = @_;
	my (undef, undef, $said) = $node->psql('postgres', $sql, on_error_die => 1);

	settle($node, 'vacant');
	return join "\n", $said =~ /WARNING: +(.*)/g, $said =~ /DETAIL: +(The view .*)/g;
}

create_server($node);
query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1);" } @tables);
create_pipeline($node, 'vacant', tables => \@tables, options => { topic_partitions => 1 });
query($node, q(CALL kafka.drop_pipeline('vacant', force => true)));
delete_topic($_) foreach qw(deleted remade joins_early);
create_topic('vacant.public.remade');
is(KafkaRequest::empty_partition(broker(), 'vacant.public.emptied'), 0, 'a topic loses all its records');

like(run(q(CALL kafka.create_pipeline('vacant', 'kafka', tables => '{deleted, emptied, remade, kept}'))),
	qr/\Apipeline "vacant": table public\.emptied gets a topic that has records already.*\n.* for 1 more table:\z/,
	'a pipeline that is created again warns only of the topics whose records consumers may have');
is(query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings)),
	'emptied replaced, kept replaced', '... and so does the view');
is(query($node, 'SELECT topic FROM kafka.kept_keys ORDER BY 1'),
	"vacant.public.emptied\nvacant.public.kept", '... and only their keys are protected');
query($node, q(CALL kafka.repair('vacant'); SELECT kafka.dismiss_warnings('vacant', 'emptied')));

is(run(q(SELECT kafka.add_table('vacant', 'joins_early'))), '', 'a table that joins later gets no warning either');

delete_topic('joins_late');
run(q(SELECT kafka.add_table('vacant', 'joins_late')));
is(query($node, $kinds), '', 'if its topic was deleted since the first start, the worker withdraws the warning');
is(query($node, 'SELECT topic FROM kafka.kept_keys'), '', '... and the protection of keys');

run(q(SELECT kafka.add_table('vacant', 'returns')));
is(query($node, $kinds), 'returns replaced', 'the warning about a topic with records stays');
run(q(SELECT kafka.remove_table('vacant', 'returns')));
run(q(CALL kafka.pause('vacant'); CALL kafka.resume('vacant')));
delete_topic('returns');
run(q(SELECT kafka.add_table('vacant', 'returns')));
unlike(query($node, $kinds), qr/replaced/, 'it goes when the table returns to a topic that was deleted meanwhile');
query($node, q(CALL kafka.repair('vacant', 'returns')));

# The row of the first table is still to be sent when the worker finds the topic empty.
run(q(CREATE TABLE unsent (id int PRIMARY KEY); SELECT kafka.add_table('vacant', 'unsent')));
run(<<'SQL');
CALL kafka.pause('vacant');
INSERT INTO unsent VALUES (1);
SELECT kafka.remove_table('vacant', 'unsent');
DELETE FROM unsent;
SELECT kafka.add_table('vacant', 'unsent');
CALL kafka.resume('vacant');
SQL
is(query($node, $kinds), 'unsent replaced', 'unsent changes keep the warning about an empty topic');

# The daily retention of a partition, beside two tables whose topics have records or will get some
query($node, <<'SQL');
CREATE SCHEMA s; CREATE TABLE s.days (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE s.day_1 PARTITION OF s.days FOR VALUES IN (1); CREATE TABLE s.day_2 PARTITION OF s.days FOR VALUES IN (2);
CREATE TABLE s.pending (id int PRIMARY KEY); INSERT INTO s.days VALUES (1), (2)
SQL
create_pipeline($node, 'retiring', options => { include => 's\..*', resend_history => \1 });
query($node, <<'SQL');
CALL kafka.pause('retiring');
ALTER TABLE s.days DETACH PARTITION s.day_1 CONCURRENTLY;
SELECT kafka.add_table('retiring', 's.day_1');
INSERT INTO s.pending VALUES (1);
DROP TABLE s.day_1, s.pending;
SQL
my $gone = q(SELECT string_agg(split_part(reason, ' ', 2), ' ' ORDER BY reason) FROM kafka.warnings )
  . q(WHERE kind = 'table_gone');
is(query($node, $gone), 's.day_1 s.pending', 'a session warns of each dropped table with rows');
query($node, q(CALL kafka.resume('retiring')));
wait_until { query($node, $gone) !~ /day_1/ } 'the worker to withdraw the warning of the table without records';
is(query($node, $gone), 's.pending', '... but not that of a table whose row was still to be sent');

query($node, 'BEGIN; CREATE TABLE s.brief (id int PRIMARY KEY); INSERT INTO s.brief VALUES (1); COMMIT');
query($node, q(ALTER TABLE s.days DETACH PARTITION s.day_2; SELECT kafka.add_table('retiring', 's.day_2')));
query($node, 'DROP TABLE s.brief');
settle($node, 'retiring');
query($node, 'DROP TABLE s.day_2');
is(query($node, $gone), 's.brief s.day_2 s.pending', 'a partition whose snapshot was sent leaves its warning');

query($node, <<'SQL');
CREATE SCHEMA archive; CREATE TABLE s.day_3 PARTITION OF s.days FOR VALUES IN (3); INSERT INTO s.days VALUES (3);
CREATE TABLE s.late (id int PRIMARY KEY);
CALL kafka.pause('retiring');
ALTER TABLE s.days DETACH PARTITION s.day_3;
INSERT INTO s.late VALUES (1);
ALTER TABLE s.day_3 SET SCHEMA archive; ALTER TABLE s.late SET SCHEMA archive;
CALL kafka.resume('retiring');
SQL
wait_until { query($node, $gone) !~ /day_3/ } 'the worker to withdraw the warning of the archived partition';
is(query($node, $gone), 's.brief s.day_2 s.late s.pending', 'an archived table keeps its warning only with records');

query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE orders_2025 PARTITION OF orders FOR VALUES IN (1); INSERT INTO orders VALUES (1)
SQL
create_pipeline($node, 'retaining', options => { include => 'public\.orders.*', auto_repair => 'all' });
my @steps = map { s/'shop'/'retaining'/gr } read_section('tables', 'Drop old partitions') =~ /^```sql\n(.*?)^```/gms;
foreach my $statement (map { split /(?<=;)\n/ } @steps)
{
	query($node, $statement);
	settle($node, 'retaining');
}
wait_until { query($node, q(SELECT count(*) FROM kafka.warnings WHERE pipeline = 'retaining')) == 0 }
  "the manual's retention to leave no warning";
isnt(KafkaRequest::partition_error(broker(), 'retaining.public.orders_2025', 0), 0, '... and no topic for it');

done_testing();
