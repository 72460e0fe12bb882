# A new topic keeps its table, and takes large rows. Each case runs in the server and through a relay.
use strict;
use warnings;

use List::Util qw(uniq);
use Test::More;
use AutoRepair;
use KafkaRequest ();
use Kcat qw(kcat_write);
use ManagedSource;
use Outages qw(await_metadata);
use TopicSettings qw(settings_of);
use TransactionalKafka;

my $DAY    = 86_400_000;
my $WEEK   = 7 * $DAY;
my $KEPT   = "compact,delete -1 $WEEK";
my $PASSES = "delete $WEEK 0";

# The columns, the options, and the topic's policy, retention and least lag
my %tables = (
	keyed    => [ '(id int PRIMARY KEY, body text)', {}, $KEPT ],
	indexed  => [ '(id int NOT NULL UNIQUE); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key', {}, $KEPT ],
	hashed   => [ '(id int PRIMARY KEY) PARTITION BY HASH (id)', {}, $KEPT ],
	named    => [ '(id int PRIMARY KEY)', { topic => '@.public.named' }, $KEPT ],
	shorter  => [ '(id int PRIMARY KEY)', { topic_config => { 'min.compaction.lag.ms' => 1000 } }, 'compact,delete -1 1000' ],
	own      => [ '(id int PRIMARY KEY)', { topic_config => { 'cleanup.policy' => 'compact' } }, "compact $WEEK 0" ],
	retained => [ '(id int PRIMARY KEY)', { topic_config => { 'retention.ms' => $DAY }, topic_partitions => 3 }, "delete $DAY 0" ],
	keyless  => [ '(id int); ALTER TABLE keyless REPLICA IDENTITY FULL', {}, $PASSES ],
	repeated => [ '(id int PRIMARY KEY, n int); ALTER TABLE repeated REPLICA IDENTITY FULL', { key => ['n'] }, $PASSES ],
	events   => [ '(id int PRIMARY KEY)', { operations => ['insert'] }, $PASSES ],
	emptied  => [ '(id int PRIMARY KEY)', { operations => [qw(insert update delete truncate)] }, $PASSES ],
	ranged   => [ '(id int PRIMARY KEY) PARTITION BY RANGE (id)', {}, $PASSES ],
	nested   => [
		'(id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE nested_1 PARTITION OF nested DEFAULT PARTITION BY RANGE (id)',
		{}, $PASSES
	],
	parent => [ '(id int PRIMARY KEY); CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent)', {}, $PASSES ],
	first  => [ '(id int PRIMARY KEY)', { topic => '@.public.first' }, $PASSES ],
	second => [ '(id int PRIMARY KEY)', { topic => '@.public.first' }, undef ]);

sub retention_of
{
	return settings_of(broker(), $_[0], qw(cleanup.policy retention.ms min.compaction.lag.ms));
}

sub create_tables
{
	my ($source) = @_;

	query($source, join '', map { "CREATE TABLE $_ $tables{$_}[0];\n" } sort keys %tables);
	return;
}

sub check_tables
{
	my ($node, $name) = @_;
	my %options = map { $_ => { %{ $tables{$_}[1] } } } keys %tables;
	my $progress;

	$_->{topic} =~ s/@/$name/ foreach grep { $_->{topic} } values %options;
	create_pipeline($node, $name, tables => [ sort keys %tables ], options => { tables => \%options });
	is(retention_of("$name.public.$_"), $tables{$_}[2], "$name: the topic of table $_")
	  foreach grep { $tables{$_}[2] } sort keys %tables;
	is( settings_of(broker(), "$name.public.keyed", qw(retention.bytes max.compaction.lag.ms delete.retention.ms segment.ms)),
		join(' ', -1, 10 * $DAY, $WEEK, $DAY), "$name: a week of history is cleaned after ten days");
	is(settings_of(broker(), "$name.public.shorter", qw(max.compaction.lag.ms segment.ms)), join(' ', 3 * $DAY + 1000, $DAY),
		"$name: a short history is cleaned only every three days");
	is(settings_of(broker(), "$name.public.$_", 'max.message.bytes'), 8 << 20, "$name: the topic of $_ takes 8 MB")
	  foreach qw(keyed events retained);
	is_deeply(
		{ KafkaRequest::count_partitions(broker(), map { "$name.public.$_" } qw(keyed retained)) },
		{ "$name.public.keyed" => 1, "$name.public.retained" => 3 },
		"$name: topic_partitions of a table holds only for its topic");
	$progress = pipeline_field($node, $name, 'progress_topic');
	is(settings_of(broker(), $progress, qw(cleanup.policy delete.retention.ms)), "compact $WEEK",
		"$name: the progress topic keeps its markers for a week");
	return;
}

