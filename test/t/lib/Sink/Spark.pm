# Spark's Structured Streaming, which merges the records into Delta tables.
package Sink::Spark;

use strict;
use warnings;
use parent 'Sink::Session';

use JSON::XS qw(decode_json);
use PostgreSQL::Test::Utils qw(append_to_file);

# The smallest Spark, for a few hundred rows
my @settings = qw(
  spark.driver.host=127.0.0.1 spark.driver.bindAddress=127.0.0.1 spark.ui.enabled=false
  spark.ui.showConsoleProgress=false spark.log.level=WARN
  spark.sql.shuffle.partitions=1 spark.databricks.delta.snapshotPartitions=1 spark.sql.adaptive.enabled=false
  spark.sql.codegen.wholeStage=false spark.sql.session.timeZone=UTC);

sub recipe         { return 'sink_spark'; }
sub needs_registry { return 0; }

sub start
{
	my ($self, $story) = @_;
	my $installed = "$ENV{TK_SINKS}/spark";

	@$self{qw(story cache)} = ($story, {});
	append_to_file("$story->{folder}/$_", $self->read_recipe($_)) foreach qw(spark.conf job.py);

	# Python starts the JVM, which ends with it. The jars are those that spark-submit would download for --packages.
	local @ENV{qw(PYTHONPATH SPARK_HOME SPARK_DIST_CLASSPATH SPARK_LOCAL_IP)} =
	  ("$installed/python", "$installed/python/pyspark", "$installed/*", '127.0.0.1');
	local $ENV{PYSPARK_SUBMIT_ARGS} = join ' ', '--master local[1] --properties-file spark.conf',
	  "--driver-java-options '@{[ $self->list_java_options ]}'", (map { "--conf $_" } @settings), 'pyspark-shell';
	$self->launch('python3.15', $self->locate_program('spark/session.py'));
	$self->call(execute => $self->read_recipe('tables.sql'));
	$self->call(start => 'job.py');
	return;
}

sub take_step
{
	my ($self, $migration) = @_;

	$self->call('stop');
	$self->call(execute => $self->read_recipe("$migration.sql"));
	$self->call(start => 'job.py');
	return;
}

# A query takes Spark seconds, so a table is read again only when its log has a new commit.
sub read_rows
{
	my ($self, $table) = @_;
	my $folder = "$self->{story}{folder}/tables/$table";
	my $commit = (glob "$folder/_delta_log/*.json")[-1];

	return $self->{cache}{$commit} //= decode_json($self->call(read => $folder));
}

1;
