# A relay that stores nothing runs for TK_MINUTES, with autovacuum, writers, migrations and snapshots. Its memory, its
# disk, its catalog and its objects at the source must level off: the last third may need little more than the second.
use strict;
use warnings;

use IPC::Run ();
use List::Util qw(max sum);
use ManagedSource;
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

plan skip_all => 'runs in "make night"' unless $ENV{TK_MINUTES};

my $settings = "autovacuum = on\nautovacuum_naptime = 1min\nlog_statement = none\n";
my $source   = new_source('source', $settings);
my $relay    = new_relay('relay', "${settings}transactional_kafka.test_speedup = 1");
my $script   = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my %samples;

append_to_file($script, <<'SQL');
\set a random(1, 500)
BEGIN;
UPDATE accounts SET balance = balance + 1 WHERE id = :a;
INSERT INTO log (minute) VALUES (:minute);
INSERT INTO outbox (aggregatetype, aggregateid, type) VALUES ('night', :a, 't') RETURNING id \gset
DELETE FROM outbox WHERE id = :id;
COMMIT;
SQL

sub measure_schema
{
	my ($node, $schema) = @_;

	return query($node, "SELECT sum(pg_total_relation_size(oid))::bigint / 1024 FROM pg_class
		WHERE relnamespace = '$schema'::regnamespace AND relkind = 'r'");
}

sub measure_memory
{
	my ($type) = @_;

	return sum(0, map { (eval { slurp_file("/proc/$_/status") } // '') =~ /^RssAnon:\s*(\d+)/m } split /\n/,
		query($relay, "SELECT pid FROM pg_stat_activity WHERE backend_type ~ '$type'"));
}

# All figures are in kB.
sub measure
{
	return (
		'memory of the apply worker' => measure_memory('logical replication (apply )?worker'),
		'memory of the supervisor'   => measure_memory('transactional_kafka relay'),
		'memory of the pipeline'     => measure_memory('transactional_kafka (worker|pipeline)'),
		"the extension's tables"     => measure_schema($relay,  'kafka'),
		"the relay's catalog"        => measure_schema($relay,  'pg_catalog'),
		'objects at the source'      => measure_schema($source, 'kafka_relay_night'),
		"the source's catalog"       => measure_schema($source, 'pg_catalog'),
		"the relay's database"       => query($relay, q(SELECT pg_database_size('postgres') / 1024)),
		"the relay's WAL"            => query($relay, 'SELECT sum(size)::bigint / 1024 FROM pg_ls_waldir()'),
		'WAL that the slot retains'  => query($relay, 'SELECT source_retained_wal_bytes / 1024 FROM kafka.relays'));
}

query($source, <<'SQL');
CREATE TABLE accounts (id int PRIMARY KEY, balance int, email text, document text);
ALTER TABLE accounts ALTER document SET STORAGE EXTERNAL;
INSERT INTO accounts SELECT g, 0, 'secret', CASE WHEN g <= 10 THEN repeat('x', 5000) END FROM generate_series(1, 500) g;
CREATE TABLE large (id int PRIMARY KEY, v text);
INSERT INTO large SELECT g, md5(g::text) FROM generate_series(1, 50000) g;
CREATE TABLE log (id serial, minute int, PRIMARY KEY (id, minute)) PARTITION BY LIST (minute);
CREATE TABLE outbox (id serial PRIMARY KEY, aggregatetype text, aggregateid text, type text,
	payload text DEFAULT currval('outbox_id_seq'::text));
SQL
create_relay($relay, 'night', $source, q(options => '{"store": false, "confirm": "kafka"}'));
create_pipeline($relay, 'night', options => { include => 'public.*', auto_repair => 'all', toast => 'fetch',
	column_rules => [ { pattern => '.*[.]email', mask => 'omit' } ],
	tables => { outbox => { route => 'outbox' }, log => { ignore_warnings => ['partition_removed'] } } });
catch_up($relay);

foreach my $minute (1 .. $ENV{TK_MINUTES})
{
	query($source, "CREATE TABLE log$minute PARTITION OF log FOR VALUES IN ($minute)");
	my $load = IPC::Run::start([ qw(pgbench -n -c 2 -R 10 -T 60 -D), "minute=$minute", '-f', $script,
		$source->connstr('postgres') ], '>&', \my $output);

	query($source, 'DROP TABLE log' . ($minute - 5)) if $minute > 5;
	query($source, $minute % 2 ? 'ALTER TABLE accounts ADD extra int' : 'ALTER TABLE accounts DROP extra');
	query($source, 'ALTER TABLE accounts ALTER balance TYPE int USING -balance') if $minute % 10 == 3;
	query($relay, q(SELECT kafka.resync('night', 'large'))) if $minute % 10 == 7;
	$load->finish or die "pgbench: $output";
	my %sample = measure();
	push @{ $samples{$_} }, $sample{$_} foreach keys %sample;
	note "minute $minute: " . join ', ', map { "$_ $sample{$_}" } sort keys %sample;
}
catch_up($relay);

my $third = int($ENV{TK_MINUTES} / 3);
foreach my $name (sort keys %samples)
{
	my @peaks = map { max(@{ $samples{$name} }[ $_ * $third .. ($_ + 1) * $third - 1 ]) } 0 .. 2;

	ok($peaks[2] > 0 && $peaks[2] <= 1.1 * $peaks[1] + ($name =~ /WAL/ ? 16_384 : 256), "$name: @peaks kB");
}
my $transactions = query($source, 'SELECT last_value FROM outbox_id_seq');
is_deeply([ sort { $a <=> $b } map { $_->{payload} } consume('outbox.event.night') ], [ 1 .. $transactions ],
	"each of the $transactions events has come once");
is(scalar(grep { value($_)->{op} eq 'u' } consume('night.public.accounts')), $transactions, '... and each update');

done_testing();
