# Within a transaction two rows can hold the same key: with a DEFERRABLE constraint, with a key that no index covers,
# and in different partitions. Afterwards the last record of each key is the row that holds it, or there is a warning.
use strict;
use warnings;

use BothWays;
use JSON::PP ();
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

seed();

my $node = new_node('main', 'client_min_messages = error');
create_server($node);
my $large = q((SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i));

query($node, <<'SQL');
CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, name text, tags int[], body text);
ALTER TABLE deferred REPLICA IDENTITY FULL, ALTER body SET STORAGE EXTERNAL;
CREATE TABLE equal (id int PRIMARY KEY DEFERRABLE, body text);
ALTER TABLE equal REPLICA IDENTITY FULL, ALTER body SET STORAGE EXTERNAL;
CREATE TABLE chosen (id int NOT NULL, name text NOT NULL, secret text, body text, PRIMARY KEY (name, id));
ALTER TABLE chosen ALTER secret SET STORAGE EXTERNAL, ALTER body SET STORAGE EXTERNAL;
CREATE TABLE moving (id int NOT NULL, name text NOT NULL, d int) PARTITION BY LIST (d);
CREATE TABLE moving_0 PARTITION OF moving (PRIMARY KEY (id)) FOR VALUES IN (0);
CREATE TABLE moving_1 (d int, name text NOT NULL, id int PRIMARY KEY);
ALTER TABLE moving_1 REPLICA IDENTITY FULL;
ALTER TABLE moving ATTACH PARTITION moving_1 FOR VALUES IN (1);
CREATE TABLE doubtful (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, name text, secret text);
ALTER TABLE doubtful REPLICA IDENTITY FULL;
SQL
my @tables = qw(deferred equal chosen moving);
my @pipelines;
foreach my $envelope (qw(debezium plain))
{
	my %o = (tables => [ @tables, 'doubtful' ], options => {
			envelope => $envelope, snapshot => 'none', topic_partitions => 1,
			tables   => { chosen => { key => ['id'], mask => { secret => 'omit' } },
				doubtful => { mask => { secret => 'omit' } } } });

	create_pipeline($node, "exchanged_$envelope", %o);
	create_twin($node, "exchanged_$envelope", %o);
	push @pipelines, "exchanged_$envelope", twin_of("exchanged_$envelope");
}

# Returns the last row of each key.
sub apply_topic
{
	my ($pipeline, $table) = @_;
	my %rows;

	foreach my $rec (consume("$pipeline.public.$table"))
	{
		my $id = JSON::PP::decode_json($rec->{key})->{id};
		my $row = value($rec);

		$rows{$id} = $row && $row->{op} ? $row->{after} : $row;
		delete $rows{$id} unless $rows{$id};
	}
	return \%rows;
}

sub topic_equals_table
{
	my ($table, $name, @compared) = @_;
	my $rows = JSON::PP::decode_json(query($node,
		"SELECT coalesce(jsonb_object_agg(id, to_jsonb(t) - 'secret'), '{}') FROM $table t"));

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	@compared = @pipelines unless @compared;
	is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all is in Kafka');
	return is_deeply({ map { $_ => apply_topic($_, $table) } @compared }, { map { $_ => $rows } @compared },
		"$table: $name");
}

sub missing_rows
{
	return query($node,
		q(SELECT "table", reason FROM kafka.warnings WHERE pipeline = 'exchanged_plain' AND kind = 'rows_missing'));
}

query($node, <<"SQL");
INSERT INTO deferred VALUES (1, 'a', '{1,2}', $large), (2, 'b', NULL, NULL);
INSERT INTO equal VALUES (1), (2);
INSERT INTO chosen VALUES (1, 'a', 'hidden'), (2, 'b', 'hidden');
INSERT INTO moving VALUES (1, 'a', 0), (2, 'b', 1);
SQL
query($node, "UPDATE $_ SET id = 3 - id") foreach @tables;
topic_equals_table($_, 'two rows exchange their keys') foreach @tables;

