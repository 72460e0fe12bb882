# Holds the launcher, so that a pipeline whose worker has failed stays in the state "retrying".
package Launcher;

use strict;
use warnings;

use Exporter qw(import);
use TransactionalKafka;

our @EXPORT_OK = qw(freeze_launcher accept_position_while_failing);

# Suspends the launcher in its sleep, where it holds no lock, and returns its process id. SIGCONT lets it continue.
sub freeze_launcher
{
	my ($node) = @_;
	my $asleep = q(SELECT pid FROM pg_stat_activity )
	  . q(WHERE backend_type = 'transactional_kafka launcher' AND wait_event_type = 'Extension');

	return wait_until {
		my $pid = query($node, $asleep) or return 0;

		return $pid if freeze($pid) && query($node, $asleep) eq $pid;
		kill 'CONT', $pid;
		0;
	}
	'the launcher to sleep';
}

# Lets the pipeline fail at a fail-point when it reads the changes of $sql, and calls accept_position() for the end of
# the WAL. Returns the call as background_sql() does, and the caller clears the fail-point.
#
# A retry runs for a moment before it fails, and accept_position() refuses a pipeline that runs. So there is no retry
# until the call has passed that check.
sub accept_position_while_failing
{
	my ($node, $pipeline, $failpoint, $sql) = @_;
	my $launcher = freeze_launcher($node);

	set_failpoint($node, "$failpoint:error");
	query($node, $sql);
	wait_for_state($node, $pipeline, 'retrying');
	my $call = background_sql($node, "CALL kafka.accept_position('$pipeline', pg_current_wal_flush_lsn())");
	wait_until { $call->{run}->pump_nb; $call->{errors} =~ /NOTICE|ERROR/ } 'the answer of accept_position()';
	kill 'CONT', $launcher;
	return $call;
}

1;
