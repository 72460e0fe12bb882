# An upgrade by logical replication, with the commands of doc/installing.md: the pipeline changes over to the new server,
# and its topics have each row once.
use strict;
use warnings;

use Clones qw(await_sentry $REAL_PROBES);
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $section = read_section('installing', 'Logical replication');
my ($shell) = $section =~ /```sh\n(.*?)```/s;
my ($publish, $subscribe, $finish, $take_over) = $section =~ /```sql\n(.*?)```/gs;

# Other tests on this broker have a pipeline named "shop" too.
s/'shop'/'logical_upgrade'/g foreach $finish, $take_over;

my $old = new_node('old');
my $new = new_node('new', $REAL_PROBES);
query($_, 'CREATE DATABASE shop') foreach $old, $new;

sub on { my ($node, $sql) = @_; return query($node, $sql, database => 'shop'); }

on($old, 'CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)');
create_server($old, database => 'shop');
create_pipeline($old, 'logical_upgrade', tables => ['orders'], options => { snapshot => 'initial' }, database => 'shop');
on($old, 'INSERT INTO orders VALUES (2)');

#
# The commands of the page
#
{
	local $ENV{OLD} = $old->connstr('shop');
	local $ENV{NEW} = $new->connstr('shop');
	my $output = '';

	IPC::Run::run([ 'sh', '-e', '-c', "export PSQLRC=/dev/null PGOPTIONS='-c client_min_messages=warning'\n" . $shell =~ s/psql/psql -v ON_ERROR_STOP=1/gr ],
		'<', \undef, '>&', \$output) or die $output;
	note $output;
}
is(on($new, 'SELECT pipeline, state FROM kafka.pipelines'), 'logical_upgrade|stopped', 'the new server has the definition');

my $address = $old->connstr('shop');
$address =~ s/'/''/g;
$subscribe =~ s/host=old dbname=shop/$address/ or die 'no address of the old server';
on($old, $publish);
on($new, $subscribe);
$new->wait_for_subscription_sync($old, 'upgrade', 'shop');
on($old, 'INSERT INTO orders VALUES (3)');
$old->wait_for_catchup('upgrade');

# Up to version 1.8 the recipe has only paused the old pipeline.
on($old, q(CALL kafka.pause('logical_upgrade')));
await_sentry($old, 'logical_upgrade');
fails_with($new, $take_over, qr/has stopped \(fenced\).*HINT: .*drop_pipeline\('logical_upgrade'\) there/s,
	'resume() refuses while the old pipeline is only paused', 'shop');
on($old, q(CALL kafka.resume('logical_upgrade')));

is(join('', map { on($old, $_) } split /(?<=;)\n/, $finish), 't', 'the old server has sent everything');
on($new, $_) foreach grep { !/DROP SUBSCRIPTION/ } split /(?<=;)\n/, $take_over;

on($new, 'INSERT INTO orders VALUES (4)');
settle($new, 'logical_upgrade', database => 'shop');
is_deeply([ values_of('after.id', consume('logical_upgrade.public.orders')) ], [ 1 .. 4 ], 'the topic has each row once');

done_testing();
