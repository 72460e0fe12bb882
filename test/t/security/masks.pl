# Masked values don't leave the database in clear: not in rows that existed before, not in inserts, updates,
# deletions, new keys and large values, and not in before images, keys, dead letters or the server's log. No
# publication goes round a mask, and neither does a renaming, also while event triggers are switched off.
#
# Every masked value contains the word "Geheim", and no DDL does. So the test searches all topics and the log for it,
# and for its bytes in hex and base64.
use strict;
use warnings;

use Digest::SHA qw(hmac_sha256_hex);
use Kcat qw(kcat_read);
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

use PostgreSQL::Test::Utils;

my $secret = qr/Geheim|47656865696d|R2VoZWlt/;

# The example in doc/tables.md, as it is written there
my ($example) = read_section('tables', 'Mask columns') =~ /^```sql\n(.*?)^```/ms;
my ($mapping, $masks) = split /^(?=SELECT)/m, $example =~ s/SERVER events/SERVER kafka/r =~ s/'shop'/'masks_own'/r;
my $key = 'a secret of the tests, with more than 32 characters';
$mapping =~ s/mask_key '.{1,31}'/mask_key '$key'/ or die 'the placeholder of the example would pass for a secret';

my $node   = new_node('main');
my $begin  = -s $node->logfile;

sub hash_of { return hmac_sha256_hex($_[0], $key); }

# All that any reader could get: keys, headers and values, also of transactions that were aborted
sub all_topics
{
	my ($list) = run_command([ 'kcat', '-L', '-b', broker() ]);
	my @topics = $list =~ /topic "([^"]*masks_[^"]*)"/g;

	return join "\n", map { kcat_read(broker(), $_, format => '%t %k %h %s\n', isolation => 'read_uncommitted') } @topics;
}

# Fails with a few characters around the first finding, because the topics are long.
sub lacks_secret
{
	my ($text, $name) = @_;
	my ($found) = $text =~ /(.{0,60}$secret.{0,20})/;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($found, undef, $name);
}

sub nothing_in_clear
{
	my ($when) = @_;
	my $topics = all_topics();

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($topics =~ /open/, "$when: the topics have the other values");
	lacks_secret($topics, '… and nothing that is masked');
	lacks_secret(slurp_file($node->logfile, $begin), '… and neither has the log');
	return;
}

create_server($node);
query($node, <<'SQL');
CREATE TYPE address AS (street text, town text);
CREATE TABLE people (email text PRIMARY KEY, name text, iban varchar(40), home address, tags text[], doc jsonb, photo bytea, story text, note text);
ALTER TABLE people ALTER story SET STORAGE EXTERNAL;
CREATE TABLE accounts (id int PRIMARY KEY, person text, size text, note text);
ALTER TABLE accounts REPLICA IDENTITY FULL;
CREATE TABLE customers (id int PRIMARY KEY, email text, name text, iban text, notes text);
CREATE TABLE visits (day date, person text, note text) PARTITION BY RANGE (day);
ALTER TABLE visits REPLICA IDENTITY FULL;
CREATE TABLE visits_old PARTITION OF visits FOR VALUES FROM ('2020-01-01') TO ('2021-01-01');
CREATE TABLE visits_new PARTITION OF visits FOR VALUES FROM ('2021-01-01') TO ('2022-01-01');
ALTER TABLE visits_old REPLICA IDENTITY FULL;
ALTER TABLE visits_new REPLICA IDENTITY FULL;
CREATE FUNCTION add_people(word text, numbers int[]) RETURNS void LANGUAGE sql AS $$
	INSERT INTO people SELECT word || i, 'Ä. ' || word, word, ROW(word || ' street', word || ' town')::address, ARRAY[word],
		jsonb_build_object(word, 1), word::bytea, repeat(word, 2000), 'open' FROM unnest(numbers) i;
	INSERT INTO accounts SELECT i, word || i, i || 'MB', 'open' FROM unnest(numbers) i;
	INSERT INTO visits SELECT day, word || i, 'open' FROM unnest(numbers) i, unnest('{2020-05-05,2021-05-05}'::date[]) day;
