# OAUTHBEARER with tokens of an identity provider: librdkafka has its own client for it, and so do our own connections.
# Both must accept the same properties.
use strict;
use warnings;

use JSON::PP qw(decode_json encode_json);
use IPC::Run ();
use MIME::Base64 qw(decode_base64url encode_base64url encode_base64);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use HttpServer;
use LockedBroker;
use TransactionalKafka;

# Debian's librdkafka has this client from Debian 13 on. For older ones test/setup/install has downloaded another.
my $newer = `kcat -V` =~ /\boidc\b/ ? undef : $ENV{TK_NEWER_LIBRDKAFKA};
plan skip_all => 'this librdkafka has no client for identity providers' unless $newer || `kcat -V` =~ /\boidc\b/;
local $ENV{LD_LIBRARY_PATH} = $newer if $newer;

my $files = PostgreSQL::Test::Utils::tempdir();
IPC::Run::run([ qw(openssl genpkey -quiet -algorithm RSA -aes256 -pass pass:key-secret -out), "$files/RS256.pem" ]) or die 'no RSA key';
IPC::Run::run([ qw(openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out), "$files/ES256.pem" ]) or die 'no EC key';
append_to_file("$files/template.json", '{"header":{"kid":"first"},"payload":{"aud":"kafka","sub":"replaced"}}');
append_to_file("$files/assertion", 'made.by.another');

sub token
{
	my ($field) = @_;
	my %claims = (sub => 'shop', iat => time, exp => time + 3600);
	my $token = join '.', map { encode_base64url($_) } '{"alg":"none"}', encode_json(\%claims), '';

	return encode_json({ $field => $token, token_type => 'Bearer', expires_in => 3600 });
}

