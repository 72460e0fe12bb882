# A repair under writers reads its table at most twice, although all rows differ: in the server, and through a relay.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use Pace qw(stop_writers);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;
use Verify qw(repair verify);

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\n");
my $rows   = 3000;
my %home   = (direct => $relay, unstored => $source);

# The rows that were read, less the one that each UPDATE and DELETE has read. A process reports them when it ends.
sub count_reads
{
	my ($table) = @_;

	$relay->stop;
	count_scanned($source, 'unstored');
	$source->restart;
	$relay->start;
	catch_up($relay);
	return query($home{$table}, "SELECT seq_tup_read + idx_tup_fetch - n_tup_upd - n_tup_del FROM pg_stat_user_tables
		WHERE relname = '$table'");
}

create_relay($relay, 'reads', $source, q(options => '{"store": false}'));
query($home{$_}, <<"SQL") foreach keys %home;
CREATE TABLE $_ (id int PRIMARY KEY, amount int, n int DEFAULT 0, body text);
ALTER TABLE $_ ALTER body SET STORAGE EXTERNAL;
INSERT INTO $_ SELECT g, 0, 0, repeat('x', CASE g % 10 WHEN 0 THEN 3000 ELSE 1 END) FROM generate_series(1, $rows) g;
SQL
catch_up($relay);
create_pipeline($relay, 'reads', tables => [ sort keys %home ], options => { auto_repair => 'off' });
catch_up($relay);

foreach my $table (sort keys %home)
{
	my $node   = $home{$table};
	my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';

	query($node, "ALTER TABLE $table ALTER amount TYPE int USING amount + 1");
	catch_up($relay);
	my $before = count_reads($table);
	my $log    = -s $source->logfile;

	append_to_file($script, <<"SQL");
\\set a random(1, $rows)
\\set b random(1, $rows)
UPDATE $table SET n = n + 1 WHERE id IN (10, :a);
DELETE FROM $table WHERE id = :b AND :b % 10 = 1;
SQL
	my $load = IPC::Run::start([ qw(pgbench -n -R 30 -T 3600 -f), $script, $node->connstr('postgres') ], '>&', \my $out);
	wait_until { query($node, "SELECT count(*) FROM pg_stat_activity WHERE query ~ '^(UPDATE|DELETE)'") } 'the writer';
	like(repair($relay, 'reads', $table, delete_stale => 1), qr/^equal: \d+ matching, \d+ repaired$/,
		"$table: the repair succeeds");
	ok($load->pumpable, "$table: the application has written meanwhile") or diag $out;
	stop_writers($node, $load);

	my $reads = count_reads($table) - $before;
	note "$table: $reads rows read of $rows";
	cmp_ok($reads, '>=', $rows / 2, "$table: the statistics have the repair's reads");

	# A read that meets its time limit is repeated.
	my $repeated = logged($source, qr/ERROR: .*due to statement timeout/, $log);

	# The relay reads the row of each UPDATE that has left a TOASTed value unchanged, and again if it was too early.
	$reads -= query($node, "SELECT 2 * sum(n) FROM $table WHERE id % 10 = 0") if $table eq 'unstored';
	cmp_ok($reads, '<=', (2 + $repeated) * $rows + 10, "$table: the repair has read the table at most twice");
	like(verify($relay, 'reads', $table), qr/^equal: \d+ matching$/, "$table: a verification agrees");
}

$_->stop foreach $relay, $source;
done_testing();
