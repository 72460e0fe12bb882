# Tables with all kinds of keys are copied and compared by ranges, while clients insert, update, move and delete their
# rows. Each change becomes its record, which a slot of test_decoding tells, and mere lag is no difference.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use Pace qw(set_read_rate stop_writers);
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';
my $rows   = by_tier(1000, 20000);

# A build without ICU may have no other order than the relay's.
my $collation = query($source, q(SELECT coalesce(to_regcollation('"en-x-icu"'), '"C"')));

# Each table has the columns n, version and doc. This is the rest, how n gives its key, and what completes the table.
# The relay sorts all text by its own collation.
my %tables = (
	numbers => [ 'k bigint PRIMARY KEY', 'k', '%s' ],
	uuids   => [ 'k uuid PRIMARY KEY',   'k', 'md5(%s::text)::uuid' ],
	words   => [ "k text COLLATE $collation PRIMARY KEY", 'k', q(translate(md5(%s::text), 'ace012', 'ACE"\{')) ],
	pairs   => [ 'k int, l citext, PRIMARY KEY (k, l)',   '(k, l)', q(%1$s %% 3, 'L' || %1$s) ],
	full_rows => [ 'k int NOT NULL', 'k', '%s', 'CREATE UNIQUE INDEX ON full_rows (k DESC);
		ALTER TABLE full_rows REPLICA IDENTITY FULL' ],
	coded => [ 'k int PRIMARY KEY, code int NOT NULL UNIQUE', '(k, code)', '%1$s, -%1$s',
		'ALTER TABLE coded REPLICA IDENTITY USING INDEX coded_code_key' ]);
my @tables = sort keys %tables;

sub key_of { return sprintf $tables{ $_[0] }[2], "($_[1])" }

sub count_copies { return logged($relay, qr/relay "rn" has copied table/) }

# Each hundredth row has a TOASTed value, in one table of 100 kB. A row moves between the keys n and -n.
query($source, 'CREATE EXTENSION citext; CREATE SCHEMA later; CREATE SEQUENCE versions');
append_to_file($script, "\\set a random(1, $rows)\n\\set b random(1, $rows / 100) * 100\n\\set c random(1, $rows)\n");
foreach my $table (@tables)
{
	my ($columns, $key, undef, $rest) = @{ $tables{$table} };
	my $large = $table eq 'numbers' ? 3125 : 80;

	query($source, "CREATE TABLE $table ($columns, n int UNIQUE, version bigint, doc text);
		ALTER TABLE $table ALTER doc SET STORAGE EXTERNAL;" . ($rest // '') . ";
		INSERT INTO $table SELECT " . key_of($table, 'g') . ", g, 0,
			repeat(md5(g::text), CASE WHEN g % 100 = 0 THEN $large ELSE 1 END) FROM generate_series(1, $rows) g");
	$key = "($key)" if $key eq 'k';
	append_to_file($script, <<"SQL");
UPDATE $table SET version = nextval('versions') WHERE n IN (:a, :b);
UPDATE $table SET $key = ROW(@{[ key_of($table, '-n') ]}), n = -n, version = nextval('versions')
	WHERE n IN (:b, -:b, :c, -:c);
DELETE FROM $table WHERE n IN (:a + 1, -:a - 1) AND n % 100 <> 0;
INSERT INTO $table SELECT @{[ key_of($table, "$rows + v") ]}, $rows + v, v, 'new' FROM nextval('versions') v;
SQL
}
query($source, <<"SQL");
CREATE TABLE later.outbox (id serial PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
INSERT INTO later.outbox SELECT nextval('later.outbox_id_seq'), 'rn', 'k', to_jsonb(g) FROM generate_series(1, $rows) g;
SQL
append_to_file($script, <<'SQL');
INSERT INTO later.outbox SELECT id, 'rn', 'k', to_jsonb(id) FROM nextval('later.outbox_id_seq') id;
SQL

query($relay, 'CREATE EXTENSION citext');
create_storing_relay($relay, 'rn', $source, q(include => 'nothing'));
create_pipeline($relay, 'rn', options => { include => 'public\..*', auto_repair => 'all', topic_partitions => 1 });
set_read_rate($relay, 1);
query($relay, q(CALL kafka.alter_relay('rn', include => '.*')));
wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_progress') == @tables + 1 } 'the empty copies';
query($source, q(SELECT pg_create_logical_replication_slot('oracle', 'test_decoding')));

# The outbox joins the pipeline amid its copy, unless a busy machine lets this test miss that time.
my $load = IPC::Run::start([ qw(pgbench -n -R 8 -T 3600 -f), $script, $source->connstr('postgres') ], '>&',
	\my $output);
wait_until { query($relay, 'SELECT count(*) FROM later.outbox') > 3 } 'events of the stream';
set_read_rate($relay, '4MB');
wait_until { query($relay, q(SELECT rows_done > 0 OR phase = 'done' FROM kafka.relay_progress
	WHERE "table"::text ~ 'outbox')) eq 't' } 'the first range';
query($relay, q(SELECT kafka.add_table('rn', 'later.outbox', '{"route": "outbox"}')));
catch_up($relay);
is(count_copies(), @tables + 1, 'all tables are copied beside their writers');

query($relay, q(SELECT kafka.relay_doubt(NULL, 'a test says so')));
catch_up($relay);
set_read_rate($relay, 0);
query($relay, q(CALL kafka.verify('rn', 'numbers')));
is(count_copies(), @tables + 1, '... and comparisons beside them find no difference');
is(logged($relay, qr/may lack rows|can't be copied/), 0, '... and no rows are said to be lost');
ok($load->pumpable, 'the writers have run all the time') or diag $output;
stop_writers($source, $load);

has_copies($relay, $source, 'the copies equal their tables');
wait_until { query($relay, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'value_missing')) eq '0' }
'the repairs of TOASTed values';
catch_up($relay);
my $decoded = query($source, q(SELECT left(data, 300) FROM pg_logical_slot_get_changes('oracle', NULL, NULL)));
my @changes = map { value($_) // () } consume('rn.public.full_rows');
is(join(' ', map { $_->{op} =~ /[cud]/ ? $_->{op} : () } @changes) =~ tr/c/i/r,
	lc join(' ', $decoded =~ /^table public.full_rows: (.)/mg), 'the table without a key has sent each change once');
foreach my $table (grep { $_ ne 'full_rows' } @tables)
{
	my @records = map { value($_) // () } consume("rn.public.$table");
	my %folded;

	is_deeply([ map { $_->{op} =~ /[cu]/ ? $_->{after}{version} : () } @records ],
		[ $decoded =~ /^table public.$table: (?:INSERT|UPDATE): .* version\[bigint\]:(\d+)/mg ],
		"$table has sent each new version once, in order");
	foreach my $change (@records)
	{
		my $row = $change->{after} // $change->{before};
		my $key = $table eq 'coded' ? $row->{code} : join ' ', @$row{ grep { defined $row->{$_} } qw(k l) };
		my $doc = ($row->{doc} // '') =~ /unavailable/ ? ($folded{$key} // [])->[2] : length $row->{doc};

		$folded{$key} = $change->{after} && [ @$row{qw(n version)}, $doc // 'unknown' ];
	}
	is_deeply([ sort map { $_ ? join '|', @$_ : () } values %folded ],
		[ sort split /\n/, query($source, "SELECT n, version, length(doc) FROM $table") ],
		'... and its topic has all rows');
}
is(join(' ', sort { $a <=> $b } map { $_->{payload} } consume('outbox.event.rn')),
	query($source, q(SELECT string_agg(id::text, ' ' ORDER BY id) FROM later.outbox)),
		'the outbox has sent each event once');

# These changes are applied between a read and its comparison.
set_failpoint($relay, 'relay-ranges-read:wait@2');
query($relay, q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE backend_type = 'transactional_kafka relay'));
query($relay, q(SELECT kafka.relay_doubt('{numbers}', 'a test says so')));
wait_until { logged($relay, qr/fail-point "relay-ranges-read" waits/) } 'the first read';
query($source, 'DELETE FROM numbers WHERE k % 7 = 0; UPDATE numbers SET version = -1;
	DO $$ BEGIN FOR i IN 1 .. 500 LOOP UPDATE numbers SET k = -k WHERE n IN (100, -100); END LOOP; END $$;
	INSERT INTO numbers VALUES (0, 0, -2)');
wait_until { query($relay, 'SELECT count(*) FROM numbers WHERE version = -2') eq '1' } 'the stream';
is(query($relay, <<'SQL'), 'compare moved keys|4', 'a row that moves to and fro is not read for each move');
BEGIN;
SELECT step, cardinality(keys)
FROM kafka.relay_range, kafka.relay_choose_step("table", jsonb_build_object('key', source_key), 1 << 30)
WHERE "table" = 'numbers'::regclass;
ROLLBACK;
SQL
set_failpoint($relay, '');
catch_up($relay);
is(count_copies(), @tables + 1, 'changes after a read are no difference');

# Writes to a copy stand for any difference.
foreach my $table (@tables)
{
	query($relay, "UPDATE $table SET version = -5 WHERE n = (SELECT max(n) FROM $table);
		DELETE FROM $table WHERE n = (SELECT min(n) FROM $table);
		INSERT INTO $table SELECT " . key_of($table, 'g') . ', g FROM generate_series(9999998, 9999999) g');
}
query($relay, q(SELECT kafka.relay_doubt(NULL, 'it was damaged')));
has_copies($relay, $source, 'a wrong, a missing and two surplus rows are found with each kind of key');

# Where the two servers have other orders, both cursors can come across the wrong row.
is(logged($relay, qr/has copied table public.\w+, because it was damaged; rows: [45]\n/), scalar @tables,
	'... and only those are fetched');
is(query($relay, 'SELECT count(*) FROM pg_index WHERE indrelid = $$full_rows$$::regclass AND indisunique'), '0',
	'the index that ranges have made is no key');
query($source, 'DROP INDEX full_rows_k_idx; ALTER TABLE full_rows ALTER k TYPE json USING to_json(k)');
has_copies($relay, $source, '... and hinders no migration', 'full_rows');

done_testing();
