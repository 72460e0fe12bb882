# The schema registry loses schemas. The pipeline notices that while it is idle, and also if it was not running then.
# It registers them again, and warns only if records can't be read any more. The hints work.
use strict;
use warnings;

use ForgetfulRegistry;
use Hints qw(follow_state_hint follow_warning_hint);
use JSON::PP ();
use RecordBytes qw(read_bytes);
use RegistryGate;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(repair summary verify);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $registry = ForgetfulRegistry->new;
my $gate = RegistryGate->new($registry->url);

create_server($node, options => { 'schema.registry.url' => $gate->url });
query($node, <<'SQL');
CREATE TABLE a (id int PRIMARY KEY, note text);
CREATE TABLE b (id int PRIMARY KEY, n int);
CREATE TABLE gone (id int PRIMARY KEY);
INSERT INTO a VALUES (1, 'x'), (2, 'y');
INSERT INTO b VALUES (1, 1);
SQL
create_pipeline($node, 'lost', tables => [qw(a b gone)], options => { format => 'avro' });
query($node, q(ALTER TABLE a ADD more int; INSERT INTO a VALUES (3, 'z')));
settle($node, 'lost');

sub shown
{
	return query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text) FROM kafka.warnings));
}

sub await_warnings
{
	return wait_until { shown() } 'a warning';
}

# Returns the subjects that have the ids of a topic's last record.
sub subjects_of_last
{
	my ($topic) = @_;
	my $last = (read_bytes($topic))[-1];

	return join ' ', map { $registry->subject_of(unpack 'x N', $last->{$_}) } qw(key value);
}

sub await_log
{
	my ($pattern, $change) = @_;
	my $size = -s $node->logfile;

	$change->();
	return wait_until { logged($node, $pattern, $size) } "the log to say: $pattern";
}

#
# Losses that leave the records readable
#
my $pid = worker_pid($node, 'lost');

await_log('had lost: 5\n.*Of these, 5 have their former ids', sub { $registry->forget(0) });
is(verify($node, 'lost', 'a'), 'equal: 3 matching', 'an idle pipeline gives an empty registry all schemas again');

$registry->hide('lost.public.a-value');
is(verify($node, 'lost', 'a'), 'equal: 3 matching', 'the ids of a subject that was deleted softly stay readable');
is(logged($node, 'had lost: 1\n'), 1, '... and only its newest schema is registered again');

await_log("can't ask the schema registry", sub { $gate->answer("HTTP/1.1 503 x\r\nConnection: close\r\n\r\n") });
query($node, 'INSERT INTO b VALUES (2, 2)');
settle($node, 'lost');
is(scalar read_bytes('lost.public.b'), 2, 'a registry that is down stops no pipeline that has its ids');
like((wait_until { pipeline_field($node, 'lost', q(state || ': ' || reason)) } 'a reason'),
	qr/^running: consumers may be blocked, because the schema registry fails: .*503/, '... but gives it a reason');
$gate->answer('pass');
wait_until { pipeline_field($node, 'lost', 'reason IS NULL') eq 't' } 'the end of the reason';
is(shown(), '', 'none of this gives a warning');
is(worker_pid($node, 'lost'), $pid, '... or restarts the worker');

#
# The ids pass to other schemas while the pipeline is paused.
#
query($node, q(INSERT INTO gone VALUES (1)));
settle($node, 'lost');
query($node, q(CALL kafka.pause('lost'); DROP TABLE gone; SELECT kafka.dismiss_warnings('lost')));
$registry->forget(10);
query($node, q(CALL kafka.resume('lost')));
is(await_warnings(), 'a key_changed, b key_changed', 'a loss during a pause gives warnings');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE "table" = 'a'::regclass)),
	qr/registry has lost .*"lost.public.a-key" and has given its id to another schema.*topic "lost.public.a"/,
	'... that name the cause');
is($registry->subject_of(16), '', 'the subjects of a dropped table are not registered again');
follow_warning_hint($node, $_, 'key_changed', [qr/repair/]) foreach qw(a b);
is(shown(), '', 'the hints settle the warnings');
is(subjects_of_last('lost.public.a'), 'lost.public.a-key lost.public.a-value', '... and send readable records');

#
# A repair right after a loss
#
my $records = read_bytes('lost.public.b');

$registry->skip(100);
is(repair($node, 'lost', 'b'), 'equal: 2 matching, 4 damaged_records, 2 repaired', 'a repair counts the rows');
is(read_bytes('lost.public.b') - $records, 2, '... sends each once');
is(subjects_of_last('lost.public.b'), 'lost.public.b-key lost.public.b-value', '... and with the new ids');
is(shown(), 'a key_changed', '... and only the other table keeps a warning');
like(summary($node, q(CALL kafka.verify('lost', 'a'))), qr/\d+ records have ids that the schema registry does not/,
	'verify() names the registry');

