# A relay that adopts a lost one writes no hashes of another mask_key into the topics.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $key    = 'the first secret key of the masks';

sub begin_relay
{
	my ($name, $mask_key) = @_;
	my $relay = new_relay($name);

	query($relay, "CREATE USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (mask_key '$mask_key')");
	create_relay($relay, 'mk', $source, q(options => '{"store": false, "confirm": "kafka", "adopt": true}'));
	my $messages = try_sql($relay, q(CALL kafka.create_pipeline('mk', 'kafka', '{users}',
		options => '{"topic_partitions": 1, "column_rules": [{"pattern": ".*[.]email", "mask": "hash"}]}')));
	return ($relay, $messages);
}

query($source, q(CREATE TABLE users (id int PRIMARY KEY, email text); INSERT INTO users VALUES (1, 'a@example.org')));
my ($old) = begin_relay('old', $key);
catch_up($old);
wait_until { query($source, q(SELECT count(*) FROM kafka_relay_mk.message
	WHERE body -> 'note' ? 'unfinished' AND NOT body ? 'until')) == 0 } 'the notes on the snapshot';
lose_relay($old, $source);
query($source, q(INSERT INTO users VALUES (2, 'a@example.org')));

my ($new, $messages) = begin_relay('new', 'the second secret key of the masks');
like($messages, qr/sends nothing yet, because the lost pipeline had another mask_key/,
	'a successor with another key waits');
query($new, "ALTER USER MAPPING FOR PUBLIC SERVER kafka OPTIONS (SET mask_key '$key')");
catch_up($new);
my @hashes = map { value($_)->{after}{email} } consume('mk.public.users');
is_deeply(\@hashes, [ ($hashes[0]) x 2 ], 'with the former key it goes on, and a value keeps its hash');
is(query($new, 'SELECT kind FROM kafka.warnings'), '', 'the corrected key leaves no warning');

done_testing();
