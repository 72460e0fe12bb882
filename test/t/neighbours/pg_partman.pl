# The real pg_partman: it creates partitions ahead, moves rows out of the default partition, and removes old partitions.
use strict;
use warnings;

use Neighbours qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);
use Swaps qw(warnings_of kinds_of);
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = start_with_extension('pg_partman', schema => 'partman');

# Version 5 has dropped the type "native", and has moved the parameter.
my $version = query($node, q(SELECT extversion FROM pg_extension WHERE extname = 'pg_partman'));
my $type = $version =~ /^4/ ? 'native' : 'range';

sub partition_of { my ($id) = @_; return query($node, "SELECT tableoid::regclass FROM events WHERE id = $id"); }

query($node, <<'SQL');
CREATE TABLE events (id int PRIMARY KEY, what text) PARTITION BY RANGE (id);
CREATE TABLE visits (id int, at timestamptz NOT NULL, PRIMARY KEY (id, at)) PARTITION BY RANGE (at);
SQL
create_pipeline($node, 'partman', tables => [qw(events visits)]);

runs_quietly($node, <<"SQL", 'create_parent()');
SELECT partman.create_parent('public.events', 'id', p_type => '$type', p_interval => '10', p_premake => 2);
SELECT partman.create_parent('public.visits', 'at', p_type => '$type', p_interval => '1 day');
SQL
settle($node, 'partman');
query($node, <<'SQL');
INSERT INTO events VALUES (1), (2), (11), (21);
INSERT INTO visits SELECT i, now() + (i - 3) * interval '1 day' FROM generate_series(1, 5) i;
SQL
runs_quietly($node, 'CALL partman.run_maintenance_proc()', 'maintenance');
settle($node, 'partman');
query($node, <<'SQL');
INSERT INTO events VALUES (31), (41);
UPDATE events SET what = 'changed' WHERE id = 31;
DELETE FROM events WHERE id = 2;
SQL
is(partition_of(41), 'events_p40', 'maintenance has created partitions');
is(history_of(records_of($node, 'partman', 'events')), '1:c 2:cd 11:c 21:c 31:cu 41:c',
	'all go to the topic of the root');
is_verified($node, 'partman', 'events', 5, 'partitions by id');
is_verified($node, 'partman', 'visits', 5, 'partitions by time');

query($node, 'INSERT INTO events VALUES (71), (72)');
is(partition_of(71), 'events_default', 'rows beyond the last partition are in the default one');
runs_quietly($node, q(CALL partman.partition_data_proc('public.events', p_wait => 0)), 'partition_data_proc()');
is(partition_of(71), 'events_p70', 'it has moved them');
is_verified($node, 'partman', 'events', 7, 'after the move');
has_no_warnings($node);

# Retention counts back from the highest id, which is 72.
foreach my $case ([ 'detaches', 'true', 60, 6 ], [ 'drops', 'false', 50, 5 ])
{
	my ($verb, $keep, $retention, $rows) = @$case;

	query($node, <<"SQL");
UPDATE partman.part_config SET retention = '$retention', retention_keep_table = $keep
WHERE parent_table = 'public.events'
SQL
	like(warnings_of($node, 'SELECT partman.run_maintenance()'),
		qr/was detached or dropped/, "retention $verb: a WARNING");
	is(kinds_of($node, 'partman', 'events'), 'partition_removed', '... and a row in the view');
	settle($node, 'partman');
	is(verify($node, 'partman', 'events'), "different: $rows matching, 1 stale", '... and the key stays');
	is(repair($node, 'partman', 'events', delete_stale => 1),
		"equal: $rows matching, 1 deleted", 'repair() deletes it');
}

runs_quietly($node, <<'SQL', 'retention with ignore_warnings');
SELECT kafka.set_table('partman', 'events', '{"ignore_warnings": ["partition_removed"]}');
SELECT partman.drop_partition_id('public.events', p_retention => 40);
SQL
is(partition_of(21), '', 'it has dropped a partition with a row');
has_no_warnings($node);

done_testing();
