# Servers that can't prove that they are the original: copies of a running server's disk, and new containers.
package Clones;

use strict;
use warnings;

use Exporter qw(import);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::RecursiveCopy;
use TransactionalKafka;

our @EXPORT_OK = qw(copy_disk move_data_directory count_probing_starts await_sentry count_sentries forget_original
  $REAL_PROBES);

# Tests probe five times faster, which leaves no time for an answer.  A server that must get one needs this setting.
our $REAL_PROBES = "transactional_kafka.test_speedup = 1\n";

# Returns a server, not yet started, from a copy of the disk of a running one. Nobody may write meanwhile.
sub copy_disk
{
	my ($node, $name) = @_;
	my $clone = PostgreSQL::Test::Cluster->new($name);

	query($node, 'CHECKPOINT');
	PostgreSQL::Test::RecursiveCopy::copypath($node->data_dir, $node->backup_dir . "/$name",
		filterfn => sub { $_[0] ne 'postmaster.pid' });
	$clone->init_from_backup($node, $name);
	$clone->append_conf('postgresql.conf', $REAL_PROBES);
	return $clone;
}

# Gives the data directory of a stopped server another inode. For a pipeline that is like a volume on another machine.
sub move_data_directory
{
	my ($node) = @_;
	my $path = $node->data_dir;

	rename $path, "$path.old" or die "$path: $!";
	mkdir $path, 0700 or die "$path: $!";
	foreach my $file (glob "$path.old/*")
	{
		rename $file, $path . substr($file, length "$path.old") or die "$file: $!";
	}
	rmdir "$path.old" or die "$path.old: $!";
	return;
}

sub count_probing_starts
{
	my ($node) = @_;

	return logged($node, qr/LOG:  pipeline "\w+" asks whether another server runs it/);
}

# Returns when a pipeline without a worker answers probes.
sub await_sentry
{
	my ($node, $pipeline) = @_;

	wait_until { query($node, "SELECT 1 FROM pg_stat_activity WHERE query = 'answers probes for pipeline $pipeline'") }
	"the sentry of $pipeline";
	return;
}

sub count_sentries
{
	my ($node) = @_;

	return query($node, q(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'transactional_kafka sentry'));
}

# Lets the restored pipelines of a database run beside their originals, as those of a dump from before 2.0 do.
sub forget_original
{
	my ($node, $database) = @_;

	query($node, 'DELETE FROM kafka.pipeline_home', database => $database);
	return;
}

1;
