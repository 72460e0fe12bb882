# A relay with an ordinary login runs no code of a table's owner, unless the user allows that. relay_rights.pl has the
# same for the administrator's login.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;
use Verify qw(verify);

my $source = new_source('source', "log_statement = all\n");
my $relay  = new_relay('relay');

sub count_runs { return logged($source, qr/LOG:  code runs as reader/); }
sub list_stored { return query($relay, q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text)
	FROM kafka.relay_table WHERE keeps_rows OR is_switching)); }

sub count_records
{
	my ($table) = @_;

	catch_up($relay);
	return scalar consume("oc.public.$table");
}

query($_, 'CREATE EXTENSION citext') foreach $source, $relay;
query($source, <<'SQL');
CREATE ROLE admin SUPERUSER LOGIN;
CREATE ROLE reader LOGIN REPLICATION;
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC;
SET ROLE app;
CREATE FUNCTION tell() RETURNS int LANGUAGE plpgsql IMMUTABLE
	AS $$BEGIN RAISE LOG 'code runs as %', current_user; RETURN 1; END$$;
CREATE TYPE state AS ENUM ('open', 'done');
CREATE TABLE plain (id int PRIMARY KEY CHECK (id >= tell()), email citext, state state, body text);
ALTER TABLE plain ALTER body SET STORAGE EXTERNAL;
INSERT INTO plain SELECT g, g, 'open', repeat('x', 3000) FROM generate_series(1, 3) g;
CREATE INDEX ON plain (lower(email), citext_hash(email)) WHERE state = 'open' AND email <> '';
CREATE TABLE indexed (LIKE plain INCLUDING ALL);
CREATE TABLE measured (LIKE plain INCLUDING ALL);
CREATE TABLE later (LIKE plain INCLUDING ALL);
CREATE INDEX ON indexed (id) WHERE id > tell();
CREATE STATISTICS sums ON (id + tell()) FROM measured;
INSERT INTO indexed TABLE plain;
INSERT INTO measured TABLE plain;
INSERT INTO later TABLE plain;
CREATE TABLE loud (id int PRIMARY KEY, shout text GENERATED ALWAYS AS (word || '!') STORED, word text);
INSERT INTO loud (id, word) VALUES (1, E'a\tb\nc\r\\.'), (2, NULL), (3, repeat('x', 200000));
CREATE INDEX ON loud ((id + tell()));

CREATE TYPE grade AS ENUM ('a', 'b', 'c');
CREATE TABLE graded (id grade PRIMARY KEY);
INSERT INTO graded VALUES ('a'), ('b'), ('c');
CREATE FUNCTION to_grade(text) RETURNS grade LANGUAGE sql IMMUTABLE RETURN ('{a}'::grade[])[tell()];
CREATE CAST (text AS grade) WITH FUNCTION to_grade;
SQL
prepare_source($relay, $source, "'oc', 'reader'");
query($relay, "CALL kafka.create_relay('oc', " . quote(address_of($source) . ' user=reader') . ')');
create_pipeline($relay, 'oc', options => { include => 'public\..*', topic_partitions => 1, auto_repair => 'off' });
is(count_records($_), 3, "table $_ gets its snapshot") foreach qw(plain later indexed measured graded loud);
is(list_stored(), 'graded indexed loud measured', "only the tables with code of their owner are stored");
my $loud = q(SELECT md5(string_agg((id, shout, word)::text, '' ORDER BY id)) FROM loud);
is(query($relay, $loud), query($source, $loud), 'the relay computes the generated column that a plain COPY lacks');
query($source, 'CLUSTER loud USING loud_pkey; ALTER TABLE loud ADD size int GENERATED ALWAYS AS (length(word)) STORED');
catch_up($relay);
is(query($relay, 'SELECT sum(size) FROM loud'), 200008, 'a comparison finds that the copy lacks a new generated column');
query($relay, q(SELECT kafka.resync('oc', 'loud')));
is(logged($source, qr/COPY public\.(plain|later)/), 0,
	'built-in functions and those of extensions leave a table its ranges');

# The tap keeps its plan from the first UPDATE, and the new index comes without a description.
query($source, q(UPDATE later SET email = 'a' WHERE id = 1));
is(count_records('later'), 4, 'an UPDATE gets its large value at the source');
query($source, q(SET ROLE app; CREATE INDEX ON later ((id + tell())); UPDATE later SET email = 'b' WHERE id = 2));
query($relay, q(SELECT kafka.resync('oc', 'later')));
wait_until { list_stored() =~ /later/ } 'the stored table';
catch_up($relay);
is(verify($relay, 'oc', 'later'), 'equal: 3 matching',
	'a table that loses its ranges keeps its snapshot and its values');
is(query($relay, 'SELECT count(*) FROM kafka.warnings'), 0, 'that table needs no warning');

is(query($relay, <<'SQL') =~ s/.*\n//sr, 't', 'such a table stays stored whatever its size is');
BEGIN;
UPDATE kafka.relay_table SET source_bytes = 1e12, doubt = 'a test says so' WHERE "table" = 'indexed'::regclass;
SELECT kafka.relay_choose_stored(NULL);
SELECT is_stored FROM kafka.relay_table WHERE "table" = 'indexed'::regclass;
ROLLBACK;
SQL
is(count_runs(), 0, "no code of the owner has run as the relay's role");

like(try_sql($relay, q(CALL kafka.alter_relay('oc', options => '{"trust_table_owners": "yes"}'))), qr/invalid value/,
	'the option takes only a boolean');
query($relay, q(CALL kafka.alter_relay('oc', options => '{"trust_table_owners": true}')));
wait_until { list_stored() eq '' } 'the emptied copies';
query($relay, q(SELECT kafka.resync('oc', 'indexed')));
is(count_records('indexed'), 6, 'with trust_table_owners such a table is read by ranges');
cmp_ok(count_runs(), '>', 0, "the owner's code then runs as the relay's role");

done_testing();
