# Updates from the binaries of the released versions. Whatever they leave behind in PostgreSQL and Kafka, every record
# comes exactly once, and the update adds none. "make updates" builds them and runs this file.
use strict;
use warnings;

use ExtensionObjects;
use ForgetfulRegistry;
use JSON::PP ();
use KafkaRequest;
use MIME::Base64 qw(decode_base64);
use RecordBytes qw(decode_avro read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(repair verification verify);

use PostgreSQL::Test::Utils;

plan skip_all => 'run by "make updates"' unless $ENV{TK_RELEASES};

# Since version 1.2 an odd timeout of a Kafka transaction has a meaning, and an odd transaction_timeout is rounded down.
# In earlier versions it was only a number.
my $odd = 600001;

# Where the old worker is when its server crashes: the fail-point, the state of its Kafka transaction then, the state
# of the newest row in kafka.checkpoint, and transaction_timeout. A transaction that is "CompleteAbort" is aborted by the test,
# as the coordinator would do at the timeout. At "checkpoint-triggered" it lacks the progress record, so a commit would
# repeat its records.
my %interruptions = (
	prepared             => [ 'after-prepare-commit', 'Ongoing',        'prepared',  600000 ],
	odd_open             => [ 'checkpoint-triggered', 'Ongoing',        'committed', $odd ],
	odd_aborted          => [ 'checkpoint-triggered', 'CompleteAbort',  'committed', $odd ],
	odd_prepared         => [ 'after-prepare-commit', 'Ongoing',        'prepared',  $odd ],
	odd_prepared_aborted => [ 'after-prepare-commit', 'CompleteAbort',  'prepared',  $odd ],
	odd_committed        => [ 'after-kafka-commit',   'CompleteCommit', 'prepared',  $odd ]);

# A worker gathers some hundred records before it sends the first of them.
my $backlog_rows = 600;
my $snapshot_rows = 1500;
my $more_rows = "SELECT generate_series(2, $backlog_rows)";
my $list_warnings = 'SELECT pipeline, "table", kind, since, reason, hint FROM kafka.warnings ORDER BY 1, 2, 3';
my $registry;

# Creates a table and a pipeline of this name, with the defaults of the version that runs, and sends row 1.
sub begin_pipeline
{
	my ($node, $name, $options) = @_;

	query($node, "CREATE TABLE $name (id int PRIMARY KEY)");
	query($node, "CALL kafka.create_pipeline('$name', 'kafka', tables => '{$name}', options => '{$options}')");
	query($node, "INSERT INTO $name VALUES (1)");
	all_sent($node, $name);
	return;
}

# Returns the transactional id that the pipeline has used last, and what the coordinator knows of it.
sub find_last_transaction
{
	my ($node, $name) = @_;
	my $prefix = query($node,
		"SELECT DISTINCT regexp_replace(transactional_id, '\\d+\$', '') FROM kafka.checkpoints WHERE pipeline = '$name'");
	my ($last) = sort { $b->{start} <=> $a->{start} } grep { !$_->{error} }
	  map { +{ id => "$prefix$_", %{ describe_transaction(broker(), "$prefix$_") } } } 0 .. 7;

	return $last;
}

# Writes more rows, and suspends the worker in the middle of their checkpoint.
sub interrupt_checkpoint
{
	my ($node, $name, $point, $kafka_state, $row_state, $timeout) = @_;

	# A worker that isn't listening yet would pass the fail-point, so the next one starts with it.
	query($node, "CALL kafka.pause('$name')");
	query($node, "INSERT INTO $name $more_rows");
	set_failpoint($node, "$point:wait");
	my $resume = background_sql($node, "CALL kafka.resume('$name')");
	my $pid = wait_until { worker_pid($node, $name) } "a worker of $name";
	wait_until { logged($node, qr/\[$pid\].*fail-point "$point" waits/) } "$name to reach $point";
	consume_until("$name.public.$name", 2, isolation => 'read_uncommitted', settle => 0);
	freeze($pid);
	set_failpoint($node, '');

	my $transaction = find_last_transaction($node, $name);
	end_transaction(broker(), @$transaction{qw(id producer_id epoch)}, 0) if $kafka_state eq 'CompleteAbort';
	wait_until { ($transaction = find_last_transaction($node, $name))->{state} !~ /^Prepare/ } "the markers of $name";
	is("$transaction->{state} $transaction->{timeout}", "$kafka_state $timeout", "$name: Kafka has such a transaction");
	my $newest = "SELECT state FROM kafka.checkpoint JOIN kafka.pipeline USING (pipeline_id) WHERE name = '$name' "
	  . 'ORDER BY checkpoint_id DESC LIMIT 1';
	is(query($node, $newest), $row_state, "… and the newest row is $row_state");
	return $resume;
}

# Creates a pipeline for the table of this name and the further ones. A lock stops the snapshot in the middle of the
# first table, when some of its rows are committed in Kafka. Returns who has the lock.
sub interrupt_snapshot
{
	my ($node, $name, $options, @further) = @_;
	my $lock = "FROM pg_locks WHERE relation = '$name'::regclass AND mode = 'AccessExclusiveLock'";

	set_failpoint($node, 'snapshot-chunk:wait@3');
	create_pipeline($node, $name, tables => [ $name, @further ], options => $options, settle => 0);
	wait_until { logged($node, qr/fail-point "snapshot-chunk" waits/) } 'the third part of the snapshot';
	my $locker = background_sql($node, "BEGIN; LOCK TABLE $name; SELECT pg_sleep(3600)");
	wait_until { query($node, "SELECT count(*) $lock") } 'the lock to be asked for';
	set_failpoint($node, '');
	wait_until { query($node, "SELECT count(*) $lock AND granted") } 'the lock';
	my @sent = consume_until("$name.public.$name", 1, settle => 0);
	cmp_ok(scalar @sent, '<', $snapshot_rows, "$name: the snapshot is under way");
	return $locker;
}

sub has_all_rows_once
{
	my ($node, $name) = @_;

	settle($node, $name);
	return is_deeply([ values_of('after.id', consume("$name.public.$name")) ], [ 1 .. $snapshot_rows ],
		"$name: the snapshot has each row once");
}

# Writes one more row for each pipeline, and checks all that it has sent.
sub send_more
{
	my ($node, $id, @pipelines) = @_;

	query($node, join ';', map { "INSERT INTO $_ VALUES ($id)" } @pipelines);
	foreach my $name (@pipelines)
	{
		all_sent($node, $name);
		is_sent($name, [ 1 .. $id ]);
	}
	return;
}

# Fills the tables that are new in version 1.2, with pipelines that have its new options. Three of them are paused and
# have a backlog. The fourth is in the middle of a snapshot. Returns who has the lock that stops it.
sub leave_state_of_1_2
{
	my ($node, $tag) = @_;
	my $true = JSON::PP::true;

	$registry //= SchemaRegistry->new;
	create_server($node, name => 'registered', options => { 'schema.registry.url' => $registry->url });
	query($node, <<'SQL');
CREATE SCHEMA shop;
CREATE TABLE shop.people (id int PRIMARY KEY, email text);
CREATE TABLE shop.visits (id int PRIMARY KEY);
CREATE TABLE alike (id int PRIMARY KEY, "a b" text, "a-b" text);
CREATE TABLE taken (id int PRIMARY KEY);
CREATE PUBLICATION connector FOR TABLE taken;
INSERT INTO taken VALUES (1);
SELECT pg_create_logical_replication_slot('connector', 'pgoutput');
INSERT INTO taken VALUES (2);
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
INSERT INTO outbox (id, payload) VALUES (1, 'copied');
SQL
	create_pipeline($node, "${tag}_taken", publication => 'connector', options => { start_slot => 'connector' });
	create_pipeline($node, "${tag}_alike", tables => ['alike'], server => 'registered',
		options => { format => 'avro', envelope => 'unwrapped' });
	create_pipeline($node, "${tag}_shop", options => {
			include => 'shop\..*', follow => 'name', topic_prefix => "$tag-east", envelope => 'unwrapped',
			add_fields => ['op'], key_format => 'string', bare_key => $true });
	query($node, <<"SQL");
SELECT kafka.set_table('${tag}_shop', 'shop.people', '{"mask": {"email": {"replace": "***"}}}');
INSERT INTO shop.people VALUES (1, 'secret');
INSERT INTO shop.visits VALUES (1);
INSERT INTO alike VALUES (1, 'first', 'second');
ALTER TABLE alike DROP "a b";
CREATE DATABASE development;
SQL
	query($node, <<'SQL', database => 'development');
CREATE EXTENSION transactional_kafka;
SET transactional_kafka.mode = development;
SELECT kafka.produce('kept', 'value');
SQL
	settle($node, "${tag}_$_") foreach qw(shop alike);
	query($node, 'SET client_min_messages = error; TRUNCATE shop.visits; DROP TABLE shop.people');
	is(verify($node, "${tag}_shop", 'shop.visits'), 'different: 1 stale', 'a topic differs from its table');
	query($node, "CALL kafka.pause('${tag}_$_')") foreach qw(shop alike taken);
	query($node, "INSERT INTO $_") foreach 'shop.visits VALUES (2)', q(alike VALUES (2, 'third')), 'taken VALUES (3)';

	# This event is sent before the snapshot of its outbox, which must leave it out although it has been updated.
	my %outbox = (route => 'outbox', outbox => { topic => "${tag}_events" });
	my $locker = interrupt_snapshot($node, "${tag}_copied",
		{ snapshot_metadata => $true, tables => { outbox => \%outbox } }, 'outbox');
	query($node, q(INSERT INTO outbox (id, payload) VALUES (2, 'inserted'); UPDATE outbox SET type = 'done'));
	all_sent($node, "${tag}_copied");

	isnt(query($node, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows")
	  foreach qw(field_name takeover vacated_name verification warning written_topic),
	  extension_version($node) lt '2.0' ? qw(masked_topic sent_event) : ();    # 2.0 sends an outbox's snapshot first
	return $locker;
}

sub decode_value
{
	my ($bytes) = @_;
	my (undef, $answer) = $registry->ask(GET => 'schemas/ids/' . unpack 'xN', $bytes);

	return decode_avro($bytes, $answer->{schema});
}

# Checks that all this has its effect after the update.
sub continue_state_of_1_2
{
	my ($node, $tag) = @_;
	my $visits = q(SELECT kind FROM kafka.warnings WHERE "table"::text = 'shop.visits');

	is(verification($node, "${tag}_shop", 'shop.visits'), 'different: 1 stale', 'the result of verify() stays');
	wait_until { extension_version($node, 'development') eq library_version() } 'the update of the other database';
	is(query($node, 'SELECT topic, value FROM kafka.produced', database => 'development'),
		'kept|value', 'so does a record of the mode "development"');
	is_deeply([ sort map { $_->{payload} } consume("${tag}_events") ], [qw(copied inserted)], 'each event comes once');
	is_deeply([ sort +values_of('table', consume("${tag}_copied.snapshot")) ], [ sort 'outbox', "${tag}_copied" ],
		'so does the end of each snapshot');

	query($node, "CALL kafka.resume('${tag}_$_')") foreach qw(shop alike taken);
	query($node, <<'SQL');
SET client_min_messages = error;
CREATE TABLE shop.people (id int PRIMARY KEY, email text);
INSERT INTO shop.people VALUES (2, 'secret');
SQL
	settle($node, "${tag}_$_") foreach qw(shop alike taken);
	is_deeply([ values_of('after.id', consume("${tag}_taken.public.taken")) ], [ 2, 3 ], 'a takeover goes on');
	is_deeply([ map { decode_value($_->{value}) } read_bytes("${tag}_alike.public.alike") ],
		[ { id => 1, a_b => 'first', a_b_2 => 'second' }, { id => 2, a_b_2 => 'third' } ], 'a column keeps its field');
	is_deeply([ map {"$_->{key} $_->{payload}"} consume("$tag-east.shop.people") ],
		[ map {qq($_ {"id":$_,"email":"***","__op":"c"})} 1, 2 ],
		'a table that gets the name of a dropped one has its topic, layout and mask');
	is(query($node, $visits), 'truncated', 'the TRUNCATE has its warning');
	is(repair($node, "${tag}_shop", 'shop.visits', delete_stale => 1), 'equal: 1 matching, 1 deleted',
		'a repair deletes the stale key');
	is(query($node, $visits), '', '… and settles the warning');
	return;
}

# Fills the tables that are new in version 1.3, with a pipeline that has its new options. It is paused with a backlog.
sub leave_state_of_1_3
{
	my ($node, $tag) = @_;
	my $true = JSON::PP::true;
	my %rule = (pattern => '.*\.(tenant_\d)\.items', topic => "$tag.items", key_field => 'tenant', key_value => '\1');

	query($node, <<'SQL');
CREATE SCHEMA tenant_1 CREATE TABLE items (id bigint NOT NULL UNIQUE);
CREATE SCHEMA tenant_2 CREATE TABLE items (id bigint PRIMARY KEY);
CREATE TABLE months (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE january PARTITION OF months FOR VALUES IN (1);
CREATE TABLE february PARTITION OF months FOR VALUES IN (2);
SQL
	create_pipeline($node, "${tag}_tenants", tables => [qw(tenant_1.items tenant_2.items months)], options => {
			topic_rules => [ \%rule ], set_replica_identity => $true, bigints => 'string',
			tables => { months => { partition_by => ['id'] } } });
	query($node, "INSERT INTO $_ VALUES (1)") foreach qw(tenant_1.items tenant_2.items months);
	settle($node, "${tag}_tenants");
	query($node, <<"SQL");
SET client_min_messages = error;
DROP TABLE january;
CALL kafka.pause('${tag}_tenants');
BEGIN;
SELECT kafka.set_headers('{"actor": "old"}');
DELETE FROM tenant_1.items;
COMMIT;
SQL
	isnt(query($node, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows")
	  foreach qw(kept_keys replica_identity written_tag);
	return;
}

sub continue_state_of_1_3
{
	my ($node, $tag) = @_;
	my $months = q(FROM kafka.warnings WHERE "table"::text = 'months');

	query($node, qq(SELECT kafka.alter_pipeline('${tag}_tenants', '{"auto_repair": "all"}')));
	query($node, "CALL kafka.resume('${tag}_tenants')");
	settle($node, "${tag}_tenants");
	is_deeply([ map {"$_->{key} $_->{headers}"} read_bytes("$tag.items") ],
		[ (map {qq({"id":"1","tenant":"tenant_$_"} )} 1, 2), ('{"id":"1","tenant":"tenant_1"} actor=old') x 2 ],
		'keys keep their tags, and a transaction of the backlog its headers');

	wait_until { query($node, "SELECT count(auto_repair) $months") } 'auto_repair to look at the dropped partition';
	is(verify($node, "${tag}_tenants", 'months'), 'different: 1 stale', 'the key of a dropped partition stays');

	query($node, 'SET client_min_messages = error; ALTER TABLE tenant_1.items ADD PRIMARY KEY (id)');
	is(query($node, q(SELECT relreplident FROM pg_class WHERE oid = 'tenant_1.items'::regclass)),
		'd', 'a primary key undoes the replica identity that the pipeline has set');
	return;
}

# Fills kafka.written_schema, and returns the registry. released_relay.pl has the other tables that are new in 1.4.
sub leave_state_of_1_4
{
	my ($node, $tag) = @_;
	my $forgetful = ForgetfulRegistry->new;

	create_server($node, name => 'forgetful', options => { 'schema.registry.url' => $forgetful->url });
	query($node, 'CREATE TABLE described (id int PRIMARY KEY); INSERT INTO described VALUES (1)');
	create_pipeline($node, "${tag}_described", tables => ['described'], server => 'forgetful',
		options => { format => 'avro' });
	query($node, "CALL kafka.pause('${tag}_described')");
	is(query($node, q(SELECT count(*) FROM kafka.written_schema WHERE topic ~ 'described$')),
		2, 'kafka.written_schema has the schemas of key and value');
	return $forgetful;
}

sub continue_state_of_1_4
{
	my ($node, $tag, $forgetful) = @_;
	my $kinds = "SELECT kind FROM kafka.warnings WHERE pipeline = '${tag}_described'";

	$forgetful->skip(1000);
	query($node, "CALL kafka.resume('${tag}_described')");
	is((wait_until { query($node, $kinds) } 'a warning'),
		'key_changed', 'the loss of a schema that only the old library has written is noticed');
	query($node, "CALL kafka.drop_pipeline('${tag}_described', force => true)");
	return;
}

# Fills kafka.dated_rules and kept_hidden. released_relay.pl has the other tables that are new in 1.5.
sub leave_state_of_1_5
{
	my ($node, $tag) = @_;
	my @rules = map { +{ pattern => ".*\\.$_", mask => { replace => $_ } } } qw(email phone);
	my $fewer = JSON::PP::encode_json({ column_rules => [ $rules[0] ] });

	query($node, 'CREATE TABLE ruled (id int PRIMARY KEY, email text, phone text)');
	create_pipeline($node, "${tag}_ruled", tables => ['ruled'],
		options => { column_rules => \@rules, topic_partitions => 1 });
	query($node, <<"SQL");
SET client_min_messages = error;
CALL kafka.pause('${tag}_ruled');
INSERT INTO ruled VALUES (1, 'secret', 'secret');
ALTER TABLE ruled RENAME email TO contact;
SELECT kafka.alter_pipeline('${tag}_ruled', '$fewer');
SQL
	isnt(query($node, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows")
	  foreach 'dated_rules', 'pipeline_table WHERE kept_hidden IS NOT NULL';
	return;
}

# From 2.0 on a name stays hidden when its rule is removed.
sub continue_state_of_1_5
{
	my ($node, $tag, $version) = @_;
	my ($names, $phone) = $version ge '2.0' ? ('contact email phone', 'phone') : ('contact', 'clear');

	is(query($node, qq(SELECT string_agg("column", ' ' ORDER BY "column") FROM kafka.hidden_name
		WHERE pipeline = '${tag}_ruled' AND "table" = '')), $names, 'the update has remembered the hidden name');
	query($node, "INSERT INTO ruled VALUES (2, 'secret', 'clear'); CALL kafka.resume('${tag}_ruled')");
	settle($node, "${tag}_ruled");
	is_deeply([ values_of('after', consume("${tag}_ruled.public.ruled")) ],
		[ { id => 1, email => 'email', phone => 'phone' }, { id => 2, contact => 'email', phone => $phone } ],
		'a removed rule holds for the backlog, and a renamed column stays hidden');
	query($node, "CALL kafka.drop_pipeline('${tag}_ruled', force => true)");
	return;
}

# Fills kafka.column_event with lost rules, which 2.0 no longer stores.
# released_relay.pl has the other tables that are new in 1.6.
sub leave_state_of_1_6
{
	my ($node, $tag) = @_;

	query($node, 'CREATE TABLE revealed (id int PRIMARY KEY, email text, city text)');
	create_pipeline($node, "${tag}_revealed", tables => ['revealed'],
		options => { column_rules => [ { pattern => '.*\.(email|city)', mask => 'omit' } ] });
	query($node, <<"SQL");
SET client_min_messages = error;
CALL kafka.pause('${tag}_revealed');
SELECT kafka.alter_pipeline('${tag}_revealed', '{"column_rules": null}');
SQL
	is(query($node, q(SELECT count(*) FROM kafka.column_event WHERE "table" = 'revealed'::regclass)),
		2, 'kafka.column_event has the columns that have lost their rule');
	return;
}

sub continue_state_of_1_6
{
	my ($node, $tag) = @_;

	query($node, qq(SELECT kafka.set_table('${tag}_revealed', 'revealed', '{"mask": {"email": "omit"}}')));
	like(query($node, "SELECT reason FROM kafka.warnings WHERE pipeline = '${tag}_revealed' AND kind = 'rule_lost'"),
		qr/in clear: "email", "city"$/, 'the warning rule_lost lasts until it is dismissed');
	query($node, "CALL kafka.drop_pipeline('${tag}_revealed', force => true)");
	return;
}

# Leaves a logical message, a rule for tables and a held-back partition. released_relay.pl has the new columns of 1.7.
sub leave_state_of_1_7
{
	my ($node, $tag) = @_;

	query($node, <<'SQL');
CREATE SCHEMA later CREATE TABLE cards (id int PRIMARY KEY) PARTITION BY LIST (id)
	CREATE TABLE cards_1 PARTITION OF later.cards FOR VALUES IN (1)
	CREATE TABLE pay_0 (id int PRIMARY KEY, card text);
INSERT INTO later.cards VALUES (1);
SQL
	create_pipeline($node, "${tag}_later", options => {
			include     => 'later\..*', exclude => 'later\.cards', messages => 'later', topic_partitions => 1,
			table_rules => [ { pattern => 'later\.pay_.*', options => { mask => { card => 'omit' } } } ] });
	query($node, <<"SQL");
SET client_min_messages = error;
CALL kafka.pause('${tag}_later');
SELECT pg_logical_emit_message(true, 'later', 'old');
ALTER TABLE later.cards DETACH PARTITION later.cards_1;
CREATE TABLE later.pay_1 (id int PRIMARY KEY, card text);
INSERT INTO later.pay_1 VALUES (1, 'secret');
SQL
	return;
}

sub continue_state_of_1_7
{
	my ($node, $tag) = @_;

	query($node, <<"SQL");
SET client_min_messages = error;
SELECT kafka.alter_pipeline('${tag}_later', '{"changed_header": "changed"}');
CALL kafka.resume('${tag}_later');
SELECT pg_logical_emit_message(true, 'later', 'new');
CREATE TABLE later.pay_2 (id int PRIMARY KEY, card text);
INSERT INTO later.pay_2 VALUES (2, 'secret');
SQL
	settle($node, "${tag}_later");
	is_deeply([ map { decode_base64($_) } values_of('message.content', consume("${tag}_later.message")) ],
		[qw(old new)], 'each logical message comes once');
	is_deeply([ values_of('after', map { consume("${tag}_later.later.pay_$_") } 1, 2) ], [ { id => 1 }, { id => 2 } ],
		'table_rules masks an old table and a new one');
	is(query($node, q(SELECT count(*) FROM kafka.pipeline_tables WHERE "table" = 'later.cards_1'::regclass)),
		0, 'the detached partition of an excluded table stays out');
	query($node, "CALL kafka.drop_pipeline('${tag}_later', force => true)");
	return;
}

# Fills the tables and columns that are new in 2.0, with a pipeline that has its defaults. It is paused, and owes a
# repair. released_relay.pl has the new columns of a relay.
sub leave_state_of_2_0
{
	my ($node, $tag) = @_;
	my $name = "${tag}_modern";

	query($node, <<'SQL');
CREATE SCHEMA modern
	CREATE TABLE clients (id int PRIMARY KEY, iban text, nickname text, name text)
	CREATE TABLE emptied_old (id int PRIMARY KEY)
	CREATE TABLE emptied (id int PRIMARY KEY)
	CREATE TABLE rebuilt (id int PRIMARY KEY)
	CREATE TABLE given_up (id int PRIMARY KEY)
	CREATE TABLE logins (id int PRIMARY KEY) PARTITION BY LIST (id)
	CREATE TABLE logins_1 PARTITION OF modern.logins FOR VALUES IN (1);
ALTER TABLE modern.logins DETACH PARTITION modern.logins_1;
INSERT INTO modern.emptied VALUES (1);
INSERT INTO modern.rebuilt VALUES (1), (2);
SQL
	create_pipeline($node, $name, options => {
			include => 'modern\..*', exclude => 'modern\.logins', topic_partitions => 1,
			tables  => { 'modern.clients' => { mask => { map { $_ => 'omit' } qw(iban nickname name) } } } });
	query($node, <<"SQL");
SET client_min_messages = error;
DELETE FROM modern.rebuilt WHERE id = 1;
CALL kafka.rebuild('$name', 'modern.rebuilt');
CREATE TABLE modern.guests (id int PRIMARY KEY, iban text, nickname text, iban2 text);
SELECT kafka.unmask('$name', 'modern.guests', '{nickname}');
DROP TABLE modern.given_up;
SELECT kafka.alter_pipeline('$name', '{"include": "modern[.][^g].*|modern[.]guests"}');
SQL
	settle($node, $name);
	query($node, "SET client_min_messages = error; CALL kafka.pause('$name'); TRUNCATE modern.emptied");
	isnt(query($node, "SELECT count(*) FROM kafka.$_"), 0, "kafka.$_ has rows")
	  foreach qw(detached_partition pipeline_home written_table), 'hidden_name WHERE mask IS NULL',
	  'vacated_name WHERE needs_include', 'written_topic WHERE rebuilt_offsets IS NOT NULL',
	  'written_topic WHERE producers IS NOT NULL';
	return;
}

sub continue_state_of_2_0
{
	my ($node, $tag) = @_;
	my $name = "${tag}_modern";
	my $list_tables = q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.pipeline_tables);

	is(query($node, "SELECT old_defaults FROM kafka.pipeline WHERE name = '$name'"), '{}', 'the update adds no old default');
	query($node, <<"SQL");
SET client_min_messages = error;
CALL kafka.resume('$name');
CREATE TABLE modern.given_up (id int PRIMARY KEY);
CREATE TABLE modern.staff (id int PRIMARY KEY, iban text, name text, iban_new text);
INSERT INTO modern.staff VALUES (1, 'secret', 'secret', 'secret');
INSERT INTO modern.guests VALUES (1, 'secret', 'clear', 'clear');
SQL
	settle($node, $name);
	is_deeply([ values_of('after', map { consume("$name.modern.$_") } qw(staff guests)) ],
		[ { id => 1 }, { id => 1, nickname => 'clear', iban2 => 'clear' } ],
		'a hidden name keeps its reach, even a common one, and a column that was sent stays so');
	is(query($node, "$list_tables WHERE pipeline = '$name'"),
		join(' ', map {"modern.$_"} qw(clients emptied emptied_old guests rebuilt staff)),
		'a scratch table stays, and neither the detached partition joins nor a table whose name has left "include"');
	wait_until { !query($node, "SELECT count(*) FROM kafka.warnings WHERE pipeline = '$name' AND kind = 'truncated'") }
	'the repair that 2.0 has owed';
	is(verify($node, $name, 'modern.emptied'), 'equal: ', 'the repair has deleted the truncated key');
	is(verify($node, $name, 'modern.rebuilt'), 'equal: 1 matching', 'a rebuilt topic still counts as the whole table');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	return;
}

# Returns the option that a pipeline of this version needs to keep its warnings and stale keys.
sub turn_repairs_off { return $_[0] ge '2.0' ? (auto_repair => 'off') : (); }

# A table with a mask, in a pipeline with the defaults of its version, but without automatic repairs. Its topic lacks a
# column, and has a stale key. Version 1.0 has no masks.
sub leave_differing_topic
{
	my ($node, $name, $version) = @_;
	my $options = JSON::PP::encode_json({ turn_repairs_off($version) });

	query($node, "CREATE TABLE $name (id int PRIMARY KEY, email text)");
	query($node, "CALL kafka.create_pipeline('$name', 'kafka', tables => '{$name}', options => '$options')");
	query($node, qq(SELECT kafka.set_table('$name', '$name', '{"mask": {"email": "omit"}}'))) if $version ne '1.0';
	settle($node, $name);    # or the first snapshot may send the row too
	query($node, "INSERT INTO $name VALUES (1, 'secret')");
	settle($node, $name);
	query($node, "SET client_min_messages = error; TRUNCATE $name; INSERT INTO $name VALUES (2, 'secret')");
	query($node, "SET client_min_messages = error; ALTER TABLE $name ADD since int DEFAULT 7");
	settle($node, $name);
	return;
}

# Returns each record of that table as its operation, its id and its columns.
sub list_changes
{
	my ($name) = @_;
	my @values = map { $_->{payload} ? value($_) : { op => 'tombstone' } } consume("$name.public.$name");

	return map { join ' ', $_->{op}, $_->{after}{id} // (), sort keys %{ $_->{after} } } @values;
}

sub expect_changes
{
	my ($version) = @_;
	my $columns = $version eq '1.0' ? 'email id' : 'id';

	return ("c 1 $columns", "c 2 $columns", "c 3 $columns since");
}

sub await_update
{
	my ($node) = @_;

	return wait_until { extension_version($node) eq library_version() } 'the update';
}

# A prepared transaction has read the catalog, so the update fails until that ends.
sub work_without_update
{
	my ($node, $version, $tag) = @_;
	my $slots = 'SELECT slot_name, confirmed_flush_lsn FROM pg_replication_slots ORDER BY 1';
	my $positions = query($node, $slots);

	wait_for_state($node, "${tag}_idle", 'retrying');
	like(pipeline_field($node, "${tag}_idle", 'reason'), qr/has version \Q$version\E, and its update .* lock timeout/,
		"the view of $version says why the update fails");
	query($node, "SELECT kafka.produce('${tag}_meanwhile', 'value', pipeline => '${tag}_idle')");
	fails_with($node, "ALTER TABLE ${tag}_masked RENAME email TO contact", qr/before the extension .* is updated/,
		'no DDL takes a mask off');
	is(query($node, $slots), $positions, 'the slots stay');
	query($node, q(COMMIT PREPARED 'reader'));
	return;
}

# $way: "stop" is an orderly shutdown, and "crash" leaves prepared checkpoints. So does "late", where the first tries of
# the update fail.
sub update_from
{
	my ($version, $way) = @_;
	my $tag = 'from_' . ($version =~ tr/./_/r) . "_$way";
	my @interrupted = $way eq 'stop' ? () : sort keys %interruptions;
	my @pipelines = map { "${tag}_$_" } 'idle', 'backlog', @interrupted;
	my ($idle, $backlog, $copied) = map { "${tag}_$_" } qw(idle backlog copied);
	my @sessions;

	# The old version works.
	my $node = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version"; new_node($tag) };
	create_server($node);
	query($node, 'CREATE ROLE reader; GRANT SELECT ON kafka.checkpoint TO reader');
	begin_pipeline($node, $idle, qq("transaction_timeout": $odd));
	begin_pipeline($node, $backlog, '');
	begin_pipeline($node, "${tag}_$_", qq("transaction_timeout": $interruptions{$_}[3])) foreach @interrupted;
	is_deeply([ values_of('source.version', consume("$idle.public.$idle")) ], [$version], "the library of $version sends");

	query($node, "INSERT INTO $idle $more_rows");
	all_sent($node, $idle);
	query($node, "CALL kafka.pause('$backlog')");
	query($node, "INSERT INTO $backlog $more_rows");
	query($node, "SELECT kafka.produce('$tag', '$_', pipeline => '$backlog')") foreach 1, 2;
	leave_differing_topic($node, "${tag}_masked", $version);
	leave_state_of_2_0($node, $tag) if $version ge '2.0';
	use_options(turn_repairs_off($version));
	leave_state_of_1_3($node, $tag) if $version ge '1.3';
	my $forgetful = $version ge '1.4' && leave_state_of_1_4($node, $tag);
	leave_state_of_1_5($node, $tag) if $version ge '1.5';
	leave_state_of_1_6($node, $tag) if $version =~ /^1\.[6-8]/;
	leave_state_of_1_7($node, $tag) if $version ge '1.7';
	if ($version ne '1.0')
	{
		query($node, "CREATE TABLE $copied (id int PRIMARY KEY, pad text) WITH (fillfactor = 10); "
			  . "INSERT INTO $copied SELECT n, repeat('x', 300) FROM generate_series(1, $snapshot_rows) n");
		push @sessions, $version eq '1.1' ? interrupt_snapshot($node, $copied, {}) : leave_state_of_1_2($node, $tag);
	}
	use_options();
	foreach my $name (@interrupted)
	{
		my @interruption = @{ $interruptions{$name} };

		$interruption[-1] -= $interruption[-1] % 2 if $version ge '1.2';
		push @sessions, interrupt_checkpoint($node, "${tag}_$name", @interruption);
	}
	my $warnings = $version ge '1.2' && query($node, $list_warnings);
	query($node, q(BEGIN; SELECT FROM kafka.pipeline; PREPARE TRANSACTION 'reader')) if $way eq 'late';
	if   ($way eq 'stop') { $node->stop }
	else                  { crash($node) }
	$_->{run}->finish foreach @sessions;

	# The new library finds what it has left.
	$node->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$node->start;
	work_without_update($node, $version, $tag) if $way eq 'late';
	await_update($node);
	query($node, "CALL kafka.resume('$backlog')");
	send_more($node, $backlog_rows + 1, @pipelines);
	has_all_rows_once($node, $copied) if $version ne '1.0';

	is(query($node, 'SET ROLE reader; SELECT count(*) > 0 FROM kafka.checkpoint'), 't', 'a grant still shows rows');
	query($node, 'REVOKE SELECT ON kafka.checkpoint FROM reader');
	has_objects_of_new_installation($node, 'postgres', "a database that was updated from $version");
	if ($version ge '1.2')
	{
		# The reason of a kept mask is not stored, so it has the words of today's library.
		$warnings =~ s/the mask that a rule gave column ("\w+") under a former name/the mask that column $1 had before/g;
		is(query($node, $list_warnings), $warnings, "the warnings of $version stay as they are");
		continue_state_of_1_2($node, $tag);
	}
	continue_state_of_1_3($node, $tag) if $version ge '1.3';
	continue_state_of_1_4($node, $tag, $forgetful) if $version ge '1.4';
	continue_state_of_1_5($node, $tag, $version) if $version ge '1.5';
	continue_state_of_1_6($node, $tag) if $version =~ /^1\.[6-8]/;
	continue_state_of_1_7($node, $tag) if $version ge '1.7';
	continue_state_of_2_0($node, $tag) if $version ge '2.0';
	query($node, "SELECT kafka.produce('$tag', '3', pipeline => '$backlog')");
	send_more($node, $backlog_rows + 2, @pipelines);
	$node->restart;
	send_more($node, $backlog_rows + 3, @pipelines);
	has_all_rows_once($node, $copied) if $version ne '1.0';
	is_deeply([ map { $_->{payload} } consume($tag) ], [ 1 .. 3 ], 'the records of produce() come once');
	is((values_of('source.version', consume("$idle.public.$idle")))[-1], extension_version($node), 'the new library sends');
	is_deeply([ map { $_->{payload} } consume("${tag}_meanwhile") ], ['value'], 'so does the one from before the update')
	  if $way eq 'late';
	query($node, "INSERT INTO ${tag}_masked VALUES (3, 'secret')");
	settle($node, "${tag}_masked");
	is_deeply([ list_changes("${tag}_masked") ], [ expect_changes($version) ],
		'the update has sent no row again, deleted no key and revealed no column');
	$node->stop;
	return;
}

# The standby gets the new library first, and then takes over with a backlog.
sub update_by_standby
{
	my ($version) = @_;
	my $name = 'standby_' . $version =~ tr/./_/r;
	my $node = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version"; new_node("${name}_primary") };

	create_server($node);
	begin_pipeline($node, $name, '');
	my $standby = new_standby($node, $name, $name);

	$standby->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$standby->restart;
	wait_until { pipeline_field($standby, $name, 'reason') =~ /has version \Q$version\E/ } 'the state of the standby';
	send_more($node, 2, $name);
	query($node, "CALL kafka.pause('$name'); INSERT INTO $name VALUES (3)");
	$node->wait_for_catchup($standby);
	is(query($standby, 'SELECT count(*) FROM pg_replication_slots'), 1, "a standby keeps its slot on the catalog of $version");
	$node->stop;
	$standby->promote;
	query($standby, "CALL kafka.resume('$name')");
	send_more($standby, 4, $name);
	$standby->stop;
	return;
}

# The administrator has given all functions to one role, so the dump names each signature of its version.
sub restore_dump_of
{
	my ($version) = @_;
	my $name = 'dump_' . $version =~ tr/./_/r;
	my $dump = PostgreSQL::Test::Utils::tempdir() . '/old.dump';
	my $node = do { local $ENV{TK_STAGE} = "$ENV{TK_RELEASES}/$version"; new_node($name) };
	my $guarded = q(FROM pg_proc WHERE pronamespace = 'kafka'::regnamespace AND proname IN (TABLE guarded));
	my $list_rights = q(SELECT DISTINCT proname, has_function_privilege('public', oid, 'EXECUTE'), )
	  . "has_function_privilege('operator', oid, 'EXECUTE') $guarded ORDER BY 1";

	create_server($node);
	leave_differing_topic($node, $name, $version);
	query($node, <<"SQL");
CALL kafka.pause('$name');
CREATE ROLE operator;
CREATE TABLE guarded AS SELECT proname FROM pg_proc WHERE proname ~ '^(create|alter|resync)_(relay|pipeline)|debezium';
GRANT EXECUTE ON ALL ROUTINES IN SCHEMA kafka TO operator;
SELECT format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', oid::regprocedure) $guarded \\gexec
SQL
	my $rights = query($node, $list_rights);

	system_or_bail('pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres'));
	$node->append_conf('postgresql.conf', slurp_file("$ENV{TK_STAGE}.conf"));
	$node->restart;
	await_update($node);
	is(query($node, $list_rights), $rights, "the update from $version keeps the grants");
	system_or_bail('pg_dump', '-Fc', '-f', "$dump.again", '-d', $node->connstr('postgres'));
	foreach my $copy ([ restored => $dump, $version ], [ again => "$dump.again", 'the updated database' ])
	{
		my ($database, $file, $origin) = @$copy;

		query($node, "CREATE DATABASE $database");
		$node->command_ok([ 'pg_restore', '--exit-on-error', '-d', $node->connstr($database), $file ],
			"a dump of $origin can be restored");
		is(query($node, $list_rights, database => $database), $rights, '… with its grants');
		is(pipeline_field($node, $name, 'options', database => $database), pipeline_field($node, $name, 'options'),
			'… and with the options that the update gives');
	}

	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	query($node, "SET client_min_messages = error; CALL kafka.resume('$name')", database => 'restored');
	query($node, "SELECT kafka.wait_for_snapshots('$name'); INSERT INTO $name VALUES (3, 'secret'); "
		  . "SELECT kafka.checkpoint('$name')", database => 'restored');
	my @changes = list_changes($name);
	is_deeply([ grep { !/^r / } @changes ], [ expect_changes($version) ], 'its pipeline sends, and deletes no key');
	unlike("@changes", qr/email/, '… and keeps its mask') if $version ne '1.0';

	query($node, "DROP OWNED BY operator; SELECT format('GRANT EXECUTE ON ROUTINE %s TO PUBLIC', oid::regprocedure) "
		  . "$guarded \\gexec", database => 'restored');
	has_objects_of_new_installation($node, 'restored', 'without the grants, the restored database');
	$node->stop;
	return;
}

foreach my $version (sort split ' ', $ENV{TK_VERSIONS})
{
	update_from($version, $_) foreach qw(stop crash late);
	update_by_standby($version) if $version ne '1.0';
	restore_dump_of($version);
}

done_testing();
