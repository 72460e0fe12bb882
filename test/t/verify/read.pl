# kafka.read() returns the newest committed records, only to those who may see them, and leaves nothing in the session.
use strict;
use warnings;

use KafkaRequest ();
use Kcat qw(kcat_read kcat_write kcat_start_writer);
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $kafka = start_broker('read', 'log.cleaner.backoff.ms=100');
my $address = $kafka->address;
my $node = new_node('main');
create_server($node, broker => $address);
query($node, <<'SQL');
CREATE ROLE keeper LOGIN REPLICATION; CREATE ROLE stranger LOGIN IN ROLE pg_monitor;
GRANT USAGE ON SCHEMA kafka TO PUBLIC; GRANT USAGE ON FOREIGN SERVER kafka TO keeper;
GRANT CREATE ON DATABASE postgres TO keeper;
CREATE TABLE orders (id int PRIMARY KEY); ALTER TABLE orders OWNER TO keeper;
CREATE TABLE unused (id int PRIMARY KEY); ALTER TABLE unused OWNER TO keeper;
SQL
query($node, q(SET ROLE keeper; CALL kafka.create_pipeline('shop', 'kafka', tables => '{orders, unused}',
	options => '{"topic_partitions": 1}')));
settle($node, 'shop');
my $orders = q('shop', 'shop.public.orders');

# Returns an expression of each row, and what the call has said.
sub read_rows
{
	my ($arguments, $expression) = @_;
	$expression ||= q(convert_from(key, 'UTF8'));
	$node->psql('postgres', "SELECT $expression FROM kafka.read($arguments)", stdout => \my $rows, stderr => \my $said);
	return join ' ', split(/\n/, $rows), $said =~ /((?:NOTICE|ERROR): .*)/g;
}

sub keys_of
{
	my @ids = @_;
	return join ' ', map { qq({"id":$_}) } @ids;
}

#
# The end of a partition
#
query($node, "INSERT INTO orders SELECT generate_series(1, 300)");
settle($node, 'shop');
query($node, 'INSERT INTO orders VALUES (301)');
settle($node, 'shop');
is(read_rows($orders), keys_of(292 .. 301), 'the default is the ten newest records, the oldest first');
is(read_rows("$orders, 200"), keys_of(102 .. 301), 'several rounds leave no gap');
is( read_rows("$orders, 1000", q(partition, "offset", (extract(epoch FROM time) * 1000)::bigint, encode(value, 'escape'))),
	join(' ', split /\n/, kcat_read($address, 'shop.public.orders', format => '%p|%o|%T|%s\n') =~ s/\\/\\\\/gr),
	'all records are those that kcat reads');
my ($example) = read_section('records', 'Look at the records') =~ /^```sql\n(.*?)^```/ms;
like(query($node, $example), qr/\{"id":301\}\|301$/, "the manual's example shows the newest record");

pipe(my $input, my $lines) or die "pipe: $!";
my $writer = kcat_start_writer($address, 'shop.public.orders', $input, qw(-K : -X transactional.id=other));
syswrite($lines, "k:uncommitted\n" x 4000);
wait_until { consume('shop.public.orders', broker => $address, isolation => 'read_uncommitted') > 3000 }
'the records of an open transaction';
is(read_rows("$orders, 2"), keys_of(300, 301), 'an open transaction is neither shown nor awaited');
$writer->signal('KILL');
$writer->finish;
kcat_write($address, 'shop.public.orders', '', qw(-X transactional.id=other));
is(read_rows("$orders, 2"), keys_of(300, 301), 'aborted records at the end are passed over');
query($node, 'DELETE FROM orders WHERE id = 1');
settle($node, 'shop');
is(read_rows("$orders, 3", 'value IS NULL'), 'f f t', 'a tombstone after aborted records has a null value');

