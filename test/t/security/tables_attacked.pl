# A pipeline's tables change in unusual ways: the options of a table while rows wait to be sent, its columns by
# migrations, its owner and its parents by DDL.  No change is lost, and no column reaches Kafka that was left out.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node('main', 'max_wal_senders = 5');
my $selects = query($node, 'SHOW server_version_num') >= 150000;    # columns and rows
create_server($node);
my %options = (envelope => 'plain', topic_partitions => 1, checkpoint_interval => '20ms');

sub operations_of { return join '', map { $_->{headers}->{'pg.op'} } consume($_[0]); }

#
# What has committed before a change of the operations is sent, whenever the pipeline comes to it.
#
query($node, "CREATE TABLE $_ (id int PRIMARY KEY, v int)") foreach qw(fewer gone back standard);

# Without snapshots: a table that comes back is copied, and meanwhile its updates are sent as existing rows.
create_pipeline($node, 'attacked_operations', tables => [qw(fewer gone back standard)], options => { %options, snapshot => 'none' });
settle($node, 'attacked_operations');
query($node, q(CALL kafka.pause('attacked_operations')));
query($node, "INSERT INTO $_ VALUES (1); UPDATE $_ SET v = 1; DELETE FROM $_") foreach qw(fewer gone back standard);
query($node, <<'SQL');
SELECT kafka.set_table('attacked_operations', 'fewer', '{"operations": "insert"}');
SELECT kafka.set_table('attacked_operations', 'gone', '{"operations": "insert"}');
SELECT kafka.remove_table('attacked_operations', 'gone');
SELECT kafka.remove_table('attacked_operations', 'back');
SELECT kafka.add_table('attacked_operations', 'back', '{"operations": "insert"}');
SELECT kafka.alter_pipeline('attacked_operations', '{"operations": "delete"}');
SQL
query($node, "INSERT INTO $_ VALUES (2); UPDATE $_ SET v = 2; DELETE FROM $_") foreach qw(fewer gone back standard);
query($node, q(CALL kafka.resume('attacked_operations')));
all_sent($node, 'attacked_operations');
my %sent = (fewer => 'cudc', gone => 'cud', back => 'cudc', standard => 'cudd');
is(operations_of("attacked_operations.public.$_"), $sent{$_}, "table $_: the operations that were wanted at each commit are sent") foreach sort keys %sent;

#
# A table that was removed is none of the pipeline's business any more.
#
query($node, <<'SQL');
CREATE TABLE keyed (id int PRIMARY KEY, k int NOT NULL);
SELECT kafka.add_table('attacked_operations', 'keyed', '{"operations": "insert", "key": ["k"]}');
SQL
settle($node, 'attacked_operations');
fails_with($node, 'ALTER TABLE keyed DROP k', qr/column "k" of table public.keyed does not exist/, 'a column of a key is not dropped');
query($node, "SELECT kafka.remove_table('attacked_operations', 'keyed'); ALTER TABLE keyed RENAME k TO l; ALTER TABLE keyed DROP l");
is(query($node, q(SELECT count(*) FROM pg_attribute WHERE attrelid = 'keyed'::regclass AND attnum > 0 AND NOT attisdropped)), 1,
	'… unless the table was removed from the pipeline');

#
# Migrations give the name of a column that is left out to another one.  Its values must not reach Kafka, and a new column
# with another name must.
#
sub columns_of { return query($node, qq(SELECT columns FROM kafka.pipeline_tables WHERE "table" = '$_[0]'::regclass)); }

