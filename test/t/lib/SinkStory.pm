# Runs a real consumer by its recipe in examples/, behind a pipeline in the server and behind the relay of a file.
# Each event happens under writers. After each event, each value in the sink must equal the source's.
#
# A sink (lib/Sink) has these methods:
#
#   recipe, needs_registry           its folder in examples/; whether it reads schemas from a registry
#   time_digits                      optional: 3 if it keeps only milliseconds
#   start($story), stop
#   before_migration($name), after_migration($name)
#                                    take the steps that its recipe has for a migration of @migrations
#   list_migrations                  optional: further ones, in the form of @migrations
#   adapt_recipe($file, $text)       optional: returns the text of a variant that examples/README.md describes
#   read_rows($table)                its rows as hashes, with values that PostgreSQL reads as the columns' types
#   read_sums                        optional: rows with state, orders and total
#   find_error                       a text if it has stopped
#
# TK_SETUP=server or TK_SETUP=relay chooses one of the two setups.
package SinkStory;

use strict;
use warnings;

use Container;
use Cwd qw(abs_path);
use Exporter qw(import);
use File::Basename qw(basename dirname);
use IPC::Run ();
use JSON::XS ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

our @EXPORT    = qw(run_sink_story);
our @EXPORT_OK = qw(run_story);

my $top     = abs_path(dirname(__FILE__) . '/../../..');
my $json    = JSON::XS->new->ascii;
my $tcp     = "listen_addresses = '127.0.0.1'\n";
my $by_state = 'SELECT state, count(*) AS orders, sum(total) AS total FROM orders GROUP BY state';
my @migrations = (
	[ constant_default => q(ALTER TABLE orders ADD channel text NOT NULL DEFAULT 'web') ],
	[ volatile_default => 'ALTER TABLE orders ADD seen_at timestamptz NOT NULL DEFAULT now()' ],
	[ wider_type       => 'ALTER TABLE orders ALTER quantity TYPE bigint',
		'CREATE OR REPLACE FUNCTION app.make_quantity() RETURNS bigint RETURN 9007199254740992 + app.pick(99)' ],
	[ dropped_column => 'ALTER TABLE orders DROP fax' ]);
my $writes_per_second = by_tier(15, 40);
my @running;

