# Asks a broker for the settings of topics, without the extension.
package TopicSettings;

use strict;
use warnings;

use Exporter qw(import);
use IPC::Run ();
use JSON::XS ();
use KafkaRequest ();
use TransactionalKafka;

our @EXPORT_OK = qw(settings_of count_replicas);

# Waits until the broker knows the topic, and returns the values of these settings with blanks between them.
sub settings_of
{
	my ($broker, $topic, @names) = @_;

	wait_until { KafkaRequest::count_partitions($broker, $topic) } "topic $topic";
	return join ' ', map { KafkaRequest::topic_setting($broker, $topic, $_) } @names;
}

sub count_replicas
{
	my ($broker, $topic) = @_;
	my ($output, $errors) = ('', '');

	wait_until { KafkaRequest::count_partitions($broker, $topic) } "topic $topic";
	IPC::Run::run([ qw(kcat -L -J -m 30 -b), $broker, '-t', $topic ], '<', \undef, '>', \$output, '2>', \$errors)
	  or die "kcat: $errors";
	return scalar @{ JSON::XS::decode_json($output)->{topics}[0]{partitions}[0]{replicas} };
}

1;
