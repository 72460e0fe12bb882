# Logical replication carries no key of produce(), also where the extension's tables aren't hidden from decoding, as in
# PostgreSQL 19. The key reaches a standby, and messages from before a rotation are sent. produce/forgery.pl proves that
# signing_keys() computes the real keys.
use strict;
use warnings;

use PostgreSQL::Test::Utils qw(run_command);
use SigningKeys;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub has_no_key
{
	my ($text, $name, %parameters) = @_;
	my @secrets = map { unpack 'H*', $_ } map { @$_{qw(key secret)} } signing_keys($node, %parameters);

	die 'no keys' unless @secrets;
	return is(scalar(grep { index($text, $_) >= 0 } @secrets), 0, $name);
}

subtest 'a new installation' => sub {
	my @source = (database => 'source');

	query($node, "CREATE DATABASE $_") foreach qw(source mirror);
	query($node, q(SELECT pg_create_logical_replication_slot('decoded', 'test_decoding')), @source);
	query($node, <<'SQL', @source);
CREATE EXTENSION transactional_kafka;
BEGIN;
UPDATE pg_class SET relrewrite = 0 WHERE relnamespace = 'kafka'::regnamespace;
SELECT kafka.rotate_key();
COMMIT;
REFRESH MATERIALIZED VIEW kafka.key_secret;
REFRESH MATERIALIZED VIEW CONCURRENTLY kafka.key_secret;
VACUUM FULL kafka.key_secret;
CREATE PUBLICATION seeds FOR TABLE kafka.produce_key;
SELECT pg_create_logical_replication_slot('seeds', 'pgoutput');
SQL
	is(join(',', map { $_->{id} } signing_keys($node, @source)), '1,2', 'all stored keys are seeds');
	my $decoded = query($node, q(SELECT data FROM pg_logical_slot_get_changes('decoded', NULL, NULL)), @source);
	like($decoded, qr/table kafka\.produce_key: INSERT/, 'a plugin decodes a seed');
	has_no_key($decoded, '... but neither a key nor the secret', @source);

	query($node, <<'SQL' . 'CREATE SUBSCRIPTION seeds CONNECTION ' . quote($node->connstr('source')) . ' PUBLICATION seeds WITH (create_slot = false)', database => 'mirror');
CREATE SCHEMA kafka;
CREATE TABLE kafka.produce_key (key_id int, key bytea, created_at timestamptz);
SQL
	is(query($node, 'SELECT count(*) FROM pg_subscription_rel', database => 'mirror'), 0,
		'a subscriber does not copy the seeds');
	has_no_key(query($node, 'COPY kafka.produce_key TO STDOUT', @source), "nor does another program's copy have keys",
		@source);
	query($node, 'DROP SUBSCRIPTION seeds', database => 'mirror');
	fails_with($node, 'ALTER PUBLICATION seeds ADD TABLE kafka.key_secret', qr/cannot add relation|is not a table/,
		'the secret cannot be published', 'source');

	my ($dump) = run_command([ 'pg_dump', '-d', $node->connstr('source') ]);
	like($dump, qr/CREATE EXTENSION/, 'pg_dump works');
	unlike($dump, qr/key_secret/, '... and leaves the secret out');
	query($node, q(SELECT pg_drop_replication_slot('decoded')), @source);
};

subtest 'a new key, and a failover' => sub {
	my $produce = sub { query($_[0], "SELECT kafka.produce('key_secret_produced', '$_[1]')") };

	query($node, 'CREATE EXTENSION transactional_kafka');
	create_server($node);
	create_pipeline($node, 'key_secret');
	my $standby = new_standby($node, 'standby', 'key_secret');
	query($node, q(CALL kafka.pause('key_secret')));
	$produce->($node, 'old');
	is(query($node, 'SELECT kafka.rotate_key()'), 2, 'the key can be rotated during a pause');
	query($node, q(CALL kafka.resume('key_secret')));
	wait_until { query($node, 'SELECT key_id, length(key) FROM kafka.produce_key') eq '2|33' } 'the end of the old key';

	query($node, q(CALL kafka.pause('key_secret')));
	$produce->($node, 'new');
	query($node, "REFRESH MATERIALIZED VIEW $_ kafka.key_secret") foreach '', 'CONCURRENTLY';
	is(scalar $node->psql('postgres', <<'SQL'), 0, 'an ordinary role can refresh all materialized views');
CREATE ROLE refresher;
SET ROLE refresher;
SELECT format('REFRESH MATERIALIZED VIEW %s %I.%I', how, schemaname, matviewname)
FROM pg_matviews, unnest('{"", CONCURRENTLY}'::text[]) how \gexec
SQL
	fails_with($node, 'SET ROLE refresher; TABLE kafka.key_secret', qr/permission denied/, '... but not read the secret');
	fails_with($node, 'REFRESH MATERIALIZED VIEW kafka.key_secret WITH NO DATA', qr/cannot be emptied/, 'the secret stays');
	$node->wait_for_catchup($standby);
	$node->stop;
	$standby->promote;
	query($standby, q(CALL kafka.resume('key_secret')));
	$produce->($standby, 'promoted');
	all_sent($standby, 'key_secret');
	is_deeply([ map { $_->{payload} } consume('key_secret_produced') ], [qw(old new promoted)], 'all messages verify');
};

done_testing();
