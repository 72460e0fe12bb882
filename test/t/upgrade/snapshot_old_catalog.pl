# Snapshots work on the catalog of version 1.1, from the rows that this version has left, and across the update.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
query($node, q(CREATE EXTENSION transactional_kafka VERSION '1.1'));
create_server($node);

sub events
{
	my ($table) = @_;

	settle($node, 'old');
	return join ' ', sort map { $_->{op} . $_->{after}{id} } map { value($_) } consume("old.public.$table");
}

query($node, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1)") foreach qw(requested joined begun added updated);
create_pipeline($node, 'old', tables => [qw(requested joined begun)]);

# Version 1.1 has kept the number and the time of a snapshot that was to begin again.
query($node, <<'SQL');
CALL kafka.pause('old');
UPDATE kafka.snapshot SET existing = NULL, finished_at = NULL WHERE "table" = 'requested'::regclass;
UPDATE kafka.snapshot SET existing = NULL, finished_at = NULL, joined = pg_current_xact_id()
	WHERE "table" = 'joined'::regclass;
INSERT INTO kafka.copy_request SELECT pipeline_id, 'begun'::regclass, 'copy' FROM kafka.pipeline;
CALL kafka.resume('old');
BEGIN;
SELECT kafka.add_table('old', 'added');
INSERT INTO added VALUES (2);
COMMIT;
SQL
is(events($_), 'r1 r1', "the snapshot of table $_ that version 1.1 has asked for") foreach qw(requested joined begun);
is(events('added'), 'c2 r1', 'add_table() sends each row once');
is(query($node, q(SELECT extversion FROM pg_extension WHERE extname = 'transactional_kafka')), '1.1', '... by the old catalog');

query($node, <<'SQL');
CALL kafka.pause('old');
SELECT kafka.add_table('old', 'updated');
INSERT INTO updated VALUES (2);
ALTER EXTENSION transactional_kafka UPDATE;
CALL kafka.resume('old');
SQL
is(events('updated'), 'c2 r1', 'a snapshot that was asked for before the update');

done_testing();
