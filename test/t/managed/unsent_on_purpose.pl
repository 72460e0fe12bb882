# The relay that adopts a lost one doesn't send the rows that were left out on purpose: those of a swap's old table, and
# those of a cancelled snapshot.
use strict;
use warnings;

use AutoRepair qw(becomes);
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

sub begin_relay
{
	my ($name, $include) = @_;
	my $relay = new_relay($name);

	create_relay($relay, 'up', $source);
	query($relay, qq(CALL kafka.create_pipeline('up', 'kafka', options => '{"include": "$include"}')));
	return $relay;
}

sub list_warnings
{
	return query($_[0], q(SELECT string_agg(concat("table"::regclass, ':', kind, ':', dismissed), ' ' ORDER BY kind)
		FROM kafka.warning WHERE kind IN ('renamed', 'rows_missing')));
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY); INSERT INTO $_ VALUES (1)") foreach qw(rates spared witness);
my $old = begin_relay('old', 'public.(rates|witness).*');
catch_up($old);
query($old, $_) foreach q(CALL kafka.pause('up')), q(SELECT kafka.alter_pipeline('up', '{"include": ".*"}')),
  q(SELECT kafka.cancel_snapshot('up', 'spared')), q(CALL kafka.resume('up'));
query($source, 'BEGIN; ALTER TABLE rates RENAME TO rates_past; CREATE TABLE rates (LIKE rates_past INCLUDING ALL); COMMIT');
catch_up($old);
my $warnings = 'rates_past:renamed:t spared:rows_missing:f';
is(list_warnings($old), $warnings, 'two topics lack rows on purpose');
wait_until { query($source, q(SELECT count(*) FILTER (WHERE body -> 'note' @? '$.repairs.*.chosen') = 2
	AND NOT bool_or(body -> 'note' ? 'unfinished') FROM kafka_relay_up.message WHERE NOT body ? 'until')) eq 't' }
'the notes';
lose_relay($old, $source);

my $new = begin_relay('new', '.*');
catch_up($new);
query($source, 'INSERT INTO rates_past VALUES (2); INSERT INTO spared VALUES (2); ALTER TABLE witness RENAME TO witness_2');
is(scalar(() = consume_until('up.public.witness_2', 1)), 1, 'the successor repairs a topic after a plain rename');
ok((wait_until { list_warnings($new) eq $warnings } 'the warnings'), 'it keeps the warnings of the lost relay');

query($source, 'ALTER TABLE rates_past ADD n int DEFAULT 1');
catch_up($new);
becomes($new, q(SELECT count(*) FROM kafka.warnings WHERE "table" = 'rates_past'::regclass), 0, 'an archive is migrated');
is_deeply({ map { ($_->{key} => 1) } consume("up.public.$_") }, { '{"id":2}' => 1 }, "$_ sends only its later row")
  foreach qw(rates_past spared);

done_testing();
