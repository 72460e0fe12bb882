# A connector's settings hold for names, also for those of later tables. After a migration, the pipeline that
# kafka.from_debezium() makes hides what the connector hid, and warns of the tables that it doesn't send.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of becomes);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $columns = '(id int PRIMARY KEY, pan text, n text)';
query($node, 'CREATE EXTENSION transactional_kafka');
create_server($node);

sub script_of
{
	my ($name, @lines) = @_;
	my $config = quote(
		join "\n", 'connector.class=io.debezium.connector.postgresql.PostgresConnector',
		'plugin.name=pgoutput', "topic.prefix=$name", 'snapshot.mode=no_data',
		'value.converter=org.apache.kafka.connect.json.JsonConverter',
		'value.converter.schemas.enable=false', @lines);

	return query($node, "SELECT kafka.from_debezium($config, 'kafka')");
}

sub translate
{
	my ($name, @lines) = @_;

	query($node, script_of($name, @lines));
	return settle($node, $name);
}

# Each way to swap, in a schema of its own. The new table gets the row 2 in the same transaction.
my %ways = (
	renames     => 'CREATE TABLE S.n (LIKE S.t INCLUDING ALL); ALTER TABLE S.t RENAME TO o; ALTER TABLE S.n RENAME TO t',
	drop_rename => 'CREATE TABLE S.n (LIKE S.t INCLUDING ALL); DROP TABLE S.t; ALTER TABLE S.n RENAME TO t',
	drop_create => "DROP TABLE S.t; CREATE TABLE S.t $columns",
	stepwise    => 'DROP TABLE S.t; CREATE TABLE S.t (id int PRIMARY KEY); ALTER TABLE S.t ADD pan text, ADD n text',
	leaf        => 'DROP TABLE S.t; CREATE TABLE S.t PARTITION OF S.root DEFAULT');
my @schemas = sort keys %ways;

query($node, join '', map { "CREATE SCHEMA $_;" } @schemas);
query($node, join '', map { "CREATE TABLE $_.t $columns;" } grep { $_ ne 'leaf' } @schemas);
query($node, <<"SQL");
CREATE TABLE leaf.root $columns PARTITION BY RANGE (id);
CREATE TABLE leaf.t PARTITION OF leaf.root DEFAULT;
CREATE TABLE pay $columns PARTITION BY RANGE (id);
CREATE TABLE pay_1 PARTITION OF pay FOR VALUES FROM (0) TO (10);
CREATE PUBLICATION dbz_publication FOR ALL TABLES;
SQL

# If a setting is too long for a rule, a list of names becomes masks, and a pattern becomes the option columns.
my $too_long = 'column.exclude.list=' . 'renames.t.pan,' x 800;
translate('moved_mask', 'table.include.list=.*[.]t', $too_long . join ',', map { "$_.t.pan" } @schemas);
translate('moved_list', 'table.include.list=.*[.]t', "$too_long.*[.]pan");
translate('moved_rule', 'table.include.list=.*[.]t', 'column.exclude.list=.*[.]pan');
is( query($node, <<'SQL'), "moved_list|columns|5\nmoved_mask|mask|5", 'only long settings give options to tables');
SELECT name, option, count(*) FROM kafka.pipeline JOIN kafka.pipeline_table t USING (pipeline_id),
	jsonb_object_keys(t.options) option GROUP BY 1, 2 ORDER BY 1
SQL
create_pipeline(
	$node, 'moved_bare',
	publication => 'dbz_publication',
	options     => {
		include  => '(renames|drop_.*)[.]t',
		follow   => 'table',
		snapshot => 'none',
		tables   => { map { ("$_.t" => { columns => [qw(id n)] }) } qw(renames drop_rename drop_create) }
	});

