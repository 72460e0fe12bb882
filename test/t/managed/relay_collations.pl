# No row is deleted or left out because the source's index is unsound, or because a read has reached another server.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;
use Verify qw(plant repair verify);

my $source = new_source('source');
plan skip_all => 'the source lacks ICU, or is older than version 15'
  unless query($source, q(SELECT 1 FROM pg_collation WHERE collname = 'en-x-icu'
	AND current_setting('server_version_num')::integer >= 150000));
my $relay = new_relay('relay');
my $rows  = 700;
my ($locale) = query($source, q(SELECT attname FROM pg_attribute
	WHERE attrelid = 'pg_collation'::regclass AND attname ~ '^coll(icu)?locale$'));

# The relay reaches its source by a link, which stands for a host name.
my $folder = PostgreSQL::Test::Utils::tempdir_short();

sub lead_to
{
	my ($node) = @_;

	unlink "$folder/.s.PGSQL.5432";
	symlink $node->host . '/.s.PGSQL.' . $node->port, "$folder/.s.PGSQL.5432" or die "symlink: $!";
	return;
}

sub at_source { return query($source, $_[0], database => 'shop') }
sub try_repair { return try_sql($relay, "CALL kafka.repair('co', '$_[0]', delete_stale => true)") }
sub count_deletes { return scalar grep { !defined $_->{payload} } consume("co.public.$_[0]") }

sub count_keys
{
	my %keys = map { $_->{key} => 1 } consume($_[0]);
	return scalar keys %keys;
}

# The two locales sort hyphens differently, as glibc does before and after 2.28. A session keeps the old order.
sub update_library
{
	my ($name, $version) = @_;

	at_source("UPDATE pg_collation SET $locale = '$name', collversion = $version WHERE collname = 'os'");
	$source->restart;
	catch_up($relay);
	return;
}

sub await_refusal
{
	my ($table) = @_;

	return wait_until { query($relay, qq(SELECT reason, hint FROM kafka.relay_tables
		WHERE "table" = '$table'::regclass AND state = 'not_copied')) } "the refusal of $table";
}

sub follow_hint
{
	my ($hint) = @_;

	at_source($_) foreach $hint =~ /((?:REINDEX (?:TABLE|DATABASE)|ALTER) .*?)(?:, and then|\.?$)/g;
	wait_until { !query($relay, q(SELECT 1 FROM kafka.relay_tables WHERE state <> 'streaming')) } 'all tables to work';
	catch_up($relay);
	return;
}

query($source, q(CREATE DATABASE shop TEMPLATE template0 ENCODING UTF8 LOCALE_PROVIDER icu ICU_LOCALE 'en'));
at_source(<<"SQL");
CREATE COLLATION os (provider = icu, locale = 'en-u-ka-shifted');
CREATE DOMAIN slug AS text COLLATE os;
CREATE TYPE trail AS (slugs slug[]);
CREATE TABLE passing (k text COLLATE os PRIMARY KEY, n int, doc text);
ALTER TABLE passing ALTER doc SET STORAGE EXTERNAL;
INSERT INTO passing SELECT overlay(md5(g::text) PLACING '-' FROM 2 + g % 5), g,
	CASE WHEN g <= 40 THEN repeat(md5(g::text), 80) END FROM generate_series(1, $rows) g;
CREATE TABLE stored (tenant int, "k%s" slug, n int, PRIMARY KEY (tenant, "k%s"));
INSERT INTO stored SELECT n % 2, k, n FROM passing;
CREATE TABLE nested (k trail PRIMARY KEY);
INSERT INTO nested SELECT ROW(ARRAY[k::slug])::trail FROM passing WHERE n < 9;
CREATE TABLE plain (k text NOT NULL, l text NOT NULL);
CREATE UNIQUE INDEX plain_key ON plain (k DESC, l);
ALTER TABLE plain REPLICA IDENTITY USING INDEX plain_key;
INSERT INTO plain SELECT left(k, 1), k FROM passing;
CREATE TABLE bytes (k text COLLATE "C", n int, PRIMARY KEY (k, n));
INSERT INTO bytes SELECT k, n FROM passing;
SQL
lead_to($source);
query($relay, qq(CALL kafka.create_relay('co', 'host=$folder port=5432 dbname=shop',
	options => '{"store": "public.stored"}')));
