# Several servers write to one topic, with the examples of doc/servers.md: shards that were made apart, and copies by
# pg_basebackup, which have the same transactional ids unless somebody changes them.
use strict;
use warnings;

use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $page = read_section('servers', 'Shards') . read_section('../examples/README', 'Shards that were cloned');
my ($create, $prefix, $split, $forget) = $page =~ /^```sql\n(.*?)^```/msg;
isnt($forget, undef, 'four examples');
s/\bshop\b/shards/g foreach $create, $prefix, $split, $forget;
my @create = $create =~ /^(CALL .*?;)$/msg;

my $eu = new_node('eu');
my $us = new_node('us');
create_server($_, name => 'events') foreach $eu, $us;

sub finishes
{
	my ($session) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$session->{run}->finish;
	# create_pipeline() warns if the start takes more than ten seconds.
	$session->{errors} =~ s/^WARNING: .* does not send them yet\n//m;
	is($session->{errors} =~ s/^(?:NOTICE|DETAIL|HINT).*\n//gmr, '', 'the session has succeeded');
	return;
}

# Both send everything, and from now on no pipeline disturbs the other.
sub coexist
{
	my ($pipeline, $write, @nodes) = @_;
	my $round = sub {
		$write->($_) foreach @nodes;
		settle($_, $pipeline) foreach @nodes;
		return join ' ', map { worker_pid($_, $pipeline) || 'none' } @nodes;
	};

	return wait_until { my $before = $round->(); $before !~ /none/ && $round->() eq $before } "pipelines $pipeline that leave each other alone";
}

subtest 'two servers write to one topic' => sub {
	my %shard = (eu => [ $eu, 'orders', 1 ], us => [ $us, 'orders_us', 10001 ]);
	my $each = sub { my ($do) = @_; return map { $do->(@{ $shard{$_} }) } sort keys %shard };

	$each->(sub { my ($node, $table, $first) = @_;
			query($node, "CREATE TABLE $table (id int PRIMARY KEY, n int); INSERT INTO $table SELECT $first - 1 + i, 1 FROM generate_series(1, 100) i") });

	# Both create the topic at the same moment.
	finishes($_) foreach map { background_sql($_->[0], $_->[1]) } [ $eu, $create[0] ], [ $us, $create[1] ];
	settle($_, 'shards') foreach $eu, $us;
	my $worker = worker_pid($us, 'shards');
	my @load = $each->(sub { my ($node, $table, $first) = @_;
			background_sql($node, "DO \$\$BEGIN FOR i IN $first + 100 .. $first + 299 LOOP INSERT INTO $table VALUES (i, 0); UPDATE $table SET n = 1 WHERE id = i; COMMIT; END LOOP; END\$\$") });
	terminate_worker($eu, 'shards');
	finishes($_) foreach @load;
	all_sent($_, 'shards') foreach $eu, $us;
	is(worker_pid($us, 'shards'), $worker, 'the start of one pipeline does not disturb the other');

	my (%rows, %last, @late);
	foreach my $record (consume('shards.public.orders'))
	{
		my $value = value($record);
		my ($name, $lsn) = @{ $value->{source} }{qw(name lsn)};

		push @{ $rows{$name}{ $value->{after}{id} } }, "$value->{op}$value->{after}{n}";
		next if $value->{op} eq 'r';
		push @late, $value->{after}{id} if $lsn < ($last{$name}{ $record->{partition} } || 0);
		$last{$name}{ $record->{partition} } = $lsn;
	}
	my %expected = map { my $first = $shard{$_}[2]; $_ => { map { ($first - 1 + $_ => $_ <= 100 ? ['r1'] : [ 'c0', 'u1' ]) } 1 .. 300 } } keys %shard;
	is_deeply(\%rows, \%expected, 'the topic has each version of each row once, with the name of its source');
	is_deeply(\@late, [], 'the records of each server are in commit order');
	isnt(pipeline_field($eu, 'shards', 'progress_topic'), pipeline_field($us, 'shards', 'progress_topic'), 'each has its own progress topic');
	is(query($_, 'SELECT count(*) FROM kafka.kafka_transactions WHERE orphan'), 0, 'and no orphans of the other') foreach $eu, $us;
	query($_, q(CALL kafka.drop_pipeline('shards', force => true))) foreach $eu, $us;
	query($eu, 'DROP TABLE orders');
};
$us->stop;

my $copy = PostgreSQL::Test::Cluster->new('copy');
subtest 'copies with the same transactional ids: the state says what to do' => sub {
	my %id;

	query($eu, 'CREATE TABLE twins (id int PRIMARY KEY, n int)');
	$eu->backup('new');
	$copy->init_from_backup($eu, 'new');
	$copy->start;
	create_pipeline($_, 'twins', tables => ['twins'], server => 'events', options => { envelope => 'plain', source_name => $_->name }) foreach $eu, $copy;
	my $write = sub {
		my ($node) = @_;

		$id{ $node->name }++;
		query($node, 'INSERT INTO twins VALUES (' . ($id{ $node->name } + ($node == $copy ? 10000 : 0)) . ')');
	};
	wait_until { $write->($_) foreach $eu, $copy; pipeline_field($copy, 'twins', 'hint') =~ /another server uses the same transactional ids.*transactional_id_prefix/ }
	'a hint';
	query($copy, $prefix =~ s/'shards'/'twins'/r);
	coexist('twins', $write, $eu, $copy);

	my %sent;
	push @{ $sent{ $_->{headers}{'pg.source'} } }, value($_)->{id} foreach consume('twins.public.twins');
	@{ $sent{$_} } = sort { $a <=> $b } @{ $sent{$_} } foreach keys %sent;
	is_deeply(\%sent, { eu => [ 1 .. $id{eu} ], copy => [ 10001 .. 10000 + $id{copy} ] }, 'each row was sent once, with the header pg.source');
	$copy->stop;
};

subtest 'a server is split: its rows stay in the topic' => sub {
	my $half = PostgreSQL::Test::Cluster->new('half');
	my %region = (eu => 'eu', half => 'us');
	my %expected = ('{"id":1}' => 'r eu', '{"id":2}' => 'r eu, u us');
	my $id = 2;

	my $write = sub {
		my $region = $region{ $_[0]->name };

		query($_[0], 'INSERT INTO orders VALUES (' . ++$id . ", '$region')");
		$expected{qq({"id":$id})} = "c $region";
	};

	s/'shards'/'split'/g foreach $create[0], $split, $forget;
	query($eu, q(CREATE TABLE orders (id int PRIMARY KEY, region text); INSERT INTO orders VALUES (1, 'eu'), (2, 'us')));
	query($eu, $create[0]);
	consume_until('split.public.orders', 2);
	$eu->backup('split');
	$half->init_from_backup($eu, 'split');
	$half->start;
	is_stopped($half, 'split', 'slot_lost', 'its replication slot was dropped');
	my $worker = worker_pid($eu, 'split');
	query($half, $split);
	$write->($eu);
	all_sent($eu, 'split');
	is(worker_pid($eu, 'split'), $worker, 'the original is not disturbed');
	query($eu, $forget);
	query($half, 'UPDATE orders SET region = region');
	coexist('split', $write, $eu, $half);

	my %sent;
	foreach my $record (consume('split.public.orders'))
	{
		my $value = value($record) || { op => 'tombstone', source => { name => '' } };

		$sent{ $record->{key} } = join ', ', $sent{ $record->{key} } || (), "$value->{op} $value->{source}{name}";
	}
	is_deeply(\%sent, \%expected, 'no row was deleted or sent twice');
	$half->stop;
};

$eu->stop;
done_testing();
