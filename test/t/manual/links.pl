# The documents' links and anchors resolve, and the READMEs omit no page and no file. Needs no server.
use strict;
use warnings;

use File::Basename qw(dirname);
use List::Util qw(max sum);
use Test::More;

chdir(dirname(__FILE__) . '/../../..') or die "chdir: $!";

sub read_file
{
	my ($path) = @_;
	open my $file, '<', $path or die "$path: $!";
	local $/ = undef;
	return scalar <$file>;
}

sub read_prose { return read_file($_[0]) =~ s/^ *```.*?^ *```//msgr; }

# Anchors are made of headings as on GitHub.
sub has_anchor
{
	my ($path, $anchor) = @_;
	return scalar grep { lc($_) =~ s/[^\w -]//gr =~ tr/ /-/r eq $anchor } read_prose($path) =~ /^#+ (.*)$/mg;
}

sub resolves
{
	my ($page, $link) = @_;
	my ($file, $anchor) = split /#/, $link;
	my $path = $file eq '' ? $page : dirname($page) . "/$file";

	return -e $path && (!defined $anchor || has_anchor($path, $anchor));
}

foreach my $page (glob '*.md doc/*.md examples/*.md')
{
	my @links = grep { !/^https?:/ } read_prose($page) =~ s/`[^`\n]*`//gr =~ /\]\(([^)\s]+)\)/g;
	is(join(' ', grep { !resolves($page, $_) } @links), '', "the links of $page");
}

my @named = map { read_file($_) =~ m{\b(doc/\w+\.md|src/(?:\w+/)?README)\b}g }
  glob 'Makefile test/run/goals.mk doc/*.yaml src/README src/*/README src/*/*.[ch] src/*/*/*.[ch]';
is(join(' ', grep { !-e } @named), '', 'the pages that the sources name exist');

my $readme = read_file('README.md');
is(join(' ', grep { index($readme, "($_)") < 0 } glob 'doc/*.md'), '', 'the README links to each page');

# The manual stays short enough to be read.
my @pages = glob 'doc/*.md';
cmp_ok(scalar @pages, '<=', 28, 'the manual has at most 28 pages');
cmp_ok(sum(map { -s } 'README.md', 'doc/concepts.md') + max(map { -s } glob 'doc/tutorial*.md'),
	'<=', 30_000, 'the README, the larger tutorial and the concepts have at most 30 kB');

# The runbook quotes messages, with "…" for what varies.
my $sources = join '', map { read_file($_) =~ s/\\"/"/gr } glob 'src/*/*.[ch] src/*/*/*.[ch]';
my @quoted = map { split /…/ } read_file('doc/runbook.md') =~ /^> (.*)/mg;
is(join('|', grep { index($sources, s/^ | $//gr) < 0 } @quoted), '', 'the messages in the runbook exist');

my $alerts   = read_file('doc/metrics_alerts.yaml');
my %sections = $alerts =~ m{- alert: (\w+)(?:(?!- alert:).)*?runbook: doc/runbook.md#(\S+)}gs;
is(join(' ', grep { !has_anchor('doc/runbook.md', $sections{$_} // '') } $alerts =~ /- alert: (\w+)/g), '',
	'each alert names a section of the runbook that exists');
is_deeply({ map { my ($names, $anchor) = /^\| (`Kafka.*?) \| \[.*?\]\(#(.*?)\)/; map { $_ => $anchor } $names =~ /`(\w+)`/g }
		  read_file('doc/runbook.md') =~ /^(\| `Kafka.*)/mg },
	\%sections, "the runbook's table has all alerts, and links to the same sections");

foreach my $layer (map { s{^src/}{}r } grep { -d } glob 'src/* src/*/*')
{
	my $map = read_file('src/' . ($layer =~ s{/.*}{}r) . '/README');
	my ($files) = $map =~ /^$layer\n((?: .*\n)+)/m;
	my %listed = map { $_ => 1 } ($files // '') =~ /\w+/g;
	my @names = map { m{(\w+)\.c$} } glob "src/$layer/*.c";

	# "avro" stands for avro_schema.c and its like.
	is(join(' ', grep { !$listed{$_} && !(/^(avro|protobuf)_/ && $listed{$1}) } @names), '', "the map has the files of $layer");
}

is_deeply(
	[ sort 'README', read_file('test/README') =~ /^  ([\w.]+)  /mg ],
	[ sort map { s{^test/}{}r } glob 'test/*' ],
	'test/README explains each entry of test');
is(join(' ', grep { !-e "test/t/$_" } map { read_file("test/lists/$_") =~ /^([^#\s]+)$/mg } qw(quick main)), '',
	'the lists of test name only files that exist');

done_testing();
