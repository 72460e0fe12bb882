# A pipeline starts while a transaction has more subtransactions than PostgreSQL's snapshots can list.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);
table_pipeline($node, 'overflowed');
query($node, q(CALL kafka.pause('overflowed')));

# A snapshot counts subtransactions until it meets the transaction with too many, so others stand before and behind it.
my %ids = (a => [2], b => [ 3 .. 102 ], c => [103]);
foreach my $name (sort keys %ids)
{
	my $inserts = join '', map { "SAVEPOINT s; INSERT INTO overflowed VALUES ($_);" } @{ $ids{$name} };

	query($node, "BEGIN; $inserts PREPARE TRANSACTION '$name'");
}
query($node, 'INSERT INTO overflowed VALUES (104)');
query($node, q(CALL kafka.resume('overflowed')));
all_sent($node, 'overflowed');
query($node, "COMMIT PREPARED '$_'") foreach sort keys %ids;
is_sent('overflowed', [ 1, 104, 2 .. 103 ]);

done_testing();
