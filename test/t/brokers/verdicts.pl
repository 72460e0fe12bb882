# Only a verdict of Kafka about a record, its topic or its partition makes a dead letter. After a fault of the cluster,
# of a clock or of the producer every record arrives.
use strict;
use warnings;

use Test::More;
use Time::HiRes qw(time);
use KafkaRequest ();
use Relay;
use TransactionalKafka;

my ($produce, $metadata, $create_topics, $add_partitions) = (0, 3, 19, 24);

# The broker denies the existence of a topic for a moment, like one that has not heard of it yet.
sub lagging
{
	my ($topic) = @_;
	my $other = uc $topic;
	my ($first, $asked);

	return sub {
		my ($kind, $request) = @_;

		return if $kind != $metadata || index($$request, $topic) < 0;
		$first //= time;
		return if ++$asked > 2 || time > $first + 0.3;
		$$request =~ s/$topic/$other/;
		return sub { ${ $_[0] } =~ s/$other/$topic/ };
	};
}

# Requests of a kind that name the topic have no effect, and get this error so many bytes behind the name.
sub failing
{
	my ($of, $topic, $behind, $error) = @_;
	my $other = substr($topic, 0, -1) . '?';

	return sub {
		my ($kind, $request) = @_;

		# The name follows its length. A dead letter has it in quotes.
		return if $kind != $of || $$request !~ s/(?<!")$topic/$other/;
		return sub { ${ $_[0] } =~ s/\Q$other\E(.{$behind})../$topic . $1 . pack 's>', $error/se };
	};
}

# The records of topic vd_clock look as if the server's clock were an hour late.
sub late_clock
{
	my ($kind, $request) = @_;

	# A batch begins with its offset, length, leader epoch, version 2 and checksum.
	return if $kind != $produce || $$request !~ /vd_clock.*?\0{8}(\0\0\0[^\0]).{4}\x02.{4}/s;
	my ($at, $length) = ($+[0], unpack('N', $1) - 9);

	substr $$request, $at + 6, 16, pack 'q>q>', (int(time - 3600) * 1000) x 2;
	substr $$request, $at - 4, 4, pack 'N', KafkaRequest::crc32c(substr $$request, $at, $length);
	return;
}

# Returns the number of the codec of the first batch that a request has for this topic.
sub find_codec
{
	my ($request, $topic) = @_;

	return $$request =~ /$topic.*?\0{8}.{8}\x02.{4}(..)/s ? unpack('n', $1) & 7 : 0;
}

# The broker answers with this error to each batch of the topic that is compressed by lz4.
sub lacking_lz4
{
	my ($topic, $error) = @_;
	my $refuse = failing($produce, $topic, 8, $error);

	return sub { find_codec($_[1], $topic) == 3 ? $refuse->(@_) : undef };
}

my @denials = map { failing($_, 'vd_acl', 8, 29) } $produce, $add_partitions;
my $relay = Relay->new(
	broker(),
	clock     => \&late_clock,
	acl       => sub { $denials[0]->(@_) // $denials[1]->(@_) },
	codec     => failing($produce, 'vd_codec', 8, 43),
	lz4_43    => lacking_lz4('vd_lz4_43', 43),
	lz4_76    => lacking_lz4('vd_lz4_76', 76),
	topic     => lagging('vd_lagging'),
	partition => lagging('vd_parts'),
	version   => failing($create_topics,  'vd_version', 0, 35),
	cluster   => failing($create_topics,  'vd_cluster', 0, 31),
	id        => failing($add_partitions, 'vd_id',      8, 53));

my $node = new_node('main');
create_server($node, broker => $relay->address);
create_pipeline($node, 'vd', options => { undeliverable => 'dead_letter' });

sub alter { my ($options) = @_; return query($node, "SELECT kafka.alter_pipeline('vd', '$options')"); }
sub payloads { my ($topic) = @_; return [ map { $_->{payload} } consume($topic) ]; }

sub send_to
{
	my ($topic, $value, $partition) = @_;

	return query($node, "SELECT kafka.produce('$topic', '$value', partition => " . ($partition // 'NULL') . ')');
}

sub shows
{
	my ($pattern, $name) = @_;
	my $seen;

	wait_until { ($seen = pipeline_field($node, 'vd', q(state || ': ' || reason))) =~ $pattern }
	sub { "$pattern in: $seen" };
	return like($seen, $pattern, $name);
}

sub arrives
{
	my ($topic, @values) = @_;

	settle($node, 'vd');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(payloads($topic), \@values, "... and $topic gets its records");
}

# Too few brokers for the replicas is also the answer while one of them is down.
alter('{"topic_replication_factor": 2}');
send_to('vd_replicas', 'a');
shows(qr/^retrying: an error from Kafka while creating topic "vd_replicas": (?!creating).*replication factor/, 'a broker is missing: retried');
alter('{"topic_replication_factor": null}');
arrives('vd_replicas', 'a');

foreach my $fault (qw(version cluster))
{
	$relay->apply($fault);
	send_to("vd_$fault", 'a');
	shows(qr/^retrying: an error from Kafka while creating topic "vd_$fault"/, "an error about the $fault: retried");
	$relay->apply;
	arrives("vd_$fault", 'a');
}

create_topic('vd_clock', { 'message.timestamp.before.max.ms' => 600_000 });
$relay->apply('clock');
my $log = -s $node->logfile;
send_to('vd_clock', 'a');
wait_until { logged($node, qr/ERROR:  pipeline "vd": Kafka failed .*Invalid timestamp; compare the clocks/, $log) >= 2 }
'two attempts with a wrong clock';
$relay->apply;
start_anew($node, 'vd');
arrives('vd_clock', 'a');

# The default codec gives way to UNSUPPORTED_FOR_MESSAGE_FORMAT and to UNSUPPORTED_COMPRESSION_TYPE. A resume lets the
# pipeline try it again.
foreach my $error (43, 76)
{
	my @values = map { $_ x 1000 } 'a' .. 'c';

	create_topic("vd_lz4_$error");
	query($node, q(CALL kafka.pause('vd')));
	$relay->apply("lz4_$error");
	$log = -s $node->logfile;
	send_to("vd_lz4_$error", $_) foreach @values;
	query($node, q(CALL kafka.resume('vd')));
	arrives("vd_lz4_$error", @values);
	is(logged($node, qr/restarts: the brokers refuse lz4/, $log), 1, "lz4 is the default, and gives way to error $error");
	is(logged($node, qr/ERROR: /, $log), 0, '... without a failure');
}
$relay->apply;

# Event Hubs gives this answer to another codec than gzip. A codec that the user has chosen doesn't give way.
create_topic('vd_codec');
query($node, q(ALTER SERVER kafka OPTIONS (ADD "compression.type" 'lz4')));
settle($node, 'vd');
$relay->apply('codec');
send_to('vd_codec', 'a');
shows(qr/^retrying: .*compression\.type: Event Hubs takes only gzip/, 'a refused codec is named');
$relay->apply;
query($node, q(ALTER SERVER kafka OPTIONS (DROP "compression.type")));
arrives('vd_codec', 'a');

create_topic('vd_id');
$relay->apply('id');
send_to('vd_id', 'a');
is_stopped($node, 'vd', 'failed', 'not authorized .*Write on the transactional id');
$relay->apply;
alter('{"create_topics": false}');
query($node, q(CALL kafka.resume('vd')));
arrives('vd_id', 'a');

create_topic('vd_lagging');
$relay->apply('topic');
send_to('vd_lagging', 'a');
arrives('vd_lagging', 'a');

create_topic('vd_parts', { partitions => 2 });
send_to('vd_parts', 'a');
settle($node, 'vd');
$relay->apply('partition');
send_to('vd_parts', 'a', 1);
arrives('vd_parts', 'a', 'a');
$relay->apply;

is_deeply(payloads('vd.dead_letter'), [], 'none of these faults has made a dead letter');
is(query($node, 'SELECT count(*) FROM kafka.skipped'), 0, '... or is remembered as a refusal');

# A verdict is about the transactions that had committed when Kafka gave it.
send_to('vd_late', 'before');
send_to('vd_parts', 'before', 2);
settle($node, 'vd');
create_topic('vd_late');
send_to('vd_late', 'after');
arrives('vd_late', 'after');

create_topic('vd_acl');
$relay->apply('acl');
foreach my $value (qw(first second))
{
	send_to('vd_acl', $value);
	settle($node, 'vd');
}
$relay->apply;
send_to('vd_acl', 'granted');
arrives('vd_acl', 'granted');
is_deeply([ values_of('error', consume('vd.dead_letter')) ],
	[ "topic can't be used", 'no such partition', 'record refused by Kafka', "topic can't be used" ],
	'what is really missing makes a dead letter');

done_testing();
