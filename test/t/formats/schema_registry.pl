# Pipelines and the schema registry: when schemas are registered, which requests that takes, and what happens if the
# registry refuses a schema or can't be reached.
use strict;
use warnings;

use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use RecordBytes qw(read_bytes);
use RegistryGate;
use SchemaRegistry;
use TransactionalKafka;

# An automatic repair would send the rows that a test has left out.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new(private => is_check_all());
my $gate     = RegistryGate->new($registry->url);
my $node     = new_node('main');
my $secret   = 'geheim4711';

create_server($node, options => { 'schema.registry.url' => $gate->url });

# Returns the records of a topic as { key, value, schema }, where "schema" is the id that the value begins with.
sub records
{
	my ($topic) = @_;
	my @records = read_bytes($topic);

	$_->{schema} = unpack 'x N', $_->{value} foreach grep { defined $_->{value} } @records;
	return @records;
}

# Checks that the rows, whose column "note" begins with "row " and a number, are in Kafka once and in order.
sub holds
{
	my ($topic, $expected, $name) = @_;

	settle($node, $topic =~ s/\..*//r);
	my @records = records($topic);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is_deeply([ map { ($_->{value} // '') =~ /row (\d+)/ } @records ], $expected, $name);
	return @records;
}

# Returns the requests since the last call, without those of the audits, which come at any time.
sub requests
{
	return grep { !/\?deleted=/ } $gate->requests;
}

# Returns the schemas that the pipelines have asked for since the last call, each request once. A slow machine can cause more.
sub asked
{
	my %seen;

	return grep { /^POST/ && !$seen{$_}++ } requests();
}

sub latest
{
	my ($subject) = @_;
	my ($status, $schema) = $registry->ask(GET => "subjects/$subject/versions/latest");

	return $status == 200 ? $schema : {};
}

sub make_table
{
	my ($name, %options) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY, note text)");
	create_pipeline($node, $name, tables => [$name], options => { format => 'avro', envelope => 'plain', %options });
	return "$name.public.$name";
}

# Resumes a pipeline that may stop again at once, which the call reports or not.
sub resume_briefly
{
	my ($name) = @_;
	my (undef, undef, $errors) = $node->psql('postgres', "CALL kafka.resume('$name')");

	die $errors if $errors =~ /ERROR:  (?!pipeline "$name" has stopped)/;
	return;
}

# Returns what kafka.check() says about the registry, for a pipeline in Avro.
sub checked
{
	my ($server) = @_;

	return query($node, "SELECT state, found FROM kafka.check('$server', options => '{\"format\": \"avro\"}') WHERE item = 'schema registry'");
}

#
# The registry's address is checked before a pipeline exists.
#
is(checked('kafka'), 'ok|it answers, and the compatibility mode is NONE', 'kafka.check() asks the registry');
create_server($node, name => 'bare');
like(checked('bare'), qr/^missing\|the format of pipeline "" needs a schema registry/, '… and says that there is none');
query($node, 'CREATE TABLE sr_bare (id int PRIMARY KEY)');
fails_with($node, q(CALL kafka.create_pipeline('sr_bare', 'bare', '{sr_bare}', options => '{"format": "avro"}')),
	qr/the format of pipeline "sr_bare" needs a schema registry\nHINT:  ALTER SERVER bare OPTIONS \(ADD "schema\.registry\.url"/, 'a format without a registry is refused');
create_pipeline($node, 'sr_bare', server => 'bare', tables => ['sr_bare']);
fails_with($node, q(SELECT kafka.alter_pipeline('sr_bare', '{"format": "avro"}')), qr/needs a schema registry/, '… also later');
$gate->requests;

#
# A schema is there before the first row of its shape, and costs no other request.
#
my $topic = make_table('sr_shapes');
is_deeply([ $gate->requests ], [], 'a pipeline without rows asks nothing');
query($node, q(INSERT INTO sr_shapes SELECT n, 'row ' || n FROM generate_series(1, 3) n));
query($node, q(INSERT INTO sr_shapes VALUES (4, 'row 4')));
my @records = holds($topic, [ 1 .. 4 ], 'rows arrive');
is_deeply([ asked() ],
	[ map { ("POST /subjects/$topic-$_", "POST /subjects/$topic-$_/versions") } qw(key value) ],
	'each schema is looked up and registered once');
my $first = latest("$topic-value")->{id};
is_deeply([ map { $_->{schema} } @records ], [ ($first) x 4 ], 'each record begins with the id of its schema');
is(unpack('x N', $records[0]{key}), latest("$topic-key")->{id}, '… and each key with that of its own');

query($node, q(ALTER TABLE sr_shapes ADD extra text; INSERT INTO sr_shapes VALUES (5, 'row 5', 'x')));
@records = holds($topic, [ 1 .. 5 ], 'a column is added');
isnt(latest("$topic-value")->{id}, $first, 'the new shape has a version of its own');
is_deeply([ map { $_->{schema} } @records ], [ ($first) x 4, latest("$topic-value")->{id} ], 'each row has the schema of its time');
is_deeply([ asked() ], [ "POST /subjects/$topic-value", "POST /subjects/$topic-value/versions" ],
	'only the new schema is asked for');

query($node, q(ALTER TABLE sr_shapes ALTER note SET STATISTICS 10; INSERT INTO sr_shapes VALUES (6, 'row 6')));
query($node, q(ALTER TABLE sr_shapes DROP extra; INSERT INTO sr_shapes VALUES (7, 'row 7')));
@records = holds($topic, [ 1 .. 7 ], 'the column is dropped again');
is($records[-1]{schema}, $first, 'the first shape has its first schema again');
is_deeply([ requests() ], [], 'a shape that is known costs no request');

with_new_worker { start_anew($node, 'sr_shapes') } $node, 'sr_shapes';
query($node, q(INSERT INTO sr_shapes VALUES (8, 'row 8')));
holds($topic, [ 1 .. 8 ], 'another process goes on');
is_deeply([ asked() ], [ "POST /subjects/$topic-key", "POST /subjects/$topic-value" ], '… and only looks up what is there');

#
# Existing rows, and the other names of subjects
#
query($node, q(CREATE TABLE sr_copied (id int PRIMARY KEY, note text); INSERT INTO sr_copied SELECT n, 'row ' || n FROM generate_series(1, 1000) n));
create_pipeline($node, 'sr_copied', tables => ['sr_copied'],
	options => { format => 'avro', envelope => 'plain', snapshot => 'initial', subject_strategy => 'topic_record' });
@records = holds('sr_copied.public.sr_copied', [ 1 .. 1000 ], 'existing rows are copied');
my @subjects = map { /versions$/ ? m{subjects/(.*)/versions} : () } asked();
is(scalar @subjects, 2, '… with two schemas');
like($subjects[1], qr/^sr_copied\.public\.sr_copied-\w/, '… under subjects with the name of topic and record');
is($records[999]{schema}, latest($subjects[1])->{id}, '… whose ids the records have');

#
# The other formats, and the topic with the begins and ends of transactions
#
my %types = (avro => undef, protobuf => 'PROTOBUF', json_schema => 'JSON');
foreach my $format (sort keys %types)
{
	my $name  = "sr_$format";
	my $topic = make_table($name, format => $format, envelope => 'debezium', transaction_metadata => JSON::PP::true);

	query($node, "INSERT INTO $name VALUES (1, 'row 1')");
	my ($record) = holds($topic, [1], "$format: a row");
	my $schema = latest("$topic-value");
	is($record->{schema}, $schema->{id}, "$format: with its schema");
	is($schema->{schemaType}, $types{$format}, '… of the right type');
	is_deeply([ map { $_->{schema} } records("$name.transaction") ], [ (latest("$name.transaction-value")->{id}) x 2 ],
		"$format: begin and end with theirs");
}

#
# An incompatible change stops the pipeline. Each way out is tried.
#
sub refuse
{
	my ($name, %options) = @_;
	my $topic = make_table($name, %options);

	query($node, "ALTER TABLE $name ADD size int; INSERT INTO $name VALUES (1, 'row 1')");
	holds($topic, [1], "$name: the first row");
	$registry->ask(PUT => "config/$topic-value", { compatibility => 'BACKWARD' });
	query($node, "ALTER TABLE $name ALTER size TYPE text; INSERT INTO $name VALUES (2, 'row 2'), (3, 'row 3')");
	return $topic;
}

$topic = refuse('sr_mode');
is_stopped($node, 'sr_mode', 'failed',
	qq(the schema registry refuses the next version of subject "$topic-value", changed size: .*/fields/)
	  . q(.*; stopped at table "public.sr_mode"));
like(pipeline_field($node, 'sr_mode', 'hint'),
	qr/set the subject's compatibility mode to NONE .*kafka\.resume\('sr_mode'\)/,
	'… and the best remedy');
resume_briefly('sr_mode');
is_stopped($node, 'sr_mode', 'failed', 'refuses the next version');
$registry->ask(PUT => "config/$topic-value", { compatibility => 'NONE' });
query($node, q(CALL kafka.resume('sr_mode')));
holds($topic, [ 1 .. 3 ], 'another compatibility mode: nothing is missing');

$topic = refuse('sr_topic');
is_stopped($node, 'sr_topic', 'failed', 'refuses the next version');
query($node, q(SELECT kafka.set_table('sr_topic', 'sr_topic', '{"topic": "sr_topic.v2"}'); CALL kafka.resume('sr_topic')));
holds('sr_topic.v2', [ 2, 3 ], 'another topic gets the rest');
is_deeply([ map { $_->{value} =~ /row (\d)/ } records($topic) ], [1], '… and the first one nothing more');

$topic = refuse('sr_skip');
is_stopped($node, 'sr_skip', 'failed', 'refuses the next version');
query($node, q(CALL kafka.skip('sr_skip')));
query($node, q(ALTER TABLE sr_skip DROP size; INSERT INTO sr_skip VALUES (4, 'row 4')));
holds($topic, [ 1, 4 ], 'skip() leaves out the rows that can not be sent');

$topic = refuse('sr_letters', undeliverable => 'dead_letter');
query($node, q(ALTER TABLE sr_letters DROP size; INSERT INTO sr_letters VALUES (4, 'row 4')));
holds($topic, [ 1, 4 ], 'dead letters: the pipeline goes on');
my @letters = map { value($_) } consume('sr_letters.dead_letter');
is_deeply([ map { [ @{$_}{qw(error key op)} ] } @letters ], [ map { [ "table can't be sent", qq({"id":$_}), 'c' ] } 2, 3 ],
	'… and each row is described') or diag explain \@letters;
like($letters[0]{reason}, qr/refuses the next version of subject "$topic-value", changed size/, '… with the reason');

# A changed key whose old and new row are too large: one letter tells that the old key is gone.
query($node, q(CREATE TABLE sr_moved (id int PRIMARY KEY, note text); ALTER TABLE sr_moved REPLICA IDENTITY FULL));
query($node, q(INSERT INTO sr_moved VALUES (1, repeat('x', 9000000))));
create_pipeline($node, 'sr_moved', tables => ['sr_moved'], options => { format => 'avro', envelope => 'debezium', undeliverable => 'dead_letter',
		snapshot => 'none' });    # the existing row would be a third letter
query($node, q(UPDATE sr_moved SET id = 2));
is_deeply([ map { [ $_->{key}, @{ value($_) }{qw(key op)} ] } consume_until('sr_moved.dead_letter', 2) ],
	[ [ ('{"id":1}') x 2, 'd' ], [ ('{"id":2}') x 2, 'u' ] ], 'the dead letters of a changed key: the deletion has the old one');

# A value that has no form in the format
query($node, 'CREATE TABLE sr_nan (id int PRIMARY KEY, n numeric NOT NULL)');
create_pipeline($node, 'sr_nan', tables => ['sr_nan'], options => { format => 'json_schema', scalars => 'debezium',
		transaction_metadata => JSON::PP::true, undeliverable => 'dead_letter' });
query($node, q(INSERT INTO sr_nan VALUES (1, 1), (2, 'NaN'), (3, 3)));
all_sent($node, 'sr_nan');
like((records('sr_nan.transaction'))[-1]{value}, qr/"status":"END",.*"event_count":3,/, 'a change that becomes a dead letter counts once');

#
# Schemas that only others may register
#
$gate->requests;
$topic = make_table('sr_reader', register_schemas => JSON::PP::false);
my $size = -s $node->logfile;
query($node, q(INSERT INTO sr_reader VALUES (1, 'row 1')));
foreach my $part (qw(key value))
{
	is_stopped($node, 'sr_reader', 'failed', qq(subject "$topic-$part" does not have the schema, and register_schemas is false));
	my ($schema) = slurp_file($node->logfile, $size) =~ /needs a schema under subject "$topic-$part"\n.*DETAIL:  (.*)/ or die "no schema in the log\n";
	is(($registry->ask(POST => "subjects/$topic-$part/versions", { schema => $schema }))[0], 200, 'the log has the schema to register');
	resume_briefly('sr_reader');
}
holds($topic, [1], 'then the row is sent');
is_deeply([ grep { /versions$/ } $gate->requests ], [], '… and the pipeline has registered nothing');

#
# The registry is away. Each outage meets a row of a new shape, and others behind it.
#
$topic = make_table('sr_away');
query($node, q(INSERT INTO sr_away VALUES (1, 'row 1')));
my $row = 1;
holds($topic, [1], 'before the outages');
my %outages = (
	'503' => ["HTTP/1.1 503 x\r\nConnection: close\r\n\r\n{\"error_code\":50301,\"message\":\"starting up\"}", 'HTTP status 503: starting up'],
	'429' => ["HTTP/1.1 429 x\r\nConnection: close\r\n\r\n", 'HTTP status 429'],
	silence => [ 'silence', 'no answer in time' ],
	garbage => [ "\x15\x03\x01\x02\r\n\r\n", '127\.0\.0\.1' ],
	'a page' => [ "HTTP/1.1 200 x\r\nConnection: close\r\n\r\n<html>Welcome!</html>", 'does not answer as a schema registry does' ],
	flood => [ 'flood', 'the answer is larger than' ]);
foreach my $outage (is_check_all() ? sort keys %outages : ('503', 'a page', 'silence'))
{
	my ($answer, $reason) = @{ $outages{$outage} };

	$gate->answer($answer);
	$gate->requests;
	query($node, "ALTER TABLE sr_away ADD c$row int");
	query($node, "INSERT INTO sr_away SELECT n, 'row ' || n FROM generate_series($row + 1, $row + 1000) n");
	wait_until { pipeline_field($node, 'sr_away', "state || ': ' || reason") =~ /^retrying: no answer from the schema registry: .*$reason/ }
	"$outage: the start that waits for the registry";
	my $pid = worker_pid($node, 'sr_away');
	is(query($node, "SELECT backend_xmin IS NULL AND xact_start IS NULL FROM pg_stat_activity WHERE pid = $pid"), 't',
		"$outage: the wait holds no snapshot");

	# Schemas are asked for during a fixed time, so a slow machine asks less often.
	my @requests = grep { /^POST/ } requests();
	cmp_ok(scalar @requests, '<', 20, "$outage: there is no request for each row") or diag explain \@requests;
	$gate->answer('pass');
	$row += 1000;
	holds($topic, [ 1 .. $row ], "$outage: afterwards nothing is missing or repeated");
	is(state($node, 'sr_away'), 'running', "$outage: it runs again");
	is(worker_pid($node, 'sr_away'), $pid, '… in the process that has waited');
}

# A pipeline that waits can be paused, and goes on later. In the long tier the registry itself is restarted meanwhile.
is_check_all() ? $registry->stop : $gate->answer($outages{503}[0]);
query($node, qq(ALTER TABLE sr_away ADD last int; INSERT INTO sr_away VALUES ($row + 1, 'row ' || $row + 1)));
wait_until { pipeline_field($node, 'sr_away', 'reason') =~ /^no answer from the schema registry/ } 'the end of the registry to be noticed';
query($node, q(CALL kafka.pause('sr_away')));
is(state($node, 'sr_away'), 'stopped', 'a pipeline that waits for the registry can be paused');
is_check_all() ? $registry->start : $gate->answer('pass');
query($node, q(CALL kafka.resume('sr_away')));
holds($topic, [ 1 .. ++$row ], '… and goes on when the registry is there again');

# A wrong path, which the registry itself answers with 404, is no verdict about a schema.
create_server($node, name => 'astray', options => { 'schema.registry.url' => $registry->url . '/typo' });
query($node, q(CREATE TABLE sr_path (id int PRIMARY KEY, note text)));
create_pipeline($node, 'sr_path', server => 'astray', tables => ['sr_path'],
	options => { format => 'avro', envelope => 'plain', undeliverable => 'dead_letter' });
query($node, q(INSERT INTO sr_path VALUES (1, 'row 1')));
wait_until { pipeline_field($node, 'sr_path', 'state || reason || hint') =~ /^retrying.*HTTP status 404.*Check the path/ }
'the wrong path to be noticed';
query($node, 'ALTER SERVER astray OPTIONS (SET "schema.registry.url" ' . quote($registry->url) . ')');
holds('sr_path.public.sr_path', [1], 'a wrong path costs no row');

#
# Accounts
#
$gate->account('Basic c2hvcDpnZWhlaW00NzEx');    # shop:geheim4711
$topic = make_table('sr_account');
query($node, qq(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS ("schema.registry.basic.auth.user.info" 'shop:wrong$secret')));
query($node, q(INSERT INTO sr_account VALUES (1, 'row 1')));
my $shown = wait_until
{
	my $text = pipeline_field($node, 'sr_account', 'state, reason');
	$text =~ /^(?!starting|running)(\w+)\|.*does not accept the account/ && $1;
}
'the wrong password to be noticed';
is($shown, 'retrying', 'a wrong password is no reason to stop');
like(checked('kafka'), qr/^missing\|.*does not accept the account/, '… and kafka.check() finds it');
query($node, <<"SQL");
SET log_statement = 'none';
ALTER USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (SET "schema.registry.basic.auth.user.info" 'shop:$secret');
SQL
holds($topic, [1], 'the right one is used at once');
$gate->account('');
is(logged($node, "(?<!wrong)$secret"), 0, 'the log never has the password');

$node->stop;
done_testing();
