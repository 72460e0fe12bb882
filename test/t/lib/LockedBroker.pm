# A broker with security (test/kafka/secure), which only this test uses: TLS, SASL, client certificates, and only
# granted permissions. Its PLAINTEXT listener is for the administrator.
#
#   my $locked = LockedBroker->new;                 with further settings of the broker, if some are given
#   my %options = $locked->options('SASL_SSL');     of a server; user_mapping() makes what belongs to it
#   $locked->is_redriven($node, 'shop', 'INSERT …');             commits after a crash
#   $locked->grant('User:shop', topic => 'shop.', 'Write');      prefixed; revoke() likewise
package LockedBroker;

use strict;
use warnings;

use Carp qw(croak);
use File::Basename qw(dirname);
use IPC::Run ();
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use KafkaRequest;
use TransactionalKafka;

our @ISA = qw(TransactionalKafka::Broker);
my @started;

my %resource  = (topic => 2, group => 3, cluster => 4, transactional_id => 5);
my %operation = (Read => 3, Write => 4, Create => 5, Describe => 8, DescribeConfigs => 10, IdempotentWrite => 12);

sub new
{
	my ($class, @settings) = @_;
	my $name = File::Basename::basename($0, '.pl');
	my $self = bless { directory => "$PostgreSQL::Test::Utils::tmp_check/${name}_locked", settings => [] }, $class;
	my $output;

	push @started, $self;
	IPC::Run::run([ dirname(__FILE__) . '/../../kafka/secure', $self->{directory},
			'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer', 'super.users=User:ANONYMOUS', @settings ],
		'<', \undef, '>&', \$output, IPC::Run::timeout(240))
	  or croak "secure: $output";
	%{ $self->{listeners} } = slurp_file("$self->{directory}/addresses") =~ /^(\S+) (\S+)$/mg;
	$self->{address} = $self->{listeners}->{PLAINTEXT};
	return $self;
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
		'security.protocol' => $name eq 'EXPIRED' ? 'sasl_ssl' : lc $name,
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
	wait_until { logged($node, qr/fail-point "after-prepare-commit" waits/, $log) } 'a prepared checkpoint', 30;
	$which .= ' AND checkpoint_id = ' . query($node, "SELECT checkpoint_id $which AND state = 'prepared'");
	query($node, q(ALTER SYSTEM SET transactional_kafka.failpoints = ''));
	terminate_worker($node, $pipeline);
	set_failpoint($node, '');
	wait_until { query($node, "SELECT state $which") ne 'prepared' } 'the end of the prepared checkpoint', 60;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(query($node, "SELECT state, attempt, outcome $which"), 'committed|1|redriven', "$pipeline: the next start commits the prepared checkpoint");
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
	my $bytes = KafkaRequest::call($self->{address}, 29, 1, pack('c n c n n c c', 1, 0xffff, 1, 0xffff, 0xffff, 1, 1));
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
	wait_until { $self->granted(@acl) } "the ACL @acl", 30;
	return;
}

sub revoke
{
	my ($self, @acl) = @_;

	die "not granted: @acl" unless $self->granted(@acl);
	my ($error) = unpack 'x4 x4 s>', KafkaRequest::call($self->{address}, 31, 1, pack('N', 1) . acl(@acl));
	die "DeleteAcls: error $error" if $error;
	wait_until { !$self->granted(@acl) } "the end of the ACL @acl", 30;
	return;
}

END
{
	my $status = $?;
	$_->kill9 foreach @started;
	$? = $status;
}

1;