if ($selects)
{
	my $left_out = '{"columns": {"except": ["password"]}}';

	create_pipeline($node, 'attacked_columns', tables => [], options => \%options);
	foreach my $way (
		'DROP password, ADD password text',
		'DROP password; ALTER TABLE %s ADD password text',
		'RENAME password TO old; ALTER TABLE %1$s ADD password text',
		'ADD new text; ALTER TABLE %1$s DROP password; ALTER TABLE %1$s RENAME new TO password',
		'RENAME password TO a; ALTER TABLE %1$s RENAME a TO b; ALTER TABLE %1$s ADD a text, ADD password text')
	{
		my $table = 'migrated_' . ++$node->{_migrations};

		query($node, "CREATE TABLE $table (id int PRIMARY KEY, password text)");
		query($node, "SELECT kafka.add_table('attacked_columns', '$table', '$left_out')");
		query($node, sprintf("ALTER TABLE %1\$s $way", $table));
		query($node, "ALTER TABLE $table ADD more text");
		is(columns_of($table), '{id,more}', "$way: the pipeline gets no password");
		query($node, qq(SELECT kafka.set_table('attacked_columns', '$table', '{"operations": "insert, update"}')));
		settle($node, 'attacked_columns');
		is(columns_of($table), '{id,more}', '… nor after the next set_table()');
		query($node, "INSERT INTO $table (id, password, more) VALUES (1, 'secret', 'm')");
		my ($record) = consume_until("attacked_columns.public.$table", 1);
		is_deeply(value($record), { id => 1, more => 'm' }, '… and no record has it');
	}

	# The same where nobody tells the extension of the new name
	query($node, <<"SQL");
CREATE TABLE unseen (id int PRIMARY KEY, password text);
SELECT kafka.add_table('attacked_columns', 'unseen', '$left_out');
ALTER EVENT TRIGGER transactional_kafka_alter DISABLE;
ALTER TABLE unseen RENAME password TO secret;
ALTER EVENT TRIGGER transactional_kafka_alter ENABLE ALWAYS;
SQL
	my $log = -s $node->logfile;
	query($node, 'ALTER TABLE unseen ADD more text');
	is(columns_of('unseen'), '{id,more}', 'a column that was renamed without event triggers is still left out');
	ok(logged($node, qr/pipeline "attacked_columns" does not get column "secret" of table public.unseen/, $log), '… with a warning');

	#
	# Columns come, and get other names, by a table from which the published one inherits.
	#
	query($node, <<"SQL");
CREATE TABLE root (id int, password text, k int NOT NULL) PARTITION BY RANGE (id);
CREATE TABLE middle PARTITION OF root FOR VALUES FROM (0) TO (10) PARTITION BY RANGE (id);
CREATE TABLE leaf PARTITION OF middle (PRIMARY KEY (id)) FOR VALUES FROM (0) TO (10);
SELECT kafka.add_table('attacked_columns', 'leaf', '{"operations": "insert", "key": ["k"], "columns": {"except": ["password"]}}');
ALTER TABLE root ADD more text;
ALTER TABLE root RENAME password TO secret;
ALTER TABLE root ADD password text;
ALTER TABLE leaf ALTER more SET DEFAULT 'x';
SQL
	is(columns_of('leaf'), '{id,k,more}', 'a partition\'s columns follow those of its root');
	fails_with($node, 'ALTER TABLE root RENAME k TO l', qr/column "k" of table public.leaf does not exist.*pipeline "attacked_columns"/s,
		'… and the columns of its key are as safe');
}

