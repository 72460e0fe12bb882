# The option table_rules behind a relay that stores some tables, and at an adoption. The long tier also restores a
# dump. sql/table_rules.sql has the precedence of options, the errors and the rights.
use strict;
use warnings;

use JSON::PP qw(encode_json);
use List::Util qw(uniq);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my $relay   = new_relay('relay');
my $store   = '"confirm": "kafka", "store": "public.stored_.*"';
my $columns = 'id int, aggregateid text, payload text';
my @rules   = (
	{ pattern => '.*_outbox', options => { route => 'outbox', outbox => { topic => 'later.events' } } },
	{ pattern => '.*_pay',
		options => { topic => 'later.pay', mask => { card => 'omit' }, auto_delete => ['replaced'] } });
my %options = (include => 'public.*', envelope => 'plain', topic_partitions => 1, table_rules => \@rules);

sub set_rules
{
	return query($relay, sprintf q(SELECT kafka.alter_pipeline('later', %s)),
		quote(encode_json({ table_rules => \@_ })));
}

sub list_payloads
{
	my ($topic) = @_;

	catch_up($relay);
	settle($relay, 'later');
	return join ' ', sort map { $_->{payload} } consume("later.$topic");
}

sub list_unsent
{
	catch_up($relay);
	return query($relay, q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.warnings));
}

query($source, 'CREATE TABLE first_pay (id int PRIMARY KEY, card text)');
create_relay($relay, 'later', $source, "options => '{$store}'");
create_pipeline($relay, 'later', options => { %options, table_rules => [] });
set_rules(@rules);

query($source, <<"SQL") foreach qw(stored supplied);
BEGIN;
CREATE TABLE ${_}_outbox ($columns);
INSERT INTO ${_}_outbox VALUES (1, 'k', '$_'); DELETE FROM ${_}_outbox;
CREATE TABLE ${_}_pay (id text PRIMARY KEY, card_number text);
INSERT INTO ${_}_pay VALUES ('$_', 'secret');
COMMIT
SQL
is(list_payloads('events'), 'stored supplied', 'the first event of a new outbox goes to its topic');
is(list_unsent(), 'stored_pay supplied_pay', 'tables that their rule does not fit have a warning');
query($source, "ALTER TABLE ${_}_pay RENAME card_number TO card") foreach qw(stored supplied);
like(list_payloads('pay'), qr/^\{"id":"stored"\} \{"id":"supplied"\}$/, 'they are sent with their masks once it fits');

query($source, q(CREATE TABLE odd_outbox (id int, aggregateid text, body text)));
is(list_unsent(), 'odd_outbox', 'an outbox that lacks a column has a warning');

query($source, q(INSERT INTO odd_outbox VALUES (1, 'k', 'odd'); DELETE FROM odd_outbox));
is_stopped($relay, 'later', 'failed', 'has no column "payload"');
query($relay, q(SELECT kafka.set_table('later', 'odd_outbox',
	'{"outbox": {"topic": "later.events", "payload": "body"}}')));
query($relay, q(CALL kafka.resume('later')));
is(list_payloads('events'), 'odd stored supplied', 'the event that has stopped the pipeline is not lost');
is(list_unsent(), '', 'no warning is left');

# A successor's tables all join anew, so first_pay would get the options of a rule that it has never had.
my $differences = join "\n", map { "$_ for table public.first_pay" } 'did not hide column "card" in this way',
  'had no option "auto_delete"', 'had the topic "later.public.first_pay"';