# Returns a file of the recipe. Only the pipeline's name and the addresses are the test's.
sub read_recipe
{
	my ($self, $file) = @_;
	my $text = slurp_file("$top/examples/" . $self->{sink}->recipe . "/$file");
	my $copy = '127.0.0.1:' . $self->{copy}->port;

	$text = $self->{sink}->adapt_recipe($file, $text) if $self->{sink}->can('adapt_recipe');
	$text =~ s/\bshop\b/$self->{name}/g;
	$text =~ s/\bkafka:9092/$self->{broker}/g;
	$text =~ s{http://registry:8081}{$self->{registry}}g;
	return $text =~ s/\bcopy:5432/$copy/gr;
}

sub has_recipe_file
{
	my ($self, $file) = @_;

	return -e "$top/examples/" . $self->{sink}->recipe . "/$file";
}

# Gives times the precision that the sink can keep.
sub fit_times
{
	my ($self, $sql) = @_;

	return $self->{sink}->can('time_digits') && $self->{sink}->time_digits == 3
	  ? $sql =~ s/\btimestamp(?:tz)?\b\K/(3)/gr : $sql;
}

#
# The source and its writers
#

sub create_source
{
	my ($self) = @_;
	my $source = $self->{source} =
	  $self->{setup} eq 'relay' ? new_source("$self->{name}_source") : new_node("$self->{name}_server");

	$source->safe_psql('postgres', join "\n",
		$self->fit_times(slurp_file("$top/examples/sink_tables.sql")),
		slurp_file("$top/test/t/tools/sink_writers.sql"),
		'SELECT setseed(' . seed() % 1000 / 1000 . ');',
		'SELECT app.insert_order(n) FROM generate_series(1, 400) n; SELECT app.load_prices(1, 60);',
		$self->read_recipe('source.sql'));
	append_to_file("$self->{folder}/write.sql", "CALL app.write();\n");
	return;
}

sub await_writes
{
	my ($self) = @_;
	my $read = sub { query($self->{source}, 'SELECT last_value FROM app.rounds') };
	my $goal = $read->() + $writes_per_second;

	wait_until { $read->() >= $goal } 'the writers';
	return;
}

sub start_writers
{
	my ($self) = @_;

	$self->{writers} = IPC::Run::start(
		[ qw(pgbench -n -c 2 -T 3600 -R), $writes_per_second, '-f', "$self->{folder}/write.sql",
			$self->{source}->connstr('postgres') ],
		'<', '/dev/null', '>>', "$PostgreSQL::Test::Utils::log_path/$self->{name}_writers.log", '2>&1');
	return $self->await_writes;
}

sub stop_writers
{
	my ($self) = @_;

	(delete $self->{writers} // return)->kill_kill;
	return;
}

#
# The pipeline
#

sub start_container
{
	my ($self) = @_;

	$self->{container}->start;
	$self->{container}->health_becomes(qr/^0: healthy/, 'the container is healthy');
	return;
}

sub start_pipeline
{
	my ($self) = @_;

	if ($self->{setup} eq 'relay')
	{
		$self->{container} = Container->new("$self->{name}_relay", { SOURCE_URL => address_of($self->{source}) });
		$self->{container}->write_file($self->read_recipe('relay.yaml'));
		$self->{sender} = $self->{container}{node};
		return $self->start_container;
	}
	$self->{sender} = $self->{source};
	create_server($self->{source},
		broker  => $self->{broker},
		options => { map { ('schema.registry.url' => $_) } $self->{registry} || () });
	$self->{source}->safe_psql('postgres', $self->read_recipe('pipeline.sql'));
	return;
}

# Returns when Kafka has all that has committed, and the automatic repairs have removed all warnings.
sub await_pipeline
{
	my ($self) = @_;
	my $shown;

	catch_up($self->{sender}) if $self->{container};
	wait_until { !($shown = query($self->{sender}, 'SELECT "table", kind, reason, auto_repair FROM kafka.warnings')) }
	sub { "the repairs of: $shown" };
	settle($self->{sender}, $self->{name});
	return;
}

# Returns the topic, partition and offset of each record that a consumer with this isolation level reads.
sub list_positions
{
	my ($self, $isolation) = @_;

	return map {
		split /\n/,
		  Kcat::kcat_read($self->{broker}, "$self->{name}.public.$_", isolation => $isolation, format => '%t %p %o\n')
	} qw(orders prices);
}

sub drop_committed
{
	my ($self, @positions) = @_;
	my %is_committed = map { $_ => 1 } $self->list_positions('read_committed');

	return grep { !$is_committed{$_} } @positions;
}

# The worker dies when the broker has acknowledged a checkpoint's records, and takes the server with it.
sub kill_sender
{
	my ($self) = @_;
	my $sender = $self->{sender};

	set_failpoint($sender, 'after-flush:wait');

	# The positions are noted now, because compaction may remove the records as soon as they are aborted.
	wait_until { @{ $self->{open} = [ $self->drop_committed($self->list_positions('read_uncommitted')) ] } }
	'records of an open Kafka transaction';
	$self->{container} ? $self->{container}->kill_all : crash($sender);
	clear_failpoint($sender);
	return $self->start_container if $self->{container};
	$self->stop_writers;
	$sender->start;
	return $self->start_writers;
}

sub lose_volume
{
	my ($self) = @_;

	$self->{container}->lose_volume;
	$self->await_writes;
	return $self->start_container;
}

#
# The comparison
#

# Returns the names of the columns in which the rows differ from a query's, after "missing" and "extra" for whole rows.
# The first column is the key. A value is cast to its type without a length or scale, so that no difference is rounded.
sub compare_rows
{
	my ($self, $relation, $rows) = @_;
	my @columns = map { [ split /\|/ ] } split /\n/, query($self->{source}, <<"SQL");
SELECT attname, atttypid::regtype FROM pg_attribute
WHERE attrelid = '$relation'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum
SQL
	my %read = map {
		my ($name, $type) = @$_;
		$name => $type =~ /\[\]$/
		  ? "CASE WHEN r ->> '$name' IS NOT NULL THEN ARRAY(SELECT jsonb_array_elements_text(r -> '$name'))::$type END"
		  : $type eq 'jsonb' ? "app.read_json(r ->> '$name')"
		  :                    "(r ->> '$name')::$type"
	} @columns;
	my ($key, @names) = map { $_->[0] } @columns;
	my $tests = join '',
	  map { ", ('$_', t.$key = $read{$key} AND (NOT r ? '$_' OR t.$_ IS DISTINCT FROM $read{$_}))" } @names;

	return query($self->{source}, <<"SQL");
WITH sink AS (SELECT r, count(*) OVER (PARTITION BY r -> '$key') AS copies
	FROM jsonb_array_elements(@{[ quote($json->encode($rows)) ]}) r)
SELECT fault, count(*), min(concat(coalesce(t.$key, $read{$key}), ': ',
	left((to_jsonb(t) -> fault)::text, 200), ' <> ', left((r -> fault)::text, 200)))
FROM $relation t FULL JOIN sink ON t.$key = $read{$key},
	LATERAL (VALUES ('missing', r IS NULL), ('extra', t.$key IS NULL OR copies > 1) $tests) tests (fault, is_found)
WHERE is_found GROUP BY fault ORDER BY fault
SQL
}

# Returns a line for each table and kind of difference, with a count and an example.
sub list_differences
{
	my ($self) = @_;
	my $sink = $self->{sink};
	my %rows = map { $_ => $sink->read_rows($_) } qw(orders prices);

	$rows{'app.sums'} = $sink->read_sums if $sink->can('read_sums');
	return map {
		my $relation = $_;
		map { "$relation $_" } split /\n(?=\w+\|\d+\|)/, $self->compare_rows($relation, $rows{$relation})
	} sort keys %rows;
}

sub await_equality
{
	my ($self, $name) = @_;
	my @differences;

	wait_until
	{
		my $error = $self->{sink}->find_error;

		die "the sink has stopped $name: $error\n" if defined $error;
		!(@differences = $self->list_differences);
	}
	sub { join "\n", "equal tables $name:", @differences };
	return pass("the sink equals the source $name");
}

# The pipeline is paused, so the sink keeps the old values while one value of each column changes.
sub prove_comparison
{
	my ($self) = @_;
	my $first = 'SELECT id FROM orders WHERE (total, placed_at, due, details, notes) IS NOT NULL ORDER BY id LIMIT 1';
	my $tick  = $self->fit_times('timestamp') eq 'timestamp' ? '1us' : '1ms';

	query($self->{sender}, "CALL kafka.pause('$self->{name}')");
	$self->{source}->safe_psql('postgres', <<"SQL");
UPDATE orders SET state = CASE state WHEN 'new' THEN 'paid' ELSE 'new' END::order_state, quantity = quantity + 1,
	total = total - 0.01, placed_at = placed_at + '$tick', due = due + 1, tags = tags || NULL::text,
	details = details || '{"a": 1}', notes = notes || ' ', channel = upper(channel), seen_at = seen_at + '$tick'
WHERE id = ($first);
UPDATE prices SET price = price + 0.01, valid_from = valid_from + '$tick' WHERE sku = 50;
UPDATE prices SET sku = 1000 WHERE sku = 51;
SQL
	is(join(', ', map { /^(.*?\|\d+)\|/ } grep { !/^app/ } $self->list_differences),
		join(', ', (map { "orders $_|1" } qw(channel details due notes placed_at quantity seen_at state tags total)),
			map { "prices $_|1" } qw(extra missing price valid_from)),
		'the comparison finds the least difference of each column, a missing row and an extra row');
	is(join(', ', map { /^app\.(.*?\|\d+)\|/ } $self->list_differences), 'sums orders|2, sums total|2',
		'the comparison finds wrong sums')
	  if $self->{sink}->can('read_sums');
	query($self->{sender}, "CALL kafka.resume('$self->{name}')");
	return $self->await_equality('after a pause');
}

#
# The story
#

# The writers pause only for the comparison. Otherwise a later repair could hide what an event has broken.
sub meet_event
{
	my ($self, $name, $event) = @_;

	$self->start_writers;
	$event->();
	$self->await_writes;
	$self->await_pipeline;
	$self->await_writes;
	$self->stop_writers;
	return $self->await_equality("after $name");
}

sub migrate
{
	my ($self, $name, $statement, @later) = @_;

	$self->{sink}->before_migration($name);
	$self->{source}->safe_psql('postgres', join ';', $self->fit_times($statement), @later);
	$self->{sink}->after_migration($name);
	return;
}

sub tell_story
{
	my ($self) = @_;

	$self->create_source;
	query($self->{source}, "CREATE VIEW app.sums AS $by_state");
	$self->meet_event('the first snapshot',
		sub { $self->start_pipeline; $self->await_pipeline; $self->{sink}->start($self) });
	foreach my $migration (@migrations, $self->{sink}->can('list_migrations') ? $self->{sink}->list_migrations : ())
	{
		$self->meet_event("the migration $migration->[0]", sub { $self->migrate(@$migration) });
	}
	$self->meet_event('a TRUNCATE with a reload',
		sub { query($self->{source}, 'BEGIN; TRUNCATE prices; SELECT app.load_prices(40, 80); COMMIT') });
	$self->meet_event('a kill', sub { $self->kill_sender });
	cmp_ok(scalar $self->drop_committed(@{ $self->{open} }), '>', 0, 'the kill has aborted a Kafka transaction');
	$self->meet_event('a lost volume', sub { $self->lose_volume }) if $self->{container};
	$self->prove_comparison;
	is($self->{sink}->find_error, undef, 'the sink still runs');
	is(query($self->{sender}, 'SELECT state, (SELECT count(*) FROM kafka.warnings) FROM kafka.pipelines'),
		'running|0', 'the pipeline runs without a warning');
	return;
}

sub stop
{
	my ($self) = @_;

	$self->stop_writers;
	$self->{sink}->stop;
	$self->{container}->kill_all if $self->{container};
	return;
}

sub run_sink_story
{
	my ($sink, @setups) = @_;

	return run_story(\&tell_story, $sink, @setups);
}

# Tells a story in the given setups, by default in both.
sub run_story
{
	my ($tell, $sink, @setups) = @_;

	# With several partitions a sink gets a table's records in another order than they were sent.
	my $broker = start_broker('sink', 'num.partitions=3')->address;

	@setups = $ENV{TK_SETUP} if $ENV{TK_SETUP};
	@setups = qw(server relay) unless @setups;
	foreach my $setup (@setups)
	{
		my $name = 'sink_' . basename($0, '.pl') . "_$setup";
		my $self = bless {
			sink     => $sink,
			setup    => $setup,
			name     => $name,
			broker   => $broker,
			registry => $sink->needs_registry ? SchemaRegistry->new(compatibility => 'BACKWARD')->url : '',
			folder   => PostgreSQL::Test::Utils::tempdir(),
			copy     => new_source("${name}_copy", $tcp)
		}, __PACKAGE__;

		query($self->{copy}, $_) foreach 'CREATE ROLE copy LOGIN', 'CREATE DATABASE copy OWNER copy';
		push @running, $self;
		subtest $setup => sub { $tell->($self) };
		(pop @running)->stop;
		$_->stop foreach @$self{qw(source copy)};
	}
	return done_testing();
}

END { local $? = $?; $_->stop foreach @running }

1;
