# A container changes from variables to a file. No slip in that file destroys or reveals anything, each hint works, and
# what SQL has set stays. relay_container_guards.pl has the first case of each guard.
use strict;
use warnings;

use Container;
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111', note text DEFAULT 'n', phone text DEFAULT '555');
CREATE TABLE items (id serial PRIMARY KEY, cost int DEFAULT 3);
CREATE TABLE secrets (id serial PRIMARY KEY);
CREATE SCHEMA crm CREATE TABLE users (id serial PRIMARY KEY, email text DEFAULT 'a@example.com', iban text DEFAULT 'x');
INSERT INTO orders DEFAULT VALUES;
INSERT INTO items DEFAULT VALUES;
INSERT INTO crm.users DEFAULT VALUES;
ANALYZE;
SQL
query($source, 'CREATE DATABASE staging');
my %variables = (
	RELAY_NAME          => 'slips',
	RELAY_SOURCE        => address_of($source),
	RELAY_BROKERS       => broker(),
	RELAY_INCLUDE       => 'public\..*',
	RELAY_EXCLUDE       => 'public\.secrets',
	RELAY_KAFKA_SECRETS => 'mask_key=not_to_be_shown_01234567890123456789',
	RELAY_OPTIONS       => '{"topic_partitions": 1, "tables": {"orders": {"mask": {"card": "omit"}}}}');
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

sub run_with
{
	my ($command, $text, @changes) = @_;

	$container->write_file($text);
	return $container->run_script([$command], @changes);
}

sub read_catalog
{
	return query($relay, <<'SQL');
SELECT options::text FROM kafka.pipeline UNION ALL SELECT options::text FROM kafka.pipeline_table
UNION ALL SELECT concat(include, exclude, store) FROM kafka.relay UNION ALL SELECT subconninfo FROM pg_subscription
UNION ALL SELECT srvoptions::text FROM pg_foreign_server UNION ALL SELECT umoptions::text FROM pg_user_mapping
ORDER BY 1
SQL
}

sub list_records
{
	my ($table) = @_;

	catch_up($relay);
	return [ map { s/^\S+ (.) null/$1/r } list_changes("slips.$table") ];
}

$container->start;
$container->health_becomes(qr/^0: healthy/, 'the container runs by variables');
catch_up($relay);
like($container->run_script(['plan']), qr/^0: Nothing would change/, 'plan takes variables too');

my $file = <<'END';
name: slips
source:
  url: ${URL}
  include: public\..*
  exclude: public\.secrets
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: {file: key}
END
$container->kill_all;
%variables = (URL => address_of($source), BROKERS => broker());
$container->write_file("\xEF\xBB\xBFnot_to_be_shown_01234567890123456789\r\n", 'key');
$container->write_file($file);
$container->start;
$container->log_shows(qr/need your permission.*"card" of table public.orders would be sent in clear.*Trying again/s,
	'a file that lacks a mask of the variables needs permission');

$file =~ s/^kafka:\n/  store: true\n  confirm: "disk"\n  adopt: false\nkafka:\n  compression.type: "none"\n/m;
$file .= <<'END';
pipelines:
  slips:
    resend_history: true
    topic_partitions: 1
    tables:
      orders:
        mask: {card: omit}
END
$container->write_file($file);
$container->health_becomes(qr/^0: healthy/, 'the container takes the corrected file by itself');
is_deeply(list_records('public.orders'), ['r {"id":1,"note":"n","phone":"555"}'], 'the change to a file sends no row');
like(run_with(apply => $file, RELAY_INCLUDE => '.*'), qr/^3: .*"include" is given twice: by relay.yaml, line 4, and by/,
	'a setting in both the file and a variable is refused');

$file =~ s/^    tables:\n/    include: .*\n    column_rules: [{pattern: '.*[.]phone', mask: hash}]\n$&/m;
$file .= "      items:\n        columns: [id]\n        where: id > 0\n" if $relay->pg_version >= 15;
like(run_with(plan => $file), qr/^0: .*"phone" of table public.orders is hidden: hashed instead of in clear/s,
	'plan shows a column that is hidden');
like(run_with(apply => $file), qr/^0: .*"slips.public.orders" keeps the values .* "phone" in clear/s,
	'hiding needs no permission, and says what the topic keeps');
catch_up($relay);

