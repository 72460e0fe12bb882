# Slows the reads of a relay, and ends the writes at its source.
package Pace;

use strict;
use warnings;

use Exporter qw(import);
use TransactionalKafka;

our @EXPORT_OK = qw(set_read_rate stop_writers);

# Returns when all processes have got the signal. What was read earlier at the same rate still counts.
sub set_read_rate
{
	my ($relay, $rate) = @_;
	my $setting = 'transactional_kafka.max_read_rate';

	query($relay, "ALTER SYSTEM SET $setting = '$rate'; SELECT pg_reload_conf()");
	wait_until {
		query($relay, "SELECT 1 FROM pg_settings WHERE (name, setting) = ('$setting', pg_size_bytes('$rate')::text)")
	} "the rate $rate";
	return;
}

# Ends pgbench. Its sessions may still commit after that.
sub stop_writers
{
	my ($source, $load) = @_;

	$load->kill_kill;
	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) }
	'the end of the writers';
	return;
}

1;
