# A broker that requires TLS and authentication: what works with it, what each fault reports, that no fault causes a
# flood of attempts, and that the pipeline recovers after each correction.
use strict;
use warnings;

use Test::More;
use KafkaRequest;
use LockedBroker;
use TransactionalKafka;

my $locked  = LockedBroker->new;
my $address = $locked->address;
my $node    = new_node('main');

$locked->grant_pipeline($_, 'locked_') foreach 'User:shop', 'User:CN=client';

sub sql_of
{
	my ($action, %options) = @_;
	return join ', ', map { "$action \"$_\"" . (defined $options{$_} ? ' ' . quote($options{$_}) : '') } sort keys %options;
}

# Changes options of servers and user mappings without logging them. They take effect immediately and together, because
# a certificate without its key would stop the pipeline.
sub alter
{
	my (@changes) = @_;
	my $sql = '';

	while (my ($what, $action, $options) = splice @changes, 0, 3)
	{
		$sql .= "ALTER $what OPTIONS (" . sql_of($action, %$options) . ');';
	}
	query($node, "SET log_statement = none; SET log_min_error_statement = panic; BEGIN; $sql COMMIT");
	return;
}

# Checks that the latest change stops the pipeline, that the reason is in the view and in the log, and that each of its
# starts gives up when it is refused. $refused is what the broker logs for each attempt.
sub is_refused
{
	my ($name, $reason, $refused, $what) = @_;
	my $log        = -s $node->logfile;
	my $broker_log = $locked->log_size;

	query($node, "INSERT INTO $name SELECT max(id) + 1 FROM $name");
	wait_until { logged($node, qr/ERROR:  pipeline "$name": .*$reason/, $log) >= 2 } "two failures of $name";
	my ($state, $why) = split /\|/,
	  (wait_until { pipeline_field($node, $name, 'state, reason') =~ s/^starting.*//sr } 'the end of a start'), 2;
	note $why;
	is($state, 'retrying', "$what: the log says why, and the pipeline tries again");
	like($why, $reason, '... the view says why too');
	ok((wait_until { $locked->log_has($refused, $broker_log) } "$refused"), '... the broker has noticed');
	LockedBroker::has_few_logins($node, $name, $name =~ s/^locked_//r);
	return;
}

sub heals
{
	my ($name, $what) = @_;
	my $last = query($node, "SELECT max(id) FROM $name");

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_sent($name, [ 1 .. $last ], broker => $address);
	wait_for_state($node, $name, 'running');    # a prepared checkpoint that is committed again is in Kafka before that
	is(pipeline_field($node, $name, q(state || coalesce(reason, ''))), 'running', "$what: it recovers by itself after the correction");
	return;
}

#
# Our identity: SASL over TLS
#
$locked->make_server($node, 'SASL_SSL', name => 'sasl');
table_pipeline($node, 'locked_sasl', server => 'sasl', broker => $address);

alter('USER MAPPING FOR CURRENT_USER SERVER sasl', SET => { 'sasl.password' => 'Open-Sesame' });
is_refused('locked_sasl', qr/localhost:\d+.*Authentication failed: Invalid username or password/,
	qr/Failed authentication.*Invalid username or password/, 'a wrong password');
alter('USER MAPPING FOR CURRENT_USER SERVER sasl', SET => { 'sasl.password' => 'plain-secret' });
heals('locked_sasl', 'a wrong password');

# the certificates that we trust
my %right = $locked->options('SASL_SSL');
alter('SERVER sasl', SET => { 'bootstrap.servers' => $locked->listener('EXPIRED') });
is_refused('locked_sasl', qr/certificate of localhost:\d+ is refused: certificate has expired/, qr/Failed authentication/, 'an expired certificate');
alter('SERVER sasl', SET => { 'bootstrap.servers' => $right{'bootstrap.servers'} =~ s/localhost/127.0.0.1/r });
is_refused('locked_sasl', qr/certificate of 127\.0\.0\.1:\d+ is refused: IP address mismatch/, qr/Failed authentication/, 'a wrong host name');
alter('SERVER sasl', SET => { 'bootstrap.servers' => $right{'bootstrap.servers'}, 'ssl.ca.pem' => $locked->text('other-ca.pem') });
is_refused('locked_sasl', qr/certificate of localhost:\d+ is refused: unable to get local issuer certificate/, qr/Failed authentication/, 'an unknown CA');
alter('SERVER sasl', SET => { 'ssl.ca.pem' => $right{'ssl.ca.pem'} });
heals('locked_sasl', 'a certificate that is not trusted');

#
# Our identity: client certificates
#
$locked->make_server($node, 'SSL', name => 'mutual');
table_pipeline($node, 'locked_mutual', server => 'mutual', broker => $address);
my ($server, $mapping) = ('SERVER mutual', 'USER MAPPING FOR CURRENT_USER SERVER mutual');
alter($server, SET => { 'ssl.certificate.pem' => $locked->text('expired-client.pem') },
	$mapping, SET => { 'ssl.key.pem' => $locked->text('expired-client.key') });
is_refused('locked_mutual', qr/client certificate \(ssl\.certificate\.pem\) has expired: .*localhost:\d+/, qr/Failed authentication/, 'an expired client certificate');
alter($server, DROP => { 'ssl.certificate.pem' => undef }, $mapping, DROP => { 'ssl.key.pem' => undef, 'ssl.key.password' => undef });
is_refused('locked_mutual', qr/broker wants a client certificate, and none is set \(ssl\.certificate\.pem\): .*localhost:\d+/, qr/Failed authentication/, 'no client certificate');
alter($server, ADD => { 'ssl.certificate.pem' => $locked->text('client.pem') }, $mapping, ADD => { $locked->secrets('SSL') });
heals('locked_mutual', 'a client certificate');

#
# Committing a prepared transaction after a crash, by our own client for Kafka's protocol, uses the same authentication.
#
foreach my $name ('locked_sasl', 'locked_mutual')
{
	$locked->is_redriven($node, $name, "INSERT INTO $name SELECT max(id) + 1 FROM $name");
	heals($name, 're-drive');
	is(query($node, "SELECT count(*) FROM kafka.kafka_transactions WHERE pipeline = '$name' AND state IS NOT NULL"), 2,
		'... and its transactions are listed');
}
# A user mapping that only says where its role may produce is no account for Kafka. Then that of PUBLIC is used.
query($node, q(SET log_statement = none; CREATE USER MAPPING FOR PUBLIC SERVER sasl OPTIONS ("sasl.username" 'shop', "sasl.password" 'plain-secret');
	DROP USER MAPPING FOR CURRENT_USER SERVER sasl; CREATE USER MAPPING FOR CURRENT_USER SERVER sasl OPTIONS (allowed_topics 'some')));
query($node, 'INSERT INTO locked_sasl SELECT max(id) + 1 FROM locked_sasl');
heals('locked_sasl', q(PUBLIC's account));
is(logged($node, qr/PANIC|terminated by signal/), 0, 'no process of the server has crashed');
done_testing();
