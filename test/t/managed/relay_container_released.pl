# A container whose relay has released its source stays so over a restart, new variables and a lost volume. With
# "confirm": "disk" the progress record gets the source's lower position although nobody writes.
use strict;
use warnings;

use Container;
use ManagedSource;
use SourceUpgrade;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, 'CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (1)');
my %variables = (
	RELAY_NAME    => 'resting',
	RELAY_SOURCE  => address_of($source),
	RELAY_BROKERS => broker(),
	RELAY_INCLUDE => 'public\..*',
	RELAY_OPTIONS => '{"topic_partitions": 1}',
	RELAY_STORE   => 'false',
	RELAY_ADOPT   => 'true');
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

sub starts_released
{
	my ($event) = @_;

	$container->start;
	$container->health_becomes(qr/^0: healthy\nrelay "resting": stopped: it has released/, "$event keeps the release");
	is(query($source, 'SELECT count(*) FROM pg_replication_slots'), 0, "$event creates no slot");
	return;
}

sub write_note
{
	my ($id) = @_;

	skip_wal($source);
	query($source, "INSERT INTO notes VALUES ($id)");
	catch_up($relay);
	return;
}

$container->start;
$container->health_becomes(qr/^0: healthy/, 'the container runs');
catch_up($relay);
write_note(2);
release_source($relay);
$container->kill_all;
starts_released('a restart');
$container->kill_all;
$variables{RELAY_SOURCE} .= ' connect_timeout=60';
starts_released('a new connection string');
$source = restore_dump($source, 'restored');
$container->lose_volume;
starts_released('a lost volume');
resync_unchanged($relay);
write_note(3);

$source = upgrade_source($relay, $source, 'restored_again', by => \&restore_dump);
my $progress = pipeline_field($relay, 'resting', 'progress_topic');
ok(wait_until(sub {
	my ($sent) = (consume($progress))[-1]{payload} =~ /"source_lsn":"(.*?)"/;

	query($source, "SELECT '$sent' <= pg_current_wal_lsn()") eq 't';
}, 'the new position'), 'the progress record has a position that the new source has');
write_note(4);
is(join(' ', map { value($_)->{after}{id} } consume('resting.public.notes')), '1 2 3 4', 'each row is sent once');
is(query($relay, 'SELECT count(*) FROM kafka.warnings'), 0, 'there is no warning');

$container->kill_all;
done_testing();
