# Our own connections accept what librdkafka accepts. Otherwise a pipeline would run, but without re-drive.
use strict;
use warnings;

use Test::More;
use LockedBroker;
use TransactionalKafka;

my $newer = $ENV{TK_NEWER_LIBRDKAFKA};
local $ENV{LD_LIBRARY_PATH} = $newer if $newer;

my $locked = LockedBroker->new;
my $node   = new_node('main');

$locked->grant_pipeline('User:CN=client', 'keystore');

# The newline comes from a file or a here-document.
create_server($node, broker => $locked->listener('SSL') . "\n",
	options => { 'security.protocol' => 'ssl', 'ssl.ca.location' => $locked->file('ca.pem'),
		'ssl.keystore.location' => $locked->file('client.p12') });
query($node, q(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ("ssl.keystore.password" 'store-secret')));
table_pipeline($node, 'keystore', broker => $locked->address);
is(query($node, 'SELECT DISTINCT pipeline FROM kafka.kafka_transactions'), 'keystore',
	'our own connections use a PKCS#12 key store, and bootstrap.servers with a newline');
$locked->is_redriven($node, 'keystore', 'INSERT INTO keystore VALUES (2)');
is_sent('keystore', [ 1, 2 ], broker => $locked->address);
query($node, q(CALL kafka.drop_pipeline('keystore', force => true)));

# The broker's certificate has the name "localhost", but no address.
my $brokers = q(SELECT state, found FROM kafka.check('kafka') WHERE item = 'Kafka');
my $numeric = $locked->listener('SSL') =~ s/localhost/127.0.0.1/r;
query($node, qq(ALTER SERVER kafka OPTIONS (SET "bootstrap.servers" '$numeric')));
like(query($node, $brokers), qr/IP address mismatch/, 'an address is not in the certificate');
query($node, q(ALTER SERVER kafka OPTIONS (ADD "client.dns.lookup" 'resolve_canonical_bootstrap_servers_only')));
like(query($node, $brokers), qr/^ok/, '... but its canonical name is');
done_testing;
