# The records for a transaction's BEGIN and END (transaction_metadata) belong to no change. If one of them can't be
# sent, kafka.skip() skips this record and never a row, and a dead letter replaces only this record.
use strict;
use warnings;

use KafkaRequest ();
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

my $node = new_node('main');
my $tables = 40;
create_server($node, options => { 'message.max.bytes' => 2000 });
query($node, join '', map { "CREATE TABLE em_$_ (id int PRIMARY KEY);" } 1 .. $tables);

sub write_all
{
	my ($id) = @_;

	query($node, 'BEGIN;' . join('', map { "INSERT INTO em_$_ VALUES ($id);" } 1 .. $tables) . 'COMMIT');
	return;
}

# An END that lists forty tables is too large for the client.
create_pipeline($node, 'em', tables => [ map { "em_$_" } 1 .. $tables ], options => { transaction_metadata => 'true' });
write_all(1);
is_stopped($node, 'em', 'failed', 'record too large: topic "em\.transaction"');
my (undef, undef, $stderr) = $node->psql('postgres', q(CALL kafka.skip('em')));
like($stderr, qr/leaves out the END of transaction \d+ for topic "em\.transaction", at/, 'skip() names the END');
all_sent($node, 'em');
is_deeply([ values_of('after.id', consume("em.public.em_$tables")) ], [1], '… and the last row is there');
is_deeply([ values_of('status', consume('em.transaction')) ], ['BEGIN'], '… and the BEGIN');
is(query($node, 'SELECT number FROM kafka.skipped'), -2, 'kafka.skipped shows it');

query($node, q(SELECT kafka.alter_pipeline('em', '{"undeliverable": "dead_letter"}')));
settle($node, 'em');
write_all(2);
all_sent($node, 'em');
is_deeply([ values_of('after.id', consume("em.public.em_$tables")) ], [ 1, 2 ], 'with dead letters all rows are there');
is_deeply([ map { @{ value($_) }{qw(error topic table)} } consume('em.dead_letter') ], [ 'record too large', 'em.transaction', undef ],
	'… and one describes the END');

# The broker refuses both, which the worker learns late and resolves one by one.
query($node, 'CREATE TABLE sb (id int PRIMARY KEY)');
create_pipeline($node, 'sb', tables => ['sb'], options => { transaction_metadata => 'true', metadata_headers => 'true' });
query($node, 'INSERT INTO sb VALUES (0)');
all_sent($node, 'sb');
is(KafkaRequest::alter_topic(broker(), 'sb.transaction', 'max.message.bytes' => 100), 0, 'the limit is lowered');
wait_until { !eval { plant('sb.transaction', { value => 'x' x 100 }); 1 } && $@ =~ /error 10\b/ }
'the broker to refuse';
query($node, 'BEGIN; INSERT INTO sb VALUES (1), (2), (3); COMMIT');
foreach my $marker (qw(BEGIN END))
{
	is_stopped($node, 'sb', 'failed', 'record too large');
	(undef, undef, $stderr) = $node->psql('postgres', q(CALL kafka.skip('sb')));
	like($stderr, qr/leaves out the $marker of transaction/, "… skip() leaves out the $marker");
}
all_sent($node, 'sb');
is_deeply([ values_of('after.id', consume('sb.public.sb')) ], [ 0 .. 3 ], '… and all rows are there');

done_testing();
