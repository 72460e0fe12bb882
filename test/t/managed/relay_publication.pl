# With the option "publication" a relay follows its source by a slot alone, with a role that can only read.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');

sub list_rows
{
	my ($table) = @_;

	catch_up($relay);
	return join ' ', map { s/^\S+ (.) \S+/$1/r =~ tr/"//dr } grep { / / } list_changes("gp.public.$table");
}

sub list_warnings
{
	catch_up($relay);
	return query($relay, q(SELECT string_agg("table" || '=' || kind, ' ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE kind NOT IN ('hidden_name', 'kept_hidden')));
}

sub follow_warning
{
	my ($table) = @_;
	my $hint = query($relay, qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass AND kind = 'not_sent'));

	return query($source, $hint =~ /^At the source, run (.*?)\.(?: Then|$)/ ? $1 : die "no statement in: $hint");
}

sub count_objects
{
	return query($source, 'SELECT ' . join ', ', map { "(SELECT count(*) FROM pg_$_)" }
		  qw(class proc namespace publication publication_rel event_trigger));
}

sub create_call
{
	my ($options, $patterns) = @_;

	return "CALL kafka.create_relay('gp', " . quote(address_of($source) . ' user=reader') . ", options => '$options'"
	  . ($patterns // '') . ')';
}

# Runs statements while the relay is down, so that it sees the catalog only after all of them.
sub run_unseen
{
	my (@statements) = @_;

	$relay->stop;
	query($source, $_) foreach @statements;
	$relay->start;
	return;
}

query($source, <<'SQL');
CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data;
REVOKE CREATE, TEMPORARY ON DATABASE postgres FROM PUBLIC;
CREATE TABLE orders (id int PRIMARY KEY, state text);
CREATE TABLE users (id int PRIMARY KEY, pin text);
CREATE TABLE notes (body text);
CREATE TABLE sessions (id int PRIMARY KEY, cookie text) PARTITION BY RANGE (id);
CREATE TABLE older PARTITION OF sessions FOR VALUES FROM (0) TO (10);
CREATE TABLE cards (id int PRIMARY KEY, number text) PARTITION BY RANGE (id);
CREATE TABLE cards_a PARTITION OF cards FOR VALUES FROM (0) TO (10);
CREATE SCHEMA other;
CREATE TABLE other.log (id int PRIMARY KEY);
INSERT INTO orders VALUES (1, 'new');
INSERT INTO users VALUES (1, 'secret');
CREATE PUBLICATION cdc FOR ALL TABLES;
CREATE PUBLICATION rooted WITH (publish_via_partition_root = true);
SQL
my $objects = count_objects();

like(try_sql($relay, create_call(qq({"publication": $_}))), qr/invalid value for option "publication"/, "$_ is refused")
  foreach 1, '[]', '""', '["cdc", null]', '[["cdc"]]';
like(try_sql($relay, create_call('{"publication": "none"}')), qr/the source has no publication "none"/,
	'a missing publication is refused');
like(try_sql($relay, create_call('{"publication": "rooted"}')), qr/has publish_via_partition_root/,
	'so is one that sends partitions as their root');
like(try_sql($relay, create_call('{"publication": "cdc", "set_replica_identity": true}')), qr/alters no table/,
	'such a relay gives no table an identity');
like(
	try_sql($relay, create_call('{"publication": "cdc"}', q(, include => 'public\..*', exclude => 'public\.sessions'))),
	qr/^\S+ WARNING:  updates and deletes of table public.notes fail at the source(?!.*(WARNING|ERROR))/s,
	'a new relay names the table whose UPDATEs the publication makes fail');
create_pipeline($relay, 'gp', options => { include => '.*', topic_partitions => 1,
	tables => { users => { mask => { pin => 'omit' } }, cards => { mask => { number => 'omit' } } } });

query($source, $_) foreach q(UPDATE orders SET state = 'paid'), 'ALTER TABLE users RENAME pin TO code',
  q(INSERT INTO users VALUES (2, 'secret'));
is(list_rows('orders') =~ s/^r \S+ //r, 'u {id:1,state:paid}', 'a change arrives');
like(list_rows('users'), qr/^(r \{id:1\} c \{id:2\}|c \{id:2\} r \{id:1\})$/, 'a mask follows a migration');
is(count_objects(), $objects, 'the source has no new object');
is(list_leftovers($source), 'kafka_relay_gp', '... but the slot');
is(list_warnings(), 'notes=not_sent', 'only the table without an identity has a warning');

# The publication has tables that the relay doesn't want.
query($source, <<'SQL');
INSERT INTO other.log VALUES (1); TRUNCATE other.log;
INSERT INTO sessions VALUES (1, 'secret');
CREATE SCHEMA kafka_relay_gp;
CREATE TABLE kafka_relay_gp.message (body jsonb);
INSERT INTO kafka_relay_gp.message SELECT jsonb_build_object('dropped_tables', ARRAY['orders'::regclass::bigint]);
DROP SCHEMA kafka_relay_gp CASCADE;
ALTER TABLE notes ADD id serial PRIMARY KEY;
SQL
catch_up($relay);
is(query($relay, q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.relay_tables)),
	'cards cards_a notes orders users', 'unwanted tables get no copies, and cannot speak to the relay');
query($source, q(ALTER TABLE sessions DETACH PARTITION older; INSERT INTO older VALUES (2, 'secret')));
catch_up($relay);
is(query($relay, q(SELECT count(*) FROM kafka.pipeline_tables WHERE "table"::text = 'older')), 0,
	'a detached partition of an excluded table stays out');
query($source, 'DROP TABLE older');

# New tables
query($source, $_) foreach 'CREATE TABLE items (id int PRIMARY KEY, n int)', 'INSERT INTO items VALUES (1, 1)',
  'UPDATE items SET n = 2', 'CREATE TABLE idle (id int PRIMARY KEY)';
is(list_rows('items'), 'c {id:1,n:1} u {id:1,n:2}', 'a new table needs no snapshot');
query($source, 'INSERT INTO idle VALUES (1)');
is(list_rows('idle'), 'c {id:1}', '... also if the survey sees it before its first row');
run_unseen('CREATE TABLE brief (id int PRIMARY KEY)', 'INSERT INTO brief VALUES (1)', 'DROP TABLE brief',
	'CREATE TABLE cards_b PARTITION OF cards FOR VALUES FROM (10) TO (20)', q(INSERT INTO cards VALUES (10, 'secret')),
	'BEGIN; CREATE TABLE other.moved (id int PRIMARY KEY); INSERT INTO other.moved VALUES (1);
	ALTER TABLE other.moved SET SCHEMA public; COMMIT');
is(list_rows('brief'), 'c {id:1}', 'a table that is dropped before the relay looks is sent');
is(list_rows('cards'), 'c {id:10}', 'a new partition is sent with its root');
is(list_rows('moved'), 'r {id:1}', 'a table that has had an unwanted name joins with its snapshot');
query($source, 'ALTER TABLE moved SET SCHEMA other; INSERT INTO other.moved VALUES (2)');
catch_up($relay);
is(scalar(grep { / c / } list_changes('gp.other.moved')), 1, 'a renamed table stays wanted');
query($relay, q(CALL kafka.alter_relay('gp', include => 'public\..+')));
catch_up($relay);
is(query($relay, q(SELECT to_regclass('other.moved'))), '', '... until the patterns change');

# The stream doesn't show an ATTACH.
query($source, 'CREATE TABLE spare (id int PRIMARY KEY, number text)');
catch_up($relay);
run_unseen('ALTER TABLE cards ATTACH PARTITION spare FOR VALUES FROM (20) TO (30)',
	q(INSERT INTO cards VALUES (20, 'secret')));
like(list_rows('cards'), qr/ c \{id:20\}/, 'the first row after an ATTACH goes to the root, with its masks');
run_unseen('CREATE TABLE cards_c PARTITION OF cards FOR VALUES FROM (30) TO (40)',
	q(INSERT INTO cards VALUES (30, 'secret')), 'DROP TABLE cards_c', q(INSERT INTO cards VALUES (1, 'secret')));
like(list_rows('cards'), qr/ c \{id:1\}/, 'a partition that is dropped unseen does not stop the relay');
ok(logged($relay, qr/left out the changes of public.cards_c, which may have been a partition of/), '... but warns');
run_unseen('ALTER TABLE items SET UNLOGGED', 'INSERT INTO items VALUES (2, 2)', 'ALTER TABLE items SET LOGGED');
wait_until { list_rows('items') =~ /id:2/ } 'the row that was written while its table was unlogged';
pass('a table that was unlogged for a while is repaired');
query($relay, "CALL kafka.$_('gp')") foreach qw(drop_pipeline drop_relay);
is(list_leftovers($source), '', 'drop_relay drops the slot');
is(query($source, 'SELECT count(*) FROM pg_publication'), 2, '... and leaves the publications');

# Publications that name their tables
query($source, <<'SQL');
DROP PUBLICATION cdc;
CREATE SCHEMA listed;
SET search_path = listed;
CREATE TABLE a (id int PRIMARY KEY, n int);
CREATE TABLE b (LIKE a INCLUDING ALL);
CREATE TABLE c (LIKE a INCLUDING ALL);
CREATE TABLE keyless (n int);
INSERT INTO a VALUES (1, 1); INSERT INTO b TABLE a; INSERT INTO c TABLE a; INSERT INTO keyless VALUES (1);
CREATE PUBLICATION cdc FOR TABLE a;
CREATE PUBLICATION "in's" FOR TABLE c WITH (publish = 'insert');
CREATE TABLE narrow (LIKE a INCLUDING ALL);
REVOKE pg_read_all_data FROM reader;
GRANT USAGE ON SCHEMA listed TO reader;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader;
SQL
query($source, 'ALTER PUBLICATION cdc ADD TABLE listed.narrow (id)') if $source->pg_version >= 15;
my $messages = try_sql($relay, create_call(q({"publication": ["cdc", "in''s"]}), q(, include => 'listed\..*')));
like($messages, qr/table listed.b is not copied, because the source does not publish it/, 'a missing table is named');
like($messages, qr/does not publish its updates and deletes/, 'so is one whose changes the publications lack');
like($messages, qr/first give each pipeline's options "columns" and "where" what the publication hides/,
	'the hint for a column list says what it would reveal') if $source->pg_version >= 15;
my @grants = sort $messages =~ /WARNING:  role reader may not read table \S+\nHINT:  At the source, run (.*)\.$/mg;
is(join('; ', @grants), 'GRANT SELECT ON listed.a TO reader; GRANT SELECT ON listed.c TO reader',
	'each published table that the role cannot read is named');
query($source, $_) foreach @grants, 'DROP TABLE listed.narrow';
wait_until { query($relay, q(SELECT to_regclass('listed.narrow'))) eq '' } 'the survey';
create_pipeline($relay, 'gp', options => { include => '.*', topic_partitions => 1 });
is(list_warnings(), 'listed.b=not_sent listed.c=not_sent listed.keyless=not_sent', 'both have warnings');

sub list_listed { catch_up($relay); return join ' ', map { (split)[1] // () } list_changes("gp.listed.$_[0]"); }

follow_warning('listed.b');
wait_until { list_listed('b') } 'the snapshot';
query($source, 'UPDATE listed.b SET n = 2');
is(list_listed('b'), 'r u', 'after the hint the table joins with its snapshot');
is(list_warnings(), 'listed.c=not_sent listed.keyless=not_sent', '... and has no warning');
stop_applying($relay, $source);
follow_warning('listed.c');
query($source, 'UPDATE listed.c SET n = 2');
query($relay, 'ALTER SUBSCRIPTION kafka_relay_gp ENABLE');
like(list_listed('c'), qr/^r u/, 'the first UPDATE of a newly published table is sent');
query($source, query($relay, q(SELECT hint FROM kafka.relay_tables WHERE "table" = 'listed.keyless'::regclass))
	  =~ s/^At the source, run |\.$//gr . '; UPDATE listed.keyless SET n = 2');
pass('the hint for a table without a key keeps its UPDATEs working');

run_unseen('ALTER PUBLICATION cdc DROP TABLE listed.a', 'UPDATE listed.a SET n = 7',
	'ALTER PUBLICATION cdc ADD TABLE listed.a');
wait_until { catch_up($relay); grep { /"n":7/ } list_changes('gp.listed.a') } 'the repair';
pass('a table that has left its publication for a while is repaired');

query($source, 'ALTER PUBLICATION cdc SET (publish_via_partition_root = true)');
my $hint = relay_becomes($relay, qr/^failed\|publication "cdc" has publish_via/, 'an unfit publication shows');
query($source, $hint =~ /run (ALTER .*) at the source/);
relay_becomes($relay, qr/^running\|/, '... and its hint works');

like(try_sql($relay, q(CALL kafka.alter_relay('gp', options => '{"publication": null}'))), qr/cannot be changed/,
	'the option cannot be removed');
query($source, 'CREATE TABLE listed.d (id int PRIMARY KEY); CREATE PUBLICATION more FOR TABLE listed.d');
my $alter = q(CALL kafka.alter_relay('gp', options => '{"publication": ["cdc", "more"]}'));
like(try_sql($relay, $alter), qr/"more" is younger than changes/, 'a publication must be older than the stream');
wait_until { query($source, 'SELECT pg_current_xact_id(); CHECKPOINT'); !try_sql($relay, $alter) } 'the older slot';
catch_up($relay);
query($source, 'INSERT INTO listed.d VALUES (1)');
like(list_listed('d'), qr/^[cr]$/, 'a further publication brings its tables');

done_testing();
