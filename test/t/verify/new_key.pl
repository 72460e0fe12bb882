# kafka.repair() after a new primary key: it deletes the table's old keys and no others, and then sends all rows.
use strict;
use warnings;

use Hints qw(follow_hint);
use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant verify repair warning_kinds);
use Watermarks;

# The test makes its repairs by hand.
use_options(auto_repair => 'off');

my $registry = SchemaRegistry->new;
my $node = new_node('main', "client_min_messages = error\n");
create_server($node, options => { 'schema.registry.url' => $registry->url });

my $name;    # of the pipeline in work, and of its table

sub topic { return "$name.public.$name"; }

# One of the three rows gets a record with its new key before the repair.
sub change_key
{
	($name, my %options) = @_;
	query($node, <<"SQL");
CREATE TABLE $name (a int, b int, v text, PRIMARY KEY (a, b));
INSERT INTO $name VALUES (1, 1), (1, 2), (1, 3);
SQL
	create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, %options });
	query($node, "ALTER TABLE $name DROP CONSTRAINT ${name}_pkey, ADD id serial PRIMARY KEY");
	query($node, "UPDATE $name SET v = 'early' WHERE b = 1");
	all_sent($node, $name);
	return;
}

# Returns the records from an offset on as "delete" and "row", and what a compacted topic would keep of all.
sub replay
{
	my ($skipped) = @_;
	my @records = read_bytes(topic());
	my %kept = map { ($_->{key} => $_->{value}) } @records;

	return join(' ', map { defined $_->{value} ? 'row' : 'delete' } @records[ $skipped .. $#records ]) . '; '
	  . grep({ defined } values %kept) . ' keys';
}

sub drop { return query($node, "CALL kafka.drop_pipeline('$name', force => true)"); }

my $mended = 'delete delete delete row row row; 3 keys';
my @variants = (
	[ json => () ],
	[ plain => (envelope => 'plain') ],
	[ string => (key_format => 'string') ],
	[ avro => (format => 'avro') ],
	[ protobuf => (format => 'protobuf', envelope => 'plain') ]);
foreach my $variant (@variants[ 0 .. by_tier(3, 4) ])
{
	my ($label, @options) = @$variant;

	change_key("rekey_$label", @options);
	is(verify($node, $name, $name), 'different: 1 matching, 2 missing, 3 stale', "$label: the old keys are stale");
	query($node,
		query($node, "SELECT substring(hint FROM 'CALL .*?\\)') FROM kafka.warnings WHERE kind = 'key_changed'"));
	is(replay(4), $mended, '... and the hinted call deletes them before it sends all rows');
	is(query($node, 'SELECT result, repaired, deleted FROM kafka.verifications'), 'equal|3|3',
		'... which makes it equal');
	is(warning_kinds($node, $name), '', '... and settles the warnings');
	drop();
}

#
# No row matches in the first round, and the application inserts a row before the old keys are deleted.
#
$name = 'rekey_inserted';
query($node, "CREATE TABLE $name (a int PRIMARY KEY); INSERT INTO $name VALUES (1)");
create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1 });
query($node, "ALTER TABLE $name RENAME a TO id");
set_failpoint($node, 'verify-table-locked:wait@2');
my $repair = background_sql($node, "CALL kafka.repair('$name', delete_stale => true)");
wait_until { logged($node, qr/fail-point "verify-table-locked" waits/) } 'the second round';
query($node, "INSERT INTO $name VALUES (2)");
all_sent($node, $name);
set_failpoint($node, '');
$repair->{run}->finish;
is(replay(2), 'delete row row; 2 keys', 'a row that is inserted during the repair is sent again after the deletes');
is(verify($node, $name, $name), 'equal: 2 matching', '... so the next comparison finds no missing row');
drop();

#
# A table that is emptied before it gets a new key has left keys of the old form too.
#
foreach my $case (
	[ renamed => 'ALTER TABLE %s RENAME a TO id' ],
	[ option  => q(SELECT kafka.set_table('%s', '%1$s', '{"key": ["a", "b"]}')) ])
{
	$name = "rekey_emptied_$case->[0]";
	query($node, <<"SQL");
CREATE TABLE $name (a int PRIMARY KEY, b int); ALTER TABLE $name REPLICA IDENTITY FULL;
INSERT INTO $name VALUES (1, 1), (2, 1);
SQL
	create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, envelope => 'plain' });
	query($node, "TRUNCATE $name");
	query($node, sprintf $case->[1], $name);
	repair($node, $name, $name, delete_stale => 1);
	is(replay(2) . warning_kinds($node, $name), 'delete delete; 0 keys',
		"$case->[0]: the keys of an emptied table are deleted after it has got a new key");
	drop();
}

