# The option toast: records have the TOASTed values that an UPDATE has left alone, and never another value's. What
# can't be read is counted, and comes with a later record or a snapshot, or is a warning.
use strict;
use warnings;

use BothWays;
use Digest::SHA qw(hmac_sha256_hex);
use File::Basename qw(dirname);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', 'default_toast_compression = pglz');    # lz4 leaves more in the row
my $filters = $node->pg_version >= 15;
my %base = (snapshot => 'none', topic_partitions => 1);
my %fetch = (%base, toast => 'fetch');

create_server($node);
query($node,
	q(CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a key of at least thirty-two characters')));

# Each row has a value of 5,000 times its letter.
sub create_table
{
	my ($table, $rows, %in) = @_;

	query($node, <<"SQL", %in);
CREATE TABLE $table (id int PRIMARY KEY, n int DEFAULT 0, body text, more text);
ALTER TABLE $table ALTER body SET STORAGE EXTERNAL, ALTER more SET STORAGE EXTERNAL;
INSERT INTO $table (id, body) SELECT i, repeat(chr(96 + i), 5000) FROM generate_series(1, $rows) i;
SQL
	return;
}

# "a5000" for such a value, "?" for the placeholder
sub brief
{
	my ($text) = @_;

	return '-' unless defined $text;
	return '?' if $text eq '__debezium_unavailable_value';
	return $text =~ /^(.)/s && $text eq $1 x length($text) ? substr($text, 0, 1) . length $text : $text;
}

# The records with a new row as "op id body", or with other columns
sub rows_of
{
	my ($topic, @columns) = @_;
	my @values = grep { $_->{after} } map { value($_) } grep { defined $_->{payload} } consume($topic);

	return join ', ', map {
		join ' ', $_->{op}, $_->{after}{id}, map { brief($_) } @{ $_->{after} }{ @columns ? @columns : 'body' }
	} @values;
}

sub counted
{
	my ($pipeline, %in) = @_;
	return query($node, "SELECT toast_fetches, toast_misses FROM kafka.stat_pipelines WHERE pipeline = '$pipeline'",
		%in);
}

sub warnings_of
{
	my ($pipeline, %in) = @_;
	return query(
		$node,
		"SELECT \"table\" || ': ' || reason FROM kafka.warnings WHERE pipeline = '$pipeline' "
		  . "AND kind IN ('value_missing', 'invalid_bytes') ORDER BY 1",
		%in);
}

# Runs the statements while the pipeline is paused, and lets it catch up.
sub as_backlog
{
	my ($pipeline, @statements) = @_;

	query($node, "CALL kafka.pause('$pipeline')");
	ref $_ ? $_->() : query($node, $_) foreach @statements;
	query($node, "CALL kafka.resume('$pipeline')");
	return all_sent($node, $pipeline);
}

# A background process may have a snapshot for a moment, which would keep VACUUM from removing a value.
sub vacuum
{
	my ($arguments, $xid) = @_;

	$xid //= query($node, 'SELECT pg_current_xact_id()::xid');
	wait_until {
		!query($node, "SELECT count(*) FROM pg_stat_activity WHERE greatest(age(backend_xmin), age(backend_xid)) >= age('$xid'::xid)")
	} 'the end of older snapshots';
	return query($node, "VACUUM $arguments");
}

sub drop_pipelines
{
	my (@names) = @_;

	query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach @names;
	return;
}

#
# The default fetches for each topic
#
create_table($_, 1) foreach 'kept', 'compacted';
create_topic("$_.public.compacted", { 'cleanup.policy' => 'compact' }) foreach 'to_default', 'to_never';
create_pipeline($node, 'to_default', tables => [ 'kept', 'compacted' ], options => \%base);
create_pipeline($node, 'to_never', tables => ['compacted'], options => { %base, toast => 'placeholder' });
query($node, 'UPDATE kept SET n = 1; UPDATE compacted SET n = 1; UPDATE kept SET id = 2; UPDATE compacted SET id = 2');
all_sent($node, $_) foreach 'to_default', 'to_never';
is(rows_of('to_default.public.compacted'), 'u 1 a5000, c 2 a5000', 'a compacted topic gets the value');
is(rows_of('to_default.public.kept'), 'u 1 a5000, c 2 a5000', 'another topic gets the value too');
is(rows_of('to_never.public.compacted'), 'u 1 ?, c 2 a5000', 'with "placeholder" only a new key gets the value');
is(counted('to_default'), '4|0', 'the values that were read are counted');
is(query($node, q(SELECT toast_fetches_total, toast_misses_total FROM kafka.metrics WHERE pipeline = 'to_default')),
	'4|0', '... also as metrics');
fails_with(
	$node,
	q(SELECT kafka.alter_pipeline('to_never', '{"toast": "always"}')),
	qr/must be "fetch", "placeholder" or "by_topic"/,
	'another word is refused');
drop_pipelines('to_default', 'to_never');

#
# Both readers, with types, masks, a partition and a filter
#
query($node, <<'SQL');
CREATE TABLE typed (id int PRIMARY KEY, n int, doc jsonb, numbers float8[], packed text, bytes bytea)
	PARTITION BY RANGE (id);
CREATE TABLE typed_1 (bytes bytea, packed text, numbers float8[], doc jsonb, n int, id int PRIMARY KEY);
ALTER TABLE typed ATTACH PARTITION typed_1 DEFAULT;
ALTER TABLE typed_1 ALTER doc SET STORAGE EXTERNAL, ALTER numbers SET STORAGE EXTERNAL,
	ALTER bytes SET STORAGE EXTERNAL;
CREATE TABLE masked (id int PRIMARY KEY, n int, hashed text, cut text, replaced text, omitted text);
ALTER TABLE masked ALTER hashed SET STORAGE EXTERNAL, ALTER cut SET STORAGE EXTERNAL,
	ALTER replaced SET STORAGE EXTERNAL, ALTER omitted SET STORAGE EXTERNAL;
INSERT INTO masked SELECT 1, 0, repeat('Geheim', 400000), s, s, s FROM repeat('Geheim', 1000) s;
SQL
create_table('filtered', 2);
my %twins = (
	tables => [qw(typed masked filtered)],
	options => {
		%fetch,
		tables => {
			masked => {
				mask =>
				  { hashed => 'hash', cut => { truncate => 2 }, replaced => { replace => 'no' }, omitted => 'omit' } },
			$filters ? (filtered => { where => 'id = 1' }) : () } });
create_pipeline($node, 'to_both1', %twins);
create_twin($node, 'to_both1', %twins);
query($node, <<'SQL');
INSERT INTO typed SELECT 1, 0, jsonb_agg(i), array_agg(i / 4.0), repeat('compressed ', 40000), repeat('b', 3000)::bytea
FROM generate_series(1, 1000) i;
UPDATE typed SET n = 1;
UPDATE masked SET n = 1;
UPDATE filtered SET n = 1;
SQL
all_sent($node, $_) foreach 'to_both1', 'to_both0';
same_records('to_both1');
my ($inserted, $updated) = values_of('after', consume('to_both1.public.typed'));
is_deeply($updated, { %$inserted, n => 1 }, 'values of several types, compressed or not, are those of the INSERT');
is_deeply(
	[ values_of('after', consume('to_both1.public.masked')) ],
	[   {   id => 1,
			n => 1,
			hashed => hmac_sha256_hex('Geheim' x 400_000, 'a key of at least thirty-two characters'),
			cut => 'Ge',
			replaced => 'no' } ],
	'masks hold for them, and a value may be larger than a record if its mask makes it small');
is(counted($_), $filters ? '8|0' : '9|0', "$_ reads neither an omitted column nor a row that the filter leaves out")
  foreach 'to_both1', 'to_both0';
drop_pipelines('to_both1', 'to_both0');

#
# Values whose pages have changed since, so that only their transactions prove their age
#
create_table('t', 2);
create_pipeline($node, 'to_t', tables => ['t'], options => \%fetch);
my $seen = 0;

# The rows since the last call
sub new_rows
{
	my @rows = split /, /, rows_of('to_t.public.t');
	my $rows = join ', ', @rows[ $seen .. $#rows ];

	$seen = @rows;
	return $rows;
}

as_backlog(
	'to_t',
	q(INSERT INTO t VALUES (3, 0, repeat('c', 2100))),
	'UPDATE t SET n = 1 WHERE id = 3',
	q(BEGIN; SAVEPOINT s; INSERT INTO t VALUES (4, 0, repeat('d', 2100)); RELEASE s;
	UPDATE t SET n = 1 WHERE id = 4; COMMIT),
	q(BEGIN; INSERT INTO t VALUES (5, 0, repeat('e', 2100)); PREPARE TRANSACTION 'p'),
	q(COMMIT PREPARED 'p'),
	sub { $node->restart },
	'UPDATE t SET n = 2 WHERE id IN (1, 5)');
is( new_rows(),
	'c 3 c2100, u 3 c2100, c 4 d2100, u 4 d2100, c 5 e2100, u 1 a5000, u 5 e2100',
	'values of recent transactions, subtransactions and prepared ones are read');
query($node, 'DELETE FROM t WHERE id > 2');
all_sent($node, 'to_t');
as_backlog('to_t', 'UPDATE t SET n = 3 WHERE id = 1', 'REINDEX TABLE t');
is(new_rows(), 'u 1 a5000', '... also by an index that was built later');
query($node, $_) foreach 'VACUUM FULL t', 'UPDATE t SET n = 4 WHERE id = 1';
all_sent($node, 'to_t');
is(new_rows(), 'u 1 a5000', '... and from a file that was written earlier');

#
# Misses
#
my $toast = query($node, q(SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 't'));
query($node, q(SELECT kafka.stat_reset('to_t')));
as_backlog('to_t', 'UPDATE t SET n = 5 WHERE id = 1', q(UPDATE t SET body = repeat('f', 5000) WHERE id = 1),
	sub { vacuum('t') });
is( new_rows(),
	'u 1 ?, u 1 f5000',
	'a value that VACUUM has removed is missing, and the next record brings its successor');
is(counted('to_t'), '0|1', '... which is counted');

# The transaction that gets the OID again has its id before the UPDATE, and has written nothing by then.
my $library = "$PostgreSQL::Test::Utils::tmp_check/next_oid.so";
chomp(my $headers = qx(pg_config --includedir-server));
is(system('gcc', '-shared', '-fPIC', '-I', $headers, '-o', $library, dirname(__FILE__) . '/../tools/next_oid.c'),
	0, 'a function that sets the next OID');
query($node, "CREATE FUNCTION set_next_oid(oid) RETURNS void LANGUAGE c AS '$library'");
as_backlog(
	'to_t',
	sub {
		my $oid = query($node, "SELECT max(chunk_id) FROM $toast");
		my ($deleter, $heir) = map { $node->background_psql('postgres', on_error_stop => 1) } 1, 2;

		my ($xid) = map { $_->query_safe('BEGIN; SELECT pg_current_xact_id()::xid') } $deleter, $heir;
		query($node, 'UPDATE t SET n = 6 WHERE id = 1');
		$deleter->query_safe(q(UPDATE t SET body = 'short' WHERE id = 1; COMMIT));
		vacuum('(INDEX_CLEANUP ON, TRUNCATE OFF) t', $xid);
		$heir->query_safe("SELECT set_next_oid($oid); INSERT INTO t (id, more) VALUES (6, repeat('s', 5000)); "
			  . "SELECT set_next_oid(1000000); COMMIT");
		$_->quit foreach $deleter, $heir;
		is(query($node, "SELECT sum(length(chunk_data)) FROM $toast WHERE chunk_id = $oid"),
			5000, 'another value of the same size has got the OID');
	});
wait_until { rows_of('to_t.public.t') =~ /r 6/ } 'the snapshot';
settle($node, 'to_t');
like(new_rows(), qr/^u 1 \?, u 1 short, c 6 -, r /, '... and is not sent in its place');

as_backlog('to_t', 'DELETE FROM t WHERE id <> 2', 'UPDATE t SET n = 7', 'VACUUM FULL t');
wait_until { rows_of('to_t.public.t') =~ /\?, r 2 b5000$/ } 'the snapshot';
settle($node, 'to_t');
is( new_rows(),
	'u 2 ?, r 2 b5000',
	'after VACUUM FULL nothing proves whose chunks they are, so a snapshot brings the value');
is(warnings_of('to_t'), '', 'none of these is a warning');

# The value fits into its row when the other one is gone, and the rewrite puts it there.
as_backlog(
	'to_t',
	'ALTER TABLE t ALTER more SET STORAGE PLAIN',
	q(INSERT INTO t VALUES (7, 0, repeat('g', 1000), repeat('x', 3000))),
	'UPDATE t SET more = NULL WHERE id = 7',
	'VACUUM FULL t');
is(new_rows(), 'c 7 g1000, u 7 ?', 'VACUUM FULL can move a value into its row');
like(
	warnings_of('to_t'),
	qr/^t: an UPDATE of table "public.t" .* column "body", because the table was rewritten or emptied/,
	'... which is a warning');
query($node, q(SELECT kafka.resync('to_t')));
settle($node, 'to_t');
is(new_rows(), 'r 2 b5000, r 7 g1000', '... until a resync has brought the value');
is(warnings_of('to_t'), '', '... and has settled the warning');

# An earlier record has the value, but consumers don't keep it or can't find it.
foreach my $case (
	[ 'unkept', \%fetch, 'UPDATE unkept SET n = 1', 'ALTER TABLE unkept ALTER n TYPE bigint' ],
	[ 'rekeyed', { %base, schemas => \1, toast => 'placeholder' },
		'ALTER TABLE rekeyed ALTER id TYPE bigint', 'UPDATE rekeyed SET n = 1' ])
{
	my ($table, $options, @statements) = @$case;
	my $last_body = sub {
		my $value = value((consume("to_$table.public.$table"))[-1]);
		return brief(($value->{payload} // $value)->{after}{body});
	};

	create_table($table, 1);
	create_pipeline($node, "to_$table", tables => [$table], options => { %$options, snapshot => 'initial' });
	as_backlog("to_$table", @statements);
	is($last_body->(), '?', "$table: the last record has a placeholder");
	query($node, "CALL kafka.repair('to_$table', '$table')");
	all_sent($node, "to_$table");
	is($last_body->(), 'a5000', '... and a repair brings the value');
	query($node, "CALL kafka.drop_pipeline('to_$table', force => true)");
}

create_table('emptied', 1);
create_pipeline($node, 'to_emptied', tables => ['emptied'], options => {%fetch});
as_backlog('to_emptied', 'UPDATE emptied SET n = 1', 'TRUNCATE emptied');
is(rows_of('to_emptied.public.emptied') . '; ' . warnings_of('to_emptied'), 'u 1 ?; ',
	'a value is not missed if TRUNCATE has removed its row');
query($node, q(CALL kafka.drop_pipeline('to_emptied', force => true)));

query($node, q(SELECT kafka.alter_pipeline('to_t', '{"toast": "placeholder"}')));
settle($node, 'to_t');
as_backlog('to_t', 'UPDATE t SET id = 8 WHERE id = 2', 'ALTER TABLE t ALTER n TYPE bigint');
is(new_rows(), 'c 8 ?', 'a new key lacks its value after ALTER TABLE has rewritten the table');
like(warnings_of('to_t'), qr/column "body", because the table was rewritten before/, '... which is a warning');
drop_pipelines('to_t');

create_table($_, 1) foreach 'undeleted', 'dropped';
create_pipeline(
	$node, 'to_ops',
	tables => [ 'undeleted', 'dropped' ],
	options => { %fetch, operations => [ 'insert', 'update' ] });
as_backlog(
	'to_ops',
	'UPDATE undeleted SET n = 1; UPDATE dropped SET n = 1',
	'DELETE FROM undeleted',
	sub { vacuum('undeleted') },
	'DROP TABLE dropped');
is(counted('to_ops'), '0|2', 'the values of a deleted row and of a dropped table are missing');
like(
	warnings_of('to_ops'),
	qr/^undeleted: .*does not send all later changes of the row$/,
	'... which is a warning only where no delete follows');
drop_pipelines('to_ops');

#
# No record is undeliverable for a value that was read
#
create_table($_, 1) foreach 'huge', 'limited';
query($node,
	q(UPDATE huge SET more = repeat('m', 9000000);
	UPDATE limited SET body = repeat('a', 30000), more = repeat('m', 40000))
);
create_topic('to_large.public.limited', { 'max.message.bytes' => 50_000 });
create_pipeline($node, 'to_large', tables => [ 'huge', 'limited' ], options => \%fetch);
query($node, 'UPDATE huge SET n = 1; UPDATE limited SET n = 1');
all_sent($node, 'to_large');
is(rows_of('to_large.public.huge', 'body', 'more'),
	'u 1 a5000 ?', 'a value that is too large for a new topic is left out');
is(rows_of('to_large.public.limited', 'body', 'more'),
	'u 1 a30000 ?', '... and so is the larger of two that are too large for the topic');
is(counted('to_large'), '2|2', '... which is counted');
like(
	warnings_of('to_large'),
	qr/^huge: .*"more", because the record would be too large.*\nlimited: .*"more"/,
	'... and is a warning');
query($node, q(SELECT kafka.alter_pipeline('to_large', '{"cut_large_values": true}')));
settle($node, 'to_large');
query($node, q(UPDATE huge SET more = repeat('n', 9000000)));
all_sent($node, 'to_large');
is(rows_of('to_large.public.huge', 'body', 'more'),
	'u 1 a5000 ?, u 1 a5000 ?', 'cut_large_values cuts a new value, and keeps a smaller one that was fetched');
is((consume('to_large.public.huge'))[1]{headers}{'pg.cut'}, '["more"]', '... and names its column');
drop_pipelines('to_large');

# With compression only the broker can tell.
create_server($node, name => 'compressing', options => { 'compression.type' => 'gzip' });
query($node, q(INSERT INTO limited SELECT 2, 0, string_agg(md5(i::text), '') FROM generate_series(1, 5000) i));
create_topic('to_refused.public.limited', { 'max.message.bytes' => 50_000 });
create_pipeline($node, 'to_refused', server => 'compressing', tables => ['limited'], options => \%fetch);
query($node, 'UPDATE limited SET n = 2 WHERE id = 2; UPDATE limited SET n = 2 WHERE id = 1');
all_sent($node, 'to_refused');
is( rows_of('to_refused.public.limited', 'body', 'more'),
	'u 2 ? -, u 1 a30000 m40000',
	'a record that the broker refuses is sent without the value');
like(warnings_of('to_refused'), qr/^limited: .*"body", because the record would be too large/,
	'... which is a warning');
drop_pipelines('to_refused');

my %in = (database => 'windows');
query($node, q(CREATE DATABASE windows ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0));
create_server($node, %in);
create_table('words', 2, %in);
query($node, 'UPDATE words SET body = repeat(chr(CASE id WHEN 1 THEN 129 ELSE 233 END), 5000)', %in);
create_pipeline($node, 'to_words', tables => ['words'], options => \%fetch, %in);
query($node, 'UPDATE words SET n = 1', %in);
is(query($node, q(SELECT kafka.wait_for(timeout => '5min')), %in),
	't', 'a value without an equivalent in UTF-8 stops nothing');
is(rows_of('to_words.public.words'), "u 1 ?, u 2 \x{e9}5000", '... it is left out, and others are converted');
like(warnings_of('to_words', %in), qr/^words: .*can't be converted$/, '... which is a warning');
query($node, q(CALL kafka.drop_pipeline('to_words', force => true)), %in);

#
# Bytes of SQL_ASCII that are replaced
#
%in = (database => 'ascii');
query($node, q(CREATE DATABASE ascii ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0));
create_server($node, %in);
query($node, "CREATE TABLE $_ (id int PRIMARY KEY, word text, words text[], bytes bytea)", %in)
  foreach qw(existing inserted valid hidden);
query($node, q(INSERT INTO existing VALUES (1, chr(233))), %in);
create_pipeline(
	$node, 'to_ascii',
	tables => [qw(existing inserted valid hidden)],
	%in,
	options => { topic_partitions => 1, tables => { hidden => { mask => { word => { replace => 'x' } } } } });
query($node, <<'SQL', %in);
INSERT INTO inserted VALUES (1, 'fine', ARRAY['a' || chr(255)]);
INSERT INTO valid VALUES (1, chr(195) || chr(169), NULL, '\xff');
INSERT INTO hidden VALUES (1, chr(233));
SQL
is(query($node, q(SELECT kafka.wait_for(timeout => '5min')), %in), 't', 'a database of SQL_ASCII is sent');
is_deeply(
	[ values_of('after.word', map { consume("to_ascii.public.$_") } 'existing', 'valid') ],
	[ "\x{fffd}", "\x{e9}" ],
	'... with U+FFFD for invalid bytes');
is( warnings_of('to_ascii', %in),
	join(
		"\n",
		map {
				"$_->[0]: column \"$_->[1]\" of table \"public.$_->[0]\" has bytes "
			  . "that are not valid in UTF-8, which were sent as U+FFFD"
		} [ 'existing', 'word' ],
		[ 'inserted', 'words' ]),
	'... which is a warning for these tables alone, also after their snapshots');

done_testing();
