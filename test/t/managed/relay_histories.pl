# No history of unreported migrations reveals a hidden value, however long the relay was down. This test enumerates the
# histories of RENAME, DROP, ADD and DROP TABLE, and gives the receiver's functions the Relation messages and the
# descriptions that the source would have made. relay_unreported.pl has single histories with a real source and topics.
use strict;
use warnings;

use JSON::PP;
use List::Util qw(any);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $json = JSON::PP->new->canonical;
my $text = { schema => 'pg_catalog', name => 'text' };

sub bool { my ($holds) = @_; return $holds ? JSON::PP::true : JSON::PP::false; }

# A table is the list of its columns. A dropped one has no name, and "version" is 1 if its catalog row was written.
sub list_alive { my ($table) = @_; return grep { defined $table->[ $_ - 1 ]{name} } 1 .. @$table; }

sub change_column
{
	my ($table, $number, $name) = @_;
	my @columns = @$table;

	$columns[ $number - 1 ] = { name => $name, version => 1 };
	return \@columns;
}

# Returns each command that can follow, with the table after it. The first column is the key, and stays.
sub list_commands
{
	my ($table) = @_;
	my @others = grep { $_ > 1 } list_alive($table);
	my @free = grep { my $name = $_; !any { $table->[ $_ - 1 ]{name} eq $name } @others } qw(email note x);
	my @commands = map { [ "ADD $_", change_column($table, @$table + 1, $_) ] } @free;

	foreach my $number (@others)
	{
		my $name = $table->[ $number - 1 ]{name};

		push @commands, [ "DROP $name", change_column($table, $number, undef) ],
		  map { [ "RENAME $name TO $_", change_column($table, $number, $_) ] } @free;
	}
	return @commands;
}

sub describe_table
{
	my ($table) = @_;

	return {
		schema => 'public', name => 'users', identity => 'd', last_column => @$table + 0,
		primary_key => { columns => ['id'], deferrable => bool(0) },
		stamps => { versions => join '', map { sprintf '%8d', $_->{version} } @$table },
		columns => [ map { { number => $_ + 0, name => $table->[ $_ - 1 ]{name}, type => $text, typmod => -1,
			not_null => bool($_ == 1) } } list_alive($table) ] };
}

# "numbers" is the truth, which only the test reads.
sub make_message
{
	my ($table) = @_;
	my @numbers = list_alive($table);

	return {
		schema => 'public', name => 'users', identity => 'd', numbers => [ map { $_ + 0 } @numbers ],
		columns => [ map { { name => $table->[ $_ - 1 ]{name}, typmod => -1, key => bool($_ == 1),
			nullable => bool($_ > 1) } } @numbers ] };
}

# Many histories look the same to the relay, so each view is kept once, with the commands of its first history.
my %views;

sub make_step
{
	my ($command, $table) = @_;

	return { command => $command, table => $table, description => $json->encode(describe_table($table)),
		message => $json->encode(make_message($table)) };
}

