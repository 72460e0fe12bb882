# Runs the migrations of a real application under a pipeline that nobody attends to, and compares topics with tables.
# The application's database is also the source of a relay, which has the same pipeline and must do as well.
#
# The program test/programs/applications/migrate_NAME.py prints "stop: ..." between migrations, and waits for a line. At
# each stop all tables get rows (rows.sql). Only at some does the test wait for the pipeline, so repairs meet
# migrations.
package Application;

use strict;
use warnings;

use Cwd qw(abs_path);
use Exporter qw(import);
use File::Basename qw(dirname);
use IPC::Run ();
use JSON::XS ();
use KeyedConsumer qw(compare_with_topic);
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

our @EXPORT = qw(test_application);

my $programs = abs_path(dirname(__FILE__)) . '/../../programs/applications';
my %options = (include => 'public\..*');

# No repair ends these, and they don't say that a topic differs from a sent table with a key.
my $lasting_kinds = q('no_key', 'not_sent', 'table_gone', 'unlogged');

sub ask { my ($app, $sql) = @_; return query($app->{node}, $sql, database => $app->{database}); }
sub ask_list { my ($app, $sql) = @_; return split /\n/, ask($app, $sql); }

# The application has an ordinary role, and the pipeline is a superuser's.
sub prepare_database
{
	my ($app) = @_;
	my ($node, $name) = @$app{qw(node name)};
	my @rules = map { '(' . quote($_->[0]) . ', ' . quote($_->[1]) . ')' } @{ $app->{rules} };

	query($node, "CREATE ROLE $name LOGIN");
	query($node, "CREATE DATABASE $name OWNER $name TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'");
	ask($app, join ";\n", "SET ROLE $name", slurp_file("$programs/rows.sql"),
		'INSERT INTO filler.rule (pattern, expression) VALUES ' . join(', ', @rules),
		'INSERT INTO filler.spared VALUES ' . join(', ', map { '(' . quote($_) . ')' } @{ $app->{spared} }));
	create_server($node, database => $name);
	create_pipeline($node, $name, database => $name, options => \%options);
	return;
}

# Returns the application as the relay has it. PostgreSQL refuses SET UNLOGGED for a table that it publishes.
sub prepare_relay
{
	my ($app) = @_;
	my $relay = new_relay('relay');
	my $exclude = $app->{unlogged} ? quote(join '|', map { "public\\.$_" } @{ $app->{unlogged} }) : 'NULL';

	query($relay, "CALL kafka.create_relay('app', " . quote(address_of($app->{node}, $app->{database}))
		  . ', include => ' . quote($options{include}) . ", exclude => $exclude" . store_argument() . ')');
	create_pipeline($relay, "$app->{name}_relayed", options => \%options);
	return { node => $relay, database => 'postgres', name => "$app->{name}_relayed", rekeyed => $app->{rekeyed},
		source => $app };
}

# The option set_replica_identity fires no event trigger, as an administrator's ALTER TABLE at a managed source would.
# So another command tells the relay. Of a table that has rows by then, the relay may have sent other records.
sub announce_identities
{
	my ($app) = @_;
	my $log = slurp_file($app->{node}->logfile, $app->{log_read} //= 0);
	my %altered = map { $_ => 1 } $log =~ /set_replica_identity: ALTER TABLE public\.(\w+)/g;

	$app->{log_read} += length $log;
	foreach my $table (grep { $altered{$_} } ask_list($app, 'SELECT relname FROM pg_stat_user_tables'))
	{
		ask($app, qq(ALTER TABLE "$table" RESET (fillfactor)));
		$app->{announced_late}{$table} = 1 if ask($app, qq(SELECT 1 FROM "$table" LIMIT 1));
	}
	return;
}

sub await_repairs
{
	my ($app) = @_;
	my $open;

	settle($app->{node}, $app->{name}, database => $app->{database});
	wait_until { ($open = ask($app, <<"SQL")) eq '' } sub { "auto_repair to be done with:\n$open\n" };
SELECT "table", kind, reason, auto_repair FROM kafka.warnings
WHERE kind NOT IN ($lasting_kinds) AND (auto_repair IS NULL OR retry_at IS NOT NULL)
SQL
	settle($app->{node}, $app->{name}, database => $app->{database});
	return;
}

# Returns the logged tables as { name, topic, key, has_key, kinds }. Whether one has a key, PostgreSQL's catalog says.
# The kinds leave out the warning about a renamed table's old topic.
sub list_tables
{
	my ($app) = @_;

	return map { JSON::XS::decode_json($_) } ask_list($app, <<"SQL");
SELECT json_build_object('name', relname, 'topic', topic, 'key', key,
	'has_key', EXISTS (SELECT FROM pg_index
		WHERE indrelid = c.oid AND indisunique AND indpred IS NULL AND indexprs IS NULL
		AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY (indkey) AND NOT attnotnull)),
	'kinds', (SELECT coalesce(string_agg(kind, ' ' ORDER BY kind), '') FROM kafka.warnings w WHERE w."table" = c.oid
		AND kind NOT IN (SELECT kind FROM kafka.warning WHERE "table" = c.oid AND kind = 'table_gone' AND topic <> t.topic)))
FROM pg_class c LEFT JOIN kafka.pipeline_tables t ON t."table" = c.oid
WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND relpersistence = 'p' ORDER BY relname
SQL
}

