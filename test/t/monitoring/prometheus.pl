# A real Prometheus collects the metrics through a real exporter. Each metric has the value of its view, every query of the
# dashboard has a result, and the alerts name the pipelines that they should.
#
# "make monitoring" fetches the programs. The test also uses sql_exporter if it is in PATH, which Debian doesn't have.
# Versions before 0.14 leave out rows that contain a null.
use strict;
use warnings;

use HTTP::Tiny ();
use IPC::Run ();
use JSON::PP ();
use ManagedSource qw(new_source create_relay);
use Metrics;
use Test::More;
use TransactionalKafka;

plan skip_all => 'make monitoring installs what it needs' unless $ENV{TK_MONITORING};

my ($sql_exporter) = grep { -x } map { "$_/sql_exporter" } split /:/, $ENV{PATH};
my $directory = PostgreSQL::Test::Utils::tempdir();
my $json = JSON::PP->new->canonical;
my $node = new_node('main', "max_slot_wal_keep_size = 10GB\nlisten_addresses = '127.0.0.1'\n");
my %address = map { $_ => '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port() } qw(postgres_exporter sql_exporter prometheus);
my %run;
END { $_->kill_kill foreach values %run; }

sub start
{
	my ($name, @command) = @_;

	$run{$name} = IPC::Run::start(\@command, '<', \undef, '>&', "$PostgreSQL::Test::Utils::log_path/$name.log");
	wait_until { HTTP::Tiny->new->get("http://$address{$name}/metrics")->{success} } $name;
	return;
}

sub write_file
{
	my ($name, $content) = @_;
	open my $out, '>', "$directory/$name" or die "$name: $!";
	print $out $json->encode($content);    # JSON is YAML
	close $out or die "$name: $!";
	return "$directory/$name";
}

# Returns what Prometheus answers now: { metric => labels, value => [time, value] }
sub ask
{
	my ($expr) = @_;
	my $url = "http://$address{prometheus}/api/v1/query?" . HTTP::Tiny->new->www_form_urlencode({ query => $expr });
	my $answer = HTTP::Tiny->new->get($url);

	die "$expr: $answer->{content}" unless $answer->{success};
	return @{ $json->decode($answer->{content})->{data}{result} };
}

sub pipelines { return join ' ', sort map { $_->{metric}{pipeline} // '' } @_; }

sub rules
{
	my $answer = $json->decode(HTTP::Tiny->new->get("http://$address{prometheus}/api/v1/rules")->{content});
	return map { @{ $_->{rules} } } @{ $answer->{data}{groups} };
}

foreach my $command ([ 'check', 'rules', doc_file('metrics_alerts.yaml') ], [ 'test', 'rules', doc_file('../test/t/tools/alerts_test.yaml') ])
{
	my $output;
	ok(IPC::Run::run([ "$ENV{TK_MONITORING}/promtool", @$command ], '<', \undef, '>&', \$output), "promtool @$command[0, 1]") or diag $output;
}

#
# A relay, a pipeline that sends, one that copies a table, and one that has stopped
#
my $source = new_source('source', "max_slot_wal_keep_size = 10GB\n");
create_server($node, options => { 'message.max.bytes' => 60_000 });
create_relay($node, 'watched', $source);
query($node, 'CREATE ROLE watcher LOGIN IN ROLE pg_monitor');
query($node, "CREATE TABLE $_ (id serial PRIMARY KEY, v text)") foreach qw(busy copied broken);
create_pipeline($node, 'busy', tables => ['busy'], options => { undeliverable => 'dead_letter' });
create_pipeline($node, 'broken', tables => ['broken']);
query($node, q(INSERT INTO broken (v) VALUES (repeat('x', 100000))));
is_stopped($node, 'broken', 'failed', 'record too large');
query($node, q(INSERT INTO copied (v) SELECT repeat('x', 100) FROM generate_series(1, 20000)));
set_failpoint($node, 'snapshot-chunk:wait@2');
create_pipeline($node, 'copied', tables => ['copied'], options => { snapshot => 'initial' });

my $host = $node->host;
{
	local $ENV{DATA_SOURCE_NAME} = "host=$host port=" . $node->port . ' user=watcher dbname=postgres sslmode=disable';
	start('postgres_exporter', "$ENV{TK_MONITORING}/prometheus-postgres-exporter", '--disable-default-metrics', '--disable-settings-metrics',
		'--extend.query-path', doc_file('metrics_queries.yaml'), "--web.listen-address=$address{postgres_exporter}");
}
if ($sql_exporter)
{
	my $file = write_file('sql_exporter.yml', {
			target => {
				data_source_name => "postgres://watcher\@127.0.0.1:" . $node->port . '/postgres?sslmode=disable',
				collectors       => ['transactional_kafka']
			},
			collector_files => [ doc_file('metrics.collector.yml') ]
		});
	start('sql_exporter', $sql_exporter, '-config.file', $file, '-web.listen-address', $address{sql_exporter});
}
my @exporters = grep { $run{$_} } qw(postgres_exporter sql_exporter);
my $configuration = write_file('prometheus.yml', {
		global         => { scrape_interval => '1s', evaluation_interval => '1s' },
		rule_files     => [ doc_file('metrics_alerts.yaml') ],
		scrape_configs => [ map { { job_name => $_, static_configs => [ { targets => [ $address{$_} ] } ] } } @exporters ]
	});
start('prometheus', "$ENV{TK_MONITORING}/prometheus", "--config.file=$configuration", "--storage.tsdb.path=$directory/data",
	"--web.listen-address=$address{prometheus}");
wait_until { HTTP::Tiny->new->get("http://$address{prometheus}/-/ready")->{success} } 'Prometheus to be ready';

wait_until { ask('transactional_kafka_pipeline_info') == 3 * @exporters } 'metrics of all pipelines';
my $load = background_sql($node, <<'SQL');
DO $$
BEGIN
	WHILE to_regclass('enough') IS NULL LOOP
		INSERT INTO busy (v) VALUES ('x');
		COMMIT;
		PERFORM pg_sleep(0.01);
	END LOOP;
END $$
SQL
query($node, q(INSERT INTO busy (v) VALUES (repeat('x', 100000))));

subtest 'every query of the dashboard has a result' => sub {
	foreach my $query (dashboard_queries('30s'))
	{
		my @found;

		wait_until { @found = grep { $_->{value}[1] ne 'NaN' } ask($query->{expr}) } "$query->{panel}: $query->{expr}";
		ok(scalar @found, "$query->{panel}: " . pipelines(@found));
	}

	my @of_relays = map { ask($_->{expr}) } grep { $_->{expr} =~ /_relay_/ } dashboard_queries('30s');
	is(join(' ', map { $_->{metric}{relay} } grep { $_->{metric}{job} eq 'postgres_exporter' } @of_relays),
		'watched watched watched watched', 'the row of relays has the state, the lag and both amounts of WAL');

	# what is computed
	wait_until { pipelines(ask('rate(transactional_kafka_records_total{job="postgres_exporter"}[30s]) > 0')) eq 'busy' } 'a rate of the pipeline that sends';
	my ($share) = ask('transactional_kafka_snapshot_copied_bytes{job="postgres_exporter", pipeline="copied"} / transactional_kafka_snapshot_table_bytes');
	is(sprintf('%.4f', $share->{value}[1]), query($node, 'SELECT round(blocks_done::numeric / blocks_total, 4) FROM kafka.stat_progress_snapshots'),
		'the progress of a copy');
};

query($node, 'CREATE TABLE enough ()');
ok($load->{run}->finish, 'the load ends') or diag $load->{errors};
all_sent($node, 'busy');
set_failpoint($node, '');
settle($node, 'copied');

# The rows of an exporter's query: { "labels" => { column => value } }
sub rows
{
	my ($query, @labels) = @_;
	my @rows = map { $json->decode($_) } split /\n/, query($node, "SET ROLE watcher; SELECT to_json(q) FROM ($query->{query}) q");
	return { map { my $row = $_; (join('|', map { $row->{$_} } @labels) => $row) } @rows };
}

# Returns how the metrics of a query differ from its rows: { "metric labels" => value }. A value may change meanwhile, so the
# query runs before and after.
sub differences
{
	my ($exporter, $query) = @_;
	my @labels = map { $_->{name} } grep { $_->{usage} eq 'LABEL' } @{ $query->{columns} };
	my $before = rows($query, @labels);
	my $start  = query($node, 'SELECT extract(epoch FROM clock_timestamp())');
	my (%found, %wrong);

	wait_until { my ($up) = ask(qq(timestamp(up{job="$exporter"}))); $up->{value}[1] > $start } 'a newer scrape';
	foreach my $name (map { $_->{name} } grep { $_->{usage} ne 'LABEL' } @{ $query->{columns} })
	{
		foreach my $series (grep { $_->{value}[1] ne 'NaN' } ask("$query->{name}_$name" . qq({job="$exporter"})))
		{
			$found{$name}{ join '|', map { $series->{metric}{$_} // '' } @labels } = $series->{value}[1];
		}
	}
	my $after = rows($query, @labels);
	foreach my $name (map { $_->{name} } grep { $_->{usage} ne 'LABEL' } @{ $query->{columns} })
	{
		foreach my $series (keys %{ { %$before, %{ $found{$name} || {} } } })
		{
			my $value = $found{$name}{$series};
			my ($least, $most) = sort { ($a // -1) <=> ($b // -1) } map { $_->{$series}{$name} } $before, $after;

			next if !defined $value && !defined $least;
			$wrong{"$name $series"} = $value unless defined $value && defined $least && $value >= $least && $value <= $most;
		}
	}
	return \%wrong;
}

foreach my $exporter (@exporters)
{
	subtest "$exporter: each metric has the value of its view" => sub {
		foreach my $query (exporter_queries())
		{
			my $wrong;

			# The exporter may have an older result of a query with cache_seconds.
			eval { wait_until { $wrong = differences($exporter, $query); !%$wrong } 'the same values', 120 };
			is_deeply($wrong, {}, "$query->{name}: " . join ' ', map { $_->{name} } grep { $_->{usage} ne 'LABEL' } @{ $query->{columns} });
		}
	};
}

subtest 'the alerts' => sub {
	is_deeply([ map { $_->{name} } rules() ], [ map { $_->{alert} } alerts() ], 'Prometheus has them');
	my $firing = sub {
		my @alerts = grep { $_->{labels}{job} eq 'postgres_exporter' } map { @{ $_->{alerts} } } rules();
		return join ' ', sort map { "$_->{labels}{alertname}:" . ($_->{labels}{pipeline} // '') } @alerts;
	};

	# The dead letter is missing in the table's topic, so it causes a warning, and the automatic repair finds a difference.
	my $expected = 'KafkaPipelineDeadLetters:busy KafkaPipelineStopped:broken KafkaTopicDiffers:busy KafkaTopicMayDiffer:busy';
	wait_until { $firing->() eq $expected } sub { "the alerts $expected, instead of " . $firing->() };
	is(join(' ', map { $_->{health} } rules()), join(' ', map { 'ok' } alerts()), 'all of them can be evaluated');

	# With another limit they find those that the views name.
	my %limits = (
		KafkaPipelineBehind      => [ qr/> 300$/,  '> 0',   'lag_seconds > 0' ],
		KafkaPipelineRetainsWal  => [ qr/> 10e9$/, '> 1e3', 'retained_wal_bytes > 1000' ],
		KafkaPipelineMayLoseSlot => [ qr/\/ 4$/,   '* 1e9', 'wal_until_slot_lost_bytes < retained_wal_bytes * 1e9' ]);
	foreach my $alert (grep { $limits{ $_->{alert} } } alerts())
	{
		my ($limit, $lower, $condition) = @{ $limits{ $alert->{alert} } };
		(my $expr = $alert->{expr}) =~ s/$limit/$lower/ or die "another limit: $alert->{expr}";

		wait_until
		{
			pipelines(grep { $_->{metric}{job} eq 'postgres_exporter' } ask($expr)) eq
			  query($node, "SELECT string_agg(pipeline, ' ' ORDER BY pipeline) FROM kafka.metrics WHERE $condition")
		}
		"$alert->{alert} to find what the view says";
		isnt(scalar(ask($expr)), 0, "$alert->{alert} finds what the view says");
	}

	query($node, 'ALTER SUBSCRIPTION kafka_relay_watched DISABLE');
	foreach my $alert (grep { $_->{alert} =~ /^KafkaRelay(?!Incomplete|Down|ReliesOnDisk)/ } alerts())
	{
		my $expr = $alert->{expr} =~ s/> (300|10e9)$/> 0/r =~ s{/ 4$}{* 1e9}r;
		my $found = wait_until { (ask($expr))[0] } "$alert->{alert} to find the relay";

		is($found->{metric}{relay}, 'watched', "$alert->{alert} finds a stopped relay, if its limit is low");
	}

	my ($absent) = map { $_->{expr} } grep { $_->{alert} eq 'KafkaPipelinesNotMonitored' } alerts();
	is(scalar(ask($absent)), 0, 'there are metrics');

	my $down = sub {
		my ($rule) = grep { $_->{name} eq 'KafkaRelayDown' } rules();
		return join ' ', map { "@{ $_->{labels} }{qw(relay instance severity)} $_->{annotations}{runbook}" }
		  grep { $_->{labels}{job} eq 'postgres_exporter' } @{ $rule->{alerts} };
	};
	my $dead = "watched $address{postgres_exporter} critical doc/runbook.md#a-relay-is-down";
	is($down->(), '', 'a relay that answers is not down');
	$node->stop;
	is((wait_until { $down->() } 'a dead server to be noticed'), $dead,
		'a dead relay beside a live exporter raises an alert');
	$node->start;
	wait_until { !$down->() } 'the end of that alert';

	query($node, q(CALL kafka.drop_relay('watched')));
	wait_until { !ask('transactional_kafka_relay_state_info') } 'the metrics to lack the relay';
	is(scalar(ask((grep { $_->{alert} eq 'KafkaRelayDown' } alerts())[0]{expr})), 0, 'a dropped relay is not down');
	query($node, 'SET client_min_messages = error; DROP TABLE busy, copied, broken, enough');
	create_relay($node, 'watched', $source);
	wait_until { ask('transactional_kafka_relay_state_info') == @exporters } 'the metrics of the new relay';

	(delete $run{$_})->kill_kill foreach @exporters;
	wait_until { scalar ask($absent) } 'a missing exporter to be noticed';
	is((wait_until { $down->() } 'a dead target to be noticed'), $dead, 'a relay without its exporter raises an alert');
};

(delete $run{prometheus})->kill_kill;
$node->stop;
done_testing();
