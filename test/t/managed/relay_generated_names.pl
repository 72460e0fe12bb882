# A backup table doesn't reveal a generated column of a hidden one, even if the relay's copy lacks that column.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

sub begin_relay
{
	my $relay = new_relay($_[0]);

	create_relay($relay, 'gn', $source, q(options => '{"adopt": true}'));
	query($relay, q(CALL kafka.create_pipeline('gn', 'kafka', options => '{"include": "public[.].*", "envelope": "plain",
		"topic_partitions": 1, "column_rules": [{"pattern": "public[.]staff[.](email|ruled)", "mask": "omit"}]}')));
	catch_up($relay);
	return $relay;
}

sub first_row { return value((consume_until("gn.public.$_[0]", 1))[0]); }

sub back_up
{
	return "CREATE TABLE $_[0] (LIKE staff INCLUDING INDEXES); INSERT INTO $_[0] TABLE staff";
}

query($source, <<'SQL');
CREATE TABLE staff (id int PRIMARY KEY, email text, twice int GENERATED ALWAYS AS (2 * id) STORED,
	ruled int GENERATED ALWAYS AS (id ^ 3) STORED);
INSERT INTO staff VALUES (1, 'private');
SQL
my $relay = begin_relay('old');

query($source, q(ALTER TABLE staff ADD login text GENERATED ALWAYS AS (email || 'x') STORED));
query($source, 'CREATE TABLE later AS TABLE staff; ALTER TABLE later ADD PRIMARY KEY (id)');
query($source, q(BEGIN; ALTER TABLE staff ADD loud text GENERATED ALWAYS AS (initcap(email)) STORED;)
	  . back_up('at_once') . '; COMMIT');
query($source, <<'SQL');
CREATE SCHEMA archive;
CREATE TABLE archive.interns (PRIMARY KEY (id), alias text GENERATED ALWAYS AS (initcap(email)) STORED)
	INHERITS (staff);
INSERT INTO archive.interns VALUES (2, 'private');
CREATE TABLE of_child AS TABLE archive.interns; ALTER TABLE of_child ADD PRIMARY KEY (id);
SQL
query($source, q(CREATE TABLE imported (id int PRIMARY KEY, "Email" text); INSERT INTO imported VALUES (1, 'private')));
catch_up($relay);
is_deeply(first_row('later'), { id => 1, twice => 2 }, 'a backup lacks the generated columns that are hidden');
is_deeply(first_row('at_once'), { id => 1, twice => 2 }, '... also in the transaction that adds one');
is_deeply(first_row('of_child'), { id => 2, twice => 4 }, '... and those that only a child has');
is_deeply(first_row('imported'), { id => 1 }, 'a hidden name ignores the case of its letters');

wait_until { query($source, q(SELECT bool_or(body -> 'note' @> '{"is": "table", "name": "public.imported"}')
	AND NOT bool_or(body -> 'note' ? 'unfinished') FROM kafka_relay_gn.message WHERE NOT body ? 'until')) eq 't' }
'the notes';
lose_relay($relay, $source);
query($source, 'CREATE TABLE meanwhile (id int PRIMARY KEY, "EMAIL" text, login text); '
	  . q(INSERT INTO meanwhile VALUES (1, 'private', 'private')));
begin_relay('new');
is_deeply(first_row('meanwhile'), { id => 1 }, 'a successor hides both kinds in a table that has come meanwhile');

done_testing();
