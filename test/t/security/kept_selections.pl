# What the options columns and where hide is not sent silently when a table leaves and returns, or is sent as its root.
use strict;
use warnings;

use Hints qw(follow_hint follow_warning_hint);
use Test::More;
use TransactionalKafka;

my $node = new_node('main', 'client_min_messages = warning');
plan skip_all => 'column lists and row filters need PostgreSQL 15' if $node->pg_version < 15;

# The tables share their names of columns. With this rule only a table's own options hide one.
use_options(column_rules => [ { pattern => '.*', mask => 'none' } ]);

my $no_pin = '{"columns": {"except": ["pin"]}}';
my $rows   = q(VALUES (1, 'a', 'secret'), (2, 'b', 'secret'));

sub messages_of
{
	my ($sql) = @_;

	$node->psql('postgres', $sql, stderr => \my $messages);
	return $messages;
}

sub hint_of { return messages_of(@_) =~ /^HINT:  (.*)/m ? $1 : ''; }

# Returns the values in the table's topic, without repetitions. After a swap the repair may have added deletes.
sub values_of
{
	my ($table, $pipeline, @in) = @_;

	$pipeline //= 'selecting';
	settle($node, $pipeline, @in);
	my @rows = map { (value($_) // {})->{after} // () } consume_until("$pipeline.public.$table", 1);
	my %seen = map { $_ => 1 } map { values %$_ } @rows;
	return join ' ', sort keys %seen;
}

sub create_table
{
	my ($name, $options) = @_;

	return query($node, <<"SQL");
CREATE TABLE $name (LIKE shape INCLUDING ALL);
SELECT kafka.set_table('selecting', '$name', '$options');
INSERT INTO $name $rows;
SQL
}

sub create_partitioned
{
	my ($name) = @_;

	return query($node, <<"SQL");
CREATE TABLE $name (LIKE shape INCLUDING ALL) PARTITION BY RANGE (id);
CREATE TABLE ${name}_part PARTITION OF $name DEFAULT;
SQL
}

create_server($node);
query($node, <<'SQL');
CREATE TABLE shape (id int PRIMARY KEY, name text, pin text);
CREATE TABLE in_ticks (id serial PRIMARY KEY);
SQL
create_pipeline($node, 'selecting', options => { include => 'public[.]in_.*' });

subtest 'a table returns under another name' => sub {
	my %options = (
		columns => $no_pin,
		renamed => $no_pin,
		rows    => q({"where": "name < ''b''", "operations": ["insert"], "mask": {"pin": "omit"}}),
		open    => '{}');

	create_table("in_$_", $options{$_}) foreach sort keys %options;
	query($node, "ALTER TABLE in_$_ RENAME TO out_$_") foreach sort keys %options;
	query($node, "ALTER TABLE out_$_ RENAME pin TO code") foreach qw(renamed rows);
	wait_until {
		query($node, 'INSERT INTO in_ticks DEFAULT VALUES');
		settle($node, 'selecting');
		with_new_worker { start_anew($node, 'selecting') } $node, 'selecting';
		query($node, q(SELECT count(*) FROM kafka.pipeline_table WHERE "table" = 'out_open'::regclass)) eq '0';
	} 'the pipeline to forget the table that hides nothing';
	query($node, "ALTER TABLE out_$_ RENAME TO in_${_}_again") foreach sort keys %options;

	is(values_of('in_open_again'), '1 2 a b secret', 'a table that hid nothing joins');
	is(values_of('in_columns_again'), '1 2 a b', 'the others hide the same columns');
	is(values_of('in_renamed_again'), '1 2 a b', '... also if these were renamed');
	is(values_of('in_rows_again'), '1 a', '... and the same rows');
};

subtest 'a table returns by other patterns' => sub {
	create_table("in_${_}_paused", $no_pin) foreach qw(a b);
	query($node, q(SELECT kafka.alter_pipeline('selecting', '{"include": "public[.]in_.*(?<!_paused)"}')));
	follow_hint($node, hint_of(q(SELECT kafka.set_table('selecting', 'in_a_paused', '{"topic": "selecting.public.a"}'))),
		[qr/add_table/]);
	is(values_of('a'), '1 2 a b', 'the hint of set_table has the kept options and the new one');
	query($node, <<'SQL');
SELECT kafka.alter_pipeline('selecting', '{"include": "public[.]in_.*"}');
INSERT INTO in_b_paused VALUES (3, 'c', 'secret');
SQL
	is(values_of('in_b_paused'), '1 2 3 a b c', 'the patterns add a table with its kept options');
};

foreach my $follow (qw(table name))
{
	subtest "a table takes a vacated name, with follow $follow" => sub {
		my ($own, $other) = map { "in_${follow}_$_" } qw(own other);

		query($node, qq(SELECT kafka.alter_pipeline('selecting', '{"follow": "$follow"}')));
		create_table($_, $no_pin) foreach $own, 'in_moving_' . $follow;
		query($node, <<"SQL");
ALTER TABLE $own RENAME pin TO code;
ALTER TABLE $own RENAME TO away;
ALTER TABLE away RENAME code TO legacy;
ALTER TABLE away ADD code text;
ALTER TABLE away RENAME TO $own;
CREATE TABLE $other (LIKE shape INCLUDING ALL);
ALTER TABLE in_moving_$follow RENAME TO away;
DROP TABLE $other;
ALTER TABLE away RENAME TO $other;
SQL
		if ($follow eq 'table')
		{
			like(query($node, "SELECT state, found FROM kafka.check('kafka', 'selecting') WHERE item ~ 'table .*$own'"),
				qr/^warning\|.* is not sent/, 'check() tells that the table waits');
			follow_warning_hint($node, $own, 'not_sent', [qr/add_table/]);
		}
		query($node, "INSERT INTO $own VALUES (3, 'c', 'secret', 'secret')");
		is(values_of($own), '1 2 3 a b c', 'with its own name it hides a column that was renamed twice');
		is(values_of($other), '1 2 a b', 'with the name of a table that hid nothing it keeps its own options');
	};
}

subtest 'a swap is taken back' => sub {
	create_table('in_swapped', '{"columns": {"except": ["pin"]}, "where": "id < 3"}');
	query($node, <<'SQL');
CREATE TABLE newer (LIKE shape INCLUDING ALL);
ALTER TABLE in_swapped RENAME TO older;
ALTER TABLE newer RENAME TO in_swapped;
SELECT kafka.set_table('selecting', 'in_swapped', '{"where": null}');
ALTER TABLE older RENAME pin TO legacy;
ALTER TABLE older ADD pin text;
ALTER TABLE in_swapped RENAME TO newer;
SQL
	follow_hint($node, messages_of('ALTER TABLE older RENAME TO in_swapped') =~ /own option "where".\nHINT:  (.*)/,
		[qr/set_table/]);
	query($node, q(INSERT INTO in_swapped VALUES (3, 'c', 'secret', 'secret')));
	is(values_of('in_swapped'), '1 2 3 a b c', 'a WARNING tells of the old filter, and both lists of columns hold');
};

subtest 'a table waits with its own options and those of a predecessor' => sub {
	query($node, q(SELECT kafka.alter_pipeline('selecting', '{"follow": "table"}')));
	create_table('in_former', '{"columns": {"except": ["pin"]}, "where": "id <> 2"}');
	create_table('in_latter', '{"columns": {"except": ["name"]}, "where": "id > 0"}');
	query($node, <<'SQL');
ALTER TABLE in_latter RENAME TO away;
ALTER TABLE in_former RENAME TO out_former;
ALTER TABLE away RENAME TO in_former;
INSERT INTO in_former VALUES (3, 'c', 'secret');
SQL
	follow_warning_hint($node, 'in_former', 'not_sent', [qr/add_table/]);
	is(values_of('in_former'), '1 3 a', 'the hint reveals nothing that the predecessor hid');
	query($node, q(SELECT kafka.alter_pipeline('selecting', '{"follow": "name"}')));
};

subtest 'the option where follows a renamed column' => sub {
	my $read = q(SELECT options ->> 'where' FROM kafka.pipeline_table WHERE "table" = 'in_filtered'::regclass);
	my $set = q(SELECT kafka.set_table('selecting', 'in_filtered', jsonb_build_object('where', $c$%s$c$)));
	my $exchange = 'ALTER TABLE %1$s RENAME name TO x; ALTER TABLE %1$s RENAME pin TO name; '
	  . 'ALTER TABLE %1$s RENAME x TO pin';

	create_table('in_filtered', q({"where": "name <> ''b''", "operations": ["insert"]}));
	foreach my $case (
		[ q(name(NAME) <> 'name'::name /* name */), 'x', q(name(x) <> 'name'::name /* name */) ],
		[ q(public.in_filtered . name > pin OR"name"IS NULL), 'x', q(public.in_filtered . x > pin OR"x"IS NULL) ],
		[ q(position(name IN name) > 0), '"a ""B"""', q(position("a ""B""" IN "a ""B""") > 0) ],
		[ q(U&"n\0061me" > ''), '"order"', q("order" > '') ],
		[ q(pin > ''), 'x', q(pin > '') ])
	{
		my ($before, $name, $after) = @$case;
		my $sql = sprintf("BEGIN; $set; ALTER TABLE in_filtered RENAME name TO $name; $read", $before);

		is(query($node, $sql) =~ s/^\n//r, $after, $before);
	}
	query($node, sprintf(<<"SQL", 'in_filtered'));
$exchange;
CREATE TABLE unfiltered (LIKE in_filtered INCLUDING ALL);
INSERT INTO unfiltered VALUES (3, 'b', 'secret'), (4, 'd', 'secret');
ALTER TABLE in_filtered RENAME TO away;
ALTER TABLE unfiltered RENAME TO in_filtered;
SQL
	is(values_of('in_filtered'), '1 4 a d secret', 'a successor is filtered by the same column');
	query($node, sprintf("$exchange; ALTER TABLE away RENAME TO in_filtered_again", 'away'));
	is(values_of('in_filtered_again'), '1 a secret', 'so is a table that was outside of the pipeline at the RENAME');
};

foreach my $first (qw(call rename))
{
	subtest "RENAME COLUMN meets set_table, and the $first comes first" => sub {
		my $session    = $node->background_psql('postgres');
		my @statements = (
			qq(SELECT kafka.set_table('selecting', 'in_$first', '{"topic": "selecting.$first"}')),
			"ALTER TABLE in_$first RENAME pin TO code");
		my $waiting = q(FROM pg_stat_activity WHERE backend_type = 'client backend' AND wait_event_type = 'Lock');

		@statements = reverse @statements if $first eq 'rename';
		create_table("in_$first", $no_pin);
		$session->query("BEGIN; $statements[0]");
		my $later = background_sql($node, $statements[1]);
		wait_until { query($node, "SELECT count(*) $waiting") } 'the later statement to wait';
		$session->query('COMMIT');
		$session->quit;
		$later->{run}->finish;
		is(query($node, qq(SELECT options FROM kafka.pipeline_table WHERE "table" = 'in_$first'::regclass)),
			qq({"topic": "selecting.$first", "columns": {"except": ["pin", "code"]}}), 'both changes are stored');
	};
}

subtest 'a table gets its name back, and was sent meanwhile' => sub {
	create_table('in_back', '{"columns": ["id", "name"], "where": "id > 0"}');
	settle($node, 'selecting');
	query($node, <<'SQL');
ALTER TABLE in_back RENAME TO in_forth;
SELECT kafka.set_table('selecting', 'in_forth', '{"columns": ["id"], "where": "id < 4"}');
ALTER TABLE in_forth RENAME TO in_back;
INSERT INTO in_back VALUES (3, 'c', 'secret'), (4, 'd', 'secret');
SQL
	is(values_of('in_back'), '1 2 3 a b', 'it keeps its present options');
	query($node, <<'SQL');
SELECT kafka.set_table('selecting', 'in_back', '{"operations": ["insert"]}');
ALTER TABLE in_back RENAME TO in_further;
SELECT kafka.set_table('selecting', 'in_further', '{"where": null, "operations": null, "key": ["id"]}');
ALTER TABLE in_further RENAME TO in_back;
SQL
	is(query($node, q(SELECT options FROM kafka.pipeline_table WHERE "table" = 'in_back'::regclass)),
		'{"key": ["id"], "columns": ["id"]}', '... also if options were added or reset');
};

subtest 'a swap is taken back after the columns of its filter were renamed' => sub {
	create_table('in_undone',
		q({"columns": {"except": ["pin"]}, "where": "id > 0 AND name <> ''b'' AND id < 4", "operations": ["insert"]}));
	query($node, <<'SQL');
CREATE TABLE attempt (LIKE shape INCLUDING ALL);
ALTER TABLE in_undone RENAME TO original;
ALTER TABLE attempt RENAME TO in_undone;
ALTER TABLE in_undone RENAME id TO number;
ALTER TABLE in_undone RENAME name TO title;
DROP TABLE in_undone;
ALTER TABLE original RENAME TO in_undone;
INSERT INTO in_undone VALUES (3, 'c', 'secret'), (4, 'd', 'secret');
SQL
	is(values_of('in_undone'), '1 3 a c', 'the old table is sent with the same filter');
};

subtest 'hidden columns were renamed before a swap' => sub {
	my $swap = 'CREATE TABLE copy (LIKE named INCLUDING ALL); %s; DROP TABLE named; ALTER TABLE copy RENAME TO named';

	query($node, 'CREATE TABLE named (LIKE shape INCLUDING ALL)');
	create_pipeline($node, 'selecting_named', tables => ['named'], options => { follow => 'table' });
	query($node, <<'SQL');
SELECT kafka.set_table('selecting_named', 'named', '{"columns": {"except": ["pin"]}, "mask": {"name": "omit"}}');
ALTER TABLE named RENAME pin TO code;
ALTER TABLE named RENAME name TO title;
SQL
	query($node, sprintf($swap, "INSERT INTO copy $rows"));
	follow_warning_hint($node, 'named', 'not_sent', [qr/add_table/]);
	is(values_of('named', 'selecting_named'), '1 2', 'the hint works, and hides them');
	like(messages_of(sprintf($swap, 'ALTER TABLE copy RENAME code TO pin2')), qr/add_table.*"except": \["code"\]/,
		'a hint keeps a hidden name that only the successor lacks');
	like(messages_of(<<'SQL'), qr/add_table.*\{"mask": \{.*"title": "omit"\}\}/, '... and has masks that came later');
SELECT kafka.add_table('selecting_named', 'named');
ALTER TABLE named RENAME TO renamed;
SELECT kafka.set_table('selecting_named', 'renamed', '{"mask": {"title": "omit"}}');
CREATE TABLE named (LIKE renamed INCLUDING ALL);
SQL
};

subtest 'an inherited filter does not fit' => sub {
	create_table('in_unfit', '{"where": "id > 0", "mask": {"pin": "omit"}}');
	like(messages_of(<<'SQL'), qr/options \{"mask": \{"pin": "omit"\}, "where": "id > 0"\}\nHINT: .*add_table/,
CREATE TABLE unfit (ids int PRIMARY KEY, pin text);
DROP TABLE in_unfit;
ALTER TABLE unfit RENAME TO in_unfit;
SQL
		'the warning shows all options, and how to add the table');
	query($node, <<'SQL');
ALTER TABLE in_unfit RENAME ids TO id;
ALTER TABLE in_unfit ADD name text;
INSERT INTO in_unfit VALUES (3, 'secret', 'c'), (0, 'secret', 'd');
SQL
	is(values_of('in_unfit'), '1 2 3 a b c', 'the table joins with these options once they fit');
};

subtest 'the kept options no longer fit' => sub {
	my %change = (
		dropped => 'DROP name',
		reused  => 'DROP name; ALTER TABLE away RENAME pin TO name',
		full    => 'REPLICA IDENTITY FULL',
		keyless => 'DROP CONSTRAINT in_keyless_pkey');

	query($node, q(SELECT kafka.alter_pipeline('selecting', '{"set_replica_identity": true}')));
	foreach my $name (sort keys %change)
	{
		create_table("in_$name", '{"columns": ["id", "name"], "where": "id = 1"}');
		query($node, <<"SQL");
ALTER TABLE in_$name RENAME TO away;
ALTER TABLE away $change{$name};
ALTER TABLE away RENAME TO in_${name}_again;
UPDATE in_${name}_again SET id = id;
SQL
	}
	is(values_of('in_dropped_again'), '1', 'a listed column was dropped');
	is(values_of('in_reused_again'), '1', 'a hidden column has got its name');
	like(query($node, q(SELECT reason FROM kafka.warnings WHERE "table" = 'in_full_again'::regclass)),
		qr/is not sent: .* kept the options .*id = 1/, 'a refusal shows the kept options');
	like(query($node, q(SELECT found FROM kafka.check('kafka', 'selecting') WHERE item ~ 'table .*in_full_again')),
		qr/is not sent/, '... and check() reports it');
	follow_warning_hint($node, 'in_keyless_again', 'not_sent', [ [ qr/PRIMARY KEY/, \'id' ] ]);
	is(values_of('in_keyless_again'), '1 a', 'a table without a key gets no FULL, and joins by the hint');
};

subtest 'a partition is detached before the pipeline has patterns' => sub {
	create_partitioned('early');
	create_pipeline($node, 'selecting_later', tables => ['early']);
	query($node, <<"SQL");
SELECT kafka.set_table('selecting_later', 'early', '{"where": "name < ''b''", "operations": ["insert"]}');
INSERT INTO early $rows;
ALTER TABLE early DETACH PARTITION early_part;
SELECT kafka.alter_pipeline('selecting_later', '{"include": "public[.]early.*"}');
SQL
	follow_warning_hint($node, 'early_part', 'not_sent', [qr/add_table/]);
	is(values_of('early_part', 'selecting_later'), '1 a secret', 'it waits, and the hint has the filter of its parent');
};

subtest 'a partition with its own options is sent as its root' => sub {
	my $overruled = qr/WARNING:  option "columns" of table public.whole_part hides nothing/;
	my ($root, $part) = map { "SELECT kafka.add_table('selecting', $_);" } q('whole'), "'whole_part', '$no_pin'";
	my ($detach, $attach) = map { "ALTER TABLE whole $_;" } 'DETACH PARTITION whole_part',
	  'ATTACH PARTITION whole_part DEFAULT';

	create_partitioned('whole');
	like(messages_of("BEGIN; $root $part"), $overruled, 'a WARNING comes if the partition is added last');
	like(messages_of("BEGIN; $detach $root $part $attach"), $overruled, '... or attached');
	is(messages_of($part), '', '... but not while it is sent alone');
	follow_hint($node, messages_of($root) =~ /$overruled.*?^HINT:  (\N*)/ms, [qr/set_table/]);
	query($node, "INSERT INTO whole $rows");
	is(values_of('whole'), '1 2 a b', 'if the root is added last, the hint hides the column there');
	is(messages_of('ALTER TABLE whole ADD note text'), '', '... and ends the WARNINGs');

	unlike(messages_of(<<"SQL"), qr/ERROR|hides nothing/, 'a partition that is attached again follows its root');
SELECT kafka.set_table('selecting', 'whole_part', '{"columns": null}'), kafka.remove_table('selecting', 'whole_part');
$detach $attach
SELECT kafka.set_table('selecting', 'whole', '{"columns": null}');
SQL
	create_table('in_attached', $no_pin);
	query($node, 'CREATE TABLE in_root (LIKE shape INCLUDING ALL) PARTITION BY RANGE (id)');
	like(messages_of('ALTER TABLE in_root ATTACH PARTITION in_attached DEFAULT'), qr/in_attached hides nothing/,
		'a table that leaves the patterns by ATTACH gets the WARNING too');
	is(messages_of(<<'SQL'), '', '... until its option is reset');
SELECT kafka.set_table('selecting', 'in_attached', '{"columns": null}');
ALTER TABLE in_root ADD note text;
SQL
};

subtest 'a dump has the options of excluded and dropped tables' => sub {
	my @in    = (database => 'dumped');
	my $dump  = $node->basedir . '/dump';
	my @names = qw(t gone apart);

	query($node, 'CREATE DATABASE dumped');
	query($node, "CREATE TABLE $_ (id int PRIMARY KEY, name text, pin text)", @in) foreach @names, 'vendors';
	create_server($node, @in);
	create_pipeline($node, 'selecting_restored', @in, options => { include => 'public[.].*', exclude => '.*_away' });
	query($node, qq(SELECT kafka.set_table('selecting_restored', '$_',
		'{"columns": {"except": ["pin"]}, "where": "id = 1", "mask": {"name": "omit"}}')), @in) foreach @names;
	query($node, <<"SQL", @in);
ALTER TABLE t RENAME TO t_away;
INSERT INTO t_away $rows;
DROP TABLE gone;
ALTER TABLE apart RENAME TO apart_away;
SQL
	$node->command_ok([ qw(pg_dump -Fc -T apart_away -f), $dump, 'dumped' ], 'the dump');
	query($node, 'DROP DATABASE dumped WITH (FORCE); CREATE DATABASE dumped');
	$node->command_ok([ qw(pg_restore --exit-on-error -d dumped), $dump ], '... is restored');
	query($node, <<"SQL", @in);
CALL kafka.resume('selecting_restored');
SELECT kafka.alter_pipeline('selecting_restored', '{"exclude": null}');
CREATE TABLE gone (LIKE vendors INCLUDING ALL);
INSERT INTO gone $rows;
CREATE TABLE apart_away (LIKE vendors INCLUDING ALL);
SQL
	is(values_of('t_away', 'selecting_restored', @in), '1', 'the excluded table joins with its options');
	is(values_of('gone', 'selecting_restored', @in), '1', 'a successor of the dropped table gets them');
	is(query($node, q(SELECT count(*) FROM kafka.pipeline_tables WHERE "table" = 'apart_away'::regclass), @in),
		0, 'an excluded table that the dump has left out waits for add_table()');
};

done_testing();