$$;
CREATE PUBLICATION everything FOR ALL TABLES;
SQL
query($node, q(SELECT add_people('Geheim', '{1,2,3}')));

my %people = (
	email => 'hash', name => { truncate => 2 }, iban => { replace => 'none' }, home => 'hash', tags => { replace => '{}' },
	doc => { truncate => 1 }, photo => 'hash', story => 'hash');
my %accounts = (person => 'hash', size => 'omit');
my %visits = (person => 'hash');

#
# What is refused
#
my $create = q(CALL kafka.create_pipeline('masks_no', 'kafka', tables => '{people,accounts}', options => '{"tables": %s}'));
fails_with($node, sprintf($create, '{"people": {"mask": {"email": "hash"}}}'), qr/column "email" of table public.people can't be hashed without a secret/,
	'a hash needs a secret');
fails_with($node, qq(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'short')), qr/value of option "mask_key" is too short/,
	'a short secret is refused');
fails_with($node, qq(ALTER SERVER kafka OPTIONS (ADD mask_key '$key')), qr/belongs to a user mapping, not to a server/,
	'so is one that everybody can read');
query($node, $mapping);
fails_with($node, sprintf($create, '{"people": {"mask": {"email": {"truncate": 3}}}}'), qr/column "email" of table public.people can only be masked by a hash/,
	'different keys stay different');
fails_with($node, sprintf($create, '{"people": {"mask": {"mail": "hash"}}}'), qr/column "mail" of table public.people does not exist/,
	'a masked column exists');
fails_with($node, sprintf($create, qq({"people": {"mask": {"email": "$_"}}})), qr/invalid value for option "mask"/, "a column can't be masked by '$_'")
  foreach 'md5', '';

#
# Every kind of event, by two pipelines: one with its own publications and Debezium's envelope, the other with a publication
# that says nothing about columns, and sends partitions under their own names
#
my @filter = $node->pg_version >= 15 ? (where => 'pg_size_bytes(size) > 0') : ();    # it fails for some rows
create_pipeline($node, 'masks_own', tables => [ 'people', 'accounts', 'customers' ], options => {
		snapshot => 'initial', undeliverable => 'dead_letter', scalars => 'debezium', schemas => 'true',
		tables => { people => { mask => \%people }, accounts => { mask => \%accounts, @filter } } });
query($node, $masks);
settle($node, 'masks_own');
create_pipeline($node, 'masks_all', publication => 'everything', options => {
		snapshot => 'initial', envelope => 'plain', undeliverable => 'dead_letter',
		tables => { people => { mask => \%people }, accounts => { mask => \%accounts }, visits => { mask => \%visits },
			customers => { mask => { map { $_ => 'omit' } qw(email name iban notes) } } } });
consume_until($_, 3)
  foreach 'masks_own.public.people', 'masks_own.public.accounts', 'masks_all.public.people', 'masks_all.public.visits_old', 'masks_all.public.visits_new';
query($node, <<'SQL');
SELECT add_people('Geheim', '{4,5}');
UPDATE people SET note = 'still open' WHERE email = 'Geheim4';
UPDATE people SET name = 'Another Geheim', email = 'Geheim6' WHERE email = 'Geheim4';
UPDATE accounts SET person = 'Geheim6' WHERE id = 4;
UPDATE visits SET person = 'Geheim6' WHERE person = 'Geheim4';
DELETE FROM people WHERE email = 'Geheim5';
DELETE FROM accounts WHERE id = 5;
DELETE FROM visits WHERE person = 'Geheim5';
INSERT INTO people (email, note) VALUES ('Geheim7', repeat('too large', 1000000));
INSERT INTO customers VALUES (1, 'Geheim1', 'G.', 'Geheim', 'Geheim');
SQL
all_sent($node, $_) foreach 'masks_own', 'masks_all';
nothing_in_clear('all events');

my @people = consume('masks_all.public.people');
my ($fifth) = grep { $_->{key} =~ hash_of('Geheim5') && defined $_->{payload} } @people;
is_deeply(value($fifth), {
		email => hash_of('Geheim5'), name => "\x{C4}.", iban => 'none', home => hash_of('("Geheim street","Geheim town")'), tags => '{}',
		doc => '{', photo => hash_of('\x47656865696d'), story => hash_of('Geheim' x 2000), note => 'open' },
	'each value has its mask');
