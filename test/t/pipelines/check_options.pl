# kafka.check() advises of options that can have no effect, and takes the stored options of a pipeline that exists.
# Calls warn of their own options without effect, of patterns that match nothing, and of settings that Kafka refuses.
use strict;
use warnings;

use IO::Select ();
use IO::Socket::INET ();
use JSON::PP ();
use ManagedSource qw(try_sql);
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

# Returns the messages of a call that is rolled back.
sub said_by { return try_sql($node, "BEGIN; $_[0]; ROLLBACK"); }

sub said_by_creation
{
	my ($tables, $options) = @_;
	my $argument = $tables =~ /^\{/ ? "'$tables'" : "publication => '$tables'";

	return said_by("CALL kafka.create_pipeline('idle', 'kafka', $argument, options => '{$options}')");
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
	[ 'changed_header', 'REPLICA IDENTITY FULL', '{plain}', '"changed_header": "changed"', '{plain, whole}' ],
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
	[ 'confluent_decimal', 'not protobuf', '{plain}', '"confluent_decimal": true', undef,
		'"confluent_decimal": true, "format": "protobuf"' ],
	[ 'column_types', 'no schemas', '{plain}', '"column_types": true', undef, '"column_types": true, "schemas": true' ],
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
		'"tables": {"plain": {"auto_delete": "replaced"}}' ]);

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
	envelope => '"plain"', default_key => '"primary_key"');
add_cases('auto_repair is off', '{plain}', '"snapshot": "none", "auto_repair": "off"', undef,
	resend_history => 'true');
