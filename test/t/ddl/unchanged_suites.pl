# PostgreSQL's own regression and isolation tests give their expected output under a pipeline that includes all tables.
# "make suite" runs this test. Debian's sources may be of another minor release than its server, so what a server
# without the library prints counts as expected too.
use strict;
use warnings;

use Suites;
use Test::More;
use TransactionalKafka;

plan skip_all => 'make suite runs it' unless $ENV{TK_SUITE};

my $node = new_suite_node('main');
my $control = new_suite_node('control', "shared_preload_libraries = ''");

# The lines that may differ, with the reason
my $layout = qr/^. (?:[-+]+|\(\d+ rows?\))$/;
my $listed = qr/$layout|^>.*(?:kafka|tk_1_)|^> +$/;
my %known = (
	# These list catalogs, which have our objects too.
	(map { $_ => $listed } qw(event_trigger foreign_data opr_sanity)),

	# A table without a replica identity gets its unique index as one, so an UPDATE of testpub_addpk succeeds.
	publication => qr/$listed|^< ERROR:  cannot update table "testpub_addpk"|^< HINT:  To enable updating the table/,
	indexing => qr/^.  parted_replica_idx_11 \| t +\| [ft] +\| parted_replica_tab_11 /,

	# Four of our columns have another storage than their type.
	type_sanity => qr/$layout|^> +\d+ \| (?:options|hashes|keys|mask) /,

	# It lists its locks. We read our own tables, and the key of the altered one.
	alter_table =>
	  qr/$layout|^>  (?:pipeline|warning|replica_identity|relay_table|copy_request|alterlock_pkey)\w* +\| AccessShareLock$/,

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

sub check_suite
{
	my ($suite) = @_;
	my $database = $suite->{database};

	create_database($node, $database);
	create_server($node, database => $database, options => { 'message.max.bytes' => 100_000_000 });
	create_pipeline($node, $database, database => $database,
		options => { include => '.*', topic_partitions => 1, topic_config => { 'max.message.bytes' => 100_000_000 } });

	check_results($node, $suite, \&without_ours, %known);
	settle($node, $database, database => $database);
	is(state_between_starts($node, $database, database => $database), 'running', "$database: the pipeline has sent everything");
	query($node, "CALL kafka.drop_pipeline('$database', force => true)", database => $database);
	return;
}

create_database($control, 'regression');
run_suite($control, regression_suite());
$control->stop;
check_suite(regression_suite());
check_suite(isolation_suite());

done_testing();
