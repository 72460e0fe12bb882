# PostgreSQL's own regression tests, many at the same time, in a database whose tables are all published by a pipeline.
# No process may crash, no command may fail because of the pipeline, and at the end the topics must match the tables.
# A second pipeline passes all rows through pgoutput, and must have the same records.
#
# "make suite" runs this test. The regression tests come from Debian's source package (test/setup/install suite). Their
# output differs from the expected one, because all tables have publications and replica identities. So only errors
# count.
use strict;
use warnings;

use BothWays;
use TableNotes;
use Test::More;
use TransactionalKafka;

my $suite = $ENV{TK_SUITE} or plan skip_all => 'make suite runs it';
my $node  = new_node('main', <<'C', extra => [qw(--no-locale --encoding=UTF8)]);
shared_buffers = 128MB
max_wal_size = 2GB
log_statement = none
log_min_messages = warning
C
my $output = "$PostgreSQL::Test::Utils::tmp_check/suite";

query($node, 'CREATE DATABASE regression TEMPLATE template0');
query($node, "ALTER DATABASE regression SET $_") foreach "lc_messages = 'C'", "lc_monetary = 'C'", "lc_numeric = 'C'", "lc_time = 'C'",
  "bytea_output = 'hex'", "timezone_abbreviations = 'Default'";

# The primary key of the table gtest22b has a generated column. A pipeline stops at a key that it doesn't send.
# Each pipeline would repair a replaced table at a moment of its own, so their records would differ.
create_twin($node, 'noted',
	publish_all_tables($node, 'regression', generated_columns => JSON::PP::true, auto_repair => 'off'));

mkdir $output or die "$output: $!";

# Two tests store composite values that PostgreSQL itself refuses to read. A pipeline stops at such a value.
PostgreSQL::Test::Utils::append_to_file("$output/schedule",
	PostgreSQL::Test::Utils::slurp_file("$suite/parallel_schedule") =~ s/ (?:attribute_version|rowtypes_alter)\b//gr
	  =~ s/^test:\s*\n//mgr);
my $log = '';
IPC::Run::run([
		$ENV{PG_REGRESS}, '--use-existing', '--dbname=regression', '--max-concurrent-tests=20', "--inputdir=$suite", "--outputdir=$output",
		"--dlpath=$suite", "--schedule=$output/schedule", '--host=' . $node->host, '--port=' . $node->port,
		'--bindir=' . $node->config_data('--bindir')
	], '<', \undef, '>&', \$log);
note($log);

my $differences = -e "$output/regression.diffs" ? PostgreSQL::Test::Utils::slurp_file("$output/regression.diffs") : '';
my @errors = $differences =~ /^\+((?:psql:.*?)?(?:ERROR|FATAL|PANIC|server closed|connection to server).*)/mg;
note("errors that are not expected:\n", map { "$_\n" } @errors);
cmp_ok(scalar(() = $log =~ /^(?:test \S+ +\.\.\.|ok \d|not ok \d|     \S+ +\.\.\.)/mg), '>', 150, 'the tests ran');
is(logged($node, qr/terminated by signal/), 0, 'no process crashes');
is_deeply([ grep { /kafka|pipeline|server closed|connection to server|could not open relation/ } @errors ], [], 'no command fails because of the pipeline');
is(query($node, q(SELECT kafka.wait_for(timeout => '600s')), database => 'regression'), 't', 'the pipelines catch up');
is(state_between_starts($node, 'noted', database => 'regression'), 'running', 'the pipeline runs');
is(pipeline_field($node, 'noted', 'reason', database => 'regression'), '', '... and waits for nothing');
is(logged($node, qr/pipeline "noted".*(?:stops as|failed)/), 0, '... and has never stopped');
tables_are_in_kafka($node, 'regression');
same_records('noted', without_snapshots => 1);

done_testing();
