# "equal" and the end of a warning need a proof: expired records, renamed tables, and what no record has.
# managed/relay_container_verdicts.pl has the same through a relay.
use strict;
use warnings;

use AutoRepair qw(becomes is_mirrored warnings_become);
use KafkaRequest ();
use Test::More;
use TransactionalKafka;
use Verify qw(repair verification verify warning_kinds);

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);

sub create_tables
{
	my (@tables) = @_;

	query($node, join '',
		map { "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, 5);" } @tables);
	return;
}

sub expire
{
	my ($topic) = @_;

	KafkaRequest::empty_partition(broker(), $topic) == 0 or die "the records of $topic stay";
	return;
}

sub follow_hint_of
{
	my ($table, $kind) = @_;
	my $hint = query($node, qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass AND kind = '$kind'));
	my ($statement) = $hint =~ /((?:CALL|SELECT) kafka\.\w+\(.*?\))/ or die "no statement in \"$hint\"";

	query($node, $statement);
	return;
}

#
# Expired records
#
my @aged = qw(reloaded widened returned);
create_topic("proved_aged.public.$_", { 'cleanup.policy' => 'delete' }) foreach @aged;
create_tables(@aged);
create_pipeline($node, 'proved_aged', tables => \@aged);
expire("proved_aged.public.$_") foreach @aged;
query($node, $_) foreach 'UPDATE reloaded SET id = id WHERE id = 5;
	BEGIN; TRUNCATE reloaded; INSERT INTO reloaded VALUES (1); COMMIT',
  q(ALTER TABLE widened ADD state text DEFAULT 'open'), q(SELECT kafka.remove_table('proved_aged', 'returned')),
  'DELETE FROM returned WHERE id = 1';
settle($node, 'proved_aged');
query($node, q(SELECT kafka.add_table('proved_aged', 'returned')));
my $lost = qr/the topic has lost its oldest records.*found/;
warnings_become($node, qr/\Areloaded truncated: $lost\nreturned replaced: .*[^.]\nwidened column_added: 5 .*$lost\z/,
	'no automatic repair ends a warning about rows whose records have expired');
is(verification($node, 'proved_aged', 'reloaded'), 'incomplete: 1 matching, 1 deleted',
	'the repair deletes the keys that it finds, and does not call the topic equal');
is(repair($node, 'proved_aged', 'reloaded', delete_stale => 1, send_expired => 1), 'incomplete: 1 matching',
	'a call of repair() proves no more');
is(verify($node, 'proved_aged', 'returned'), 'incomplete: 4 matching', 'a snapshot proves no more');
is(join(' ', map { warning_kinds($node, $_) } @aged), 'truncated column_added replaced', 'the warnings outlast these');

follow_hint_of(@$_) foreach [qw(reloaded truncated)], [qw(widened column_added)], [qw(returned replaced)];
is(query($node, 'TABLE kafka.warnings'), '', 'the hints end the warnings');
is_mirrored($node, 'proved_aged.public.widened', 'TABLE widened', 'the hint of a new column sends the expired rows');
is(verify($node, 'proved_aged', 'reloaded'), 'equal: 1 matching', 'the user has vouched for the consumers');
query($node, q(CALL kafka.drop_pipeline('proved_aged', force => true)));

#
# Renamed tables
#
query($node, 'CREATE SCHEMA r; CREATE SCHEMA r_old; CREATE SCHEMA r_far');
create_tables(qw(r.cards r.queue r.moved r_old.inside r.twice r.back r.swapped r.swapped_new r.pinned));
query($node, 'CREATE TABLE r.unused (id int PRIMARY KEY)');
create_pipeline($node, 'proved_names',
	options => { include => 'r(_.*)?[.].*', tables => { 'r.pinned' => { topic => 'proved_names.pinned' } } });

sub rename_tables
{
	my (@statements) = @_;

	query($node, $_) foreach @statements;
	becomes($node, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'renamed'), 0, 'the new topics are filled');
	return;
}

my $left = q(SELECT string_agg(substr(topic, length('proved_names.') + 1), ' ' ORDER BY topic) FROM kafka.warning
	WHERE kind = 'table_gone');
rename_tables('DELETE FROM r.queue', 'ALTER TABLE r.moved SET SCHEMA r_far', 'ALTER SCHEMA r_old RENAME TO r_new',
	map { "ALTER TABLE r.$_ RENAME TO ${_}_2" } qw(cards queue twice back pinned unused));
rename_tables('ALTER TABLE r.twice_2 RENAME TO twice_3', 'ALTER TABLE r.back_2 RENAME TO back',
	'ALTER TABLE r.swapped RENAME TO swapped_old; ALTER TABLE r.swapped_new RENAME TO swapped');
query($node, q(CALL kafka.repair('proved_names', delete_stale => true)));
query($node, q(SELECT kafka.resync('proved_names'); ALTER TABLE r.cards_2 ADD n int));
settle($node, 'proved_names');
is(query($node, $left), 'r.back_2 r.cards r.moved r.queue r.twice r.twice_2 r_old.inside',
	'each topic that has records and has lost its table has a warning, whatever is repaired or sent again');
is( query($node, q(SELECT reason FROM kafka.warnings WHERE "table" = 'r.cards_2'::regclass)),
	'table r.cards has become r.cards_2, but its old topic "proved_names.r.cards" keeps its records and gets no more changes',
	'the warning names the old topic');
is(verification($node, 'proved_names', 'r.cards_2'), 'equal: 5 matching', 'the new topic is equal');

