# "make install" over an older version leaves only the pages of today's manual.
use strict;
use warnings;

use File::Basename qw(basename dirname);
use File::Path qw(make_path);
use Test::More;

use PostgreSQL::Test::Utils;

my $tree = dirname(__FILE__) . '/../../..';
my $documents = PostgreSQL::Test::Utils::tempdir;
my @pages = sort map { basename($_) } glob "$tree/doc/*.md $tree/README.md $tree/CHANGELOG.md $tree/SECURITY.md";

make_path("$documents/transactional_kafka/examples", "$documents/extension");
append_to_file("$documents/$_", 'old')
  foreach qw(transactional_kafka/removed.md transactional_kafka/examples/removed.py extension/neighbour.md);

delete local @ENV{qw(MAKEFLAGS MAKELEVEL)};
command_ok([ 'make', '-s', '-C', $tree, 'install-documents', "docdir=$documents" ], 'the documents are installed');
is_deeply([ sort map { basename($_) } glob "$documents/transactional_kafka/*.md" ], \@pages, 'a removed page is gone');
ok(!-e "$documents/transactional_kafka/examples/removed.py", 'so is a removed example');
is(slurp_file("$documents/extension/neighbour.md"), 'old', 'the page of another extension stays');

done_testing();
