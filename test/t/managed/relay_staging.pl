# A relay's pipeline is paused, and keeps its topics all the same: from a standby of the relay that is promoted for a
# test, and from a new relay on a clone of the source.
use strict;
use warnings;

use Clones qw(copy_disk await_sentry $REAL_PROBES);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source     = new_source('source');
my $production = new_relay('production');
my $create     = q(CALL kafka.create_pipeline('relay_staged', 'kafka', options => '{"include": "public.*"}'));

query($source, 'CREATE TABLE relay_staged (id int PRIMARY KEY); INSERT INTO relay_staged VALUES (1)');
create_relay($production, 'staged', $source);
query($production, $create);
catch_up($production);
settle($production, 'relay_staged');
my $standby = new_standby($production, 'standby', 'relay_staged', $REAL_PROBES);
query($production, q(CALL kafka.pause('relay_staged')));
await_sentry($production, 'relay_staged');

subtest 'a new relay on a snapshot of the source' => sub {
	my $snapshot = copy_disk($source, 'snapshot');
	my $staging  = new_relay('staging', $REAL_PROBES);

	$snapshot->start;
	query($snapshot, 'INSERT INTO relay_staged VALUES (1000000); SELECT pg_switch_wal()');
	create_relay($staging, 'staged', $snapshot, q(options => '{"adopt": true}'));
	like(try_sql($staging, $create), qr/sends nothing yet, because the relay that it would replace still runs/,
		'the paused pipeline of production is noticed');
	$_->stop foreach $staging, $snapshot;
};

subtest 'a promoted standby of the relay waits for a minute, and then stops for good' => sub {
	$production->wait_for_catchup($standby);
	$standby->promote;
	like(
		try_sql($standby, q(CALL kafka.resume('relay_staged'))),
		qr/has stopped \(fenced\): .*this server is a copy of/,
		'resume() fails');
	is(logged($standby, qr/WARNING: .* waits, because its old primary/), 1, 'the log has told of the wait');
	$standby->stop;
};

query($production, q(CALL kafka.resume('relay_staged')));
query($source, 'INSERT INTO relay_staged VALUES (2)');
is_sent('relay_staged', [ 1, 2 ]);

done_testing();
