# kafka.check() advises of options that can have no effect, and takes the stored options of a pipeline that exists.
use strict;
use warnings;

use JSON::PP ();
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

create_server($node);
query($node, <<'SQL');
CREATE TABLE plain (id int PRIMARY KEY, note text, secret text);
CREATE TABLE whole (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2) STORED);
ALTER TABLE whole REPLICA IDENTITY FULL;
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (PRIMARY KEY (id)) INHERITS (parent);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF parted DEFAULT;
CREATE TABLE outbox (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, payload text);
CREATE PUBLICATION inserts FOR TABLE plain WITH (publish = 'insert');
CREATE ROLE stranger;
GRANT USAGE ON FOREIGN SERVER kafka TO stranger;
SQL
create_topic('idle_kept', { 'cleanup.policy' => 'delete' });

# Returns the rows about options as "item|state|found|hint". The tables are a list, or the name of a publication.
sub advice
{
	my ($tables, $options) = @_;
	my $argument = $tables =~ /^\{/ ? "'$tables'" : "publication => '$tables'";

	return query($node,
		"SELECT * FROM kafka.check('kafka', 'idle', $argument, options => '{$options}') WHERE item ~ '^option'");
}

my $inserts = '"operations": "insert"';
my $outbox = '"tables": {"outbox": {"route": "outbox"}}';
my $compact = '"topic_config": {"cleanup.policy": "compact"}';
my $rule = '"topic_rules": [{"pattern": ".*whole", "topic": "idle_all"}]';
my $truncate = '"operations": ["insert", "truncate"]';

# The option, its cause, and the tables and options with which it is idle; then those with which it has an effect
my @cases = (
	[ 'skip_unchanged', 'REPLICA IDENTITY FULL', '{plain}', '"skip_unchanged": true', '{plain, whole}' ],
	[ 'skip_unchanged', 'no updates', '{whole}', qq("skip_unchanged": true, $inserts), undef,
		'"skip_unchanged": true' ],
	[ 'toast', 'no updates', '{plain}', qq("toast": "fetch", $inserts), undef, '"toast": "fetch"' ],
	[ 'generated_columns', 'no table has', '{plain}', '"generated_columns": true', '{whole}' ],
	[ 'partitions', 'no table is', '{plain}', '"partitions": "leaf"', '{part}' ],
	[ 'rename', 'such a column', '{whole}', '"rename": {"note": "text"}', '{plain}' ],
	[ 'topic_rules', 'no rule changes', '{plain}', $rule, '{whole}' ],
	[ 'operations', 'publication lacks', 'inserts', $truncate, '{plain}' ],
	[ 'operations', 'envelope unwrapped', '{plain}', qq($truncate, "envelope": "unwrapped"), undef, $truncate ],
	[ 'operations', 'of its own', '{outbox}', "$inserts, $outbox", '{outbox, plain}' ],
	[ 'tombstones', 'no record of their own', '{plain}', '"tombstones": false, "envelope": "plain"', undef,
		'"tombstones": false' ],
	[ 'oversize', 'undeliverable', '{plain}', '"oversize": "fail", "undeliverable": "fail"', undef,
		'"oversize": "fail"' ],
	[ 'confluent_decimal', 'not protobuf', '{plain}', '"confluent_decimal": true', undef,
		'"confluent_decimal": true, "format": "protobuf"' ],
	[ 'schema_names', 'no schemas', '{plain}', '"schema_names": "avro"', undef,
		'"schema_names": "avro", "schemas": true' ],
	[ 'checkpoint_timeout', 'aborts', '{plain}', '"checkpoint_timeout": "1h"', undef, '"checkpoint_timeout": "1min"' ],
	[ 'topic_config', 'exists already', '{plain}', qq($compact, "tables": {"plain": {"topic": "idle_kept"}}), undef,
		$compact ],
	[ 'children of table public.plain', 'no table inherits', '{plain}', '"tables": {"plain": {"children": true}}',
		'{parent}', '"tables": {"parent": {"children": true}}' ],
	[ 'topic of table public.child', 'inherits from', '{parent, child}',
		'"tables": {"parent": {"children": true}, "child": {"topic": "idle_child"}}', undef,
		'"tables": {"child": {"topic": "idle_child"}}' ],
	[ 'auto_delete of table public.plain', 'auto_repair', '{plain}',
		'"auto_repair": "rows", "tables": {"plain": {"auto_delete": "replaced"}}', undef,
		'"auto_repair": "all", "tables": {"plain": {"auto_delete": "replaced"}}' ]);

# Adds a case for each option that is idle with the same other options.
sub add_cases
{
	my ($cause, $tables, $idle, $working, %values) = @_;

	foreach my $option (sort keys %values)
	{
		my $own = qq("$option": $values{$option});

		push @cases,
		  [ $option, $cause, $tables, join(', ', $own, $idle // ()), '{plain}', join ', ', $own, $working // () ];
	}
	return;
}

add_cases('no schema registry', '{plain}', undef, '"format": "avro"',
	subject_strategy => '"record"', register_schemas => 'false');
add_cases('no updates and deletes', '{plain}', $inserts, undef,
	resend_shared_keys => 'false', deletes => '"drop"', tombstones => 'false', set_replica_identity => 'true');
add_cases('outboxes', '{outbox}', $outbox, undef,
	resync_after_rewrite => 'true', envelope => '"plain"', default_key => '"primary_key"');
add_cases('create_topics', '{plain}', '"create_topics": false', undef,
	topic_partitions => 2, topic_replication_factor => 1, topic_config => '{"retention.ms": "1000"}');
push @cases,
  [ $_, 'pattern "whole" matches no table', '{plain}', qq("$_": ["whole"]), undef, qq("$_": ["public.whole"]) ]
  foreach qw(include exclude expect);
push @cases, [ 'mask of table public.plain', 'leaves these columns out', '{plain}',
	'"tables": {"plain": {"mask": {"secret": "omit"}, "columns": ["id"]}}', undef,
	'"tables": {"plain": {"mask": {"secret": "omit"}, "columns": ["id", "secret"]}}' ]
  if $node->pg_version >= 15;

foreach my $case (@cases)
{
	my ($option, $cause, $tables, $options, $other_tables, $other_options) = @$case;

	like(advice($tables, $options), qr/\Aoption \Q$option\E\|ok\|[^|]*\Q$cause\E[^|]*\|.+\z/, "$option: $cause");
	is(advice($other_tables // $tables, $other_options // $options), '', '... and no advice where it has an effect');
}
is(advice('{plain}', '"skip_unchanged": false'), '', 'an option that is switched off');
like(advice('{plain}', '"skip_unchanged": true, "tables": {"plain": {"columns": ["id"]}}'), qr/\|Leave the option out/,
	'REPLICA IDENTITY FULL is not proposed with a column list, which would make updates fail')
  if $node->pg_version >= 15;

subtest 'a pipeline that exists' => sub {
	my $rows = sub {
		my ($condition, $arguments, $role) = @_;

		return query($node, 'SET ROLE ' . ($role // 'NONE') . "; SELECT concat_ws('|', item, state, found) "
			  . "FROM kafka.check('kafka', 'idle'" . ($arguments // '') . ")"
			  . " WHERE $condition ORDER BY item COLLATE \"C\"");
	};

	create_pipeline($node, 'idle', tables => [qw(plain parent)],
		options => {
			skip_unchanged => JSON::PP::true,
			subject_strategy => 'record',
			transactional_id_prefix => 'idle_ids',
			progress_topic => 'idle_progress',
			tables => { plain => { topic => 'idle_plain', mask => { secret => 'omit' }, auto_delete => 'replaced' } }
		});
	query($node, 'SET client_min_messages = error; ALTER TABLE plain DROP COLUMN secret');
	is($rows->(q(state = 'missing')), '', 'it lacks nothing, though it has its ids and a mask of a dropped column');
	is($rows->(q(item ~ '^(table|topic) ')), <<'ROWS' =~ s/\n\z//r, 'its tables and topics');
table public.parent|warning|the rows of public.child, which inherits from table public.parent, are not sent with it
table public.plain|ok|it is published
topic idle.public.parent|ok|it exists
topic idle_plain|ok|it exists
topic idle_progress|ok|it exists
ROWS
	is($rows->(q(item = 'table public.parted'), q(, '{parted}')), 'table public.parted|ok|it can be published',
		'a table that is to be added');
	like($rows->(q(item = 'table public.whole'), q(, '{whole}')),
		$node->pg_version < 18 ? qr/\|ok\|it can be published\z/ : qr/\|warning\|.* refuses its UPDATEs/,
		'... with FULL and a generated column, which PostgreSQL 18 does not allow');
	is($rows->(q(item ~ '^option'), q(, options => '{"tombstones": true}')), '',
		'other options replace the stored ones');
	like($rows->(q(item ~ '^(option|table)'), '', 'stranger'),
		qr/\Aoptions\|ok\|the default options are checked[^|]*\z/,
		'another role learns nothing of them');

	my @hints = split /\n/, query($node, q(SELECT hint FROM kafka.check('kafka', 'idle') WHERE item ~ '^option '));

	is(scalar @hints, 3, 'three stored options are idle');
	query($node, 'SET client_min_messages = error; ' . s/^Do this for .*?: //r) foreach @hints;
	is($rows->(q(item ~ '^option ')), '', '... and none after the statements of the hints');
};

$node->stop;
done_testing();
