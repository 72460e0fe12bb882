# With default options an automatic repair deletes only keys that its pipeline has written, and none of an old form.
use strict;
use warnings;

use AutoRepair;
use Clones qw(await_sentry forget_original);
use Hints qw(follow_hint);
use IPC::Run ();
use Rebuild qw(call_rebuild list_ops);
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

my ($eu, $us) = map { new_node($_, "client_min_messages = error\n") } qw(eu us);
my $others   = q(stale keys stay, because they may be another producer's, such as a shard's with the same pipeline name);
my $old_keys = 'stale keys stay, because they may be the old keys of rows that have got new ones';

sub list_deleted
{
	my ($topic) = @_;
	return join ' ', sort map { $_->{key} } grep { !defined $_->{payload} } consume($topic);
}

create_server($_) foreach $eu, $us;

subtest 'two shards have the same names for their pipeline, database and table' => sub {
	foreach my $node ($eu, $us)
	{
		query($node, 'CREATE TABLE orders (id int PRIMARY KEY)');
		create_pipeline($node, 'alike', tables => ['orders']);
	}
	foreach my $id (1 .. 6)
	{
		my $node = $id % 2 ? $eu : $us;

		query($node, "INSERT INTO orders VALUES ($id)");
		settle($node, 'alike');
	}

	# Row 5 is copied to the other shard, and a program without transactions imitates a record.
	query($us, 'INSERT INTO orders VALUES (5)');
	settle($us, 'alike');
	my ($record) = consume('alike.public.orders');
	plant('alike.public.orders', { key => '{"id":7}', value => $record->{payload} =~ s/"id":\d/"id":7/r });

	$eu->restart;
	query($eu, 'TRUNCATE orders');
	warnings_become($eu, "orders truncated: $others", 'the warning of a TRUNCATE stays, and says why');
	is(list_deleted('alike.public.orders'), '{"id":1} {"id":3}', 'the shard deletes only the keys that it wrote last');
	query($_, q(CALL kafka.drop_pipeline('alike', force => true); DROP TABLE orders)) foreach $eu, $us;
};

