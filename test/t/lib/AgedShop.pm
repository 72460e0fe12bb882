# An application whose database is years old, for managed/relay_year.pl. Each table has got a column with a default and
# has lost one, so its older rows have values that only the catalog stores.
#
#   orders     uuid keys and TOASTed values
#   documents  TOASTed values
#   payments   no TOAST table
#   visits     a partition for each day, by the real pg_partman
#   customers  the table that the relay stores
#   returns, refunds   like orders and payments, for the differences that a test plants
#   outbox     an event for each transaction
#
# A trigger notes each change in audit.journal, as the record must have it. The lock on a row puts the notes of its key
# in order.
package AgedShop;

use strict;
use warnings;

use Exporter qw(import);
use IPC::Run ();
use JSON::XS qw(decode_json);
use PostgreSQL::Test::Utils qw(append_to_file);
use TransactionalKafka;

our @EXPORT_OK = qw(@TABLES $PLACEHOLDER create_shop start_writers await_writes stop_writers take_journal fetch_rows);

our @TABLES      = qw(customers documents orders payments refunds returns visits);
our $PLACEHOLDER = '__debezium_unavailable_value';

my $writers;

my $tables = <<'SQL';
CREATE TABLE customers (id int PRIMARY KEY, amount int NOT NULL, legacy int);
CREATE TABLE documents (id int PRIMARY KEY, amount int NOT NULL, legacy int, body text);
CREATE TABLE orders (id uuid PRIMARY KEY, amount int NOT NULL, legacy int, body text);
CREATE TABLE payments (id int PRIMARY KEY, amount int NOT NULL, legacy int);
CREATE TABLE refunds (id int PRIMARY KEY, amount int NOT NULL, legacy int);
CREATE TABLE returns (id uuid PRIMARY KEY, amount int NOT NULL, legacy int, body text);
CREATE TABLE visits (id int, amount int NOT NULL, legacy int, day date, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text);
ALTER TABLE documents ALTER body SET STORAGE EXTERNAL;
ALTER TABLE orders ALTER body SET STORAGE EXTERNAL;
CREATE FUNCTION audit.uuid(n int) RETURNS uuid RETURN md5(n::text)::uuid;
CREATE FUNCTION audit.body(n int) RETURNS text RETURN repeat(md5(n::text), CASE n % 5 WHEN 0 THEN 80 ELSE 1 END);
SQL

my $journal = <<"SQL";
CREATE TABLE audit.journal (n bigserial PRIMARY KEY, name text, key text, op text, "row" jsonb, keeps_value boolean);
CREATE FUNCTION audit.note() RETURNS trigger LANGUAGE plpgsql AS \$\$
DECLARE
	before jsonb := to_jsonb(OLD);
	after jsonb := to_jsonb(NEW);
BEGIN
	INSERT INTO audit.journal VALUES (DEFAULT, TG_ARGV[0], coalesce(after ->> 'aggregateid', after ->> 'id',
		before ->> 'id'), CASE TG_OP WHEN 'INSERT' THEN 'c' WHEN 'UPDATE' THEN 'u' ELSE 'd' END,
		coalesce(after -> 'payload', after), after -> 'body' = before -> 'body' AND length(after ->> 'body') > 2000);
	RETURN NULL;
END \$\$;
CREATE TRIGGER note AFTER INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION audit.note('outbox');
SQL

# All transactions take the tables in the same order, so there is no deadlock. The lock on a customer also orders that
# customer's events. Three quarters of the old rows, and the negative ids, are left alone.
my $work = <<'SQL';
CREATE FUNCTION audit.work(old int, dice int) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	fresh int := nextval('audit.ids');
BEGIN
	UPDATE customers SET amount = amount + 1 WHERE id = old % 50 + 1;
	UPDATE documents SET amount = amount + 1 WHERE id = old;
	INSERT INTO documents (id, amount, body) SELECT fresh, dice, audit.body(fresh) WHERE dice = 1;
	UPDATE orders SET amount = amount + 1 WHERE id = audit.uuid(old);
	DELETE FROM orders WHERE id = audit.uuid(old) AND dice = 2;
	INSERT INTO orders (id, amount, body) VALUES (gen_random_uuid(), dice, audit.body(fresh));
	UPDATE payments SET amount = amount + 1 WHERE id = old;
	DELETE FROM payments WHERE id = old AND dice = 3;
	INSERT INTO payments (id, amount) VALUES (fresh, dice);
	UPDATE visits SET amount = amount + 1 WHERE id = old;
	INSERT INTO visits (id, amount, day) VALUES (fresh, dice, current_date);
	INSERT INTO outbox VALUES (audit.uuid(fresh), 'year', old % 50 + 1, 'Ordered', 'order ' || fresh);
	DELETE FROM outbox WHERE id = audit.uuid(fresh) AND dice > 2;
