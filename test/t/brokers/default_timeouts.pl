# The timeouts of a pipeline on a cluster that allows only short transactions, and that throttles it.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use Relay;
use Test::More;
use TransactionalKafka;

my $broker = start_broker('short', 'transaction.max.timeout.ms=330000', 'quota.window.num=2')->address;
my $proxy  = Relay->new($broker, hide => sub { ${ $_[1] } =~ s/transaction\.max\.timeout\.ms/transaction.max.timeout.xx/; return });
my $node   = new_node('main');

sub find_timeout
{
	my ($pipeline) = @_;
	my $id = query($node, "SELECT min(transactional_id) FROM kafka.checkpoints WHERE pipeline = '$pipeline'");

	return KafkaRequest::describe_transaction($broker, $id)->{timeout};
}

sub check_limit
{
	return query($node, "SELECT state FROM kafka.check('kafka', options => '$_[0]') WHERE item = 'transaction.max.timeout.ms'");
}

create_server($node, broker => $broker, options => { 'client.id' => 'limited', 'compression.type' => 'none', 'batch.size' => 20000 });
create_server($node, name => 'hiding', broker => $proxy->address);

is(check_limit('{}'), 'ok', 'kafka.check() accepts the limit for the default');
is(check_limit($_), 'missing', "... but not for $_") foreach '{"transaction_timeout": "15min"}', '{"checkpoint_interval": "6min"}';
table_pipeline($node, 'told', broker => $broker);
is(find_timeout('told'), 330_000, "the default is the broker's limit");
$proxy->apply('hide');
table_pipeline($node, 'untold', broker => $broker, server => 'hiding');
is(find_timeout('untold'), 300_000, 'a hidden limit is found by trying');
fails_with($node, q(CALL kafka.create_pipeline('chosen', 'kafka', options => '{"transaction_timeout": "15min"}')),
	qr/has stopped \(failed\): .*timeout/s, "the user's timeout stays as it is");

my $source = new_source('source');
my $relay  = new_node('relay');
create_server($relay, broker => $broker);
query($source, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
query($relay, "CALL kafka.create_relay('dt', " . quote(address_of($source)) . ", include => 'public[.].*')");
create_pipeline($relay, 'relayed', options => { include => 'public[.].*' });
is(scalar consume_until('relayed.public.t', 1, broker => $broker), 1, "a relay's pipeline follows the limit too");

# AlterClientQuotas and DescribeClientQuotas
KafkaRequest::call($broker, 49, 0, pack('l> l> n/a* n/a* l> n/a* d> c c', 1, 1, 'client-id', 'limited', 1, 'producer_byte_rate', 100_000, 0, 0));
wait_until { KafkaRequest::call($broker, 48, 0, pack('l> n/a* c n/a* c', 1, 'client-id', 0, 'limited', 0)) =~ /producer_byte_rate/ } 'the quota';

query($node, q(SELECT kafka.alter_pipeline('told', '{"checkpoint_timeout": "15s"}')));
settle($node, 'told');
query($node, q(SELECT count(kafka.produce('told.slow', repeat('x', 1000), pipeline => 'told')) FROM generate_series(1, 2500)));
is(scalar consume_until('told.slow', 2500, broker => $broker), 2500, 'a transaction that outlasts checkpoint_timeout arrives');
is(query($node, q(SELECT attempt, committed_at - triggered_at > '15s' FROM kafka.checkpoints WHERE records >= 2500)), '1|t',
	'... at the first attempt, because Kafka has taken records all the time');

done_testing();
