# A table that a relay doesn't store gets a new file. VACUUM FULL and its like cost no warning, no record and no read at
# the source. A rewrite of values, and a TRUNCATE that the stream lacks, are noticed.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file system_or_bail);
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "log_statement = all\n");
my $relay  = new_relay('relay');

# Returns the tables that the relay has read because of these statements, and the warnings, which it then dismisses.
# No event trigger reports a statement that is given by reference. The relay learns of a new file only after the last
# statement, because the lock holds up its apply worker and its survey.
sub cost_of
{
	my @statements = @_;
	my $log        = -s $source->logfile;
	my $holder     = open_session($relay);

	$holder->($_) foreach 'BEGIN', 'LOCK kafka.relay_table';
	ref($_) eq 'CODE' ? $_->() : ref($_) ? migrate_unreported($source, $$_) : $source->safe_psql('postgres', $_)
	  foreach @statements;
	$holder->('COMMIT');
	await_files($relay, $source, query($source, q(SELECT string_agg(oid::text, ',') FROM pg_class
		WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace)));
	catch_up($relay);
	my %read = map { $_ => 1 } slurp_file($source->logfile, $log) =~ /LOCK TABLE ONLY public\.(\w+) IN ACCESS SHARE/g;
	my $warnings = query($relay, q(SELECT string_agg(concat_ws(' ', "table", kind), ', ' ORDER BY "table"::text, kind)
		FROM kafka.warnings));
	query($relay, q(SELECT kafka.dismiss_warnings('nf')));
	return 'read: ' . join(' ', sort keys %read) . "; warned: $warnings";
}

sub rewrite { return "ALTER TABLE $_[0] ALTER $_[1] TYPE int USING $_[1] + 1000"; }

# A table whose name ends in "doc" has a TOAST table. One whose name begins with "aged" has got its column "rank" later.
my @tables = qw(plain plain_doc aged aged_doc aged_clustered aged_rewritten aged_masked aged_again aged_sorted
  aged_rewritten_doc aged_hidden aged_bare aged_bare_twice emptied);
my $nothing = 'read: ; warned: ';