my ($sixth) = grep { $_->{key} =~ hash_of('Geheim6') } @people;
is(value($sixth)->{story}, hash_of('Geheim' x 2000), 'a large value that an UPDATE has left alone is hashed, too');
my ($moved) = grep { my $v = value($_); $v && $v->{payload}{op} eq 'u' } consume('masks_own.public.accounts');
is(value($moved)->{payload}{before}{person}, hash_of('Geheim4'), 'the before image has the old hash');
is(value($moved)->{payload}{after}{person}, hash_of('Geheim6'), '… and the other one that of the same person in another table');
ok(!exists value($moved)->{payload}{after}{size}, 'a column is left out, although it belongs to the replica identity');
my ($letter) = consume('masks_own.dead_letter');
like($letter->{key}, qr/${\ hash_of('Geheim7')}/, 'a dead letter has the hashed key');
is(scalar(grep { value($_) && value($_)->{person} eq hash_of('Geheim1') } map { consume("masks_all.public.visits_$_") } 'old', 'new'),
	2, 'the masks of a partitioned table hold for partitions that a publication sends under their own names');
my ($customer) = consume('masks_own.public.customers');
is_deeply(value($customer)->{payload}{after}, { id => 1, email => hash_of('Geheim1'), name => 'G', iban => '***' }, 'the example in doc/tables.md works');

#
# Errors of PostgreSQL quote values
#
query($node, q(INSERT INTO accounts VALUES (8, 'Geheim8', 'Geheim size', 'open')));
all_sent($node, 'masks_own');
if (@filter)
{
	($letter) = grep { $_->{payload} =~ /decoded/ } consume('masks_own.dead_letter');
	like(value($letter)->{reason}, qr/error 22023, whose message is not shown because the pipeline masks columns/, 'a change that fails is described without its values');
}

#
# Tables change
#
query($node, <<'SQL');
SET session_replication_role = replica;
ALTER TABLE people RENAME email TO mail;
ALTER TABLE visits RENAME person TO visitor;
SELECT add_people('Geheim', '{9}');
ALTER TABLE visits DETACH PARTITION visits_old;
INSERT INTO visits_old VALUES ('2020-05-05', 'Geheim10', 'open');
SQL
all_sent($node, $_) foreach 'masks_own', 'masks_all';
my ($ninth) = grep { value($_) && value($_)->{mail} && value($_)->{mail} eq hash_of('Geheim9') } consume('masks_all.public.people');
ok($ninth, 'a renamed column keeps its mask');
my ($tenth) = grep { value($_) && ($_->{payload} =~ hash_of('Geheim10')) } consume('masks_all.public.visits_old');
ok($tenth, 'a detached partition keeps the masks');

query($node, 'CREATE TABLE words (id int PRIMARY KEY, word text)');
my $session = $node->background_psql('postgres', on_error_stop => 0);
$session->query(q(BEGIN; SELECT kafka.set_table('masks_all', 'words', '{"mask": {"word": "hash"}}')));
my $renaming = background_sql($node, 'ALTER TABLE words RENAME word TO term');
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'words'::regclass)) } 'a renaming that waits';
$session->query('COMMIT');
$renaming->{run}->finish;
$session->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
query($node, q(SELECT kafka.set_table('masks_all', 'words', '{"mask": {"term": "omit"}}')));
$session->query('ALTER TABLE words RENAME term TO expression; COMMIT');
$session->quit;
query($node, q(INSERT INTO words VALUES (1, 'Geheim')));
is_deeply(value((consume_until('masks_all.public.words', 1))[0]), { id => 1 },
	'a renaming waits for new masks, and takes them along also if its snapshot is older');