#
# The new owner of a table may alter its columns, whatever the pipeline's options say.
#
if ($selects)
{
	query($node, <<'SQL');
CREATE ROLE alice REPLICATION;
CREATE ROLE bob;
GRANT CREATE ON SCHEMA public TO alice, bob;
GRANT USAGE ON FOREIGN SERVER kafka TO alice;
SET SESSION AUTHORIZATION alice;
CREATE TABLE given (id int PRIMARY KEY, secret text);
CREATE TABLE kept (id int PRIMARY KEY);
CALL kafka.create_pipeline('attacked_owner', 'kafka', tables => '{given,kept}', options => '{"envelope": "plain"}');
SELECT kafka.set_table('attacked_owner', 'given', '{"columns": {"except": ["secret"]}, "where": "id > 0"}');
SQL
	settle($node, 'attacked_owner');
	query($node, <<'SQL');
ALTER TABLE given OWNER TO bob;
SET SESSION AUTHORIZATION bob;
ALTER TABLE given REPLICA IDENTITY FULL;
ALTER TABLE given ADD more text;
ALTER TABLE given REPLICA IDENTITY DEFAULT;
INSERT INTO given VALUES (1);
SQL
	is(columns_of('given'), '{id,more}', 'a table of another role gets a column, whatever its replica identity is');
	my ($status, undef, $errors) = $node->psql('postgres', 'SET SESSION AUTHORIZATION bob; ALTER TABLE given DROP id CASCADE');
	is($status, 0, 'it loses a column that the pipeline needs');
	like($errors, qr/WARNING:  table public.given is no longer part of pipeline "attacked_owner"/, '… with a warning');
	query($node, 'INSERT INTO given VALUES (2); INSERT INTO kept VALUES (1)');
	all_sent($node, 'attacked_owner');
	is_deeply([ map { value($_) } consume('attacked_owner.public.given') ], [ { id => 1, more => undef } ],
		'… and the pipeline has sent what was written before');
	is(query($node, q(SELECT tables FROM kafka.pipelines WHERE pipeline = 'attacked_owner')), '{kept}', '… and goes on without the table');
	query($node, q(SET SESSION AUTHORIZATION alice; CREATE TABLE mine (id int PRIMARY KEY); SELECT kafka.add_table('attacked_owner', 'mine', '{"where": "id > 0"}')));
	fails_with($node, 'ALTER TABLE mine DROP id CASCADE', qr/table public.mine can't leave publication/, 'a table of the pipeline\'s owner can\'t leave so');
}

#
# Columns are renamed and added by other commands than ALTER TABLE, too.
#
if ($node->pg_version >= 15)
{
	query($node, <<'SQL');
CREATE TYPE person AS (id int, name text, secret text);
CREATE TABLE typed OF person (PRIMARY KEY (id));
CREATE TABLE viewed (id int PRIMARY KEY, name text, secret text);
SQL
	create_pipeline($node, 'attacked_names', tables => [ 'typed', 'viewed' ],
		options => { %options, tables => { map { $_ => { columns => { except => ['secret'] } } } qw(typed viewed) } });
	query($node, 'ALTER VIEW viewed RENAME COLUMN secret TO old; ALTER VIEW viewed RENAME COLUMN name TO secret');
	is(columns_of('viewed'), '{id}', 'a column that gets the name of one that is left out isn\'t sent, also if ALTER VIEW renames it');
	query($node, 'ALTER TYPE person ADD ATTRIBUTE city text CASCADE');
	is(columns_of('typed'), '{id,name,city}', 'a column that ALTER TYPE adds to a typed table is sent');
	query($node, 'ALTER TYPE person RENAME ATTRIBUTE secret TO old CASCADE; ALTER TYPE person RENAME ATTRIBUTE name TO secret CASCADE');
	is(columns_of('typed'), '{id,city}', '… and one that it gives the name of another is not');
}

#
# However often a transaction changes a pipeline, the processes of others go on.
#
query($node, 'CREATE TABLE bystander (id int PRIMARY KEY)');
create_pipeline($node, 'attacked_bystander', tables => ['bystander'], options => \%options);
settle($node, 'attacked_bystander');
my $bystander = worker_pid($node, 'attacked_bystander');
with_new_worker
{
	query($node, <<'SQL');
DO $$ BEGIN
	FOR i IN 1 .. 40 LOOP
		PERFORM kafka.alter_pipeline('attacked_operations', '{"checkpoint_interval": "20ms"}');
	END LOOP;
END $$
SQL
}
$node, 'attacked_operations';
query($node, 'INSERT INTO bystander VALUES (1)');
all_sent($node, 'attacked_bystander');
is(worker_pid($node, 'attacked_bystander'), $bystander, 'many changes of a pipeline in a transaction concern no other one');

done_testing();
