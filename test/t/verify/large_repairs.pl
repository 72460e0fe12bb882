# The shortcuts of auto_repair for large tables, with default options: in the server, and through a relay.
use strict;
use warnings;

use AutoRepair;
use ManagedSource;
use Scenario qw(terminate_and_set_failpoint);
use Test::More;
use TransactionalKafka;
use Verify qw(verification verify);

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");

# The relay stores the tables of the schema "stored". Those of "direct" are its own.
my @schemas = qw(direct stored unstored);
my $keys    = 51_000;

sub migrate
{
	my ($sql, @where) = @_;

	run_in_schemas($relay, $source, $sql, @where);
	return catch_up($relay);
}

sub is_repaired
{
	my ($table, $result, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	wait_until { verification($relay, 'large', $table) } "the repair of $table";
	return like(verification($relay, 'large', $table), $result, "$table: $name");
}

sub wait_at
{
	my ($point, $sql) = @_;
	my $log = -s $relay->logfile;

	set_failpoint($relay, "$point:wait");
	query($relay, $sql);
	wait_until { logged($relay, qr/fail-point "$point" waits/, $log) } "the fail-point $point";
	return;
}

create_relay($relay, 'large', $source, q(options => '{"store": "stored[.].*"}'));
query($_ eq 'direct' ? $relay : $source, "CREATE SCHEMA $_") foreach @schemas;

# "wide" has more than 8 MB, and "many" is too large for a group of repairs and for one batch of deletes.
my $wide = "(id int PRIMARY KEY, filler char(1900) DEFAULT '')";
migrate("CREATE TABLE many (id int PRIMARY KEY); INSERT INTO many SELECT generate_series(1, $keys)", @schemas);
migrate("CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ SELECT generate_series(1, $keys)", 'direct')
  foreach qw(refilled crashed);
migrate("CREATE TABLE wide $wide; INSERT INTO wide SELECT generate_series(1, 4400)", qw(direct stored));
migrate("CREATE TABLE lacking $wide", 'direct');
create_pipeline($relay, 'large', options => { include => '(direct|stored|unstored)[.].*', topic_partitions => 2 });
all_sent($relay, 'large');

migrate('ALTER TABLE wide ADD urgent boolean DEFAULT false', qw(direct stored));
foreach my $table (qw(direct.wide stored.wide))
{
	is_repaired($table, qr/^no verdict: all rows were sent again/, 'a new column needs no comparison');
	is_mirrored($relay, "large.$table", "TABLE $table", '... and the topic has its values');
}
warnings_become($relay, '', '... and the warnings are settled');

# The topic never gets the rows that were inserted under a filter.
query($relay, q(SELECT kafka.set_table('large', 'direct.lacking',
	'{"where": "id <= 2", "ignore_warnings": ["rows_missing", "redefined"]}')));
query($relay, 'INSERT INTO direct.lacking SELECT generate_series(1, 4400)');
query($relay, q(SELECT kafka.set_table('large', 'direct.lacking', '{"where": null}')));
all_sent($relay, 'large');
query($relay, 'ALTER TABLE direct.lacking ADD urgent boolean DEFAULT false');
is_repaired('direct.lacking', qr/: 2 matching, 4398 missing, 2 repaired/, 'rows that the topic never had stay out');
query($relay, q(SELECT kafka.dismiss_warnings('large')));

migrate('TRUNCATE many; INSERT INTO many VALUES (1), (2)', @schemas);
foreach my $table (map { "$_.many" } @schemas)
{
	is_repaired($table, qr/^equal: 2 matching, @{[$keys - 2]} deleted$/, 'a TRUNCATE deletes the keys that are gone');
	is(verify($relay, 'large', $table), 'equal: 2 matching', '... as a verification confirms');
}

# These rows come after their keys were found stale.
wait_at('mend-hold-begun', 'TRUNCATE direct.refilled');
query($relay, 'INSERT INTO direct.refilled SELECT generate_series(1, 100)');
set_failpoint($relay, '');
is_repaired('direct.refilled', qr/^equal/, 'rows return amid the deletes');
is_mirrored($relay, 'large.direct.refilled', 'TABLE direct.refilled', '... and none of them loses its record');

wait_at('mend-keys-sent', 'TRUNCATE direct.crashed');
terminate_and_set_failpoint($relay, 'large', '');
is_repaired('direct.crashed', qr/^equal: $keys deleted$/, 'the worker ends before it has committed some deletes');
is(verify($relay, 'large', 'direct.crashed'), 'equal: ', '... and they are sent again');
warnings_become($relay, '', 'no warning is left');

$_->stop foreach $relay, $source;
done_testing();
