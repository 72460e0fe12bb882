# What one database of a server learns of another one: kafka.warnings shows a topic that both write to. And a pipeline for
# development stays one when pg_upgrade has given the server another identifier.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub list_warnings
{
	return query($node, q(SELECT "table", kind, reason FROM kafka.warnings ORDER BY 1), database => $_[0]);
}

foreach my $database (qw(live test))
{
	query($node, "CREATE DATABASE $database");
	create_server($node, database => $database);
	query($node, join('', map { "CREATE TABLE $_ (id int PRIMARY KEY);" } qw(t shard own)), database => $database);
}

subtest 'two databases write to the same topic' => sub {
	my $shared = 't|topic_shared|topic "sharing.public.t" is also written by a pipeline of database';

	foreach my $database (qw(live test))
	{
		my %tables = (shard => { ignore_warnings => ['topic_shared'] }, own => { topic => "sharing_$database" });

		create_pipeline($node, 'sharing', tables => [qw(t shard own)], database => $database,
			options => { topic_partitions => 1, tables => \%tables });
	}
	is((wait_until { list_warnings('live') } 'a warning'), qq($shared "test"), 'the first one has a row for that topic');
	is((wait_until { list_warnings('test') } 'a warning'), qq($shared "live"), 'and so has the second');

	query($node, q(CALL kafka.drop_pipeline('sharing', force => true)), database => 'test');
	query($node, q(CALL kafka.pause('sharing'); CALL kafka.resume('sharing')), database => 'live');
	is(list_warnings('live'), qq($shared "test"), 'the row outlasts the other pipeline, and a restart');
	is(query($node, q(SELECT kafka.dismiss_warnings('sharing')), database => 'live'), 1, 'it can be dismissed');
	query($node, q(CALL kafka.drop_pipeline('sharing', force => true)), database => 'live');
};

subtest 'a pipeline for development after pg_upgrade' => sub {
	my $identifier = 'SELECT system_identifier <> 1 FROM kafka.pipeline_state';

	query($node, 'ALTER DATABASE test SET transactional_kafka.mode = development');
	create_pipeline($node, 'sharing', tables => ['t'], database => 'test');
	query($node, 'UPDATE kafka.pipeline_state SET system_identifier = 1', database => 'test');
	$node->restart;
	wait_until { query($node, $identifier, database => 'test') eq 't' } 'a scout to take the pipeline over';
	is(state($node, 'sharing', database => 'test'), 'development', 'keeps its state');
	query($node, q(SELECT kafka.produce('sharing_kept', 'x')), database => 'test');
	is(query($node, 'SELECT value FROM kafka.produced', database => 'test'), 'x', 'and produce() keeps its records');
};

$node->stop;
done_testing();
