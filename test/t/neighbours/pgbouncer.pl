# Each function of the reference through a real PgBouncer in transaction mode. With a new server process for each
# transaction, a call can't use what an earlier one has left in its session. With one process for all clients, what a
# call leaves behind would reach the next client.
use strict;
use warnings;

use ManagedSource qw(new_source address_of);
use Manual qw(read_section);
use PgBouncer;
use SchemaRegistry;
use Session ();
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs PgBouncer: make frameworks' unless $ENV{TK_FRAMEWORKS};

my @functions = read_section('reference', 'Functions') =~ /^\| `(?:CALL )?(\w+)\(/mg;
my $registry  = SchemaRegistry->new;
my $source    = new_source('source');
my $node      = new_node('main');
my ($pooler, $database, %called, %processes, @locks);

$registry->ask(POST => 'subjects/pooled/versions', { schema => '"string"' });
query($source, 'CREATE TABLE copied (id int PRIMARY KEY)');

# Sends the statements as a new client, one by one. Returns the rows of the last one that has any, and the error.
sub try_pooled
{
	my @statements = @_;
	my $client = Session->new($pooler, $database) or die "PgBouncer refuses the client\n";
	my ($rows, $error) = ('');

	foreach my $sql (@statements)
	{
		(my $result, $error) = $client->run($sql);
		$rows = $result if $result ne '';
		$called{$_} = 1 foreach $sql =~ /\bkafka\.(\w+)\(/g;
		last if defined $error;
	}
	$processes{ ($client->run('SELECT pg_backend_pid()'))[0] }++;
	push @locks, map { "$_ after @statements" } split /\n/,
	  ($client->run(q(SELECT locktype FROM pg_locks WHERE pid = pg_backend_pid() AND locktype <> 'virtualxid'
		AND relation IS DISTINCT FROM 'pg_locks'::regclass)))[0];
	$client->finish;
	return ($rows, $error);
}

sub pooled
{
	my ($rows, $error) = try_pooled(@_);

	die "error in @_: $error" if defined $error;
	return $rows;
}

sub use_database
{
	($database) = @_;
	query($node, "CREATE DATABASE $database");
	create_server($node, database => $database,
		options => { 'schema.registry.url' => $registry->url, 'message.max.bytes' => 60_000 });
	return;
}

sub await_state
{
	my ($state) = @_;
	return wait_until { pooled('SELECT state FROM kafka.pipelines') eq $state } "the state $state";
}

sub test_definitions
{
	my ($name) = @_;

	pooled(map { "CREATE TABLE $_ (id int PRIMARY KEY, v text)" } qw(orders items));
	is(pooled(qq(SELECT count(*) FROM kafka.check('kafka', '$name', '{orders}') WHERE state = 'missing')), 0, 'check');
	like(pooled(qq(SELECT kafka.from_debezium('topic.prefix=other\nplugin.name=pgoutput\n'
		'connector.class=io.debezium.connector.postgresql.PostgresConnector', 'kafka'))),
		qr/CALL kafka\.create_pipeline/, 'from_debezium');
	pooled(qq(CALL kafka.$_('$name', 'kafka', '{orders}', options => '{"topic_partitions": 1}')))
	  foreach qw(create_pipeline create_pipeline_if_not_exists);
	pooled(qq(SELECT kafka.alter_pipeline('$name', '{"tombstones": false}')),
		"SELECT kafka.add_table('$name', 'items')",
		qq(SELECT kafka.set_table('$name', 'items', '{"topic": "${name}_items", "mask": {"v": "omit"}}')));
	is(pooled(q(SELECT topic FROM kafka.pipeline_tables WHERE "table" = 'items'::regclass)), "${name}_items",
		'add_table and set_table');
	pooled("SELECT kafka.unmask('$name', 'items', '{v}')");
	is(pooled(q(SELECT count(*) FROM kafka.pipeline_columns WHERE sent_as <> 'clear')), 0, 'unmask');
	pooled("SELECT kafka.remove_table('$name', 'items')", "CALL kafka.pause('$name')");
	is(pooled('SELECT state FROM kafka.pipelines'), 'stopped', 'pause');
	like((try_pooled("CALL kafka.verify('$name')"))[1], qr/pipeline "$name"/, 'a procedure that fails');
	pooled("SELECT kafka.resync('$name')", "SELECT kafka.cancel_snapshot('$name')", "CALL kafka.resume('$name')");
	is(pooled("SELECT kafka.wait_for_snapshots('$name', timeout => '4min')"), 't', 'resume');
	return;
}

sub test_records
{
	my ($name) = @_;

	pooled('BEGIN', q(SELECT kafka.set_headers('{"actor": "ada"}')), q(INSERT INTO orders VALUES (1)),
		"SELECT kafka.produce('${name}_events', 'first', pipeline => '$name')", 'COMMIT');
	pooled(q(SELECT kafka.set_headers('{"actor": "nobody"}')));
	pooled('BEGIN', q(SELECT kafka.set_headers('{"actor": "nobody"}')),
		"SELECT kafka.produce('${name}_events', 'rolled back')", 'ROLLBACK');
	pooled('SELECT kafka.rotate_key()');
	pooled('INSERT INTO orders VALUES (2)', "SELECT kafka.produce('${name}_events', 'second')");
	is(pooled("SELECT kafka.wait_for(pipeline => '$name', timeout => '4min')"), 't', 'wait_for, by another client');

	my @events = consume("${name}_events");
	is_deeply([ map { $_->{payload} } @events ], [qw(first second)], 'produce');
	is(pooled("SELECT convert_from(value, 'UTF8') FROM kafka.read('$name', '$name.public.orders', 1)"),
		(consume("$name.public.orders"))[-1]{payload}, 'read');
	is_deeply([ map { $_->{headers}{actor} } @events, consume("$name.public.orders") ],
		[ 'ada', undef, 'ada', undef ], "headers reach no other client's records");
	like(pooled(q(SELECT kafka.serialize('"a"', 'pooled'))), qr/^\\x00[0-9a-f]{8}0261$/, 'serialize');
	like(pooled("SELECT kafka.checkpoint('$name', '4min')"), qr/^\d+$/, 'checkpoint');
	return;
}

sub test_remedies
{
	my ($name) = @_;

	pooled("CALL kafka.resync_where('$name', 'orders', 'id = 2')", "SELECT kafka.wait_for_snapshots('$name')");
	is_deeply([ values_of('after.id', consume("$name.public.orders")) ], [ 1, 2, 2 ], 'resync_where');

	pooled(q(INSERT INTO orders VALUES (3, repeat('x', 100000))), q(UPDATE orders SET v = 'short' WHERE id = 3));
	await_state('failed');
	pooled("CALL kafka.skip('$name')");
	pooled("SELECT kafka.wait_for(pipeline => '$name', timeout => '4min')");
	is(pooled('SELECT count(*) FROM kafka.skipped'), 1, 'skip');
	is(pooled("SELECT kafka.dismiss_warnings('$name', 'orders', 'rows_missing')"), 1, 'dismiss_warnings');

	pooled("CALL kafka.pause('$name')", 'INSERT INTO orders VALUES (4)');
	my $id = pooled('SELECT transactional_id FROM kafka.kafka_transactions ORDER BY 1 LIMIT 1');
	like((try_pooled("SELECT kafka.end_transaction('$id', false)"))[1], qr/has no open transaction\nDETAIL:  Its coord/,
		'end_transaction asks Kafka');
	wait_until { query($node, 'SELECT active FROM pg_replication_slots') eq 'f' } 'the worker to release its slot';
	pooled('SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines');
	try_pooled("CALL kafka.resume('$name')");
	await_state('slot_lost');
	pooled("CALL kafka.accept_position('$name', pg_current_wal_flush_lsn())");
	foreach my $case ([qw(verify different|0)], [qw(repair equal|1)], [qw(repair_expired equal|0)])
	{
		pooled("CALL kafka.$case->[0]('$name', 'orders')");
		is(pooled(q(SELECT result, coalesce(repaired, 0) FROM kafka.verifications WHERE "table" = 'orders'::regclass)),
			$case->[1], "$case->[0] after accept_position");
	}
	is(pooled('SELECT count(*) FROM kafka.check_failover()'),
		query($node, 'SELECT count(*) FROM kafka.check_failover()', database => $database), 'check_failover');
	pooled("SELECT kafka.stat_reset('$name')", "CALL kafka.drop_pipeline('$name')",
		"CALL kafka.drop_pipeline_if_exists('$name')");
	is(pooled('SELECT count(*) FROM kafka.pipelines'), 0, 'drop_pipeline');
	return;
}

sub test_relay
{
	my ($name) = @_;

	pooled("CALL kafka.create_relay('$name', " . quote(address_of($source)) . ')');
	pooled("CALL kafka.alter_relay('$name', exclude => '.*_log')");
	pooled("CALL kafka.resync_relay('$name')");
	my $id = query($source, 'INSERT INTO copied SELECT count(*) FROM copied RETURNING id');
	is(pooled("SELECT kafka.wait_for_relay('$name', '4min')"), 't', 'wait_for_relay');
	is(pooled('SELECT max(id) FROM copied'), $id, 'the relay has the row');
	like(pooled("SELECT kafka.prepare_source_sql('$name', 'reader')"), qr/CREATE EVENT TRIGGER/, 'prepare_source_sql');
	like(pooled("SELECT kafka.clean_source_sql('$name')"), qr/DROP SCHEMA/, 'clean_source_sql');
	like((try_pooled("SELECT kafka.forget_lost_pipeline('gone')"))[1], qr/does not wait for a pipeline "gone"/,
		'forget_lost_pipeline');
	pooled("CALL kafka.release_source('$name')");
	is(query($source, 'SELECT count(*) FROM pg_replication_slots'), 0, 'release_source');
	pooled("CALL kafka.resync_relay('$name', unchanged => true)");
	is(query($source, q(SELECT count(*) FROM pg_replication_slots WHERE NOT temporary)), 1, 'resync_relay');
	pooled("CALL kafka.drop_relay('$name')");
	is(query($source, 'SELECT count(*) FROM pg_replication_slots'), 0, 'drop_relay');
	return;
}

foreach my $case ([ pooled_fresh => 0 ], [ pooled_shared => 3600 ])
{
	my ($name, $lifetime) = @$case;

	subtest "server_lifetime = $lifetime" => sub {
		(%called, %processes, @locks) = ();
		$pooler = PgBouncer->new($node, server_lifetime => $lifetime);
		use_database($name);
		$_->($name) foreach \&test_definitions, \&test_records, \&test_remedies;
		use_database("${name}_relay");
		test_relay($name);

		if ($lifetime) { is(scalar keys %processes, 2, 'one process has served all clients of a database') }
		else           { is_deeply([ grep { $_ > 1 } values %processes ], [], 'no process has served two clients') }
		is_deeply(\@locks, [], 'no call has kept a lock');
		is_deeply([ grep { !$called{$_} } @functions ], [], 'all ' . @functions . ' functions were called');
		$pooler->stop;
	};
}

$_->stop foreach $node, $source;
done_testing();
