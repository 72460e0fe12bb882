# A pipeline begins at the slot or the offset of a stopped connector: at each kind of place in a transaction, with
# changes that are older than the extension, and through a crash, a failover and a restore. What would lose or show rows
# is refused.
use strict;
use warnings;

use JSON::PP ();
use Takeover;
use Test::More;
use TransactionalKafka;
use Verify qw(plant);

# Each transaction counts as large, so the filter of the WAL makes its guesses.
my $node = new_node('main', "transactional_kafka.test_reorder = always\n");

query($node, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, card text DEFAULT 'clear', note text DEFAULT 'private');
CREATE TABLE audit (id int PRIMARY KEY);
CREATE TABLE stock (id int PRIMARY KEY);
CREATE TABLE stock_eu () INHERITS (stock);
CREATE PUBLICATION dbz FOR ALL TABLES;
SELECT pg_create_logical_replication_slot('debezium', 'pgoutput');
INSERT INTO orders VALUES (1);
SQL

# The long transaction begins before another one commits, and the rows of its COPY share their position.
my $session = $node->background_psql('postgres');
$session->query_safe('BEGIN; INSERT INTO orders VALUES (2)');
query($node, 'INSERT INTO orders VALUES (3)');
$session->query_safe(q{COPY orders (id) FROM PROGRAM 'seq 4 7'; UPDATE orders SET id = 20 WHERE id = 2;
	DELETE FROM orders WHERE id = 4; INSERT INTO orders VALUES (8); COMMIT});
$session->quit;
query($node, 'INSERT INTO orders VALUES (9); INSERT INTO audit SELECT generate_series(1, 100)');
query($node, 'INSERT INTO stock_eu VALUES (5)');

my @offsets = list_offsets($node);
my ($row2, $row5, $update, $delete, $row8) = (grep { $_->{lsn_events_processed} } @offsets)[ 2, 4, 7 .. 9 ];
my ($begin, $commit) = grep { $_->{txId} == $row2->{txId} && !$_->{lsn_events_processed} } @offsets;
my $slot = q{SELECT restart_lsn, confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'debezium'};
my $slot_before = query($node, $slot);
my $all = 'c1 c3 c2 c4 c5 c6 c7 d2 t2 c20 d4 t4 c8 c9';
my %orders = (include => ['public.orders']);

is($row5->{lsn_events_processed}, 2, 'the rows of the COPY share their position');
create_server($node);

