# The real Django and Alembic with their default settings, on the projects in test/programs/frameworks. "make
# frameworks" installs them.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use Manual qw(read_section);
use PgBouncer;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;

plan skip_all => 'it needs Django and Alembic: make frameworks' unless $ENV{TK_FRAMEWORKS};

my $projects = dirname(__FILE__) . '/../../programs/frameworks';
my $settings = PostgreSQL::Test::Utils::tempdir();
my $recipes  = read_section('applications', 'Run tests without Kafka')
  . read_section('../examples/README', "Keep Django's tests off Kafka");
my %recipe   = $recipes =~ /^```(sql(?=\nALTER)|python)\n(.*?)^```/msg;

append_to_file("$settings/with_recipe.py", "from settings import *\n" . $recipe{python} =~ s/"shop"/"django"/r);

# Runs a module of Python, and returns whether it has succeeded and what it has printed. $node may be a pooler.
sub run_tool
{
	my ($node, @arguments) = @_;
	local @ENV{qw(PGHOST PGPORT BROKER)} = ($node->host, $node->port, broker());
	local $ENV{PYTHONPATH}             = "$ENV{TK_FRAMEWORKS}:$projects/django:$settings";
	local $ENV{DJANGO_SETTINGS_MODULE} = 'with_recipe';
	local $ENV{ALEMBIC_CONFIG}         = "$projects/alembic/alembic.ini";
	my $output = '';
	my $done   = IPC::Run::run([ qw(python3.15 -B -m), @arguments ], '<', \undef, '>&', \$output);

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

# Runs Django's tests as the role that has the manual's setting.
sub test_ok
{
	my ($node, $options) = @_;
	local $ENV{PGUSER} = 'ci';
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	return tool_ok($node, "django test shop --noinput $options");
}

sub create_role { return query($_[0], "CREATE ROLE ci LOGIN SUPERUSER; $recipe{sql}"); }

my $node = new_node('main');

create_role($node);

subtest 'Django' => sub {
	query($node, 'CREATE DATABASE django');
	tool_ok($node, 'django migrate');
	query($node, q(INSERT INTO shop_order (item) VALUES ('before the tests')), database => 'django');

	like(test_ok($node, ''), qr/Ran 2 tests.*Destroying test database/s, "run $_") for 1, 2;
	like(test_ok($node, '--parallel 2'), qr/Cloning test database/, 'it has cloned');
	is(query($node, q(SELECT count(*) FROM pg_database WHERE datname LIKE 'test%')), 0, 'no test database is left');

	# Each transaction gets a new server process, so a SET would be lost.
	my $pooler = PgBouncer->new($node, server_lifetime => 0);
	foreach my $way ($node, $pooler)
	{
		like((run_tool($way, qw(django test shop --noinput)))[1], qr/ImproperlyConfigured: Tests need a role/,
			'a role without the mode is refused by way of ' . ref $way);
	}
	is(query($node, q(SELECT count(*) FROM pg_database WHERE datname LIKE 'test%')), 0, '... before any migration');
	like(test_ok($pooler, '--keepdb'), qr/Ran 2 tests/, 'the tests run through PgBouncer');
	is(count_slots($node), 1, '... and their pipeline has no slot');
	$pooler->stop;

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
	create_role($plain);
	like(test_ok($plain, '--parallel 2'), qr/Ran 2 tests/, 'the tests have run');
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
