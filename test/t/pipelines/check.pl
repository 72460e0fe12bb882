# kafka.check() names everything that a new pipeline would lack, here and in Kafka, in one call, and changes nothing.
# login/locked_acls.pl tests what it says of ACLs.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main', "max_slot_wal_keep_size = 1GB\n");
create_server($node);
create_server($node, name => 'down', broker => '127.0.0.1:1');
query($node, 'CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE log (line text); CREATE TABLE again (id int PRIMARY KEY); CREATE ROLE app; GRANT USAGE ON FOREIGN SERVER kafka, down TO app');

sub lacks { return query($node, ($_[1] // '') . " SELECT concat_ws(' | ', item, state, found, hint) FROM kafka.check($_[0]) WHERE state <> 'ok' AND item <> 'replicas'") }

is(lacks(q('kafka', 'check', '{orders}')), '', 'nothing is missing');
like(query($node, q(SELECT item, state, found FROM kafka.check('kafka', 'check', '{orders}') WHERE state <> 'ok')),
	qr/\Areplicas\|warning\|topics with only one replica .*: pg\.\S+\.progress, check\.public\.orders\z/, '… but a single broker gives new topics one replica');
create_topic('check_single');
like(query($node, q(SELECT found FROM kafka.check('kafka', 'check', '{orders, again}',
	options => '{"topic_replication_factor": 3, "tables": {"orders": {"topic": "check_single"}}}') WHERE item = 'replicas')),
	qr/: check_single\z/, '… and an existing topic has one, whatever the options say');
is(query($node, q(SELECT item, found FROM kafka.check('kafka', 'check', '{orders}') WHERE item ~ '^(Kafka|wal_level|pipeline|table|topic check|transaction.max)')), <<'ROWS' =~ s/\n\z//r, 'what it has looked at');
wal_level|logical
pipeline|the name "check" is free
table public.orders|it can be published
Kafka|1 of 1 brokers answer
Kafka's version|4.0 or later
transaction.max.timeout.ms|900000
topic check.public.orders|it will be created
ROWS
is_deeply([ grep { /^check\./ } KafkaRequest::list_topics(broker()) ], [], 'it creates no topic');
is(query($node, 'SELECT count(*) FROM kafka.pipeline'), 0, '… and no pipeline');

my $found = lacks(q('kafka', 'check', '{orders, log}', options => '{"topic_replication_factor": 3, "transaction_timeout": "1h", "tables": {"log": {"topic": "check.public.orders"}}}'));
like($found, $_->[0], $_->[1])
  foreach [ qr/^table public\.log \| missing \| .*has no replica identity.*\| .*ALTER TABLE public\.log REPLICA IDENTITY FULL/m, 'a table that can\'t be published' ],
  [ qr/^table public\.log \| missing \| tables public\.orders and public\.log of pipeline "check" would share the topic "check\.public\.orders"/m, '… and all else that is wrong with it' ],
  [ qr/^transaction\.max\.timeout\.ms \| missing \| the broker's limit is 900000 ms, and the option transaction_timeout 3600000 ms/m, 'a limit of the broker' ],
  [ qr/^topic check\.public\.orders \| missing \| Kafka would not create it: .*replication factor/m, 'a topic that Kafka would refuse' ];

is(lacks(q('kafka', 'check', '{orders, again}', options => '{"tables": {"orders": {"topic": "check_shared"}, "again": {"topic": "check_shared"}}}')), '', 'two tables may be given the same topic');

like(lacks(qq('kafka', 'check', '{orders}', options => '{"tables": {"orders": $_->[0]}}')), qr/^table public\.orders \| missing \| .*$_->[1]/m, "a wrong option: $_->[0]")
  foreach [ '{"mask": {"id": "hash"}}', 'can\'t be hashed without a secret' ], [ '{"mask": {"id": "omit"}}', 'can only be masked by a hash' ],
  [ '{"key": ["nr"]}', 'column "nr" of table public.orders does not exist' ], [ '{"route": "outbox"}', 'column "aggregatetype" of table public.orders does not exist' ],
  $node->pg_version < 15 ? () : ([ '{"where": "nr > 1"}', 'column "nr" does not exist' ], [ '{"columns": ["nr"]}', 'column "nr" of table public.orders does not exist' ]);

query($node, <<'SQL');
CREATE TABLE lines (nr int GENERATED ALWAYS AS (length(line)) STORED PRIMARY KEY, line text);
CREATE PUBLICATION shop FOR TABLE orders, log, lines;
SQL

# From PostgreSQL 18 on, a generated key that the publication lacks makes UPDATEs fail.
my $generated_key = $node->pg_version < 18 ? 'ok' : 'warning';
is(query($node, q(SELECT DISTINCT item, state FROM kafka.check('kafka', 'check', publication => 'shop') WHERE item ~ '^(pub|table|topic check)' ORDER BY item)), <<"ROWS" =~ s/\n\z//r,
publication shop|ok
table public.lines|$generated_key
table public.log|warning
table public.orders|ok
topic check.public.lines|ok
topic check.public.log|ok
topic check.public.orders|ok
ROWS
	'the tables of a publication');
like(lacks(q('kafka', 'check', '{orders}', 'shop')), qr/^publication shop \| missing \| .* tables or a publication, not both/m, 'a publication and tables');
like(lacks(q('kafka', 'check', '{orders}', 'shop'), 'SET ROLE app;'), qr/^table public\.orders \| missing \| must be owner of table orders/m,
	'… of which those of other roles are not even opened');
like(lacks(q('kafka', 'check', publication => 'shops')), qr/^publication shops \| missing \| .*does not exist/m, 'a publication that is missing');

my $drop = $node->background_psql('postgres', on_error_stop => 1);
$drop->query_safe('CREATE TABLE goes (id int PRIMARY KEY); BEGIN; DROP TABLE goes');
my $check = background_sql($node, q(SELECT item, found FROM kafka.check('kafka', 'check', '{goes}') WHERE state = 'missing'));
wait_until { query($node, 'SELECT count(*) FROM pg_locks WHERE NOT granted') } 'kafka.check() to wait for the table';
$drop->query_safe('COMMIT');
$drop->quit;
$check->{run}->finish;
like($check->{output}, qr/\Atable public\.goes\|could not open relation with OID \d+\n\z/, 'a table is dropped meanwhile') or diag $check->{errors};

query($node, q(BEGIN; CREATE TABLE forgotten (); PREPARE TRANSACTION 'forgotten'));
$found = lacks(q('down'), 'SET ROLE app;');
like($found, qr/^role \| missing \| must be superuser or replication role/m, 'a role without the right to create pipelines');
like($found, qr/^open transactions \| warning \| prepared transaction 'forgotten' is open: create_pipeline\(\) waits/m, 'a transaction that would hold create_pipeline() up');
like($found, qr/^Kafka \| missing \| .*127\.0\.0\.1:1.*\| Check bootstrap\.servers/m, 'no broker');
query($node, q(ROLLBACK PREPARED 'forgotten'));

query($node, 'REVOKE USAGE ON FOREIGN SERVER down FROM app');
fails_with($node, q(SET ROLE app; SELECT kafka.check('down')), qr/permission denied for foreign server down/, 'only who may use the server may ask');
fails_with($node, q(SELECT kafka.check('nowhere')), qr/server "nowhere" does not exist/, 'an unknown server');
fails_with($node, q(SET statement_timeout = '1s'; SELECT kafka.check('down')), qr/canceling statement due to statement timeout/, 'it can be cancelled');

like(lacks(q('kafka', 'check', '{orders, NULL}')), qr/^tables \| missing \| .* must not be null/m, 'a table that is null');
like(lacks(q('kafka', 'check', '{orders}', options => '{"tables": {"orders": {"mask": {}, "mask": {}}}}')), qr/^options \| missing \| .*"mask" twice/m, 'a name that jsonb would drop');
like(lacks(q('kafka', 'check', options => '{"snapshot_metadata": true, "create_topics": false}')), qr/^topic check\.snapshot \| missing \| .*\| kafka-topics\.sh --bootstrap-server \S+:\d+ --create --topic check\.snapshot$/m,
	'a topic that the pipeline itself writes to');
is(query($node, q(BEGIN READ ONLY; SELECT found FROM kafka.check('kafka', 'check', '{log}', options => '{"set_replica_identity": true}') WHERE item ~ '^table'; COMMIT;
	SELECT state FROM kafka.check('kafka', 'check', '{log}') WHERE item ~ '^table')), "updates and deletes of table public.log are sent without a key\nmissing",
	'a replica identity that the pipeline would set is assumed, without a write and only for that call');

$node->append_conf('postgresql.conf', "transactional_kafka.mode = off\n");
$node->restart;
like(lacks(q('kafka')), qr/^transactional_kafka\.mode \| missing \| .* is off/m, 'a server whose pipelines are off');
fails_with($node, q(CALL kafka.create_pipeline('check', 'kafka')), qr/mode is off/, '… refuses a new one');

$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\nmax_slot_wal_keep_size = -1\nwal_level = replica\n");
$node->restart;
$found = lacks(q('kafka'));
like($found, qr/^shared_preload_libraries \| missing \| .*\| Add transactional_kafka to shared_preload_libraries/m, 'a server without the library');
like($found, qr/^wal_level \| missing \| .*\| Set wal_level to logical/m, '… and without logical decoding') if query($node, 'SHOW server_version_num') < 190000;
unlike($found, qr/^max_slot_wal_keep_size/m, '… but it needs no limit for its WAL');

done_testing();