foreach my $schema (@schemas)
{
	my $said = warnings_of($node, <<"SQL" =~ s/\bS\b/$schema/gr);
INSERT INTO S.t VALUES (1, 'secret', 'a');
BEGIN; $ways{$schema}; INSERT INTO S.t VALUES (2, 'secret', 'b'); COMMIT;
INSERT INTO S.t VALUES (3, 'secret', 'c');
SQL
	is( join(' ', $said =~ /"(\w+)": table $schema\.t is sent with a mask for column "pan"/g),
		$schema =~ /^(renames|drop_)/ ? 'moved_bare' : '',
		"$schema: only a pipeline that doesn't follow names hides the column by its name");
	unlike($said, qr/sends column "pan"/, '... and none sends it in clear');
}
foreach my $topic (map { ("moved_mask.$_.t", "moved_list.$_.t", "moved_rule.$_.t") } @schemas)
{
	my @records = becomes($topic, 'id=1,n=a id=2,n=b id=3,n=c', "$topic has the rows of both tables");

	is(scalar(grep { ($_->{payload} // '') =~ /secret/ } @records), 0, '... and no hidden value');
}

#
# Patterns of columns hold for later columns, tables and partitions.
#
query($node, <<'SQL');
CREATE SCHEMA app;
CREATE TABLE app.logins (id int PRIMARY KEY, api_token text);
CREATE TABLE app.items (id int PRIMARY KEY);
ALTER TABLE app.logins REPLICA IDENTITY FULL;
SQL
my @masks = ('schema.include.list=app', 'column.truncate.to.2.chars=.*name.*', 'column.mask.with.3.chars=.*pin');

translate('moved_exclude', @masks, 'column.exclude.list=.*_token', 'publication.name=missing');
translate('moved_include', @masks, 'column.include.list=.*[.]id,app.items.colour,.*[.](name|pin|name_pin)');
query($node, <<'SQL');
ALTER TABLE app.items ADD colour text, ADD new_token text;
INSERT INTO app.items VALUES (1, 'green', 'secret');
ALTER TABLE app.items RENAME colour TO colour_token;
INSERT INTO app.items VALUES (2, 'secret', 'secret');
INSERT INTO app.logins VALUES (1, 'secret');
ALTER TABLE app.logins RENAME api_token TO name;
INSERT INTO app.logins VALUES (2, 'secret');
CREATE TABLE app.sessions (id_token text PRIMARY KEY);
INSERT INTO app.sessions VALUES ('secret');
CREATE TABLE app.users (id int PRIMARY KEY, name text, name_pin text, name_token text, pin int) PARTITION BY LIST (id);
CREATE TABLE app.users_1 PARTITION OF app.users DEFAULT;
INSERT INTO app.users VALUES (1, 'Ada', 'Bob', 'secret', 1234);
SQL
foreach my $name (qw(moved_exclude moved_include))
{
	becomes("$name.app.items",   'colour=green,id=1 id=2',           "$name: new columns go by their names");
	becomes("$name.app.users_1", 'id=1,name=Ad,name_pin=Bo,pin=***', '... also those of a new table');
	becomes("$name.app.logins",  'id=1 id=2',                        '... but a hidden column stays hidden');
	like(kinds_of($node, $name, 'app.logins'),   qr/kept_hidden/, '... with a warning');
	like(kinds_of($node, $name, 'app.sessions'), qr/not_sent/,    '... as has a table with a hidden key');
}

#
# Later tables, on the connector's publication and on the pipeline's own
#
my @later = ('table.include.list=public.pay_.*', 'message.key.columns=public.pay_.*:id');
my $missed = qr/"(\w+)": table public\.\w+ matches the option expect, but is not sent/;

sub missed_by { my ($sql) = @_; return join ' ', sort { $a cmp $b } warnings_of($node, $sql) =~ /$missed/g; }
sub kinds { my ($table) = @_; return join '|', map { kinds_of($node, "moved_$_", $table) } qw(all named own); }

query($node, 'CREATE PUBLICATION named FOR TABLE pay_1');
translate('moved_all',   @later);
translate('moved_named', @later, 'publication.name=named');
translate('moved_own',   @later, 'publication.name=missing');
is(missed_by("CREATE TABLE other $columns"), '', 'a table that the lists keep out gives no warning');
is(missed_by('CREATE TABLE pay_2 PARTITION OF pay FOR VALUES FROM (10) TO (20)'),
	'moved_all moved_own', 'a new partition that the connector would send gives one');
is(missed_by('ALTER PUBLICATION named ADD TABLE pay_2'), 'moved_named', '... or the command that publishes it');
is(kinds('pay_2'), 'not_sent|not_sent|not_sent', '... which kafka.warnings shows');
is(missed_by('ALTER TABLE other RENAME TO pay_other'), 'moved_all moved_own', 'so does a table that gets such a name');
query($node, 'ALTER TABLE pay_other RENAME TO other');
is(kinds('other'), '||', '... until it gives it up');

query($node, <<'SQL');
INSERT INTO pay VALUES (11, 'secret', 'a');
BEGIN;
SELECT kafka.alter_pipeline('moved_all', '{"include": "public.pay_[12]"}');
SELECT kafka.set_table('moved_all', 'pay_2', '{"mask": {"pan": "omit"}}');
COMMIT;
SELECT kafka.resync('moved_all', 'pay_2');
SELECT kafka.alter_pipeline('moved_named', '{"exclude": "public.pay_2"}');
SELECT kafka.alter_pipeline('moved_own', '{"expect": null}');
SQL
settle($node, "moved_$_") foreach qw(all named own);
becomes('moved_all.public.pay_2', 'id=11,n=a', 'the steps of the hint send the partition');
is(kinds('pay_2'), '||', 'the options include, exclude and expect each settle the warning');

#
# The check of a takeover stops the script.
#
query($node, q(SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')));
query($node, q(INSERT INTO other VALUES (1, 'secret', 'a')));
my $takeover = script_of('moved_over', 'table.include.list=public.other', 'column.exclude.list=.*[.]pan');
my (undef, undef, $errors) = $node->psql('postgres', $takeover =~ s/"start_slot": "debezium"/"start_slot": "lost"/r);
like($errors, qr/WARNING:  missing: .*lost.*ERROR:  something is missing/s, 'a check that finds something missing fails');
is(query($node, "SELECT count(*) FROM kafka.pipeline WHERE name = 'moved_over'"), '0', '... before the pipeline is created');
query($node, $takeover);
is(query($node, "SELECT count(*) FROM kafka.pipeline WHERE name = 'moved_over'"), '1', 'otherwise the script goes on');
becomes('moved_over.public.other', 'id=1,n=a', '... and its rules hold for changes that are older than the pipeline');

done_testing();