query($node, q(SELECT kafka.alter_pipeline('lost', '{"register_schemas": false}')));
settle($node, 'lost');
$records = read_bytes('lost.public.b');
$registry->skip(200);
like(summary($node, q(CALL kafka.repair('lost', 'b'))), qr/rows sent: 0.*schema registry/s,
	'a repair that may register nothing names the registry');
is(read_bytes('lost.public.b') - $records, 0, '... and sends nothing');
query($node, q(CALL kafka.drop_pipeline('lost', force => true)));
wait_until { query($node, 'SELECT count(*) FROM kafka.written_schema') == 0 } 'the schemas to go with their pipeline';

#
# More schemas than one audit asks about
#
if (is_check_all())
{
	my @tables = map { "many$_" } 1 .. 60;

	query($node, join '', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1);" } @tables);
	create_pipeline($node, 'many', tables => \@tables, options => { format => 'avro' });
	await_log('had lost: 120\n', sub { $registry->skip(200) });
	is(verify($node, 'many', 'many60'), 'equal: 1 matching', 'all of many schemas are registered again');
	$gate->requests;
	my @requests;
	wait_until { push @requests, $gate->requests; (grep { $_ eq 'GET /subjects' } @requests) >= 2 } 'two audits';
	my @lists = grep { $requests[$_] eq 'GET /subjects' } 0 .. $#requests;
	cmp_ok($lists[1] - $lists[0], '<=', 102, 'a routine audit has a bounded number of requests');
	query($node, q(CALL kafka.drop_pipeline('many', force => true)));
}

#
# The records about transactions belong to no table. A session asks again for the schemas of kafka.serialize().
#
query($node, 'CREATE TABLE marked (id int PRIMARY KEY)');
create_pipeline($node, 'marked', tables => ['marked'],
	options => { format => 'avro', transaction_metadata => JSON::PP::true });
query($node, 'INSERT INTO marked VALUES (1)');
settle($node, 'marked');
my $key_id = unpack 'x N', (read_bytes('marked.public.marked'))[0]{key};
my $session = background_sql($node, <<"SQL");
DO \$\$ BEGIN LOOP PERFORM kafka.serialize('{"id": 1}', '$key_id', 'marked'), pg_sleep(0.2); END LOOP; END \$\$
SQL
wait_until { grep { $_ eq "GET /schemas/ids/$key_id" } $gate->requests } 'the session to have the schema';
$registry->skip(1000);
is(await_warnings(), '- metadata_lost, marked key_changed', 'the topic of transactions has a warning');
follow_warning_hint($node, 0, 'metadata_lost', [qr/dismiss/]);
is(shown(), 'marked key_changed', '... which its hint dismisses');
query($node, 'INSERT INTO marked VALUES (2)');
settle($node, 'marked');
is(subjects_of_last('marked.transaction'), 'marked.transaction-key marked.transaction-value', '... and new ids');
$session->{run}->finish;
like($session->{errors}, qr/does not return schema "$key_id"/, 'a session stops writing a lost id');
$registry->encrypt('marked.transaction-value');
is_stopped($node, 'marked', 'failed', 'has the rule "seal"');
query($node, q(CALL kafka.drop_pipeline('marked', force => true)));

#
# A real registry: a subject is deleted for good, and the format changes.
#
my $real = SchemaRegistry->new(compatibility => 'BACKWARD');

create_server($node, name => 'real', options => { 'schema.registry.url' => $real->url });
query($node, 'CREATE TABLE c (id int PRIMARY KEY, n int); INSERT INTO c VALUES (1, 1)');
create_pipeline($node, 'purged', server => 'real', tables => ['c'], options => { format => 'avro' });

# An audit between the two requests would register the subject again.
my $auditor = worker_pid($node, 'purged');
freeze($auditor);
foreach my $query ('', '?permanent=true')
{
	($real->ask(DELETE => "subjects/purged.public.c-value$query"))[0] == 200 or die "the subject stays\n";
}
kill 'CONT', $auditor;
is(await_warnings(), 'c rows_missing', 'a lost schema of values leaves the keys as they are');
follow_warning_hint($node, 'c', 'rows_missing', [qr/repair/]);
is(verify($node, 'purged', 'c') . shown(), 'equal: 1 matching, 1 damaged_records', '... and the hint works');

# Apicurio's registry answers the first change with status 500, and the second one with 422.
foreach my $change ([qw(avro protobuf)], [qw(protobuf avro)])
{
	my ($old, $new) = @$change;

	query($node, qq(SELECT kafka.alter_pipeline('purged', '{"format": "$new"}'), kafka.resync('purged')));
	is_stopped($node, 'purged', 'failed', qq(refuses format $new for subject "[^"]+", which has format $old));
	follow_state_hint($node, 'purged', 'failed', [ qr/set_table/, qr/resume/ ]);
	is(verify($node, 'purged', 'c'), 'equal: 1 matching', "the new topic has the row in $new");
}

$node->stop;
done_testing();
