# For tests in which a pipeline's WAL has no more room. Their servers have segments of 1 MB.
package WalRoom;

use strict;
use warnings;

use Exporter qw(import);
use TransactionalKafka;

our @EXPORT = qw(new_small_node write_segments metric topic_rows table_rows await_repair);

sub new_small_node
{
	my ($name, $configuration, %parameters) = @_;

	return new_node($name, "min_wal_size = 2MB\nmax_wal_size = 8MB\n$configuration", extra => ['--wal-segsize=1'],
		%parameters);
}

# Writes segments that no pipeline sends. A checkpoint follows each, at which a slot can move or be invalidated.
# $after_each can wait for the pipelines, so that the server is never too fast for them.
sub write_segments
{
	my ($node, $n, $after_each) = @_;

	foreach (1 .. $n)
	{
		query($node, q{SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal()});
		query($node, 'CHECKPOINT');
		$after_each->() if $after_each;
	}
	return;
}

sub metric
{
	my ($node, $pipeline, $columns) = @_;

	return query($node, "SELECT $columns FROM kafka.metrics WHERE pipeline = '$pipeline'");
}

# These two return "id=n …", for a table with these columns and for a consumer of its topic.
sub table_rows { return query($_[0], "SELECT string_agg(id || '=' || n, ' ' ORDER BY id) FROM $_[1]"); }

sub topic_rows
{
	my ($topic, %consumer) = @_;
	my %rows;

	foreach my $record (grep { defined $_->{payload} } consume($topic, %consumer))
	{
		my ($op, $old, $id, $n) = map { values_of($_, $record) } qw(op before.id after.id after.n);

		if   ($op eq 'd') { delete $rows{$old}; }
		else              { $rows{$id} = $n; }
	}
	return join ' ', map { "$_=$rows{$_}" } sort { $a <=> $b } keys %rows;
}

# Waits until the pipeline runs, and has no other warning than the lasting one.
sub await_repair
{
	my ($node, $pipeline) = @_;

	wait_for_state($node, $pipeline, 'running');
	wait_until {
		query($node, "SELECT count(*) FROM kafka.warnings WHERE pipeline = '$pipeline' AND kind <> 'versions_lost'") eq '0'
	} "the repairs of $pipeline";
	settle($node, $pipeline);
	return;
}

1;
