# For one key, source.lsn, source.sequence and the headers pg.lsn and pg.seq never go back: not from a copied row to a
# change that was open when the row was read, not from a change to a later snapshot, and not after a restart.
use strict;
use warnings;

use CopiedTables;
use JSON::PP ();
use Session;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

# Returns what sinks order by, as strings that sort like the numbers.
sub positions
{
	my ($record) = @_;
	my $source = value($record)->{source};

	return (
		lsn => sprintf('%020d', $source->{lsn}),
		sequence => sprintf('%020d %020d', map { $_ // 0 } @{ JSON::PP::decode_json($source->{sequence}) }),
		headers => sprintf('%020d %020d', @{ $record->{headers} }{qw(pg.lsn pg.seq)}));
}

# Returns the operations of each key, and a list of the positions that don't grow. Two copies of a row may have the
# same.
sub read_positions
{
	my ($topic) = @_;
	my (%operations, %before, @wrong);

	foreach my $record (grep { defined $_->{payload} } consume($topic))
	{
		my ($id) = $record->{key} =~ /(\d+)/;
		my %now = positions($record);

		$operations{$id} .= $record->{headers}->{'pg.op'};
		foreach my $field (sort keys %{ $before{$id} || {} })
		{
			my $order = $now{$field} cmp $before{$id}->{$field};

			push @wrong, "$field of row $id after $operations{$id}"
			  if $order < 0 || ($order == 0 && $operations{$id} !~ /rr$/);
		}
		$before{$id} = \%now;
	}
	return (\%operations, \@wrong);
}

sub resync
{
	my ($pipeline) = @_;

	query($node, "SELECT kafka.resync('$pipeline')");
	settle($node, $pipeline);
	return;
}

my $open = Session->new($node, 'postgres');

sub in_open_transaction
{
	my @statements = @_;

	foreach my $statement (@statements)
	{
		my (undef, $error) = $open->run($statement);
		die $error if defined $error;
	}
	return;
}

subtest 'changes that are open while their rows are copied' => sub {
	query($node, 'CREATE TABLE few (id int PRIMARY KEY, v text); INSERT INTO few SELECT generate_series(1, 8)');
	create_pipeline($node, 'positions', tables => ['few'], options => { metadata_headers => 'true' });

	# Row 2 is changed by another transaction after the open one began, and row 4 is locked by a third one.
	in_open_transaction('BEGIN', q(UPDATE few SET v = 'open' WHERE id = 1));
	query($node, q(UPDATE few SET v = 'sent' WHERE id = 2));
	query($node, q(BEGIN; SELECT FROM few WHERE id = 4 FOR KEY SHARE; PREPARE TRANSACTION 'locker'));
	in_open_transaction(
		q(UPDATE few SET v = 'open' WHERE id IN (2, 4)),
		'SAVEPOINT a', 'DELETE FROM few WHERE id = 3',
		'SAVEPOINT b', 'DELETE FROM few WHERE id = 5', 'ROLLBACK TO b');
	query($node, q(BEGIN; UPDATE few SET v = 'prepared' WHERE id = 6; PREPARE TRANSACTION 'writer'));
	resync('positions');
	in_open_transaction(q(UPDATE few SET v = 'open' WHERE id = 7));
	resync('positions');
	in_open_transaction('COMMIT');
	query($node, "COMMIT PREPARED '$_'") foreach qw(locker writer);
	all_sent($node, 'positions');
	with_new_worker { start_anew($node, 'positions') } $node, 'positions';
	query($node, q(UPDATE few SET v = 'after a restart' WHERE id IN (1, 8)));
	all_sent($node, 'positions');

	my ($operations, $wrong) = read_positions('positions.public.few');
	is_deeply($operations,
		{ 1 => 'rrruu', 2 => 'rurru', 3 => 'rrrd', 4 => 'rrru', 5 => 'rrr', 6 => 'rrru', 7 => 'rrru', 8 => 'rrru' },
		'the rows were copied while the changes were open');
	is_deeply($wrong, [], 'no position goes back');
};

subtest 'an open UPDATE of many blocks, against their order' => sub {
	my $rows = by_tier(1000, 3000);

	query($node, "CREATE TABLE many (id int PRIMARY KEY, v text); INSERT INTO many SELECT generate_series(1, $rows)");
	create_pipeline($node, 'backwards', tables => ['many'], options => { metadata_headers => 'true' });
	in_open_transaction('BEGIN', q(UPDATE many SET v = 'open' WHERE id = 1));
	query($node, q(UPDATE many SET v = 'sent' WHERE id > 1));
	in_open_transaction(
		'DO ' . quote("BEGIN FOR i IN REVERSE $rows..2 LOOP UPDATE many SET v = 'open' WHERE id = i; END LOOP; END"));
	resync('backwards');
	in_open_transaction('COMMIT');
	all_sent($node, 'backwards');

	my ($operations, $wrong) = read_positions('backwards.public.many');
	is(scalar(grep { $_ eq 'ruru' } values %$operations), $rows - 1,
		'the rows were copied while the changes were open');
	is_deeply($wrong, [], 'no position goes back');
};

subtest 'snapshots under load' => sub {
	my $tables = CopiedTables->new($node, 'hot', rows => 300);

	create_pipeline($node, 'loaded', tables => ['hot_k'], options => { metadata_headers => 'true' });
	$tables->start_load(clients => 4, rate => 300);
	consume_until('loaded.public.hot_k', sub { grep { $_->{headers}{'pg.op'} eq 'u' } @_ });
	foreach (1 .. 3)
	{
		# On a slow machine the writers have deleted all the rows that they update.
		query($node, 'UPDATE hot_k SET v = v + 1 WHERE id = (SELECT max(id) FROM hot_k)');
		resync('loaded');
	}
	$tables->stop_load;
	all_sent($node, 'loaded');

	my ($operations, $wrong) = read_positions('loaded.public.hot_k');
	cmp_ok(scalar(grep {/ur/} values %$operations), '>', 0, 'rows were copied after their changes');
	is_deeply($wrong, [], 'no position goes back');
};

$open->finish;
done_testing();
