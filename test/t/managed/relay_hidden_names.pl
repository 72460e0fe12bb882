# The names that a relay's pipeline has hidden stay hidden on the relay that adopts it.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

sub begin_relay
{
	my ($name, $rules) = @_;
	my $relay = new_relay($name);

	create_relay($relay, 'hn', $source, q(options => '{"adopt": true}'));
	query($relay, qq(CALL kafka.create_pipeline('hn', 'kafka',
		options => '{"include": ".*", "envelope": "plain", "topic_partitions": 1, "column_rules": $rules}')));
	return $relay;
}

sub copy_users { return query($source, "CREATE TABLE $_[0] (LIKE users INCLUDING ALL); INSERT INTO $_[0] TABLE users"); }
sub last_row   { return value((consume_until("hn.public.$_[0]", 1))[-1]); }

my $rules = '[{"pattern": "public[.]users[.]ssn", "mask": "omit"}]';
query($source, <<'SQL');
CREATE TABLE users (id int PRIMARY KEY, ssn text);
CREATE TABLE vendors (LIKE users INCLUDING ALL);
INSERT INTO users VALUES (1, 'private');
SQL
my $old = begin_relay('old', $rules);
catch_up($old);
copy_users('early');
catch_up($old);
is_deeply(last_row('early'), { id => 1 }, 'a copy at the source is hidden');
wait_until { query($source, q(SELECT bool_or(body -> 'note' @> '{"is": "table", "name": "public.early"}')
	AND NOT bool_or(body -> 'note' ? 'unfinished') FROM kafka_relay_hn.message WHERE NOT body ? 'until')) eq 't' }
'the notes';
lose_relay($old, $source);
copy_users('meanwhile');
query($source, q(INSERT INTO vendors VALUES (1, 'open')));

my $new = begin_relay('new', $rules);
catch_up($new);
is_deeply([ map { last_row($_) } qw(meanwhile vendors) ], [ { id => 1 }, { id => 1, ssn => 'open' } ],
	'the successor hides a table that has come meanwhile, and a clear column stays so');
is(query($new, q(SELECT decided_by FROM kafka.pipeline_columns WHERE "table" = 'early'::regclass AND "column" = 'ssn')),
	'hidden_name', '... and the name still decides on the earlier copy');

done_testing();
