# The option continue_source in each format and envelope: all positions of a record are shifted, and it names the given
# database. managed/relay_takeover.pl has snapshots and repairs.
use strict;
use warnings;

use ForgetfulRegistry;
use JSON::PP ();
use Kcat qw(kcat_read);
use Test::More;
use TransactionalKafka;

my $shift    = 4_000_000_000_000_000;
my $registry = ForgetfulRegistry->new;
my $node     = new_node('main');
my %common   = (transaction_metadata => JSON::PP::true, metadata_headers => JSON::PP::true, topic_partitions => 1);
my %shifted  = (%common, continue_source => { database => 'elsewhere', lsn_shift => $shift });
my %fields   = (envelope => 'unwrapped', add_fields => [qw(source.lsn source.db source.sequence transaction.id)]);
my %cases    = (json => {}, flat => \%fields, avro => { format => 'avro' }, protobuf => { format => 'protobuf' });

sub make_varint
{
	my ($number) = @_;

	return $number < 128 ? chr $number : chr(128 | $number & 127) . make_varint($number >> 7);
}

create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, 'CREATE TABLE t (id int PRIMARY KEY)');
create_pipeline($node, 'continued', tables => ['t'], options => \%common);
create_pipeline($node, "continued_$_", tables => ['t'], options => { %shifted, %{ $cases{$_} } }) foreach keys %cases;
query($node, "INSERT INTO t VALUES ($_)") foreach 1, 2;
settle($node, "continued$_") foreach '', map { "_$_" } keys %cases;

my $own = (consume('continued.public.t'))[1];
my ($previous, $lsn) = map { $_ + $shift } @{ JSON::PP::decode_json(value($own)->{source}{sequence}) };
my $commit   = $own->{headers}{'pg.lsn'} + $shift;
my $id       = value($own)->{source}{txId} . ":$commit";
my $sequence = qq(["$previous","$lsn"]);
my $json     = (consume('continued_json.public.t'))[1];

is_deeply(
	[ @{ value($json)->{source} }{qw(lsn db sequence)}, value($json)->{transaction}{id}, $json->{headers}{'pg.lsn'} ],
	[ $lsn, 'elsewhere', $sequence, $id, $commit ], 'JSON');
is_deeply([ map { value($_)->{id} } (consume('continued_json.transaction'))[ 2, 3 ] ], [ $id, $id ], 'BEGIN and END');
my $flat = value((consume('continued_flat.public.t'))[1]);
is_deeply([ @$flat{qw(__source_lsn __source_db __source_sequence __transaction_id)} ],
	[ $lsn, 'elsewhere', $sequence, $id ], 'added fields');

# Avro doubles a number that isn't negative.
foreach my $case ([ avro => 2 * $lsn ], [ protobuf => $lsn ])
{
	my $bytes = kcat_read(broker(), "continued_$case->[0].public.t", format => '%s', from => 1);

	is_deeply([ grep { index($bytes, $_) < 0 } make_varint($case->[1]), 'elsewhere', $sequence, $id ], [], $case->[0]);
}
fails_with($node, q(SELECT kafka.alter_pipeline('continued', '{"continue_source": true}')),
	qr/or on a relay true/, 'true needs a relay');

$node->stop;
done_testing();
