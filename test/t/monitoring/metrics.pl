# What exporters collect: kafka.metrics has the numbers of the other views for the pipelines of all databases, the queries in
# doc run with the rights of pg_monitor, also on a standby, and dashboard and alerts use only metrics that exist. "make
# monitoring" tests the same files with real exporters and Prometheus.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource qw(new_source create_relay);
use Metrics;
use Pool ();
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "wal_keep_size = 1GB\n");    # for the standby
my $absent = '127.0.0.1:' . Pool::reserve_port();

sub metrics { return query($node, "SELECT $_[0] FROM kafka.metrics WHERE pipeline = '$_[1]'"); }

create_server($node, options => { 'message.max.bytes' => 60_000 });
query($node, 'CREATE ROLE watcher LOGIN IN ROLE pg_monitor; CREATE ROLE somebody; CREATE DATABASE other');
my $source = new_source('source', "max_slot_wal_keep_size = 10GB\n");
query($source, 'CREATE TABLE copied (id int PRIMARY KEY)');
create_relay($node, 'metered', $source);
query($node, 'CREATE TABLE counted (id int PRIMARY KEY, v text)');
create_pipeline($node, 'counted', tables => ['counted'],
	options => { undeliverable => 'dead_letter', auto_repair => 'off' });

subtest 'the numbers are those of the other views' => sub {
	query($node, "INSERT INTO counted SELECT i, 'x' FROM generate_series(1, 5) i");
	query($node, "INSERT INTO counted VALUES (6, repeat('x', 100000))");
	query($node, q{SELECT pg_logical_emit_message(true, 'transactional_kafka', 'forged') FROM generate_series(1, 2)});
	all_sent($node, 'counted');
	set_failpoint($node, 'after-flush:error');
	query($node, 'DELETE FROM counted WHERE id < 3');
	wait_until { metrics('failed_checkpoints_total > 0, reason', 'counted') eq 't|fail-point "after-flush"' } 'a checkpoint that fails, and the reason';
	set_failpoint($node, '');
	start_anew($node, 'counted');
	all_sent($node, 'counted');
	wait_until { metrics('lag_seconds', 'counted') eq '0' } 'no lag';

	# A delete is a record and a tombstone.
	is(metrics('transactions_total, records_total, dead_letters_total, rejected_messages_total >= 2', 'counted'), '3|10|1|t', 'what was sent');
	is(query($node, <<'SQL'), 't|t|t|t|t|t|t', 'they are the same');
SELECT (m.transactions_total, m.records_total, m.record_bytes_total) = (p.transactions, p.records, p.bytes),
	(m.dead_letters_total, m.rejected_messages_total, m.queued_records) = (p.dead_letters, p.rejected_messages, p.queued_records),
	m.checkpoints_total = c.completed AND m.failed_checkpoints_total = c.failed,
	abs(m.checkpoint_flush_seconds_total * 1000 / m.measured_checkpoints_total - c.flush_ms_avg) < 0.001,
	abs(m.checkpoint_postgres_commit_seconds_total * 1000 / m.measured_checkpoints_total - c.postgres_commit_ms_avg) < 0.001,
	abs(m.checkpoint_kafka_commit_seconds_total * 1000 / m.measured_checkpoints_total - c.kafka_commit_ms_avg) < 0.001,
	abs(m.retained_wal_bytes - p.retained_wal_bytes) < 1000000 AND m.state = p.state
FROM kafka.metrics m JOIN kafka.stat_pipelines p USING (pipeline) JOIN kafka.stat_checkpoints c USING (pipeline)
SQL
};

subtest 'pipelines of other databases, and who sees them' => sub {
	create_server($node, database => 'other', broker => $absent);
	query($node, q(SET client_min_messages = error; CALL kafka.create_pipeline('away', 'kafka')), database => 'other');
	is(metrics('datname, records_total', 'away'), 'other|0', 'a pipeline of another database');
	wait_until { metrics('state', 'away') eq 'retrying' } 'a pipeline that does not reach Kafka';
	query($node, 'CREATE TABLE more AS SELECT 1', database => 'other');
	is(metrics('lag_seconds > 0 AND lag_bytes > 0', 'away'), 't', 'it has a lag, although it has never sent anything');
	is(query($node, 'SET ROLE watcher; SELECT pipeline FROM kafka.metrics ORDER BY 1'), "away\ncounted", 'pg_monitor sees all');
	is(query($node, 'SET ROLE somebody; SELECT count(*) FROM kafka.metrics'), '0', 'others see only their own');
};

sub as_exporter
{
	my ($server, $query, %o) = @_;
	return query($server, "BEGIN READ ONLY; SET LOCAL ROLE pg_monitor; $query; COMMIT",
		connstr => $server->connstr($o{database} || 'postgres') . ' user=watcher');
}

