# Compiles programs/kafka/HostedPolicy.java, by which a broker refuses settings of topics as hosted clusters do.
package HostedPolicy;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename qw(dirname);
use IPC::Run ();
use PostgreSQL::Test::Utils ();

our @EXPORT_OK = qw(compile_policy);

# Returns the folder for KAFKA_CLASSES. The broker also needs the setting create.topic.policy.class.name=HostedPolicy.
sub compile_policy
{
	my $top        = dirname(__FILE__) . '/../../..';
	my $jars       = $ENV{KAFKA_JARS} || "$top/build/kafka";
	my ($compiler) = glob(($ENV{ORACLE_JARS} || "$top/build/oracle") . '/ecj-*.jar');
	my $classes    = PostgreSQL::Test::Utils::tempdir();
	my @command    = (
		qw(java -XX:TieredStopAtLevel=1 -jar), $compiler, qw(-25 -nowarn -d), $classes,
		'-cp', join(':', glob "$jars/kafka-clients-*.jar"), "$top/test/programs/kafka/HostedPolicy.java");

	my $output = '';
	IPC::Run::run(\@command, '<', \undef, '>&', \$output) or die $output;
	return $classes;
}

1;
