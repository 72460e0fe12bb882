# The envelope "unwrapped", renamed fields and the formats of keys: their records, and kafka.verify() and
# kafka.repair() on them. test/unit/test_layout.c has the bytes of more combinations.
use strict;
use warnings;

use RecordBytes qw(read_bytes);
use Records;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(plant repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off', toast => 'placeholder');

my $registry = SchemaRegistry->new;
my $node = new_node('main');
create_server($node, options => { 'schema.registry.url' => $registry->url });

my %like_debezium = (scalars => 'debezium', conventions => 'debezium');
my %variants = (
	lay_rewrite => {
		%like_debezium, envelope => 'unwrapped', deletes => 'rewrite', tombstones => \0,
		add_fields => [ 'op', 'source.table:t' ], add_headers => ['db'], key_format => 'string',
		rename => { note => 'Note' } },
	lay_null => { envelope => 'unwrapped', deletes => 'null', schemas => \1, bare_key => \1 },
	lay_avro => {
		%like_debezium, envelope => 'unwrapped', deletes => 'rewrite', format => 'avro', key_format => 'string',
		bare_key => \1, add_fields => ['lsn'], rename => { id => 'order id' } },
	lay_drop => { envelope => 'unwrapped', deletes => 'drop', operations => [qw(insert update delete truncate)] },
	lay_event => { %like_debezium, transaction_metadata => \1, context_headers => \1, key_schemas => \1 });
my @names = sort keys %variants;

sub topic { return "$_[0].public.items"; }

sub with_headers
{
	my ($record) = @_;
	return join ' ', shown($record), @{ $record->{header_list} || [] };
}

query($node, <<'SQL');
CREATE TABLE items (id int PRIMARY KEY, n int NOT NULL, note text);
ALTER TABLE items ALTER note SET STORAGE EXTERNAL;
INSERT INTO items VALUES (1, 1, 'a'), (2, 2, 'b')
SQL
create_pipeline($node, $_, tables => ['items'], options => { %{ $variants{$_} }, topic_partitions => 1 }) foreach @names;
query($node, <<'SQL');
INSERT INTO items VALUES (3, 3, repeat('x', 5000));
UPDATE items SET n = 4 WHERE id = 3;
UPDATE items SET id = 5 WHERE id = 2;
DELETE FROM items WHERE id = 1;
SQL
settle($node, $_) foreach @names;

my $long = 'x' x 5000;
records_are(topic('lay_rewrite'), \&with_headers, [
		'Struct{id=1} {"id":1,"n":1,"Note":"a","__deleted":"false","__op":"r","t":"items"} __db postgres',
		'Struct{id=2} {"id":2,"n":2,"Note":"b","__deleted":"false","__op":"r","t":"items"} __db postgres',
		qq(Struct{id=3} {"id":3,"n":3,"Note":"$long","__deleted":"false","__op":"c","t":"items"} __db postgres),
		'Struct{id=3} {"id":3,"n":4,"Note":"__debezium_unavailable_value","__deleted":"false","__op":"u",'
		  . '"t":"items"} __db postgres',
		'Struct{id=2} {"id":2,"n":0,"Note":null,"__deleted":"true","__op":"d","t":"items"}'
		  . ' __debezium.newkey {"id":5} __db postgres',
		'Struct{id=5} {"id":5,"n":2,"Note":"b","__deleted":"false","__op":"c","t":"items"}'
		  . ' __debezium.oldkey {"id":2} __db postgres',
		'Struct{id=1} {"id":1,"n":0,"Note":null,"__deleted":"true","__op":"d","t":"items"} __db postgres'
	],
	'rows are unwrapped, with further and renamed fields, under string keys');
is(join(' ', map { $_->{key} } read_bytes(topic('lay_avro'))), '1 2 3 3 2 2 5 1 1', 'Avro values have bare keys');
is(join(' ', map { $_->{key} } consume(topic('lay_drop'))), join(' ', map { qq({"id":$_}) } 1, 2, 3, 3, 5),
	'deletes can be dropped');

# Debezium's conventions
my @events = grep { defined $_->{payload} } consume(topic('lay_event'));
my $deleted = value($events[-1]);
my ($begin, $end) = map { value($_)->{id} } (consume('lay_event.transaction'))[ -2, -1 ];
is(value($events[0])->{source}{snapshot}, 'true', 'a snapshot is named as in Debezium');
is_deeply($deleted->{before}, { id => 1, n => 0, note => undef }, '"before" has all columns');
is($deleted->{transaction}{id}, "$deleted->{source}{txId}:$deleted->{source}{lsn}",
	'the id has the position of the change');
is($begin, $deleted->{transaction}{id}, '… and so has BEGIN');
cmp_ok((split /:/, $end)[1], '>', $deleted->{source}{lsn}, '… and END that of the commit');
like($events[-1]{key}, qr/^\{"schema":.*,"payload":\{"id":1\}\}$/, 'keys can have schemas that values lack');
like($events[-1]{headers}{'__debezium.context.runId'}, qr/^[0-9a-f-]{36}$/, 'the context is in headers');

# The record of a deleted row comes again, and another row loses its record.
foreach my $name (grep { $_ ne 'lay_drop' } @names)
{
	my @records = read_bytes(topic($name));

	plant(topic($name), $records[0], { key => $records[2]{key} });
	is(repair($node, $name, 'items', delete_stale => 1), 'equal: 2 matching, 1 repaired, 1 deleted',
		"$name: the other records are read, and these two are mended");
}
is(repair($node, 'lay_drop', 'items', delete_stale => 1), 'different: 2 matching, 2 stale',
	'no keys are deleted where deletes are dropped');
is((sort map { shown($_) } (consume(topic('lay_rewrite')))[ -2, -1 ])[0],
	'Struct{id=1} {"id":1,"n":0,"Note":null,"__deleted":"true","__op":"d","t":"items"}',
	'a repair deletes as a DELETE does');

# Warnings, and what is refused
query($node, "CALL kafka.drop_pipeline('$_', force => true)") foreach qw(lay_avro lay_event);
query($node, q(SELECT kafka.alter_pipeline('lay_null', '{"bare_key": null}')));
is(query($node, q(SELECT kind FROM kafka.warnings WHERE pipeline = 'lay_null')), 'redefined', 'new keys have a warning');
query($node, 'TRUNCATE items');
settle($node, 'lay_drop');
like(query($node, q(SELECT reason FROM kafka.warnings WHERE pipeline = 'lay_drop')),
	qr/TRUNCATE .* the envelope has no record/, 'so has a TRUNCATE, which has no record');

foreach my $refused (
	[ '{"envelope": "plain"}', qr/"deletes" .* needs the envelope "unwrapped"/ ],
	[ '{"add_fields": ["after"]}', qr/invalid value for option "add_fields"/ ],
	[ '{"rename": {"a": ""}}', qr/invalid value for option "rename"/ ],
	[ '{"conventions": "debezium"}', qr/needs the scalars "debezium"/ ],
	[ '{"format": "avro", "deletes": "null"}', qr/needs the format "json"/ ],
	[ '{"format": "avro", "bare_key": true}', qr/needs the key_format "json" or "string"/ ],
	[ '{"key_format": "string", "key_schemas": true}', qr/needs the key_format "json"/ ])
{
	my (undef, undef, $error) = $node->psql('postgres', "SELECT kafka.alter_pipeline('lay_drop', '$refused->[0]')");
	like($error, $refused->[1], "$refused->[0] is refused");
}

like(($node->psql('postgres', q(SELECT kafka.set_table('lay_rewrite', 'items', '{"rename": {"n": "t", "m": "x"}}'))))[2],
	qr/WARNING: .* names the field "m"/, 'a name that renames nothing has a warning');
query($node, q(INSERT INTO items VALUES (6, 6, 'f')));
wait_for_state($node, 'lay_rewrite', 'failed');
like(pipeline_field($node, 'lay_rewrite', 'reason'), qr/two fields named t/, 'fields never share a name');
query($node, q(SELECT kafka.set_table('lay_rewrite', 'items', '{"rename": {"n": "count"}}')));
query($node, q(CALL kafka.resume('lay_rewrite')));
settle($node, 'lay_rewrite');
is(shown((consume(topic('lay_rewrite')))[-1]),
	'Struct{id=6} {"id":6,"count":6,"note":"f","__deleted":"false","__op":"c","t":"items"}',
	'the names of a table replace those of the pipeline, and nothing is lost');

done_testing();
