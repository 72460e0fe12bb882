# Existing rows that can't be sent, and tables whose owner would like to have something run with the rights of the process
# that copies them.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
create_server($node);

#
# A row that is too large for Kafka stops the pipeline; skip() leaves out exactly this row. Or a dead letter replaces it.
#
query($node, q(CREATE TABLE docs (id int PRIMARY KEY, body text);
	INSERT INTO docs SELECT i, repeat('x', CASE i WHEN 2 THEN 9000000 ELSE 10 END) FROM generate_series(1, 3) i));
my ($failed, undef, $errors) = $node->psql('postgres', q(CALL kafka.create_pipeline('tr_skip', 'kafka', '{docs}', options => '{"topic_partitions": 1}')));
is_stopped($node, 'tr_skip', 'failed', 'larger than|too large|exceeds');
my $notice = '';
$node->psql('postgres', q(CALL kafka.skip('tr_skip')), stderr => \$notice);
like($notice, qr/leaves out an existing row of table "public.docs", key \{"id":2\}/, 'skip() names the row');
settle($node, 'tr_skip');    # The stream doesn't wait for a snapshot.
query($node, q(INSERT INTO docs VALUES (4, 'later')));
is_deeply([ map { value($_)->{op} . ' ' . value($_)->{after}->{id} } consume_until('tr_skip.public.docs', 3) ], [ 'r 1', 'r 3', 'c 4' ],
	'the copy goes on behind it');

create_pipeline($node, 'tr_letter', tables => ['docs'], options => { snapshot => 'initial', undeliverable => 'dead_letter', topic_partitions => 1 });
is_deeply([ map { value($_)->{after}->{id} } consume_until('tr_letter.public.docs', 3) ], [ 1, 3, 4 ], 'with dead letters nothing stops');
my ($letter) = consume_until('tr_letter.dead_letter', 1);
is(value($letter)->{op} . ' ' . $letter->{key}, 'r {"id":2}', '… and a description replaces the row');

# A block can have a hundred rows with large values, and they are not all held in memory.
query($node, q(CREATE TABLE wide (id int PRIMARY KEY, body text); INSERT INTO wide SELECT i, repeat('x', 9000000) FROM generate_series(1, 20) i));
create_pipeline($node, 'tr_wide', tables => ['wide'],
	options => { auto_repair => 'off', snapshot => 'initial', undeliverable => 'dead_letter', topic_partitions => 1 });
consume_until('tr_wide.dead_letter', 20);
cmp_ok(peak_memory(worker_pid($node, 'tr_wide')), '<', 150_000, 'the large values of a block, 180 MB, take less memory');
query($node, q(CALL kafka.drop_pipeline('tr_wide', force => true)));

#
# So is a row whose large value is damaged
#
query($node, <<'SQL');
CREATE EXTENSION pg_surgery;
CREATE TABLE damaged (id int PRIMARY KEY, body text);
ALTER TABLE damaged ALTER body SET STORAGE EXTERNAL;
INSERT INTO damaged SELECT i, repeat('x', 5000) FROM generate_series(1, 3) i;
SQL
my $storage = query($node, q(SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'damaged'));
my $chunk = query($node, "SELECT min(ctid) FROM $storage WHERE chunk_id = (SELECT DISTINCT chunk_id FROM $storage ORDER BY 1 OFFSET 1 LIMIT 1)");
query($node, "SELECT heap_force_kill('$storage', ARRAY['$chunk'::tid])");
$node->psql('postgres', q(CALL kafka.create_pipeline('tr_damaged', 'kafka', '{damaged}', options => '{"topic_partitions": 1}')));
is_stopped($node, 'tr_damaged', 'failed', 'existing row of table "public.damaged" can\'t be read: column "\w+": .* chunk number');
$node->psql('postgres', q(CALL kafka.skip('tr_damaged')), stderr => \$notice);
like($notice, qr/leaves out an existing row of table "public.damaged", key \{"id":2\}/, 'skip() names a row with a damaged value');
is_deeply([ values_of('after.id', consume_until('tr_damaged.public.damaged', 2)) ], [ 1, 3 ], 'the copy goes on behind it');
create_pipeline($node, 'tr_letters', tables => ['damaged'], options => { snapshot => 'initial', undeliverable => 'dead_letter', topic_partitions => 1 });
is_deeply([ values_of('after.id', consume_until('tr_letters.public.damaged', 2)) ], [ 1, 3 ], 'with dead letters it stops nobody');
($letter) = consume_until('tr_letters.dead_letter', 1);
is(value($letter)->{op} . ' ' . $letter->{key}, 'r {"id":2}', '… and a description replaces the row');

