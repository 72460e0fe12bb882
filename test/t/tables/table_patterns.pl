# The options include and exclude: on top of a user's publication, and for the pipeline's own ones.
use strict;
use warnings;

use Swaps qw(warnings_of kinds_of becomes operations_of tables_of);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub create_tables
{
	my ($database, @names) = @_;

	query($node, join('', map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1);" } @names),
		database => $database);
	return;
}

sub has_topic
{
	my ($topic) = @_;

	return logged($node, qr/created topic "\Q$topic\E"/);
}

query($node, 'CREATE DATABASE own; CREATE ROLE keeper REPLICATION');
create_server($node, database => $_) foreach qw(postgres own);

#
# A publication FOR ALL TABLES, as a connector leaves it
#
query($node, <<'SQL');
CREATE SCHEMA staging;
CREATE TABLE ordered (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE piece PARTITION OF ordered DEFAULT;
INSERT INTO ordered VALUES (1);
CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root);
SQL
create_tables('postgres', qw(orders "Orders_B" orders_x_tmp preorders users users_too staging.orders));
my $options = '{"include": "public\\\\.order.*, PUBLIC.users, live\\\\..*", "exclude": [".*_tmp"],
	"auto_repair": "off"}';

is( query($node, "SELECT string_agg(item, ', ' ORDER BY item COLLATE \"C\") FROM "
		  . "kafka.check('kafka', 'filtered', publication => 'everything', options => '$options') WHERE item ~ '^table '"),
	'table public."Orders_B", table public.ordered, table public.orders, table public.users',
	'check() looks at the tables whose whole name matches, in any case');
query($node, "CALL kafka.create_pipeline('filtered', 'kafka', publication => 'everything', options => '$options')");
is(tables_of($node, 'filtered'), '"Orders_B" ordered orders users', 'kafka.pipeline_tables has the same');
settle($node, 'filtered');
query($node, join '', map { "INSERT INTO $_ VALUES (2);" } qw(orders_x_tmp preorders users_too staging.orders ordered orders));
is(operations_of(becomes('filtered.public.orders', 'id=1 id=2', 'a table that matches is sent')), 'r1 c2', '... once');
becomes('filtered.public.ordered', 'id=1 id=2', 'a partition goes by the name of its root');
is(scalar(grep { has_topic("filtered.$_") } qw(public.orders_x_tmp public.preorders public.users_too staging.orders)),
	0, 'the others have no topic');
fails_with($node, q(SELECT kafka.resync('filtered', 'preorders')), qr/is not part of pipeline/, '... and no snapshot');
is(warnings_of($node, 'TRUNCATE users_too; DROP TABLE users_too'), '', '... and no warnings');

create_tables('postgres', 'orders_later');
is(operations_of(becomes('filtered.public.orders_later', 'id=1', 'a new table that matches is sent')), 'c1', '... as changes');
query($node, 'ALTER TABLE preorders RENAME TO orders_pre; ALTER SCHEMA staging RENAME TO live');
becomes('filtered.public.orders_pre', 'id=1 id=2', 'a table that comes to match by a new name is copied');
becomes('filtered.live.orders', 'id=1 id=2', '... also by that of its schema');
like(warnings_of($node, 'BEGIN; ALTER TABLE users RENAME TO away; INSERT INTO away VALUES (2); ALTER TABLE away RENAME TO users; COMMIT'),
	qr/^.*public.users has its name back, and the topic may have keys that it lacks$/,
	'one that stops matching for a moment is a warning');
becomes('filtered.public.users', 'id=1 id=2', '... and is copied when it returns', 'id=1');
is(kinds_of($node, 'filtered', 'users'), 'replaced', '... but its deletes from that time are in doubt');
create_tables('postgres', 'orders_brief');
becomes('filtered.public.orders_brief', 'id=1', 'another table is sent');
like(warnings_of($node, 'ALTER TABLE orders_brief RENAME TO away'),
	qr/has become public.away, which is not sent/, 'one that stops matching for good is a warning');
query($node, q(SELECT kafka.dismiss_warnings('filtered', 'away'); DROP TABLE away));

