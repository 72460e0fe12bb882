# "kafka-relay prepare" prints the administrator's script, and the image then runs with a role that has only
# REPLICATION. Variables set the relay's options.
use strict;
use warnings;

use Container;
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, 'CREATE ROLE reader LOGIN REPLICATION; CREATE TABLE notes (id int, body text)');
my %variables = (
	RELAY_NAME                 => 'modest',
	RELAY_SOURCE               => address_of($source) . ' user=reader',
	RELAY_BROKERS              => broker(),
	RELAY_INCLUDE              => 'public\..*',
	RELAY_OPTIONS              => '{"topic_partitions": 1}',
	RELAY_STORE                => 'false',
	RELAY_EVENT_TRIGGERS       => 'false',
	RELAY_SET_REPLICA_IDENTITY => 'true');
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

sub prepare
{
	return $container->run_script([ qw(prepare reader -c), "cluster_name=it's\tup", Container::list_stage_settings() ],
		RELAY_SOURCE => '', RELAY_BROKERS => '', @_);
}

sub run_preparation
{
	my $output = prepare(@_);

	$source->safe_psql('postgres', $output =~ /^0: (.*)/s ? $1 : die $output);
	return;
}

sub count_triggers { return query($source, 'SELECT count(*) FROM pg_event_trigger'); }

like(prepare(RELAY_INCLUDE        => ''),      qr/^3: .*set RELAY_INCLUDE/s,'the command needs the patterns');
like(prepare(RELAY_EVENT_TRIGGERS => 'maybe'), qr/^3: .*EVENT_TRIGGERS: /,  '... and refuses a bad option');
run_preparation();
$container->start;
$container->health_becomes(qr/^0: healthy/, 'the image runs with the role of the script');
is(count_triggers(), 0, 'RELAY_EVENT_TRIGGERS applies');
catch_up($relay);
query($source, q(INSERT INTO notes VALUES (1); UPDATE notes SET body = 'b'));
catch_up($relay);
is(join(' ', map { value($_)->{op} } consume('modest.public.notes')), 'c u', 'RELAY_SET_REPLICA_IDENTITY applies');

is(query($relay, 'SELECT DISTINCT reason FROM kafka.relay_tables'), 'it is not stored', 'RELAY_STORE applies');
foreach my $case ([ 'public\.notes', '"public\\\\.notes"' ], [ '', '"auto"' ])
{
	my $output = $container->run_script(['apply'], RELAY_STORE => $case->[0]);

	is(query($relay, 'SELECT store FROM kafka.relay'), $case->[1], "... and becomes $case->[1] without a script")
	  or diag $output;
}

like($container->run_script(['apply'], RELAY_EVENT_TRIGGERS => ''), qr/^3: .*^HINT: [^(]*kafka-relay prepare \w+$/ms,
	'without a variable its option is reset, which needs the administrator');
run_preparation(RELAY_EVENT_TRIGGERS => '');
like($container->run_script(['apply'], RELAY_EVENT_TRIGGERS => ''), qr/^0: /, '... and works after the new script');
is(count_triggers(), 3, '... with event triggers, of which one is for replica identities');
$source->stop;
like($container->run_script(['apply'], RELAY_EVENT_TRIGGERS => ''), qr/^0: /, 'the same variables need no source');

$container->kill_all;
$source->start;
query($source, <<'SQL');
CREATE SCHEMA shop CREATE TABLE keyed (id int PRIMARY KEY) CREATE TABLE keyless (id int)
	CREATE TABLE coded (code int NOT NULL UNIQUE);
INSERT INTO shop.coded VALUES (1);
INSERT INTO shop.keyless VALUES (1);
SQL
$container = Container->new('filed', { URL => $variables{RELAY_SOURCE}, BROKERS => broker() });
my $file = <<'END';
name: filed
source:
  url: ${URL}
  include: shop[.].*
kafka:
  bootstrap.servers: ${BROKERS}
END
$container->write_file($file);
run_preparation();
$container->start;
$container->log_shows(qr/agree with the file/, 'a file runs with the role of the script');
catch_up($container->{node});
$container->write_file($file =~ s/^kafka:/  set_replica_identity: true\n$&/mr);
run_preparation();
my @planned = $container->run_script(['plan']) =~ /^  ! warning (.*)/mg;
like($container->run_script(['apply']), qr/^0: /, 'the tables get replica identities');
catch_up($container->{node});
is(join("\n", @planned), query($container->{node}, q(SELECT kind || ': ' || reason FROM kafka.warnings)),
	'the plan has foretold the warnings of these tables');

my ($status, $script, $log) = $container->run_apart([qw(remove --yes)]);
my ($revocation) = $log =~ /keeps its right to read.* run: (.*)/ or die $log;
$source->safe_psql('postgres', "$script\n" . $revocation =~ s/ DROP ROLE [^;]*;//r);
is(query($source, q(SELECT has_table_privilege('reader', 'shop.keyed', 'SELECT'))), 'f', 'remove says how the grants end');

$container->kill_all;
done_testing();
