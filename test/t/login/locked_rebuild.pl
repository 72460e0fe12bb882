# kafka.rebuild() names all ACLs that it lacks before it changes anything, and these suffice.
use strict;
use warnings;

use LockedBroker;
use Rebuild qw(list_ops call_rebuild);
use Test::More;
use TransactionalKafka;

my $locked = LockedBroker->new;
my $node   = new_node('main');

sub rebuild { return call_rebuild($node, q('locked', 'people')); }

$locked->make_server($node, 'SASL_SSL');
$locked->grant_pipeline('User:shop', 'locked.');
query($node, 'CREATE TABLE people (id int PRIMARY KEY); INSERT INTO people VALUES (1), (2)');
create_pipeline($node, 'locked', tables => ['people'], options => { topic_partitions => 1 });
query($node, q(DELETE FROM people WHERE id = 1; SELECT kafka.set_table('locked', 'people', '{"topic_partitions": 2}')));
settle($node, 'locked');

my $refusal = rebuild();
my @of_topic = qw(Read DescribeConfigs AlterConfigs Alter Delete);
is(($refusal =~ /ERROR: .* without these ACLs: (.*)/)[0],
	join(', ', (map { "$_ on the topic" } @of_topic), 'Describe on all groups'), 'the error names each missing ACL');
is(join(' ', $refusal =~ /--operation (\w+)/g), "@of_topic Describe", 'the hint has the commands that grant them');
is(list_ops('locked.public.people', broker => $locked->address), '-1 d1 r1 r2', 'the topic is as it was');

$locked->grant('User:shop', topic => 'locked.public.people', $_, 1) foreach @of_topic;
$locked->grant('User:shop', group => 'locked', 'Describe');
like(rebuild(), qr/without these ACLs: Describe on all groups$/m, 'an ACL for some groups would hide the other ones');
$locked->grant('User:shop', group => '*', 'Describe', 1);
like(rebuild(), qr/is rebuilt; partitions: 2/, 'the named ACLs suffice');
is(list_ops('locked.public.people', broker => $locked->address), 'r2', 'only the living row is left');

done_testing();