# Notes a history with a row after each of the steps @writes and one more, and with any further rows up to the limit.
sub note_views
{
	my ($steps, $is_dropped, $most_rows, @writes) = @_;

	foreach my $next ((@writes ? $writes[-1] + 1 : 0) .. $#$steps)
	{
		my @all = (@writes, $next);
		my @commands = map { $_->{command} } @$steps;
		my $view = sprintf '{"earlier": %s, "messages": [%s], "later": %s}', $steps->[0]{description},
		  join(', ', map { $_->{message} } @$steps[@all]), $is_dropped ? 'null' : $steps->[-1]{description};

		$commands[$_] .= '; INSERT' foreach @all;
		$views{$view} //= join '; ', @commands, $is_dropped ? 'DROP TABLE' : ();
		note_views($steps, $is_dropped, $most_rows, @all) if @all < $most_rows;
	}
	return;
}

# A history of n commands has up to $most_rows->[n] rows, each with a Relation message.
sub walk_histories
{
	my ($most_rows, @steps) = @_;

	note_views(\@steps, 0, $most_rows->[$#steps]);
	return if $#steps == $#$most_rows;
	note_views(\@steps, 1, $most_rows->[@steps]);
	walk_histories($most_rows, @steps, make_step(@$_)) foreach list_commands($steps[-1]{table});
	return;
}

foreach my $names ([qw(id email note)], [qw(id note email)])
{
	walk_histories(by_tier([ 1, 2, 2, 1 ], [ 1, 2, 3, 4, 2, 1 ]),
		make_step("CREATE (@$names)", [ map { { name => $_, version => 0 } } @$names ]));
}

# A rule hides the name email, and the mask of a copy's column outlasts its renames. So a value is hidden if its column
# has had that name in the first description or in a message.
query($node, <<'SQL');
CREATE EXTENSION transactional_kafka;
CREATE TABLE views (view jsonb, history text);

CREATE FUNCTION find_numbers(description jsonb, names text[]) RETURNS int[] LANGUAGE sql RETURN ARRAY(
	SELECT number FROM jsonb_to_recordset(description -> 'columns') c (number int, name text) WHERE name = ANY (names));

CREATE FUNCTION keep_common(a int[], b int[]) RETURNS int[] LANGUAGE sql
RETURN ARRAY(SELECT unnest(a) INTERSECT SELECT unnest(b));

CREATE FUNCTION replay(view jsonb, OUT leaks int, OUT withheld int, OUT withheld_keys int, OUT wrongly_masked int)
LANGUAGE plpgsql AS $$
DECLARE
	earlier jsonb := view -> 'earlier';
	later jsonb := nullif(view -> 'later', 'null');
	secret int[] := find_numbers(earlier, '{email}');
	masked int[] := secret;
	owed int[] := '{}';
	hidden text[] := '{email}';
	message jsonb;
	inferred jsonb;
	numbers int[];
	guessed int[];
	rivals int[];
	c jsonb;
	truth int;
BEGIN
	SELECT 0, 0, 0, 0 INTO leaks, withheld, withheld_keys, wrongly_masked;
	FOR message IN SELECT jsonb_array_elements(view -> 'messages') LOOP
		inferred := kafka.relay_infer_table(message, jsonb_build_object('references', array_fill(
			view #> '{earlier, columns, 0, type}', ARRAY[jsonb_array_length(message -> 'columns')])),
			earlier, later, hidden);
		numbers := find_numbers(inferred, kafka.relay_list_columns(inferred));
		SELECT array_agg(number), array_agg(rival) INTO guessed, rivals
		FROM kafka.relay_list_rivals(message, numbers, earlier, later) WHERE later IS NOT NULL;

		-- The steps of relay_follow_inferred() and relay_mask_rivals() on the copy's masks
		IF rivals IS NOT NULL OR later IS NULL THEN
			owed := owed || ARRAY(SELECT unnest(masked) EXCEPT SELECT unnest(numbers));
		END IF;
		masked := keep_common(masked || owed, numbers) || find_numbers(inferred, '{email}');
		owed := owed || ARRAY(SELECT rival FROM unnest(guessed, rivals) r (number, rival) WHERE number = ANY (masked));
		masked := masked || keep_common(owed, numbers);
		FOR c, truth IN SELECT * FROM ROWS FROM (jsonb_array_elements(inferred -> 'columns'),
			jsonb_array_elements_text(message -> 'numbers')) p
		LOOP
			secret := secret || CASE c ->> 'name' WHEN 'email' THEN ARRAY[truth] END;
			CONTINUE WHEN (c -> 'number')::int = ANY (masked);
			leaks := leaks + (truth = ANY (secret) AND NOT c ? 'uncertain')::int;
			withheld := withheld + (truth <> ALL (secret) AND c ? 'uncertain')::int;
			withheld_keys := withheld_keys + (truth = 1 AND c ? 'uncertain')::int;
		END LOOP;
		earlier := inferred || CASE WHEN inferred = earlier THEN '{}'
				ELSE jsonb_build_object('reading', kafka.relay_recall_reading(earlier, hidden)) END
			|| jsonb_build_object('owed_masks', ARRAY(SELECT jsonb_build_object('number', unnest(owed))));
		hidden := ARRAY(SELECT name FROM jsonb_to_recordset(earlier -> 'columns') d (number int, name text)
			WHERE number = ANY (masked));
	END LOOP;

	-- At last the source describes the table, and a repair sends all values that have no mask.
	FOREACH truth IN ARRAY find_numbers(later, '{id, note, x}') LOOP
		leaks := leaks + (truth = ANY (secret) AND truth <> ALL (masked || owed))::int;
		wrongly_masked := wrongly_masked + (truth <> ALL (secret) AND truth = ANY (masked || owed))::int;
	END LOOP;
END $$;
SQL
query($node, join '', "COPY views FROM STDIN;\n", (map { "$_\t$views{$_}\n" } sort keys %views), "\\.\n");
query($node, 'SET jit = off; CREATE TABLE results AS SELECT history, r.* FROM views, replay(view) r');
note query($node, q(SELECT format('%s histories; %s withhold a clear value, and %s mask a clear column', count(*),
	count(*) FILTER (WHERE withheld > 0), count(*) FILTER (WHERE wrongly_masked > 0)) FROM results));

sub find_histories
{
	my ($condition) = @_;

	return query($node, "SELECT history FROM results WHERE $condition ORDER BY length(history), history LIMIT 5");
}

is(find_histories('leaks > 0'), '', 'no history reveals a hidden value');
is(find_histories('withheld_keys > 0'), '', 'no history withholds the key');
is(find_histories(q(withheld + wrongly_masked > 0 AND history !~ 'DROP TABLE|DROP.*(DROP|ADD)|ADD.*DROP')),
	'', 'only a history that drops the table, or drops a column and adds or drops another, hides more than it must');
isnt(find_histories('withheld > 0'), '', '... and some of these do');

done_testing();