sub after { my ($change) = @_; return $all =~ s/.*\b$change //r; }

sub takes_over
{
	my ($name, $expected, $why, %options) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	query($node, takeover_call($name, %orders, %options));
	all_sent($node, $name);
	is(changes_in("$name.public.orders"), $expected, $why);
	return query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

subtest 'at the slot' => sub {
	my $notices;

	$node->psql('postgres', takeover_call('to_slot', %orders, start_offset => undef), stderr => \$notices,
		on_error_die => 1);
	like($notices,
		qr/NOTICE: .* begins at .* slot "debezium" retains WAL until you drop it\nDETAIL:  Without start_offset/,
		'a notice tells of the old slot');
	all_sent($node, 'to_slot');
	is(changes_in('to_slot.public.orders'), $all, 'all that the slot has is sent');
	is(changes_in('to_slot.public.audit'), '', '... but no table that include leaves out');
	is(query($node, 'SELECT options FROM kafka.pipelines'), '{"include": ["public.orders"], "snapshot": "none"}',
		'the starting point is no stored option');
	fails_with($node, q{SELECT kafka.alter_pipeline('to_slot', '{"start_slot": "debezium"}')},
		qr/the starting point of pipeline "to_slot" can't be changed/, '... and cannot be set later');
	query($node, q{CALL kafka.drop_pipeline('to_slot', force => true)});
};

subtest 'an option that decoding reads as it was at the time of a change' => sub {
	my %children = (include => ['public.stock'], tables => { stock => { children => JSON::PP::true } });

	query($node, takeover_call('to_children', %children));
	all_sent($node, 'to_children');
	is(changes_in('to_children.public.stock'), 'c5', 'children holds for a row that is older than the pipeline');
	query($node, q{CALL kafka.drop_pipeline('to_children', force => true)});
};

subtest 'at an offset' => sub {
	my $rest = { offsets => [ { partition => { server => 'to_copy' }, offset => $row5 } ] };
	my %uncounted = %$row5;

	delete $uncounted{lsn_events_processed};
	takes_over('to_copy', after('c5'), 'amid the rows of a COPY, as the REST API has it', start_offset => $rest);
	like(check_takeover($node, 'to_named', '^(slot|options)', include => ['none'], start_offset => $rest,
		$_ => 'to_copy'), qr/^(?!.*missing).*would begin at/s, "$_ may name the connector of the offset")
	  foreach qw(topic_prefix source_name);
	takes_over('to_row', after('c2'), 'at a row that is older than the last commit, as text',
		start_offset => JSON::PP::encode_json($row2));
	takes_over('to_begin', after('c3'), 'at a BEGIN', start_offset => $begin);
	takes_over('to_commit', 'c9', 'at a COMMIT', start_offset => $commit);
	takes_over('to_old', after('c4'), 'rows that an old connector has not counted come again',
		start_offset => \%uncounted);
	takes_over('to_snapshot', 'c9', 'at the end of a snapshot',
		start_offset => { lsn => $commit->{lsn}, txId => 1 << 20, snapshot => 'INITIAL',
			snapshot_completed => JSON::PP::true });
};

subtest 'between the records of one change' => sub {
	my %records = (d => '{"op":"d"}', t => undef, c => '{"op":"c"}');

	foreach ([ to_split => $update, 'd2 t2' ], [ to_whole => $update, 'd2 t2 c20' ], [ to_delete => $delete, 'd4' ])
	{
		my ($name, $offset, $sent) = @$_;

		create_topic("$name.public.orders", { partitions => 1 });
		plant("$name.public.orders", map { /(.)(\d+)/; +{ key => qq({"id":$2}), value => $records{$1} } } split / /,
			$sent);
		takes_over($name, "$sent " . after($sent), "the connector has stopped after $sent", start_offset => $offset);
	}
};

subtest 'transaction_metadata goes on counting' => sub {
	foreach ([ to_counted => $update, '8 9 1' ], [ to_end => $row8, '1' ])
	{
		my ($name, $offset, $orders) = @$_;

		query($node, takeover_call($name, %orders, start_offset => $offset, transaction_metadata => JSON::PP::true));
		all_sent($node, $name);
		my @events = grep { $_->{payload} && $_->{key} !~ /20/ } consume("$name.public.orders");
		is(join(' ', values_of('transaction.total_order', @events)), $orders, "$name: the events have their numbers");
		is(join(' ', map { value($_)->{event_count} // 'BEGIN' } consume("$name.transaction")), '9 BEGIN 1',
			'... and the transaction gets its END, but no second BEGIN');
		query($node, "CALL kafka.drop_pipeline('$name', force => true)");
	}
};

subtest 'refusals' => sub {
	my %snapshot = (lsn => $commit->{lsn}, last_snapshot_record => JSON::PP::false);

	query($node, <<'SQL');
CREATE PUBLICATION late FOR TABLE orders;
SELECT pg_create_physical_replication_slot('physical', true);
SELECT pg_create_logical_replication_slot('newer', 'pgoutput');
CREATE DATABASE other;
SQL
	query($node, q{SELECT pg_create_logical_replication_slot('elsewhere', 'pgoutput')}, database => 'other');
	foreach (
		[ qr/publication "late" is newer than/, publication => 'late' ],
		[ qr/is before replication slot "newer"/, start_slot => 'newer', start_offset => $row5 ],
		[ qr/is beyond the end of the WAL/, start_offset => { %$commit, lsn_commit => 1 << 50 } ],
		[ qr/has not finished its snapshot/, start_offset => { %snapshot, snapshot => 'INITIAL' } ],
		[ qr/has not finished its snapshot/, start_offset => { %snapshot, snapshot => JSON::PP::true } ],
		[ qr/not finished its incremental snapshot/, start_offset => { %$row5,
			incremental_snapshot_collections => '[]' } ],
		[ qr/is the offset of another connector/,
			start_offset => { offsets => [ { partition => { server => 'another' }, offset => $commit } ] } ],
		[ qr/is the offset of another connector/, topic_prefix => 'to_prefix',
			start_offset => { partition => { server => 'to_refused' }, offset => $commit } ],
		[ qr/has stored no offset/, start_offset => { offsets => [] } ],
		[ qr/has several offsets/, start_offset => { offsets => [ {}, {} ] } ],
		[ qr/has no field "lsn"/, start_offset => { file => 'mysql-bin.000003' } ],
		[ qr/"lsn" must be a whole number/, start_offset => { lsn => '0/16B3748' } ],
		[ qr/must be a JSON object/, start_offset => 17 ],
		[ qr/needs the option "start_slot"/, start_slot => undef, start_offset => $row5 ],
		[ qr/"nothing" does not exist/, start_slot => 'nothing' ],
		[ qr/is a physical slot/, start_slot => 'physical' ],
		[ qr/belongs to another database/, start_slot => 'elsewhere' ],
		[ qr/cannot be "initial"/, snapshot => 'initial' ])
	{
		my ($error, %options) = @$_;

		fails_with($node, takeover_call('to_refused', %options), $error, "refused: $error");
		like(check_takeover($node, 'to_refused', '^(slot|options)', %options, include => ['none']),
			qr/^missing: .*$error/,
			'... which check() foretells');
	}
	fails_with($node,
		q{CALL kafka.create_pipeline('to_refused', 'kafka', '{orders}',
			options => '{"start_slot": "debezium", "start_offset": {"lsn": 1}}')},
		qr/needs a publication/, 'publications of its own would be too new');
	query($node, q{SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name <> 'debezium'});

	$session = $node->background_psql('postgres');
	$session->query_safe(q{SELECT pg_copy_logical_replication_slot('debezium', 'busy', true)});
	fails_with($node, takeover_call('to_refused', start_slot => 'busy'), qr/slot "busy" is active/,
		'the connector must have stopped');
	is(check_takeover($node, 'to_refused', '^slot', start_slot => 'busy', include => ['none']), 'warning: it is active',
		'... but not for check()');
	$session->quit;
	is(query($node, 'SELECT count(*) FROM kafka.pipeline UNION ALL SELECT count(*) FROM kafka.takeover'), "0\n0",
		'nothing is left');
};

subtest 'rights' => sub {
	my $as_mover = 'SET ROLE mover; ' . takeover_call('to_rights', %orders, publication => 'own',
		start_slot => 'recent');
	my $peek = 'FUNCTION pg_logical_slot_peek_binary_changes';

	# The new version of the publication's row doesn't make it too new.
	query($node, <<'SQL');
CREATE ROLE mover;
GRANT USAGE ON FOREIGN SERVER kafka TO mover;
CREATE PUBLICATION own FOR TABLE orders;
SELECT pg_create_logical_replication_slot('recent', 'test_decoding');
ALTER PUBLICATION own OWNER TO mover;
SQL
	fails_with($node, $as_mover, qr/must be superuser or replication role/, 'only a replication role reads by a slot');
	query($node, "ALTER ROLE mover REPLICATION; REVOKE EXECUTE ON $peek FROM PUBLIC");
	fails_with($node, $as_mover, qr/permission denied to read from replication slot/, '... unless that was revoked');
	query($node, "GRANT EXECUTE ON $peek TO PUBLIC; $as_mover");
	settle($node, 'to_rights');
	is(state($node, 'to_rights'), 'running', '... and the slot may have any plugin');
	query($node, q{CALL kafka.drop_pipeline('to_rights', force => true); SELECT pg_drop_replication_slot('recent')});
};

subtest 'crashes before the first checkpoint, and a restore' => sub {
	# After each RENAME, an automatic repair would send the rows again at some moment.
	my %options = (%orders, start_offset => $row5, auto_repair => 'off',
		tables => { orders => { mask => { card => { replace => 'x' } }, columns => [qw(id card)] } });

	set_failpoint($node, 'after-slot-create:kill');
	$node->psql('postgres', takeover_call('to_crash', %options));
	await_crash($node);
	clear_failpoint($node);
	$node->append_conf('postgresql.auto.conf', "transactional_kafka.failpoints = 'after-flush:kill'");
	$node->start(fail_ok => 1);
	await_crash($node);
	clear_failpoint($node);

	# The mask follows its column, and the waiting changes have the old name.
	$node->append_conf('postgresql.auto.conf', 'transactional_kafka.mode = off');
	$node->start;
	query($node, 'ALTER TABLE orders RENAME card TO pan');
	query($node, 'ALTER SYSTEM RESET transactional_kafka.mode; SELECT pg_reload_conf()');
	wait_for_state($node, 'to_crash', 'running');
	all_sent($node, 'to_crash');
	is(changes_in('to_crash.public.orders'), after('c5'), 'each change comes once');
	my $values = join '', map { $_->{payload} // '' } consume('to_crash.public.orders',
		isolation => 'read_uncommitted');
	like($values, qr/"after":\{"id":6,"card":"x"\}/, 'the options hold from the first record');
	unlike($values, qr/clear|private/, '... and for all');
	query($node, 'ALTER TABLE orders RENAME pan TO card');

	my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
	$node->command_ok([ 'pg_dump', '-f', $dump, 'postgres' ], 'a dump');
	query($node, q{CALL kafka.drop_pipeline('to_crash', force => true)});
	$node->command_ok([ qw(psql -Xq -v ON_ERROR_STOP=1 -d other -f), $dump ], '... is restored');
	query($node, q{CALL kafka.resume('to_crash'); INSERT INTO orders VALUES (30)}, database => 'other');
	settle($node, 'to_crash', database => 'other');
	query($node, q{CALL kafka.drop_pipeline('to_crash', force => true)}, database => 'other');
	is(changes_in('to_crash.public.orders'), after('c5') . ' c30', '... and its pipeline begins as a new one does');
};

is(query($node, $slot), $slot_before, 'the slot of the connector has not moved');

subtest 'DDL since the position that would let a mask miss' => sub {
	my %masked = (tables => { users => { mask => { mail => 'omit' } } }, start_slot => 'recent',
		include => ['public.users.*']);

	foreach (
		[ 'ALTER TABLE users RENAME mail TO old; ALTER TABLE users ADD mail text',
			qr/Column "mail" of table public.users was renamed/ ],
		[ 'ALTER TABLE users DROP phone', qr/Column "phone" of table public.users was renamed or dropped/ ],
		[ 'ALTER TABLE users RENAME TO users_1; CREATE TABLE users (LIKE users_1 INCLUDING ALL)',
			qr/has taken the place of another/ ],
		[ 'DROP TABLE users_1', qr/Table "users_1" was dropped/ ],
		[ 'ALTER TABLE users ADD age int; DROP TABLE audit', undef ])
	{
		my ($ddl, $error) = @$_;

		query($node, "CREATE TABLE IF NOT EXISTS users (id int PRIMARY KEY, mail text, phone text);
			SELECT pg_create_logical_replication_slot('recent', 'pgoutput'); $ddl; VACUUM pg_class, pg_attribute");
		fails_with($node, takeover_call('to_ddl', %masked), $error, $ddl) if $error;
		like(check_takeover($node, 'to_ddl', '^slot', %masked), $error // qr/^ok: the pipeline would begin at/,
			"check() after $ddl");
		query($node, q{SELECT pg_drop_replication_slot('recent')});
	}
};

subtest 'DDL since the position that makes a topic differ' => sub {
	my $parted = 'CREATE TABLE @ (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1); INSERT INTO @ VALUES (1);
		CREATE TABLE x_@ (LIKE @ INCLUDING ALL); INSERT INTO x_@ VALUES (2)';
	my $plain = q{CREATE TYPE @_mood AS ENUM ('sad');
		CREATE TABLE @ (id int PRIMARY KEY, n int NOT NULL, v varchar(5), t timestamp(3), m @_mood);
		INSERT INTO @ VALUES (1, 1, 'v', now(), 'sad'); ALTER TABLE @ ADD early int DEFAULT 1};

	# The table, the kinds of its warnings, the DDL, and how the table is made
	my @cases = (
		[ added     => 'column_added', q{ALTER TABLE @ ADD cur text NOT NULL DEFAULT 'EUR'; VACUUM FULL @} ],
		[ serial    => 'column_added', 'ALTER TABLE @ ADD s int GENERATED ALWAYS AS IDENTITY' ],
		[ computed  => 'rewritten', 'ALTER TABLE @ ALTER n TYPE int USING n + 1' ],
		[ finer     => 'rewritten', 'ALTER TABLE @ ALTER t TYPE timestamp(6)' ],
		[ field     => 'field_moved', 'ALTER TABLE @ RENAME v TO w' ],
		[ reused    => 'field_reused', 'ALTER TABLE @ DROP v; ALTER TABLE @ ADD v text' ],
		[ label     => 'label_renamed', q{ALTER TYPE @_mood RENAME VALUE 'sad' TO 'blue'} ],
		[ rekeyed   => 'key_changed', 'ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (n)' ],
		[ emptied   => 'truncated', 'TRUNCATE @' ],
		[ unlogged  => 'unlogged', 'ALTER TABLE @ SET UNLOGGED; ALTER TABLE @ SET LOGGED' ],
		[ swapped   => 'replaced', 'DROP TABLE @; CREATE TABLE @ (id int PRIMARY KEY)' ],
		[ moved     => 'renamed table_gone', 'ALTER TABLE x_@ RENAME TO @', $plain =~ s/@/x_@/gr ],
		[ dropped   => 'table_gone', 'DROP TABLE @' ],
		[ detached  => 'partition_removed', 'ALTER TABLE @ DETACH PARTITION @_1', $parted ],
		[ shortened => 'partition_removed', 'DROP TABLE @_1', $parted ],
		[ attached  => 'rows_missing', 'ALTER TABLE @ ATTACH PARTITION x_@ FOR VALUES IN (2)', $parted ],
		[ grown     => '', 'CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2); INSERT INTO @ VALUES (2)', $parted ],
		[ born      => '', 'CREATE TABLE @ (id serial PRIMARY KEY, n int DEFAULT 1); INSERT INTO @ VALUES (1)', '' ],
		[ empty     => '', 'DELETE FROM @; ALTER TABLE @ ADD a int DEFAULT 1' ],
		[ undone    => '', 'BEGIN; ALTER TABLE @ ADD a int DEFAULT 1; TRUNCATE @; ROLLBACK' ],
		[   harmless => '', q{ANALYZE @; GRANT SELECT, UPDATE (n) ON @ TO PUBLIC; CREATE UNIQUE INDEX ON @ (n);
			REINDEX TABLE CONCURRENTLY @; VACUUM FULL @; CLUSTER @ USING @_pkey; ALTER TABLE @ ADD a int;
			ALTER TABLE @ ALTER a SET DEFAULT 1; ALTER TABLE @ ALTER v TYPE text; ALTER TABLE @ DROP t;
			ALTER TYPE @_mood ADD VALUE 'glad'; ALTER TABLE @ SET (fillfactor = 50); ALTER TABLE @ REPLICA IDENTITY FULL}
		]);
	my %options = (start_slot => 'recent', publication => 'roots', include => ['public.m_[a-z]+'],
		operations => 'insert, update, delete', scalars => 'debezium', auto_repair => 'off');
	my $notices;

	# An open transaction holds the slot's catalog_xmin back, so only the WAL tells that the first DDL is early.
	query($node, q{CREATE PUBLICATION roots FOR ALL TABLES WITH (publish_via_partition_root);
		SELECT pg_create_logical_replication_slot('recent', 'pgoutput')});
	$session = $node->background_psql('postgres');
	$session->query_safe('BEGIN; SELECT pg_current_xact_id()');
	query($node, join '', map { ($_->[3] // $plain) =~ s/@/m_$_->[0]/gr . ";\n" } @cases);
	query($node, q{SELECT pg_replication_slot_advance('recent', pg_current_wal_flush_lsn())});
	$session->quit;
	is(check_takeover($node, 'to_missed', '^DDL', %options), '', 'DDL before the position does not count');

	query($node, join('', map { $_->[2] =~ s/@/m_$_->[0]/gr . ";\n" } @cases) . 'VACUUM');
	my @foretold = sort map { s/^warning: //r } split /\n/, check_takeover($node, 'to_missed', '^DDL', %options);
	$node->psql('postgres', takeover_call('to_missed', %options), stderr => \$notices, on_error_die => 1);
	is(query($node, qq{SELECT coalesce(string_agg(kind, ' ' ORDER BY kind), '') FROM kafka.warnings
		WHERE reason ~ 'table public.m_$_->[0] '}), $_->[1], "$_->[0]: " . ($_->[1] || 'no warning'))
	  foreach @cases;
	is_deeply([ sort split /\n/, query($node, 'SELECT reason FROM kafka.warnings') ], \@foretold,
		'check() has foretold the same');
	is_deeply([ sort $notices =~ /(?:WARNING:  pipeline "to_missed": |^)(table .*starting point.*)/mg ], \@foretold,
		'... and the call gives them as WARNINGs');
	query($node, q{CALL kafka.repair('to_missed', 'm_added')});
	is(query($node, q{SELECT count(*) FROM kafka.warnings WHERE "table" = 'm_added'::regclass}), 0,
		'a repair settles such a warning');
	query($node, q{CALL kafka.drop_pipeline('to_missed', force => true); SELECT pg_drop_replication_slot('recent')});
};

# takeover_decoderbufs.pl has the real connector.
subtest 'a connector without a publication' => sub {
	my $read_offset = sub {
		my $lsn = query($node, q(SELECT pg_current_wal_flush_lsn() - '0/0'));

		return qq({"lsn": $lsn, "lsn_proc": $lsn, "lsn_commit": $lsn});
	};
	my $give = sub { qq(SELECT kafka.alter_pipeline('to_wait', '{"start_offset": $_[0]}')) };

	query($node, 'CREATE TABLE events (id int PRIMARY KEY); INSERT INTO events VALUES (1)');
	query($node, q(SELECT pg_create_logical_replication_slot('bufs', 'test_decoding')));
	my $early = $read_offset->();

	query($node, 'INSERT INTO events VALUES (2)');
	my $notices = ($node->psql('postgres', query($node, <<'SQL')))[2];
SELECT kafka.from_debezium('{"connector.class": "PostgresConnector", "slot.name": "bufs", "topic.prefix": "to_wait",
	"table.include.list": "public.events", "key.converter": "JsonConverter", "key.converter.schemas.enable": false,
	"value.converter": "JsonConverter", "value.converter.schemas.enable": false}', 'kafka')
SQL
	like($notices, qr/waits for the connector's offset/, 'its translation waits');
	fails_with($node, $give->($_), qr/is before pipeline "to_wait" began to keep changes/, "an early stop: $_")
	  foreach $early, '"slot"';

	$session = $node->background_psql('postgres');
	$session->query_safe('BEGIN; INSERT INTO events VALUES (3)');
	query($node, 'INSERT INTO events VALUES (4)');
	my $offset = $read_offset->();

	$session->query_safe('COMMIT');
	$session->quit;
	crash($node);
	$node->start;
	query($node, 'INSERT INTO events VALUES (5)');
	query($node, $give->($offset));
	all_sent($node, 'to_wait');
	is(changes_in('to_wait.public.events'), 'c3 c5', 'what has committed after the offset is sent, also after a crash');
	fails_with($node, $give->($offset), qr/can't be changed/, 'a second offset is refused');
	query($node, q(CALL kafka.drop_pipeline('to_wait', force => true)));
	query($node, q(SELECT pg_drop_replication_slot('bufs')));
};

subtest 'a failover before the first checkpoint' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	# A copy of the files has the connector's slot, as a standby that was prepared for the connector's failover does.
	$node->stop;
	$node->backup_fs_cold('cold');
	$node->start;
	$standby->init_from_backup($node, 'cold', has_streaming => 1);
	$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
	$standby->start;

	set_failpoint($node, 'after-flush:exit');
	query($node, takeover_call('to_failover', %orders, start_offset => $row5));
	consume_until('to_failover.public.orders', 1, isolation => 'read_uncommitted', settle => 0);
	$node->wait_for_catchup($standby, 'replay', $node->lsn('flush'));
	crash($node);
	$standby->promote;
	wait_for_state($standby, 'to_failover', 'running');
	all_sent($standby, 'to_failover');
	is(changes_in('to_failover.public.orders'), after('c5'), 'the new primary goes on inside the transaction');

	query($standby, q{SELECT pg_create_logical_replication_slot('invalid', 'pgoutput');
		CALL kafka.drop_pipeline('to_failover', force => true);
		ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf()});
	wait_until {
		query($standby, q{SELECT pg_logical_emit_message(false, 'filler', ''), pg_switch_wal(); CHECKPOINT});
		query($standby, q{SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'invalid'}) eq 'lost';
	}
	'the invalidation of a slot';
	fails_with($standby, takeover_call('to_refused', start_slot => 'invalid'), qr/was invalidated/,
		'such a slot is refused');
	$standby->stop;
};

done_testing();
