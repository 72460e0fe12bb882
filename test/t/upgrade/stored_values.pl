# Versions 1.0 and 1.1 have stored numbers that they misread, and that are refused now. These keep their meaning and
# cause warnings, and nothing fails because of them.
use strict;
use warnings;

use Installation qw(install);
use PostgreSQL::Test::Utils qw(command_ok);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
query($node, 'CREATE TABLE stored_values (id int PRIMARY KEY, name text)');
create_pipeline($node, 'stored_values', tables => ['stored_values']);
query($node, q(CALL kafka.pause('stored_values')));

# If these values meant what they say, the timeout and the size of a checkpoint would be out of range.
query($node, <<'SQL');
UPDATE pg_foreign_server SET srvoptions = srvoptions || '{message.max.bytes=200000kB,request.timeout.ms=30000s}';
UPDATE kafka.pipeline SET options = options || '{"checkpoint_max_bytes": 64.0, "topic_partitions": "010"}';
UPDATE kafka.pipeline_table SET options = '{"topic": "stored_values", "mask": {"name": {"truncate": "010"}}}';
SQL
my $stored_options = 'SELECT unnest(srvoptions) FROM pg_foreign_server ORDER BY 1';
my $log            = -s $node->logfile;

query($node, q(CALL kafka.resume('stored_values')));
query($node, q(INSERT INTO stored_values SELECT i, 'abcdefghijkl' FROM generate_series(1, 100) i));
all_sent($node, 'stored_values');
my @records    = consume('stored_values');
my %partitions = map { $_->{partition} => 1 } @records;

is_deeply([ values_of('after.name', @records) ], [ ('abcdefgh') x 100 ], 'the mask shows as much as before');
is_deeply([ sort keys %partitions ], [ 0 .. 7 ], 'a new topic has as many partitions as before');

foreach my $case (
	[ 'message.max.bytes',    '"200000kB" is read as 200000 bytes',     204800000 ],
	[ 'request.timeout.ms',   '"30000s" is read as 30000 milliseconds', 30000000 ],
	[ 'checkpoint_max_bytes', '"64.0" is read as 65536 bytes',          64 ],
	[ 'topic_partitions',     '"010" is read as 8',                     10 ],
	[ 'mask',                 '"010" is read as 8',                     10 ])
{
	my ($option, $detail, $meant) = @$case;

	ok(logged($node, qr/WARNING: .* option "\Q$option\E" .*\n.*DETAIL:  \Q$detail\E\.\n.*HINT:  Write $meant instead/, $log),
		"the pipeline warns of $option");
}
is( query($node, q(SELECT item, state, hint FROM kafka.check('kafka') WHERE item LIKE 'option %' ORDER BY 1)),
	"option message.max.bytes|warning|Write 204800000 instead.\noption request.timeout.ms|warning|Write 30000000 instead.",
	'kafka.check() warns of those of the server');

with_new_worker
{
	query($node, <<'SQL');
BEGIN;
ALTER SERVER kafka OPTIONS (ADD "linger.ms" '1');
SELECT kafka.alter_pipeline('stored_values', '{"tombstones": false}');
SELECT kafka.set_table('stored_values', 'stored_values', '{"operations": "insert"}');
COMMIT;
SQL
}
$node, 'stored_values';
query($node, q(INSERT INTO stored_values VALUES (101, 'abcdefghijkl')));
all_sent($node, 'stored_values');
is(scalar(() = consume('stored_values')), 101, 'other options can be changed, and the pipeline goes on');

my $mask = q('{"mask": {"name": {"truncate": "011"}}}');

query($node, 'CREATE TABLE other (id int PRIMARY KEY, name text)');
fails_with($node, "SELECT kafka.set_table('stored_values', 'stored_values', $mask)", qr/"011" is read as 9/,
	'set_table() refuses a new value of this kind');
fails_with($node, "SELECT kafka.add_table('stored_values', 'other', $mask)", qr/"011" is read as 9/,
	'add_table() refuses it');

my $options = query($node, $stored_options);
my $dump    = "$PostgreSQL::Test::Utils::tmp_check/stored_values.dump";

query($node, 'CREATE DATABASE restored');
command_ok([ 'pg_dump', '-Fc', '-f', $dump, '-d', $node->connstr('postgres') ], 'pg_dump');
command_ok([ 'pg_restore', '--exit-on-error', '-d', $node->connstr('restored'), $dump ], 'pg_restore');
is(query($node, $stored_options, database => 'restored'), $options, 'the restored server has the same options');
is(query($node, q(SELECT options -> 'checkpoint_max_bytes' FROM kafka.pipeline), database => 'restored'),
	'64.0', 'and so has the pipeline');
query($node, 'DROP DATABASE restored WITH (FORCE)');

# upgrade/pg_upgrade.pl has such a server too.
if (is_check_all())
{
	my $install = install('pg_config', delete $ENV{TK_STAGE});
	my $new = new_node('new', '', install_path => $install, start => 0);
	my $bin = query($node, q(SELECT setting FROM pg_config WHERE name = 'BINDIR'));

	$node->stop;
	chdir $new->basedir or die "chdir: $!";
	command_ok(
		[
			"$install/bin/pg_upgrade", '-b', $bin, '-B', "$install/bin", '-d', $node->data_dir, '-D', $new->data_dir,
			'-s', $new->host, '-p', $node->port, '-P', $new->port, $node->pg_version >= 15 ? '--no-sync' : ()
		],
		'pg_upgrade');
	$new->start;
	is(query($new, $stored_options), $options, 'the upgraded server has the same options');
}

done_testing();
