# The one barrier of the tests. A pipeline has settled when its worker has loaded the newest definition, has finished all
# snapshots, and consumers see everything that has committed. From then on no step of the pipeline is under way that a
# test's next statement could race with.
#
# kafka.wait_for_snapshots() gives all three if there is WAL after the last change of the definition, because a worker
# looks for a new definition before it reads more.
package Barrier;

use strict;
use warnings;

use Exporter qw(import);

our @EXPORT_OK = qw(settle);

# Each try has a short timeout, so that a pipeline that begins to retry is noticed. The released binaries of 1.1 and
# 1.0 lack the function, and those of 1.0 the view too.
my @tries = (
	q(SELECT kafka.wait_for_snapshots(%1$s, timeout => '1s')),
	q(SELECT kafka.wait_for(pipeline => %1$s, timeout => '1s') AND )
	  . q(NOT EXISTS (SELECT FROM kafka.stat_progress_snapshots WHERE pipeline = %1$s)),
	q(SELECT kafka.wait_for(pipeline => %1$s, timeout => '1s')));

my $write_wal = q(SELECT set_config('synchronous_commit', 'local', true), pg_logical_emit_message(true, 'settle', ''));

# A pipeline that a fail-point may hold or end is under the test's control, and is not waited for by default.
my $running = <<'SQL';
SELECT database, pipeline FROM kafka.server_pipelines
WHERE state IN ('starting', 'running', 'subscription_stopped', %s) AND NOT pg_is_in_recovery()
	AND coalesce(current_setting('transactional_kafka.failpoints', true), '') = ''
SQL

sub has_settled
{
	my ($node, $pipeline, %parameters) = @_;

	foreach my $try (@tries)
	{
		my $sql = sprintf $try, TransactionalKafka::quote($pipeline);
		my $answer = eval { TransactionalKafka::query($node, $sql, %parameters) };

		return $answer eq 't' if defined $answer;
		last if $@ !~ /(function|relation) "?kafka\.\S+.* does not exist/;
	}
	die $@;
}

sub describe_wait
{
	my ($node, $pipeline, %parameters) = @_;
	my $state = eval { TransactionalKafka::pipeline_field($node, $pipeline, 'state, reason', %parameters) } // $@;

	return "pipeline $pipeline to settle ($state)";
}

# settle($node, $pipeline, database => ...): returns when the pipeline has settled, and dies if it stops.
sub settle
{
	my @pipeline = @_;
	my ($node, undef, %parameters) = @pipeline;
	my $polls = 0;

	&TransactionalKafka::wait_until(
		sub {
			TransactionalKafka::query($node, $write_wal, %parameters) unless $polls++;
			return has_settled(@pipeline);
		},
		sub { describe_wait(@pipeline) });
	return;
}

# These errors say that no pipeline can run: the server is down, or the database, the extension or the library is absent.
my $nothing_runs = join '|', 'Is the server running', 'the database system is', 'server closed the connection',
  '(database|relation) "[^"]*" (does not exist|is not currently accepting)', 'must be loaded via shared_preload';

# Returns [database, pipeline] for each pipeline of the server that can settle.
sub list_running
{
	my ($node, $database, $or_retrying) = @_;
	my $sql = sprintf $running, $or_retrying ? q('retrying') : 'NULL';
	my $rows = eval { TransactionalKafka::query($node, $sql, database => $database) };

	die $@ if !defined $rows && $@ !~ /$nothing_runs/;
	return map { [ split /\|/, $_, 2 ] } split /\n/, $rows // '';
}

# The same as settle(), but it also returns if the pipeline is stopped or has gone. A slow broker can make any pipeline
# retry, so that ends the wait only with unless_retrying => 1.
sub settle_if_running
{
	my ($node, $pipeline, %parameters) = @_;
	my $database = $parameters{database} || 'postgres';
	my $or_retrying = !delete $parameters{unless_retrying};
	my $error = '';

	&TransactionalKafka::wait_until(
		sub {
			return 1
			  unless grep { $_->[0] eq $database && $_->[1] eq $pipeline } list_running($node, $database, $or_retrying);
			return eval { has_settled($node, $pipeline, %parameters) } // do { $error = ": $@"; 0 };
		},
		sub { describe_wait($node, $pipeline, %parameters) . $error });
	return;
}

# Returns [node, database, pipeline] for each pipeline of this test that can settle. Any database with the extension
# shows those of the whole server.
sub list_all_running
{
	my @found;

	no warnings 'once';    ## no critic (ProhibitNoWarnings)
	foreach my $node (grep { defined $_->{_pid} } @PostgreSQL::Test::Cluster::all_nodes)
	{
		my @pipelines;

		foreach my $database ('postgres', sort keys %{ $node->{databases_with_extension} })
		{
			last if @pipelines = list_running($node, $database);
		}
		push @found, map { [ $node, @$_ ] } @pipelines;
	}
	return @found;
}

# Lets the pipelines settle that may write to the topic: those whose name is its prefix, and otherwise all.
sub settle_writers
{
	my ($topic) = @_;
	my @all = list_all_running();
	my @named = grep { index($topic, "$_->[2].") == 0 } @all;

	settle_if_running($_->[0], $_->[2], database => $_->[1], unless_retrying => 1)
	  foreach @named ? @named : @all;
	return;
}

1;
