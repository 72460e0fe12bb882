# The subcommands of kafka-relay for daily work, from a plan in JSON to the removal of the relay.
# relay_container_guards.pl has their questions.
use strict;
use warnings;

use Container;
use JSON::PP qw(decode_json);
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111');
INSERT INTO orders SELECT FROM generate_series(1, 2);
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);
SQL
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $file      = <<'END';
name: daily
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  daily:
    topic_partitions: 1
    auto_repair: off
    column_rules: [{pattern: '.*[.]card', mask: omit}]
    tables:
      outbox: {route: outbox}
  daily_late:
    include: public\.orders
    topic_partitions: 1
    auto_repair: off
    snapshot: none
END
my ($reference) =
  slurp_file(__FILE__ =~ s{[^/]*$}{../../../doc/command.md}r) =~ /^## Fields of the JSON output(.*)/ms;

sub run { return $container->run_script([@_]); }

sub answer
{
	my ($typed, @arguments) = @_;
	my ($status, $result, $log) = $container->run_apart(\@arguments, $typed);

	return "$status: $log$result";
}

sub list_rows
{
	my ($pipeline) = @_;

	return join ' ', map { "$_->{op}$_->{after}{id}" } map { value($_) } consume("$pipeline.public.orders");
}

sub list_fields
{
	my ($value) = @_;

	return map { list_fields($_) } @$value if ref $value eq 'ARRAY';
	return ref $value eq 'HASH' ? map { ($_, $_ eq 'examples' ? () : list_fields($value->{$_})) } keys %$value : ();
}

sub run_json
{
	my (@arguments) = @_;
	my ($status, $result) = $container->run_json(@arguments);

	is(join(' ', grep { $reference !~ /`$_`/ } list_fields($result)), '', "the reference has each field of @arguments");
	return { %$result, status => $status };
}

sub restart
{
	my ($pattern) = @_;

	$container->kill_all;
	$container->start;
	wait_until { $container->read_log =~ $pattern } 'the end of the start';
	return;
}

$container->write_file($file);
like(run('status'), qr/^2: /, 'status without a server exits with 2');
like(run('health'), qr/^1: /, 'health without a server exits with 1');
$container->start;
$container->log_shows(qr/agree with the file/, 'the first start applies the file');
catch_up($relay);

is(run(qw(plan --exit-code)), "0: Nothing would change.\n", 'a plan without changes exits with 0');
$container->write_file($file =~ s/repair: off/repair: rows/r);
my $plan = run_json(qw(plan --exit-code));
is($plan->{status}, 4, 'a plan with changes exits with 4');
is_deeply($plan->{changes},
	[ { object => 'pipeline', name => 'daily', action => 'change', text => 'auto_repair: "rows"', details => [] } ],
	'the JSON has the change');
