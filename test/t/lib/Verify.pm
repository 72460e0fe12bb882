# For tests of kafka.verify() and kafka.repair(): damages topics, and shows the results.
package Verify;

use strict;
use warnings;

use Carp qw(croak);
use Exporter qw(import);
use KafkaRequest ();
use Time::HiRes qw(time);
use TransactionalKafka;

our @EXPORT_OK = qw(plant verify repair summary verification await_phase warning_kinds);

sub nullable
{
	my ($bytes) = @_;
	return defined $bytes ? KafkaRequest::varint(length $bytes) . $bytes : KafkaRequest::varint(-1);
}

# Writes records as another program would: plant($topic, { key =>, value =>, partition => 0, header_list => [...] }, ...).
# Those of read_bytes() fit, and so an old record can be sent again.
sub plant
{
	my ($topic, @records) = @_;

	foreach my $planted (@records)
	{
		my @headers = @{ $planted->{header_list} || [] };
		my $fields = pack('c', 0) . KafkaRequest::varint(0) x 2 . nullable($planted->{key}) . nullable($planted->{value})
		  . KafkaRequest::varint(@headers / 2) . join '', map { nullable($_) } @headers;
		my $now = int(time * 1000) + 1;
		my $body = pack('s>l>q>q>q>s>l>l>', 0, 0, $now, $now, -1, -1, -1, 1) . nullable($fields);
		my $batch = pack('q>l>l>cN', 0, 4 + 1 + 4 + length $body, -1, 2, KafkaRequest::crc32c($body)) . $body;
		my $error = unpack 'x4 n/x x4 x4 s>', KafkaRequest::call(broker(), 0, 3,
			pack('s> s>l>l> n/a* l>l> N/a*', -1, -1, 10000, 1, $topic, 1, $planted->{partition} || 0, $batch));

		croak "writing to $topic: error $error" if $error;
	}
	return;
}

# Returns a table's row of kafka.verifications as text, without the counts that are 0: "different: 7 matching, 1 stale".
sub verification
{
	my ($node, $pipeline, $table, %o) = @_;
	my $has_expired = query($node, <<'SQL', %o);    # The catalog of version 1.2 lacks this column.
SELECT count(*) FROM pg_attribute WHERE attrelid = 'kafka.verifications'::regclass AND attname = 'expired'
SQL
	my $counts = join ', ', map { "nullif($_, 0) || ' $_'" } grep { $has_expired || $_ ne 'expired' }
	  qw(matching missing stale different expired unsettled foreign_records damaged_records repaired deleted);

	return query($node, <<"SQL", %o);
SELECT result || ': ' || CASE WHEN matching IS NULL THEN reason ELSE concat_ws(', ', $counts) END
FROM kafka.verifications WHERE pipeline = '$pipeline' AND "table" = '$table'::regclass
SQL
}

# These call the procedure, and return the same.
sub verify
{
	my ($node, $pipeline, $table, %o) = @_;

	query($node, "SET client_min_messages = error; CALL kafka.verify('$pipeline', '$table')", %o);
	return verification($node, $pipeline, $table, %o);
}

sub repair
{
	my ($node, $pipeline, $table, %o) = @_;
	my $flags = delete $o{delete_stale} ? 'true' : 'false';
	my $procedure = delete $o{send_expired} ? 'repair_expired' : 'repair';

	query($node, "SET client_min_messages = error; CALL kafka.$procedure('$pipeline', '$table', $flags)", %o);
	return verification($node, $pipeline, $table, %o);
}

# Returns the messages of a call.
sub summary
{
	my ($node, $call) = @_;

	$node->psql('postgres', "SET client_min_messages = notice; $call", stderr => \my $summary, on_error_die => 1);
	return $summary;
}

# Returns the kinds of a table's warnings, in alphabetical order.
sub warning_kinds
{
	my ($node, $table) = @_;
	return query($node,
		qq(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table" = '$table'::regclass));
}

sub await_phase
{
	my ($node, $phase) = @_;
	return wait_until { query($node, "SELECT pid FROM kafka.stat_progress_verify WHERE phase = '$phase'") } "the phase $phase";
}

1;
