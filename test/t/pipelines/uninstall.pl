# Removing the extension leaves nothing behind: no slot that retains WAL until the disk is full, and no publication.
# Also if the library was removed first, and in a database that was restored from a dump.
use strict;
use warnings;

use Clones qw(forget_original);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $node = new_node('main');
my $slots = q(SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'tk%');
my $publications = q(SELECT string_agg(pubname, ' ' ORDER BY pubname) FROM pg_publication);

sub restart_with
{
	my ($libraries) = @_;

	$node->adjust_conf('postgresql.conf', 'shared_preload_libraries', "'$libraries'");
	$node->restart;
	return;
}

create_server($node);
query($node, 'CREATE TABLE t (id int PRIMARY KEY)');
create_pipeline($node, 'uninstall', tables => ['t']);

#
# A restored database has the publications, but not their dependency on the extension, which a dump doesn't contain.
#
my $dump = "$PostgreSQL::Test::Utils::tmp_check/uninstall.dump";
query($node, 'CREATE DATABASE restored; CREATE DATABASE resumed');
$node->command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres') ], 'pg_dump');
foreach my $database (qw(restored resumed))
{
	$node->command_ok([ 'pg_restore', '-d', $node->connstr($database), $dump ], 'pg_restore');
	query($node, 'CREATE PUBLICATION tk_9_insert; CREATE PUBLICATION mine', database => $database);
	forget_original($node, $database);
	query($node, q(CALL kafka.resume('uninstall')), database => $database) if $database eq 'resumed';
	is(query($node, $publications, database => $database), 'mine tk_1_delete tk_1_insert tk_1_truncate tk_1_update tk_9_insert',
		"$database: publications before");
	query($node, 'DROP EXTENSION transactional_kafka CASCADE', database => $database);
	is(query($node, $publications, database => $database), 'mine tk_9_insert',
		'… and after DROP EXTENSION those that belong to no pipeline');
}
wait_until { query($node, $slots) eq '1' } 'the slot of a dropped pipeline to go';

#
# Without the library nobody could drop the slots.
#
restart_with('');
my $reason = qr/can't be dropped while the server runs without its library.*DETAIL:  Replication slot "(tk_\d+_1)".*HINT:  Add transactional_kafka to shared_preload_libraries/s;
fails_with($node, $_, $reason, "without the library: $_")
  foreach 'DROP EXTENSION transactional_kafka CASCADE', 'DROP SCHEMA public, kafka CASCADE', 'DROP OWNED BY CURRENT_USER CASCADE';
query($node, 'CREATE SCHEMA other; DROP SCHEMA other CASCADE; CREATE ROLE somebody; DROP OWNED BY somebody');
is(query($node, $slots), 1, 'other commands work');

restart_with('transactional_kafka');
wait_for_state($node, 'uninstall', 'running');
query($node, 'INSERT INTO t VALUES (1)');
all_sent($node, 'uninstall');

#
# Somebody circumvents this check. The slot is found when the library is back.
#
restart_with('');
query($node, 'SET session_replication_role = replica; DROP EXTENSION transactional_kafka CASCADE');
is(query($node, $slots), 1, 'event triggers are off: a slot stays');
is(query($node, $publications), '', '… but no publication');
restart_with('transactional_kafka');
wait_until { query($node, $slots) eq '0' } 'a scout to drop the slot';
my $dropped = qr/dropped replication slot "tk_\d+_1": it belongs to no pipeline/;
wait_until { logged($node, $dropped) >= 2 } 'the scout to log that';
is(logged($node, $dropped), 2, 'when the library is back the slot is dropped, and the log says so');

done_testing();
