# kafka.resync_where() with many rows, and with what can happen between its query and the worker's reading.
# sql/resync_where.sql has the rest.
use strict;
use warnings;

use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $rows = by_tier(1500, 10_100);
my $next = 0;    # the first offset that no check has seen

create_server($node);
query($node, <<"SQL");
CREATE TABLE orders (id int PRIMARY KEY, customer int, placed date DEFAULT '2026-02-01');
INSERT INTO orders SELECT i, CASE WHEN i <= 3 THEN 42 END FROM generate_series(1, $rows) i;
CREATE FUNCTION pass_gate() RETURNS bool LANGUAGE sql AS 'SELECT pg_advisory_xact_lock_shared(1); SELECT true';
SQL
create_pipeline($node, 'some_rows', tables => ['orders'],
	options => { envelope => 'plain', snapshot => 'none', topic_partitions => 1 });

sub has_sent
{
	my ($expected, $what) = @_;
	my @records = consume('some_rows.public.orders', from => $next);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(join(' ', map { $_->{headers}{'pg.op'} . $_->{key} =~ s/\D//gr } @records), $expected, $what);
	$next = $records[-1]{offset} + 1 if @records;
	return;
}

sub await_lock
{
	my ($kind, $statement) = @_;

	return wait_until {
		query($node, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$kind' AND query ~ '$statement'")
	}
	"$statement to wait for a lock";
}

# Another session gets the table between the query and the worker, and runs a statement. Returns the ended call.
sub resync_beside
{
	my ($statement) = @_;
	my ($gate, $other) = map { $node->background_psql('postgres') } 1, 2;

	$gate->query_safe('SELECT pg_advisory_lock(1)');
	my $call = background_sql($node, q(CALL kafka.resync_where('some_rows', 'orders', 'id <= 3 AND pass_gate()')));
	await_lock('advisory', 'resync_where');
	$other->query_until(qr/asking/, "BEGIN;\n\\echo asking\nLOCK orders;\n");
	await_lock('relation', 'LOCK orders');
	$gate->quit;
	await_lock('relation', 'resync_where');
	fails_with($node, q(CALL kafka.verify('some_rows')), qr/being verified already/, 'the call has the pipeline');
	$other->query_safe("$statement; COMMIT");
	$other->quit;
	$call->{run}->finish;
	return $call;
}

my $page = read_section('repair', 'Send some rows again');
my ($example) = $page =~ /^(CALL kafka\.resync_where.*)/m;
query($node, $example =~ s/'shop'/'some_rows'/r);
has_sent('r1 r2 r3', 'consumers see the rows when the example of the manual returns');

query($node, q(SET work_mem = '64kB'; CALL kafka.resync_where('some_rows', 'orders', 'id > 3')));
has_sent(join(' ', map { "r$_" } 4 .. $rows), 'more rows than fit into work_mem, or in the long tier a batch');

like(resync_beside('UPDATE orders SET customer = 43 WHERE id = 2')->{errors}, qr/NOTICE: .* 3$/, 'a lock is awaited');
all_sent($node, 'some_rows');
my @records = consume('some_rows.public.orders', from => $next);
my %sent;
$sent{ $_->{key} } .= $_->{headers}{'pg.op'} foreach @records;
is_deeply(\%sent, { '{"id":1}' => 'r', '{"id":2}' => 'u', '{"id":3}' => 'r' }, '... and no row overwrites a change');
$next = $records[-1]{offset} + 1;

query($node, q(ALTER TABLE orders REPLICA IDENTITY FULL; SELECT kafka.alter_pipeline('some_rows', '{"skip_unchanged": true}')));
settle($node, 'some_rows');
resync_beside(join '; ', map { "UPDATE orders SET customer = customer WHERE id = $_" } 1 .. 3);
all_sent($node, 'some_rows');
has_sent('u1 u2 u3', 'an update that takes the place of a row is sent although it changes nothing');

like(resync_beside('CLUSTER orders USING orders_pkey')->{errors}, qr/could not send all .*\n.*was rewritten/,
	'a rewrite is an error');
has_sent('', '... and no other rows are sent');

# The worker has answered when it ends, but Kafka has not committed.
my $log = -s $node->logfile;
set_failpoint($node, 'after-progress-append:wait');
my $call = background_sql($node, q(CALL kafka.resync_where('some_rows', 'orders', 'id IN (1, 3)')));
wait_until { logged($node, qr/fail-point "after-progress-append"/, $log) } 'the checkpoint of the rows';
terminate_worker($node, 'some_rows');
set_failpoint($node, '');
ok($call->{run}->finish, 'the call outlasts a restart of the worker') or diag $call->{errors};
has_sent('r1 r3', '... and has the lost rows sent again');

$node->stop;
done_testing();
