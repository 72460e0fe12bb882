# A real Patroni drops the slot of a relay that is down, unless it has the setting that create_relay() proposes.
use strict;
use warnings;

use ManagedSource;
use Patroni;
use PostgreSQL::Test::Utils qw(command_ok);
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs Patroni: make patroni' if !$ENV{TK_PATRONI} || Patroni->missing;

my $cluster = Patroni->new({ loop_wait => 1, postgresql => { parameters => { wal_level => 'logical' } } }, 'source');
my $source  = $cluster->leader;
my $relay   = new_relay('relay');

# Returns the slots that are left. Patroni 3.0 reads the list of slots only after an event such as a restart.
sub restart_both
{
	$relay->stop;
	$cluster->call($source, POST => 'restart', {}) or die 'the source has not restarted';
	$cluster->await_loops($source, 3);
	query($source, 'INSERT INTO orders DEFAULT VALUES');
	$relay->start;
	return query($source, 'SELECT slot_name FROM pg_replication_slots');
}

query($source, 'CREATE TABLE orders (id serial PRIMARY KEY)');
my $said = try_sql($relay, "CALL kafka.create_relay('shop', " . quote(address_of($source)) . store_argument() . ')');
like($said, qr/WARNING: +Patroni manages the source/, 'create_relay() recognizes Patroni');
is(restart_both(), '', 'Patroni drops the slot');
my $hint = relay_becomes($relay, qr/^slot_lost/, '... and the relay says so');

my ($entry) = $said =~ /add (\{.*\}) to ignore_slots/ or die "no setting in: $said";
command_ok([ 'patronictl', '-c', $cluster->file_of($source), qw(edit-config --force -s), "ignore_slots=[$entry]" ],
	"Patroni takes the hint's setting");
$cluster->await_loops($source, 3);
run_hint($relay, $hint);
is(restart_both(), 'kafka_relay_shop', '... and then keeps the slot');
has_copies($relay, $source, 'the relay goes on');

$relay->stop;
done_testing();
