# Takes the statements out of a hint, and runs them as they stand. warnings/hints.pl does so for each kind of warning
# and each state, and managed/unstored_hints.pl for a relay.
package Hints;

use strict;
use warnings;

use Carp qw(croak);
use Exporter qw(import);
use HintFaults qw(list_faults);
use Test::More ();
use TransactionalKafka;

our @EXPORT_OK = qw(list_statements follow_hint follow_state_hint follow_warning_hint);

# A statement begins with a keyword. DDL and a query of a view last to the end of their sentence.
my $call = qr/[\w.]+(\((?:'[^']*'|[^()']|(?-1))*\))/;
my $statement = qr/
	\b(?:CALL|SELECT)\ $call (?:,\ $call)* (?:\ FROM\ $call\ \w+ | \ FROM\ kafka\.\w+\ WHERE\ (?:'[^']*'|[^'.])*)?
	| \b(?:ALTER\ (?:TABLE|DATABASE|PUBLICATION|SUBSCRIPTION|USER)|CREATE\ UNIQUE\ INDEX)\ .*?(?=\.(?:\ [A-Z]|$))/x;

sub list_statements
{
	my ($hint) = @_;
	my @statements;

	push @statements, $1 while $hint =~ /($statement)/g;
	return @statements;
}

# Runs a step on the server that its hint names. On a relay a step that changes a table must say "at the source".
sub run_step
{
	my ($node, $hint, $words, $sql, %in) = @_;
	my $source = delete $in{source};

	return query($node, $sql, %in) if !$source || $sql =~ /^(?:CALL|SELECT) kafka\./;
	$sql =~ s/ at the source$//
	  or $hint =~ /Alter the table at the source/
	  or ($words && $hint =~ /$words[^.]* at the source/)
	  or croak "the hint doesn't say that \"$sql\" belongs to the source: $hint";
	query($source, $sql, %in);
	query($node, q(SELECT kafka.wait_for_relay(relay, '1min') FROM kafka.relays), %in);
	return;
}

# follow_hint($node, $hint, [steps], database => ...) dies unless each step succeeds. A step is a pattern that chooses
# one of the hint's statements. Where the hint leaves the work to the user, it is [pattern of these words, SQL or code].
# If the chosen statement has a <placeholder>, the step is [pattern, reference to its value].
# If $node is a relay, pass its source too: source => $source.
sub follow_hint
{
	my ($node, $hint, $steps, %in) = @_;
	my @faults = list_faults($hint);

	Test::More::note("following: $hint");
	croak "@faults in the hint: $hint" if @faults;
	foreach my $step (@$steps)
	{
		my ($words, $work) = ref $step eq 'ARRAY' ? @$step : ();
		my $value = ref $work eq 'SCALAR' ? $$work : undef;

		($work) = grep { $_ =~ ($words // $step) } list_statements($hint) if !$words || defined $value;
		croak 'the hint lacks ' . ($words // $step) . ": $hint" if !$work || ($words && $hint !~ $words);
		$work =~ s/<[\w ]+>/$value/ or croak "no placeholder in: $work" if defined $value;
		if   (ref $work) { $work->() }
		else             { run_step($node, $hint, $words, $work, %in) }
	}
	return;
}

# Waits for the state, follows its hint, and checks that the pipeline runs then.
sub follow_state_hint
{
	my ($node, $pipeline, $state, $steps, %in) = @_;
	my $shown = "SELECT hint FROM kafka.pipelines WHERE pipeline = '$pipeline' AND state = '$state'";

	follow_hint($node, (wait_until { query($node, $shown, %in) } "the hint of the state $state"), $steps, %in);
	wait_until { state($node, $pipeline, %in) ne $state } "the end of the state $state";
	settle($node, $pipeline, %in);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(state($node, $pipeline, %in), 'running', "the hint ends the state $state");
}

# Waits for the warning of a table, which may be given by its OID, and follows its hint.
sub follow_warning_hint
{
	my ($node, $table, $kind, $steps, %in) = @_;
	my $shown = qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass AND kind = '$kind');
	my $hint = wait_until { query($node, $shown, database => $in{database}) } "the warning $kind of $table";

	croak "more than one remedy in the hint: $hint" if $hint =~ /\bOr\b|[,;] or /;
	return follow_hint($node, $hint, $steps, %in);
}

1;
