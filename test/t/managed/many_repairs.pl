# A migration alters the tiny tables of many tenants, and auto_repair takes them in groups: in the server, and through a
# relay that stores nothing. The long tier has 1,000 tables, and compares the time with that of their snapshots.
use strict;
use warnings;

use AutoRepair;
use ManagedSource;
use Test::More;
use Tier qw(is_check_all);
use Time::HiRes qw(time);
use TransactionalKafka;

# So many topics would slow the shared broker down.
local $ENV{BROKER} = is_check_all() ? start_broker('many')->address : $ENV{BROKER};

my $source  = new_source('source', "client_min_messages = error\n");
my $relay   = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");
my $tenants = is_check_all() ? 1000 : 4;
my %options = (topic_partitions => 1);

# Runs the statements for each tenant, with its number for @.
sub for_tenants
{
	my ($node, $sql) = @_;

	$node->safe_psql('postgres', join ";\n", map { $sql =~ s/@/$_/gr } 1 .. $tenants);
	return;
}

create_relay($relay, 'many', $source, q(options => '{"store": false, "confirm": "kafka"}'));
foreach my $schema (qw(unstored direct))
{
	my $node     = $schema eq 'direct' ? $relay : $source;
	my $pipeline = "many_$schema";

	# Tenants have different columns, so a member of a group must not be read as another.
	query($node, "CREATE SCHEMA $schema");
	for_tenants($node, "CREATE TABLE $schema.t@ (id int PRIMARY KEY, v@ int);
		INSERT INTO $schema.t@ SELECT generate_series(1, 20), @");
	catch_up($relay);

	my $begun = time;
	create_pipeline($relay, $pipeline, options => { %options, include => "$schema\[.].*" });
	catch_up($relay);
	my $snapshots = time - $begun;

	# The repairs begin only when the migration is over, so that the time is theirs alone.
	query($relay, qq(SELECT kafka.alter_pipeline('$pipeline', '{"auto_repair": "off"}')));
	for_tenants($node, "ALTER TABLE $schema.t@ ADD active boolean NOT NULL DEFAULT true");
	catch_up($relay);
	$begun = time;
	query($relay, qq(SELECT kafka.alter_pipeline('$pipeline', '{"auto_repair": "all"}')));
	my $left;
	while (($left = query($relay, 'SELECT count(*) FROM kafka.warning')) > 0)
	{
		wait_until { query($relay, 'SELECT count(*) FROM kafka.warning') < $left } 'a further repair';
	}
	my $repairs = time - $begun;

	is(query($relay, "SELECT result, matching, repaired, count(*) FROM kafka.verifications
		WHERE pipeline = '$pipeline' GROUP BY 1, 2, 3"), "equal|20|20|$tenants", "$schema: each table is repaired");
	is(scalar(() = consume("$pipeline.$schema.t$tenants")), 40, "$schema: each row has come once more");
	is_mirrored($node, "$pipeline.$schema.t2", "TABLE $schema.t2", "$schema: a topic has the new column");
	next unless is_check_all();
	diag sprintf '%s: snapshots %.1f s, repairs %.1f s, ratio %.1f', $schema, $snapshots, $repairs,
	  $repairs / $snapshots;
	cmp_ok($repairs / $snapshots, '<=', 5, "$schema: the repairs take at most five times as long as the snapshots");
}

#
# Members that need more than rows, or don't belong in a group
#
query($relay, <<'SQL');
SELECT kafka.alter_pipeline('many_direct', '{"auto_repair": "off"}');
CREATE TABLE direct.large (id int PRIMARY KEY, filler text) WITH (fillfactor = 10);
INSERT INTO direct.large SELECT generate_series(1, 200), repeat('x', 900);
SQL
all_sent($relay, 'many_direct');
query($relay, <<'SQL');
TRUNCATE direct.t1; INSERT INTO direct.t1 VALUES (1, 0);
ALTER TABLE direct.t2 DROP CONSTRAINT t2_pkey, ADD PRIMARY KEY (id, v2);
ALTER TABLE direct.t3 ALTER id TYPE int USING id + 100;
ALTER TABLE direct.large ALTER id TYPE int USING id + 100;
SELECT kafka.alter_pipeline('many_direct', '{"auto_repair": "all"}');
SQL
my @rekeyed = map { "direct.$_" } qw(large t2 t3);
my $kept    = join "\n", map { "$_ key_changed: stale keys stay.*" } @rekeyed;
warnings_become($relay, qr/\A$kept\z/, 'a group with stale keys, new keys and a large table is repaired');
is(query($relay, "SELECT missing + different FROM kafka.verifications WHERE \"table\" = '$_'::regclass"),
	0, "the topic of $_ has the rows with their new keys") foreach @rekeyed;
query($relay, "CALL kafka.repair('many_direct', '$_', delete_stale => true)") foreach @rekeyed;
warnings_become($relay, '', 'the keys of an old form are deleted only on request');
is_mirrored($relay, "many_direct.direct.$_", "TABLE direct.$_", "the topic of $_ equals its table")
  foreach qw(t1 t2 t3 large);

# A locked table ends its group. The other members are then repaired alone, while the lock lasts.
my $log = -s $relay->logfile;
query($relay, q(SELECT kafka.alter_pipeline('many_direct', '{"auto_repair": "off"}')));
query($relay, "ALTER TABLE direct.t$_ ADD rank int DEFAULT 1") foreach 1 .. 3;
all_sent($relay, 'many_direct');
my $holder = open_session($relay);
set_failpoint($relay, 'verify-table-locked:wait');
query($relay, q(SELECT kafka.alter_pipeline('many_direct', '{"auto_repair": "all"}')));
wait_until { logged($relay, qr/fail-point "verify-table-locked" waits/, $log) } 'a group to read its first table';
is(query($relay, q(SELECT tables_total, (SELECT count(*) FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
	WHERE l.pid = p.pid AND relnamespace = 'direct'::regnamespace AND relkind = 'r') FROM kafka.stat_progress_verify p)),
	'3|1', 'a group locks one table at a time');
$holder->($_) foreach 'BEGIN', 'LOCK direct.t2';
set_failpoint($relay, '');
warnings_become($relay, qr/\Adirect.t2 column_added: .*\z/, 'a locked table delays its group only once');
ok(logged($relay, qr/group of tables was interrupted, and each is tried alone/, $log), 'the log tells of the group');
$holder->('COMMIT');
warnings_become($relay, '', 'the locked table is repaired later');

$_->stop foreach $relay, $source;
done_testing();
