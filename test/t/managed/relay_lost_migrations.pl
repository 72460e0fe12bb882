# A successor follows the migrations that its relay has missed. The oracle is a second relay that is only down meanwhile:
# both must write the same records. Then the same holds for migrations that the lost relay has followed, while its
# pipeline was paused.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my %relays = map { $_ => new_relay($_) } qw(kept lost);
my %tables = (people => { mask => { email => 'omit' } }, doomed => { mask => { email => 'omit' } });

# Each history has its table, its migration, and the table's later name if that is another one.
my @histories = (
	[ dropping => 'ALTER TABLE @ DROP legacy' ],
	[ renaming => 'ALTER TABLE @ RENAME legacy TO modern' ],
	[ adding   => 'ALTER TABLE @ ADD note text' ],
	[ filling  => 'ALTER TABLE @ ADD level int NOT NULL DEFAULT 3' ],
	[ retyping => 'ALTER TABLE @ ALTER legacy TYPE text' ],
	[ rekeying => 'ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, legacy)' ],
	[ moving   => 'ALTER TABLE @ RENAME TO @_on', '@_on' ],
	[ leaving  => 'DROP TABLE @' ],
	[
		swapping => 'CREATE TABLE @_new (LIKE @ INCLUDING ALL); INSERT INTO @_new TABLE @; '
		  . 'BEGIN; ALTER TABLE @ RENAME TO @_old; ALTER TABLE @_new RENAME TO @; COMMIT'
	]);

