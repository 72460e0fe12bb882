# From PostgreSQL 18 on, writes fail if the replica identity has an unpublished generated column. No hint leads there.
use strict;
use warnings;

use Hints qw(follow_hint follow_warning_hint);
use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'client_min_messages = error');
plan skip_all => 'the rule needs PostgreSQL 18' if $node->pg_version < 18;

my $by_index = [ qr/USING INDEX/, \'wide' ];
my $by_name  = q(SELECT kafka.set_table('computing', 't', '{"key": ["name"]}'));
my $filter   = q(CREATE PUBLICATION other FOR TABLE t WHERE (name > '') WITH (publish_generated_columns = stored));

sub create_table
{
	return query($node, <<'SQL');
DROP PUBLICATION IF EXISTS other;
SELECT kafka.remove_table('computing', oid) FROM pg_class WHERE relname = 't';
DROP TABLE IF EXISTS t;
CREATE TABLE t (id int PRIMARY KEY, name text NOT NULL CONSTRAINT wide UNIQUE, n int);
SELECT kafka.alter_pipeline('computing', '{"generated_columns": false, "skip_unchanged": null}');
SELECT kafka.add_table('computing', 't');
INSERT INTO t VALUES (1, 'a', 0);
SQL
}

my $count = 0;

sub sends_update
{
	my ($name) = @_;

	query($node, 'UPDATE t SET n = ' . ++$count);
	settle($node, 'computing');
	is(value((consume('computing.public.t'))[-1])->{after}{n}, $count, $name);
	return is(query($node, q(SELECT reason FROM kafka.warnings WHERE kind = 'key_not_logged')), '', '... with its key');
}

create_server($node);
query($node, 'CREATE TABLE idle (id int PRIMARY KEY)');
create_pipeline($node, 'computing', tables => ['idle'], options => { topic_partitions => 1 });

create_table();
query($node, <<'SQL');
SELECT kafka.alter_pipeline('computing', '{"generated_columns": null}');
ALTER TABLE t REPLICA IDENTITY FULL, ADD g int GENERATED ALWAYS AS (id) STORED
SQL
sends_update('by default a stored column is published, and so FULL needs no step');

foreach my $case (
	[ STORED  => 'SELECT', qr/IDENTITY DEFAULT/ ],
	[ VIRTUAL => q(SELECT kafka.set_table('computing', 't', '{"where": "id > 0"}')), qr/IDENTITY DEFAULT/ ],
	[ STORED  => $by_name, qr/generated_columns/ ],
	[ STORED  => $filter,  qr/generated_columns/ ],
	[ STORED  => q(SELECT kafka.set_table('computing', 't', '{"partition_by": ["name"]}')), qr/generated_columns/ ],
	[ STORED  => q(SELECT kafka.alter_pipeline('computing', '{"skip_unchanged": true}')),   qr/generated_columns/ ],
	[ VIRTUAL => $by_name, $by_index ],
	[ VIRTUAL => $filter,  $by_index ])
{
	my ($kind, $need, $step) = @$case;

	create_table();
	query($node, "ALTER TABLE t REPLICA IDENTITY FULL; $need; ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) $kind");
	follow_warning_hint($node, 't', 'key_not_logged', [$step]);
	sends_update("the hint for FULL and a $kind column has an UPDATE sent after: $need");
}

foreach my $option ('"key": ["name"]', '"partition_by": ["name"]', '"where": "name IS NOT NULL"')
{
	my $call = "SELECT kafka.set_table('computing', 't', '{$option}')";

	create_table();
	$node->psql('postgres', "ALTER TABLE t ADD g int GENERATED ALWAYS AS (id); $call", stderr => \my $error);
	follow_hint($node, $error =~ /^HINT:  (.*)/m, [$by_index]);
	query($node, $call);
	sends_update("the error for $option does not propose FULL");
}

create_table();
query($node, 'ALTER TABLE t ADD g int GENERATED ALWAYS AS (id), REPLICA IDENTITY NOTHING');
follow_hint($node, query($node, q(SELECT hint FROM kafka.warnings WHERE reason ~ 'will fail')), [$by_index]);
sends_update('... nor does the warning for a table without an identity');

done_testing();
