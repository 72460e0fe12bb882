# A broker with security (test/programs/kafka/secure), which only this test uses: TLS, SASL, client certificates, and
# only granted permissions. Its PLAINTEXT listener is for the administrator.
#
# It has no topics and no ACLs. One with further settings is new, and ends with the test. One without may have served an
# earlier test, so its log and its transactional ids are not only this test's.
#
#   my $locked = LockedBroker->new(@settings);
#   my %options = $locked->options('SASL_SSL');     of a server; user_mapping() makes what belongs to it
#   $locked->is_redriven($node, 'shop', 'INSERT …');             commits after a crash
#   $locked->grant('User:shop', topic => 'shop.', 'Write');      prefixed; revoke() likewise
package LockedBroker;

use strict;
use warnings;

use Carp qw(croak);
use Digest::SHA qw(hmac_sha512);
use File::Basename qw(dirname);
use IPC::Run ();
use Pool ();
use PostgreSQL::Test::Utils qw(slurp_file);
use Proxy ();
use Test::More;
use KafkaRequest;
use TransactionalKafka;

our @ISA = qw(TransactionalKafka::Broker);
my @started;

my %resource  = (topic => 2, group => 3, cluster => 4, transactional_id => 5);
my %operation = (
	Read => 3, Write => 4, Create => 5, Delete => 6, Alter => 7, Describe => 8, DescribeConfigs => 10, AlterConfigs => 11,
	IdempotentWrite => 12);

# SASL_PLAINTEXT takes unsigned tokens, so that tests of OAUTHBEARER need no broker of their own.
my @defaults = (
	'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
	'super.users=User:ANONYMOUS',
	'listener.name.sasl_plaintext.sasl.enabled.mechanisms=OAUTHBEARER',
	'listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config='
	  . 'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;');

my $any_acl = pack 'c n c n n c c', 1, 0xffff, 1, 0xffff, 0xffff, 1, 1;

sub new
{
	my ($class, @settings) = @_;
	my $lent = !@settings && Pool::lease('locked');
	my $own  = "$PostgreSQL::Test::Utils::tmp_check/" . File::Basename::basename($0, '.pl') . '_locked';
	my $self = bless { directory => $lent || $own, settings => [] }, $class;

	push @started, $self unless $lent;
	$self->command('recycle') if $lent;
	my $used = -e $self->file('addresses');

	$self->create(@settings) unless $used;
	%{ $self->{listeners} } = $self->text('addresses') =~ /^(\S+) (\S+)$/mg;
	$self->{address} = $self->{listeners}->{PLAINTEXT};
	$self->restore if $used;
	return $self;
}

sub create
{
	my ($self, @settings) = @_;
	my $output;

	IPC::Run::run([ dirname(__FILE__) . '/../../programs/kafka/secure', $self->{directory}, @defaults, @settings ],
		'<', \undef, '>&', \$output)
	  or croak "secure: $output";
	return;
}

# Undoes what an earlier test has done.
sub restore
{
	my ($self) = @_;

	KafkaRequest::call($self->{address}, 31, 1, pack('N', 1) . $any_acl);
	$self->set_scram_password('scram-secret');
	$self->delete_topics;
	wait_until { $self->count_acls == 0 } 'a broker without ACLs';
	return;
}

# Sets the password of "shop" for SCRAM-SHA-512 (AlterUserScramCredentials), and returns when it is in force.
sub set_scram_password
{
	my ($self, $password) = @_;
	my ($salt, $iterations) = ('salt', 4096);
	my $salted = my $block = hmac_sha512($salt . pack('N', 1), $password);
	my $compact = sub { return chr(1 + length $_[0]) . $_[0]; };

	$salted ^= $block = hmac_sha512($block, $password) foreach 2 .. $iterations;
	my $credential = $compact->('shop') . pack('c N', 2, $iterations) . $compact->($salt) . $compact->($salted);
	my $error = unpack 'x4 x x5 s>', KafkaRequest::call($self->{address}, 51, 0, "\1\2$credential\0\0", 1);

	die "AlterUserScramCredentials: error $error" if $error;

	# The broker applies the controller's records in their order.
	$self->$_('User:nobody', topic => 'nothing', 'Read') foreach qw(grant revoke);
	return;
}