sub check_pipelines
{
	my ($node, $name) = @_;
	my %cases = (
		plain   => [ { envelope => 'plain', tombstones => 'false' }, $KEPT ],
		silent  => [ { tombstones => 'false' }, $PASSES ],
		nulls   => [ { envelope => 'unwrapped', deletes => 'null' }, $PASSES ],
		off     => [ { compact_topics => 'false' }, $PASSES ],
		bounded => [ { topic_config => { 'retention.bytes' => 1 << 30 } }, $PASSES ],
		shared  => [ { topic_rules => [ { pattern => '(.*)', topic => '\1', shared => \1 } ] }, $PASSES ]);

	foreach my $case (sort keys %cases)
	{
		create_pipeline($node, "${name}_$case", tables => ['keyed'], options => $cases{$case}[0]);
		is(retention_of("${name}_$case.public.keyed"), $cases{$case}[1], "$name: the topic of pipeline $case");
		query($node, "CALL kafka.drop_pipeline('${name}_$case', force => true)");
	}
	return;
}

# A blank topic is like one that a broker creates for a consumer: it has no settings of its own.
sub check_existing_topics
{
	my ($node) = @_;
	my $describe = sub { return retention_of($_[0]) . ' ' . settings_of(broker(), $_[0], 'max.message.bytes') };
	my $as_it_was = "$PASSES 1048588";

	query($node, "CREATE TABLE found_$_ (id int PRIMARY KEY, body text); INSERT INTO found_$_ SELECT generate_series(1, 30)")
	  foreach qw(blank wide written emptied configured);
	create_topic("nt_found.public.found_$_", { blank => 1 }) foreach qw(blank wide emptied later);
	create_topic('nt_found.public.found_written',    { blank => 1, partitions => 2 });
	create_topic('nt_found.public.found_configured', { 'compression.type' => 'producer' });
	create_topic($_, { blank => 1 }) foreach 'nt_found.events', 'nt_manual.public.found_blank';
	kcat_write(broker(), 'nt_found.public.found_written', "old\n", '-p', 1);
	kcat_write(broker(), 'nt_found.public.found_emptied', "old\n");
	KafkaRequest::empty_partition(broker(), 'nt_found.public.found_emptied') == 0 or die 'the topic is not emptied';

	create_pipeline($node, 'nt_found', options => { include => 'public[.]found_.*', tables => {
		found_wide => { topic_partitions => 3, topic_config => { 'min.insync.replicas' => 2 } } } });
	is($describe->('nt_found.public.found_blank'), "$KEPT 8388608", 'a topic without records and settings counts as new');
	is(join(' ', sort { $a <=> $b } uniq map { $_->{partition} } consume_until('nt_found.public.found_wide', 30)), '0 1 2',
		'such a topic gets its partitions before its first record');
	is(settings_of(broker(), 'nt_found.public.found_wide', qw(cleanup.policy min.insync.replicas)), 'compact,delete 1',
		'such a topic keeps its replicas, so it does not demand more of them');
	is($describe->("nt_found.public.found_$_"), $as_it_was, "the $_ topic stays as it is") foreach qw(written emptied configured);

	query($node, q(CREATE TABLE found_later (id int PRIMARY KEY, body text); INSERT INTO found_later VALUES (1, repeat('x', 2000000))));
	is(length((values_of('after.body', consume_until('nt_found.public.found_later', 1)))[0]), 2_000_000,
		'the first row of a later table may be large');
	is($describe->('nt_found.public.found_later'), "$KEPT 8388608", 'the topic of that table counts as new too');
	query($node, q(SELECT kafka.produce('nt_found.events', 'no key', pipeline => 'nt_found')));
	consume_until('nt_found.events', 1);
	is($describe->('nt_found.events'), "$PASSES 8388608", 'a topic of events gets only the size');
	is(query($node, q(SELECT kind, reason FROM kafka.warnings WHERE pipeline = 'nt_found' AND kind <> 'replaced')), '',
		'the new settings cause no warning');

	query($node, q(CALL kafka.pause('nt_found')));
	KafkaRequest::delete_topic(broker(), 'nt_found.public.found_blank') == 0 or die 'the topic is not deleted';
	wait_until { !KafkaRequest::make_topic(broker(), 'nt_found.public.found_blank', 1, blank => 1) } 'the new topic';
	await_metadata(broker());
	query($node, q(CALL kafka.resume('nt_found')));
	consume_until('nt_found.public.found_blank', 30);
	is($describe->('nt_found.public.found_blank'), "$KEPT 8388608", 'a deleted topic that returns blank counts as new again');
	query($node, q(CALL kafka.drop_pipeline('nt_found', force => true)));

	create_topic('nt_manual.progress', { 'cleanup.policy' => 'compact' });
	create_pipeline($node, 'nt_manual', tables => ['found_blank'],
		options => { create_topics => 'false', progress_topic => 'nt_manual.progress' });
	is($describe->('nt_manual.public.found_blank'), $as_it_was, 'a pipeline that creates no topic alters none');
	query($node, q(CALL kafka.drop_pipeline('nt_manual', force => true)));
	return;
}