#
# A key as a string that has lost a field: Struct{a=1,b=2} could also be the key of a row whose a is "1,b=2".
#
foreach my $type (qw(int text))
{
	$name = "rekey_narrow_$type";
	query($node, <<"SQL");
CREATE TABLE $name (a $type, b int, v text, PRIMARY KEY (a, b)); INSERT INTO $name VALUES (1, 1), (2, 1), (3, 1);
SQL
	create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, key_format => 'string' });
	query($node, "ALTER TABLE $name DROP b, ADD PRIMARY KEY (a); UPDATE $name SET v = 'early' WHERE a = '1'");

	# No number has a comma, so there the records alone tell.
	query($node, "SELECT kafka.dismiss_warnings('$name')") if $type eq 'int';
	is(repair($node, $name, $name, delete_stale => 1), 'equal: 3 matching, 3 repaired, 3 deleted',
		"$type: the longer keys are the table's former ones");
	is(replay(4) . warning_kinds($node, $name), $mended, '... so they get tombstones before all rows are sent');
	drop();
}

#
# The same fields in other bytes: only the id of the schema changes.
#
$name = 'rekey_wider';
query($node, "CREATE TABLE $name (id int PRIMARY KEY); INSERT INTO $name VALUES (1)");
create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1, format => 'avro' });
query($node, "ALTER TABLE $name ALTER id TYPE bigint; INSERT INTO $name VALUES (2)");
is(repair($node, $name, $name, delete_stale => 1), 'equal: 2 matching', 'a row matches under the old bytes of its key');
is(warning_kinds($node, $name), 'key_changed', '... but the warning stays, because its delete would miss it');
query($node, "SELECT kafka.remove_table('$name', '$name'); SELECT kafka.add_table('$name', '$name')");
repair($node, $name, $name, delete_stale => 1);
is(warning_kinds($node, $name), 'replaced', '... and so does the warning that takes its place when the table returns');
query($node, "DELETE FROM $name WHERE id = 1");
is(repair($node, $name, $name, delete_stale => 1), 'equal: 1 matching, 1 deleted', 'the delete does miss it');
is(warning_kinds($node, $name), '', 'the warning is settled when no such row is left');
drop();

#
# The first hint of key_changed proposes a rebuild exactly if a repair can't settle the warning.
#
my %migrations = (
	widened => 'ALTER TABLE %t ALTER id TYPE bigint',
	rebuilt => 'BEGIN; ALTER TABLE %t DROP CONSTRAINT %t_pkey; ALTER TABLE %t ALTER id TYPE bigint;'
	  . 'ALTER TABLE %t ADD PRIMARY KEY (id); COMMIT',
	shifted => 'ALTER TABLE %t ALTER id TYPE bigint USING id + 10',
	renamed => 'ALTER TABLE %t RENAME id TO nr');
foreach my $format (@{ by_tier(['avro'], [qw(json avro protobuf json_schema)]) })
{
	$name = "first_hint_$format";
	query($node, "CREATE TABLE ${name}_$_ (id int PRIMARY KEY); INSERT INTO ${name}_$_ VALUES (1)")
	  foreach keys %migrations;
	create_pipeline($node, $name, tables => [ map { "${name}_$_" } keys %migrations ],
		options => { topic_partitions => 1, $format eq 'json' ? (schemas => \1) : (format => $format) });
	foreach my $migration (sort keys %migrations)
	{
		my $table = "${name}_$migration";
		my $shown = qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass AND kind = 'key_changed');

		query($node, $migrations{$migration} =~ s/%t/$table/gr);
		my $hint = query($node, $shown);
		repair($node, $name, $table, delete_stale => 1);
		like($hint, query($node, $shown) ? qr/^CALL kafka.rebuild/ : qr/^CALL kafka.repair/, "$table: the first hint");
		follow_hint($node, $hint, [qr/./]);
		settle($node, $name);
		is(query($node, $shown), '', "$table: the hint settles the warning");
	}
	drop();
}