my %options = (topic_partitions => 1, auto_repair => 'off', toast => 'fetch');
create_pipeline($relay, 'co', options => { include => 'public\..*', %options });
catch_up($relay);

# A collation has another version.
my $steps = qr/REINDEX DATABASE CONCURRENTLY shop, and then ALTER COLLATION public.os REFRESH VERSION\./;
my $hint  = qr/$steps( Then repeat the call\.)?$/m;
my $choose_key = q(SELECT kafka.relay_choose_range_key('{"indexes": [{"columns": [{"number": 1, "not_null": true,
	"has_default_class": true, "collations": [{"oid": 1, "version": "%s"}]}]}]}', NULL, '%s') -> 'key');
my $key     = query($relay, sprintf $choose_key, 1, '[]');
my $old_key = query($relay, "SELECT '$key'::jsonb #- '{0, version}'");
is(query($relay, sprintf $choose_key, 1, $key), $key, 'a cursor goes on while its collation keeps its version');
isnt(query($relay, sprintf $choose_key, 2, $key), $key, 'a cursor ends when its collation has another version');
is(query($relay, sprintf $choose_key, 2, $old_key), $old_key, 'a cursor of 1.6, which has no version, goes on');
update_library('en', q('1'));
like(try_repair($_), qr/no verdict: .*collation public.os has changed.*\nHINT: .*$hint/,
	"$_ has no verdict while a collation of its key has another version") foreach qw(passing nested);
like(try_repair('stored'), qr/no verdict.*\nHINT: (?!.*resync)/, 'a stored table has no verdict then');
is(verify($relay, 'co', 'plain'), "equal: $rows matching", 'a table with another collation has its verdict');
at_source(q(INSERT INTO stored VALUES (0, 'new', 0); UPDATE passing SET n = -n WHERE n <= 40));
like(await_refusal('passing'), $hint, 'wanted rows wait for REINDEX and REFRESH');
wait_until { count_keys('co.public.stored') > $rows } 'the new row';
is(query($relay, 'SELECT count(*) FROM stored'), $rows + 1, 'the stream goes on beside an unsound index');
follow_hint(await_refusal('stored'));
is(verify($relay, 'co', 'passing'), "equal: $rows matching", 'after the hint an unstored table has its verdict');
is(scalar(grep { $_->{after}{n} < 0 && $_->{after}{doc} =~ /^[0-9a-f]+$/ } map { value($_) } consume('co.public.passing')),
	40, 'after the hint each row has come whole, also those that the index has hidden');

at_source(q(UPDATE pg_database SET datcollversion = '1' WHERE datname = 'shop'));
my $refusal = verify($relay, 'co', 'plain');
like($refusal, qr/^no verdict: .*ALTER DATABASE shop REFRESH COLLATION VERSION/,
	"the database's default collation is checked too");
follow_hint($refusal);
is(verify($relay, 'co', 'plain'), "equal: $rows matching", "after the hint the default collation is trusted");

# The order has changed, and the version is unknown.
update_library('en-u-ka-shifted', 'NULL');
like(try_repair('passing'), qr/no verdict: .*skips rows.*\nHINT: .*REINDEX TABLE/,
	'rows that come in a wrong order give no verdict');
like(try_repair('stored'), qr/no verdict/, 'a wrong order ends a comparison of a copy');
is(query($relay, 'SELECT count(*) FROM stored'), $rows + 1, 'the copy keeps its rows beside a wrong order');
at_source('UPDATE passing SET n = -n WHERE n < 0');
$refusal = await_refusal('passing');
like($refusal, qr/skips rows.*REINDEX TABLE CONCURRENTLY public.passing/, 'a missed wanted key shows a wrong order');
at_source('REINDEX TABLE nested; REINDEX TABLE passing');
follow_hint(await_refusal('stored'));
is(verify($relay, 'co', 'passing'), "equal: $rows matching", 'after REINDEX the wanted rows come');

# Only the last keys are misplaced, and they belong before the cursor.
at_source(q(INSERT INTO passing SELECT '-z' || g, 1000 + g FROM generate_series(1, 300) g));
at_source(q(DELETE FROM passing WHERE k ~ '^[^-]' AND n > 0; INSERT INTO passing SELECT 'a' || g, 2000 + g
	FROM generate_series(1, 700) g));