query($node, q(SELECT kafka.alter_pipeline('filtered', '{"exclude": "public.orders"}')));
settle($node, 'filtered');
query($node, 'INSERT INTO orders VALUES (3); INSERT INTO orders_x_tmp VALUES (3)');
becomes('filtered.public.orders_x_tmp', 'id=1 id=2 id=3', 'a table that new patterns let pass is copied');
is(operations_of(consume('filtered.public.orders')), 'r1 c2', '... and one that they exclude is no longer sent');

#
# Bad input
#
my %bad = (
	'{"include": "a("}'          => qr/parentheses \(\) not balanced.*pattern "a\(" in option "include"/s,
	'{"exclude": ["a)|(b"]}'     => qr/not balanced/,
	'{"include": ["(a)\\\\1"]}'  => qr/back references/,
	'{"include": ["(?x)a"]}'     => qr/invalid regular expression/,
	'{"include": []}'            => qr/a list of regular expressions/,
	'{"include": 1}'             => qr/a list of regular expressions/,
	'{"follow": "names"}'        => qr/"table" or "name"/);
fails_with($node, "SELECT kafka.alter_pipeline('filtered', '$_')", $bad{$_}, "$_ is refused") foreach sort keys %bad;
query($node, <<'SQL');
SELECT kafka.alter_pipeline('filtered', jsonb_build_object('include', jsonb_agg('public\.table_' || i) || '"public.users"'))
FROM generate_series(1, 1000) i
SQL
is(tables_of($node, 'filtered'), 'users', 'a list may have a thousand names');
fails_with($node, q(CALL kafka.create_pipeline('none', 'kafka', options => '{"exclude": "a"}')),
	qr/no tables to exclude/, 'exclude alone is refused');
my $trial = q(BEGIN; CALL kafka.create_pipeline('trial', 'kafka', options => '{"include": "%s"}'); ROLLBACK);
my %notices = map { $_ => ($node->psql('postgres', sprintf $trial, $_))[2] } qw(users public.users);
like($notices{users}, qr/NOTICE:  no table matches/, 'a pattern that lacks the schema is noticed');
unlike($notices{'public.users'}, qr/no table matches|ERROR/, '... and one that matches is not');
query($node, q(CALL kafka.drop_pipeline('filtered', force => true)));

#
# The pipeline's own publications
#
query($node, <<'SQL', database => 'own');
GRANT USAGE ON FOREIGN SERVER kafka TO keeper;
GRANT CREATE ON SCHEMA public TO keeper;
CREATE SCHEMA app AUTHORIZATION keeper;
CREATE TABLE app.foreign_owned (id int PRIMARY KEY);
SET ROLE keeper;
CREATE TABLE app.a (id int PRIMARY KEY, email text);
CREATE TABLE app.a_x_tmp (id int PRIMARY KEY);
CREATE TABLE app.keyless (id int);
CREATE UNLOGGED TABLE app.fast (id int PRIMARY KEY);
CREATE TABLE app.parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE app.parted_1 PARTITION OF app.parted FOR VALUES FROM (0) TO (10);
CREATE TABLE extra (id int PRIMARY KEY);
INSERT INTO app.a VALUES (1, 'secret');
INSERT INTO app.a_x_tmp VALUES (1);
INSERT INTO app.keyless VALUES (1);
SQL
my $arguments = q('{extra}', options => '{"include": "app\\\\..*", "exclude": ".*_tmp", "tables": {"app.a": {"mask": {"email": "omit"}}}}');

sub as_keeper
{
	my ($sql) = @_;

	return warnings_of($node, "SET ROLE keeper; $sql", 'own');
}

is( query($node, "SET ROLE keeper; SELECT string_agg(item || ' ' || state, ', ' ORDER BY item COLLATE \"C\") "
		  . "FROM kafka.check('kafka', 'matched', $arguments) WHERE item ~ '^table '", database => 'own'),
	'table app.a ok, table app.foreign_owned warning, table app.keyless warning, table app.parted ok, table public.extra ok',
	'check() tells which tables would be sent');
like(as_keeper("CALL kafka.create_pipeline('matched', 'kafka', $arguments)"),
	qr/app.foreign_owned matches the option include, but is not sent.*\n.*app.keyless has no replica identity/,
	'create_pipeline() warns of the same');