my $catalog = read_catalog();
foreach my $case (
	[ 'include: .*',              'include: public\.orders', qr/table public.items would no longer be sent/ ],
	[ 'rules: [', "rules: [{pattern: 'public.orders..*', mask: none}, ", qr/"phone" of .* would be sent in clear/ ],
	[ 'mask: hash}', "mask: hash}, {pattern: '.*[.]noet', mask: omit}", qr/rule 2 matches no column.*meant '.*note'/ ],
	[ "'.*[.]phone'", qq(".*[.]phone|\\n.*[.]noet\\n"), qr/".*noet" in the pattern .* of rule 1 matches no column/ ],
	[ 'resend_history: true', 'exclude: public\.(secrets|ordrs)', qr/"slips": .* nearly matches table public.orders/ ],
	$relay->pg_version < 15 ? () : [ 'columns: [id]', '', qr/"cost" of table public.items would be sent in clear/ ])
{
	my ($old, $new, $objection) = @$case;

	like(run_with(apply => $file =~ s/\Q$old\E/$new/r), qr/^3: ERROR: .*permission.*$objection.*--allow/s,
		"needs permission: $objection");
}
foreach my $case (
	[ 'resend_history', 'resend_histroy', qr/line 15: .*"resend_histroy".*meant the option "resend_history"/s ],
	[ 'store: true',    'pasword: not_to_be_shown', qr/line 6: unrecognized key "pasword".*meant "password"/s ],
	[ 'confirm:',       'confrim:',                 qr/line 7: unrecognized key "confrim".*meant "confirm"/s ],
	[ 'compression.type: "none"', 'sasl.jaas.config: not_to_be_shown', qr/line 10: .*sasl.jaas.config.*sasl.username/s ],
	[ '${BROKERS}',     '${BROKER_LIST}', qr/line 11: the variable BROKER_LIST is not set/ ],
	$relay->pg_version < 15 ? () : [ 'where: id', 'where: di', qr/line 24: column "di" does not exist/ ])
{
	my ($old, $new, $error) = @$case;

	like(run_with(apply => $file =~ s/\Q$old\E/$new/r), qr/^3: ERROR: .*$error/s, "refused: $new");
}
is(read_catalog(), $catalog, 'no slip has changed anything');

query($relay, 'ALTER SYSTEM SET max_worker_processes = 8');
is(query($relay, 'SHOW max_worker_processes'), 80, 'the server of a file has workers for many pipelines');
$container->kill_all;
$container->write_file("name: [\n");
query($source, 'INSERT INTO orders DEFAULT VALUES');
$container->start;
$container->health_becomes(qr/^1: unhealthy\nthe file is not applied yet: relay.yaml, line 2.*"slips": running/s,
	'after a start with a bad file the health check fails');
like(join("\n", @{ list_records('public.orders') }), qr/^c \{"id":2,"note":"n","phone":"[0-9a-f]{64}"\}/m,
	'after a start with a bad file the pipeline goes on as it was');
$container->write_file($file);
$container->health_becomes(qr/^0: healthy/, 'the corrected file ends that');
is(query($relay, 'SHOW max_worker_processes; SHOW max_replication_slots'), "8\n80", "the user's own limit stays");
like(run_with(plan => $file . join '', map { "  more_$_: {}\n" } 1 .. 3), qr/^3: .*is 8, but 4 pipelines need 9/s,
	'plan names a lack of workers');

# The pipeline's own pattern matches the new table, which would join before it has its mask.
$file =~ s/include: public\\\.\.\*/include: [public\\..*, crm\\..*]/;
$file =~ s/mask: hash\}/mask: hash}, {pattern: '.*[.]iban', mask: omit}/;
$file .= "      crm.users:\n        mask: {email: omit}\n";
like(run_with(plan => $file), qr/^0: .*\+ table crm.users.*omitted: email, iban\n.*crm.users, about 1 rows/s,
	'plan shows a table of which the relay has no copy');
