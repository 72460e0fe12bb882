# A container with an empty volume replaces a relay under the manual's ACLs, beside open transactions, and while the old
# relay still reaches Kafka.
use strict;
use warnings;

use Cwd qw(abs_path);
use File::Basename qw(dirname);
use IPC::Run ();
use JSON::PP ();
use LockedBroker;
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $script = abs_path(dirname(__FILE__) . '/../../../docker/kafka-relay');
my $locked = LockedBroker->new;
my $source = new_source('source');
my $old    = new_node('old');

# The old relay answers probes within two seconds, so the new one must watch for the usual time.
my $new = do { local $ENV{TK_SPEEDUP} = ''; new_node('new') };
my $output;

sub start_apply
{
	my ($node, $role) = @_;
	my %properties = $locked->options('SASL_SSL');
	local %ENV = (%ENV, PGHOST => $node->host, PGPORT => $node->port, POSTGRES_DB => 'postgres',
		POSTGRES_USER => query($node, 'SELECT current_user'), RELAY_NAME => 're', RELAY_INCLUDE => 'public[.].*',
		RELAY_SOURCE  => address_of($source) . " user=$role", RELAY_BROKERS => delete $properties{'bootstrap.servers'},
		RELAY_STORE   => 'false', RELAY_CONFIRM => 'kafka', RELAY_ADOPT => 'true',
		RELAY_OPTIONS => '{"topic_partitions": 1}', RELAY_KAFKA_PROPERTIES => JSON::PP::encode_json(\%properties),
		RELAY_KAFKA_SECRETS => JSON::PP::encode_json({ $locked->secrets('SASL_SSL') }));

	return IPC::Run::start([ $script, 'apply' ], '<', \undef, '>&', \$output);
}

sub list_rows
{
	my ($table) = @_;

	return join ' ', map { $_->{op} . join ',', @{ $_->{after} }{ sort keys %{ $_->{after} } } }
	  map { value($_) } consume("re.public.$table", broker => $locked->address);
}

query($source, 'CREATE DATABASE batch');
query($source, <<'SQL');
CREATE ROLE old_admin SUPERUSER LOGIN;
CREATE ROLE new_admin SUPERUSER LOGIN;
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE migrated (id int PRIMARY KEY);
CREATE TABLE unwatched (id int PRIMARY KEY);
INSERT INTO t VALUES (1);
SQL
$locked->grant('User:shop', topic => 're.', $_) foreach qw(Write Read Create DescribeConfigs);
ok(!start_apply($old, 'old_admin')->finish, 'a first start fails without its ACLs');
my ($prefix) = $output =~ /--transactional-id (pg\.\S+\.re\.) / or die "no ACL in: $output";
is(list_leftovers($source), '', 'that start has not touched the source');
$locked->grant('User:shop', transactional_id => $prefix, 'Write');
$locked->grant('User:shop', topic => $prefix, $_) foreach qw(Write Read Create DescribeConfigs);

my $batch = open_session($source, 'batch');
my $batch_pid = $batch->('BEGIN; CREATE TABLE work (); SELECT pg_backend_pid()');
my $apply = start_apply($old, 'old_admin');
wait_until { $apply->pump_nb; query($old, 'SELECT count(*) FROM kafka.relays') } 'the first relay';
relay_becomes($old, qr/^starting\|it waits for the open transaction of process $batch_pid at the source/,
	'a new slot waits for a writer in another database, and the state names it');
$batch->('COMMIT');
ok($apply->finish, 'the first start succeeds') or diag $output;
catch_up($old);

# The old relay is cut off from the source, but not from Kafka.
$batch->('BEGIN; INSERT INTO work DEFAULT VALUES');
query($source, q(ALTER ROLE old_admin NOLOGIN));
wait_until { !query($source, q(SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
	WHERE usename = 'old_admin')) } "the end of the old relay's sessions";
query($source, 'INSERT INTO t VALUES (2)');

# The table "late" is published after its writer has begun, as by the last survey of the old relay.
my $writer = open_session($source);
migrate_unreported($source, 'CREATE TABLE late (id int PRIMARY KEY)');
my $writer_pid = $writer->('BEGIN; INSERT INTO t VALUES (9); INSERT INTO late VALUES (1); SELECT pg_backend_pid()');
query($source, q(SELECT kafka_relay_re.repeat('table', 'late'::regclass)));

my $migration = open_session($source);
my $migration_pid = $migration->('BEGIN; ALTER TABLE migrated ADD a int; SELECT pg_backend_pid()');
query($new, 'CREATE EXTENSION IF NOT EXISTS transactional_kafka');
set_failpoint($new, 'relay-catalog-snapshot:wait');
$apply = start_apply($new, 'new_admin');
relay_becomes($new, qr/^starting\|it waits for the open transaction of process $migration_pid at the source/,
	'an adoption waits for an open migration, and the state names it');
$migration->('INSERT INTO migrated VALUES (1, 1); COMMIT');
wait_until { query($source, q(SELECT count(*) FROM pg_stat_activity WHERE usename = 'new_admin'
	AND backend_xmin IS NOT NULL AND state = 'idle in transaction')) } 'the snapshot of the catalog';
query($source, 'ALTER TABLE unwatched ADD b int; INSERT INTO unwatched VALUES (1, 2)');
set_failpoint($new, '');
ok($apply->finish, "the new container needs no ACL beyond the old one's") or diag $output;
query($source, 'INSERT INTO t VALUES (3)');
wait_until { list_rows('t') =~ /c3/ } 'the first change after the adoption';
is(list_rows('t'), 'r1 c2 c3', 'changes flow once, beside open writers in this and another database');
is(list_rows('migrated'), 'c1,1', 'the awaited migration has its row');
is(list_rows('unwatched'), 'c2,1', 'a migration that commits during the adoption has its row');
relay_becomes($new, qr/^copying\|it waits for the open transaction of process $writer_pid at the source/,
	'only the snapshot of a table that was published beside its writer waits');
$writer->('COMMIT');
catch_up($new);
is(list_rows('t'), 'r1 c2 c3 c9', 'the open writer has its row after its commit');
is(list_rows('late'), 'r1', 'that snapshot has the row which the stream lacks');
is(query($new, 'SELECT "table", kind, reason FROM kafka.warnings'), '', 'no table has a warning');
ok(logged($old, qr/told a copy of this server/), 'the old relay has answered the probes meanwhile');
is(query($new, q(SELECT item, found FROM kafka.check('events', 're') WHERE state = 'missing')), '',
	"kafka.check() goes by the inherited ids");

done_testing();
