# Each guard of a successor's file has one case: at a clone's address, with a changed file, and with the notes of
# version 1.7. relay_container_successors.pl has the variants, under load.
use strict;
use warnings;

use Container;
use ManagedSource;
use Objections;
use PostgreSQL::Test::Cluster;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

plan skip_all => '"where" needs PostgreSQL 15' if $source->pg_version < 15;
query($source, <<'SQL');
CREATE ROLE reader LOGIN REPLICATION;
CREATE TABLE secrets (id int PRIMARY KEY);
CREATE TABLE orders (id int PRIMARY KEY, card text DEFAULT '4111', phone text DEFAULT '555');
CREATE TABLE items (id int PRIMARY KEY);
CREATE TABLE sums (id int PRIMARY KEY);
CREATE TABLE staff (id int PRIMARY KEY);
INSERT INTO orders VALUES (1);
SQL
my %variables = (URL => address_of($source), BROKERS => broker(), KEY => 'k' x 32);
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};
my $file      = <<'END';
name: heirs
source:
  url: ${URL} user=reader
  include: public[.].*
  exclude: public[.]secrets
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: ${KEY}
pipelines:
  heirs:
    topic_partitions: 1
    auto_repair: off
    exclude: public[.]staff
    column_rules: [{pattern: '.*[.]phone', mask: hash}]
    tables:
      orders: {mask: {card: omit}}
      items: {where: id > 0}
END

# The arguments are pairs of a text of the file and its replacement.
sub edit
{
	my ($text, %changes) = ($file, @_);

	$text =~ s/\Q$_\E/$changes{$_}/ or die "the file lacks $_" foreach keys %changes;
	return $text;
}

sub apply
{
	$container->write_file($_[0]);
	return $container->run_script(['apply']);
}

sub lose_container
{
	catch_up($relay);
	await_notes($source);
	return $container->lose_volume;
}

sub start_with
{
	$container->write_file($_[0]);
	$container->start;
	return $container->run_script(['apply']);
}

