# What no hint may have. test/run/tap checks the logs of all servers by it, and manual/hint_texts.pl the texts in src.
package HintFaults;

use strict;
use warnings;

use Exporter qw(import);

our @EXPORT_OK = qw(list_faults list_incomplete);

# All other functions of the extension need arguments.
my $of_relay   = qr/ask_for_rights|describe_progress|discard_readings|list_searched_places|place_notes|receive
  |stamp_notes/x;
my $needs_none = qr/check_failover|relay_$of_relay|rotate_key|stat_reset|wait_for/;

# Returns the statements that can't be typed as they stand. A value that only the user knows is written <like this>.
sub list_incomplete
{
	my ($hint) = @_;
	my @faults = map { "no arguments: $_" } $hint =~ /\bkafka\.(?!(?:$needs_none)\()\w+\(\)/g;

	push @faults, map { "an ellipsis: $_" }
	  $hint =~ /\bkafka\.\w+\([^()]*\.\.\.|\b(?:ALTER|CREATE|DROP) [A-Z ]+ \.\.\./g;
	push @faults, map { "an OID: $_" } $hint =~ /\bkafka\.\w+\('[^']*', '\d+'/g;
	return @faults;
}

# Returns these, and the remedies that do harm.
sub list_faults
{
	my ($hint) = @_;
	my @faults = list_incomplete($hint);

	push @faults, 'it deletes a topic' if $hint =~ /delete (?:the|its) topic/i;
	push @faults, 'it deletes keys without saying what is lost'
	  if $hint =~ /repair.*delete_stale/ && $hint !~ /only copy/;
	push @faults, 'it dismisses other kinds too' if $hint =~ /dismiss_warnings\((?:'[^']*'(?:, )?){0,2}\)/;
	return @faults;
}

1;
