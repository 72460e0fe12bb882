# A pipeline sends tables that the user's own subscription fills. Kills lose, repeat and split nothing.
# TK_RELAY_KILLS is the number of kills.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $source  = new_node('source', "shared_preload_libraries = ''\n");
my $relay   = new_node('relay',  "wal_retrieve_retry_interval = 500ms\n");
my $address = $source->connstr('postgres') =~ s/'//gr;
my $sent    = 0;

sub await_relay
{
	my $last = query($source, 'SELECT max(id) FROM orders');

	wait_until { query($relay, 'SELECT max(id) FROM orders') eq $last } 'the subscription to catch up';
	all_sent($relay, 'relayed');
	return $last;
}

query($_, 'CREATE TABLE orders (id int PRIMARY KEY, n int); CREATE TABLE payments (id int PRIMARY KEY)') foreach $source, $relay;
query($source, 'INSERT INTO orders VALUES (0, 0); CREATE PUBLICATION relay FOR TABLE orders, payments');
query($relay,  "CREATE SUBSCRIPTION relay CONNECTION '$address' PUBLICATION relay WITH (synchronous_commit = local)");
create_server($relay);
wait_until { query($relay, q(SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel)) eq 't' } 'the initial copy';
query($relay, q(CALL kafka.create_pipeline('relayed', 'kafka', tables => '{orders, payments}')));
settle($relay, 'relayed');

subtest 'kills under load' => sub {
	foreach my $kill (1 .. $ENV{TK_RELAY_KILLS} || by_tier(1, 2))
	{
		my $victim = $kill % 2 ? $relay : $source;
		my $before = query($source, 'SELECT max(id) FROM orders');
		my $writer = background_sql($source, <<'SQL');
DO $$
BEGIN
	WHILE to_regclass('enough') IS NULL LOOP
		WITH o AS (INSERT INTO orders SELECT max(id) + 1, 0 FROM orders RETURNING id) INSERT INTO payments TABLE o;
		COMMIT;
		PERFORM pg_sleep(0.003);	-- few enough to compare them all
	END LOOP;
END $$
SQL
		wait_until {
			$writer->{run}->pump_nb;
			query($relay, "SELECT max(id) > $before + 30 AND (SELECT records > 0 FROM kafka.stat_pipelines WHERE pipeline = 'relayed') FROM orders") eq 't'
		} 'rows to pass the relay';
		crash($victim);
		$victim->start;
		query($source, 'CREATE TABLE enough ()');
		$writer->{run}->finish;
		query($source, 'DROP TABLE enough');
	}
	wait_for_state($relay, 'relayed', 'running');
	$sent = await_relay();

	my %transactions;
	foreach my $table (qw(orders payments))
	{
		my @values = sort { $a->{after}{id} <=> $b->{after}{id} } grep { $_->{op} eq 'c' } map { value($_) } consume("relayed.public.$table");

		is_deeply([ map { $_->{after}{id} } @values ], [ 1 .. $sent ], "$table: each of $sent rows once");
		$transactions{$table} = [ map { $_->{source}{txId} // die 'no transaction id' } @values ];
	}
	is_deeply($transactions{orders}, $transactions{payments}, 'no transaction is split');
};

subtest 'a warning subscription_gap that an older release has stored' => sub {
	my $repair = q(CALL kafka.repair('relayed', delete_stale => true));

	query($relay, q(SELECT kafka.alter_pipeline('relayed', '{"auto_repair": "off"}')));
	query($relay, q(TRUNCATE payments; UPDATE kafka.warning SET kind = 'subscription_gap'));
	fails_with($relay, $repair, qr/table public.payments, which has the warning subscription_gap/,
		'repair() takes nothing back');
	is(query($relay, q(SELECT kafka.dismiss_warnings('relayed', kind => 'subscription_gap'))), 1, 'it can be dismissed');
	query($relay, $repair);
	is(query($relay, q(SELECT deleted FROM kafka.verifications WHERE "table" = 'payments'::regclass)), $sent,
		'repair() works after the dismissal');
};

done_testing();
