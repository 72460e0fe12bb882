# The real migrations of Airflow: up, down and up again. They change primary keys, swap tables, and drop tables that
# come back later. "make applications" installs it.
use strict;
use warnings;

use Application;

test_application(
	'airflow',
	spared     => ['alembic_version'],
	rules      => [ [ '.*\.map_index' => '-1' ] ],
	compare_at => [ 'up to 2.1.4', 'up to the end', 'down to 2.0.0', 'up again to the end' ],
	repaired   => [qw(dag dag_run rendered_task_instance_fields task_reschedule)],
	rekeyed    => [qw(task_instance xcom rendered_task_instance_fields)]);