catch_up($relay);
my $deletes = count_deletes('passing');
update_library('en', 'NULL');
create_pipeline($relay, 'co2', options => { include => 'public\.passing', %options }, settle => 0);
$refusal = await_refusal('passing');
at_source('REINDEX TABLE stored; REINDEX TABLE nested');
follow_hint($refusal);
is(count_keys('co2.public.passing'), 1000, 'a snapshot that has met a wrong order begins anew after REINDEX');
query($relay, q(CALL kafka.drop_pipeline('co2', force => true)));

# An index that lacks a row shows no wrong order.
my $set_ready = q(UPDATE pg_index SET indisready = %s WHERE indrelid IN ('passing'::regclass, 'stored'::regclass));
at_source(sprintf $set_ready, 'false');
$source->safe_psql('shop', q(INSERT INTO passing VALUES ('b', 0); INSERT INTO stored VALUES (0, 'b', 0)));
at_source(sprintf $set_ready, 'true');
catch_up($relay);
my %record = map { $_ => (grep { $_->{payload} } consume("co.public.$_"))[0] } qw(passing bytes);
plant("co.public.$_", { key => $record{$_}{key} =~ s/"k":"/"k":"gone/r, value => $record{$_}{payload} })
  foreach keys %record;
is(repair($relay, 'co', 'passing', delete_stale => 1), 'equal: 1001 matching, 1 deleted',
	'a repair deletes a stale key, but not that of a row which the index lacks');
like(try_repair('stored'), qr/no verdict/, 'a copy with such a row has no verdict');
is(query($relay, q(SELECT count(*) FROM stored WHERE "k%s" = 'b')), 1, 'the copy keeps a row that the index lacks');
follow_hint(await_refusal('stored'));
is(logged($relay, qr/has copied table public.stored, because a verification/), 0,
	'an unsound index has never counted as a difference');
query($relay, q(INSERT INTO stored VALUES (1, 'surplus', 0); SELECT kafka.relay_doubt('{stored}', 'it was damaged')));
catch_up($relay);
is(query($relay, 'SELECT count(*) FROM stored'), $rows + 2, 'a surplus row is removed once the index is checked');
is(count_deletes('passing') - $deletes . '|' . count_deletes('nested'), '1|0', 'only the stale key was deleted');

at_source(q(ALTER SYSTEM SET log_statement = 'all'));
$source->reload;
my $log = -s $source->logfile;
is(repair($relay, 'co', 'bytes', delete_stale => 1), "equal: $rows matching, 1 deleted",
	'a stale key without a collation is deleted');
is(join('|', map { slurp_file($source->logfile, $log) =~ /"$_":/ ? $_ : () } qw(after blocks)), 'after',
	'a key without a collation is read only by its index');

# A clone lacks rows, and has seen as many transactions as the source.
$source->backup('clone');
my $clone = PostgreSQL::Test::Cluster->new('clone');
$clone->init_from_backup($source, 'clone');
$clone->start;
$clone->safe_psql('shop', q(DELETE FROM bytes WHERE n > 5; DELETE FROM stored WHERE n > 5;
	DO $$ BEGIN FOR i IN 1 .. 2000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$;));
wait_until { query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name ~ 'kafka.relay')) == 2 }
"the end of the relay's connection for reads";
lead_to($clone);
like(try_repair('bytes'), qr/no verdict: .*another server/,
	'the rows of a clone give no verdict');
like(try_repair('stored'), qr/no verdict/, 'a copy is not compared with a clone');
like(await_refusal('stored'), qr/another server.*alter_relay/, 'kafka.relay_tables says that reads reach a clone');
is(query($relay, 'SELECT count(*) FROM stored') . '|' . count_deletes('bytes'), ($rows + 2) . '|1',
	'nothing is deleted because a clone lacks it');
lead_to($source);
follow_hint('');

# The pipeline has sent the surplus row of the copy.
is(repair($relay, 'co', 'stored', delete_stale => 1), 'equal: 702 matching, 1 deleted',
	'the table works again when reads reach the source');

done_testing();