is(query($relay, q(SELECT to_regclass('crm.users'))), '', 'plan leaves no table behind');
like(run_with(apply => $file =~ s/email: omit/emial: omit/r), qr/^3: .*"emial"/s, "a new table's slip is refused");
like(query($relay, q(SELECT options ->> 'exclude' FROM kafka.pipeline)), qr/\(\?!/, 'a pattern holds that table back');
unlike($container->run_script(['status']), qr/\(\?!/, 'status does not show that pattern');
like(run_with(apply => $file), qr/^0: /, 'a new table needs no permission');
is_deeply(list_records('crm.users'), ['r {"id":1}'], 'a new table is never sent without its masks');

query($relay, <<'SQL');
SELECT kafka.alter_pipeline('slips', '{"retained_checkpoints": 7, "auto_repair": "off"}');
SELECT kafka.set_table('slips', 'orders', '{"mask": {"card": "omit", "note": "omit"}}');
SQL
query($relay, q(CALL kafka.create_pipeline('slips_by_sql', 'events')));
query($source, 'ALTER TABLE crm.users RENAME iban TO account');
catch_up($relay);
my $plan = run_with(plan => $file);
like($plan, $_, "plan lists $_")
  foreach qr/stays: auto_repair: "off"/, qr/stays: retained_checkpoints: 7/,
  qr/stays: mask of column "note" of table public.orders/,
  qr/stays: kept mask of column "account"/, qr/"slips_by_sql"\n  = the file lacks it/, qr/Nothing would change/;
like($container->run_script(['status']), qr/^WARNING: .*kept_hidden.*\nHINT: .*"slips_by_sql" is not in the settings/ms,
	'status has warnings with their hints');

$file =~ s/ +orders:\n.*\n//;
$file =~ s/ +crm.users:\n.*\n//;
$file =~ s/ +tables:\n\z//;
my $refusal = run_with(apply => $file);
$container->write_file($file =~ s/mask: hash/mask: none/r);
like($container->allow($refusal), qr/^3: .*permission/, 'a permission does not cover another slip');
$container->write_file($file);
like($container->allow($refusal), qr/^0: .*the file lacks pipeline "slips_by_sql"/s, 'the hint applies the change');
is(query($relay, <<'SQL'), "account\nnote\nphone", 'masks of SQL and kept masks stay');
SELECT "column" FROM kafka.pipeline_columns WHERE sent_as <> 'clear' AND "column" <> 'cost' ORDER BY 1
SQL
is(query($relay, q(SELECT count(*), min(options ->> 'retained_checkpoints') FROM kafka.pipelines)), '2|7',
	'a pipeline and an option of SQL stay');

$file =~ s/^  slips:\n\K/    table_rules: [{pattern: 'crm[.].*', options: {mask: {account: omit}}}]\n/m;
like(run_with(apply => $file), qr/^0: /, 'a table rule that matches needs no permission');
like(run_with(apply => $file =~ s/ +table_rules:.*\n//r), qr/^3: .*no longer gives the mask of column "account"/s,
	'a lost table rule is refused');

$file =~ s/include: \[public[^\n]*/include: public\\..*/;
like($container->allow(run_with(apply => $file)), qr/^0: /, 'the hint takes a table out of the relay');
wait_until { query($relay, q(SELECT to_regclass('crm.users'))) eq '' } 'the end of the copy';
$container->health_becomes(qr/^0: healthy/, 'the container is healthy afterwards');

# The pipelines of a first file may differ on purpose.
$container->kill_all;
query($source, 'CREATE TABLE t (id int PRIMARY KEY, ssn text); CREATE TABLE staff (id int PRIMARY KEY); '
	  . 'CREATE TABLE open (id int); CREATE TABLE unwanted (id int PRIMARY KEY)', database => 'staging');
my $second = Container->new('second', { URL => address_of($source, 'staging'), BROKERS => broker() });
$file = <<'END';
name: twice
source:
  url: ${URL}
  include: public\..*
  exclude: public\.unwanted|public\.(p_\d{4,6}|unwanted)
  set_replica_identity: true
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: the_first_key_01234567890123456789
pipelines:
  twice_masked:
    exclude: public\.staff
    column_rules: [{pattern: '.*[.](ssn|snn|iban)', mask: hash}]
  twice_clear:
    include: public\.t
END
$second->write_file($file =~ s/ +set_replica_identity.*\n//r);
$plan = $second->run_script([ 'plan', Container::list_stage_settings() ]);
like($plan, qr/^0: No relay runs here(?!.*WARNING: +pipeline \N*matches no table)/s, 'the first plan accepts an inherited "exclude"');
like($plan, qr/^HINT: .*"set_replica_identity: true" below "source"/m, 'the first plan proposes a line for the file');
$second->write_file($file);
$second->start;
$second->log_shows(qr/agree with the file/, 'a first start with a masked and a clear pipeline needs no permission');
is($second->run_script(['plan']), "0: Nothing would change.\n", 'plan takes no default for a value of SQL');
$second->write_file($file =~ s/public\\\.t$/.*/mr);
like($second->run_script(['apply']), qr/^3: .*DETAIL: [^\n]*staff would be sent, while [^\n]* excludes it\nHINT/s,
	'a wider "include" needs permission for a table that another pipeline excludes');

$second->lose_volume;
$second->write_file($file =~ s/ +exclude: public..staff\n//r);
$second->start;
$second->log_shows(qr/"twice_masked": "exclude" no longer has "public..staff".*Correct the settings/s,
	'an empty volume names a slip in the file');
unlike($second->read_log, qr/agree with the file/, 'the log does not claim that such a file is applied');
$second->write_file($file);
like($second->run_script(['apply']), qr/^0: /, 'the restored file needs no permission');
$second->health_becomes(qr/^0: healthy\n(?!.*sends nothing)/s, 'the restored file brings the pipelines back');

$second->lose_volume;
$second->write_file("$file  stray: {}\n");
$second->start;
$second->log_shows(qr/"stray": table public.staff would be sent, while/, 'an empty volume refuses a stray');

$second->lose_volume;
$second->write_file($file =~ s/the_first_key/the_wrong_key/r);
$second->start;
$second->log_shows(qr/DETAIL: +the lost pipeline had another mask_key/, 'an empty volume names a wrong mask_key');
$second->write_file($file);
like($second->run_script(['apply']), qr/^0: /, 'the restored mask_key needs no permission');
$second->health_becomes(qr/^0: healthy\n(?!.*sends nothing)/s, 'the restored mask_key brings the pipelines back');

# The table "open" nearly matches a pattern that the user has allowed, and "late" one that was for a future table.
$file =~ s/public\\\.staff\K/|public\\.lat|opem/;
$second->write_file($file);
like($second->allow($second->run_script(['apply'])), qr/^0: /, 'the hint allows a pattern that nearly matches');
query($source, 'CREATE TABLE late (id int PRIMARY KEY)', database => 'staging');
catch_up($second->{node});
$second->lose_volume;
$second->write_file($file =~ s/opem/opne/r);
$second->start;
$second->log_shows(qr/DETAIL: [^\n]*"opne" [^\n]* nearly matches table public.open[^\n]*\nHINT/,
	'an empty volume refuses only the pattern that the lost pipeline lacked');
$second->write_file($file);
$second->health_becomes(qr/^0: healthy\n(?!.*sends nothing)/s, 'the patterns of the lost pipeline need no permission');
query($second->{node}, q(CALL kafka.alter_relay('twice', exclude => 'public\.unwanted|by_sql|public\.(p_\d{4,6}|unwanted)')));
$second->health_becomes(qr/^0: healthy.*"twice": running/s, 'the relay runs with a pattern of SQL');
my $status = $second->run_script(['status']);
like($status,
	qr/^WARNING: +pipeline "twice_masked", exclude: "public..lat\|opem" in.*relay "twice", exclude: "by_sql\|public..p_/ms,
	'status warns of each pattern that matches nothing');
like($status, qr/"twice_masked", column_rules: "\S*snn\|\S*iban" in the pattern "\S*\(ssn\|snn\|iban\)" of rule 1/,
	'status warns of the words of a rule that match nothing');

query($source, q(INSERT INTO t VALUES (1, '123')), database => 'staging');
catch_up($second->{node});
$file .= "    tables:\n      t:\n        mask: {ssn: omit}\n";
$file =~ s/public\\\.unwanted\K/|by_sql/;
$second->write_file($file);
my ($rebuild) = $second->run_script(['apply']) =~ /kafka-relay (rebuild \S+ public.t)$/m;
$second->run_script([ split(' ', $rebuild), '--yes' ]);
my $topic = query($second->{node}, qq(SELECT topic FROM kafka.pipeline_tables WHERE "table" = 't'::regclass
	AND pipeline = '${\ (split ' ', $rebuild)[1]}'));
is_deeply([ map { value($_)->{after} } consume_until($topic, 1) ], [ { id => 1 } ],
	'the hint of a late mask gives a topic with all rows, and without the values');

# The warning of the TRUNCATE must stay until the status has shown it.
query($second->{node}, q(SELECT kafka.alter_pipeline(name, '{"auto_repair": "off"}') FROM kafka.pipeline));
query($source, "CREATE TABLE keyless_$_ (id int)", database => 'staging') foreach 1 .. 6;
query($source, 'TRUNCATE t', database => 'staging');
catch_up($second->{node});
like($second->run_script(['status']), qr/truncated: .* no_key: .*and more warnings: \N*\d+ no_key/s,
	'many warnings of one kind hide no other kind in the status');
$second->kill_all;

unlike(slurp_file($_), qr/not_to_be_shown/, 'no secret is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
done_testing();
