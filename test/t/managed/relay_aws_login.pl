# The relay's option "login": "aws". AWS has no part in this test: RdsLogin.pm judges the tokens, and the key comes from
# a stand-in for a container's endpoint. unit/test_aws_token.c compares tokens with those of AWS's signer.
use strict;
use warnings;

use HttpServer;
use JSON::PP qw(encode_json);
use List::Util qw(any uniq);
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file check_pg_config slurp_file system_or_bail);
use RdsLogin;
use Test::More;
use TransactionalKafka;

plan skip_all => 'this PostgreSQL lacks LDAP' unless check_pg_config('#define USE_LDAP 1');

my $files = PostgreSQL::Test::Utils::tempdir();
my ($secret, $session) = ('hidden+sesame/42', 'hidden_session');
my $lifetime = 900;

# Stops the clock of the stand-in for RDS at this time.
sub set_clock
{
	my ($time) = @_;

	append_to_file("$files/next", $time);
	rename "$files/next", "$files/clock" or die "clock: $!";
	return;
}

set_clock(time);
system_or_bail(qw(openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=127.0.0.1),
	'-keyout', "$files/key", '-out', "$files/crt");
chmod 0600, "$files/key" or die "chmod: $!";

my $source = new_source('source',
	"listen_addresses = '127.0.0.1'\nssl = on\nssl_cert_file = '$files/crt'\nssl_key_file = '$files/key'");
my $port = $source->port;
my $rds = RdsLogin->new(address => "127.0.0.1:$port", region => 'eu-central-1', keys => { ASIASHOP => $secret },
	clock => sub { slurp_file("$files/clock") });
my $container = HttpServer->new(
	sub {
		return -e "$files/has_role" ? encode_json({ AccessKeyId => 'ASIASHOP', SecretAccessKey => $secret,
				Token => $session, Expiration => time + 86400 }) : undef;
	});

sub set_method
{
	my ($method) = @_;

	unlink $source->data_dir . '/pg_hba.conf';
	$source->append_conf('pg_hba.conf', "local all all trust\nhost all all 127.0.0.1/32 $method");
	$source->restart;
	return;
}

query($source, q(CREATE ROLE admin LOGIN SUPERUSER PASSWORD 'plain'; CREATE TABLE orders (id int PRIMARY KEY);
	INSERT INTO orders VALUES (1)));
set_method($rds->method);
my $relay = do {
	local @ENV{qw(AWS_REGION AWS_CONTAINER_CREDENTIALS_FULL_URI)} = ('eu-central-1', $container->url . '/key');
	new_relay('relay', 'log_min_messages = debug1');
};

# Nobody listens at the first host, and a token for that host would be refused by the second.
my $address = "postgresql://admin\@127.0.0.1:1,127.0.0.1:$port/postgres?sslmode=verify-full&sslrootcert=$files/crt";

sub try_creation
{
	my ($string, $login) = @_;

	return try_sql($relay, "CALL kafka.create_relay('iam', '$string',
		options => '{\"login\": $login, \"store\": true}')");
}

like(try_creation($address, 'true'), qr/invalid value for option "login"/, 'an unknown login is refused');
my %unfit = (
	'no sslmode' => "host=127.0.0.1 port=$port user=admin",
	'sslmode=prefer' => "host=127.0.0.1 port=$port user=admin sslmode=prefer",
	'no user' => "host=127.0.0.1 port=$port sslmode=require",
	'a Unix socket' => 'host=' . $source->host . " port=$port user=admin sslmode=require");
like(try_creation($unfit{$_}, '"aws"'), qr/needs a connection string with a user, a host name and TLS/,
	"a string with $_ is refused") foreach is_check_all() ? sort keys %unfit : 'sslmode=prefer';
like(try_creation($address, '"aws"'), qr/could not sign a token .* no access key.*\nHINT: .*AWS role/,
	'without a key the error says where to put one');
is(scalar $rds->logins, 0, 'these calls have sent no token');

append_to_file("$files/has_role", '');
is(try_creation($address, '"aws"') =~ s/.*NOTICE.*\n?//gr, '', 'a relay is created by IAM');
query($source, 'INSERT INTO orders VALUES (2)');
has_copies($relay, $source, 'it copies and streams');
is(query($relay, "SELECT kafka.relay_finds_lost('iam', '$address', 'aws')"), 't', "the image's question logs in too");
is_deeply([ uniq map { $_->[0] } $rds->logins ], ['valid'], 'each token is valid for its host');

# First all tokens count as expired, and then only those that were signed so far.
set_clock(time + 86400);
query($source, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'admin'));
query($source, 'INSERT INTO orders VALUES (3)');
relay_becomes($relay, qr/^retrying.*authentication failed.*rds-db:connect.*alias.*clock/s,
	'an expired token is refused');
set_clock(time + $lifetime + 1);
has_copies($relay, $source, 'the relay goes on with new tokens after the old ones have expired');
is_deeply([ sort +uniq map { $_->[0] } $rds->logins ], [qw(expired valid)], 'no token was refused for another cause');

if (is_check_all())
{
	set_method('scram-sha-256');
	query($relay,
		qq(CALL kafka.alter_relay('iam', options => '{"login": null}', source => '$address&password=plain')));
	query($source, 'INSERT INTO orders VALUES (4)');
	has_copies($relay, $source, 'alter_relay changes the login to a password');
	set_method($rds->method);
	query($relay, q(CALL kafka.alter_relay('iam', options => '{"login": "aws"}')));
	query($relay, q(CALL kafka.alter_relay('iam', options => '{"set_replica_identity": true}')));
	query($source, 'INSERT INTO orders VALUES (5)');
	has_copies($relay, $source, 'alter_relay changes the login back, and keeps it when another option changes');
}

query($relay, q(CALL kafka.drop_relay('iam')));
is(list_leftovers($source), '', 'drop_relay logs in too');
$relay->stop;
my @revealing = grep {
	my $content = slurp_file($_);
	any { index($content, $_) >= 0 } 'X-Amz-Signature', $secret, $session
} $relay->logfile, glob $relay->data_dir . '/pg_wal/0*';
is_deeply(\@revealing, [], "neither the relay's log nor its WAL has a token or a key");

done_testing();
