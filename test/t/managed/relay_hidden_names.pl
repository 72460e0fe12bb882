# The names that a relay's pipeline has hidden stay hidden on the relay that adopts it.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

sub add_pipeline
{
	my ($relay, $name, $rules) = @_;

	return query($relay, qq(CALL kafka.create_pipeline('$name', 'kafka',
		options => '{"include": ".*", "envelope": "plain", "topic_partitions": 1, "column_rules": $rules}')));
}

sub begin_relay
{
	my ($name, $rules) = @_;
	my $relay = new_relay($name);

	create_relay($relay, 'hn', $source, q(options => '{"adopt": true}'));
	add_pipeline($relay, 'hn', $rules);
	return $relay;
}

sub list_clear
{
	my ($relay, $pipeline) = @_;

	return query($relay, qq(SELECT string_agg("table"::text, ' ') FROM kafka.pipeline_columns
		WHERE pipeline = '$pipeline' AND "column" = 'ssn' AND sent_as = 'clear'));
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
add_pipeline($old, $_, $rules) foreach qw(hn_dropped hn_forgotten);
catch_up($old);
copy_users('early');
catch_up($old);
query($old, q(CALL kafka.drop_pipeline('hn_dropped')));
is_deeply(last_row('early'), { id => 1 }, 'a copy at the source is hidden');
wait_until { query($source, q(SELECT bool_or(body -> 'note' @> '{"is": "table", "name": "public.early"}')
	AND NOT bool_or(body -> 'note' @> '{"is": "pipeline", "pipeline": "hn_dropped"}')
	AND NOT bool_or(body -> 'note' ? 'unfinished') FROM kafka_relay_hn.message WHERE NOT body ? 'until')) eq 't' }
'the notes';
lose_relay($old, $source);
copy_users('meanwhile');
query($source, q(INSERT INTO vendors VALUES (1, 'open')));

my $new = begin_relay('new', $rules);
query($new, q(SELECT kafka.forget_lost_pipeline('hn_forgotten')));
catch_up($new);
is_deeply([ map { last_row($_) } qw(meanwhile vendors) ], [ { id => 1 }, { id => 1, ssn => 'open' } ],
	'the successor hides a table that has come meanwhile, and a clear column stays so');
is(query($new, q(SELECT decided_by FROM kafka.pipeline_columns WHERE "table" = 'early'::regclass AND "column" = 'ssn')),
	'hidden_name', '... and the name still decides on the earlier copy');

# The lost relay had dropped one pipeline, and its successor has gone on without another.
add_pipeline($new, $_, $rules) foreach qw(hn_dropped hn_forgotten);
catch_up($new);
foreach my $pipeline (qw(hn_dropped hn_forgotten))
{
	is_deeply([ map { value($_) } consume_until("$pipeline.public.early", 2) ], [ ({ id => 1 }) x 2 ],
		"the names of $pipeline hold for a later pipeline of that name");
	is(list_clear($new, $pipeline), 'vendors', '... and only the column that was clear is so');
}

query($new, "CALL kafka.drop_pipeline('$_')") foreach qw(hn hn_dropped hn_forgotten);
query($source, 'ALTER TABLE early RENAME ssn TO tax_id');
catch_up($new);
add_pipeline($new, 'hn', $rules);
catch_up($new);
is_deeply([ map { value($_) } consume_until('hn.public.early', 2) ], [ ({ id => 1 }) x 2 ],
	'a column that is renamed while its pipeline is dropped stays hidden');

query($new, q(CALL kafka.drop_pipeline('hn')));
query($new, q(CALL kafka.drop_relay('hn')));
create_relay($new, 'hn', $source);
add_pipeline($new, 'hn', $rules);
is(list_clear($new, 'hn'), 'vendors', 'the names outlast drop_relay()');

done_testing();