subtest 'a shard that starts later' => sub {
	my $topic = 'later.public.orders';
	my $shared = qr/ERROR.*is shared: another pipeline that is still running.*HINT:  Give the table a topic of its own/s;

	foreach my $shard ([ $eu, '(1), (2)' ], [ $us, '(3), (4)' ])
	{
		query($shard->[0], "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES $shard->[1]");
		create_pipeline($shard->[0], 'later', tables => ['orders'], options => { topic_partitions => 1 });
	}
	warnings_become($us, qr/^orders replaced: stale keys stay/, 'the later shard is warned of the earlier records');
	query($us, q(SELECT kafka.dismiss_warnings('later'); TRUNCATE orders));
	warnings_become($us, qr/^orders truncated: .* before the pipeline's first record/, 'the warning of its TRUNCATE stays');
	is(list_deleted($topic), '{"id":3} {"id":4}', 'its TRUNCATE deletes its own keys, and no others');

	follow_hint($us, query($us, 'SELECT hint FROM kafka.warnings'), [qr/repair/]);
	like(query($us, 'SELECT reason FROM kafka.verifications'), qr/another pipeline that is still running/,
		"the hint's repair keeps the keys of the other shard");
	like(query($us, 'SELECT hint FROM kafka.warnings'), qr/let consumers keep them\. Then SELECT kafka.dismiss_warnings/,
		'the next hint proposes no rebuild');
	like(call_rebuild($us, q('later', 'orders')), $shared, 'a rebuild is refused');
	query($eu, q(CALL kafka.pause('later')));
	await_sentry($eu, 'later');
	like(call_rebuild($us, q('later', 'orders', true, true)), $shared, 'no argument lets it remove the rows of a paused shard');

	query($eu, q(CALL kafka.drop_pipeline('later', force => true); DROP TABLE orders));
	my $refusal = call_rebuild($us, q('later', 'orders'));
	like($refusal, qr/ERROR.*another pipeline, whose server doesn't answer/s, 'a silent shard may only be down');
	unlike($refusal, qr/delete_archived/, 'the hint does not propose to remove its rows');
	is(list_ops($topic), '-3 -4 d3 d4 r1 r2 r3 r4', 'no call has touched the rows of the other shard');
	like(call_rebuild($us, q('later', 'orders', delete_archived => true)), qr/stale keys deleted: 2/,
		'the caller can vouch that a silent shard is gone');
	query($us, q(CALL kafka.drop_pipeline('later', force => true); DROP TABLE orders));
};

subtest 'a shard whose progress topic is unknown' => sub {
	foreach my $shard ([ $eu, 1, { progress_topic => 'hidden-position' } ], [ $us, 2, {} ])
	{
		query($shard->[0], "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES ($shard->[1])");
		create_pipeline($shard->[0], 'hidden', tables => ['orders'], options => $shard->[2]);
	}
	like(call_rebuild($us, q('hidden', 'orders', true, true)), qr/ERROR.*may be a pipeline that can't be asked/s,
		'a rebuild refuses what it cannot judge');
	is(list_ops('hidden.public.orders'), 'r1 r2', 'the rows of both shards stay');
	query($_, q(CALL kafka.drop_pipeline('hidden', force => true); DROP TABLE orders)) foreach $eu, $us;
};

subtest 'the pipeline has got other producer ids, as after an idle week' => sub {
	query($eu, 'CREATE TABLE idle (id int PRIMARY KEY); INSERT INTO idle VALUES (1)');
	create_pipeline($eu, 'rested', tables => ['idle']);
	query($eu, q(SELECT kafka.alter_pipeline('rested', '{"transactional_id_prefix": "rested-anew"}')));
	query($eu, 'INSERT INTO idle VALUES (2)');
	settle($eu, 'rested');
	query($eu, 'TRUNCATE idle');
	warnings_become($eu, '', 'a TRUNCATE heals');
	is(list_deleted('rested.public.idle'), '{"id":1} {"id":2}', 'the keys of both producers are deleted');
	query($eu, q(CALL kafka.drop_pipeline('rested', force => true); DROP TABLE idle));
};

subtest 'keys of an old form' => sub {
	my @tables = qw(links retyped rekeyed late same);

	query($eu, "CREATE TABLE $_ (id int PRIMARY KEY, n int NOT NULL); INSERT INTO $_ VALUES (1, 1), (2, 2)")
	  foreach @tables;
	create_pipeline($eu, 'forms', options => { include => 'public[.].*' });
	query($eu, <<'SQL');
ALTER TABLE rekeyed REPLICA IDENTITY FULL;
ALTER TABLE links DROP CONSTRAINT links_pkey, ADD nr bigserial PRIMARY KEY;
ALTER TABLE retyped ALTER id TYPE text;
SELECT kafka.set_table('forms', 'rekeyed', '{"key": ["id", "n"]}');
ALTER TABLE late DROP CONSTRAINT late_pkey;
ALTER TABLE late ALTER id TYPE text;
ALTER TABLE late ADD PRIMARY KEY (id);
ALTER TABLE same DROP CONSTRAINT same_pkey;
DELETE FROM same WHERE id = 2;
ALTER TABLE same ADD PRIMARY KEY (id);
SQL
	warnings_become($eu, <<"END", 'a new key stays a warning, but a key that has only returned does not');
late key_changed: $old_keys
late redefined: $old_keys
links key_changed: $old_keys
rekeyed redefined: $old_keys
retyped key_changed: $old_keys
END
	is(list_deleted("forms.public.$_"), '', "table $_ keeps its old keys") foreach qw(links retyped rekeyed late);
	is_mirrored($eu, 'forms.public.same', 'TABLE same', 'the table whose key has returned equals its topic');

	query($eu, q(BEGIN; SELECT kafka.dismiss_warnings('forms', 'retyped'); TRUNCATE retyped; COMMIT));
	becomes($eu, q(SELECT auto_repair FROM kafka.warnings WHERE kind = 'truncated'), $old_keys,
		'a later TRUNCATE deletes no old key either');

	follow_hint($eu, query($eu, q(SELECT hint FROM kafka.warnings WHERE "table" = 'links'::regclass)), [qr/repair/]);
	is_mirrored($eu, 'forms.public.links', 'TABLE links', 'the hint of a new key works');
	query($eu, q(CALL kafka.drop_pipeline('forms', force => true); DROP TABLE ) . join ', ', @tables);
};

subtest 'a restored dump has the topic of its original' => sub {
	my %in = (database => 'staging');

	query($_, 'CREATE DATABASE staging') foreach $eu, $us;
	query($eu, 'CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2)', %in);
	create_server($eu, %in);
	create_pipeline($eu, 'dumped', tables => ['users'], %in);
	IPC::Run::run([ 'pg_dump', $eu->connstr('staging') ], '>', \my $dump) or die 'pg_dump has failed';
	query($eu, q(CALL kafka.pause('dumped')), %in);
	$us->safe_psql('staging', $dump);
	forget_original($us, 'staging');

	$us->psql('staging', q(SET client_min_messages = warning; CALL kafka.resume('dumped')), stderr => \my $told);
	like($told, qr/HINT: .* new topic: SELECT/, 'resume() proposes a new topic');
	unlike($told, qr/delete_stale/, 'resume() proposes no deletes');
	warnings_become($us, '', 'the copy equals the topic at first', %in);

	query($us, 'TRUNCATE users', %in);
	warnings_become($us, "users truncated: $others", 'the warning of a TRUNCATE in the copy stays', %in);
	is(list_deleted('dumped.public.users'), '', 'the copy deletes no key, although it has written each of them last');
	$us->psql('staging', q(SET client_min_messages = warning; CALL kafka.verify('dumped')), stderr => \$told);
	like($told, qr/HINT: .* new topic: SELECT/, 'verify() proposes a new topic too');
	$us->psql('staging', q(CALL kafka.rebuild('dumped', 'users', delete_archived => true)), stderr => \$told);
	like($told, qr/is shared: another pipeline that is still running/, 'the copy cannot rebuild the topic of its original');

	follow_hint($us, query($us, 'SELECT hint FROM kafka.warnings', %in), [qr/set_table/], %in);
	query($us, 'INSERT INTO users VALUES (3)', %in);
	settle($us, 'dumped', %in);
	query($us, 'TRUNCATE users', %in);
	warnings_become($us, '', 'a TRUNCATE heals in the topic of the hint', %in);
	is(list_deleted('dumped.public.users'), '', "the original's topic still has all its keys");
};

$_->stop foreach $eu, $us;
done_testing();
