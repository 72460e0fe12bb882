# Rows whose partition by the option partition_by changes: the warning, verify(), repair() and auto_repair.
use strict;
use warnings;

use AutoRepair qw(warnings_become);
use KafkaRequest ();
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify repair warning_kinds);

my $topic = 'moved_rows.public.t';
my $node = new_node('main', "client_min_messages = error\n");
create_server($node, options => { 'topic.metadata.refresh.interval.ms' => 1000 });
query($node, <<'SQL');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk');
CREATE TABLE t (id int PRIMARY KEY, customer int, v int);
ALTER TABLE t REPLICA IDENTITY FULL;
INSERT INTO t SELECT n, n % 8 FROM generate_series(1, 24) n;
SQL
create_pipeline($node, 'moved_rows', tables => ['t'], options => { auto_repair => 'off', topic_partitions => 3 });

sub set_table { return query($node, "SELECT kafka.set_table('moved_rows', 't', '$_[0]')"); }

# Returns the records that a consumer is left with that keeps its state by partition.
sub kept
{
	my %latest = map { ("$_->{partition} $_->{key}" => $_) } consume($topic);

	return grep { defined $_->{payload} } values %latest;
}

# Checks that this consumer has each row once, and that all records of a customer are in one partition.
sub is_in_place
{
	my ($name) = @_;
	my @kept = kept();
	my %places = map { (value($_)->{after}{customer} . " $_->{partition}" => 1) } @kept;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join(',', sort { $a <=> $b } values_of('after.id', @kept)) . '|' . keys %places,
		query($node, q(SELECT string_agg(id::text, ',' ORDER BY id), count(DISTINCT customer) FROM t)), $name);
}

# Returns the reasons of the warning "redefined" that these statements would give.
sub would_warn
{
	my ($sql) = @_;
	my ($messages, $output);

	$node->psql('postgres', "BEGIN; $sql; SELECT reason FROM kafka.warnings WHERE kind = 'redefined'; ROLLBACK",
		stdout => \$output, stderr => \$messages, on_error_die => 1);
	return $output =~ /other partitions/ ? 1 : 0;
}

#
# The option comes to a topic that has records.
#
my %former = map { ($_->{key} => $_->{partition}) } kept();
set_table('{"partition_by": ["customer"]}');
like(query($node, 'SELECT kind, reason FROM kafka.warnings'), qr/^redefined\|.* sent to other partitions from now on/,
	'the new option gives a warning');
my $found = verify($node, 'moved_rows', 't');
query($node, query($node, q{SELECT substring(hint FROM 'CALL .*?[)]') FROM kafka.warnings}));
is_in_place('... whose hint moves the rows');
my $moved = grep { $former{ $_->{key} } != $_->{partition} } kept();
is($found, sprintf('different: %d matching, %d missing, %d stale', 24 - $moved, $moved, $moved),
	'... which were missing in one partition, and stale in another');
is(warning_kinds($node, 't'), '', '... and settles it');

#
# Rows that move back and forth, and a key that turns up in another partition
#
query($node, 'UPDATE t SET customer = (customer + 1) % 8; UPDATE t SET customer = (customer + 7) % 8 WHERE id <= 8');
is(verify($node, 'moved_rows', 't'), 'equal: 24 matching', 'rows that have moved are no difference');
is_in_place('... for a consumer either');
my ($record) = grep { $_->{key} eq '{"id":1}' } kept();
plant($topic, { key => $record->{key}, value => $record->{payload}, partition => ($record->{partition} + 1) % 3 });
is(repair($node, 'moved_rows', 't'), 'different: 24 matching, 1 stale', 'a copy of a row in another partition is stale');
is(repair($node, 'moved_rows', 't', delete_stale => 1), 'equal: 24 matching, 1 deleted', '... and is deleted');
is_in_place('... there, and not in the partition of the row');

#
# What moves rows, and what doesn't
#
foreach my $case (
	[ 1, q(SELECT kafka.set_table('moved_rows', 't', '{"partition_by": null}')) ],
	[ 1, q(SELECT kafka.set_table('moved_rows', 't', '{"partition_by": ["v"]}')) ],
	[ 1, q(SELECT kafka.set_table('moved_rows', 't', '{"mask": {"customer": "hash"}}')) ],
	[ 0, q(SELECT kafka.set_table('moved_rows', 't', '{"mask": {"v": "hash"}, "partition_by": "customer"}')) ],
	[ 0, q(SELECT kafka.alter_pipeline('moved_rows', '{"envelope": "plain"}')) ],
	[ 0, 'ALTER TABLE t ALTER customer TYPE bigint' ],
	[ 1, 'ALTER TABLE t ALTER customer TYPE int USING customer + 1' ],
	[ 1, 'ALTER TABLE t DROP customer, ADD customer int' ])
{
	is(would_warn($case->[1]), $case->[0], ($case->[0] ? 'a warning: ' : 'no warning: ') . $case->[1]);
}

#
# auto_repair, after a new mask and after more partitions
#
sub is_moved_in_two_steps
{
	my ($cause) = @_;

	warnings_become($node, qr/\At redefined: stale keys stay, because they may be the old keys[^.]*\z/,
		"auto_repair leaves the warning of $cause");
	like(verify($node, 'moved_rows', 't'), qr/\Adifferent: 24 matching, \d+ stale\z/,
		'... because it sends the rows, and deletes no key');
	repair($node, 'moved_rows', 't', delete_stale => 1);
	is(warning_kinds($node, 't'), '', "... which the user's repair does");
	is_in_place('... so the rows have moved');
	return;
}

query($node, q(SELECT kafka.alter_pipeline('moved_rows', '{"auto_repair": "all"}')));
set_table('{"mask": {"customer": "hash"}}');
query($node, q(SELECT kafka.dismiss_warnings('moved_rows', kind => 'late_mask')));
is_moved_in_two_steps('a new mask');

KafkaRequest::add_partitions(broker(), $topic, 5) == 0 or die 'no partitions were added';
wait_until { query($node, "SELECT partitions FROM kafka.written_topic WHERE topic = '$topic'") == 5 } 'more partitions';
is_moved_in_two_steps('more partitions');
ok((grep { $_->{partition} >= 3 } kept()), '... also to the new ones');

#
# The topic is created again with fewer partitions.
#
if (is_check_all())
{
	query($node, q(SELECT kafka.alter_pipeline('moved_rows', '{"auto_repair": "off"}')));
	query($node, 'UPDATE t SET v = 1');
	settle($node, 'moved_rows');
	KafkaRequest::delete_topic(broker(), $topic) == 0 or die 'the topic was not deleted';
	wait_until { !KafkaRequest::make_topic(broker(), $topic, 2) } 'the new topic';
	wait_until { warning_kinds($node, 't') eq 'rows_missing' } 'the warning of the lost records';
	query($node, 'UPDATE t SET v = 2');
	all_sent($node, 'moved_rows');
	is(verify($node, 'moved_rows', 't'), 'equal: 24 matching', 'a topic with fewer partitions stops nothing');
}

done_testing();
