# PostgreSQL's own regression and isolation tests give their expected output under a pipeline that includes all tables.
# "make suite" runs this test.
use strict;
use warnings;

use File::Basename qw(basename dirname);
use IPC::Run ();
use List::Util qw(reduce);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $suite = $ENV{TK_SUITE} or plan skip_all => 'make suite runs it';
my $node  = new_node('main', <<'C', extra => [qw(--no-locale --encoding=UTF8)]);
shared_buffers = 128MB
max_connections = 100
max_wal_size = 2GB
log_statement = none
log_min_messages = warning
C

# The lines that may differ, with the reason
my %known = ();

# Takes out our messages, and our publications in the output of \d.
sub without_ours
{
	my ($text) = @_;

	$text =~ s/^(?:\w+: )?(?:WARNING|NOTICE):  .*pipeline "\w+".*\n(?:DETAIL: (?s:.*?)\n(?=HINT: ))?(?:HINT: .*\n)?//mg;
	$text =~ s/^    "tk_\d+_\w+"\n//mg;
	$text =~ s/^Publications:\n(?!    )//mg;
	return $text;
}

# Returns the lines in which a result differs from the nearest of its expected files.
sub differences
{
	my ($result, $input) = @_;
	my $name = basename($result, '.out');
	my $text = without_ours(slurp_file($result));
	my @candidates;

	foreach my $expected ("$input/expected/$name.out", glob "$input/expected/${name}_[0-9].out")
	{
		IPC::Run::run([ 'diff', $expected, '-' ], '<', \$text, '>', \my $output);
		push @candidates, [ grep { /^[<>]/ } split /\n/, $output ];
	}
	my $nearest = reduce { @$a <= @$b ? $a : $b } @candidates;
	return @$nearest;
}

sub run_suite
{
	my ($database, $program, $input, $schedule) = @_;
	my $output = "$PostgreSQL::Test::Utils::tmp_check/$database";

	query($node, "CREATE DATABASE $database TEMPLATE template0");
	query($node, "ALTER DATABASE $database SET timezone_abbreviations = 'Default'");
	create_server($node, database => $database, options => { 'message.max.bytes' => 100_000_000 });
	create_pipeline($node, $database, database => $database,
		options => { include => '.*', topic_partitions => 1, topic_config => { 'max.message.bytes' => 100_000_000 } });
	mkdir $output or die "$output: $!";
	run_log([
			$program, '--use-existing', "--dbname=$database", "--inputdir=$input", "--outputdir=$output",
			"--dlpath=$suite", "--schedule=$input/$schedule", '--host=' . $node->host, '--port=' . $node->port,
			'--bindir=' . $node->config_data('--bindir')
	]);

	my @results = glob "$output/results/*.out";
	my @scheduled = map { split ' ' } slurp_file("$input/$schedule") =~ /^test: (.*)/mg;
	is(scalar @results, scalar @scheduled, "$database: all tests ran");
	foreach my $result (@results)
	{
		my $name = basename($result, '.out');

		is(join("\n", grep { !$known{$name} || !/$known{$name}/ } differences($result, $input)), '', "$database: $name");
	}
	settle($node, $database, database => $database);
	is(state($node, $database, database => $database), 'running', "$database: the pipeline has sent everything");
	query($node, "CALL kafka.drop_pipeline('$database')", database => $database);
	return;
}

run_suite('regression', $ENV{PG_REGRESS}, $suite, 'parallel_schedule');
run_suite('isolation_regression', dirname($ENV{PG_REGRESS}) . '/../isolation/pg_isolation_regress',
	"$suite/isolation", 'isolation_schedule');

done_testing();
