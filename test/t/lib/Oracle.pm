# Runs other projects' programs, with whose results records are compared: test/programs/oracle/*.java, with the jars
# that test/setup/install has put into build/oracle, and with the broker's; and test/programs/oracle/*.py, with the
# packages in build/python.
package Oracle;

use strict;
use warnings;

use Carp qw(croak);
use Cwd qw(abs_path);
use Exporter qw(import);
use Fcntl qw(LOCK_EX);
use File::Basename qw(basename dirname);
use IPC::Run ();
use Kcat qw(kcat_read);
use TransactionalKafka;

our @EXPORT = qw(java_program java_program_of_debezium_1 start_java run_python raw_records json_fields json_elements json_object);

my $top = abs_path(dirname(__FILE__)) . '/../../..';
my $jars = ($ENV{ORACLE_JARS} || "$top/build/oracle") . '/*:' . ($ENV{KAFKA_JARS} || "$top/build/kafka") . '/*';
my $timeout = $PostgreSQL::Test::Utils::timeout_default;
my $classes;

# These programs run for seconds, much of which would go into optimizing and verifying their classes.
my @java = qw(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -XX:-PrintWarnings
  -Xverify:none -Xms192m -Xmx512m -XX:MetaspaceSize=128m -XX:+UseTransparentHugePages -Xlog:pagesize=off);

# Otherwise Java warns of the libraries for compression and Protobuf.
push @java, qw(--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow);

# The first test of a run that needs the classes compiles them. Without test/check each test does.
sub classes
{
	return $classes if $classes;
	my $folder = $ENV{TK_POOL} || PostgreSQL::Test::Utils::tempdir();

	open my $lock, '>', "$folder/oracle.lock" or croak "$folder/oracle.lock: $!";
	flock $lock, LOCK_EX or croak "$folder/oracle.lock: $!";
	compile("$folder/oracle") unless -d "$folder/oracle";
	close $lock;
	return $classes = "$folder/oracle";
}

sub compile
{
	my ($target) = @_;
	my ($compiler) = glob(($ENV{ORACLE_JARS} || "$top/build/oracle") . '/ecj-*.jar');
	my $output = '';

	# the compiler accepts no * in a class path
	my $path = join ':', map { glob } split /:/, $jars =~ s/\*/*.jar/gr;
	IPC::Run::run([ @java, '-jar', $compiler, '-25', '-nowarn', '-proc:none', '-cp', $path, '-d', "$target.$$",
			glob "$top/test/programs/oracle/*.java" ], '<', \undef, '>&', \$output, IPC::Run::timeout($timeout))
	  or croak "compiling test/programs/oracle: $output";
	rename "$target.$$", $target or croak "$target: $!";
	return;
}

# Returns the command line of a program of test/programs/oracle.
sub java_program
{
	my ($name, @arguments) = @_;

	return (@java, '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
		'-cp', classes() . ":$jars", $name, @arguments);
}

# The same with Debezium 1.9 in place of today's, and with its driver. "make debezium-1.9" provides the jars.
sub java_program_of_debezium_1
{
	my @command = java_program(@_);
	my @others = grep { !m{/(?:debezium|postgresql|protobuf-java)-[^/]*\z} } map { glob "$_.jar" } split /:/, $jars;

	return map { s/\Q$jars\E\z/join ':', @others, "$ENV{TK_DEBEZIUM_1}\/*"/er } @command;
}

# Starts a program: { run => IPC::Run's handle, output =>, errors => }.
sub start_java
{
	my $program = { output => '', errors => '' };

	$program->{run} = IPC::Run::start([ java_program(@_) ], '<', \undef, '>', \$program->{output}, '2>', \$program->{errors});
	return $program;
}

# Runs a Python program of test/programs/oracle, and returns whether it succeeded: run_python($name, \$output,
# @arguments).
sub run_python
{
	my ($name, $output, @arguments) = @_;

	local $ENV{PYTHONPATH} = $ENV{TK_PYTHON} || "$top/build/python";
	return IPC::Run::run([ 'python3.15', "$top/test/programs/oracle/$name.py", @arguments ],
		'<', \undef, '>&', $output, IPC::Run::timeout($timeout));
}

# Returns a topic's committed records as bytes, in the order of partitions and offsets: { key, value, headers,
# partition, offset }. undef is Kafka's null, and headers look as in kcat, name=value,name=value. Without JSON in
# between, this is a hundred times faster than consume().
sub raw_records
{
	my ($topic, %o) = @_;
	my $output = kcat_read($o{broker} || broker(), $topic, format => "%p %o %K %S %k%s%h\n");
	my @records;

	open my $in, '<:raw', \$output or croak $!;
	while (!eof $in)
	{
		my ($partition, $offset, @lengths) = map { local $/ = ' '; int readline $in } 1 .. 4;
		my ($key, $value);

		foreach my $field (\$key, \$value)
		{
			my $length = shift @lengths;

			$$field = '' if $length >= 0;
			read $in, $$field, $length if $length > 0;
		}
		my $headers = readline $in;
		chomp $headers;
		push @records, { key => $key, value => $value, headers => $headers, partition => $partition, offset => $offset };
	}
	return sort { $a->{partition} <=> $b->{partition} || $a->{offset} <=> $b->{offset} } @records;
}

# Returns the fields of a JSON object without white space between them, in their order: [name, text], both unchanged.
sub json_fields
{
	my ($json) = @_;
	my @fields;

	$json =~ /\G\{/gc or croak "no object: $json";
	while ($json =~ /\G,?("(?:[^"\\]++|\\.)*+"):/gcs) { push @fields, [ $1, value_at(\$json) ]; }
	$json =~ /\G\}$/gc or croak 'not the end at ' . pos($json) . " of $json";
	return @fields;
}

# Returns the elements of an array in the same way.
sub json_elements
{
	my ($json) = @_;
	my @elements;

	$json =~ /\G\[/gc or croak "no array: $json";
	while ($json !~ /\G\]$/gc)
	{
		$json =~ /\G,/gc;
		push @elements, value_at(\$json);
	}
	return @elements;
}

# Returns the value at a text's pos(), and moves pos() behind it.
sub value_at
{
	my ($json) = @_;
	my $string = qr/"(?:[^"\\]++|\\.)*+"/s;
	my ($start, $depth) = (pos $$json, 0);

	while (1)
	{
		if    ($$json =~ /\G[\[{]/gc) { $depth++; }
		elsif ($depth > 0 && $$json =~ /\G[\]}]/gc) { $depth--; }
		elsif ($depth > 0 ? $$json =~ /\G(?:$string|[^"\[\]{}]++)/gc : $$json =~ /\G(?:$string|[^",\[\]{}]++)/gc) { }
		else                          { last; }
	}
	croak "no value at $start of $$json" if pos $$json == $start;
	return substr $$json, $start, pos($$json) - $start;
}

# Returns an object with these fields.
sub json_object
{
	return '{' . join(',', map { "$_->[0]:$_->[1]" } @_) . '}';
}

1;
