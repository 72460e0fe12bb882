# Asserts the objections with which kafka-relay refuses a file.
#
# test/unit/relay/test_objections.py fails unless each kind of objection has a case. It finds a case
# in a file that uses this module by the form "kind => qr/text/".
package Objections;

use strict;
use warnings;

use Exporter qw(import);
use List::Util qw(pairs);
use Test::More ();

our @EXPORT = qw(objects list_codes);

# Takes the result of Container::run_script(), and pairs of a kind and a pattern for its line in the refusal.
sub objects
{
	my ($result, @expected) = @_;
	my ($lines) = $result =~ /\A3: .*?\bERROR: [^\n]*need your permission\nDETAIL: (.*?)^HINT: [^\n]*--allow/ms;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $pair (pairs @expected)
	{
		Test::More::like($lines, $pair->value, 'the file is refused with the objection ' . $pair->key)
		  or Test::More::diag($result);
	}
	return;
}

# Returns the codes for the file that a refusal names.
sub list_codes { return join ', ', $_[0] =~ /(?|"allow: \[(.*?)\]"|add (.*?) to the file's list)/; }

1;
