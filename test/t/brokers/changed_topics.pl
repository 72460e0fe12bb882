# Somebody gives a topic more partitions, or makes it compacted. The pipeline notices that while it is idle, and also
# if it was not running then. It warns of the tables that this concerns, and the hints work.
use strict;
use warnings;

use KafkaRequest;
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my @tables = qw(grown keyless appended toasted narrow whole);

create_server($node);
query($node, <<'SQL');
CREATE TABLE grown (id int PRIMARY KEY);
CREATE TABLE keyless (id int);
CREATE TABLE appended (id int PRIMARY KEY);
CREATE TABLE toasted (id int PRIMARY KEY, n int, body text);
CREATE TABLE narrow (LIKE toasted INCLUDING ALL);
CREATE TABLE whole (LIKE toasted INCLUDING ALL);
ALTER TABLE keyless REPLICA IDENTITY FULL;
ALTER TABLE whole REPLICA IDENTITY FULL;
INSERT INTO grown SELECT generate_series(1, 30);
INSERT INTO keyless VALUES (1);
INSERT INTO appended VALUES (1);
INSERT INTO toasted SELECT 1, 0, string_agg(md5(i::text), '') FROM generate_series(1, 300) i;
INSERT INTO whole TABLE toasted;
INSERT INTO narrow VALUES (1, 0, 'short');
SQL
create_pipeline($node, 'ct', tables => \@tables, options => {
	topic_partitions => 2, compact_topics => \0,
	tables => { appended => { operations => ['insert'] }, keyless => { ignore_warnings => ['no_key'] } } });

sub add_partitions
{
	my ($n, @names) = @_;

	foreach my $topic (map { "ct.public.$_" } @names)
	{
		KafkaRequest::add_partitions(broker(), $topic, $n) == 0 or die "$topic gets no $n partitions";
		wait_until { KafkaRequest::partition_error(broker(), $topic, $n - 1) == 0 } "$n partitions of $topic";
	}
	return;
}

sub set_policy
{
	my ($policy, @names) = @_;

	foreach my $topic (map { "ct.public.$_" } @names)
	{
		KafkaRequest::alter_topic(broker(), $topic, 'cleanup.policy' => $policy) == 0 or die "$topic is not altered";
	}
	return;
}

sub await_stored
{
	my ($condition, $n) = @_;
	my $count = "SELECT count(*) FROM kafka.written_topic WHERE topic LIKE 'ct.public.%' AND $condition";

	return wait_until { query($node, $count) == $n } "$n topics with $condition";
}

sub shown
{
	return query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings));
}

sub follow_hints
{
	my ($table) = @_;
	my $hints = query($node, qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass));

	query($node, $_) foreach $hints =~ /^((?:CALL|SELECT) kafka\.\w+\(.*?\))/mg;
	settle($node, 'ct');
	return;
}

sub last_body
{
	return value((consume('ct.public.toasted'))[-1])->{after}{body};
}

my $body = query($node, 'SELECT body FROM toasted');

#
# While the pipeline is idle
#
query($node, q(SELECT kafka.alter_pipeline('ct', '{"toast": "placeholder"}')));
settle($node, 'ct');
query($node, 'UPDATE toasted SET n = 1');
all_sent($node, 'ct');
is(last_body(), '__debezium_unavailable_value', 'the topic has a placeholder from the time of another option');
query($node, q(SELECT kafka.alter_pipeline('ct', '{"toast": null}')));
settle($node, 'ct');

add_partitions(4, qw(grown keyless appended));
set_policy('compact,delete', qw(toasted narrow whole));
await_stored('(partitions = 4 OR compacted)', 6);
is(shown(), 'grown redefined, toasted value_missing', 'only the tables that the changes concern get a warning');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'redefined')),
	qr/^topic "ct.public.grown" has 4 partitions instead of 2, /, 'the reason tells what has changed');

query($node, 'DELETE FROM grown WHERE id <= 20');
all_sent($node, 'ct');
ok((grep { $_->{partition} >= 2 } consume('ct.public.grown')), 'the next checkpoint uses the new partitions');
is(verify($node, 'ct', 'toasted'), 'different: 1 different', 'the earlier record with the TOASTed value does not count');
is(shown(), 'grown redefined, toasted value_missing', '... and settles nothing, since compaction will remove it');
my $repair = q(CALL kafka.repair('ct', 'grown', delete_stale => true));
query($node, $repair);
follow_hints('toasted');
is(shown(), 'grown redefined', 'repairs settle the warnings, but not while rows are in their old partitions');
is(query($node, q(SELECT result, matching, deleted > 0 FROM kafka.verifications WHERE "table" = 'grown'::regclass)),
	'equal|10|t', '... the keys that the deletes have missed are gone');
is(last_body(), $body, '... and the last record of the row has its TOASTed value');
query($node, 'UPDATE toasted SET n = 2');
all_sent($node, 'ct');
is(last_body(), $body, 'so has the record of a later update');

query($node, 'DELETE FROM grown');
query($node, $repair);
is(shown(), '', 'the warning is settled when those rows are gone');
query($node, 'INSERT INTO grown SELECT generate_series(1, 30)');
all_sent($node, 'ct');

set_policy('delete', 'toasted');
await_stored('compacted', 2);
is(shown(), '', 'the end of compaction does no harm to a topic whose records expired already');

#
# While the server is down
#
query($node, q(CALL kafka.pause('ct')));
query($node, 'UPDATE toasted SET n = 3; DELETE FROM grown');
$node->stop;
add_partitions(7, 'grown');
set_policy('compact', 'toasted');
$node->start;
query($node, q(CALL kafka.resume('ct')));
await_stored('compacted', 3);
is(shown(), 'grown redefined, toasted value_missing', 'a start notices changes, also for an emptied table');

query($node, q(SELECT kafka.dismiss_warnings('ct')));
query($node, "CALL kafka.$_('ct')") foreach qw(pause resume);
settle($node, 'ct');
is(shown(), '', 'a further start does not repeat them');

query($node, 'INSERT INTO grown SELECT generate_series(31, 60)');
all_sent($node, 'ct');
query($node, q(CALL kafka.pause('ct')));
add_partitions(8, 'grown');
query($node, q(CALL kafka.resume('ct')));
settle($node, 'ct');
query($node, query($node, q(SELECT substring(hint FROM '^CALL kafka.rebuild[(].*?[)]') FROM kafka.warnings)));
settle($node, 'ct');
is(verify($node, 'ct', 'grown') . shown(), 'equal: 30 matching', 'the rebuild of the hint settles the warning');

done_testing();
