# For tests of the options start_slot and start_offset: a slot that stands for a connector's, and the offsets that the
# connector would store.
package Takeover;

use strict;
use warnings;

use Exporter qw(import);
use JSON::PP ();
use TransactionalKafka;

our @EXPORT = qw(list_offsets takeover_call check_takeover changes_in);

my %message_types = (B => 'BEGIN', C => 'COMMIT', I => 'INSERT', U => 'UPDATE', D => 'DELETE', T => 'TRUNCATE');

# Returns the offset after each message that slot "debezium" has for publication "dbz". debezium/takeover_debezium.pl has
# real ones.
sub list_offsets
{
	my ($node) = @_;
	my (@offsets, $commit, $processed, $count);

	foreach my $row (split /\n/, query($node, <<'SQL'))
SELECT lsn - '0/0', xid, chr(get_byte(data, 0))
FROM pg_logical_slot_peek_binary_changes('debezium', NULL, NULL, 'proto_version', '1', 'publication_names', 'dbz')
SQL
	{
		my ($lsn, $xid, $letter) = split /\|/, $row;
		my $type = $message_types{$letter} // next;

		$count = $type =~ /BEGIN|COMMIT/ ? 0 : $count && $lsn == $processed ? $count + 1 : 1;
		$processed = $lsn if $type ne 'BEGIN';
		$commit = $lsn if $type eq 'COMMIT';
		my %offset = (lsn => $lsn, txId => $xid, lsn_proc => $processed, lsn_commit => $commit,
			lsn_events_processed => $count);
		push @offsets, { messageType => $type, map { $offset{$_} ? ($_ => 0 + $offset{$_}) : () } keys %offset };
	}
	return @offsets;
}

sub arguments
{
	my (%options) = @_;

	return q{publication => } . quote(delete $options{publication} // 'dbz') . ', options => '
	  . quote(JSON::PP->new->canonical->encode({ start_slot => 'debezium', %options }));
}

# Returns the call that creates a pipeline with these options, by default from that slot and publication.
sub takeover_call
{
	my ($name, %options) = @_;

	return "CALL kafka.create_pipeline('$name', 'kafka', " . arguments(%options) . ')';
}

# Returns the rows of kafka.check() whose item matches, as "state: found".
sub check_takeover
{
	my ($node, $name, $item, %options) = @_;

	return query($node,
		"SELECT state || ': ' || found FROM kafka.check('kafka', '$name', "
		  . arguments(%options) . ") WHERE item ~ '$item'");
}

# Returns the operation and the id of each record, such as "c1 d1 t1". "t" is a tombstone.
sub changes_in
{
	my ($topic) = @_;

	return join ' ',
	  map { (defined $_->{payload} ? value($_)->{op} : 't') . ($_->{key} =~ /(\d+)/)[0] } consume($topic);
}

1;