END $$;
SQL

# The tables get so many rows, and visits has partitions for so many past days.
sub create_shop
{
	my ($source, $rows, $days) = @_;
	my $series = "FROM generate_series(1, $rows) n";

	query($source, <<'SQL');
CREATE ROLE app LOGIN;
ALTER DATABASE postgres OWNER TO app;
CREATE SCHEMA audit AUTHORIZATION app;
CREATE SCHEMA partman AUTHORIZATION app;
CREATE EXTENSION pg_partman SCHEMA partman;
CREATE EXTENSION pg_repack;
GRANT ALL ON ALL TABLES IN SCHEMA partman TO app;
SQL

	# Version 5 of pg_partman has dropped the type "native".
	my $is_old = query($source, q(SELECT extversion FROM pg_extension WHERE extname = 'pg_partman')) =~ /^4/;
	my $daily  = $is_old ? q(p_type => 'native', p_interval => 'daily') : q(p_interval => '1 day');
	my $aging  = join "\n", map { <<"SQL" } @TABLES;
ALTER TABLE $_ DROP legacy, ADD rank int NOT NULL DEFAULT 1;
CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON $_ FOR EACH ROW EXECUTE FUNCTION audit.note('$_');
SQL

	$source->safe_psql('postgres', <<"SQL");
SET ROLE app;
$tables
SELECT partman.create_parent('public.visits', 'day', $daily, p_premake => 1,
	p_start_partition => (current_date - $days)::text);
INSERT INTO customers SELECT n, 0, 0 $series;
INSERT INTO documents SELECT n, 0, 0, audit.body(n) $series;
INSERT INTO orders SELECT audit.uuid(n), 0, 0, audit.body(n) $series;
INSERT INTO payments SELECT n, 0, 0 $series;
INSERT INTO refunds SELECT n, 0, 0 $series LIMIT 100;
INSERT INTO returns SELECT audit.uuid(n), 0, 0, 'broken' $series LIMIT 100;
INSERT INTO visits SELECT n, 0, 0, current_date - n % $days - 1 $series;
CREATE SEQUENCE audit.ids START @{[ $rows + 1 ]};
$journal $aging $work
ANALYZE @{[ join ', ', @TABLES ]};
SQL
	return;
}

sub start_writers
{
	my ($source, $rows) = @_;
	my $script = PostgreSQL::Test::Utils::tempdir() . '/writer.sql';

	append_to_file($script, <<"SQL");
\\set old random(1, $rows / 4)
\\set dice random(1, 10)
BEGIN;
SELECT audit.work(:old, :dice);
\\if :dice = 4
ROLLBACK;
\\else
COMMIT;
\\endif
SQL
	$writers = IPC::Run::start(
		[ qw(pgbench -n -U app -c 2 -T 7200 -R), by_tier(4, 20), '-f', $script, $source->connstr('postgres') ],
		'<', \undef);
	await_writes($source);
	return;
}

# Returns when the writers have committed three more transactions.
sub await_writes
{
	my ($source) = @_;
	my $sql      = q(SELECT count(*) FROM audit.journal WHERE name = 'outbox');
	my $wanted   = query($source, $sql) + 3;

	wait_until { query($source, $sql) >= $wanted } 'more writes';
	return;
}

# Dies if a writer has ended by itself, as after an error.
sub stop_writers
{
	my ($source) = @_;
	my $sql      = q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench');

	query($source, $sql) == 2 or die "a writer has failed\n";
	$writers->kill_kill;
	undef $writers;
	wait_until { !query($source, $sql) } 'the end of the writers';
	return;
}

# Returns the changes since the last call: { "table key" => [[op, row, keeps_value], ...] }. The last is true
# for an UPDATE that has left a TOASTed body unchanged.
sub take_journal
{
	my ($source) = @_;
	my %changes;

	foreach my $line (split /\n/, query($source, q(WITH taken AS (DELETE FROM audit.journal RETURNING *)
		SELECT json_build_array(name || ' ' || key, op, "row", keeps_value) FROM taken ORDER BY n)))
	{
		my ($key, @change) = @{ decode_json($line) };

		push @{ $changes{$key} }, \@change;
	}
	return \%changes;
}

# Returns { id => row } for those of these ids that the table has.
sub fetch_rows
{
	my ($source, $table, @ids) = @_;
	my $list = join ',', @ids;

	return decode_json(
		query($source, "SELECT coalesce(jsonb_object_agg(id, t), '{}') FROM $table t WHERE id = ANY ('{$list}')"));
}

END
{
	local $? = 0;
	$writers->kill_kill if $writers;
}

1;