sub check_large_rows
{
	my ($source, $node, $name, $settle) = @_;
	my $topic = "$name.public.keyed";
	my $sizes = sub { return join ' ', map { length } values_of('after.body', consume_until($topic, $_[0])) };

	query($source, q(INSERT INTO keyed VALUES (1, repeat('x', 8000000))));
	$settle->();
	is($sizes->(1), 8_000_000, "$name: a row of 8 MB is sent");

	query($source, q(INSERT INTO keyed VALUES (2, repeat('x', 9000000))));
	wait_for_state($node, $name, 'failed');
	my ($setting, $value) = pipeline_field($node, $name, 'hint') =~ /--add-config (max\.message\.bytes)=(\d+)/;
	KafkaRequest::alter_topic(broker(), $topic, $setting => $value) == 0 or die 'the topic is not altered';
	wait_until { settings_of(broker(), $topic, $setting) == $value } 'the new limit';
	query($node, "CALL kafka.resume('$name')");
	is($sizes->(2), '8000000 9000000', "$name: the client's limit follows the topic's");
	return;
}

# Tables that join by a pattern, one of which loses its key for a while
sub check_later_tables
{
	my ($source, $node, $name, $settle) = @_;

	query($source, 'CREATE TABLE later_0 (id int PRIMARY KEY)');
	catch_up($node) if $node != $source;
	create_pipeline($node, $name, options => { include => 'public[.]later_.*' });
	query($source, 'CREATE TABLE later_empty (id int PRIMARY KEY)');
	is(retention_of("$name.public.later_empty"), $KEPT, "$name: a table that joins gets such a topic before its first row");

	query($source, 'CREATE TABLE later_key (id int, n int)');
	$settle->();
	query($source, 'ALTER TABLE later_key ADD PRIMARY KEY (id)');
	query($source, 'INSERT INTO later_key SELECT i, 0 FROM generate_series(1, 4) i');
	$settle->();
	is(retention_of("$name.public.later_key"), $KEPT, "$name: so does a table that gets its key before its first row");

	# With FULL the stream doesn't show a key, so a relay keeps the key until its next survey.
	query($source, 'ALTER TABLE later_key REPLICA IDENTITY FULL, DROP CONSTRAINT later_key_pkey');
	catch_up($node) if $node != $source;
	query($source, $_) foreach
	  'INSERT INTO later_key VALUES (5, 0)', 'DELETE FROM later_key WHERE id = 1', 'UPDATE later_key SET n = 1 WHERE id = 2',
	  'INSERT INTO later_0 VALUES (1)';
	is(scalar consume_until("$name.public.later_0", 1), 1, "$name: a table without its key doesn't stop the others");
	becomes($node, "SELECT count(*) FROM kafka.warnings WHERE pipeline = '$name' AND reason ~ 'has no key, and its topic'",
		qr/^[1-9]/, "$name: a warning tells of the rows that are left out");

	query($source, 'ALTER TABLE later_key ADD PRIMARY KEY (id)');
	$settle->();
	becomes($node, "SELECT kind, reason, auto_repair FROM kafka.warnings WHERE pipeline = '$name'", '',
		"$name: the key's return settles the warnings");
	$settle->();
	is_mirrored($source, "$name.public.later_key", 'SELECT * FROM later_key', "$name: the topic has the table again");
	return;
}

my $node = new_node('main', "max_worker_processes = 16\n");
create_server($node);
create_tables($node);
like(query($node, q(SELECT found FROM kafka.check('kafka', 'nt_check', '{keyed, ranged}') WHERE item = 'retention')),
	qr/^records expire .*: nt_check\.public\.ranged\z/, 'kafka.check() names the topic whose records will expire');
check_tables($node, 'nt');
check_pipelines($node, 'nt');
check_existing_topics($node);
check_large_rows($node, $node, 'nt', sub { settle($node, 'nt') });
check_later_tables($node, $node, 'nt_later', sub { settle($node, 'nt_later') });

query($node, q(SELECT kafka.produce('nt.produced', 'no key', pipeline => 'nt')));
consume_until('nt.produced', 1);
is(retention_of('nt.produced'), $PASSES, "events of produce() keep Kafka's retention");

# The stop loses nothing, and the user has chosen this compaction.
query($node, $_) foreach 'ALTER TABLE own REPLICA IDENTITY FULL, DROP CONSTRAINT own_pkey', 'INSERT INTO own VALUES (1)';
wait_for_state($node, 'nt', 'failed');
like(pipeline_field($node, 'nt', 'reason'), qr/has no key, and topic "nt.public.own" is compacted/,
	'a row without a key stops at a topic that the user has compacted');

my $source = new_source('source');
my $relay  = new_relay('relay', "max_worker_processes = 16\n");
create_tables($source);
create_relay($relay, 'nt', $source);
catch_up($relay);
check_tables($relay, 'nt_relayed');
check_large_rows($source, $relay, 'nt_relayed', sub { catch_up($relay) });
check_later_tables($source, $relay, 'nt_relayed_later', sub { catch_up($relay); settle($relay, 'nt_relayed_later') });

done_testing();
