# A pipeline also watches the ids in the topics of idle tables if it has stored no schemas, as releases before 1.4 did.
# After a change of the format, the warning and the stop have one remedy for all tables.
use strict;
use warnings;

use Hints qw(follow_state_hint list_statements);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $shown = q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings);

query($node, 'CREATE EXTENSION IF NOT EXISTS transactional_kafka');
create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY);" } qw(a b unwritten));
create_pipeline($node, 'earlier', tables => [qw(a b unwritten)],
	options => { format => 'avro', tables => { b => { topic => 'earlier.own' } } });
query($node, 'INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); ALTER TABLE a ADD n int; INSERT INTO a VALUES (2)');
settle($node, 'earlier');
query($node, q(CALL kafka.pause('earlier')));
query($node, 'ALTER TABLE b ADD unsent int; DELETE FROM kafka.written_schema');
query($node, q(CALL kafka.resume('earlier')));

my $stored = q(SELECT string_agg(s, ' ' ORDER BY s) FROM kafka.written_schema, convert_from(subject, 'UTF8') s);
is((wait_until { query($node, $stored) } 'stored schemas') =~ s/earlier\.//gr,
	'own-key own-value public.a-key public.a-value public.a-value', 'all versions that records have are stored');

# An audit between the two requests would register the subject again.
my $auditor = worker_pid($node, 'earlier');
freeze($auditor);
foreach my $query ('', '?permanent=true')
{
	($registry->ask(DELETE => "subjects/earlier.own-value$query"))[0] == 200 or die "the subject stays\n";
}
kill 'CONT', $auditor;
is((wait_until { query($node, $shown) } 'a warning'), 'b rows_missing', 'the loss of such a schema is noticed');
query($node, q(CALL kafka.repair('earlier', 'b')));

query($node, q(SELECT kafka.alter_pipeline('earlier', '{"format": "protobuf"}')));
my $of_warnings = query($node, 'SELECT DISTINCT hint FROM kafka.warnings');
query($node, 'INSERT INTO a VALUES (3); INSERT INTO b VALUES (2)');
is_stopped($node, 'earlier', 'failed', 'refuses format protobuf');
is_deeply([ list_statements($of_warnings) ], [ list_statements(query($node, 'SELECT hint FROM kafka.pipelines')) ],
	'after a change of the format the warnings and the stop have the same remedy');
follow_state_hint($node, 'earlier', 'failed', [ qr/set_table/, qr/resume/ ]);
ok((wait_until { !query($node, $shown) } 'the end of the warnings'), '... which settles the warnings');
is(verify($node, 'earlier', 'a') . ', ' . verify($node, 'earlier', 'b'), 'equal: 3 matching, equal: 2 matching',
	'... and sends all tables');

$node->stop;
done_testing();