add_cases('create_topics', '{plain}', '"create_topics": false', undef,
	compact_topics => 'true', topic_partitions => 2, topic_replication_factor => 1, topic_config => '{"retention.ms": "1000"}');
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

	# A call may give topic_config for later topics. A format with a schema registry is refused on this server.
	next if $cause eq 'exists already';
	like(said_by_creation($tables, $options), qr/(?:WARNING|ERROR): .*option \Q$option\E: .*\Q$cause\E/,
		'... create_pipeline says so too');
	next if ($other_options // '') =~ /"format"/;
	unlike(said_by_creation($other_tables // $tables, $other_options // $options), qr/, option /,
		'... and is silent where it has an effect');
}
is(advice(@$_), '', "the defaults give no advice for $_->[0]")
  foreach [ '{plain}', '' ], [ 'inserts', '' ], [ '{outbox}', $outbox ];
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
			auto_repair => 'rows',
			skip_unchanged => JSON::PP::true,
			subject_strategy => 'record',
			transactional_id_prefix => 'idle_ids',
			progress_topic => 'idle_progress',
			tables => { plain => { topic => 'idle_plain', mask => { secret => 'omit' }, auto_delete => 'replaced' } }
		});
	query($node, 'SET client_min_messages = error; ALTER TABLE plain DROP COLUMN secret');
	is($rows->(q(state = 'missing')), '', 'it lacks nothing, though it has its ids and a mask of a dropped column');
	is($rows->(q(item ~ '^(table|topic) ')), <<'ROWS' =~ s/\n\z//r, 'its tables and topics');
table public.parent|warning|different rows of table public.parent can have the same key (id): it is unique only within public.child
table public.plain|ok|it is published
topic idle.public.parent|ok|it exists
topic idle_plain|ok|it exists
topic idle_progress|ok|it exists
ROWS
	is($rows->(q(item = 'table public.parted'), q(, '{parted}')), 'table public.parted|ok|it can be published',
		'a table that is to be added');
	is($rows->(q(item = 'table public.whole'), q(, '{whole}')), 'table public.whole|ok|it can be published',
		'... with FULL and a generated column');
	like($rows->(q(item = 'table public.whole'), q(, '{whole}', options => '{"generated_columns": false}')),
		$node->pg_version < 18 ? qr/\|ok\|it can be published\z/ : qr/\|warning\|.* refuses its UPDATEs/,
		'... which PostgreSQL 18 does not allow unless the column is published');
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

query($node, <<'SQL');
CREATE TYPE standing AS ENUM ('new', 'paid');
CREATE TABLE members (id int PRIMARY KEY, email text, phone text, "Standing" standing DEFAULT 'new');
CREATE SCHEMA audit CREATE TABLE log_2026 (id int PRIMARY KEY);
SQL
create_topic('slips.public.members', { partitions => 3 });    # a compacted topic would take no TRUNCATE
create_pipeline($node, 'slips', tables => ['members'], options => { topic_partitions => 3 });

sub alter_sql { return "SELECT kafka.alter_pipeline('slips', " . quote(JSON::PP->new->ascii->encode({@_})) . ')'; }
sub omitting { return (column_rules => [ { pattern => $_[0], mask => 'omit' } ]); }

sub meant { return $_[0] =~ /^HINT:  Perhaps you meant (".*")\.(?: If .*)?$/m ? JSON::PP->new->decode("[$1]")->[0] : $_[0]; }

subtest 'patterns that match nothing' => sub {
	my %typed = (
		phone => [ 'phone', 'members.phone', '*.phone', '%.phone', '^phone$', '.*\\\\.phone', '.*\.phnoe', 'phones',
			'public."members"."phone"', "public.members.phone\r\n", 'postgres.public.members.phone', '/phone/' ],
		'email phone' => [ 'public.members.email,public.members.phone', '.*[.]email|phone', '*.email, *.phone',
			'email; phone', '.*\.(email, phone)', '.*\.email | .*\.phone', '["email", "phone"]' ]);

	foreach my $columns (sort keys %typed)
	{
		foreach my $pattern (@{ $typed{$columns} })
		{
			my $call = alter_sql(omitting(meant(said_by(alter_sql(omitting($pattern))))));

			is(query($node, qq(BEGIN; $call; SELECT string_agg("column", ' ' ORDER BY "column")
				FROM kafka.pipeline_columns WHERE pipeline = 'slips' AND sent_as = 'omit'; ROLLBACK)) =~ s/^\n//r,
				$columns, 'the hint corrects ' . $pattern =~ s/\s+$//r);
		}
	}
	unlike(said_by(alter_sql(omitting('.*\.(email|phone)|.*[.|]PHONE|.*\|?[[:alpha:]|]{1,2}one'))),
		qr/matches|ERROR/, 'a bar in brackets or after a backslash ends no alternative');
	my $future = alter_sql(omitting('.*[.]email|.*[.]iban'));
	my $refusal = said_by($future);
	like($refusal, qr/ERROR: .* "\Q.*[.]iban\E" in the pattern .* of rule 1 matches no column.*\n.*\nHINT:  Correct it/,
		'an alternative that resembles no name');
	like(said_by(($refusal =~ /first run (SET .*)\.$/m)[0] . "; $future"), qr/\A(?!.*ERROR).*WARNING: .*iban/s,
		'... gets only a warning after the statement of the hint');
	is(meant(said_by(alter_sql(@$_[ 0, 1 ]))), $_->[2], "$_->[0]: $_->[1]")
	  foreach [ exclude => 'audit', 'audit[.].*' ], [ include => 'audit.log_*', 'audit[.]log_.*' ],
	  [ expect => 'public.member', 'public[.]members' ];
	like(said_by(alter_sql(topic_rules => [ { pattern => 'members', topic => 'slips_all' } ])),
		qr/WARNING: .*no rule changes the topic/, 'topic_rules');

	my $arguments = q('{members}', options => '{"column_rules": [{"pattern": "phone", "mask": "omit"}]}');
	my $row = query($node, "SELECT format(E'%s: %s\\nHINT:  %s', item, found, hint) "
		  . "FROM kafka.check('kafka', 'slips_new', $arguments) WHERE item = 'option column_rules'");
	like(said_by("CALL kafka.create_pipeline('slips_new', 'kafka', $arguments)") =~ s/^DETAIL: .*\n//mr,
		qr/ERROR:  pipeline "slips_new", \Q$row\E$/m, 'create_pipeline says what check() says');
	query($node, 'SET transactional_kafka.check_patterns = off; ' . alter_sql(omitting('iban'), exclude => 'future'));
	is(said_by(alter_sql(retained_checkpoints => 7)), '', 'a call is silent about the options that it does not give');
};

subtest 'a call warns of its own options that have no effect' => sub {
	query($node, "CREATE TABLE $_ (id int PRIMARY KEY)") foreach qw(filled vacant kept added);
	query($node, 'INSERT INTO filled VALUES (1)');
	create_topic('vain.public.kept');
	create_topic('vain_compact', { 'cleanup.policy' => 'compact' });
	create_pipeline($node, 'vain', tables => [qw(filled vacant kept)]);

	my $alter = q(SELECT kafka.alter_pipeline('vain', '{%s}'));
	my ($set, $add) = map { "SELECT kafka.${_}_table('vain', '%s', '{%s}')" } qw(set add);
	my $compacted = 'TRUNCATE is not sent to a compacted topic.*\nHINT:  Use DELETE instead of TRUNCATE for';
	my $own = '"tables": {"added": {"operations": ["insert", "update", "delete", "truncate"], "topic": "%s"}}';
	my $create = qq(CALL kafka.create_pipeline('vain_new', 'kafka', '{added}', options => '{$own}'));

	# A call, and what it says about an option
	foreach (
		[ sprintf($alter, $truncate), "operations: $compacted public.filled, public.vacant[.]" ],
		[ sprintf($alter, qq($truncate, "undeliverable": "dead_letter")) ],
		[ sprintf($alter, '"skip_unchanged": true'), 'skip_unchanged: .*REPLICA IDENTITY FULL' ],
		[ 'ALTER TABLE kept REPLICA IDENTITY FULL; ' . sprintf($alter, '"skip_unchanged": true') ],
		[ sprintf($alter, '"create_topics": false, "topic_partitions": 2') ],
		[ sprintf($set, 'filled', $truncate), "operations of table public.filled: $compacted public.filled[.]" ],
		[ sprintf($set, 'vacant', $truncate), "operations of table public.vacant: $compacted public.vacant[.]" ],
		[ sprintf($set, 'kept',   $truncate) ],
		[ sprintf($set, 'filled', qq($truncate, "topic": "vain_new")) ],
		[ sprintf($set, 'filled', '"children": true'), 'children of table public.filled: .*no table inherits' ],
		[ sprintf($add, 'added', qq($truncate, "topic": "vain_compact")), "operations of table .*: $compacted" ],
		[ sprintf($add, 'added', $truncate) ],
		[ sprintf($create, 'vain_compact'), "operations of table public.added: $compacted" ],
		[ sprintf($create, 'vain_new') ])
	{
		my ($call, $warning) = @$_;

		# A call is silent about a topic without records if the broker answers late.
		wait_until { said_by($call) =~ /WARNING: .*, option $warning/ } "the warning of $call" if $warning;
		is(scalar(() = said_by($call) =~ /WARNING: .*, option |ERROR/g), $warning ? 1 : 0, $call);
	}

	my ($hint) = said_by(sprintf $set, 'filled', $truncate) =~ /^HINT: .*(SELECT kafka.set_table.*)/m;
	query($node, sprintf $set, 'filled', $truncate);
	unlike(said_by(sprintf $set, 'filled', '"ignore_warnings": "all"'), qr/option/, 'a later call does not repeat that');
	query($node, $hint =~ s/<topic>/vain_moved/r);
	query($node, 'TRUNCATE filled');
	all_sent($node, 'vain');
	is(scalar(grep { value($_)->{op} eq 't' } grep { defined $_->{payload} } consume('vain_moved')), 1,
		'after the statement of the hint a TRUNCATE is sent');
	query($node, q(CALL kafka.drop_pipeline('vain', force => true)));
};

subtest 'settings that Kafka refuses' => sub {
	foreach my $case (
		[ transaction_timeout => '20d', qr/the broker's limit is/ ],
		[ topic_replication_factor => 9, qr/would not create them: .*replication factor/i ],
		[ topic_config => { 'retension.ms' => '1' }, qr/would not create them: .*retension/ ])
	{
		my $call = alter_sql(@$case[ 0, 1 ]);
		my $said;

		# A call is silent if the broker answers late.
		wait_until { $said = said_by($call) } 'a warning';
		like($said, qr/WARNING: .*$case->[2]/, $case->[0]);
		my ($hint) = $said =~ /^HINT: .*(SELECT .*)/m;
		my $check = q(SELECT found FROM kafka.check('kafka', 'slips'); ROLLBACK);
		wait_until { query($node, "BEGIN; $call; $check") =~ $case->[2] } 'the same row of check()';
		unlike(query($node, "BEGIN; $call; $hint $check"), $case->[2], '... whose hint works');
	}
	like(said_by("$_; " . alter_sql(topic_replication_factor => 9)), qr/\A.*NOTICE:  Kafka is not asked.*\n.*\n.*\z/,
		"no question after $_")
	  foreach 'LOCK plain', 'DROP TABLE whole';

	my $create = q(CALL kafka.create_pipeline('slips_new', '%s', '{%s}', options => '{"topic_replication_factor": 9}'));
	wait_until {
		said_by('CREATE TABLE fresh (id int PRIMARY KEY); ' . sprintf $create, 'kafka', 'fresh') =~ /would not create/
	} 'the warning of a migration that has locked only its new table';

	my $mute = IO::Socket::INET->new(Listen => 20, LocalAddr => '127.0.0.1') or die "no socket: $!";
	query($node, 'CREATE SERVER mute FOREIGN DATA WRAPPER transactional_kafka '
		  . qq[OPTIONS ("bootstrap.servers" '127.0.0.1:${\ $mute->sockport}')]);
	$create = sprintf $create, 'mute', 'whole';
	like(said_by("SET statement_timeout = '10s'; $create"), qr/Kafka is not asked/, 'nor with a short timeout');

	my ($holder, $caller) = map { $node->background_psql('postgres') } 1, 2;
	$holder->query_safe('BEGIN; LOCK whole');
	$caller->query_until(qr/begun/, "SET client_min_messages = error; BEGIN;\n\\echo begun\n$create;\n");
	wait_until { scalar IO::Select->new($mute)->can_read(0) } 'the question, which comes before the lock on the table';
	$holder->quit;
	is($caller->query_safe(q(SELECT count(*) FROM kafka.pipeline WHERE name = 'slips_new')), 1,
		'a call succeeds if the broker never answers');
	$caller->quit;
};

subtest 'TRUNCATE in a topic with several partitions' => sub {
	my $found = sub { query($node, "SELECT state, found FROM kafka.check('kafka', $_[0]) WHERE item = 'TRUNCATE'") };
	my $new = qq('slips_new', '{members}', options => '{$truncate, "topic_partitions": %d}');

	like($found->(sprintf $new, 2), qr/^ok\|.*only one partition.*: public.members$/, 'a new topic');
	is($found->(sprintf $new, 1), '', '... but not with one partition');
	query($node, alter_sql(operations => [qw(insert update delete truncate)], topic_partitions => 1));
	like($found->("'slips'"), qr/only one partition/, 'a topic that exists counts with its own partitions');
	query($node, alter_sql(operations => [qw(insert update delete)], auto_repair => 'all'));
	is($found->("'slips'"), '', 'the hint ends the advice');
	query($node, $_) foreach 'INSERT INTO members SELECT generate_series(1, 9)', 'TRUNCATE members';
	wait_until { 9 == grep { $_->{op} eq 'd' } map { value($_) // () } consume('slips.public.members') }
	'a delete for each key';
};

subtest 'an enum in the option where' => sub {
	plan skip_all => 'needs row filters' if $node->pg_version < 15;
	foreach my $condition (q("Standing" = 'paid'), q("Standing"::text IN ('paid')))
	{
		my $options = quote(JSON::PP->new->encode({ operations => 'insert', where => $condition }));
		my $call = "SELECT kafka.set_table('slips', 'members', $options)";
		my ($hint) = said_by($call) =~ /allows no enum.*\nHINT: .*(ALTER TABLE .*)/;

		unlike(said_by(($hint // 'no hint;') . $call), qr/ERROR/, "the hint lets $condition pass");
	}
};

$node->stop;
done_testing();
