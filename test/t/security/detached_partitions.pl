# A partition that was detached from an excluded table stays out of later pipelines, and under later names.
# Each value that must stay hidden is the word "private". excluded_partitions.pl has the relay.
use strict;
use warnings;

use PostgreSQL::Test::Utils qw(system_or_bail);
use Test::More;
use TransactionalKafka;

my $node    = new_node('main');
my %options = (include => 'public[.].*', exclude => 'public[.]logins(_p.*)?',
	envelope => 'plain', topic_partitions => 1);

sub list_sent
{
	my ($pipeline, @in) = @_;

	return query($node, qq(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text COLLATE "C")
		FROM kafka.pipeline_tables WHERE pipeline = '$pipeline'), @in);
}

sub detach
{
	my ($partition, $name, $how) = @_;

	query($node, "ALTER TABLE logins DETACH PARTITION $partition " . ($how // ''));
	query($node, "ALTER TABLE $partition RENAME TO $name; UPDATE $name SET password = 'private'");
	return;
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE logins (id int PRIMARY KEY, password text DEFAULT 'private') PARTITION BY LIST (id);
CREATE TABLE logins_p1 PARTITION OF logins FOR VALUES IN (1);
CREATE TABLE logins_p2 PARTITION OF logins FOR VALUES IN (2);
CREATE TABLE logins_3 PARTITION OF logins FOR VALUES IN (3);
CREATE TABLE logins_p4 PARTITION OF logins FOR VALUES IN (4) PARTITION BY LIST (id);
CREATE TABLE nested PARTITION OF logins_p4 DEFAULT;
INSERT INTO logins SELECT generate_series(1, 4);
CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE visits_1 PARTITION OF visits FOR VALUES IN (1);
ALTER TABLE visits DETACH PARTITION visits_1;
CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root);
SQL

# The database has no pipeline yet.
detach('logins_p1', 'early');
query($node, 'ALTER TABLE logins DETACH PARTITION logins_p4; ALTER TABLE logins_p4 RENAME TO middle');
query($node, 'ALTER TABLE middle DETACH PARTITION nested');
like(
	query($node, q(SELECT state, found FROM kafka.check('kafka', 'planned',
		options => '{"include": "public[.].*", "exclude": "public[.]logins"}') WHERE item = 'table public.early')),
	qr/^ok\|.* is not sent, because it was a partition/, 'check() tells that a new pipeline leaves the table out');
create_pipeline($node, 'detached_own', options => \%options);
create_pipeline($node, 'detached_all', publication => 'everything', options => \%options);
my @pipelines = qw(detached_own detached_all);
is(list_sent($_), 'visits visits_1', "$_ leaves out the former partitions of the table that it excludes")
  foreach @pipelines;

detach('logins_p2', 'renamed');
detach('logins_3', 'concurrent', 'CONCURRENTLY');
foreach my $pipeline (@pipelines)
{
	settle($node, $pipeline);
	is(list_sent($pipeline), 'visits visits_1', "$pipeline: also if the patterns want a partition only after a RENAME");
}
is(query($node, q(SELECT topic FROM kafka.written_topic WHERE topic ~ 'public[.](?!visits)')),
	'', 'no topic has their rows');

query($node, q(UPDATE early SET password = 'open';
	SELECT kafka.add_table('detached_own', 'early'), kafka.set_table('detached_all', 'early', '{"where": null}')));
foreach my $pipeline (@pipelines)
{
	settle($node, $pipeline);
	is_deeply([ map { value($_) } consume_until("$pipeline.public.early", 1) ], [ { id => 1, password => 'open' } ],
		"$pipeline: the hint's call sends the table with its rows");
}

query($node, 'DROP TABLE renamed; CREATE TABLE renamed (id int PRIMARY KEY)');
is(list_sent($_), 'early renamed visits visits_1', "$_: a new table with a dropped partition's name is sent")
  foreach @pipelines;

my $dump = $node->basedir . '/dump';
my @in   = (database => 'restored');
system_or_bail('pg_dump', '-Fc', '-f', $dump, $node->connstr('postgres'));
query($node, q(SELECT kafka.alter_pipeline('detached_all', '{"exclude": null}')));
is(list_sent('detached_all'), 'concurrent early logins middle nested renamed visits visits_1',
	'a publication sends the partitions when their root is no longer excluded');
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach @pipelines;
query($node, 'CREATE DATABASE restored');
system_or_bail('pg_restore', '--exit-on-error', '-d', $node->connstr('restored'), $dump);
query($node, "CALL kafka.resume('$_')", @in) foreach @pipelines;
is(list_sent($_, @in), 'early renamed visits visits_1', "$_ sends the same tables after a restore") foreach @pipelines;
create_pipeline($node, 'detached_later', @in, options => \%options);
is(list_sent('detached_later', @in), 'renamed visits visits_1', 'a new pipeline there leaves the partitions out too');

done_testing();