query($node, <<'SQL');
CREATE TABLE above (id int, remark text);
CREATE TABLE middle (id int, remark text);
CREATE TABLE below () INHERITS (middle);
SELECT kafka.set_table('masks_all', 'above', '{"mask": {"remark": "omit"}}');
INSERT INTO below VALUES (1, 'open');
ALTER TABLE middle INHERIT above;
INSERT INTO below VALUES (2, 'Geheim');
SQL
is_deeply([ map { value($_) } consume_until('masks_all.public.below', 2) ], [ { id => 1, remark => 'open' }, { id => 2 } ],
	'a table that inherits the masked one through another gets its masks');
query($node, <<'SQL');
CREATE TABLE parents (id int PRIMARY KEY, word text);
CREATE TABLE children (PRIMARY KEY (id)) INHERITS (parents);
CREATE TABLE grandchildren (PRIMARY KEY (id)) INHERITS (children);
SELECT kafka.set_table('masks_all', 'parents', '{"mask": {"word": "omit"}}');
SELECT kafka.add_table('masks_own', 'parents', '{"mask": {"word": "omit"}}');
SELECT kafka.add_table('masks_own', 'grandchildren');
ALTER TABLE children NO INHERIT parents;
INSERT INTO grandchildren VALUES (1, 'Geheim');
SQL
is_deeply(value((consume_until('masks_own.public.grandchildren', 1))[0])->{payload}{after}, { id => 1 },
	'… and keeps them when that one does not inherit any more');
is(query($node, q(SELECT count(*) FROM kafka.pipeline_tables WHERE "table" = 'children'::regclass AND pipeline = 'masks_own')), 0,
	'… which does not join the pipeline by that');

query($node, <<'SQL');
CREATE TABLE elders (id int PRIMARY KEY, word text);
CREATE TABLE juniors (PRIMARY KEY (id)) INHERITS (elders);
SELECT kafka.add_table('masks_own', 'elders');
SELECT kafka.add_table('masks_own', 'juniors');
SQL
$session = $node->background_psql('postgres', on_error_stop => 0);
$session->query(q(BEGIN; SELECT kafka.set_table('masks_own', 'elders', '{"mask": {"word": "omit"}, "operations": ["insert"]}')));
my $leaving = background_sql($node, 'ALTER TABLE juniors NO INHERIT elders');
wait_until { query($node, q(SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'juniors'::regclass)) } 'a table that wants to leave';
$session->query('COMMIT');
$session->quit;
$leaving->{run}->finish;
query($node, q(INSERT INTO juniors VALUES (1, 'hidden')));
is_deeply(value((consume_until('masks_own.public.juniors', 1))[0])->{payload}{after}, { id => 1 },
	'a table can\'t leave the one above it while that one gets masks and other operations');

fails_with($node, <<'SQL', qr/options of table public.words are too long/, 'masks that decoding could not read are refused');
SELECT kafka.set_table('masks_all', 'words', jsonb_build_object('mask', jsonb_build_object('expression', jsonb_build_object('replace',
	(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) i)))));
SQL
query($node, <<'SQL');
BEGIN;
CREATE TABLE codes (id int PRIMARY KEY, code text);
SELECT kafka.set_table('masks_all', 'codes', '{"mask": {"code": {"truncate": 1}}}');
INSERT INTO codes VALUES (1, 'A Geheim');
COMMIT;
BEGIN;
SELECT kafka.add_table('masks_own', 'codes');
SELECT kafka.set_table('masks_own', 'codes', '{"mask": {"code": "hash"}}');
COMMIT;
SQL
is(value((consume_until('masks_all.public.codes', 1))[0])->{code}, 'A', 'a mask holds for the transaction that sets it');
is(value((consume_until('masks_own.public.codes', 1))[0])->{payload}{after}{code}, hash_of('A Geheim'), '… and for the copy that it begins');
fails_with($node, 'ALTER TABLE codes DROP CONSTRAINT codes_pkey, ADD PRIMARY KEY (code)',
	qr/column "code" of table public.codes can only be masked by a hash/, 'a key can only be masked by a hash, also a new one');
