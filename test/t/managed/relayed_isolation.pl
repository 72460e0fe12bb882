# PostgreSQL's own isolation tests give their expected output in the source of a relay, and the relay follows them
# without a manual step. "make suite" runs this test.
use strict;
use warnings;

use ManagedSource;
use Suites;
use Test::More;
use TransactionalKafka;

plan skip_all => 'make suite runs it' unless $ENV{TK_SUITE};

my $suite    = isolation_suite();
my @database = (database => $suite->{database});
my $source   = new_suite_node('main', "shared_preload_libraries = ''\nlog_min_messages = log");
my $relay    = new_relay('relay');

create_database($source, $suite->{database});
query($source, 'CREATE TABLE bystander (id int PRIMARY KEY); INSERT INTO bystander VALUES (1)', @database);
query($relay, "CALL kafka.create_relay('suite', " . quote(address_of($source, $suite->{database}))
	. store_argument() . ')');
check_results($source, $suite, sub { $_[0] });

# The tests drop nearly all their tables, so this row shows that the stream has got past them.
query($source, 'INSERT INTO bystander VALUES (2)', @database);
has_copies($relay, $source, 'the copies equal the tables', '', @database);
is(query($relay, 'SELECT state, reason FROM kafka.relays'), 'running|', 'the relay runs');
is(logged($relay, qr/has copied table public\.bystander/), 1, '... and has applied the last row from the stream');
is(logged($source, qr/could not describe/), 0, 'the event triggers have described each command');

done_testing();
