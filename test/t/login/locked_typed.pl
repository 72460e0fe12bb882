# An address with a prefix and a mechanism in small letters work for librdkafka and for our own connections.
use strict;
use warnings;

use Test::More;
use LockedBroker;
use TransactionalKafka;

my $locked = LockedBroker->new;
my $node   = new_node('main');

$locked->grant_pipeline('User:shop', 'locked_typed');
$locked->make_server($node, 'SASL_SSL');
query($node, <<"SQL");
ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" 'SASL_SSL://@{[ $locked->listener('SASL_SSL') ]}',
	DROP "security.protocol", SET "sasl.mechanism" 'plain ', ADD "client.dns.lookup" 'use_all_dns_ips')
SQL
table_pipeline($node, 'locked_typed', broker => $locked->address);
$locked->is_redriven($node, 'locked_typed', 'INSERT INTO locked_typed VALUES (2)');
is_sent('locked_typed', [ 1, 2 ], broker => $locked->address);

done_testing();
