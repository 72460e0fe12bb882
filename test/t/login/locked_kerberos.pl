# Kerberos, with a key distribution center of the test's own. Only librdkafka speaks it, so the pipeline can't ask the
# coordinator: the views say so, and wait_for() goes by the leaders. "make kerberos" installs what this needs and runs it.
use strict;
use warnings;

use IPC::Run ();
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use Outages qw(hold_at begin_foreign abort_foreign);
use TransactionalKafka;

plan skip_all => 'run by "make kerberos"' unless $ENV{TK_KERBEROS};

my $directory = PostgreSQL::Test::Utils::tempdir();
my ($kdc_port, $port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my $output = '';

append_to_file("$directory/krb5.conf", <<"CONF");
[libdefaults]
default_realm = SHOP.TEST
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
qualify_shortname = ""
rdns = false
udp_preference_limit = 1
[domain_realm]
localhost = SHOP.TEST
[realms]
SHOP.TEST = {
  kdc = 127.0.0.1:$kdc_port
  kdc_listen = 127.0.0.1:$kdc_port
  kdc_tcp_listen = 127.0.0.1:$kdc_port
  database_name = $directory/principals
  key_stash_file = $directory/stash
}
CONF
local @ENV{qw(KRB5_CONFIG KRB5_KDC_PROFILE KRB5_CLIENT_KTNAME KRB5CCNAME PATH)} =
  (("$directory/krb5.conf") x 2, "$directory/shop.keytab", "FILE:$directory/tickets", "$ENV{PATH}:/usr/sbin");
foreach my $command (
	[qw(kdb5_util create -s -P master)],
	map { [ 'kadmin.local', '-q', $_ ] } 'addprinc -randkey shop', "ktadd -k $directory/shop.keytab shop",
	'addprinc -randkey kafka/localhost', "ktadd -k $directory/kafka.keytab kafka/localhost")
{
	IPC::Run::run($command, '<', \undef, '>&', \$output) or die "@$command: $output";
}
my $kdc = IPC::Run::start([qw(krb5kdc -n)], '<', \undef, '>&', \$output);
END { local $? = 0; $kdc->kill_kill if $kdc; }
wait_until { IPC::Run::run([ qw(kinit -k -t), "$directory/shop.keytab", 'shop' ], '<', \undef, '>&', \my $ignored) } 'the KDC';

my $listeners = "SASL_PLAINTEXT://localhost:$port,PLAINTEXT://\@ADDRESS\@";
my $broker    = do {
	local $ENV{JAVA_TOOL_OPTIONS} = "-Djava.security.krb5.conf=$directory/krb5.conf";
	start_broker('kerberos', "listeners=$listeners,CONTROLLER://\@CONTROLLER\@", "advertised.listeners=$listeners",
		'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT',
		'sasl.enabled.mechanisms=GSSAPI', 'sasl.kerberos.service.name=kafka',
		'listener.name.sasl_plaintext.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required '
		  . qq(useKeyTab=true storeKey=true keyTab="$directory/kafka.keytab" principal="kafka/localhost\@SHOP.TEST";));
};
my $address = $broker->address;
my $node    = new_node('main');

create_server($node, broker => "localhost:$port",
	options => { 'security.protocol' => 'SASL_PLAINTEXT', 'sasl.mechanism' => 'GSSAPI', 'sasl.kerberos.min.time.before.relogin' => 0 });
table_pipeline($node, 'kerberos', broker => $address, options => { topic_partitions => 1 });
like(query($node, "SELECT redrive_off FROM kafka.$_"), qr/GSSAPI/, "kafka.$_ says why there is no re-drive")
  foreach qw(pipelines stat_pipelines);

sub ids { return [ values_of('after.id', consume('kerberos.public.kerberos', broker => $address)) ]; }

foreach my $id (2 .. 10)
{
	query($node, "INSERT INTO kerberos VALUES ($id)");
	all_sent($node, 'kerberos');
	is_deeply(ids(), [ 1 .. $id ], '... and consumers see it');
}

# Another producer's open transaction keeps consumers from seeing a commit.
begin_foreign($address, 'kerberos.public.kerberos');
query($node, 'INSERT INTO kerberos VALUES (11)');
wait_until { query($node, 'SELECT records FROM kafka.stat_pipelines') == 11 } 'the commit in Kafka';
is(query($node, q(SELECT kafka.wait_for(timeout => '1s'))), 'f', 'wait_for() is false while consumers lack a committed row');
abort_foreign($address);
all_sent($node, 'kerberos');
is_deeply(ids(), [ 1 .. 11 ], '... and true when they have it');

hold_at($node, 'after-prepare-commit', 'INSERT INTO kerberos VALUES (12)');
terminate_worker($node, 'kerberos');
set_failpoint($node, '');
all_sent($node, 'kerberos');
is_deeply(ids(), [ 1 .. 12 ], 'a prepared checkpoint is sent again, once');

done_testing();
