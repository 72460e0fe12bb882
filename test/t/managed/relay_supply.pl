# A relay that stores no rows reads snapshots and TOASTed values at its source. Each such row is right at its place among
# the changes, and comes once whatever crashes.
use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use IPC::Run ();
use ManagedSource;
use Pace qw(set_read_rate stop_writers);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $rows   = by_tier(600, 10000);

sub hold_at
{
	my ($point, $cause) = @_;
	my $before = logged($relay, qr/fail-point "$point" waits/);

	set_failpoint($relay, "$point:wait");
	$cause->() if $cause;
	wait_until { logged($relay, qr/fail-point "$point" waits/) > $before } "the relay to reach $point";
	return;
}

sub list_held
{
	return join ', ', map { join ' ', $_->{op}, map { substr $_, 0, 4 } @{ $_->{after} // {} }{qw(id v doc)} }
	  grep { $_->{after} } map { value($_) // () } consume($_[0]);
}

query($source, <<"SQL");
CREATE TABLE held (id int PRIMARY KEY, v int, doc text);
CREATE TABLE docs (tenant text, id int, version bigserial, sum text, doc text, PRIMARY KEY (tenant, id));
ALTER TABLE held ALTER doc SET STORAGE EXTERNAL;
ALTER TABLE docs ALTER doc SET STORAGE EXTERNAL;
INSERT INTO held SELECT g, 0, repeat('doc' || g, 1000) FROM generate_series(1, 4) g;
INSERT INTO docs (tenant, id, sum, doc)
SELECT 't"' || g % 3, g, md5(d), d FROM generate_series(1, $rows) g, repeat(md5(g::text), 80) d;
CREATE TABLE quiet AS SELECT g AS id, 'mailbox' || g AS email FROM generate_series(1, 20 * $rows) g;
ALTER TABLE quiet ADD PRIMARY KEY (id);
CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregatetype text DEFAULT 'sy',
	aggregateid text DEFAULT 'k', payload serial);
INSERT INTO outbox SELECT FROM generate_series(1, 5 * $rows);
CREATE TABLE events (id int NOT NULL UNIQUE, aggregatetype text DEFAULT 'sy_held', aggregateid text DEFAULT 'k',
	payload serial);
INSERT INTO events VALUES (1), (3);
CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE, v int, doc text);
ALTER TABLE deferred REPLICA IDENTITY FULL;
CREATE TABLE keyless AS SELECT 1 AS v;
ALTER TABLE keyless REPLICA IDENTITY FULL;
ANALYZE;
SQL
create_relay($relay, 'sy', $source, q(options => '{"store": false}'));
read_no_values($source);

# These changes come after the read of the rows, and before the rows.
hold_at('relay-supply-held', sub {
	create_pipeline($relay, 'sy_held', settle => 0, options => { include => 'public.held', topic_partitions => 1,
		toast => 'placeholder', tables => { held => { operations => [qw(insert delete)] } } });
});
query($source, 'UPDATE held SET v = 1 WHERE id = 1; UPDATE held SET v = 2 WHERE id = 1; DELETE FROM held WHERE id = 2');
query($source, q(DELETE FROM held WHERE id = 3; INSERT INTO held VALUES (3, 3, 'new')));
set_failpoint($relay, '');
catch_up($relay);

# If the read has met its time limit, the next one also finds the new row.
like(list_held('sy_held.public.held'), qr/^c 3 3 new, r 1 2 doc1, (r 3 3 new, )?r 4 0 doc4$/,
	'a snapshot has no outdated row');
query($relay, q(CALL kafka.drop_pipeline('sy_held', force => true)));

# Only the source knows that the ids are unique.
hold_at('relay-supply-held', sub {
	set_read_rate($relay, 1);
	create_pipeline($relay, 'sy_events', settle => 0, options => { include => 'public.events',
		tables => { events => { route => 'outbox' } } });
});
query($source, 'INSERT INTO events VALUES (2)');
set_read_rate($relay, 0);
set_failpoint($relay, '');
catch_up($relay);
is(join(' ', sort map { $_->{payload} =~ tr/"//dr } consume('outbox.event.sy_held')), '1 2 3',
	'the snapshot of an outbox without a primary key leaves out a streamed event');
query($relay, q(CALL kafka.drop_pipeline('sy_events', force => true)));

create_pipeline($relay, 'sy_new', options => { include => 'public.(held|deferred)', topic_partitions => 1,
	snapshot => 'none', toast => 'placeholder' });
query($source, 'UPDATE held SET v = 5 WHERE id = 4');
query($source, q(BEGIN; INSERT INTO deferred VALUES (1, 0, 'x'); UPDATE deferred SET id = 2; COMMIT));
catch_up($relay);
is(list_held('sy_new.public.deferred'), 'c 1 0 x, c 2 0 x', 'a row that leaves a deferrable key is not sent there again');
hold_at('relay-supply-held', sub { query($source, 'UPDATE held SET id = 7 WHERE id = 1') });
query($source, 'UPDATE held SET v = 8 WHERE id = 7');
set_failpoint($relay, '');
catch_up($relay);
is(list_held('sy_new.public.held'), 'u 4 5 __de, c 7 2 __de, u 7 8 __de, r 7 8 doc1',
	'the whole row follows only if the pipeline would fetch its TOASTed value');
query($relay, q(CALL kafka.drop_pipeline('sy_new', force => true)));

append_to_file($script, <<"SQL");
\\set a random(2, $rows)
\\set b random(2, $rows)
\\set c random(2, $rows)
UPDATE docs SET version = DEFAULT WHERE id IN (1, :a);
UPDATE docs SET version = DEFAULT, id = -id WHERE id IN (:b, -:b);
UPDATE docs SET version = DEFAULT, doc = d, sum = md5(d) FROM repeat(md5(random()::text), 80) d WHERE id = :c;
DELETE FROM docs WHERE id = :a + 1 AND id % 5 = 0;
INSERT INTO outbox DEFAULT VALUES;
UPDATE outbox SET aggregateid = 'k' WHERE payload = :a;
SQL
set_read_rate($relay, 2);
create_pipeline($relay, 'sy', settle => 0, options => { include => 'public.(docs|quiet|outbox|keyless)',
	toast => 'fetch', topic_partitions => 1, tables => { outbox => { route => 'outbox' } } });

# So low a rate allows one read, which may bring no row. Each other rate allows one more.
my $rate = 2;
wait_until {
	my $progress = query($relay, q(SELECT max(rows) FILTER (WHERE blocks_total > 0) FROM kafka.stat_progress_snapshots
		WHERE waits_for = 'max_read_rate'));

	set_read_rate($relay, ++$rate) if $progress eq '0';
	return $progress;
} 'the progress of the snapshot';
query($source, q(SELECT pg_create_logical_replication_slot('oracle', 'test_decoding')));
my $load = IPC::Run::start([ qw(pgbench -n -R 15 -T 3600 -f), $script, $source->connstr('postgres') ], '>&', \my $output);
set_read_rate($relay, ($rows * 2) . 'kB');

# The writers want rows all the time, so the relay comes to each point also if the snapshot is over.
foreach my $point (grep { /^relay-supply/ } split /\n/, query($relay, 'SELECT kafka.failpoints()'))
{
	wait_until { query($relay, q(SELECT bool_and(finished_at IS NOT NULL) OR EXISTS (SELECT FROM kafka.relay_supply
		WHERE "table"::text !~ 'docs' AND rows_done > 0) FROM kafka.snapshot)) eq 't' } 'the second table';
	hold_at($point);
	crash($relay);
	clear_failpoint($relay);
	$relay->start;
}
set_read_rate($relay, 0);
catch_up($relay);
ok($load->pumpable, 'snapshots and fetches end beside the writers') or diag $output;
stop_writers($source, $load);
catch_up($relay);

my @docs = map { value($_) // () } consume('sy.public.docs');
my (%latest, @wrong);
foreach my $record (@docs)
{
	my $row = $record->{after};
	my $id  = ($row // $record->{before})->{id};

	push @wrong, $id if $record->{op} eq 'r' && (md5_hex($row->{doc}) ne $row->{sum}
		|| (exists $latest{$id} && ($latest{$id}{version} // 0) != $row->{version}));
	$latest{$id} = $row;
}
is("@wrong", '', 'each existing row is whole, and has the version of its last change');
is_deeply([ map { $_->{op} =~ /[cu]/ ? $_->{after}{version} : () } @docs ],
	[ query($source, q(SELECT left(data, 300) FROM pg_logical_slot_get_changes('oracle', NULL, NULL)))
		  =~ /^table public.docs: UPDATE: .* version\[bigint\]:(\d+)/mg ], 'each change has come once, in order');
is_deeply([ sort map { $_ ? "$_->{id}|$_->{version}|" . md5_hex($_->{doc}) : () } values %latest ],
	[ sort split /\n/, query($source, 'SELECT id, version, sum FROM docs') ], "each key's last record has all values");
is(scalar(grep { $docs[$_]{source}{lsn} < $docs[ $_ - 1 ]{source}{lsn} } 1 .. $#docs), 0, '... and the latest position');
is(join(' ', map { value($_)->{after}{id} } consume('sy.public.quiet')), join(' ', 1 .. 20 * $rows),
	'a snapshot repeats nothing after crashes');
is(join(' ', sort { $a <=> $b } map { $_->{payload} =~ tr/"//dr } consume('outbox.event.sy')),
	query($source, q(SELECT string_agg(payload::text, ' ' ORDER BY payload) FROM outbox)),
	'the outbox has sent each event once');
is(query($relay, q(SELECT "table", kind, hint ~ 'store' FROM kafka.warnings WHERE kind <> 'no_key')),
	'keyless|rows_missing|t', 'only the table without ranges has a warning');

# The keys of this transaction don't fit into the pipeline's memory for them.
query($source, q(CREATE TABLE wide (id text PRIMARY KEY, v int, doc text);
	ALTER TABLE wide ALTER id SET STORAGE PLAIN, ALTER doc SET STORAGE EXTERNAL;
	INSERT INTO wide SELECT lpad(g::text, 1500, '0'), 0, repeat('d', 1000) FROM generate_series(1, 3000) g));
catch_up($relay);
create_pipeline($relay, 'sy_wide', options => { include => 'public.wide', snapshot => 'none', toast => 'fetch' });
query($relay, q(SELECT pg_create_logical_replication_slot('subscriber', 'test_decoding')));
query($source, 'UPDATE wide SET v = 1');
catch_up($relay);
is(join(' ', sort { $a <=> $b } map { $_->{op} eq 'r' ? $_->{after}{id} + 0 : () } map { value($_) }
	consume('sy_wide.public.wide')), join(' ', 1 .. 3000), 'each row of a large UPDATE follows once');

wait_until { query($relay, "SELECT pg_relation_size('kafka.relay_$_')") eq '0' } "the end of relay_$_"
  foreach qw(wanted supply);
query($relay, 'CHECKPOINT');
is(join(' ', grep { slurp_file($_) =~ /mailbox\d|doc1doc1|t\\"\d/ } glob $relay->data_dir . '/base/*/[0-9]*'), '',
	"no table's file has a value of the source");
is(query($relay, q(SELECT count(*) FROM pg_logical_slot_get_binary_changes('subscriber', NULL, NULL)
	WHERE substr(data, 1, 5) = 'table')), '0', '... and other slots get no change of these tables')
  if $relay->pg_version->major < 19;

done_testing();
