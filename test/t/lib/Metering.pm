# An application that reads meters and writes invoices, and a consumer that checks its topics without the extension.
#
# A trigger notes each change in audit.journal. A failover takes a note back together with its change, and the lock on a
# row puts the notes of its key in order. So the journal has exactly the changes that consumers must get.
package Metering;

use strict;
use warnings;

use Carp qw(croak);
use Digest::MD5 qw(md5);
use Exporter qw(import);
use IPC::Run ();
use Kcat qw(kcat_read);
use POSIX ();
use PostgreSQL::Test::Utils qw(append_to_file);
use TransactionalKafka;

our @EXPORT_OK = qw(create_application start_writers stop_writers read_journal read_table_topic count_differences);

my $writers;

# Consumers must not get the column "pin".
my $without_pin = q(replace(row_to_json(%s)::text, ',"pin":"secret"', ''));

sub create_application
{
	my ($source, $readings) = @_;
	my $new_row = sprintf $without_pin, 'NEW';

	query($source, <<"SQL");
CREATE ROLE app LOGIN;
ALTER DATABASE postgres OWNER TO app;
SET ROLE app;
CREATE TABLE readings (id serial, meter int NOT NULL, kwh int NOT NULL);
INSERT INTO readings SELECT i, i % 500 + 1, i % 997 FROM generate_series(1, $readings) i;
SELECT setval('readings_id_seq', $readings);
ALTER TABLE readings ADD PRIMARY KEY (id);
CREATE TABLE meters (id int PRIMARY KEY, total int NOT NULL, pin text, street text, model text, contract text);
ALTER TABLE meters REPLICA IDENTITY FULL, ALTER contract SET STORAGE EXTERNAL;
INSERT INTO meters SELECT i, 0, 'secret', 'street ' || i, 'm1', CASE i % 20 WHEN 0 THEN repeat('terms ', 600) END
FROM generate_series(1, 500) i;
CREATE TYPE stage AS ENUM ('open', 'paid');
CREATE TABLE invoices (id serial PRIMARY KEY, meter int REFERENCES meters, cents int, stage stage);
CREATE INDEX ON invoices (meter);
CREATE TABLE outbox (id bigserial PRIMARY KEY, aggregatetype text, aggregateid text, payload text);

CREATE SCHEMA audit;
CREATE TABLE audit.journal (n bigserial PRIMARY KEY, xid xid8, name text, key text, change text);
CREATE FUNCTION audit.note() RETURNS trigger LANGUAGE plpgsql AS \$\$
BEGIN
	IF TG_TABLE_NAME = 'outbox' THEN
		INSERT INTO audit.journal VALUES (DEFAULT, pg_current_xact_id(), 'outbox', NEW.aggregateid, NEW.payload);
	ELSE
		INSERT INTO audit.journal VALUES (DEFAULT, pg_current_xact_id(), TG_TABLE_NAME,
			coalesce(to_json(NEW), to_json(OLD)) ->> 'id',
			CASE TG_OP WHEN 'INSERT' THEN 'c ' WHEN 'UPDATE' THEN 'u ' ELSE 'd ' END || coalesce($new_row, 'null'));
	END IF;
	RETURN NULL;
END \$\$;
CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON readings FOR EACH ROW EXECUTE FUNCTION audit.note();
CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON meters FOR EACH ROW EXECUTE FUNCTION audit.note();
CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON invoices FOR EACH ROW EXECUTE FUNCTION audit.note();
CREATE TRIGGER note AFTER INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION audit.note();
ANALYZE readings;
SQL
	return;
}

