# kafka.verify() and kafka.repair() on topics that have lost their oldest records.
use strict;
use warnings;

use KafkaRequest ();
use RecordBytes qw(read_bytes);
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify repair summary verification warning_kinds);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);
query($node, <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v int, large text);
ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
INSERT INTO t SELECT i, 0, CASE WHEN i = 1 THEN repeat('x', 5000) END FROM generate_series(1, 6) i;
CREATE TABLE parts (id int, day int, PRIMARY KEY (id, day)) PARTITION BY LIST (day);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2);
INSERT INTO parts VALUES (1, 1);
SQL

my $advice = q(SELECT state, hint FROM kafka.check('kafka', 'expiring', '{%s}', options => '%s')
	WHERE item = 'retention');
query($node, 'CREATE TABLE days (day int PRIMARY KEY) PARTITION BY RANGE (day)');
like(query($node, sprintf $advice, 'days', '{}'), qr/^ok\|.*"retention.ms": "-1"/, 'check() tells whose records expire');
is(query($node, sprintf $advice, 'days', '{"topic_config": {"retention.ms": 1000}}'), '', '... unless that is chosen');
is(query($node, sprintf $advice, 't', '{}'), '', '... or the topic keeps its table');
create_pipeline($node, 'expiring', tables => [qw(t parts)], options => { topic_partitions => 1, toast => 'placeholder' });

sub expire
{
	my ($table) = @_;

	KafkaRequest::empty_partition(broker(), "expiring.public.$table") == 0 or die "the records of $table stay";
	return;
}

#
# What is left is judged
#
my @first = read_bytes('expiring.public.t');
expire('t');
query($node, 'UPDATE t SET v = 1 WHERE id <= 4');
is(verify($node, 'expiring', 't'), 'expired: 3 matching, 3 expired', 'two rows and a TOASTed value have expired');
plant('expiring.public.t', $first[1], { key => $first[2]{key} });
is(verify($node, 'expiring', 't'), 'different: 1 matching, 1 missing, 1 different, 3 expired', 'differences are found');
is(repair($node, 'expiring', 't'), 'expired: 3 matching, 3 expired, 2 repaired', 'repair() sends only these');

my $summary = summary($node, q(CALL kafka.verify('expiring')));
like($summary, qr/WARNING: .* 1 of 2 tables equal.*\nDETAIL:  public.t: expired; the records of 3 rows have expired/,
	'the summary has the verdict');
my ($hinted) = $summary =~ /(CALL kafka\.repair_expired\(.*?\))/;
like(summary($node, $hinted),
	qr/NOTICE: .* 2 of 2 tables equal.*rows sent: 3,.*\n.*keys that only consumers still have/,
	"its hint sends the expired rows, and the result says what can't be known");

#
# Warnings
#
expire($_) foreach qw(t parts);
query($node, 'ALTER TABLE t ADD filled int DEFAULT 7; INSERT INTO parts VALUES (2, 2); DROP TABLE parts_2');
is(verify($node, 'expiring', 't'), 'expired: 6 expired', 'a topic without records is not equal');
is(warning_kinds($node, 't'), 'column_added', '... and its warning stays');
is(repair($node, 'expiring', 't'), 'equal: 6 matching, 6 repaired',
	'a warning about values lets repair() send the rows');
is(warning_kinds($node, 't'), '', '... which settles it');

is(repair($node, 'expiring', 'parts', delete_stale => 1), 'expired: 1 expired, 1 deleted',
	'after a dropped partition its key is deleted, and no row is sent');
is(warning_kinds($node, 'parts'), 'partition_removed', '... but that verdict settles nothing');
is(repair($node, 'expiring', 'parts', send_expired => 1), 'incomplete: 1 matching, 1 repaired',
	'rows are sent on request');
is(warning_kinds($node, 'parts'), 'partition_removed', 'the warning stays, because consumers may have expired keys');
query($node, q(SELECT kafka.dismiss_warnings('expiring')));

foreach my $removal ('TRUNCATE', 'DROP TABLE')
{
	expire('parts');
	query($node, 'CREATE TABLE IF NOT EXISTS parts_2 PARTITION OF parts FOR VALUES IN (2)');
	query($node, "INSERT INTO parts VALUES (2, 2); $removal parts_2");
	query($node, query($node, q{SELECT substring(hint FROM '^CALL .*?[)]') FROM kafka.warnings}));
	is(verification($node, 'expiring', 'parts'), 'expired: 1 expired, 1 deleted',
		"the hint after $removal deletes the key, and sends no expired row");
	query($node, query($node, q{SELECT substring(hint FROM 'have expired.* Then (.*)[.]') FROM kafka.warnings}));
	is(warning_kinds($node, 'parts'), '', "the next hint after $removal ends the warning");
}

#
# Retention overtakes a repair, and removes the only record which shows that a stale key has a row again.
#
query($node, 'TRUNCATE t');
my $log = -s $node->logfile;
set_failpoint($node, 'mend-keys-found:wait');
my $call = background_sql($node, q(CALL kafka.repair('expiring', 't', delete_stale => true)));
wait_until { logged($node, qr/fail-point "mend-keys-found"/, $log) } 'the list of stale keys';
query($node, 'INSERT INTO t VALUES (1)');
all_sent($node, 'expiring');    # The hold lapses.
expire('t');
set_failpoint($node, '');
ok($call->{run}->finish, 'a repair begins again if records expire before it has read them');
is(verification($node, 'expiring', 't'), 'expired: 1 expired', '... and then judges what is left');
is(scalar(() = read_bytes('expiring.public.t')), 0, '... without deleting the key of the new row');

$node->stop;
done_testing();