query($source, "CREATE TABLE $_ (id int PRIMARY KEY, v int" . (/doc$/ ? ', doc text)' : ')')) foreach @tables;
query($source, <<'SQL');
CREATE TABLE log (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE log_1 PARTITION OF log FOR VALUES FROM (1) TO (2);
CREATE TABLE log_2 PARTITION OF log FOR VALUES FROM (2) TO (3);
CREATE TABLE log_3 PARTITION OF log FOR VALUES FROM (3) TO (4);
CREATE TABLE log_4 PARTITION OF log DEFAULT;
SQL
query($source, "INSERT INTO $_ SELECT g, 0 FROM generate_series(1, 5) g") foreach @tables, 'log';
query($source, "ALTER TABLE $_ ADD gone int; ALTER TABLE $_ DROP gone, ADD rank int DEFAULT 1")
  foreach 'log', grep { /^aged/ } @tables;
query($source, "ALTER TABLE $_ ALTER rank DROP DEFAULT") foreach qw(aged_doc aged_bare aged_bare_twice);
create_relay($relay, 'nf', $source, q(options => '{"store": false}'));
create_pipeline($relay, 'nf', options => {include => 'public[.].*', auto_repair => 'off', resend_history => \1});
catch_up($relay);

is(query($source, <<'SQL'), 't|t', 'an xmin that seems to lie in the future is old, but that of a savepoint is young');
BEGIN; CREATE TEMP TABLE first (); SAVEPOINT s; CREATE TEMP TABLE second ();
SELECT kafka_relay_nf.find_age((xmin::text::bigint + 1000000)::text::xid) > 2 ^ 31, kafka_relay_nf.find_age(xmin) < 0
FROM pg_class WHERE relname = 'second'; ROLLBACK
SQL

my $doubts = query($relay, 'SELECT sum(doubts) FROM kafka.relay_table');

# The descriptions of version 1.6 lack these fields, and so have other digests than the updated source gives them.
query($relay, q(UPDATE kafka.relay_table SET description = description - '{toast, stamps, stamped, digest}'::text[]));
wait_until { !query($relay, q(SELECT count(*) FROM kafka.relay_table WHERE NOT description ? 'toast')) } 'descriptions';
is(query($relay, 'SELECT sum(doubts) FROM kafka.relay_table'), $doubts, 'the first stamps of a table raise no doubt');

is(cost_of('VACUUM FULL plain, plain_doc, aged, aged_doc, log_1'), $nothing, 'VACUUM FULL costs nothing');
SKIP:
{
	skip 'pg_repack is not installed', 1
	  unless query($source, q(SELECT name FROM pg_available_extensions WHERE name = 'pg_repack'));
	my @repack = ('pg_repack', '-h', $source->host, '-p', $source->port, '-d', 'postgres');

	query($source, 'CREATE EXTENSION pg_repack');
	is(cost_of(sub { system_or_bail(@repack, map { "--table=$_" } qw(plain plain_doc aged_again log_2)) }), $nothing,
		'pg_repack costs nothing');
}
is(cost_of('CLUSTER aged_clustered USING aged_clustered_pkey', 'CLUSTER plain_doc USING plain_doc_pkey'), $nothing,
	'CLUSTER costs nothing');
is(cost_of('REINDEX TABLE CONCURRENTLY plain', 'REINDEX TABLE aged', 'VACUUM FULL pg_attribute, plain, aged'), $nothing,
	'REINDEX, and a VACUUM FULL of the catalog, cost nothing');
is(cost_of('VACUUM FULL plain, plain_doc', 'ALTER TABLE plain SET (fillfactor = 90)',
		'ALTER TABLE plain_doc ALTER v SET NOT NULL'), $nothing, 'ALTER TABLE right after VACUUM FULL costs nothing');
is(cost_of('VACUUM FULL plain', 'ALTER TABLE plain ADD note int'), 'read: plain; warned: ',
	'a new column right after VACUUM FULL has the table compared, and gives no warning');
is(cost_of('VACUUM FULL log_2', 'ALTER TABLE log ADD note int'), 'read: log_2; warned: ',
	'a doubt about one partition has only that partition compared');
is(cost_of('VACUUM FULL aged_bare'), 'read: aged_bare; warned: ',
	'the catalog proves nothing if an aged column has no default, and its table no TOAST table');
is(join(' ', map { scalar(() = consume("nf.public.$_")) } qw(plain plain_doc aged aged_doc aged_clustered log)),
	'5 5 5 5 5 5', 'no row has come again');

is(cost_of('TRUNCATE aged_doc; INSERT INTO aged_doc VALUES (1)', 'ALTER TABLE aged_doc ADD stars int DEFAULT 5'),
	'read: ; warned: aged_doc column_added, aged_doc truncated',
	'a new column with a default right after TRUNCATE gives only the warnings of these commands');
is(cost_of('VACUUM FULL plain_doc', rewrite('plain_doc', 'v')), 'read: ; warned: plain_doc skipped',
	'a rewrite right after VACUUM FULL has its warning');
is(cost_of(\rewrite('plain', 'v'), 'VACUUM FULL plain', 'ALTER TABLE plain SET (fillfactor = 80)'),
	'read: plain; warned: plain rows_missing', 'an unreported rewrite is noticed behind VACUUM FULL and ALTER TABLE');

my @aged = qw(aged_again aged_bare_twice aged_hidden aged_masked aged_rewritten aged_rewritten_doc);
is( cost_of(
		'VACUUM FULL aged_again', \rewrite('aged_again', 'rank'),
		\rewrite('aged_rewritten_doc', 'rank'), 'VACUUM FULL aged_rewritten_doc',
		\(rewrite('aged_masked', 'rank') . '; ALTER TABLE aged_masked ALTER rank SET DEFAULT 1'),
		\rewrite('aged_rewritten', 'rank'),
		\rewrite('aged_hidden', 'v'),
		\'CLUSTER aged_hidden USING aged_hidden_pkey; ALTER TABLE aged_hidden ALTER rank DROP DEFAULT',
		'VACUUM FULL aged_bare_twice',
		\(rewrite('aged_bare_twice', 'rank') . '; ALTER TABLE aged_bare_twice ALTER rank SET STATISTICS 10'),
		\(rewrite('aged_sorted', 'v') . '; CLUSTER aged_sorted USING aged_sorted_pkey')),
	"read: @aged; warned: " . join(', ', map({ "$_ rows_missing" } @aged), 'aged_sorted skipped'),
	'an unreported rewrite of an aged table is noticed, although it clears the old default as VACUUM FULL does');

my $alter = query($source, q(SELECT string_agg(format('ALTER PUBLICATION %I SET (publish = ''insert%s@'')', pubname,
	CASE WHEN pubupdate THEN ', update, delete' END), '; ') FROM pg_publication));
is(cost_of(\join('; ', $alter =~ s/@//gr, 'TRUNCATE emptied, log_3', $alter =~ s/@/, truncate/gr)),
	'read: emptied log_1 log_2 log_3 log_4; warned: emptied skipped, log skipped',
	'a TRUNCATE that the stream lacks is noticed, also that of a partition');

done_testing();