is(tables_of($node, 'matched', 'own'), 'app.a app.parted extra', '... and takes the others');
becomes('matched.app.a', 'id=1', 'a table that matches can have options');

as_keeper('UPDATE app.keyless SET id = 2');
is(kinds_of($node, 'matched', 'app.keyless', 'own'), 'not_sent', 'a table without a key waits, and can be updated');
is(as_keeper('ALTER TABLE app.keyless SET (fillfactor = 90)'), '', '... the warning is not repeated');
as_keeper('ALTER TABLE app.keyless ADD PRIMARY KEY (id)');
becomes('matched.app.keyless', 'id=2', '... and it joins when it has one');
is(kinds_of($node, 'matched', 'app.keyless', 'own'), '', '... which settles the warning');
query($node, 'DROP TABLE app.foreign_owned', database => 'own');
is(kinds_of($node, 'matched', undef, 'own'), '', 'so does DROP TABLE');

is(as_keeper('BEGIN; CREATE TABLE app.b (id serial PRIMARY KEY); INSERT INTO app.b VALUES (1); COMMIT; INSERT INTO app.b VALUES (2)'),
	'', 'a new table joins without a word');
is(operations_of(becomes('matched.app.b', 'id=1 id=2', '... with its rows')), 'c1 c2', '... each once');
as_keeper('INSERT INTO app.fast VALUES (1); ALTER TABLE app.fast SET LOGGED');
becomes('matched.app.fast', 'id=1', 'so does one that becomes logged');
as_keeper(<<'SQL');
BEGIN;
CREATE TABLE app.parted_2 (LIKE app.parted INCLUDING ALL);
ALTER TABLE app.parted ATTACH PARTITION app.parted_2 FOR VALUES FROM (10) TO (20);
COMMIT;
INSERT INTO app.parted VALUES (1), (11);
ALTER TABLE app.b RENAME TO b_tmp;
ALTER TABLE app.fast SET SCHEMA public;
SQL
is(tables_of($node, 'matched', 'own'), 'app.a app.keyless app.parted extra', 'a table leaves by a new name, or as a partition');
becomes('matched.app.parted', 'id=1 id=11', '... whose rows are those of its root');

my $replacement = 'DROP TABLE app.a; CREATE TABLE app.a (id int PRIMARY KEY, email text)';
as_keeper("BEGIN; $replacement; INSERT INTO app.a VALUES (1, 'secret'), (2, 'secret'); COMMIT");
becomes('matched.app.a', 'id=1 id=2', 'the successor of a masked table joins with its mask', 'id=1');
as_keeper(q(SELECT kafka.alter_pipeline('matched', '{"follow": "table"}')));
like(as_keeper($replacement), qr/is not sent: the table that had its name hid columns/,
	'... and does not join by a pattern if the pipeline follows tables');
fails_with($node, q(SELECT kafka.remove_table('matched', 'app.keyless')), qr/would join again/, 'remove_table() of a match', 'own');
fails_with($node, q(SELECT kafka.add_table('matched', 'app.a_x_tmp')), qr/matches the option exclude/, 'add_table() against exclude', 'own');

as_keeper(q(SELECT kafka.alter_pipeline('matched', '{"include": "app.a_.*", "exclude": null}')));
is(tables_of($node, 'matched', 'own'), 'app.a_x_tmp extra', 'new patterns exchange the tables, except for those that were named');
becomes('matched.app.a_x_tmp', 'id=1', '... and copy the new ones');
is(kinds_of($node, 'matched', 'app.a', 'own'), '', '... and withdraw their warnings');

# Neither transaction sees what the other one does.
my $creator = $node->background_psql('own');
$creator->query_safe('SET ROLE keeper; BEGIN; CREATE TABLE app.late (id int PRIMARY KEY); INSERT INTO app.late VALUES (1)');
query($node, q(SELECT kafka.alter_pipeline('matched', '{"include": "app.late"}')), database => 'own');
$creator->query_safe('COMMIT');
$creator->quit;
becomes('matched.app.late', 'id=1', 'a table that is created while the patterns change is not missed');

done_testing();
