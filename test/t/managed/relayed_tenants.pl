# Migrations succeed at a relay's source while others have locked its publications, and their tables lose no insert.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my ($source, $demote) = new_hosted_source('source');
my $relay   = new_relay('relay');
my @tenants = map { "tenant_$_" } 1 .. 10;
my @others  = qw(alone lent halfway later own_full own_nothing indexed dropped shared excluded last);

query($source, 'CREATE ROLE app; GRANT app TO admin; GRANT CREATE ON SCHEMA public TO app');

sub migrate
{
	my ($sql) = @_;
	return query($source, "SET ROLE app; $sql");
}

migrate(join '',
	map { "CREATE TABLE $_ (id int CONSTRAINT ${_}_key PRIMARY KEY, v int); INSERT INTO $_ VALUES (1, 1);" }
	@tenants, @others);
migrate(<<'SQL');
ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_key;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text)
	PARTITION BY RANGE (id);
SQL
query($relay, "CALL kafka.create_relay('tn', " . quote(address_of($source) . ' user=admin') . store_argument() . ')');
$demote->();

# A compacted topic would not take the inserts between two keys.
create_pipeline($relay, 'tn', options => {
	include          => 'public.(alone|lent|halfway|outbox)',
	compact_topics   => \0,
	topic_partitions => 1,
	tables           => { outbox => { route => 'outbox' } }
});

my $locker = open_session($source);

# COMMENT takes a lock that keeps ALTER PUBLICATION from adding or dropping a table.
sub lock_publications
{
	my @kinds = @_;

	$locker->('BEGIN');
	foreach my $kind (@kinds)
	{
		$locker->("COMMENT ON PUBLICATION kafka_relay_tn_$kind$_ IS NULL") foreach 0 .. 7;
	}
	return;
}

sub list_identities
{
	return query($source, q(SELECT string_agg(relname || '=' || relreplident::text, ' ' ORDER BY relname) FROM pg_class
		WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND relreplident <> 'd'));
}

sub drop_key
{
	my ($table) = @_;
	return "ALTER TABLE $table DROP CONSTRAINT ${table}_key; UPDATE $table SET v = 2;
		INSERT INTO $table VALUES (2, 2);";
}

sub replace_key
{
	my ($table) = @_;
	return drop_key($table) . "ALTER TABLE $table ADD PRIMARY KEY (id); UPDATE $table SET v = 3 WHERE id = 2;";
}

my %sessions = map { $_ => open_session($source) } @tenants;
$sessions{$_}->('SET ROLE app; BEGIN ISOLATION LEVEL SERIALIZABLE;' . replace_key($_)) foreach @tenants;
$sessions{$_}->('COMMIT') foreach @tenants;
has_copies($relay, $source, 'more tenants than publications replace their keys side by side', 'tenant');

# In version 14 ALTER PUBLICATION doesn't lock the publication, so no table needs a loan.
if (query($source, 'SHOW server_version_num') < 150000)
{
	done_testing();
	exit;
}

migrate('BEGIN;' . replace_key('alone') . 'COMMIT');
lock_publications('inserts');
migrate('BEGIN;' . replace_key('halfway') . 'COMMIT');
$locker->('ROLLBACK');
lock_publications('all');
migrate('BEGIN;' . replace_key('lent') . 'COMMIT');
is(list_identities(), 'indexed=i', 'a table with a new key has its own replica identity again');

migrate(<<'SQL');
CREATE TABLE outbox_1 PARTITION OF outbox DEFAULT;
INSERT INTO outbox SELECT i, 'tn', 'a', 'paid', i FROM generate_series(1, 5) i;
DELETE FROM outbox WHERE id > 2;
SQL
migrate(drop_key($_)) foreach qw(later own_full own_nothing indexed dropped);
is(list_identities(), 'dropped=f indexed=f later=f own_full=f own_nothing=f', 'a loan outlasts its transaction');
migrate(<<'SQL');
DO $$ BEGIN EXECUTE format('alter table only public."%s" replica identity %s', 'own_full', 'full'); END $$;
ALTER TABLE own_nothing REPLICA IDENTITY NOTHING;
UPDATE own_nothing SET v = 4;
ALTER TABLE later ADD w int /* and no REPLICA IDENTITY FULL */ \; ALTER TABLE own_full REPLICA IDENTITY FULL;
DROP TABLE dropped;
SQL
query($source, 'CREATE PUBLICATION theirs FOR TABLE shared');
like(try_sql($source, drop_key('shared')), qr/does not have a replica identity/,
	'a table whose updates another publication has gets no loan');
$locker->('ROLLBACK');
has_copies($relay, $source, 'the copies are compared afterwards', 'alone|lent|halfway|later|own_|outbox');
is(list_identities(), 'indexed=n own_full=f own_nothing=n', "the relay ends the loans, and keeps the user's choices");
is(query($source, q(SELECT count(*) FROM pg_proc WHERE proname ~ '^loan_')), 0, '... and no note is left');
is_deeply(
	[ grep { !/ r / } list_changes("tn.public.$_") ],
	[ 'null c null {"id":2,"v":2}', '{"id":2} u null {"id":2,"v":3}' ],
	"table $_ has the records of a table without a loan") foreach qw(alone lent halfway);
is_deeply([ map { $_->{payload} } consume('outbox.event.tn') ], [ 1 .. 5 ],
	'a partition that only its root publishes has each event sent once');
is(query($relay, q(SELECT reason FROM kafka.warnings WHERE "table" = 'outbox'::regclass)), '', '... and no warning');

query($source, 'ALTER ROLE admin SUPERUSER');
lock_publications('inserts');
migrate(drop_key('excluded'));
query($relay, q(CALL kafka.alter_relay('tn', exclude => 'public.excluded')));
is(list_identities(), 'indexed=n own_full=f own_nothing=n', 'alter_relay ends the loan of a table that it excludes');

query($relay, q(CALL kafka.drop_pipeline('tn', force => true)));
$sessions{tenant_1}->('BEGIN;' . drop_key('last'));
$locker->('ROLLBACK');
my $removal = background_sql($relay, q(CALL kafka.drop_relay('tn')));
wait_until { query($source, q(SELECT pid FROM pg_stat_activity WHERE wait_event = 'relation' AND query ~ 'DROP')) }
	'drop_relay to wait';
$sessions{tenant_1}->('COMMIT');
$removal->{run}->finish;
is(list_identities(), 'indexed=n own_full=f own_nothing=n', 'drop_relay ends the loan of an open migration');
is(list_leftovers($source), '', '... and leaves nothing');

done_testing();