create_tables('r.twice_2');
query($node, q(SELECT kafka.set_table('proved_names', 'r_far.moved', '{"topic": "proved_names.r.moved"}')));
follow_hint_of('r.cards_2', 'table_gone');
is(query($node, $left), 'r.back_2 r.queue r.twice r_old.inside',
	'such a warning ends by its hint, or when a table gets that topic');
query($node, q(CALL kafka.drop_pipeline('proved_names', force => true)));

#
# Tables and columns that are not sent
#
query($node, <<'SQL');
CREATE SCHEMA u;
CREATE DOMAIN u.lo AS oid;
CREATE TABLE u.plain (id int PRIMARY KEY, kind regclass);
CREATE TABLE u.keyless (id int);
CREATE UNLOGGED TABLE u.unlogged (id int PRIMARY KEY);
CREATE TABLE u.mail (id int PRIMARY KEY, body oid);
CREATE TABLE u.hidden (id int PRIMARY KEY, body oid);
CREATE TABLE u.lines (id int PRIMARY KEY, total int GENERATED ALWAYS AS (id * 2) STORED);
CREATE TABLE u.parent (id int PRIMARY KEY);
CREATE TABLE u.child (own int, PRIMARY KEY (id)) INHERITS (u.parent);
INSERT INTO u.mail VALUES (1, lo_from_bytea(0, 'the letter'));
SQL
is(query($node, q(SELECT state, item FROM kafka.check('kafka', 'proved', '{u.mail}') WHERE found ~ 'large objects')),
	'warning|table u.mail', 'check() tells of large objects');
create_pipeline($node, 'proved', options => { include => 'u[.].*', generated_columns => \0,
	tables => { 'u.hidden' => { mask => { body => 'omit' } }, 'u.parent' => { children => \1 } } });

sub list_results
{
	query($node, q(CALL kafka.verify('proved')));
	return query($node, q(SELECT "table" || ' ' || result || coalesce(': ' || reason, '') FROM kafka.verifications
		ORDER BY "table"::text COLLATE "C"));
}

is(list_results() . "\n", <<'END', 'no table is equal that is not sent, or lacks a column that no option leaves out');
u.hidden equal
u.keyless no verdict: the table should be sent, but is not; the view kafka.warnings says why
u.lines incomplete: the generated column "total" is not sent; if consumers don't need it, give it the mask "omit"
u.mail incomplete: table u.mail may have large objects in "body", but its records have only their numbers
u.parent incomplete: column "own" of child u.child is not sent, because the table lacks it
u.plain equal
u.unlogged no verdict: the table is not sent, because it is unlogged; if that is intended, add it to the option exclude
END
verify($node, 'proved', 'u.plain');
like(verification($node, 'proved', 'u.keyless'), qr/^no verdict/, 'the verification of another table keeps that result');

query($node, 'ALTER TABLE u.plain ADD scan u.lo, ADD pages oid[]');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE "table" = 'u.plain'::regclass)),
	qr/large objects in "scan", "pages",/, 'a migration adds large objects, in a domain and in an array');

# A pipeline of an earlier release has no such warning until the extension is updated.
query($node, $_)
  foreach q(DELETE FROM kafka.warning WHERE kind = 'large_objects'), 'ALTER EXTENSION transactional_kafka UPDATE';
is(warning_kinds($node, 'u.mail'), 'large_objects', 'an update of the extension finds the large objects');

follow_hint_of('u.mail', 'large_objects');
query($node, $_) foreach 'ALTER TABLE u.plain DROP scan, DROP pages', 'ALTER TABLE u.child DROP own',
  q(SELECT kafka.set_table('proved', 'u.lines', '{"mask": {"total": "omit"}}')),
  q(SELECT kafka.alter_pipeline('proved', '{"exclude": "u[.](unlogged|keyless)"}'));
is(list_results(), join("\n", map { "u.$_ equal" } qw(hidden lines mail parent plain)),
	'what the user has left out does not count');
query($node, q(CALL kafka.drop_pipeline('proved', force => true)));

query($node, q(CREATE TABLE spans (id int PRIMARY KEY, at pg_lsn); INSERT INTO spans VALUES (1, '0/1')));
create_pipeline($node, 'proved_types', tables => ['spans'], options => { scalars => 'debezium' });
is(verify($node, 'proved_types', 'spans'), 'incomplete: 1 matching', 'a column that has no field is not equal');
query($node, q(CALL kafka.drop_pipeline('proved_types', force => true)));

#
# Placeholders
#
query($node, <<'SQL');
CREATE TABLE docs (id int PRIMARY KEY, views int, body text);
ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
INSERT INTO docs SELECT generate_series(1, 2), 0, repeat('x', 5000);
SQL
create_pipeline($node, 'proved_docs', tables => ['docs'], options => { toast => 'placeholder' });
query($node, 'UPDATE docs SET views = 1 WHERE id = 1');
is(verify($node, 'proved_docs', 'docs'), 'incomplete: 2 matching', 'a placeholder that the user has chosen is not equal');
query($node, q(SELECT kafka.alter_pipeline('proved_docs', '{"toast": null}')));
is(verify($node, 'proved_docs', 'docs'), 'different: 1 matching, 1 different', 'any other placeholder is a difference');
is(repair($node, 'proved_docs', 'docs'), 'equal: 2 matching, 1 repaired', 'a repair sends that row');
is_mirrored($node, 'proved_docs.public.docs', 'TABLE docs', 'a consumer that upserts has the value');

$node->stop;
done_testing();