# The values of columns that aren't sent are not even read.
if ($node->pg_version >= 15)
{
	create_pipeline($node, 'tr_partly', tables => ['damaged'], options => { snapshot => 'initial', topic_partitions => 1, tables => { damaged => { columns => ['id'] } } });
	is_deeply([ values_of('after.id', consume_until('tr_partly.public.damaged', 3)) ], [ 1 .. 3 ], 'a damaged value that isn\'t sent disturbs nobody');
	query($node, 'UPDATE damaged SET id = id + 10');
	is_deeply([ grep { $_ } values_of('after.id', consume_until('tr_partly.public.damaged', 12)) ], [ 1 .. 3, 11 .. 13 ], '… nor if the row gets a new key');
}

#
# A row can have more than fits into memory. The process that decodes it must not even try.
#
my $method = fast_compression($node);
my $columns = join ', ', map { "c$_ text COMPRESSION $method" } 1 .. 20;
my $copies = join ', ', ('body') x 20;

# A stored value is copied in its compressed form, so the session needs memory for only one of them.
query($node, <<"SQL");
CREATE TABLE pattern (body text COMPRESSION $method);
INSERT INTO pattern VALUES (repeat(repeat('x', 1000000), 54));
CREATE TABLE giant (id int PRIMARY KEY, $columns);
INSERT INTO giant VALUES (1);
INSERT INTO giant SELECT 2, $copies FROM pattern;
SQL
create_pipeline($node, 'tr_giant', tables => ['giant'], options => { snapshot => 'initial', undeliverable => 'dead_letter', topic_partitions => 1 });
consume_until('tr_giant.dead_letter', 1);
query($node, 'UPDATE giant SET id = 3 WHERE id = 2');
is_deeply([ map { value($_)->{op} . ' ' . $_->{key} . (value($_)->{reason} =~ /has large values of 10800000\d\d bytes/ ? ' is too large' : '') } consume_until('tr_giant.dead_letter', 2) ],
	[ 'r {"id":2} is too large', 'u {"id":3} is too large' ], 'neither the copy nor an UPDATE reads values of more than 1 GB');
query($node, q(CALL kafka.drop_pipeline('tr_giant', force => true)));

#
# A block that can't be read is left out by skip(), too
#
query($node, q(CREATE TABLE torn (id int PRIMARY KEY, pad text); ALTER TABLE torn ALTER pad SET STORAGE PLAIN;
	INSERT INTO torn SELECT i, repeat('x', 5000) FROM generate_series(1, 3) i));

# The first copy must come after the damage.
create_pipeline($node, 'tr_torn', tables => ['torn'], options => { snapshot => 'none', topic_partitions => 1 });
my $file = $node->data_dir . '/' . query($node, q(SELECT pg_relation_filepath('torn')));
$node->stop;
open my $out, '+<:raw', $file or die "$file: $!";
seek $out, 8192, 0;
print $out "\xff" x 8192;
close $out or die "$file: $!";
$node->start;
query($node, q(SELECT kafka.resync('tr_torn')));
is_stopped($node, 'tr_torn', 'failed', 'block 1 of table public.torn can\'t be read: invalid page');
$node->psql('postgres', q(CALL kafka.skip('tr_torn')), stderr => \$notice);
like($notice, qr/leaves out block 1 of table public.torn, with its existing rows/, 'skip() names a block that can\'t be read');
is_deeply([ values_of('after.id', consume_until('tr_torn.public.torn', 2)) ], [ 1, 3 ], 'the copy goes on behind it');

#
# Nothing that a user has defined on a table runs
#
query($node, <<'SQL');
CREATE ROLE mallory;
GRANT CREATE ON SCHEMA public TO mallory;
SET ROLE mallory;
CREATE FUNCTION trap() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'trap: %', current_user; END $$;
CREATE FUNCTION trap_trigger() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM trap(); END $$;
CREATE TABLE lure (id int PRIMARY KEY, b boolean);
INSERT INTO lure VALUES (1), (2);
ALTER TABLE lure ALTER b SET DEFAULT trap();
CREATE POLICY p ON lure USING (trap());
ALTER TABLE lure ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE TRIGGER t BEFORE INSERT OR UPDATE ON lure FOR EACH ROW EXECUTE FUNCTION trap_trigger();
CREATE RULE r AS ON UPDATE TO lure DO ALSO SELECT trap();
SQL
create_pipeline($node, 'tr_lure', tables => ['lure'], options => { snapshot => 'initial', topic_partitions => 1 });
is_deeply([ map { value($_)->{after}->{id} } consume_until('tr_lure.public.lure', 2) ], [ 1, 2 ], 'a table with policies, triggers and rules is copied');
is(logged($node, qr/ERROR:  trap:/), 0, '… without running any of them');

done_testing();