query($node, <<'SQL');
SET session_replication_role = replica;
ALTER TABLE codes DROP CONSTRAINT codes_pkey, ADD PRIMARY KEY (code);
INSERT INTO codes VALUES (2, 'B Geheim');
SQL
all_sent($node, 'masks_all');
($letter) = grep { $_->{payload} =~ /table can't be sent/ } consume('masks_all.dead_letter');
like(value($letter)->{reason}, qr/key column "code" of table "public.codes" is masked, and not by a hash/, '… and without the check no row goes to the topic');

#
# Without the secret nothing is sent
#
query($node, 'ALTER USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (DROP mask_key)');
is_stopped($node, $_, 'failed', 'has no option mask_key') foreach 'masks_own', 'masks_all';
query($node, q(INSERT INTO people (mail, note) VALUES ('Geheim11', 'open')));
query($node, "ALTER USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (ADD mask_key '$key')");
query($node, "CALL kafka.resume('$_')") foreach 'masks_own', 'masks_all';
all_sent($node, $_) foreach 'masks_own', 'masks_all';
nothing_in_clear('after all changes');

#
# A mask is taken off, while the pipeline is paused: what had committed before is still masked. A new one holds at once
#
query($node, q(SELECT kafka.alter_pipeline('masks_own', '{"auto_repair": "off"}')));    # it would send the old values
query($node, q(CALL kafka.pause('masks_own')));
query($node, q(INSERT INTO accounts VALUES (12, 'Geheim12', '1MB', 'open')));
query($node, q(INSERT INTO customers VALUES (12, 'Geheim12')));
query($node, q(SELECT kafka.set_table('masks_own', 'customers', '{"mask": {"email": {"truncate": 100}}}')));
my ($status, undef, $notices) = $node->psql('postgres', q(SELECT kafka.set_table('masks_own', 'accounts', '{"mask": {"note": "omit"}}'),
	kafka.unmask('masks_own', 'accounts', '{person,size}')));
like($notices, qr/accounts is now sent with .*"person" in clear instead of/, 'who takes a mask off is told so');
query($node, q(SELECT kafka.remove_table('masks_own', 'elders')));
(undef, undef, $notices) = $node->psql('postgres', q(SELECT kafka.add_table('masks_own', 'elders')));
like($notices, qr/WARNING: .*table public.elders keeps the mask that column "word" had/,
	'a table that is removed and added again keeps its masks');
query($node, q(INSERT INTO accounts VALUES (13, 'public', '1MB', 'open')));
query($node, q(CALL kafka.resume('masks_own')));
all_sent($node, 'masks_own');
my @accounts = map { value($_) ? value($_)->{payload}{after} : () } consume('masks_own.public.accounts');
is_deeply([ @accounts[ -2, -1 ] ], [ { id => 12, person => hash_of('Geheim12') }, { id => 13, person => 'public', size => '1MB' } ],
	'the masks that a row had still hold, and so do new ones');
is(value((consume('masks_own.public.customers'))[-1])->{payload}{after}{email}, hash_of('Geheim12'),
	'a truncation does not show what another mask has hidden');
nothing_in_clear('after a mask was taken off');
is(query($node, q(SELECT mask->>'person' FROM kafka.pipeline_tables WHERE "table" = 'accounts'::regclass ORDER BY pipeline)), "hash\n",
	'pipeline_tables shows the masks of each pipeline');

# This pipeline has no other masks, so only those at the time of the change tell that the error may quote a masked value.
if (@filter)
{
	query($node, 'CREATE TABLE sizes (id int PRIMARY KEY, size text); ALTER TABLE sizes REPLICA IDENTITY FULL');
	create_pipeline($node, 'masks_past', tables => ['sizes'], options => { undeliverable => 'dead_letter',
			tables => { sizes => { mask => { size => 'omit' }, @filter } } });
	query($node, q(CALL kafka.pause('masks_past')));
	query($node, q(INSERT INTO sizes VALUES (1, 'hidden size')));
	query($node, q(SELECT kafka.set_table('masks_past', 'sizes', '{"mask": null}')));
	query($node, q(CALL kafka.resume('masks_past')));
	all_sent($node, 'masks_past');
	like(value((consume('masks_past.dead_letter'))[0])->{reason}, qr/error 22023, whose message is not shown/,
		'an error about a row that was masked does not quote it');
	is(logged($node, qr/hidden size/, $begin), 0, '… in the log neither');
}
$node->stop;
done_testing();