$container->write_file($file =~ s/ +column_rules.*\n//r);
$plan = run_json(qw(plan --exit-code));
like("$plan->{status} $plan->{errors}[0]{message}", qr/^3 .*permission/, 'a refusal is an error in the JSON');
like(run('plan', '--allow', $plan->{allow}), qr/^0: /, 'its field "allow" is the code');
$container->write_file('name: [');
like(run_json('plan')->{errors}[0]{message}, qr/relay.yaml/, 'a file that is not YAML gives JSON too');
$container->write_file($file);

my $verified = run_json('verify');
is(join(' ', $verified->{status}, map { $_ // '-' } map { @$_{qw(pipeline result missing)} } @{ $verified->{tables} }),
	'4 daily equal 0 daily no verdict - daily_late different 2', 'verify finds the rows that a topic lacks');
like(run(qw(verify daily)), qr/^0: .*outbox: no verdict/s, 'an outbox does not keep a pipeline from being equal');
like(run(qw(verify daily outbox)), qr/^5: .*outbox: no verdict/s, 'an outbox alone proves nothing');
like(run(qw(verify daily order)), qr/^3: ERROR: .*no table public.order\n/, 'a mistyped table is refused');
like(run(qw(pause dayly)), qr/^3: .*The pipelines are: daily, daily_late/s, 'a mistyped pipeline is refused');
like(answer("yes\n", qw(repair daily_late orders)), qr/^0: .*orders: equal \(2 matching, 2 repaired\)/s,
	'a yes lets repair send the rows');
like(run(qw(resync daily orders --yes --where), 'id % 2 = 0'), qr/^0: /, 'resync takes a condition');
catch_up($relay);
like(run(qw(resync daily --yes)), qr/^0: /, 'resync takes a whole pipeline');
catch_up($relay);
is(list_rows('daily'), 'r1 r2 r2 r1 r2', 'only the confirmed calls have sent rows again');
my $tail = ($container->run_apart([qw(tail daily --topic daily.public.orders -n 2)]))[1];
is_deeply([ map { decode_json($_)->{value}{after} } split /\n/, $tail ], [ { id => 1 }, { id => 2 } ],
	'tail prints lines of JSON, without the hidden column');
like(run(qw(tail daily --topic daily_late.public.orders)), qr/^3: .*not a topic of/, 'tail reads only own topics');

like(run(qw(pause daily)), qr/^0: (?!.*WARNING).*kafka-relay resume daily/s, 'pause says what undoes it');
query($source, 'INSERT INTO orders DEFAULT VALUES');
restart(qr/agree with the file/);
is(join(' ', map { $_->{paused} ? $_->{state} : '-' } @{ run_json('status')->{pipelines} }),
	'stopped -', 'a restart keeps the pause');
like(run(qw(resume daily)), qr/^0: /, 'resume needs no yes');
catch_up($relay);
like(list_rows('daily'), qr/r2 c3$/, 'the change of the pause arrives');

like(answer("yes\n", 'begin-upgrade'), qr/^0: .*waiting until Kafka has all changes, \d+ s.*is released/s,
	'the first step shows its progress on a terminal');
is(query($source, 'SELECT count(*) FROM pg_replication_slots'), 0, 'the source has no slot');
like(answer("no\n", 'finish-upgrade'), qr/^0: .*Has anybody written.*writes may begin/s, 'the second step asks');
catch_up($relay);
like(run(qw(begin-upgrade --yes)), qr/^0: [^\r]*\z/, 'without a terminal there is no line of progress');
query($source, 'INSERT INTO orders DEFAULT VALUES');
like(run(qw(finish-upgrade --written --yes)), qr/^0: /, 'a script says that somebody has written');
catch_up($relay);
like(run(qw(repair daily --yes --delete-stale --expired)), qr/^0: .*also delete.*equal \(4 matching/s,
	'a repair brings the row that was written meanwhile');

# Only version 1 gives the warning rule_lost.
query($relay, q(SELECT kafka.relay_warn(pipeline_id, 'orders', 'rule_lost', 'no rule matches phone', '{}') FROM kafka.pipeline
	WHERE name = 'daily'));
query($source, 'TRUNCATE orders; INSERT INTO orders DEFAULT VALUES');
catch_up($relay);
like(join(' ', map { "$_->{pipeline}:$_->{kind}" } @{ run_json('status')->{warnings} }),
	qr/daily:rule_lost.* daily_late:truncated/, 'status lists the warnings');
like(run(qw(dismiss daily --kind truncate)), qr/^3: /, 'a mistyped kind is refused');
is(run(qw(dismiss daily_late orders --kind truncated)), "0: Dismissed warnings: 1\n", 'another kind needs no yes');
like(run(qw(dismiss daily --yes)), qr/^0: /, 'with a yes rule_lost is dismissed');
is(query($relay, q(SELECT count(*) FROM kafka.warnings WHERE pipeline = 'daily')), 0, 'the warnings are gone');

query($source, 'INSERT INTO orders DEFAULT VALUES');
like(run(qw(drop daily_late --yes)), qr/^0: (?!.*WARNING).*kafka-relay recreate/s, 'drop says what undoes it');
is(query($source, <<'SQL'), 'daily', 'after the drop a successor would miss no pipeline');
SELECT body #>> '{note, pipeline}' FROM kafka_relay_daily.message
WHERE body #>> '{note, is}' = 'pipeline' AND NOT body ? 'until'
SQL
like((consume('daily_late.public.orders'))[-1]{payload}, qr/"id":6/, 'drop has waited for the last change');
like(run('health'), qr/^0: healthy/, 'the health check does not miss a dropped pipeline');
restart(qr/agree with the file/);
is(query($relay, 'SELECT pipeline FROM kafka.pipelines'), 'daily', 'a restart keeps the drop');
like(run(qw(plan --exit-code)), qr/^0: .*= it was dropped/s, 'the plan says so');

my ($status, $script) = $container->run_apart([qw(remove --yes)]);
is($status, 0, 'remove succeeds');
$source->safe_psql('postgres', $script);
is(query($source, <<'SQL'), '', 'its stdout is the script that leaves nothing at the source');
SELECT slot_name FROM pg_replication_slots UNION ALL SELECT evtname FROM pg_event_trigger WHERE evtname ^@ 'kafka_relay'
UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ^@ 'kafka_relay'
SQL
restart(qr/the relay was removed/);
is(run('health'), qq(1: unhealthy\nthe relay was removed. "kafka-relay recreate" creates it again\n),
	'a restart keeps the removal');
like(run(qw(recreate --yes)), qr/^0: .*agree with the file/s, 'recreate undoes the removal');
is(query($relay, 'SELECT count(*) FROM kafka.pipelines'), 2, 'both pipelines are back');

query($source, q(INSERT INTO orders (card) SELECT string_agg(md5(i::text), '') FROM generate_series(1, 270000) i));
$container->health_becomes(qr/"daily_late": failed/, 'a row that is too large stops a pipeline');
like(run(qw(pause daily_late)), qr/^0: /, 'a failed pipeline can be paused');
like(run('apply'), qr/^0: /, 'the file is applied');
is(pipeline_field($relay, 'daily_late', 'enabled'), 'f', 'apply does not resume a pipeline that was paused');
like(run(qw(remove --yes --force --timeout 1)), qr/^0: .*WARNING: +Kafka may lack.*is removed/s,
	'--force says what is lost, and removes the relay');

$container->kill_all;
done_testing();