sub list_orders
{
	my @rows = map { value($_)->{after} } consume('heirs.public.orders');

	return join ' ', map { join ':', $_->{id}, $_->{card} // () } @rows;
}

my $more = "  heirs_more: {topic_partitions: 1, include: 'public[.]sums'}\n";
$container->prepare_source($source, $file, 'reader');
like(start_with($file . $more), qr/^0: /, 'the first container applies the file');
lose_container();
query($source, 'INSERT INTO orders VALUES (2)');

# Staging gets a clone of the source, with one more pipeline, and then with a stricter mask.
my $clone = PostgreSQL::Test::Cluster->new('clone');
$source->backup('base');
$clone->init_from_backup($source, 'base');
$clone->start;
query($clone, 'INSERT INTO orders VALUES (-1)');
$variables{URL} = address_of($clone);
objects(start_with("$file$more  staging: {}\n"),
	pipeline_beside_heirs => qr/"staging" would be created, although the lost relay did not have it/);
objects(apply(edit('mask: hash' => 'mask: omit') . $more), address => qr/"url" has another host, port or database/);
$container->lose_volume;
$clone->stop;
$variables{URL} = address_of($source);

objects(
	start_with(edit("  exclude: public[.]secrets\n" => '', 'public[.].*' => 'public[.](?!sums).*')),
	exclude_lost  => qr/source: "exclude" no longer has "public\[.\]secrets"/,
	table_removed => qr/source: table public.sums would no longer be sent/);
is(query($source, q(SELECT string_agg(DISTINCT tablename, ' ') FROM pg_publication_tables WHERE schemaname = 'public')),
	'items orders staff sums', 'a refused successor has changed no publication');

# The heirs are created and reviewed when the code has allowed the end of the other pipeline.
my $result = apply(edit('${KEY}' => '${KEY}_2'));
objects($result, pipeline_lost => qr/the file lacks the lost pipeline "heirs_more"/);
$file = 'allow: [' . list_codes($result) . "]\n$file";
my $option = 'auto_repair: off';
foreach my $case (
	[ '${KEY}',     '${KEY}_2',            mask_key    => qr/the lost pipeline had another mask_key/ ],
	[ 'mask: hash', 'mask: none',          column      => qr/"phone" of table public.orders would be sent in clear/ ],
	[ 'id > 0',     'id > 1',              where       => qr/table public.items would be sent with another "where"/ ],
	[ $option,      'bare_key: true',      key_form    => qr/table public.orders has a new key/ ],
	[ $option,      'topic_prefix: other', lost_option => qr/the lost pipeline had no option "topic_prefix"/ ])
{
	my ($old, $new, @objections) = @$case;

	objects(apply(edit($old => $new)), @objections);
}
is(list_orders(), '1', 'nothing is sent while the file is refused');

$file = edit('{mask: {card: omit}}' => '{}');
like(apply($file), qr/^0: /, 'a file that only lacks a mask needs no further code') or die 'the heir does not send';
query($source, 'INSERT INTO orders VALUES (3)');
catch_up($relay);
is(list_orders(), '1 2 3', "the heir sends the slot's changes with the lost mask, and none of the clone");

# With "confirm: disk" only the volume has the fourth order.
like(apply($file =~ s/^source:\n/$&  confirm: disk\n/mr), qr/^0: /, 'the relay confirms what its disk has');
query($relay,  q(CALL kafka.pause('heirs')));
query($source, 'INSERT INTO orders VALUES (4)');
my $written = query($source, 'SELECT pg_current_wal_lsn()');
wait_until { query($source, "SELECT confirmed_flush_lsn >= '$written' FROM pg_replication_slots") eq 't' }
'the slot to pass the order';
wait_until { query($source, q(SELECT count(*) FROM kafka_relay_heirs.message
	WHERE NOT body ? 'until' AND body -> 'note' ? 'paused')) } 'the note of the pause';
my $id = query($relay, 'SELECT id FROM kafka.relay');
$container->lose_volume;
$result = start_with($file);
objects($result, lost_disk => qr/source: the lost relay's volume may have changes that both Kafka and the slot lack/);
is(query($source, 'SELECT relay FROM kafka_relay_heirs.heartbeat'), $id, 'the lost volume could still go on');
like($container->allow($result), qr/^0: /, 'the code gives that volume up');
wait_until { pipeline_field($relay, 'heirs', 'state') eq 'stopped' } 'the inherited pause';
query($relay,  q(CALL kafka.resume('heirs')));
query($source, 'INSERT INTO orders VALUES (5)');
catch_up($relay);
is(list_orders(), '1 2 3 5', 'the heir needs no second permission');

# The notes of version 1.7 have no patterns, hidden names or address, so each difference needs a code.
lose_container();
query($source, q(UPDATE kafka_relay_heirs.message SET body = body #- '{note, rules}' #- '{note, address}';
	DELETE FROM kafka_relay_heirs.message WHERE body #>> '{note, of}' = 'hidden_name'));
$file = edit(
	"  exclude: public[.]secrets\n" => '',
	"  mask_key: \${KEY}\n"         => '',
	$option                         => 'transactional_id_prefix: heirs_other',
	'public[.]staff'                => 'public[.]sums',
	'{where: id > 0}'               => '{topic: heirs_items}',
	'orders: {}'                    => 'orders: {where: id > 1}',
	"column_rules: [{pattern: '.*[.]phone', mask: hash}]" =>
	  "table_rules: [{pattern: '.*', options: {ignore_warnings: [truncated]}}]");
objects(start_with($file), lost_settings => qr/the lost relay had other patterns or options/);
$container->prepare_source($source, $file, 'reader');
objects(
	apply($file),
	lost_identity  => qr/the lost pipeline had the transactional_id_prefix/,
	lost_masks     => qr/the lost pipeline had the masks .*"phone": "hash".* for table public.orders/,
	lost_selection => qr/the lost pipeline had the option "where" for table public.items/,
	lost_added     => qr/the lost pipeline had no option "where" for table public.orders/,
	lost_topic     => qr/the lost pipeline had the topic "heirs.public.items"/,
	lost_left      => qr/the lost pipeline sent table public.sums/,
	lost_joined    => qr/the lost pipeline did not send table public.staff/,
	lost_unknown   => qr/table public.secrets would be sent, and the notes of the lost relay don't tell/);

$container->kill_all;
done_testing();
