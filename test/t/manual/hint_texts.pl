# The hints that no test provokes can at least be read: each names all arguments, and none destroys. Needs no server.
use strict;
use warnings;

use File::Basename qw(dirname);
use File::Find qw(find);
use HintFaults qw(list_faults list_incomplete);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $top = dirname(__FILE__) . '/../../..';
my $string = qr/"(?:[^"\\\n]|\\.)*"/;
my $parentheses = qr/(\((?:$string|[^()"]|(?-1))*\))/;

sub join_strings { return join '', map { substr $_, 1, -1 } $_[0] =~ /$string/g; }

# Most hints that go through no errhint() begin as a sentence, or are a statement. Other messages begin in lower case.
sub list_faults_of_statement
{
	my ($code) = @_;
	my @faults = grep { /^it deletes/ } list_faults(join_strings($code));

	$code =~ s/\b(?:errmsg\w*|\w*errdetail\w*|DefineCustom\w+)$parentheses//g;
	while ($code =~ s/\berrhint$parentheses//)
	{
		my $hint = $1;

		push @faults, list_faults(join_strings($hint));
	}
	foreach my $text (map { join_strings($_) } $code =~ /(?:$string[\s\\]*)+/g)
	{
		push @faults, list_faults($text) if $text =~ /^[A-Z].*[.;)]$/;
	}
	return @faults;
}

my @in_source;
find({ no_chdir => 1, wanted => sub {
	return unless /\.[ch]$/;
	my $file = s{.*/src/}{}r;

	push @in_source, map { "$file: $_" } map { list_faults_of_statement($_) }
	  split /;\n/, slurp_file($_) =~ s{/\*.*?\*/}{}gsr;
} }, "$top/src");
is(join("\n", @in_source), '', 'the texts in src');

my @expected = map { slurp_file($_) =~ /^HINT:  (.*)/mg } glob "$top/expected/*.out";
cmp_ok(scalar @expected, '>', 0, 'pg_regress expects hints');
is(join("\n", map { list_faults($_) } @expected), '', '... and none with a fault');

is(scalar list_incomplete($_), 1, "noticed: $_")
  foreach 'Set it by kafka.set_table().', q(SELECT kafka.set_table(..., '{}').), 'Use ALTER TABLE ... SET LOGGED.',
  q(SELECT kafka.dismiss_warnings('shop', '16384', 'table_gone').);

done_testing();
