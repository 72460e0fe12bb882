# A plan names all slips at once, each by its cause and without false consequences. It says what is left out, and what
# won't take effect. relay_container_plans.pl compares plans with what "apply" does.
use strict;
use warnings;

use Container;
use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

# From version 18 on a relay copies stored generated columns. Before that it computes none with a power.
my $storage = $source->pg_version >= 18 ? 'VIRTUAL' : 'STORED';
query($source, <<'SQL' =~ s/STORED/$storage/r);
CREATE TABLE users (id int PRIMARY KEY, email text, twice int GENERATED ALWAYS AS (2 ^ id) STORED);
CREATE TABLE api_keys (id int PRIMARY KEY);
CREATE TABLE events (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE UNLOGGED TABLE events_rest PARTITION OF events DEFAULT;
CREATE MATERIALIZED VIEW sums AS SELECT 1;
CREATE SCHEMA crm CREATE TABLE leads (id int PRIMARY KEY) CREATE TABLE tokens (id int PRIMARY KEY);
CREATE SCHEMA many;
CREATE ROLE app;
CREATE ROLE reader LOGIN REPLICATION;
CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql IMMUTABLE RETURN 2 * $1;
CREATE SCHEMA coded CREATE TABLE own (id int PRIMARY KEY) CREATE INDEX ON own (public.twice(id))
	CREATE TABLE builtin (id int PRIMARY KEY) CREATE INDEX ON builtin (abs(id));
ALTER FUNCTION twice OWNER TO app;
ALTER TABLE coded.own OWNER TO app;
ALTER TABLE coded.builtin OWNER TO app;
CREATE SCHEMA logs CREATE TABLE small (id int) CREATE TABLE large (id int) WITH (fillfactor = 10)
	CREATE TABLE coded (id int NOT NULL UNIQUE) CREATE TABLE nullable (id int UNIQUE);
CREATE SCHEMA odd CREATE TABLE "User's $Tag" (id int) CREATE TABLE kept (id int) CREATE TABLE other (id int);
SELECT format('ALTER TABLE odd.%I REPLICA IDENTITY FULL', relname) FROM pg_class
WHERE relnamespace = 'odd'::regnamespace \gexec
SELECT format('ALTER TABLE logs.%s REPLICA IDENTITY FULL', unnest('{small, large, coded, nullable}'::text[])) \gexec
INSERT INTO logs.large SELECT generate_series(1, 300000);
ANALYZE logs.large;
CREATE SCHEMA split CREATE TABLE keyed (id int) PARTITION BY LIST (id) CREATE TABLE mixed (id int) PARTITION BY LIST (id)
	CREATE TABLE keyed_1 PARTITION OF keyed (PRIMARY KEY (id)) DEFAULT
	CREATE TABLE mixed_1 PARTITION OF mixed (PRIMARY KEY (id)) DEFAULT
	CREATE TABLE mixed_2 PARTITION OF mixed FOR VALUES IN (2);
SELECT format('CREATE UNLOGGED TABLE cache_%s (id int); CREATE TABLE many.keyless_%1$s (id int)', n)
FROM generate_series(11, 40) n \gexec
SQL
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $file      = <<'END';
name: remarked
source:
  url: ${URL}
  include: public\..*
  exclude: public\.api_keys
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  remarked:
    exclude: public\.api_keys|public\.events
    column_rules: [{pattern: '.*\.email', mask: omit}]
END

# The arguments are pairs of a text of the file and its replacement.
sub write_changed
{
	my ($text, %changes) = ($file, @_);

	$text =~ s/\Q$_\E/$changes{$_}/ or die "the file lacks $_" foreach keys %changes;
	return $container->write_file($text);
}

sub plan_with
{
	write_changed(@_);
	return $container->run_script([ 'plan', Container::list_stage_settings() ]);
}

sub list_messages { return [ $_[0] =~ /^(?:WARNING|ERROR): +(.*)/mg ]; }

my $plan = plan_with();
is_deeply(list_messages($plan), [ map { "the relay leaves out $_" } split /\n/, <<'END' ], 'a plan names what is left out');
generated columns, unless it computes them: public.users.twice
materialized views: public.sums
unlogged and foreign partitions: public.events_rest
unlogged tables: public.cache_11, public.cache_12, public.cache_13, public.cache_14, public.cache_15 and 25 more
END
like($plan, qr/^0: .*\nPlan: 9 to add, 0 to change, 0 to remove\.\n\z/s, 'the last line has the totals');
like(join("\n", @{ list_messages(plan_with('${URL}' => '${URL} user=nobody')) }), qr/^could not connect to the source[^\n]*\z/,
	'a refused login is the only message');
is_deeply(list_messages(plan_with('exclude: public\.api_keys' . "\n" => "exlude: public\\.api_keys\n")),
	['relay.yaml, line 5: unrecognized key "exlude"'], 'a mistyped key is the only message');

$plan = plan_with('    column_rules' => "    snapshto: none\n    envelop: unwrapped\n    deletes: rewrite\n    column_rules",
	"api_keys\n" => "api_key\n");
like($plan, qr/^3: .*$_/s, "one plan names $_") foreach 'line 11: \N*"snapshto"', 'line 12: \N*"envelop"',
  '"public..api_key" in "exclude"';
unlike($plan, qr/deletes|matches no column/, 'an option that depends on a mistyped one is not blamed');
my %bad_rule = ('omit}]' => "omit},\n      {pattern: '(', mask: omit},\n      {pattern: '.*[.]id', mask: none}]");
like(plan_with(%bad_rule), qr/^3: .*line 12: options: invalid regular/s, "a new pipeline's bad rule has its line");
$plan = plan_with('${URL}' => '${ADDRESS}', '${BROKERS}' => '${SERVERS}');
like($plan, qr/^3: .*variable $_ is not set/s, "one plan names the variable $_") foreach qw(ADDRESS SERVERS);

$plan = plan_with('include: public\..*' => 'include: many\..*');
is(scalar(() = $plan =~ /^WARNING: .*keyless/mg), 5, 'only the first of many similar warnings are shown');
like($plan, qr/^HINT: .*ALTER TABLE many.keyless_11 .*at the source.*"set_replica_identity: true" below "source"/m,
	'the hint for a table without a key has both ways');
unlike($plan, qr/kafka\.\w+\(/, 'that hint has no call of SQL');
like($plan, qr/^WARNING: +25 more warnings are like those above/m, 'the others are counted');
$plan = plan_with('include: public\..*' => 'include: split\..*', "'.*\\.email'" => "'.*'", 'mask: omit' => 'mask: none');
like($plan, qr/^  \+ table split\.keyed, to /m, 'a table is sent if only its partitions have primary keys');
unlike($plan, qr/^WARNING: .*keyed/m, 'that table gets no warning');
like($plan, qr/^WARNING: .*split\.mixed_2/m, 'a partition without a key is named');

foreach my $case (
	[ 'auto',             'coded nullable small', 'logs.large' ],
	[ 'false',            'coded',                'logs.large, logs.nullable, logs.small' ],
	[ 'auto|logs\.large', 'coded large nullable small' ])
{
	my ($store, $read, @unread) = @$case;

	$plan = plan_with('include: public\..*' => "include: logs\\..*\n  store: $store", "'.*\\.email'" => "'.*'",
		'mask: omit' => 'mask: none');
	is(join(' ', $plan =~ /^  \+ snapshot of table logs\.(\w+)/mg), $read, "the snapshots with store: $store");
	is_deeply([ $plan =~ /^WARNING: .*but not their existing rows: (.*)/mg ], \@unread, 'the other tables are named');
}

$plan = plan_with('include: public\..*' => 'include: coded\..*', '${URL}' => '${URL} user=reader',
	"'.*\\.email'" => "'.*'", 'mask: omit' => 'mask: none');
like($plan, qr/^WARNING: .*not read these tables by ranges\N*: coded\.own\n.*^HINT: \N*trust_table_owners: true$/ms,
	"a plan names a table whose index has code of its owner, and the way to allow ranges");

my %odd = ("'.*\\.email'" => "'.*'", 'mask: omit' => 'mask: none');
my ($store) = plan_with(%odd, 'include: public\..*' => "include: odd\\..*\n  store: odd\\.kept") =~ /^HINT: .*(store: .*)/m;
$plan = plan_with(%odd, 'include: public\..*' => "include: odd\\..*\n  $store");
is(scalar(() = $plan =~ /^  \+ snapshot of table odd\./mg), 3, 'with the line of the hint each table gets its snapshot');

my $shadowed = qr/rule 2 in "column_rules", .* "email" of table public.users in clear. Move rule 2 up, before rule 1/;
my %shadow   = ('rules: [' => q(rules: [{pattern: 'public\.users\..*', mask: none}, ));
like(plan_with(%shadow), qr/^3: .*permission.*$shadowed.*--allow/s, 'a rule after a wider "none" needs permission');

write_changed("api_keys\n" => "api_key\n", email => 'emial');
$container->start;
wait_until { $container->read_log =~ /not applied yet/ } 'the first attempt';
like($container->read_log, qr/$_/, "a first start names the slip $_") foreach '"public..api_key" in', 'emial" of rule 1';
write_changed(%shadow);
$container->log_shows($shadowed, 'a first start refuses a rule after a wider "none"');
write_changed();
$container->log_shows(qr/agree with the file/, 'the corrected file is applied');
catch_up($container->{node});
like(plan_with(%bad_rule), qr/^3: .*line 12: invalid regular/s, "an existing pipeline's bad rule has its line");

is_deeply(list_messages($plan = plan_with('public\.api_keys|public\.events' => 'public\.(api_keys|events)')), [],
	'patterns can be merged into a group');
like($plan, qr/^0: .*\nPlan: 0 to add, 1 to change, 0 to remove\.\n\z/s, 'the group is a change');
$plan = plan_with("include: public\\..*\n  exclude: public\\.api_keys" =>
	  "include: public\\.users|public\\.events|crm\\..*\n  exclude: public\\.api_keys|crm\\.tokens",
	"    exclude: public\\.api_keys|public\\.events\n" => "    exclude: public\\.api_keys|public\\.events|crm\\.tokens\n");
like($plan, qr/^0: (?!.*matches no).*\+ table crm.leads/s, 'a table that the source excludes counts as matched');
is_deeply(list_messages(plan_with(email => '(email|birthday)')),
	[ 'pipeline "remarked", option column_rules: ".*\.birthday" in the pattern ".*\.(email|birthday)" of rule 1 matches '
		  . 'no column of a sent table' ], 'a word that is near nothing is shown');
like(plan_with('    column_rules' => "    subject_strategy: record\n    column_rules"),
	qr/^WARNING: .*option subject_strategy: it has no effect/m, 'an option without effect is named');
like(plan_with('  include' => "  password: other\n  include", "kafka:" => "metrics: 1\nkafka:"),
	qr/^  \+ password\n  \+ metrics, from the next start on$/m, 'the files in the volume are changes too');

my $topic = 'remarked.public.users';
$plan = plan_with('    column_rules' => "    topic_partitions: 6\n    topic_config: {cleanup.policy: compact}\n    column_rules");
my $log = $container->run_script(['apply']);
foreach my $option (qw(topic_partitions topic_config))
{
	like($_, qr/^0: .*"$option" asks for [^\n]*, but these topics have (1|compact,delete): $topic\n/s,
		"the topic that doesn't get $option is named") foreach $plan, $log;
}
is_deeply([ KafkaRequest::count_partitions(broker(), $topic), KafkaRequest::topic_setting(broker(), $topic, 'cleanup.policy') ],
	[ $topic, 1, 'compact,delete' ], 'that topic is unchanged');

my $allowed = q({pattern: 'public\.users\.id', mask: none});
like(plan_with('omit}]' => "omit}, $allowed, {pattern: '$_', mask: omit}]"), qr/^0: /,
	"the last rule $_ needs no column today") foreach '.*', 'public\.users\..*';
write_changed('omit}]' => "omit}, $allowed, {pattern: '.*[.]id', mask: omit}]");
like($log = $container->run_script(['apply']), qr/^3: .*"id" of table public.users in clear. Move rule 3 up/s,
	'an existing pipeline refuses a rule that comes too late');
like($container->allow($log), qr/^0: /, 'the code allows that rule');
like($container->run_script(['apply']), qr/^0: /, 'an applied rule needs no code');

$container->kill_all;
done_testing();