sub create_tables
{
	my ($suffix) = @_;

	query($source, "CREATE TABLE $_->[0]$suffix (id int PRIMARY KEY, legacy int, state text DEFAULT 'unnoted');
		INSERT INTO $_->[0]$suffix VALUES (1, 7, 'new')") foreach @histories;
	query($source, "ALTER TABLE $_$suffix ADD body text; ALTER TABLE $_$suffix ALTER body SET STORAGE EXTERNAL;
		UPDATE $_$suffix SET body = repeat('large', 1000)") foreach qw(adding dropping renaming);
	return;
}

sub migrate
{
	my ($suffix) = @_;

	foreach my $history (@histories)
	{
		my $table = $history->[0] . $suffix;

		query($source, "UPDATE $table SET state = '$_'") foreach qw(paid shipped);
		query($source, $history->[1] =~ s/@/$table/gr);
		query($source, 'UPDATE ' . ($history->[2] // '@') =~ s/@/$table/r . " SET state = 'done'") if $table !~ /leaving/;
	}
	return;
}

sub start_sending
{
	my ($name, %more) = @_;

	create_relay($relays{$name}, $name, $source, q(include => 'public\..*'));
	create_pipeline($relays{$name}, "lm_$name", settle => 0,
		options => { include => 'public\..*', topic_partitions => 1, tables => { %tables, %more } });
	return;
}

sub await_repairs
{
	my $pending = q(SELECT count(*) FROM kafka.warnings WHERE auto_repair IS NULL AND hint ~ 'kafka.repair'
		AND kind <> 'partition_removed');

	foreach my $name (sort keys %relays)
	{
		catch_up($relays{$name});
		wait_until { !query($relays{$name}, $pending) } "the repairs of $name";
		settle($relays{$name}, "lm_$name");
	}
	return;
}

# Returns a topic's records without their topic, and without the rows of snapshots unless they are asked for.
sub list_records
{
	my ($name, $table, $with_snapshots) = @_;

	return join "\n", grep { $with_snapshots || !/^r / } map { s/^\S+ //r } list_changes("lm_$name.public.$table");
}

sub list_warnings
{
	return query($relays{ $_[0] }, q(SELECT regexp_replace("table"::text, '^\d+$', 'dropped'), kind
		FROM kafka.warnings ORDER BY 1, 2));
}

sub list_topics
{
	return query($relays{ $_[0] }, q(SELECT split_part(topic, '.public.', 2) FROM kafka.written_topic ORDER BY 1));
}

sub list_unequal
{
	return query($relays{ $_[0] }, q(SELECT "table"::text, result FROM kafka.verifications WHERE result <> 'equal' ORDER BY 1));
}

sub stop_relays
{
	$relays{kept}->stop;
	lose_relay($relays{lost}, $source);
	return;
}

create_tables($_) foreach '', '2';
query($source, <<'SQL');
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE moods (id int PRIMARY KEY, mood mood);
CREATE TABLE people (id int PRIMARY KEY, email text, city text);
CREATE TABLE doomed (LIKE people INCLUDING ALL);
CREATE TABLE growing (id int PRIMARY KEY);
CREATE TABLE visits (id int PRIMARY KEY, note text) PARTITION BY LIST (id);
CREATE TABLE visits_1 PARTITION OF visits FOR VALUES IN (1);
SQL
start_sending($_) foreach sort keys %relays;
await_repairs();
await_notes($source, 'lost');
unlike(read_notes($relays{lost}, $source), qr/unnoted/, 'the notes have no default');
stop_relays();

migrate('');
query($source, $_) foreach split /\n/, <<'SQL';
INSERT INTO moods VALUES (1, 'sad'); ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'
INSERT INTO people VALUES (1, 'secret', 'Oslo'); ALTER TABLE people RENAME email TO contact
INSERT INTO people VALUES (2, 'secret', 'Rome')
INSERT INTO doomed VALUES (1, 'secret', 'Oslo'); DROP TABLE doomed
INSERT INTO growing VALUES (1); ALTER TABLE growing ADD draft text; INSERT INTO growing VALUES (2, 'secret')
ALTER TABLE growing RENAME draft TO pin; INSERT INTO growing VALUES (3, 'secret')
CREATE TABLE born (id int PRIMARY KEY, gone int, pin text); INSERT INTO born VALUES (1, 5, 'secret')
ALTER TABLE born DROP gone; INSERT INTO born VALUES (2, 'secret')
CREATE TABLE brief (id int PRIMARY KEY); INSERT INTO brief VALUES (1); DROP TABLE brief
CREATE TABLE visits_2 PARTITION OF visits FOR VALUES IN (2); INSERT INTO visits VALUES (1, 'a'), (2, 'b')
DROP TABLE visits_1, visits_2; ALTER TABLE visits DROP note
SQL
$relays{kept}->start;
$relays{lost} = new_relay('successor');
$tables{people} = { mask => { contact => 'omit' } };
start_sending('lost', moving_on => {}, map { $_ => { mask => { pin => 'omit' } } } qw(growing born));
await_repairs();

foreach my $table ((map { $_->[0] } @histories), qw(moving_on moods people doomed brief visits))
{
	my $expected = list_records('kept', $table, 1);

	like($expected, qr/^[cu] /m, "$table: the relay that was down has sent changes");
	is(list_records('lost', $table, 1), $expected, "$table: the successor has sent the same records");
}
like(list_records('lost', $_->[0]), qr/paid.*\n.*shipped/, "$_->[0]: its topic has both versions of the row")
  foreach @histories;
unlike(list_records('lost', $_), qr/unavailable/, "$_: each UPDATE has its large value") foreach qw(adding dropping renaming);
is(list_warnings('lost'), list_warnings('kept'), 'both relays have the same warnings');
is(logged($relays{lost}, qr/moving_on has become/), 0, 'the log tells of no rename that the source has not made');
is(list_topics('lost'),   list_topics('kept'),   'both relays have written the same topics');
is(list_records('lost', 'growing') =~ s/^c \S+ |"//gmr, "{id:1}\n{id:2}\n{id:3}",
	'a mask for a new column holds under its earlier name too');
is(list_records('lost', 'born') =~ s/^c \S+ |"//gmr, "{gone:5,id:1}\n{id:2}",
	'a mask for a new table holds from its first change');

# The lost relay has followed these migrations, but has not sent them.
%tables = (people => $tables{people}, map { $_ => { mask => { pin => 'omit' } } } qw(growing born));
await_notes($source, 'lost');
query($relays{lost}, q(CALL kafka.pause('lm_lost')));
$relays{kept}->stop;
migrate('2');
query($source, q(INSERT INTO people VALUES (3, 'secret', 'Bern'); ALTER TABLE people DROP contact));
query($source, q(CREATE TABLE last (id int PRIMARY KEY)));
wait_until { read_notes($relays{lost}, $source) =~ /"name": "last"/ } 'the notes on the migrations';
delete $tables{people};
lose_relay($relays{lost}, $source);
$relays{kept}->start;
$relays{lost} = new_relay('last_successor');
start_sending('lost');
await_repairs();

foreach my $table ((map { "$_->[0]2" } @histories), 'moving2_on')
{
	is(list_records('lost', $table), list_records('kept', $table), "$table: the successor has sent the same changes");
}
like(list_records('lost', 'people'), qr/Bern/, 'a change from before the DROP of a hidden column is sent');
unlike(list_records('lost', $_, 1), qr/secret/, "$_ has no hidden value") foreach qw(people doomed growing born);
is(list_topics('lost'), list_topics('kept'), 'no further topic was written');
query($relays{$_}, "CALL kafka.verify('lm_$_')") foreach keys %relays;
is(list_unequal('lost'), list_unequal('kept'), 'the same topics equal their tables');

done_testing();