# Returns the proxy through which clients reach the listener PROXIED. TLS hides the requests from it.
sub start_proxy
{
	my ($self) = @_;
	my $proxy = Proxy->new($self->listener('PROXIED') =~ /(\d+)$/);
	my ($port) = $self->text('server.properties') =~ m{^listeners=PROXIED://localhost:(\d+)}m;

	$proxy->forward_to("127.0.0.1:$port");
	$proxy->opaque;
	return $proxy;
}

sub listener { my ($self, $name) = @_; return $self->{listeners}->{$name}; }
sub file     { my ($self, $name) = @_; return "$self->{directory}/$name"; }
sub text     { my ($self, $name) = @_; return slurp_file($self->file($name)); }

# Returns how often the broker's log matches, from an offset on.
sub log_has
{
	my ($self, $pattern, $offset) = @_;
	my $log = slurp_file($self->file('log'), $offset || 0);

	return scalar(() = $log =~ /$pattern/g);
}

sub log_size { my ($self) = @_; return -s $self->file('log'); }

# Returns a server's options for a listener. All files are given by value, because the user may be no superuser.
sub options
{
	my ($self, $name, $mechanism) = @_;
	my %options = (
		'bootstrap.servers' => $self->listener($name),
		'security.protocol' => $name =~ /^(EXPIRED|PROXIED)$/ ? 'sasl_ssl' : lc $name,
		'ssl.ca.pem'        => $self->text('ca.pem'));

	$options{'sasl.mechanism'} = $mechanism || 'PLAIN' if $name ne 'SSL';
	$options{'ssl.certificate.pem'} = $self->text('client.pem') if $name eq 'SSL';
	return %options;
}

# Returns the options of the user mapping for this server.
sub secrets
{
	my ($self, $name, $mechanism) = @_;

	return ('ssl.key.pem' => $self->text('client.key'), 'ssl.key.password' => 'key-secret') if $name eq 'SSL';
	return ('sasl.username' => 'shop', 'sasl.password' => ($mechanism || 'PLAIN') eq 'PLAIN' ? 'plain-secret' : 'scram-secret');
}

# Creates the server (named "kafka" by default) and its owner's user mapping, without writing the statement to a log.
sub make_server
{
	my ($self, $node, $listener, %o) = @_;
	my %options = $self->options($listener, $o{mechanism});
	my %secrets = $self->secrets($listener, $o{mechanism});
	my $name = $o{name} || 'kafka';

	TransactionalKafka::create_server($node, name => $name, broker => delete $options{'bootstrap.servers'}, options => \%options);
	query($node, "SET log_statement = none; SET log_min_error_statement = panic;\n"
		  . "CREATE USER MAPPING FOR CURRENT_USER SERVER $name OPTIONS ("
		  . join(', ', map { "\"$_\" " . quote($secrets{$_}) } sort keys %secrets) . ')');
	return;
}

# Runs a statement whose checkpoint a worker prepares, and ends the worker there. The next one must commit the checkpoint
# in Kafka, by our own client for Kafka's protocol.
sub is_redriven
{
	my ($self, $node, $pipeline, $statement) = @_;
	my $log   = -s $node->logfile;
	my $which = 'FROM kafka.checkpoints WHERE pipeline = ' . quote($pipeline);

	set_failpoint($node, 'after-prepare-commit:wait');
	query($node, $statement);
	wait_until { logged($node, qr/fail-point "after-prepare-commit" waits/, $log) } 'a prepared checkpoint';
	$which .= ' AND checkpoint_id = ' . query($node, "SELECT checkpoint_id $which AND state = 'prepared'");
	query($node, q(ALTER SYSTEM SET transactional_kafka.failpoints = ''));
	terminate_worker($node, $pipeline);
	set_failpoint($node, '');
	wait_until { query($node, "SELECT state $which") ne 'prepared' } 'the end of the prepared checkpoint';
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(query($node, "SELECT state, attempt, outcome $which"), 'committed|1|redriven', "$pipeline: the next start commits the prepared checkpoint");
}

# Checks that a pipeline whose login is refused makes only a few attempts in each start. librdkafka reconnects by a
# timer, as often as the machine lets the worker live, so that timer is set to ten minutes. A new proxy counts, because
# the broker's log may still get lines for earlier starts.
sub has_few_logins
{
	my ($node, $pipeline, $server) = @_;
	my ($host, $port) = split /:/, query($node, <<"SQL");
SELECT option_value FROM pg_foreign_server, pg_options_to_table(srvoptions)
WHERE srvname = '$server' AND option_name = 'bootstrap.servers'
SQL
	my %slow =
	  ('reconnect.backoff.ms' => 600_000, 'reconnect.backoff.max.ms' => 600_000, 'broker.address.family' => 'v4');
	my $proxy = Proxy->new;
	my $log = -s $node->logfile;
	my $failures = sub { return logged($node, qr/ERROR:  pipeline "$pipeline": /, $log); };
	my $alter = sub {
		my ($to, @changes) = @_;
		my $list = join ', ', qq(SET "bootstrap.servers" '$host:$to'), @changes;

		query($node, "ALTER SERVER $server OPTIONS ($list)");
	};

	$proxy->forward_to("127.0.0.1:$port");
	$proxy->opaque;
	$alter->($proxy->address =~ /(\d+)$/, map { qq(ADD "$_" '$slow{$_}') } sort keys %slow);
	wait_until { $proxy->connections && $failures->() >= 2 } "two failures of $pipeline";

	# The clients are two producers and their describers, with up to two connections each. One more start may be under
	# way.
	my ($clients, $logins, $starts) = (4, $proxy->connections, $failures->() + 1);
	$alter->($port, map { qq(DROP "$_") } sort keys %slow);
	note "$logins logins in at most $starts starts";
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return cmp_ok($logins, '<=', 2 * $clients * $starts, '... and a start makes only a few attempts');
}

# Grants what a pipeline needs whose tables' topics begin like this.
sub grant_pipeline
{
	my ($self, $principal, $topics) = @_;

	$self->grant($principal, transactional_id => 'pg.', 'Write');
	$self->grant($principal, topic => 'pg.', $_) foreach qw(Write Read Create DescribeConfigs);
	$self->grant($principal, topic => $topics, $_) foreach qw(Write Create);
	return;
}

# ACLs: they allow an operation from any host, for a prefix of names, or with name => 1 for a single name. The functions
# return when the broker applies the change.
sub acl
{
	my ($principal, $kind, $name, $operation, $literal) = @_;

	die "no ACL: $kind, $operation" if !$resource{$kind} || !$operation{$operation};
	return pack('c n/a* c n/a* n/a* c c', $resource{$kind}, $name, $literal ? 3 : 4, $principal, '*', $operation{$operation}, 3);
}

sub granted
{
	my ($self, @acl) = @_;
	my ($error, $found) = unpack 'x4 s> x2 N', KafkaRequest::call($self->{address}, 29, 1, acl(@acl));

	die "DescribeAcls: error $error" if $error;
	return $found > 0;
}

# all existing ACLs
sub count_acls
{
	my ($self) = @_;
	my $bytes = KafkaRequest::call($self->{address}, 29, 1, $any_acl);
	my ($error, $resources, $rest) = unpack 'x4 s> x2 N a*', $bytes;
	my $count = 0;

	die "DescribeAcls: error $error" if $error;
	foreach (1 .. $resources)
	{
		(my $acls, $rest) = unpack 'x n/x x N a*', $rest;
		$count += $acls;
		$rest = substr $rest, length pack('n/a* n/a*', unpack 'n/a* n/a*', $rest) . 'xx' foreach 1 .. $acls;
	}
	return $count;
}

sub grant
{
	my ($self, @acl) = @_;
	my ($error) = unpack 'x4 x4 s>', KafkaRequest::call($self->{address}, 30, 1, pack('N', 1) . acl(@acl));

	die "CreateAcls: error $error" if $error;
	wait_until { $self->granted(@acl) } "the ACL @acl";
	return;
}

sub revoke
{
	my ($self, @acl) = @_;

	die "not granted: @acl" unless $self->granted(@acl);
	my ($error) = unpack 'x4 x4 s>', KafkaRequest::call($self->{address}, 31, 1, pack('N', 1) . acl(@acl));
	die "DeleteAcls: error $error" if $error;
	wait_until { !$self->granted(@acl) } "the end of the ACL @acl";
	return;
}

END
{
	my $status = $?;
	$_->kill9 foreach @started;
	$? = $status;
}

1;
