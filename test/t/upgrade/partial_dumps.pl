# A dump that excludes a table of a pipeline: the other tables keep their options, or the pipeline refuses to run.
use strict;
use warnings;

use Clones qw(forget_original);
use IPC::Run ();
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $dump = PostgreSQL::Test::Utils::tempdir() . '/shop.dump';
my $options = 'SELECT pipeline_id, "table"::text, options FROM kafka.pipeline_table ORDER BY 1, 2';
my $resume = q(CALL kafka.resume('partial_chosen'));

# Dumps the database "shop" with these options and restores it into a new one. Returns the messages of pg_restore.
sub copy_shop
{
	my ($database, @arguments) = @_;
	my $messages = '';

	query($node, "CREATE DATABASE $database");
	system_or_bail('pg_dump', '-Fc', '-f', $dump, @arguments, '-d', $node->connstr('shop'));
	IPC::Run::run([ 'pg_restore', '-d', $node->connstr($database), $dump ], '<', \undef, '>&', \$messages);

	# Version 14 prints the server's warnings also without --verbose.
	$messages =~ s/^pg_restore: WARNING:  publication "chosen" includes .*\nDETAIL: .*\nHINT: .*\n//m;

	# From version 18 on, pg_dump keeps an excluded table in every publication, whoever has made it.
	my $ignored = $messages =~ s/^pg_restore: .* does not exist\nCommand was: ALTER PUBLICATION \w+ ADD TABLE .*\n+//mg;
	$messages =~ s/^pg_restore: warning: errors ignored on restore: $ignored\n//m;
	die "$ignored tables are missing for publications" if $ignored && $node->pg_version < 18;
	return $messages;
}

# resume() waits for the start only for some time.
sub is_running
{
	my ($database, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	settle($node, 'partial_chosen', database => $database);
	return is(state($node, 'partial_chosen', database => $database), 'running', $name);
}

sub refuses_without_options
{
	my ($database, $name) = @_;

	fails_with($node, $resume, qr/tables in pipeline "partial_chosen" may not have been restored.*DETAIL: .*masks/s,
		$name, $database);
	return;
}

query($node, 'CREATE DATABASE shop');
create_server($node, database => 'shop');
query($node, <<'SQL', database => 'shop');
CREATE TABLE users (id int PRIMARY KEY, email text);
CREATE TABLE "Audit log" (id int PRIMARY KEY, address text);
CREATE TABLE visits (id int PRIMARY KEY, referrer text) PARTITION BY RANGE (id);
CREATE TABLE visits_old PARTITION OF visits FOR VALUES FROM (0) TO (10);
CREATE TABLE visits_new PARTITION OF visits DEFAULT;
CREATE PUBLICATION chosen FOR ALL TABLES;
SQL
my %masks = (users => { mask => { email => 'omit' } }, '"Audit log"' => { mask => { address => 'omit' } });
create_pipeline($node, 'partial_chosen', publication => 'chosen', database => 'shop',
	options => { tables => { %masks, visits_old => { mask => { referrer => 'omit' } } } });
create_pipeline($node, 'partial_own', tables => [ 'users', '"Audit log"' ], database => 'shop',
	options => { tables => \%masks });
query($node, q(CALL kafka.pause('partial_chosen'); CALL kafka.pause('partial_own')), database => 'shop');
forget_original($node, 'shop');
my $others = join "\n", grep { !/Audit/ } split /\n/, query($node, $options, database => 'shop');

is(copy_shop('smaller', '-T', '"Audit log"'), '', 'a dump that excludes a table can be restored');
is(query($node, $options, database => 'smaller'), $others, '... with the options of all other tables');
foreach my $pipeline ('partial_chosen', 'partial_own')
{
	my (undef, undef, $messages) = $node->psql('smaller', "CALL kafka.resume('$pipeline')");

	like($messages, qr/WARNING: +table public."Audit log" was not restored.*They were .*"address": "omit"/s,
		"$pipeline: resume() says which options are gone");
}
query($node, q(INSERT INTO users VALUES (1, 'hidden')), database => 'smaller');
is_deeply([ values_of('after', consume_until("$_.public.users", 1)) ], [ { id => 1 } ], "$_: the masks hold")
  foreach 'partial_chosen', 'partial_own';
is(query($node, 'SELECT count(*) FROM kafka.unrestored', database => 'smaller'), 0, 'no note of the restore is left');
query($node, q(CALL kafka.pause('partial_chosen'); CALL kafka.pause('partial_own')), database => 'smaller');

# The mask of a partition also holds for the table above it.
copy_shop('no_partition', '-T', 'visits_old');
fails_with($node, $resume, qr/column "referrer" of table public.visits_new may have lost its mask.*public.visits_old/s,
	'a column that may have been masked by the missing table is not sent in clear', 'no_partition');
query($node, qq(SELECT kafka.set_table('partial_chosen', 'visits', '{"mask": {"referrer": "omit"}}'); $resume),
	database => 'no_partition');
is_running('no_partition', '... and the hint helps');
query($node, q(CALL kafka.pause('partial_chosen')), database => 'no_partition');

copy_shop('single_rows', '--inserts', '-T', '"Audit log"');
is(query($node, $options, database => 'single_rows'), $others, 'with --inserts the other tables keep their options');
query($node, qq($resume; CALL kafka.pause('partial_chosen')), database => 'single_rows');

# Nothing tells of the missing partition here, and a rule allows the column.
query($node, q(SELECT kafka.alter_pipeline('partial_chosen', '{"column_rules": [{"pattern": ".*", "mask": "none"}]}')),
	database => 'shop');
copy_shop('single_partition', '--inserts', '-T', 'visits_old');
query($node, q(SELECT kafka.alter_pipeline('partial_chosen', '{"column_rules": null}')), database => 'shop');
query($node, qq($resume; CALL kafka.pause('partial_chosen')), database => 'single_partition');
is(query($node, q(SELECT "table", sent_as FROM kafka.pipeline_columns WHERE "column" = 'referrer'),
		database => 'single_partition'),
	query($node, q(SELECT "table", sent_as FROM kafka.pipeline_columns WHERE "column" = 'referrer'
		AND "table"::text <> 'visits_old'), database => 'shop'), '... and a lost mask changes no other table');

#
# Restores in which the options can't be saved
#
copy_shop('batches', '--rows-per-insert=10', '-T', '"Audit log"');
refuses_without_options('batches', 'resume() refuses after --rows-per-insert');
query($node, q(CALL kafka.drop_pipeline('partial_chosen', force => true)), database => 'batches');
is(query($node, 'SELECT count(*) FROM kafka.unrestored', database => 'batches'), 0, 'drop_pipeline() leaves no note');

copy_shop('no_options', '--exclude-table-data=kafka.pipeline_table');
refuses_without_options('no_options', '... and after a dump without the options');
query($node, "DELETE FROM kafka.unrestored WHERE pipeline_id = 1; $resume", database => 'no_options');
is_running('no_options', '... until a superuser accepts that');
query($node, q(CALL kafka.pause('partial_chosen')), database => 'no_options');

$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$node->restart;
like(copy_shop('unloaded', '-T', '"Audit log"'), qr/relation "public.Audit log" does not exist/,
	'a server without the library loses the options');
is(copy_shop('whole'), '', '... but not those of a whole dump');
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'transactional_kafka'");
$node->restart;
refuses_without_options('unloaded', 'resume() refuses after that, too');
query($node, $resume, database => 'whole');
is_running('whole', 'the whole dump runs');

done_testing();
