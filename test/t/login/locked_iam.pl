# Amazon MSK with IAM: a real broker accepts tokens that are signed with AWS's keys, after a class of its own has checked
# the signature (test/programs/kafka/IamValidator.java). AWS itself has no part in this test.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use JSON::PP qw(encode_json);
use POSIX qw(strftime);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use HttpServer;
use LockedBroker;
use TransactionalKafka;

my $here = dirname(__FILE__);
my $directory = PostgreSQL::Test::Utils::tempdir();
my $keys = "$directory/keys";
my $jars = $ENV{KAFKA_JARS} || "$here/../../../build/kafka";
my ($compiler) = glob(($ENV{ORACLE_JARS} || "$here/../../../build/oracle") . '/ecj-*.jar');
my $newer = $ENV{TK_NEWER_LIBRDKAFKA};
my $output = '';

seed();

# makes the broker accept a key
sub accept_key
{
	my ($id, $secret, $session, $expires) = @_;

	append_to_file($keys, "$id $secret $session ${expires}000\n");
	return;
}

$ENV{KAFKA_CLASSES} = $directory;
IPC::Run::run([ 'java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-jar', $compiler, '-25', '-nowarn',
		'-cp', join(':', glob "$jars/kafka-clients-*.jar"), '-d', $ENV{KAFKA_CLASSES},
		"$here/../../programs/kafka/IamValidator.java" ], '<', \undef, '>&', \$output) or die $output;
accept_key('AKIASHOP', 'hidden+sesame/42', '-', time + 86400);
my $locked = LockedBroker->new('listener.name.sasl_ssl.sasl.enabled.mechanisms=OAUTHBEARER',
	'listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class=IamValidator',
	"listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"broker\" keys=\"$keys\";");
my $address = $locked->address;
my $node    = new_node('main', "log_min_messages = debug1\n");

$locked->grant_pipeline('User:shop', 'iam');

sub mapping
{
	my ($command, $options) = @_;

	return "SET log_statement = none; SET log_min_error_statement = panic; $command USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ($options)";
}

# The worker logs its error before the state shows it.
sub is_retrying { my ($name) = @_; return ok(wait_for_state($node, 'iam', 'retrying'), $name); }

create_server($node, broker => $locked->listener('SASL_SSL'),
	options => { 'sasl.mechanism' => 'AWS_MSK_IAM', 'aws.region' => 'eu-central-1', 'ssl.ca.pem' => $locked->text('ca.pem'), debug => 'all' });
query($node, 'CREATE TABLE iam (id int PRIMARY KEY)');
query($node, mapping('CREATE', q("aws.access.key.id" 'AKIASHOP', "aws.secret.access.key" 'hidden+sesame/42')));

create_pipeline($node, 'iam', tables => ['iam']);
query($node, 'INSERT INTO iam VALUES (1)');
is_sent('iam', [1], broker => $address);
is(state($node, 'iam'), 'running', 'a pipeline with an access key runs');
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'wait_for()');
is(query($node, 'SELECT DISTINCT pipeline FROM kafka.kafka_transactions'), 'iam', 'connections of our own are let in too');
is(query($node, q(SELECT state, found FROM kafka.check('kafka') WHERE item = 'Kafka')), 'ok|1 of 1 brokers answer', 'kafka.check()');

# Refusals that the next connection doesn't get. They reach our own connections first, and then librdkafka's.
my $refusals = "[446c81dc]: Too many connects\nCannot change principals during re-authentication from A: B\n";
my $log = -s $node->logfile;
query($node, q(CALL kafka.pause('iam')));
append_to_file("$directory/refusals", $refusals);
is(query($node, q(SELECT state, found FROM kafka.check('kafka') WHERE item = 'Kafka')), 'ok|1 of 1 brokers answer',
	'kafka.check() logs in again after a passing refusal');
is(slurp_file("$directory/refusals"), '', 'kafka.check() has met both refusals');
append_to_file("$directory/refusals", $refusals x 4);
query($node, q(CALL kafka.resume('iam')));
settle($node, 'iam');
is(slurp_file("$directory/refusals"), '', 'the start of the pipeline has met all refusals');
is(logged($node, qr/ERROR:  pipeline "iam"/, $log), 0, 'a passing refusal does not fail the pipeline');

# a wrong key
$log = -s $node->logfile;
query($node, mapping('ALTER', q(SET "aws.secret.access.key" 'hidden+sesame/43')));
wait_until { logged($node, qr/ERROR:  pipeline "iam": Kafka failed .*wrong signature/, $log) } 'a wrong key is refused';
is_retrying('with a wrong key the pipeline retries');
query($node, mapping('ALTER', q(SET "aws.secret.access.key" 'hidden+sesame/42')));
query($node, 'INSERT INTO iam VALUES (2)');
is_sent('iam', [ 1, 2 ], broker => $address);

$locked->is_redriven($node, 'iam', 'INSERT INTO iam VALUES (3)');

# The keys of the server's environment. They expire after some seconds, and with them connections. This stands in for the
# endpoints of machines (EC2, IMDSv2) and containers (EKS), and for the Security Token Service.
my $seconds   = 15;
my $rows      = 3;