#
# A crash between the deletes and the rows, when the topic has had all rows under their new keys
#
change_key('rekey_crash', watermark_interval => '100ms');
ok(await_watermark($node, $name)->{unfinished_snapshots}, 'watermarks tell that rows lack their new keys');
is(repair($node, $name, $name), 'different: 3 matching, 3 stale, 2 repaired', 'without delete_stale the old keys stay');
set_failpoint($node, 'mend-rows-sent:kill');
my $call = background_sql($node, "CALL kafka.repair('$name', delete_stale => true)");
await_crash($node);
$call->{run}->finish;
clear_failpoint($node);
$node->start;
settle($node, $name);
is(replay(6), 'delete delete delete; 3 keys', 'the server crashes after the deletes');
is(verify($node, $name, $name), 'different: 3 missing', '... so the rows are still to be sent');
is(warning_kinds($node, $name), 'key_changed', '... and the warning stays');
ok(await_watermark($node, $name)->{unfinished_snapshots}, '... and watermarks say that rows are lacking');
is(repair($node, $name, $name), 'equal: 3 matching, 3 repaired', 'the next repair sends them');
is(replay(6), $mended, '... once');
ok(await_watermark($node, $name, sub { !$_[0]{unfinished_snapshots} }), '... and then watermarks are finished');

query($node, "ALTER TABLE $name RENAME id TO nr; ALTER TABLE $name DROP a, DROP b, DROP v");
is(repair($node, $name, $name, delete_stale => 1), 'equal: 3 matching, 3 repaired, 3 deleted',
	'old keys are found although their records have none of the present columns');
drop();

#
# Another table with another key takes the name, and no source tells whose the records are.
#
$name = 'rekey_swapped';
query($node, "CREATE TABLE $name (a int PRIMARY KEY, v text); INSERT INTO $name VALUES (1), (2)");
create_pipeline($node, $name, tables => [$name],
	options => { topic_partitions => 1, envelope => 'plain', include => "public.$name" });
query($node, <<"SQL");
BEGIN;
CREATE TABLE successor (id int PRIMARY KEY, v text); INSERT INTO successor VALUES (7);
DROP TABLE $name; ALTER TABLE successor RENAME TO $name;
COMMIT;
SQL
like(repair($node, $name, $name, delete_stale => 1), qr/^equal: 1 matching.* 2 deleted$/,
	'the keys of a predecessor are deleted in the envelope plain');
is(warning_kinds($node, $name), '', '... which settles the warnings');
drop();

#
# A column takes the field of a dropped one, and then another name.
#
$name = 'rekey_reused';
query($node, "CREATE TABLE $name (id int PRIMARY KEY, a int); INSERT INTO $name VALUES (1, 5)");
create_pipeline($node, $name, tables => [$name], options => { topic_partitions => 1 });
query($node, "ALTER TABLE $name DROP a; ALTER TABLE $name ADD a int; ALTER TABLE $name RENAME a TO b");
is(repair($node, $name, $name), 'equal: 1 matching, 1 repaired', 'the value of a dropped column is not taken for null');
drop();

#
# Keys of others
#
sub event
{
	my ($key, %source) = @_;
	my %named = (name => $name, db => 'postgres', schema => 'public', table => $name, %source);
	my $source = join ',', map { qq("$_":"$named{$_}") } sort keys %named;

	return { key => $key, value => qq({"after":{"a":9,"b":9},"source":{$source},"op":"c"}) };
}

sub deleted_keys { return join ' ', sort map { $_->{key} } grep { !defined $_->{value} } read_bytes(topic()); }

$name = 'rekey_others';
create_topic(topic());
plant(topic(), event('{"a":9,"b":1}', table => 'another'), event('{"a":9,"b":2}', name => 'another'));
change_key($name);
plant(topic(), { key => '{"a":1,"b":3}', value => '{"total":3}' });
is(repair($node, $name, $name, delete_stale => 1),
	'different: 3 matching, 2 stale, 3 foreign_records, 3 repaired, 2 deleted',
	'a topic has keys of the old form from another table, server and program');
is(deleted_keys(), '{"a":1,"b":1} {"a":1,"b":2}', '... which are not deleted');
drop();

change_key('rekey_unproven', envelope => 'plain');
plant(topic(), { key => '{"a":9,"b":9}', value => '{"a":9,"b":9}' }, { key => '{"v":"x"}', value => '{"v":"x"}' });
query($node,
	"SELECT kafka.produce('@{[ topic() ]}', '{\"a\":8,\"b\":8}', key => '{\"a\":8,\"b\":8}', pipeline => '$name')");
is(repair($node, $name, $name, delete_stale => 1),
	'different: 3 matching, 3 stale, 3 foreign_records, 3 repaired, 3 deleted',
	'other producers write records that look like plain rows');
is(deleted_keys(), '{"a":1,"b":1} {"a":1,"b":2} {"a":1,"b":3}', '... and their keys stay too');

$node->stop;
done_testing();