# OpenSSL wants the two numbers of an elliptic signature in DER.
sub to_der
{
	my @numbers = map { s/\A\0+//r =~ s/\A(?=[\x80-\xff])/\0/r } unpack 'a32 a32', shift;

	return pack 'C C/a*', 0x30, join '', map { pack 'C C/a*', 2, $_ } @numbers;
}

sub is_valid_assertion
{
	my ($assertion) = @_;
	my ($signed, $signature) = $assertion =~ /^(.*)\.(.*)$/;
	my ($header, $claims) = map { decode_json(decode_base64url($_)) } split /\./, $signed;

	$signature = decode_base64url($signature);
	unlink "$files/signature";
	append_to_file("$files/signature", $header->{alg} eq 'ES256' ? to_der($signature) : $signature);
	return "$header->{kid} $claims->{aud} $claims->{sub}" eq 'first kafka shop'
	  && $claims->{exp} - $claims->{nbf} == 160 && length $claims->{jti} == 36
	  && IPC::Run::run([ qw(openssl dgst -sha256 -passin pass:key-secret -prverify), "$files/$header->{alg}.pem", '-signature', "$files/signature" ],
		'<', \$signed, '>', \my $ignored);
}

# It is also a proxy, and only the proxy knows the host login.invalid.
my $provider = HttpServer->new(
	sub {
		my ($request, $header, $body) = @_;

		return ('502 Bad Gateway', 'the login service is down') if $request eq 'POST /down';
		return token('access_token') if $request eq 'GET /azure?a=1&resource=kafka' && $header->{metadata} eq 'true';
		if ($request eq 'POST /assertion' && $body =~ /^grant_type=urn:ietf:params:oauth:grant-type:jwt-bearer&/)
		{
			my ($assertion) = $body =~ /&assertion=([^&]+)/;
			return $assertion eq 'made.by.another' || is_valid_assertion($assertion) ? token('id_token') : undef;
		}
		return if $request ne 'POST /token/?p=a,b' && $request ne 'POST http://login.invalid/token';
		return if $body ne 'grant_type=client_credentials&scope=kafka%20write';
		return token('access_token') if ($header->{authorization} // '') eq 'Basic ' . encode_base64('shop:hidden:42', '');
		return ('401 Unauthorized', '{"error":"invalid_client","error_description":"The secret has expired."}');
	});
local $ENV{http_proxy} = $provider->url;
local $ENV{no_proxy}   = '127.0.0.1';
my $locked  = LockedBroker->new;
my $address = $locked->address;
my $node    = new_node('main');

$locked->grant_pipeline('User:shop', 'oidc');

create_server($node, broker => $locked->listener('SASL_PLAINTEXT'),
	options => { 'security.protocol' => 'sasl_plaintext', 'sasl.mechanism' => 'OAUTHBEARER', 'sasl.oauthbearer.method' => 'oidc',
		'sasl.oauthbearer.token.endpoint.url' => $provider->url . '/token/?p=a,b', 'sasl.oauthbearer.scope' => 'kafka%20write',
		'sasl.oauthbearer.extensions' => 'traceId=1 , spanId=2' });
query($node, q(CREATE TABLE oidc (id int PRIMARY KEY);
	CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ("sasl.oauthbearer.client.id" 'shop', "sasl.oauthbearer.client.secret" 'hidden:42')));
create_pipeline($node, 'oidc', tables => ['oidc']);
query($node, 'INSERT INTO oidc VALUES (1)');
is_sent('oidc', [1], broker => $address);
is(query($node, 'SELECT DISTINCT pipeline FROM kafka.kafka_transactions'), 'oidc', 'connections of our own are let in too');
$locked->is_redriven($node, 'oidc', 'INSERT INTO oidc VALUES (2)');
is_sent('oidc', [ 1, 2 ], broker => $address);

query($node, q(ALTER USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (SET "sasl.oauthbearer.client.secret" 'wrong')));
like(query($node, q(SELECT state, found FROM kafka.check('kafka') WHERE item = 'Kafka')),
	qr/^missing\|.*HTTP status 401: invalid_client: The secret has expired/, "kafka.check() shows the provider's error");
wait_until { pipeline_field($node, 'oidc', 'reason') =~ /invalid_client/ } "the provider's error in kafka.pipelines";
query($node, q(CALL kafka.drop_pipeline('oidc', force => true)));

# Returns what kafka.check() says about the brokers of a new server with these properties.
sub check_with
{
	my (%properties) = @_;
	my %options = ('security.protocol' => 'sasl_plaintext', 'sasl.mechanism' => 'OAUTHBEARER', %properties);
	my $secrets = join ', ', map { "\"$_\" " . quote(delete $options{$_}) } grep { /client\.(id|secret)|key\.p/ } sort keys %options;

	query($node, 'DROP SERVER IF EXISTS other CASCADE');
	create_server($node, name => 'other', broker => $locked->listener('SASL_PLAINTEXT'), options => \%options);
	query($node, "CREATE USER MAPPING FOR CURRENT_USER SERVER other OPTIONS ($secrets)") if $secrets;
	return query($node, q(SELECT state, found FROM kafka.check('other') WHERE item = 'Kafka'));
}

sub check_oidc
{
	my (%properties) = (method => 'oidc', @_);

	return check_with(map { ("sasl.oauthbearer.$_" => $properties{$_}) } keys %properties);
}

my %account = ('client.id' => 'shop', 'client.secret' => 'hidden:42', scope => 'kafka%20write');
like(check_oidc(%account, 'token.endpoint.url' => 'http://login.invalid/token'), qr/^ok/, "the environment's proxy is used");
like(check_oidc(%account, 'token.endpoint.url' => $provider->url . '/down'), qr/502: the login service is down/,
	'an error that is not JSON is shown too');
like(check_with('enable.sasl.oauthbearer.unsecure.jwt' => 'true', 'sasl.oauthbearer.config' => 'principal=shop scope=a,b'),
	qr/^ok/, 'an unsecured token');

SKIP:
{
	skip 'this librdkafka knows no assertions and no Azure', 5
	  unless eval { check_with('sasl.oauthbearer.metadata.authentication.type' => 'none') };
	my %bearer = ('grant.type' => 'urn:ietf:params:oauth:grant-type:jwt-bearer', 'token.endpoint.url' => $provider->url . '/assertion');
	my %signed = (%bearer, 'assertion.jwt.template.file' => "$files/template.json", 'assertion.claim.sub' => 'shop',
		'assertion.claim.exp.seconds' => 100, 'assertion.claim.jti.include' => 'true');

	like(check_oidc(%bearer, 'assertion.file' => "$files/assertion"), qr/^ok/, 'an assertion from a file');
	like(check_oidc(%signed, 'assertion.private.key.pem' => slurp_file("$files/RS256.pem"), 'assertion.private.key.passphrase' => 'key-secret'),
		qr/^ok/, '... signed by RS256');
	like(check_oidc(%signed, 'assertion.algorithm' => 'ES256', 'assertion.private.key.file' => "$files/ES256.pem"), qr/^ok/, '... or by ES256');
	like(check_oidc(%signed, 'assertion.private.key.file' => "$files/RS256.pem"), qr/no private key can be read/, '... but not without the passphrase');
	like(check_oidc('metadata.authentication.type' => 'azure_imds', 'token.endpoint.url' => $provider->url . '/azure?a=1', config => 'query=resource=kafka'),
		qr/^ok/, "a token from a mock of Azure's metadata service");
}
done_testing;
