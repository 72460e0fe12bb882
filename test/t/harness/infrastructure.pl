# Tests the tests' own tools: a real broker, a consumer that sees only committed Kafka transactions, a server that
# crashes.
use strict;
use warnings;

use IPC::Run ();
use Kcat qw(kcat_read kcat_write kcat_start_writer);
use Proxy;
use Session ();
use Test::More;
use TransactionalKafka;

my $topic = 'infrastructure';
my $proxy = Proxy->new;
my $broker = $proxy->broker('own');

is_deeply([ consume($topic) ], [], 'a topic that does not exist holds no records');

create_topic($topic, { partitions => 1, 'cleanup.policy' => 'compact' }, $broker->address);
is_deeply([ consume($topic, broker => $broker->address) ], [], 'an empty topic holds no records');

kcat_write($broker->address, $topic, qq(k1:{"n":{"m":1}}\nk2:\n), qw(-K : -Z -X transactional.id=infrastructure -H a=1 -H b=2));
my @records = consume_until($topic, 2, broker => $broker->address);
is(scalar @records, 2, 'a consumer sees records of a committed Kafka transaction');
is_deeply([ map { $_->{key} } @records ], [ 'k1', 'k2' ], 'keys');
is_deeply($records[0]->{headers}, { a => '1', b => '2' }, 'headers');
is_deeply([ values_of('n.m', @records) ], [ 1, undef ], 'payloads, including a null');
is($records[1]->{payload}, undef, 'null is not the empty string');

my $fetch = 1;
$proxy->rule('hold-and-cut', $fetch);
is(scalar(() = consume($topic, broker => $proxy->address)), 2, 'a consumer that loses its connection reads all records');
is($proxy->hits, 1, '... and it did lose one');
like(eval { kcat_read($broker->address, 'absent') } // $@, qr/Unknown topic/, 'a reader fails on a topic that it needs');

# A producer that is killed within its transaction leaves it open.
my $in = "k3:never\n" x 2000;
my $producer = kcat_start_writer($broker->address, $topic, \$in, qw(-K : -X transactional.id=open));
wait_until
{
	$producer->pump_nb;
	consume($topic, broker => $broker->address, isolation => 'read_uncommitted') > 2;
}
'the uncommitted records';
is(scalar(() = consume($topic, broker => $broker->address)), 2, 'a consumer sees no records of an open transaction');
$producer->kill_kill(grace => 0);

my $address = $broker->address;
my $out;
$broker->kill9;
$broker->start;
is($broker->address, $address, 'a killed broker starts again on the same port');
is(scalar(() = consume_until($topic, 2, broker => $address)), 2, 'it still has its records');
$broker->suspend;
ok(!IPC::Run::run([ 'kcat', '-L', '-m', '1', '-b', $address ], '<', \undef, '>&', \$out),
	'a suspended broker does not answer');
$broker->resume;
wait_until { IPC::Run::run([ 'kcat', '-L', '-m', '5', '-b', $address ], '<', \undef, '>&', \$out) }
'a resumed broker';

my $node = new_node('main');
query($node, 'CREATE TABLE t (i int); INSERT INTO t VALUES (1)');

# query() runs a script without psql, and must split it in the same places.
my $script = <<'SQL';
-- it's a comment; not a statement
SELECT 'a;''b' AS "c;""d", $$e;'$$, $x$ $$; $x$ AS f$g$; -- another one;
CREATE TEMPORARY TABLE u (i int); CREATE RULE r AS ON INSERT TO u DO INSTEAD (NOTIFY a; NOTIFY b);
SELECT ''; SELECT WHERE false;
VACUUM t;
SELECT current_query()
SQL
is(scalar(() = Session::split_script($script)), 7, 'a script is split into its statements');
is(query($node, $script), $node->safe_psql('postgres', $script), '... which give the same as in psql');
like(eval { query($node, 'SELECT 1; SELECT 1 / 0; DROP TABLE t') } // $@, qr/division by zero/, 'an error ends a script');
crash($node);

# No pipe holds this statement, so psql always ends before all of its input is written.
like(
	eval { query($node, 'SELECT 1' . ' ' x 2_000_000) } // substr($@, 0, 1000),
	qr/Is the server running/,
	"a statement for a server that is down fails with psql's error");
$node->start;
is(query($node, 'SELECT count(*) FROM t'), 1, 'a server starts again after kill -9');

is_deeply(
	{ map { $_ => $ENV{$_} } grep { /^AWS_|_proxy$/i } keys %ENV },
	{ AWS_EC2_METADATA_DISABLED => 'true', map { $_ => 'http://127.0.0.1:1' } qw(AWS_EC2_METADATA_SERVICE_ENDPOINT AWS_ENDPOINT_URL_STS) },
	"servers inherit no AWS credentials and no proxy, and AWS's endpoints are on this machine");

foreach my $number (qw(0.12345678901234567890123 123456789012345678901))
{
	is('' . value({ payload => qq({"a":"\\"","b":"\\\\","n":$number,"c":""}) })->{n}, $number,
		"value() keeps all digits of $number, also after escapes");
}

done_testing();