sub verify_tables
{
	my ($app) = @_;

	ask($app, "SET client_min_messages = error; CALL kafka.verify('$app->{name}')");
	return map { split /\|/ } ask_list($app, <<'SQL');
SELECT relname, CASE WHEN stale > 0 AND missing + different + unsettled + damaged_records = 0 THEN 'stale keys'
	WHEN result = 'incomplete' AND reason LIKE '%when the table had no key%' THEN 'rows without a key'
	WHEN result = 'equal' THEN result ELSE concat_ws(': ', result, reason, examples) END
FROM kafka.verifications JOIN pg_class c ON c.oid = "table"
SQL
}

# Expects this result of each table, and shows the others.
sub results_are
{
	my ($found, $expected, $name) = @_;
	my @wrong = grep { ($found->{$_} // 'nothing') ne $expected->{$_} } sort keys %$expected;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join("\n", map { "$_: " . ($found->{$_} // 'nothing') } @wrong), '', $name);
}

sub has_keyless_records
{
	my ($table) = @_;
	return scalar grep { !defined $_->{key} } $table->{topic} ? consume($table->{topic}) : ();
}

# The warnings are read first, because verify() settles warnings.
sub compare_tables
{
	my ($app) = @_;
	my @tables = list_tables($app);
	my @keyed = grep { $_->{has_key} } @tables;
	my %warned = map { $_->{name} => $_->{kinds} } @keyed;
	my @source = @{ $app->{source} // $app }{qw(node database)};
	my %consumed = map { $_->{name} => compare_with_topic(@source, $_) } grep { $_->{topic} } @keyed;
	my %verified = verify_tables($app);

	# Keys of an old form stay, with a warning.
	my %keeps = map { $_ => 1 } grep { ($consumed{$_} // '') eq 'stale keys' } @{ $app->{rekeyed} };
	my %expected = map { $_ => $keeps{$_} ? 'stale keys' : 'equal' } keys %warned;

	# Rows that were sent before the table had a key keep their warning too.
	my %keyless = map { $_->{name} => 'rows without a key' } grep { $_->{kinds} && has_keyless_records($_) } @keyed;
	delete @keyless{ keys %keeps };

	note @tables . ' tables, ' . @keyed . ' with a key; with keys of an old form: ' . join ' ', sort keys %keeps;
	cmp_ok(scalar @keyed, '>', keys %keeps, 'there are tables that must equal their topics');
	is(join(' ', map { $_->{name} } grep { !$_->{topic} } @keyed), '', 'all tables with a key are sent');
	results_are(\%consumed, \%expected, 'a consumer has the rows of each table with a key');
	results_are(\%verified, { %expected, %keyless }, 'verify() agrees');
	results_are(\%warned, { map { $_ => '' } grep { !$keeps{$_} && !$keyless{$_} } keys %warned },
		'equal tables have no warning');
	is(join(' ', grep { $warned{$_} !~ /replaced|key_changed/ } sort keys %keeps), '', 'those with stale keys have one');
	is(join(' ', map { $_->{name} } grep { !$_->{has_key} && $_->{kinds} !~ /no_key|not_sent/ } @tables),
		'', 'so have those without a key');
	is_deeply(
		[ ask_list($app, q(SELECT "table"::text COLLATE "C" FROM kafka.warnings WHERE kind = 'unlogged' ORDER BY 1)) ],
		$app->{unlogged} // [], '... and exactly those that were sent until they became unlogged');
	return;
}

sub list_keyed { my ($app) = @_; return grep { $_->{has_key} } list_tables($app); }

sub list_keys
{
	my ($app) = @_;
	return { map { $_->{name} => $_->{key} } list_keyed($app) };
}

# Leaves out the records of snapshots and repairs, whose places depend on timing.
sub list_streamed
{
	my ($topic) = @_;
	my @records = grep { $_->[1] && $_->[1]{op} ne 'r' && $_->[1]{source}{txId} }
	  map { [ $_->{key}, scalar value($_) ] } consume($topic);

	return [ map { [ $_->[0], @{ $_->[1] }{qw(op before after)} ] } @records ];
}

sub compare_changes
{
	my ($app) = @_;
	my $relay = $app->{relayed};
	my %copied = map { $_ => 1 } slurp_file($relay->{node}->logfile) =~ /relay "app" has copied table public\.(\w+)/g;
	my @tables = grep { !$copied{$_} && !$app->{announced_late}{$_} } map { $_->{name} } list_keyed($app);

	note @tables . ' tables are compared; copied again: ' . join ' ', sort keys %copied;
	cmp_ok(scalar @tables, '>', keys %copied, 'the relay has followed most tables without copying them again');
	is_deeply(list_streamed("$relay->{name}.public.$_"), list_streamed("$app->{name}.public.$_"),
		"the relay has sent the same changes of $_")
	  foreach @tables;
	return;
}

sub compare_relay
{
	my ($app) = @_;
	my $relay = $app->{relayed};
	my $keyed = '^public\.(' . join('|', map { $_->{name} } list_keyed($app)) . ')$';

	has_copies($relay->{node}, $app->{node}, 'the copies equal the tables', $keyed, database => $app->{database});
	await_repairs($relay);
	is_deeply(list_keys($relay), list_keys($app), 'their records have the same keys');
	compare_tables($relay);
	return;
}

sub handle_stop
{
	my ($app, $stop) = @_;

	announce_identities($app);

	# The first snapshots must not be so late that they do the work of repairs.
	if (!$app->{stops}++)
	{
		settle($app->{node}, $app->{name}, database => $app->{database});
		catch_up($app->{relayed}{node});
	}
	ask($app, 'CALL filler.write_rows()');
	if (grep { $_ eq $stop } @{ $app->{compare_at} })
	{
		await_repairs($app);
		subtest $stop => sub { compare_tables($app) };
		subtest "$stop, on the relay" => sub { compare_relay($app) };
		push @{ $app->{compared} }, $stop;
	}
	return;
}

sub run_migrations
{
	my ($app) = @_;
	my ($node, $name) = @$app{qw(node name)};
	my $folder = PostgreSQL::Test::Utils::tempdir();
	my ($input, $output, $errors) = ('', '', '');
	my @environment = ('PGHOST=' . $node->host, 'PGPORT=' . $node->port, "PGDATABASE=$name", "PGUSER=$name",
		"PYTHONPATH=$ENV{TK_APPLICATIONS}/$name");
	my ($python) = split ' ', PostgreSQL::Test::Utils::slurp_file("$ENV{TK_APPLICATIONS}/$name/complete");
	my $program = IPC::Run::start(
		[ 'env', '-C', $folder, @environment, $python, qw(-B -S), "$programs/migrate_$name.py" ],
		\$input, \$output, \$errors);

	while ($program->pumpable)
	{
		$program->pump;
		my ($stop) = $output =~ /^stop: (.*)\n/m or next;

		note "stop: $stop";
		handle_stop($app, $stop);
		($input, $output, $errors) = ("\n", '', '');
	}
	ok($program->finish, 'no migration fails') or diag $output, $errors;
	return;
}

# A repair deletes by an event that names no transaction, or by a tombstone alone.
sub count_repairing_deletes
{
	my ($topic) = @_;
	my @records = consume($topic);
	my @deletes = grep { $_ && $_->{op} eq 'd' && $_->{source}{txId} } map { scalar value($_) } @records;

	return grep({ !defined $_->{payload} } @records) - @deletes;
}

# Without this, equal topics might only show that the migrations have met no rows.
sub check_work
{
	my ($app) = @_;
	my $node = $app->{node};

	ok(logged($node, qr/may send rows of table public\.$_ again: repair/), "auto_repair has sent rows of $_")
	  foreach @{ $app->{repaired} };
	cmp_ok(count_repairing_deletes("$app->{name}.public.$_"), '>', 0, "auto_repair has deleted keys of $_")
	  foreach @{ $app->{deleted} };
	is(ask($app, "SELECT relreplident FROM pg_class WHERE oid = '$_'::regclass"), 'i', "$_ has an index as its identity")
	  foreach @{ $app->{indexed} };
	is(ask($app, qq(SELECT kind FROM kafka.warnings WHERE "table" = '$_'::regclass)), 'table_gone', "the old topic of $_ has a warning")
	  foreach @{ $app->{renamed} };
	return;
}

# test_application($name, ...):
#
#   rules, spared  for rows.sql: pairs of a pattern and an expression; patterns
#   compare_at     the stops at which topics must equal their tables
#   repaired       tables of which auto_repair must have sent rows
#   deleted        tables of which it must have deleted keys
#   indexed        tables that must have got a unique index as their replica identity
#   rekeyed        tables that get a new key, and so keep stale keys
#   renamed        tables that have left a topic behind
#   unlogged       tables that become unlogged
sub test_application
{
	my ($name, %o) = @_;

	plan skip_all => 'it needs the application: make applications' unless $ENV{TK_APPLICATIONS};
	my $app = { %o, name => $name, database => $name, node => new_node('main') };

	prepare_database($app);
	$app->{relayed} = prepare_relay($app);
	run_migrations($app);
	is_deeply($app->{compared}, $app->{compare_at}, 'all comparisons were made');
	check_work($app);
	compare_changes($app);
	$_->{node}->stop foreach $app->{relayed}, $app;
	done_testing();
	return;
}

1;
