# A copy of a whole disk has the pipeline and its slot. The setting transactional_kafka.mode and the option "hosts" keep
# it from taking the pipeline away from the original.
use strict;
use warnings;

use Sys::Hostname;
use Test::More;
use TransactionalKafka;

my $production = new_node('production');
my $here = uc(hostname()) . ':' . $production->port;
my $rows = 1;

create_server($production);
table_pipeline($production, 'cloned');

# Starts a copy of the disk while the original is down, so that nothing in Kafka tells the two apart.
sub start_clone
{
	my ($name, $configuration) = @_;
	my $clone = PostgreSQL::Test::Cluster->new($name);

	$production->stop;
	$production->backup_fs_cold($name);
	$clone->init_from_backup($production, $name);
	$clone->append_conf('postgresql.conf', $configuration);
	$clone->start;
	query($clone, 'INSERT INTO cloned VALUES (1000000)');
	return $clone;
}

# The original would be fenced if the clone had written anything to Kafka.
sub original_goes_on
{
	$production->start;
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_sent('cloned', [ 1 .. $rows ]);
}

sub set_mode
{
	my ($node, $mode) = @_;

	query($node, "ALTER SYSTEM SET transactional_kafka.mode = '$mode'");
	$node->reload;
	return;
}

subtest 'a clone with the mode off' => sub {
	my $clone = start_clone('switched_off', 'transactional_kafka.mode = off');

	is_stopped($clone, 'cloned', 'off', 'transactional_kafka.mode is off');
	fails_with($clone, $_, qr/has stopped \(off\).*HINT:.*drop_pipeline/s, $_)
	  foreach q(CALL kafka.resume('cloned')), 'SELECT kafka.wait_for()';
	fails_with($clone, q(CALL kafka.create_pipeline('cloned_too', 'kafka', '{cloned}')),
		qr/has stopped \(off\).*was not created/s, 'no pipeline is created');
	query($clone, q(CALL kafka.drop_pipeline('cloned')));
	is(query($clone, 'SELECT count(*) FROM pg_replication_slots'), 0, 'dropping the pipeline releases the WAL');
	$clone->stop;
	original_goes_on();
};

subtest 'the mode changes by a reload' => sub {
	set_mode($production, 'off');
	is_stopped($production, 'cloned', 'off', 'transactional_kafka.mode is off');
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	set_mode($production, 'send');
	is_sent('cloned', [ 1 .. $rows ]);
};

subtest 'a point-in-time restore that lacks transactions of Kafka' => sub {
	my $restored = PostgreSQL::Test::Cluster->new('restored');

	$production->backup('earlier');
	query($production, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	all_sent($production, 'cloned');
	$restored->init_from_backup($production, 'earlier');
	$restored->append_conf('postgresql.conf', q(restore_command = 'false'));
	$restored->append_conf('recovery.signal', '');
	$restored->start;
	is_stopped($restored, 'cloned', 'diverged', 'but this server left that timeline');
	$restored->stop;
};

subtest 'a clone on a server that is not among the hosts' => sub {
	fails_with($production, q(SELECT kafka.alter_pipeline('cloned', '{"hosts": ["elsewhere", "*:1"]}')),
		qr/could not run here: this server is "\Q$here\E"/i, 'the option must name the server that sets it');
	query($production, qq(SELECT kafka.alter_pipeline('cloned', '{"hosts": ["elsewhere", "$here"]}')));
	all_sent($production, 'cloned');

	my $clone = start_clone('other_host', '');
	is_stopped($clone, 'cloned', 'off', ':' . $clone->port . '", which is not in the option "hosts"');
	fails_with($clone, q(CALL kafka.resume('cloned')), qr/has stopped \(off\)/, 'resume() does not start it');
	$clone->stop;
	original_goes_on();
};

subtest 'a standby that is not among the hosts says so, and goes on when it is added' => sub {
	my $standby = PostgreSQL::Test::Cluster->new('standby');

	$production->backup('online');
	$standby->init_from_backup($production, 'online', has_streaming => 1);
	$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
	$standby->start;
	wait_until
	{
		query($production, 'INSERT INTO cloned VALUES (' . ++$rows . '); CHECKPOINT');
		state($standby, 'cloned') eq 'off'
	}
	'the standby to have its slot';
	like(query($standby, 'SELECT reason FROM kafka.pipelines'), qr/not in the option "hosts"/, 'before a failover');
	$production->stop;
	$standby->promote;
	is_stopped($standby, 'cloned', 'off', 'not in the option "hosts"');
	query($standby, 'INSERT INTO cloned VALUES (' . ++$rows . ')');
	query($standby, 'SELECT kafka.alter_pipeline(\'cloned\', ' . quote('{"hosts": "' . hostname() . '"}') . ')');
	is_sent('cloned', [ 1 .. $rows ]);
};

done_testing();