subtest 'the queries for exporters' => sub {
	my %comments = map { split /\t/ } split /\n/, query($node, <<'SQL');
SELECT attname || E'\t' || col_description(attrelid, attnum) FROM pg_attribute WHERE attrelid = 'kafka.metrics'::regclass AND attnum > 0
SQL

	# A copy that is done has no metrics.
	query($node, q(UPDATE kafka.relay_table SET doubt = 'a test says so', retry_at = 'infinity'));
	foreach my $query (exporter_queries())
	{
		my $name = $query->{name};
		my @columns = @{ $query->{columns} };
		my $result = as_exporter($node, "SELECT * FROM ($query->{query}) q");

		isnt($result, '', "$name: it has rows for a member of pg_monitor in a read-only transaction");
		is(query($node, "CREATE TEMP VIEW q AS $query->{query}; SELECT string_agg(attname, ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = 'q'::regclass"),
			join(' ', map { $_->{name} } @columns), "$name: its columns are described, in their order");
		foreach my $column (@columns)
		{
			is($column->{description}, $comments{ $column->{name} }, "$name: $column->{name} is described as in the view")
			  if $query->{query} =~ /FROM kafka\.metrics\s*$/ && $column->{name} !~ /^(info|blocked|tables|left_out|obstacle|hindered|since|until|lost)$/;
			isnt($column->{description} // '', '', "$name: $column->{name} has a description");
			is($column->{usage}, $column->{name} =~ /_total$/ ? 'COUNTER' : 'GAUGE', "$name: $column->{name} is named as its type demands")
			  if $column->{usage} ne 'LABEL';
		}
	}
	query($node, 'UPDATE kafka.relay_table SET doubt = NULL, retry_at = NULL');
	my ($all) = grep { $_->{name} eq 'transactional_kafka' } exporter_queries();
	is_deeply([ sort map { $_->{name} } @{ $all->{columns} } ],
		[ sort grep { !/^(state|cause|reason|hint|blocked_by|left_out_tables|wal_obstacle|versions_lost_\w+)$/ } keys %comments ],
		'no number of the view is left out');

	my ($open) = grep { $_->{name} eq 'transactional_kafka_open' } exporter_queries();
	is(as_exporter($node, $open->{query}), 'postgres|counted|false|0|0', 'Kafka is asked for open transactions');
	is(as_exporter($node, $open->{query}, database => 'other'), '', '… but not by a database whose pipelines do not reach it');
};

subtest "the relay's queries" => sub {
	my %queries = map { $_->{name} => $_->{query} } exporter_queries();
	my $numbers = <<"SQL";
SELECT datname, relay, lag_seconds BETWEEN 0 AND 300, source_retained_wal_bytes BETWEEN 1 AND 1e9,
	source_wal_until_slot_lost_bytes > 9e9, relies_on_disk
FROM ($queries{transactional_kafka_relay}) q
SQL

	is(as_exporter($node, $numbers), 'postgres|metered|t|t|t|0', 'its lag and the WAL of its source');
	is(as_exporter($node, $queries{transactional_kafka_relay_state}), 'postgres|metered|running|1', 'its state');
	is(as_exporter($node, $queries{$_}, database => 'other'), '', "$_ has no row without a relay")
	  foreach grep { /_relay/ } sort keys %queries;

	my $seen = "SELECT database_id, relay FROM ($queries{transactional_kafka_seen}) q";
	my ($id) = as_exporter($node, $seen) =~ /^(\d+\.\d+)\|metered$/;
	query($node, q(CALL kafka.drop_relay('metered')));
	is(as_exporter($node, $seen), "$id|", 'after drop_relay the same database is seen without a relay');
	is(query($node, "SET ROLE somebody; $seen"), '', 'a role that is shown no relay does not report its absence');
	$source->stop;
};

subtest 'sql_exporter gets the same metrics' => sub {
	my $collector = read_yaml('metrics.collector.yml');
	my (%expected, %found);

	foreach my $query (exporter_queries())
	{
		my @labels = map { $_->{name} } grep { $_->{usage} eq 'LABEL' } @{ $query->{columns} };

		$expected{queries}{ $query->{name} } = $query->{query};
		$expected{metrics}{"$query->{name}_$_->{name}"} = {
			type => lc $_->{usage}, help => $_->{description}, key_labels => \@labels, values => [ $_->{name} ], query_ref => $query->{name}
		} foreach grep { $_->{usage} ne 'LABEL' } @{ $query->{columns} };
	}
	$found{queries} = { map { $_->{query_name} => $_->{query} } @{ $collector->{queries} } };
	$found{metrics} = { map { my %metric = %$_; (delete $metric{metric_name} => \%metric) } @{ $collector->{metrics} } };
	is_deeply(\%found, \%expected, 'metrics.collector.yml has what metrics_queries.yaml has');
};

subtest 'dashboard and alerts' => sub {
	my %metrics = metric_names();
	my %used;

	foreach my $use (dashboard_queries('1m'), alerts())
	{
		my $where = $use->{panel} || $use->{alert};
		my @names = $use->{expr} =~ /\btransactional_kafka_\w+/g;

		cmp_ok(scalar @names, '>', 0, "$where: it uses metrics");
		ok($metrics{$_}, "$where: $_ exists") foreach @names;
		$used{$_} = 1 foreach @names;

		# rate() and increase() are for counters alone.
		is($metrics{$_}{usage}, 'COUNTER', "$where: $_ is a counter") foreach $use->{expr} =~ /\b(?:rate|increase)\((\w+)/g;
	}
	foreach my $alert (alerts())
	{
		like($alert->{annotations}{summary}, qr/\w/, "$alert->{alert}: it has a summary");
		like($alert->{annotations}{description}, qr/\w/, '… and says what to do');
		like($alert->{labels}{severity}, qr/^(warning|critical)$/, '… and how urgent it is');
	}
	note('not on the dashboard: ' . join ' ', grep { !$used{$_} } sort keys %metrics);
};

subtest 'top.sql' => sub {
	my $top = start_top($node, 'watcher', 0.2);
	my $id = 1000;
	my %parts = (
		'rates of a pipeline that sends'                      => qr/^postgres +counted +\S*running +\S+ +[\d.]+ s +[1-9]\d* +\d+ \w+ +\d+ \w+ +1$/m,
		'the phases of its checkpoints'                       => qr/^postgres +counted +[\d.]+ +\d+ +[\d.]+ ms +[\d.]+ ms +[\d.]+ ms$/m,
		'a pipeline that does not reach Kafka, with a reason' => qr/^other +away +\S*retrying .*\n  .*\Q$absent\E/m,
		'what a failover would lack'                          => qr/WHAT A FAILOVER WOULD LACK.*\nno standby is connected/,
		'a page that replaces the one before'                 => qr/\e\[H\e\[2J.*\e\[H\e\[2J/s);

	foreach my $part (sort keys %parts)
	{
		eval {
			wait_until
			{
				query($node, 'INSERT INTO counted VALUES (' . $id++ . ", 'x')");
				$top->{run}->pump_nb;
				$top->{output} =~ $parts{$part}
			}
			$part;
		};
		like($top->{output}, $parts{$part}, $part);
	}
	is($top->{errors}, '', 'no error');
	$top->{run}->kill_kill;
};

subtest 'a standby' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');
	my ($known) = map { $_->{query} } grep { $_->{name} eq 'transactional_kafka_standby' } exporter_queries();

	query($node, q(SELECT pg_create_physical_replication_slot('seat', true)));
	my $archive = PostgreSQL::Test::Utils::tempdir();
	my $receiver =
	  IPC::Run::start([ 'pg_receivewal', '-d', $node->connstr, '-S', 'seat', '--synchronous', '-D', $archive ]);
	wait_until { query($node, 'SELECT count(flush_lsn) FROM pg_stat_replication') eq '1' } 'a receiver of WAL';
	is(as_exporter($node, $known), 'postgres|0', 'an archive of WAL is no standby');
	$receiver->kill_kill;

	$node->backup('backup');
	$standby->init_from_backup($node, 'backup', has_streaming => 1);
	$standby->append_conf('postgresql.conf', "primary_slot_name = 'seat'\nhot_standby_feedback = on");
	$standby->start;
	wait_for_state($standby, 'counted', 'standby');
	is(query($standby, q(SELECT lag_seconds, lag_bytes, retained_wal_bytes >= 0 FROM kafka.metrics WHERE pipeline = 'counted')), '||t',
		'it keeps WAL, and has no lag of its own');
	as_exporter($standby, $_->{query}) foreach exporter_queries();
	my $top = start_top($standby, 'watcher', 0.2);
	wait_until { $top->{run}->pump_nb; $top->{output} =~ /, standby, .*^postgres +counted +\S*standby/ms } 'a page of the standby';
	is($top->{errors}, '', 'top.sql runs there, too');
	$top->{run}->kill_kill;

	wait_until { query($node, q(SELECT count(xmin) FROM pg_replication_slots WHERE slot_name = 'seat')) } 'feedback';
	is(as_exporter($_, $known), 'postgres|1', $_->name . ' knows of a standby') foreach $node, $standby;
	$standby->stop;
	is(as_exporter($node, $known), 'postgres|1', '... and its slot tells that there was one');
};

$node->stop;
done_testing();