#
# Several partitions, limits and bytes
#
create_topic('events', { partitions => 4 }, $address);
foreach my $batch (0 .. 3)
{
	query($node, "SELECT kafka.produce('events', repeat('x', 1000), ($batch * 50 + i)::text, partition => $batch % 3)
		FROM generate_series(1, 50) i");
	settle($node, 'shop');
}
is(read_rows(q('shop', 'events', 120)), join(' ', 81 .. 200), 'the newest records of all partitions are merged by time');
is( read_rows(q('shop', 'events', max_bytes => 3500)),
	'198 199 200 NOTICE:  max_bytes has limited the number of records to 3',
	'max_bytes keeps the newest records');
like(read_rows(q('shop', 'events', max_bytes => 1)), qr/^200 NOTICE/, 'the newest record is returned whatever its size');

kcat_write($address, 'events', "\x00\xff:\xfe\x00\n", qw(-p 3 -K :), map { ('-H', $_) } 'a="é', "a=\xff\x01", 'none', 'b=');
is( read_rows(q('shop', 'events', 1), 'key, value, headers'),
	q(\x00ff|\xfe00|{"a": "\"é", "a": "\\\\xff01", "none": null, "b": ""}),
	'binary keys, values and headers are kept');
kcat_write($address, 'events', ":\n", qw(-p 3 -K :));
is(read_rows(q('shop', 'events', 1), 'key, value, headers'), '\x|\x|{}', 'an empty key or value is not null');

create_topic('compacted', { 'cleanup.policy' => 'compact', 'segment.ms' => 100, 'min.cleanable.dirty.ratio' => 0 }, $address);
query($node, q(SELECT kafka.produce('compacted', 'x', CASE WHEN i % 200 = 0 THEN i::text ELSE 'again' END)
	FROM generate_series(1, 700) i));
wait_until {
	query($node, q(SELECT kafka.produce('compacted', 'x', 'again')));
	settle($node, 'shop');
	(consume('compacted', broker => $address))[0]{key} eq '200';
}
'compaction';
like(read_rows(q('shop', 'compacted', 500)), qr/^200 400 600( again)+$/, 'the gaps of a compacted topic are passed over');

#
# Who may read what
#
my $call = "SELECT count(*) FROM kafka.read($orders)";
fails_with($node, "SET ROLE keeper; $call", qr/permission denied for function read/, 'the owner needs EXECUTE');
query($node, 'GRANT EXECUTE ON FUNCTION kafka.read TO keeper, stranger');
fails_with($node, "SET ROLE stranger; $call", qr/must be owner of pipeline "shop"/, 'EXECUTE alone is not enough');
query($node, q(SET client_min_messages = error; CALL kafka.pause('shop')));
is(query($node, "SET ROLE keeper; $call"), 10, 'the owner with EXECUTE reads, also while the pipeline is paused');

create_topic('foreign', undef, $address);
like(read_rows("'shop', '$_'"), qr/^ERROR:  topic "$_" is not a topic of pipeline "shop"/, "the topic '$_' is refused")
  foreach 'foreign', '';
like(read_rows("$orders, $_"), qr/^ERROR:  a limit of read\(\) is out of range/, "$_ is refused")
  foreach map { ("max_records => $_", "max_bytes => $_", "timeout => '$_ s'") } 0, 2**30;
KafkaRequest::delete_topic($address, 'events');
wait_until { read_rows(q('shop', 'events')) eq 'NOTICE:  topic "events" does not exist in Kafka' } 'a missing topic';
is(read_rows(q('shop', 'shop.public.unused'), 1) =~ s/NOTICE.*//r, '', 'a table without records has no rows');

query($node, q(SET transactional_kafka.mode = development; CALL kafka.create_pipeline('trial', 'kafka', '{orders}')));
like(read_rows(q('trial', 'trial.public.orders')), qr/^ERROR:  pipeline "trial" has not started in this database/,
	'a pipeline of the mode development asks no broker');

#
# While Kafka doesn't answer
#
my $session = $node->background_psql('postgres', on_error_stop => 0);
my $pid = $session->query_safe('SELECT pg_backend_pid()');
is($session->query_safe($call), 10, 'a session reads');
my $count_resources = sub { join ' ', map { scalar(() = glob "/proc/$pid/$_/*") } qw(task fd) };
my $idle;
eval { wait_until { ($idle = $count_resources->()) =~ /^1 / } 'the threads of the call to end' };
like($idle, qr/^1 /, 'no thread outlives a call');

$kafka->suspend;
$session->query("SELECT kafka.read($orders, timeout => '200 ms')");
like($session->{stderr}, qr/ERROR:  could not read topic "shop.public.orders": .*\nHINT: .*longer timeout/,
	'the timeout is an error');
$session->query("SET statement_timeout = 200; SELECT kafka.read($orders, timeout => '1 h'); RESET statement_timeout");
like($session->{stderr}, qr/canceling statement due to statement timeout/, 'a call can be cancelled');
my $ended = background_sql($node, "SELECT kafka.read($orders, timeout => '1 h') AS ended");
my $victim = wait_until { query($node, q(SELECT pid FROM pg_stat_activity WHERE query ~ 'AS ended$')) } 'the call';
wait_until { (() = glob "/proc/$victim/task/*") > 1 } 'the threads of the call';
query($node, "SELECT pg_terminate_backend($victim)");
$ended->{run}->finish;
like($ended->{errors}, qr/terminating connection due to administrator command/, 'a session can be ended within a call');
$kafka->resume;

$session->{stderr} = '';
is($session->query_safe($call), 10, 'the session reads again after errors');
ok((wait_until { $count_resources->() eq $idle } 'threads and files to be released'), 'the errors leave nothing behind');
$session->quit;
is(logged($node, qr/terminated by signal/), 0, 'no process has crashed');

done_testing();
