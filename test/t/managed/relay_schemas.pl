# The schemas of a relay's records across the loss of the relay: the defaults of columns, and the
# numbers of Protobuf's fields. debezium/value_modes.pl compares the defaults of a new pipeline with Debezium's.
use strict;
use warnings;

use JSON::PP ();
use ManagedSource;
use Oracle qw(raw_records);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

my $source   = new_source('source');
my $registry = SchemaRegistry->new;
my %connect  = (scalars => 'debezium', schemas => \1, envelope => 'plain');
my %options  = (
	rs_schema  => { %connect, column_defaults => 'schema' },
	rs_replace => { %connect, column_defaults => 'replace_null' },
	rs_new     => { %connect, column_defaults => 'replace_null' },
	rs_proto   => { format => 'protobuf', envelope => 'plain' });

sub begin_relay
{
	my ($name) = @_;
	my $relay = new_node($name, "wal_retrieve_retry_interval = 200ms\nmax_worker_processes = 16\n");

	create_server($relay, options => { 'schema.registry.url' => $registry->url });
	create_relay($relay, 'rs', $source, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
	return $relay;
}

sub create
{
	my ($relay, @names) = @_;

	create_pipeline($relay, $_, tables => $_ eq 'rs_proto' ? [qw(members trailing_drop)] : ['orders'], settle => 0,
		options => { %{ $options{$_} }, snapshot => 'none', topic_partitions => 1 }) foreach @names;
	catch_up($relay);
	return;
}

sub migrate
{
	my ($relay, $sql) = @_;

	query($source, $sql);
	catch_up($relay);
	return;
}

# Returns the last record's key, the fields of its value that have defaults, and its value of "seen".
sub describe_last
{
	my ($pipeline) = @_;
	my $record = (raw_records("$pipeline.public.orders"))[-1];
	my $value  = JSON::PP::decode_json($record->{value});
	my @fields = map { $_->{field} } grep { exists $_->{default} } @{ $value->{schema}{fields} };

	return [ $record->{key}, "@fields", $value->{payload}{seen} ];
}

sub list_numbers
{
	my ($table) = @_;
	my (undef, $version) = $registry->ask(GET => "subjects/rs_proto.public.$table-value/versions/latest");

	return join ' ', map { tr/ //dr } $version->{schema} =~ /(\w+ = \d+);/g;
}

query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, placed timestamptz NOT NULL DEFAULT now(), seen date DEFAULT now(),
	channel text NOT NULL DEFAULT 'web');
CREATE TABLE members (id int PRIMARY KEY, fax text, email text, phone text);
CREATE TABLE trailing_drop (id int PRIMARY KEY, pin text);
SQL
my $order = 'DELETE FROM orders; INSERT INTO orders (id, seen) VALUES (1, NULL)';
my $old   = begin_relay('old');
create($old, qw(rs_schema rs_replace rs_proto));

# The migration marks the pipelines of 1.7 like this.
query($old, "CALL kafka.pause('$_')") foreach qw(rs_schema rs_replace);
query($old, 'UPDATE kafka.pipeline SET has_source_defaults = false, old_defaults = NULL');
query($old, "CALL kafka.resume('$_')") foreach qw(rs_schema rs_replace);
migrate($old, "$order; INSERT INTO members VALUES (1); INSERT INTO trailing_drop VALUES (1)");
my %keys = map { $_ => describe_last($_)->[0] } qw(rs_schema rs_replace);
unlike($keys{rs_schema}, qr/default/, 'the serial key of a pipeline of 1.7 has no default');

create($old, 'rs_new');
migrate($old, $order);
$keys{rs_new} = describe_last('rs_new')->[0];
like($keys{rs_new}, qr/"default":0/, 'that of a new pipeline has one');

sub has_defaults
{
	my ($when) = @_;

	is_deeply(describe_last('rs_schema'), [ $keys{rs_schema}, 'id placed seen channel', undef ],
		"$when an older pipeline has its key, and all defaults in its values");
	is_deeply(describe_last('rs_replace'), [ $keys{rs_replace}, 'id placed channel', undef ],
		"$when an older pipeline with replace_null has its key and its nulls");
	is_deeply(describe_last('rs_new'), [ $keys{rs_new}, 'id placed seen channel', 0 ],
		"$when a new pipeline has all defaults");
	return;
}

has_defaults('on the first relay');
migrate($old, 'ALTER TABLE members DROP fax; ALTER TABLE trailing_drop DROP pin; '
	  . 'INSERT INTO members VALUES (2); INSERT INTO trailing_drop VALUES (2)');
is(list_numbers('members'), 'id=1 email=3 phone=4', 'a dropped column leaves a gap in the numbers');
await_notes($source);
lose_relay($old, $source);

my $new = begin_relay('new');
create($new, sort keys %options);
migrate($new, "$order; INSERT INTO members VALUES (3, 'a\@example.org', '555')");
has_defaults('on a successor');
is(list_numbers('members'), 'id=1 email=3 phone=4', "a successor keeps the numbers of Protobuf's fields");
like((raw_records('rs_proto.public.members'))[-1]{value}, qr/\x08\x03\x1a\x0da\@example[.]org\x22\x03555\z/,
	'its records have these numbers');

migrate($new, 'ALTER TABLE members ADD note text; ALTER TABLE trailing_drop ADD note text; '
	  . 'INSERT INTO members VALUES (4); INSERT INTO trailing_drop VALUES (4)');
is(list_numbers('members'), 'id=1 email=3 phone=4 note=2001', 'a later column gets a new number');
is(list_numbers('trailing_drop'), 'id=1 note=2001', 'a later column does not get the number of a dropped last one');
is(query($new, 'SELECT pipeline, "table", kind FROM kafka.warnings'), '', 'the successor has no warning');

done_testing();