my @records = consume('exchanged_debezium.public.deferred', from => 2);
is(join(' ', map { ($_->{key} =~ s/\D//gr) . (value($_) ? value($_)->{op} : '-') } @records),
	'1d 1- 2c 2d 2- 1c 2u', 'the row whose key was deleted comes again, as an update');
is_deeply(value($records[-1])->{before}, value($records[-1])->{after}, '... that changes nothing');
cmp_ok(value($records[-1])->{source}{lsn}, '>', value($records[3])->{source}{lsn}, '... and is newer than the delete');
is(query($node, q(SELECT repetitions FROM kafka.stat_pipelines WHERE pipeline = 'exchanged_debezium')),
	4, 'each transaction that repeats a row is counted');

# Rows that are equal in all columns can only be told apart by their headers.
query($node, <<"SQL");
UPDATE equal SET body = $large;
UPDATE equal SET id = 3 - id;
INSERT INTO equal VALUES (3), (4);
VACUUM FREEZE equal;
UPDATE equal SET id = 7 - id WHERE id > 2;
BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO equal SELECT * FROM equal WHERE id = 1;
DELETE FROM equal WHERE ctid = (SELECT ctid FROM equal WHERE id = 1 ORDER BY age(xmin) DESC LIMIT 1); COMMIT;
BEGIN; UPDATE equal SET body = body WHERE id = 2; DELETE FROM equal WHERE id = 2; COMMIT;
SQL
topic_equals_table('equal', 'rows that differ only in their keys: frozen and TOASTed ones');
is(missing_rows(), '', '... without a warning');
query($node, 'BEGIN; INSERT INTO equal VALUES (5), (6); UPDATE equal SET id = 11 - id WHERE id > 4; COMMIT');
topic_equals_table('equal', '... and rows of the same transaction');

query($node, "INSERT INTO $_ (id, name) SELECT i, 'n' || i FROM generate_series(3, 30) i") foreach qw(deferred chosen);
query($node, q(INSERT INTO moving SELECT i, 'n' || i, i % 2 FROM generate_series(3, 4) i));
query($node, <<'SQL');
UPDATE deferred SET id = id + 1;
UPDATE chosen SET id = id + 1;
BEGIN; INSERT INTO moving VALUES (3, 'moved', 0); DELETE FROM moving_1 WHERE id = 3; COMMIT;
UPDATE moving SET d = 1 - d;
SQL
topic_equals_table($_, 'all keys are shifted, and rows move between partitions') foreach qw(deferred chosen moving);

# Each transaction takes some rows, and leads them over each other's keys in random steps.
my $sql = '';
foreach my $transaction (1 .. by_tier(10, 40))
{
	my $first = 4 + int rand 20;
	my @names = map { "'n$_'" } $first .. $first + 3;
	my $names = join ',', @names;

	foreach my $table (qw(deferred chosen))
	{
		my $pick = sub { "UPDATE $table SET id = (SELECT id FROM was WHERE name = $_[1]) WHERE name = $_[0];" };
		my @targets = map { $_->[1] } sort { $a->[0] <=> $b->[0] } map { [ rand, $_ ] } @names;

		$sql .= "BEGIN; CREATE TEMP TABLE was ON COMMIT DROP AS SELECT id, name FROM $table WHERE name IN ($names);";
		$sql .= $pick->($names[ rand @names ], $names[ rand @names ]) foreach 1 .. rand 6;
		$sql .= 'SAVEPOINT s;' . $pick->($names[0], $names[1]) . 'ROLLBACK TO s;';
		$sql .= $pick->($names[$_], $targets[$_]) foreach 0 .. $#names;
		$sql .= "COMMIT;\n";
	}
}
query($node, $sql);
topic_equals_table($_, 'random exchanges') foreach qw(deferred chosen);
query($node, <<"SQL");
INSERT INTO chosen VALUES (100, 'leaves', NULL, NULL), (100, 'stays', repeat('hidden', 1000), $large);
BEGIN; UPDATE chosen SET id = id WHERE name = 'stays'; DELETE FROM chosen WHERE name = 'leaves'; COMMIT;
SQL
topic_equals_table('chosen', 'a row that comes again has the TOASTed values that its UPDATE has left alone');
unlike(join('', map { $_->{payload} // '' } consume('exchanged_plain.public.chosen')), qr/hidden/,
	'a row that comes again is masked');

#
# Where the row that holds a key isn't known
#
query($node, "CALL kafka.drop_pipeline('$_')") foreach grep { $_ ne 'exchanged_plain' } @pipelines;
@pipelines = 'exchanged_plain';

# Runs a transaction that loses a row, and checks that the warning says so and that its remedy works.
sub warns_until_resync
{
	my ($statements, $reason, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	query($node, "BEGIN; $statements; COMMIT");
	settle($node, 'exchanged_plain');
	like(missing_rows(), qr/^doubtful\|.*$reason/m, $name);
	query($node, q(SELECT kafka.resync('exchanged_plain', 'doubtful')));
	settle($node, 'exchanged_plain');
	query($node, q(SELECT kafka.dismiss_warnings('exchanged_plain', 'doubtful')));
	return topic_equals_table('doubtful', '... and a resync brings the row');
}

query($node, q(INSERT INTO doubtful VALUES (1, 'a'), (2, 'b')));
query($node, q(UPDATE doubtful SET id = 3 - id));

# The values are compressed in the table and masked in the topic, so they are large only in the worker.
my $many = sub { "INSERT INTO doubtful SELECT $_[0] + i, 'n', repeat('x', 1000000) FROM generate_series(1, 70) i" };
query($node, 'BEGIN;' . $many->(100) . '; DELETE FROM doubtful WHERE id = 2; COMMIT');
topic_equals_table('doubtful', 'a transaction that is too large to remember');
unlike(missing_rows(), qr/doubtful/, '... gives no warning for a key that it has not written');
query($node, <<'SQL');
BEGIN; INSERT INTO doubtful VALUES (3, 'brief'); DELETE FROM doubtful WHERE id = 3; COMMIT;
BEGIN; INSERT INTO doubtful VALUES (4, 'moves'); UPDATE doubtful SET id = 5 WHERE id = 4;
INSERT INTO doubtful VALUES (4, 'follows'); COMMIT;
SQL
topic_equals_table('doubtful', 'rows pass keys that no older row holds');
unlike(missing_rows(), qr/doubtful/, '... without a warning');

warns_until_resync(q(INSERT INTO doubtful VALUES (1, 'passing'); UPDATE doubtful SET id = 2 WHERE name = 'passing'),
	qr/took it away again/, 'a row passes the key of a row that the WAL does not have');
warns_until_resync(q(INSERT INTO doubtful VALUES (1, 'new');) . $many->(200)
	. q(; DELETE FROM doubtful WHERE name = 'b'),
	qr/was very large/, 'the row that holds a key was forgotten');
warns_until_resync(
	q(INSERT INTO doubtful VALUES (1, 'newer'); DELETE FROM doubtful WHERE name = 'new'; SET CONSTRAINTS ALL IMMEDIATE;
	ALTER TABLE doubtful ADD extra int; SET CONSTRAINTS ALL DEFERRED;
	INSERT INTO doubtful VALUES (1, 'passing by'); DELETE FROM doubtful WHERE name = 'passing by'),
	qr/altered the table/, '... or has other columns');

# Rows of COPY FREEZE look old, although the transaction has written them.
query($node, <<'SQL');
BEGIN;
TRUNCATE doubtful;
COPY doubtful (id, name) FROM STDIN (FREEZE);
-1	frozen
\.
DELETE FROM doubtful;
COMMIT;
SQL
all_sent($node, 'exchanged_plain');
ok(!exists apply_topic('exchanged_plain', 'doubtful')->{-1},
	'a frozen row that its own transaction deletes does not come again');

query($node, q(CREATE TABLE lines (id int, customer int, PRIMARY KEY (id, customer)); INSERT INTO lines VALUES (1, 7)));
my %by_customer = (snapshot => 'none', tables => { lines => { key => ['customer'] } });
create_pipeline($node, 'exchanged_default', tables => ['lines'], options => \%by_customer);
create_pipeline($node, 'exchanged_off', tables => ['lines'], options => { %by_customer, resend_shared_keys => \0 });
query($node, 'BEGIN; INSERT INTO lines VALUES (2, 7); DELETE FROM lines WHERE id = 1; COMMIT');
foreach my $case ([ default => 'c d u' ], [ off => 'c d' ])
{
	my ($name, $operations) = @$case;

	all_sent($node, "exchanged_$name");
	is(join(' ', map { $_->{op} } grep { $_ } map { value($_) } consume("exchanged_$name.public.lines")),
		$operations, "resend_shared_keys $name: $operations");
}

done_testing();
