# The silent comparison gives no warning for a difference that the options explain, and finds the real ones beside it.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");

# Compaction would excuse every placeholder.
my %placeholders = (toast => 'placeholder', compact_topics => \0);

# Each schema has a pipeline with these options. A table whose name begins with "lost" gets a write that no record has.
my %options = (
	unsent  => { %placeholders, snapshot => 'none' },
	fetched => { snapshot => 'none', toast => 'placeholder' },
	cut   => { snapshot => 'none', cut_large_values => \1, topic_config => { 'max.message.bytes' => 20_000 } },
	whole => { %placeholders, resend_history => \0 });
my %tables = (
	unsent  => [qw(doc vacuumed rewritten rekeyed lost_update lost_delete lost_reinsert)],
	fetched => ['doc'],
	cut   => ['doc'],
	whole => [qw(expired expired_rewritten gone_retyped gone_vacuumed appended kept staged lost_append lost_insert lost_before_update
		  lost_staged)]);
my @tables = map { my $schema = $_; map { "$schema.$_" } @{ $tables{$schema} } } sort keys %tables;

# Runs statements whose changes the source doesn't publish.
sub write_unpublished
{
	my ($sql) = @_;
	my $alter = query($source, <<'SQL');
SELECT string_agg(format('ALTER PUBLICATION %I SET (publish = ''<insert%s, truncate>'')', pubname,
	CASE WHEN pubupdate THEN ', update, delete' END), '; ') FROM pg_publication
SQL

	migrate_unreported($source, join '; ', $alter =~ s/<.*?>//gr, $sql, $alter =~ s/[<>]//gr);
	return;
}

sub list_warnings
{
	my ($pattern) = @_;

	catch_up($relay);
	return query($relay, qq(SELECT string_agg(concat_ws(' ', "table", kind), ', ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE "table"::text ~ '$pattern'));
}

query($source, "CREATE SCHEMA $_") foreach keys %options;
query($source, "CREATE TABLE $_ (id int PRIMARY KEY, v int, doc text); ALTER TABLE $_ ALTER doc SET STORAGE EXTERNAL;
	INSERT INTO $_ SELECT generate_series(1, 3), 0, repeat('x', 3000)") foreach @tables;
query($source, <<'SQL');
CREATE TABLE whole.keyless (id int); ALTER TABLE whole.keyless REPLICA IDENTITY FULL;
CREATE TABLE whole.log (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE whole.detached PARTITION OF whole.log DEFAULT;
ALTER TABLE whole.gone_retyped DROP doc; ALTER TABLE whole.gone_vacuumed DROP doc;
INSERT INTO whole.keyless VALUES (1); INSERT INTO whole.log VALUES (1)
SQL

# These have no TOAST table then.
query($source, "ALTER TABLE whole.$_ ALTER v TYPE bigint") foreach qw(gone_retyped gone_vacuumed);
create_relay($relay, 'excuses', $source, q(options => '{"store": false}'));
create_pipeline($relay, "ex_$_", options => { auto_repair => 'off', resend_history => \1, %{ $options{$_} },
		include => "$_\[.].*", topic_partitions => 1 })
  foreach sort keys %options;
query($relay, "SELECT kafka.set_table('ex_whole', 'whole.$_->[0]', '$_->[1]')")
  foreach [ appended => '{"operations": ["insert", "delete"]}' ], [ lost_append => '{"operations": "insert"}' ],
  (map { [ $_ => '{"ignore_warnings": ["truncated"]}' ] } qw(staged lost_staged)),
  [ kept => '{"operations": ["insert", "update"]}' ];
query($relay, q(SELECT kafka.set_table('ex_unsent', 'unsent.rekeyed', '{"ignore_warnings": ["truncated"]}')));
catch_up($relay);
KafkaRequest::empty_partition(broker(), "ex_whole.whole.$_") == 0 or die "the records of $_ stay"
  foreach qw(expired expired_rewritten gone_retyped gone_vacuumed);

# Row 1 gets a record with a placeholder.
query($source, join '; ', map { "UPDATE $_ SET v = 1 WHERE id = 1" } @tables);
query($source, <<'SQL');
DELETE FROM unsent.lost_reinsert WHERE id = 2; DELETE FROM whole.kept WHERE id = 2;
INSERT INTO cut.doc VALUES (4, 0, (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 2000) g));
TRUNCATE whole.staged, whole.lost_staged; ALTER TABLE whole.log DETACH PARTITION whole.detached
SQL
catch_up($relay);
query($relay, $_) foreach q(CALL kafka.pause('ex_whole')), q(SELECT kafka.add_table('ex_whole', 'whole.detached')),
  q(SELECT kafka.cancel_snapshot('ex_whole', 'whole.detached')), q(CALL kafka.resume('ex_whole'));
catch_up($relay);
query($relay, q(SELECT kafka.alter_pipeline('ex_fetched', '{"toast": "fetch"}')));
query($relay, "SELECT kafka.dismiss_warnings('ex_$_')") foreach keys %options;
is(join(' ', map { value($_)->{after}{doc} } consume('ex_unsent.unsent.doc')), '__debezium_unavailable_value',
	'a topic has only a placeholder');

#
# A new file, of which the catalog proves less or more
#
rewrite_unexplained($source, $_, 'doc TYPE text USING upper(doc)') foreach qw(unsent.rewritten whole.expired_rewritten);
rewrite_unexplained($source, 'unsent.rekeyed', 'id TYPE int USING id + 100');
rewrite_unexplained($source, 'whole.gone_retyped', 'v TYPE bigint USING v + (id > 1)::int');
my $holder = open_session($relay);
$holder->($_) foreach 'BEGIN', 'LOCK kafka.relay_table';
$source->safe_psql('postgres', $_)
  foreach map { ("VACUUM FULL $_", "ALTER TABLE $_ ADD note int") } qw(unsent.vacuumed whole.gone_vacuumed);
$holder->('COMMIT');
await_files($relay, $source, qw(unsent.rewritten unsent.rekeyed whole.expired_rewritten whole.gone_retyped));
wait_until { list_warnings('rewritten') =~ /,/ } 'the survey';
is(list_warnings('rewritten'), 'unsent.rewritten rows_missing, whole.expired_rewritten rewritten',
	'a placeholder is not excused if its value may have been rewritten');
is(list_warnings('retyped'), 'whole.gone_retyped rewritten', 'an expired row may have been rewritten');
like(query($relay, q(SELECT hint FROM kafka.warnings WHERE "table" = 'whole.gone_retyped'::regclass)),
	qr/^CALL kafka.repair.* such as expired ones/, 'the hint of a rewrite says that it sends expired rows');
is(list_warnings('rekeyed'), 'unsent.rekeyed skipped', 'an expected stale key may be the old key of an excused row');
is(query($relay, q(SELECT "table" FROM kafka.relay_table WHERE description ? 'old_toasted' ORDER BY "table"::text)),
	"unsent.vacuumed\nwhole.gone_vacuumed",
	'a new column right after VACUUM FULL leaves a doubt, but not about the older columns');
is(list_warnings('vacuumed'), '', 'placeholders and expired rows are excused if the older columns have the old values');

#
# The comparison for which the user vouches, as after an upgrade
#
write_unpublished(<<'SQL');
UPDATE unsent.lost_update SET v = 2 WHERE id = 1; DELETE FROM unsent.lost_delete WHERE id = 1;
INSERT INTO unsent.lost_reinsert VALUES (2); INSERT INTO whole.lost_append VALUES (4);
INSERT INTO whole.lost_insert VALUES (4); INSERT INTO whole.lost_staged VALUES (4);
INSERT INTO whole.lost_before_update VALUES (4, 0, repeat('x', 3000))
SQL
query($source, 'UPDATE whole.lost_before_update SET v = 1 WHERE id = 4');
is(list_warnings('lost'), '', 'the relay has not noticed the lost writes');
my $records = () = map { consume("ex_unsent.unsent.$_") } @{ $tables{unsent} };
query($relay, <<'SQL');    # 2 is TK_TRUST_USER.
INSERT INTO kafka.relay_comparison SELECT pipeline_id, "table", 0, 2 FROM kafka.pipeline, kafka.relay_table
WHERE name = 'ex_' || split_part("table"::text, '.', 1) AND "table"::text !~ 'log'
SQL

is(list_warnings('^unsent.doc'),      '', '"snapshot": "none" excuses old rows and placeholders');
is(list_warnings('expired$'),       '', 'retention excuses old rows and placeholders');
is(list_warnings('appended|kept'),  '', 'updates and deletes that are not sent are excused');
is(list_warnings('[.]staged'),      '', 'an ignored TRUNCATE excuses stale keys');
is(list_warnings('detached'),       '', 'a cancelled snapshot excuses old rows');
is(list_warnings('keyless'),        '', 'the user\'s word counts for a table without a key');
is(list_warnings('^fetch'), 'fetched.doc rows_missing', 'a placeholder is not excused if its value would be fetched');
is(list_warnings('^cut'),   'cut.doc rows_missing',   'a cut value is not excused');
is(list_warnings('rewritten'), 'unsent.rewritten rows_missing, whole.expired_rewritten rewritten',
	'an excuse removes no warning');
is(list_warnings('unsent.lost'),
	'unsent.lost_delete skipped, unsent.lost_reinsert rows_missing, unsent.lost_update rows_missing',
	'lost writes are found beside placeholders and rows that were never sent');
is(list_warnings('whole.lost'),
	join(', ', (map { "whole.lost_$_ rows_missing" } qw(append before_update insert)), 'whole.lost_staged skipped'),
	'lost writes are found beside unsent updates and truncates, and a placeholder needs a reason');
is(scalar(() = map { consume("ex_unsent.unsent.$_") } @{ $tables{unsent} }), $records,
	'the comparisons have sent nothing');

$_->stop foreach $relay, $source;
done_testing();