sub new_key
{
	my ($place, $session_name) = @_;
	my ($id, $secret, $session) = map { $_ . join '', map { ('a' .. 'z')[ rand 26 ] } 1 .. 20 } qw(ASIA hidden/+ hidden//==);
	my $expires = time + $seconds;

	accept_key($id, $secret, $session, $expires);
	append_to_file("$directory/$place", "$id\n");
	return { AccessKeyId => $id, SecretAccessKey => $secret, $session_name => $session,
		Expiration => $place eq 'service' ? $expires : strftime('%Y-%m-%dT%H:%M:%SZ', gmtime $expires) };
}

my $aws = HttpServer->new(
	sub {
		my ($request, $header) = @_;
		my $roles = '/latest/meta-data/iam/security-credentials/';
		my $known = ($header->{'x-aws-ec2-metadata-token'} // '') eq 'machine-token';

		return 'machine-token' if $request eq 'PUT /latest/api/token' && $header->{'x-aws-ec2-metadata-token-ttl-seconds'};
		return 'shop-role' if $request eq "GET $roles" && $known;
		return encode_json(new_key('machine', 'Token')) if $request eq "GET ${roles}shop-role" && $known;
		return encode_json(new_key('container', 'Token'))
		  if $request eq 'GET /v1/credentials' && ($header->{authorization} // '') eq 'container-token';
		return encode_json({ AssumeRoleWithWebIdentityResponse => { AssumeRoleWithWebIdentityResult => { Credentials => new_key('service', 'SessionToken') } } })
		  if $request =~ m{^GET /\?Action=AssumeRoleWithWebIdentity&Version=2011-06-15&}
		  && $request =~ m{&RoleArn=arn%3Aaws%3Aiam%3A%3A123456789012%3Arole%2Fshop&}
		  && $request =~ m{&WebIdentityToken=web\.identity%2Btoken%C3%A9$};
		return;
	});

# how many keys a place has given
sub issued { my ($place) = @_; return scalar(() = slurp_file("$directory/$place") =~ /^ASIA/mg); }

# Runs with the keys of a place, for so many lifetimes of a key.
sub runs_with_keys
{
	my ($place, $lifetimes, %environment) = @_;

	local @ENV{ keys %environment } = values %environment;
	$node->restart;
	wait_for_state($node, 'iam', 'running');
	my $failures = query($node, q(SELECT failures FROM kafka.stat_pipelines WHERE pipeline = 'iam'));
	my $started = issued($place);
	my $end     = time + $lifetimes * ($seconds + 1);
	wait_until
	{
		my $over = time >= $end;

		query($node, 'INSERT INTO iam VALUES (' . ++$rows . ')');
		settle($node, 'iam');
		$over;
	}
	'the keys to expire';
	is_sent('iam', [ 1 .. $rows ], broker => $address);
	cmp_ok(issued($place), '>', $lifetimes ? $started : 0,
		"keys from the $place are " . ($lifetimes ? 'renewed' : 'used'));
	is(query($node, q(SELECT failures FROM kafka.stat_pipelines WHERE pipeline = 'iam')), $failures, '... without a failure');
	return;
}

append_to_file("$directory/container-token", "container-token\n");
append_to_file("$directory/web-identity",    "web.identity+token\xC3\xA9\n");
$log = -s $node->logfile;
query($node, q(ALTER SERVER kafka OPTIONS (ADD "aws.credentials" 'environment'); DROP USER MAPPING FOR CURRENT_USER SERVER kafka));
wait_until { logged($node, qr/ERROR:  pipeline "iam": .*AWS_EC2_METADATA_DISABLED is true/, $log) } 'no source of keys';
is_retrying("the pipeline retries while the machine's endpoint is disabled");
runs_with_keys('machine', by_tier(1, 2),
	AWS_EC2_METADATA_DISABLED => 'false', AWS_EC2_METADATA_SERVICE_ENDPOINT => $aws->url);

$log = -s $node->logfile;
$aws->suspend;
start_anew($node, 'iam');
query($node, 'INSERT INTO iam VALUES (' . ++$rows . ')');
wait_until { logged($node, qr/ERROR:  pipeline "iam": .*has no access key of AWS: .*no answer in time.*HopLimit/, $log) }
'no key in time';
is_retrying('while nobody answers the pipeline retries');
$aws->resume;
is_sent('iam', [ 1 .. $rows ], broker => $address);

# A newer librdkafka authenticates again before a connection expires.
runs_with_keys('container', by_tier(1, 2), $newer ? (LD_LIBRARY_PATH => $newer) : (),
	AWS_CONTAINER_CREDENTIALS_FULL_URI => $aws->url . '/v1/credentials',
	AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE => "$directory/container-token");
runs_with_keys('service', by_tier(0, 2),
	AWS_ENDPOINT_URL_STS => $aws->url, AWS_ROLE_ARN => 'arn:aws:iam::123456789012:role/shop',
	AWS_WEB_IDENTITY_TOKEN_FILE => "$directory/web-identity");

is(logged($node, qr/hidden/), 0, 'the log has no secret');
done_testing;
