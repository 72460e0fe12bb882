# PostgreSQL's own regression and isolation tests give their expected output under a pipeline that includes all tables.
# "make suite" runs this test. Debian's sources may be of another minor release than its server, so what a server
# without the library prints counts as expected too.
use strict;
use warnings;

use File::Basename qw(basename dirname);
use IPC::Run ();
use List::Util qw(reduce);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $suite = $ENV{TK_SUITE} or plan skip_all => 'make suite runs it';
my $results = $PostgreSQL::Test::Utils::tmp_check;
my $settings = <<'C';
shared_buffers = 128MB
max_connections = 100
max_wal_size = 2GB
log_statement = none
log_min_messages = warning
C
my @initdb = (extra => [qw(--no-locale --encoding=UTF8)]);
my $node = new_node('main', $settings, @initdb);
my $control = new_node('control', "${settings}shared_preload_libraries = ''", @initdb);

# The lines that may differ, with the reason
my $layout = qr/^. (?:[-+]+|\(\d+ rows?\))$/;
my %known = (
	# These list catalogs, which have our objects too.
	(map { $_ => qr/$layout|^>.*(?:kafka|tk_1_)|^> +$/ } qw(event_trigger foreign_data opr_sanity publication)),

	# Two of our columns have another storage than their type.
	type_sanity => qr/$layout|^> +\d+ \| (?:options|hashes) /,

	# It lists its locks. We read our own tables, and the key of the altered one.
	alter_table => qr/$layout|^>  (?:pipeline|warning|replica_identity|alterlock_pkey)\w* +\| AccessShareLock$/,

	# Like any other session, a worker in a transaction can keep VACUUM from marking pages as visible to all.
	create_index => qr/$layout|Scan .*on tenk1|^. +(?:Sort|Filter:|Index Cond:|Recheck Cond:)/);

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

	foreach my $expected ("$input/expected/$name.out", glob("$input/expected/${name}_[0-9].out"),
		grep { -e } $result =~ s{/main_}{/control_}r)
	{
		IPC::Run::run([ 'diff', $known{$name} ? '-b' : (), $expected, '-' ], '<', \$text, '>', \my $output);
		push @candidates, [ grep { /^[<>]/ } split /\n/, $output ];
	}
	my $nearest = reduce { @$a <= @$b ? $a : $b } @candidates;
	return @$nearest;
}

sub create_database
{
	my ($server, $database) = @_;

	query($server, "CREATE DATABASE $database TEMPLATE template0");
	return query($server, "ALTER DATABASE $database SET timezone_abbreviations = 'Default'");
}

# Returns the folder with the results.
sub run_suite
{
	my ($server, $database, $program, $input, $schedule) = @_;
	my $output = "$results/" . $server->name . "_$database";

	mkdir $output or die "$output: $!";
	run_log([
			$program, '--use-existing', "--dbname=$database", "--inputdir=$input", "--outputdir=$output",
			"--dlpath=$suite", "--schedule=$input/$schedule", '--host=' . $server->host, '--port=' . $server->port,
			'--bindir=' . $server->config_data('--bindir')
	]);
	return "$output/results";
}

sub check_suite
{
	my ($database, $program, $input, $schedule) = @_;

	create_database($node, $database);
	create_server($node, database => $database, options => { 'message.max.bytes' => 100_000_000 });
	create_pipeline($node, $database, database => $database,
		options => { include => '.*', topic_partitions => 1, topic_config => { 'max.message.bytes' => 100_000_000 } });

	my @results = glob(run_suite($node, $database, $program, $input, $schedule) . '/*.out');
	my @scheduled = map { split ' ' } slurp_file("$input/$schedule") =~ /^test: (.*)/mg;
	is(scalar @results, scalar @scheduled, "$database: all tests ran");
	foreach my $result (@results)
	{
		my $name = basename($result, '.out');

		is(join("\n", grep { !$known{$name} || !/$known{$name}/ } differences($result, $input)), '', "$database: $name");
	}
	settle($node, $database, database => $database);
	is(state_between_starts($node, $database, database => $database), 'running', "$database: the pipeline has sent everything");
	query($node, "CALL kafka.drop_pipeline('$database')", database => $database);
	return;
}

my @regression = ('regression', $ENV{PG_REGRESS}, $suite, 'parallel_schedule');
create_database($control, 'regression');
run_suite($control, @regression);
$control->stop;
check_suite(@regression);
check_suite('isolation_regression', dirname($ENV{PG_REGRESS}) . '/../isolation/pg_isolation_regress',
	"$suite/isolation", 'isolation_schedule');

done_testing();
