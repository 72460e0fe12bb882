# Reads the manual, for the tests that run its examples.
package Manual;

use strict;
use warnings;

use Exporter 'import';
use File::Basename qw(dirname);
use PostgreSQL::Test::Utils qw(slurp_file);

our @EXPORT_OK = qw(read_page read_section);

sub read_page { return slurp_file(dirname(__FILE__) . "/../../../doc/$_[0].md"); }

# Returns the text below a heading, with its subsections.
sub read_section
{
	my ($page, $heading) = @_;
	my ($marks, $rest) = read_page($page) =~ /^(#+) \Q$heading\E\n(.*)/ms or die "$page.md lacks \"$heading\"";
	my $level = length $marks;

	return $rest =~ s/^#{1,$level} .*//msr;
}

1;