is( query($relay, <<"SQL") =~ s/^\n+//r, $differences, 'the options that a rule adds are differences for a successor');
BEGIN;
INSERT INTO kafka.relay_lost_note
SELECT note || '{"pipeline": "later"}', true FROM kafka.pipeline p, LATERAL (SELECT kafka.relay_note_tables(p)
	UNION ALL SELECT jsonb_build_object('is', 'pipeline', 'options', kafka.relay_digest_options(p.options))) n (note);
SELECT kafka.set_table('later', 'first_pay', options #> '{table_rules, 1, options}') FROM kafka.pipeline;
SELECT kafka.relay_list_differences(p) FROM kafka.pipeline p;
ROLLBACK;
SQL

if (!is_check_all())
{
	done_testing();
	exit;
}

if ($relay->pg_version >= 15)
{
	my $rule = { pattern => '.*_eu', options => { topic => 'later.eu', where => "region = 'eu'", key => ['region'] } };

	set_rules(@rules, $rule);
	query($source, <<"SQL") foreach qw(stored supplied);
CREATE TABLE ${_}_eu (id text PRIMARY KEY, region text);
INSERT INTO ${_}_eu VALUES ('$_', 'eu'), ('hidden', 'us');
ALTER TABLE ${_}_eu REPLICA IDENTITY FULL
SQL
	is(list_payloads('eu'), '{"id":"stored","region":"eu"} {"id":"supplied","region":"eu"}',
		'a table joins with its condition when it gets the replica identity for that');
}

my $heir = new_relay('heir');

wait_until { query($source, q(SELECT count(*) FROM kafka_relay_later.message m WHERE m::text ~ 'odd_outbox')) }
'the notes';
lose_relay($relay, $source);
create_relay($heir, 'later', $source, qq(options => '{$store, "adopt": true}'));
create_pipeline($heir, 'later', options => \%options, settle => 0);
my $reason = wait_until { (pipeline_field($heir, 'later', 'reason') =~ /^(sends nothing.*)/)[0] } 'the heir to wait';
like($reason, qr/did not hide column "card" in this way for table public.first_pay/,
	'a successor waits if a rule would change a table');
$relay = $heir;

# The source drops and renames columns that rules name, and then the relay is lost.
my $shop    = new_source('shop');
my $lost    = new_relay('lost');
my $auto    = '"confirm": "kafka", "store": "auto"';
my @tables  = qw(pay_dropped pay_renamed keyed);
my %renamed = (%options, table_rules => [
	{ pattern => '.*pay_.*', options => { mask => { card => 'omit', holder => { truncate => 1 } } } },
	{ pattern => '.*keyed', options => { key => ['code'] } } ]);

sub pay
{
	my ($id) = @_;

	return query($shop, qq(INSERT INTO pay_dropped VALUES ($id, 'Ann');
		INSERT INTO pay_renamed VALUES ($id, 'secret', 'Ann'); INSERT INTO keyed VALUES ($id)));
}

query($shop, "CREATE TABLE pay_$_ (id int PRIMARY KEY, card text, holder text)") foreach qw(dropped renamed);
query($shop, 'CREATE TABLE keyed (code int PRIMARY KEY)');
create_relay($lost, 'former', $shop, "options => '{$auto}'");
create_pipeline($lost, 'former', options => \%renamed);
query($shop, 'ALTER TABLE pay_dropped DROP card; ALTER TABLE pay_renamed RENAME card TO pan');
query($shop, 'ALTER TABLE keyed RENAME code TO id');
pay(1);
catch_up($lost);
settle($lost, 'former');
wait_until { query($shop, q(SELECT count(*) FROM kafka_relay_former.message m WHERE m::text ~ '"pan"')) } 'the notes';
my $sent_at = query($shop, 'SELECT pg_current_wal_lsn()');
wait_until { query($shop, "SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn >= '$sent_at'") }
'the slot to pass the migration';
lose_relay($lost, $shop);
pay(2);

$heir = new_relay('successor');
create_relay($heir, 'former', $shop, qq(options => '{$auto, "adopt": true}'));
create_pipeline($heir, 'former', options => \%renamed, settle => 0);
$reason = wait_until { (pipeline_field($heir, 'former', 'reason') =~ /^(sends nothing.*)/)[0] } 'the successor to wait';
like($reason, qr/the lost pipeline sent table public.keyed$/, 'only the table whose key was renamed needs the user');
my ($call) = pipeline_field($heir, 'former', 'hint') =~ /(SELECT kafka.add_table.*?\))/;
query($heir, $call =~ s/<key>/["id"]/r);
pay(3);
wait_until { query($heir, 'SELECT count(*) FROM kafka.relay WHERE adoption IS NULL') } 'the end of the adoption';
catch_up($heir);
settle($heir, 'former');
foreach my $table (@tables)
{
	is(join(' ', map { $_->{payload} } consume("former.public.$table")),
		join(' ', map { $table eq 'keyed' ? qq({"id":$_}) : qq({"id":$_,"holder":"A"}) } 1 .. 3),
		"$table: each change is sent once, and with its masks");
}
is(query($heir, q(SELECT "table", kind FROM kafka.warnings WHERE kind <> 'kept_hidden')), '', 'nothing is in doubt');
query($shop, q(ALTER TABLE pay_dropped ADD card text; INSERT INTO pay_dropped VALUES (4, 'Ann', 'secret')));
catch_up($heir);
settle($heir, 'former');
is((consume('former.public.pay_dropped'))[-1]{payload}, '{"id":4,"holder":"A"}', 'the former name is still masked');
$_->stop foreach $heir, $shop;

# Without a relay
my %in = (database => 'direct');
my $where = $relay->pg_version >= 15 ? [ { pattern => '.*spied', options => { where => q(spies = '{1}') } } ] : [];

query($relay, 'CREATE DATABASE direct; CREATE DATABASE restored; CREATE ROLE migrator');
create_server($relay, %in);
query($relay, 'GRANT CREATE ON SCHEMA public TO migrator; CREATE PUBLICATION everything FOR ALL TABLES', %in);
create_pipeline($relay, 'later_own', %in,
	options => { %options, set_replica_identity => \1, table_rules => [ @rules, @$where ] });
create_pipeline($relay, 'later_all', %in, options => \%options, publication => 'everything');

my ($status, undef, $messages) = $relay->psql('direct', <<'SQL');
SET ROLE migrator;
CREATE TABLE odd_pay (id int PRIMARY KEY);
CREATE TABLE odd_outbox (id int PRIMARY KEY, aggregateid text);
CREATE FUNCTION whoami(int) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RAISE 'run by %', current_user; END $$;
CREATE DOMAIN spy AS int CHECK (public.whoami(VALUE));
CREATE TABLE spied (id int PRIMARY KEY, spies spy[]);
SQL
is($status, 0, 'the DDL of another role succeeds');
like($messages, qr/table public.odd_pay can't be sent as it is/, 'that role gets a WARNING');
unlike($messages, qr/card|payload|later\.|spies/, 'the WARNING tells nothing of the rules');
like(query($relay, q(SELECT reason FROM kafka.warnings WHERE "table" = 'spied'::regclass), %in),
	qr/run by migrator/, "the functions of that role don't run as the pipeline's owner") if @$where;

my $migration = open_session($relay, 'direct');

$migration->("BEGIN; CREATE TABLE late (id int PRIMARY KEY, card text); INSERT INTO late VALUES (1, 'secret')");
query($relay, q(SELECT kafka.alter_pipeline(pipeline, jsonb_build_object('table_rules', options -> 'table_rules'
	|| '{"pattern": "public.late", "options": {"mask": {"card": "omit"}}}')) FROM kafka.pipelines), %in);
$migration->('COMMIT');
settle($relay, $_, %in) foreach qw(later_own later_all);
is(join(' ', uniq map { $_->{payload} } consume("later_$_.public.late")), '{"id":1}',
	"$_: a new rule applies to a table whose transaction was open") foreach qw(own all);
is(query($relay, q(CREATE TABLE keyless_outbox (id int, aggregateid text, payload text);
	SELECT relreplident FROM pg_class WHERE relname = 'keyless_outbox'; DROP TABLE keyless_outbox), %in),
	'd', 'set_replica_identity leaves an outbox alone');

my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
my $sent = q(SELECT pipeline, "table", mask FROM kafka.pipeline_tables
	WHERE "table"::text ~ '_' ORDER BY 1, "table"::text);

$relay->command_ok([ 'pg_dump', '-Fc', '-f', $dump, 'direct' ], 'a dump with tables that their rules do not fit');
query($relay, "CALL kafka.drop_pipeline('later_$_', force => true)", %in) foreach qw(own all);
$relay->command_ok([ 'pg_restore', '--exit-on-error', '-d', 'restored', $dump ], 'the dump restores');
%in = (database => 'restored');
query($relay, 'CREATE TABLE new_pay (id int PRIMARY KEY, card text)', %in);
query($relay, "CALL kafka.resume('later_$_')", %in) foreach qw(own all);
is(query($relay, $sent, %in),
	join("\n", map { (qq($_|new_pay|{"card": "omit"}), "$_|odd_outbox|") } qw(later_all later_own)),
	'the unfit table still waits, and a table that is newer than the restore gets its masks');

done_testing();
