# The real Django and Alembic with their default settings, on the projects in test/frameworks. "make frameworks"
# installs them.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs Django and Alembic: make frameworks' unless $ENV{TK_FRAMEWORKS};

my $projects = dirname(__FILE__) . '/../../frameworks';

# Runs a module of Python, and returns whether it has succeeded and what it has printed.
sub run_tool
{
	my ($node, @arguments) = @_;
	local @ENV{qw(PGHOST PGPORT BROKER)} = ($node->host, $node->port, broker());
	local $ENV{PYTHONPATH}             = "$ENV{TK_FRAMEWORKS}:$projects/django";
	local $ENV{DJANGO_SETTINGS_MODULE} = 'settings';
	local $ENV{ALEMBIC_CONFIG}         = "$projects/alembic/alembic.ini";
	my $output = '';
	my $done   = IPC::Run::run([ qw(python3 -B -m), @arguments ], '<', \undef, '>&', \$output);

	return ($done, $output);
}

sub tool_ok
{
	my ($node, $command) = @_;
	my ($done, $output)  = run_tool($node, split ' ', $command);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($done, $command) or diag $output;
	return $output;
}

sub count_slots { return query($_[0], 'SELECT count(*) FROM pg_replication_slots'); }

my $node = new_node('main');

subtest 'Django' => sub {
	query($node, 'CREATE DATABASE django');
	tool_ok($node, 'django migrate');
	query($node, q(INSERT INTO shop_order (item) VALUES ('before the tests')), database => 'django');

	like(tool_ok($node, 'django test shop --noinput'), qr/Ran 2 tests.*Destroying test database/s, "run $_") for 1, 2;
	like(tool_ok($node, 'django test shop --noinput --parallel 2'), qr/Cloning test database/, 'it has cloned');
	is(query($node, q(SELECT count(*) FROM pg_database WHERE datname LIKE 'test%')), 0, 'no test database is left');

	query($node, q(INSERT INTO shop_order (item) VALUES ('after them')), database => 'django');
	query($node, q(SELECT kafka.wait_for_snapshots('django')),           database => 'django');
	is_deeply(
		[ sort(values_of('after.item', consume('django.public.shop_order'))) ],
		[ 'after them', 'before the tests', 'migrated' ],
		'the topic has the real rows, and none of a test');
	is_deeply(
		[ sort map { $_->{payload} } consume('django_placed') ],
		[ 'after them', 'before the tests' ],
		'so has the topic of the trigger');

	tool_ok($node, 'django migrate shop zero');
	ok((wait_until { count_slots($node) eq '0' } 'the end of the slot'), 'the slot is gone');
};

subtest 'Django on a server as it is installed' => sub {
	my $plain = new_node('plain', "shared_preload_libraries = ''\nwal_level = replica\n");

	query($plain, 'CREATE DATABASE django');
	like(tool_ok($plain, 'django test shop --noinput --parallel 2'), qr/Ran 2 tests/, 'the tests have run');
	$plain->stop;
};

subtest 'Alembic' => sub {
	query($node, 'CREATE DATABASE alembic');
	create_server($node, database => 'alembic');
	{
		local $ENV{FAIL} = 1;
		like((run_tool($node, qw(alembic upgrade head)))[1], qr/division by zero/, 'the second revision fails');
	}
	is(query($node, 'SELECT count(*) FROM kafka.pipelines', database => 'alembic'), 0, 'which leaves no pipeline');

	tool_ok($node, 'alembic upgrade head');
	query($node, q(SELECT kafka.wait_for_snapshots('alembic')), database => 'alembic');
	is_deeply([ values_of('after.id', map { consume("alembic.public.$_") } qw(orders items)) ],
		[ 1, 2 ], 'the rows of both revisions are sent');

	tool_ok($node, 'alembic downgrade base');
	ok((wait_until { count_slots($node) eq '0' } 'the end of the slot'), 'the slot is gone');
};

$node->stop;
done_testing();
