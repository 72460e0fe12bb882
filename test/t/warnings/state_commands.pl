# If a topic's settings stop a pipeline, the hint names the option or the command that corrects them.
use strict;
use warnings;

use Hints qw(follow_state_hint);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');

create_server($node);
query($node, 'CREATE TABLE t (id int PRIMARY KEY, v text)');
fails_with($node, <<'SQL', qr/Invalid value 7d.*HINT:  Correct the option topic_config/s, 'Kafka refuses a setting');
CALL kafka.create_pipeline('commands', 'kafka', '{t}', options => '{"topic_config": {"retention.ms": "7d"}}')
SQL
follow_state_hint($node, 'commands', 'failed',
	[ [ qr/alter_pipeline/, \'{"max.message.bytes": "20000"}' ], qr/resume/ ]);

query($node, q(INSERT INTO t SELECT 1, string_agg(md5(g::text), '') FROM generate_series(1, 3000) g));
wait_for_state($node, 'commands', 'failed');
my ($arguments) = query($node, 'SELECT hint FROM kafka.pipelines') =~ /^Run kafka-configs\.sh (.*) to raise/;
is($arguments,
	'--bootstrap-server ' . broker() . ' --alter --topic commands.public.t --add-config max.message.bytes=1048576',
	'the hint for a large record has the command');

$node->stop;
done_testing();