# Each transaction first locks its meter, and then changes only rows of that meter. So there is no deadlock.
sub start_writers
{
	my ($source, $readings) = @_;
	my $script = PostgreSQL::Test::Utils::tempdir() . '/writer.sql';

	append_to_file($script, <<"SQL");
\\set old random(1, $readings)
\\set meter :old % 500 + 1
\\set dice random(1, 10)
BEGIN;
UPDATE meters SET total = total + 1 WHERE id = :meter RETURNING total \\gset
INSERT INTO readings (meter, kwh) VALUES (:meter, :total);
UPDATE readings SET kwh = kwh + 1 WHERE id = :old;
DELETE FROM readings WHERE id = :old AND :dice = 1;
SAVEPOINT billing;
DELETE FROM invoices WHERE meter = :meter AND stage = 'paid';
UPDATE invoices SET stage = 'paid' WHERE meter = :meter AND stage = 'open';
INSERT INTO invoices (meter, cents, stage) VALUES (:meter, :total * 30, 'open');
\\if :dice = 2
ROLLBACK TO billing;
\\endif
INSERT INTO outbox VALUES (DEFAULT, 'metering', :meter, 'reading ' || :total) RETURNING id AS event \\gset
DELETE FROM outbox WHERE id = :event AND :dice > 3;
\\if :dice = 3
ROLLBACK;
\\else
COMMIT;
\\endif
SQL
	$writers = IPC::Run::start([ qw(pgbench -n -U app -c 3 -R 40 -T 7200 -f), $script, $source->connstr('postgres') ],
		'<', \undef);
	return;
}

sub stop_writers
{
	$writers->kill_kill if $writers;
	undef $writers;
	return;
}

# Returns { key => [change, ...] } of a table, for the notes that meet a condition.
sub read_journal
{
	my ($source, $table, $condition) = @_;
	my $notes = query($source, "SELECT key, change FROM audit.journal WHERE name = '$table' AND $condition ORDER BY n");
	my %changes;

	foreach my $note (split /\n/, $notes)
	{
		my ($key, $change) = split /\|/, $note, 2;

		push @{ $changes{$key} }, $change;
	}
	return \%changes;
}

# Returns a pipe with a line for each record, because a large topic doesn't fit into memory.
sub open_topic
{
	my ($topic) = @_;

	pipe my $lines, my $into or croak "pipe: $!";
	return $lines if fork // croak "fork: $!";
	close $lines;
	my $is_read = eval { kcat_read(broker(), $topic, format => '%k %s\n', into => $into); 1 };
	syswrite $into, "kcat has failed: $@" unless $is_read;
	return POSIX::_exit(0);
}

# Returns the "changes" as read_journal() does, a hash of each key's last row in the vector "rows", the number of rows
# that snapshots have "read", and how many of those were "repeated".
sub read_table_topic
{
	my ($topic) = @_;
	my $lines = open_topic($topic);
	my ($rows, $was_read, $read, $repeated, %changes) = ('', '', 0, 0);

	while (my $line = <$lines>)
	{
		my ($id, $row) = $line =~ /^\{"id":(\d+)\} (?:$|.*?"after":(null|\{[^}]*\}))/ or croak "$topic: $line";
		my $op = defined $row ? substr $line, index($line, '"op":"') + 6, 1 : 'tombstone';

		vec($rows, $id, 32) = ($row // 'null') eq 'null' ? 0 : 1 | unpack 'N', md5($row);
		if ($op eq 'r')
		{
			$read++;
			$repeated += vec $was_read, $id, 1;
			vec($was_read, $id, 1) = 1;
		}
		elsif (defined $row)
		{
			push @{ $changes{$id} }, "$op $row";
		}
	}
	return { changes => \%changes, rows => $rows, read => $read, repeated => $repeated };
}

# Returns the number of a table's rows, and the number of keys for which the vector has anything else.
sub count_differences
{
	my ($source, $table, $rows) = @_;
	my $copy = sprintf "COPY (SELECT id, $without_pin FROM $table t) TO STDOUT", 't';
	my ($count, $different) = (0, 0);

	open my $lines, '-|', qw(psql -Xc), $copy, $source->connstr('postgres') or croak "psql: $!";
	while (my $line = <$lines>)
	{
		my ($id, $row) = $line =~ /^(\d+)\t(.*)/;

		$count++;
		vec($rows, $id, 32) ^= 1 | unpack 'N', md5($row);
	}
	close $lines or croak "psql has failed to read $table";
	while ($rows =~ /[^\0]/g)
	{
		$different++;
		pos($rows) += -pos($rows) % 4;
	}
	return ($count, $different);
}

END
{
	local $? = 0;
	stop_writers();
}

1;
