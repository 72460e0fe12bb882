# "kafka-relay init" writes a file that "validate" and "plan" accept, and that starts as it is.
use strict;
use warnings;

use Container;
use IO::Socket::INET ();
use JSON::PP ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;

my $source   = new_source('source', "log_statement = all\nautovacuum = off\n");
my $password = q(not_to_be_shown: \a 'b' #c@/);

# From version 18 on a relay copies stored generated columns. Before that it computes neither of those below.
my $storage = $source->pg_version >= 18 ? 'VIRTUAL' : 'STORED';

# A first plan can't tell that yet, and so counts a stored generated column as sent.
my $may_be_sent = $storage eq 'STORED' ? ', search_token' : '';
query($source, <<"SQL" . <<'SQL' =~ s/STORED/$storage/r);
CREATE ROLE visitor LOGIN PASSWORD 'not_to_be_shown';
CREATE ROLE relay LOGIN REPLICATION PASSWORD @{[ quote($password) ]};
SQL
CREATE TABLE users (id int PRIMARY KEY, email text, password text, has_token boolean,
	search_token text GENERATED ALWAYS AS (initcap(email)) STORED);
CREATE TABLE sessions (token text PRIMARY KEY, secret text);
CREATE TABLE log (line text, api_key text);
CREATE TABLE late (id int PRIMARY KEY DEFERRABLE);
CREATE TABLE parted (id int PRIMARY KEY, pin int) PARTITION BY LIST (id);
CREATE TABLE parted_1 PARTITION OF parted DEFAULT;
CREATE TABLE a_b (id int PRIMARY KEY);
CREATE TABLE "a:b" (id int PRIMARY KEY);
CREATE UNLOGGED TABLE cache (id int PRIMARY KEY, password text);
CREATE MATERIALIZED VIEW totals AS SELECT 1 AS password;
CREATE SCHEMA "a, b|(c";
CREATE TABLE "a, b|(c"."it's ""no"".${X}" (id int PRIMARY KEY, "no" text, "API key" text, "a
b: password" text);
INSERT INTO users VALUES (1, 'ann', 'not_to_be_shown', true);
INSERT INTO sessions VALUES ('abc', 'not_to_be_shown');
INSERT INTO a_b VALUES (2);
INSERT INTO "a:b" VALUES (3);
INSERT INTO parted VALUES (1, 1234);
INSERT INTO "a, b|(c"."it's ""no"".${X}" VALUES (1, 'yes', 'not_to_be_shown', 'not_to_be_shown');
SQL
unlink $source->data_dir . '/pg_hba.conf';
append_to_file($source->data_dir . '/pg_hba.conf', "local all visitor,relay scram-sha-256\nlocal all all trust\n");
$source->restart;

my $container = Container->new('relay', {});
my $address   = 'host=' . $source->host . ' port=' . $source->port . ' dbname=postgres';
my @stage     = Container::list_stage_settings();

sub init { my @arguments = @_; return $container->run_apart([ 'init', @arguments, @stage ]); }

sub validate
{
	my ($text) = @_;

	$container->write_file($text, 'other.yaml');
	return $container->run_script([ 'validate', "$container->{folder}/other.yaml", @stage ]);
}

subtest 'init needs no right, reads no table, and writes nothing' => sub {
	my $holder = $source->background_psql('postgres');

	# Whoever reads one of the tables has to wait for this transaction.
	$holder->query_safe(q[BEGIN; LOCK users, sessions, log, late, parted, cache, a_b, "a:b",]
		  . q[ "a, b|(c"."it's ""no"".${X}";]
		  . 'REFRESH MATERIALIZED VIEW totals');
	my $next_xid = 'SELECT next_xid FROM pg_control_checkpoint()';
	my ($before, $log_start) = (query($source, "CHECKPOINT; $next_xid"), -s $source->logfile);
	my ($status, $file, $log) = init("$address user=visitor password=not_to_be_shown");

	is($status, 0, 'a role without rights succeeds while all tables are locked') or diag $log;
	is_deeply([ slurp_file($source->logfile, $log_start) =~ /LOG: +(?:statement|execute [^:]*): \s*(\w+)/g ],
		[qw(BEGIN SET WITH SELECT COMMIT)], 'the source gets two queries in one transaction');
	is(query($source, "CHECKPOINT; $next_xid"), $before, 'no transaction has written');
	$holder->quit;

	like($file, qr/^  password: \$\{SOURCE_PASSWORD\}$/m, 'a variable stands for the password');
	like($file, $_, "the file has $_")
	  foreach qr/replica identity.*\n.*\n#   public.late\n#   public.log\n\n/, qr/public.cache: it is unlogged/,
	  qr/public.totals: it is a materialized view/, qr/public.users: perhaps without its generated columns search_token/,
	  qr/are keys.*\n +# - \{pattern: 'public\\.sessions\\.token', mask: hash\}/, qr/# - .*users\\.email', mask: hash/;
	like($log, qr/6 can be sent, 2 lack a replica identity, 2 are left out.*6 omitted; 1 in keys.*guesses/s,
		'the summary has the counts');
};

subtest 'init refuses' => sub {
	like(join('|', init("$address user=visitor")), qr/^3\|\|.*could not connect.*set SOURCE_PASSWORD/s, 'no password');
	like(join('|', init($address, '--include', 'users')), qr/^3\|\|.*has no table.*schema\.table/s, 'a bare name');
	like(join('|', init($address, '--include', '(')), qr/^3\|\|.*invalid regular expression/s, 'a bad pattern');
	like(join('|', init($address, '--name', 'Shop')), qr/^1\|\|.*lower case/s, 'a bad name');
};

subtest 'validate judges a file without its secrets, and contacts nothing' => sub {
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 5, Blocking => 0) or die "$!\n";
	my $trap     = '127.0.0.1:' . $listener->sockport;
	my $start    = <<"END";
name: shop
source: {url: 'postgresql://$trap/shop', password: {file: absent}, include: 'public\\..*'}
kafka:
  bootstrap.servers: $trap
  schema.registry.url: http://$trap
  mask_key: \${ABSENT}
END
	like(validate($start . <<'END'), qr/^0: .*because absent: the file \S+absent, \$\{ABSENT\}.*is valid/s, 'a good file');
  linger.ms: ${ABSENT}
pipelines:
  shop:
    format: avro
    topic_partitions: 3
    tables:
      users: {mask: {email: hash}, where: "region = '${ABSENT}'"}
      outbox: {route: outbox, where: id > 0}
  shop_2: {scalars: '${ABSENT}', decimals: string}
  shop_3: {connector: absent.json, decimals: string}
  shop_4: {connector: {database.password: '${file:a:b}', database.user: '${ABSENT}', topic.prefix: shop,
    connector.class: io.debezium.connector.postgresql.PostgresConnector}}
END
	my $errors = validate($start . <<'END');
  sasl.pasword: ${ABSENT}
pipelines:
  shop:
    topic_partition: ${ABSENT}
    format: avr
    origin: none
    column_rules: [{pattern: '*.email', mask: omit}]
    tables:
      users: {masks: {email: omit}}
  shop_2: {decimals: string}
  shop_3:
    column_rules:
      - {pattern: '.*[.]email', mask: omit}
      - {pattern: '.*[.]phone', mask: omitt}
      - {pattern: '.*[.]iban', mask: omit}
END
	like($errors, qr/^3: .*other.yaml, line $_/s, "a bad file: line $_")
	  foreach '7: unrecognized option "sasl.pasword"', '10: unrecognized option "topic_partition"', '11: invalid value',
	  '12: option "origin"', '13: invalid regular', '15: unrecognized option "masks" of table public.users', '16: .*needs',
	  '20: .*column rule 2';
	like($errors, qr/Perhaps you meant "\Q.*[.]email\E"\./, 'a hint has quotes that YAML reads');
	ok(!$listener->accept, 'nobody has connected to the source, Kafka or the registry');
};

subtest "a connector's file" => sub {
	$container->write_file(<<"END", 'shop.properties');
connector.class=io.debezium.connector.postgresql.PostgresConnector
database.hostname=@{[ $source->host ]}
database.port=@{[ $source->port ]}
database.user=visitor
database.password=not_to_be_shown
database.dbname=postgres
topic.prefix=shop
END
	my (undef, $file, $log) = init('--connector', "$container->{folder}/shop.properties");

	like($file, qr{url: postgresql://visitor@.*^    connector: \S+/shop.properties\n.*^    # column_rules:}ms,
		'the file has its database, names it, and only proposes rules') or diag $log;
	unlike($file, qr/compression/, "the file leaves the codec to the connector's translation");
	like(validate($file), qr/^0: .*whether a connector fits.*is valid/s, 'validate accepts that file');
};

subtest 'the file starts as it is' => sub {
	$container->{variables}{SOURCE_PASSWORD} = $password;
	my (undef, $file) = init("$address user=relay", '--name', 'no', '--brokers', broker());

	$container->write_file($file);
	like($container->run_script([ 'validate', @stage ]), qr/^0: relay.yaml is valid/, 'validate');
	like(validate($file =~ s/^ *\K# (?=- \{|[\w.]+: [^\$]|\S+: \$\{)//mgr), qr/^0: .*is valid/s, 'with all proposals');
	$source->safe_psql('postgres', ($container->run_apart([ qw(prepare relay), @stage ]))[1]);
	like($container->run_script([ 'plan', @stage ]), qr/^0: .*in clear: id, email, has_token$may_be_sent\n +omitted: password\n/s,
		'plan');
	$container->start;
	$container->health_becomes(qr/^0: healthy/, 'the container is healthy');
	catch_up($container->{node});
	is_deeply(
		[ map { value($_)->{after} } map { consume($_) }
			  split /\n/, query($container->{node}, 'SELECT topic FROM kafka.pipeline_tables ORDER BY 1') ],
		[
			{ id => 1, no => 'yes' }, (map { { id => $_ } } 2, 3, 1), { token => 'abc' },
			{ id => 1, email => 'ann', has_token => JSON::PP::true }
		],
		'the tables that init has called sent are in Kafka, without their secrets');

	query($source, <<'SQL');
ALTER TABLE users ADD api_token text, ADD token_expiry text, ADD iban text;
CREATE TABLE users_new (LIKE a_b INCLUDING ALL, email text, password text, has_token boolean, iban text);
SQL
	catch_up($container->{node});
	$container->write_file($file . "column_rules: [{pattern: '.*[.]iban', mask: omit}]\n");
	like($container->run_script([ 'plan', @stage ]), qr/^0: (?=.*"iban" .* is hidden)(?=.*users_new.*scratch table)/s,
		'plan applies a rule at the top of the file, and names a scratch table');
	$container->write_file($file =~ s/^( *)tables:\n\K/$1  users_new: {}\n/mr);
	like($container->run_script([ 'plan', @stage ]), qr/^0: .*\+ table public.users_new/s, 'the file can add that table');
	$container->write_file($file =~ s/^ *omit_secrets.*\n//mr);
	like($container->run_script([ 'plan', @stage ]), qr/"omit_secrets" no longer hides/, 'the guess ends only by a code');
	query($source, q(INSERT INTO users (id, api_token, token_expiry) VALUES (2, 'not_to_be_shown', 'soon')));
	is_deeply(value((consume_until('no.public.users', sub { grep { $_->{key} =~ /2/ } @_ }))[-1])->{after},
		{ id => 2, token_expiry => 'soon', map { $_ => undef } qw(email has_token iban) }, 'a later secret is omitted');

	query($source, 'CREATE DATABASE no');
	like(join('|', init("$address dbname=no")), qr/^3\|\|.*already has a relay "no"/s,
		'init does not choose the name of a relay that exists');
};

subtest "the file for a sink gets true warnings, and hints that work" => sub {
	query($source, 'CREATE DATABASE sunk');
	query($source, <<'SQL' =~ s/STORED/$storage/r, database => 'sunk');
CREATE TABLE "Product" (id int PRIMARY KEY, phone text, days date[], twice int GENERATED ALWAYS AS (2 ^ id) STORED);
CREATE TABLE customers (name text NOT NULL, id bigint PRIMARY KEY, note text);
ALTER TABLE customers REPLICA IDENTITY FULL;
CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE visits_1 PARTITION OF visits FOR VALUES IN (1);
CREATE TABLE visits_2 PARTITION OF visits DEFAULT;
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload jsonb);
INSERT INTO visits VALUES (1);
SQL
	$container->kill_all;
	my $sunk = Container->new('sunk', { SOURCE_PASSWORD => $password });
	my (undef, $file) =
	  $sunk->run_apart([ 'init', "$address user=relay dbname=sunk", '--brokers', broker(), '--sink', 'jdbc', @stage ]);
	my $plan = sub { $sunk->write_file($_[0]); $sunk->run_script([ 'plan', @stage ]) };

	is_deeply(
		[ $file =~ /^# +CREATE TABLE (.*);$/mg ],
		[ '"Product" ("id" int4, PRIMARY KEY ("id"))', '"customers" ("id" int8, "name" text, PRIMARY KEY ("id"))',
			'"visits" ("id" int4, PRIMARY KEY ("id"))' ],
		'the file has the tables of the copy');
	$sunk->write_file($file);
	$source->safe_psql('sunk', ($sunk->run_apart([ qw(prepare relay), @stage ]))[1]);
	my $slips = $file =~ s/^    transactional_id_prefix.*\n\K/    tables: {custmers: {mask: {note: omit}}}\n/mr;

	like($plan->($slips), qr/^3: .*Perhaps you meant public.customers\./s, 'a first plan proposes a near table');
	$sunk->write_file($file);
	$sunk->start;
	$sunk->health_becomes(qr/^0: healthy/, 'the container is healthy');
	catch_up($sunk->{node});
	unlike($sunk->read_log, qr/Move the rule up/, 'the last rule, for later tables, gets no warning');
	is(query($sunk->{node}, 'SELECT "table" FROM kafka.pipeline_tables WHERE topic IS NULL'), 'outbox', 'an outbox');
	like($plan->($slips =~ s/custmers/Product/r), qr/^3: .*Perhaps you meant 'public."Product"'\./s, 'a name in quotes');

	$slips = $file =~ s/^source:\n\K/  store: 'auto|public\\.visits|public\\.custmers'\n/mr =~
	  s/^    column_rules:\n\K/      - {pattern: 'public\\.product\\.(phone|phnoe)', mask: omit}\n/mr;
	my $shown = $plan->($slips);

	like($shown, qr/Perhaps you meant '\Q$_\E'\./, "a hint proposes $_")
	  foreach 'auto|public\.visits|public[.]customers', 'public\.Product\.(phone|phone)';

	like($sunk->run_script([ qw(dismiss sunk), '"Product"', qw(--kind not_sent) ]), qr/^0: /, 'a dismissal');
	$shown = $plan->($file =~ s/^    column_rules:\n\K/      - {pattern: '.*\\.phone', mask: omit}\n/mr);
	like($shown, qr/^0: .*"phone" of table \S+ is hidden/s, 'a plan that changes that table');
	unlike($shown, qr/! warning not_sent|Move the rule up/, '... announces no dismissed warning');

	$sunk->write_file($file);
	query($source, 'TRUNCATE visits_1', database => 'sunk');
	catch_up($sunk->{node});
	$shown = $sunk->run_script([qw(status --all)]);
	like($shown, qr/--delete-stale/, 'status has the remedy for a truncated partition');
	unlike($shown, qr/about to repair/, '... and promises no automatic repair');

	is(query($sunk->{node}, <<'SQL'), "f\nt", 'the verdict is another for a warning that auto_repair settles');
BEGIN;
SELECT kafka.is_healing(pipeline_id, "table", kind) FROM kafka.warning WHERE "table" = 'visits'::regclass;
UPDATE kafka.warning SET kind = 'column_added', traits = 0 WHERE "table" = 'visits'::regclass;
SELECT kafka.is_healing(pipeline_id, "table", kind) FROM kafka.warning WHERE "table" = 'visits'::regclass;
ROLLBACK;
SQL
	$sunk->kill_all;
};

$container->kill_all;
unlike(slurp_file("$container->{folder}/outputs"), qr/not_to_be_shown/, 'no output has a password');
$source->stop;
done_testing();
