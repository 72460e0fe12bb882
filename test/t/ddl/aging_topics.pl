# Kafka's own cleaner and retention run with a few seconds in place of a week, under writers and random migrations. The
# pipelines have only "include" and the cleaner's times, in the server and on a relay. A consumer from the first day and
# one that starts last must both end equal to the table. Only a new key or archiving may leave a warning instead.
use strict;
use warnings;

use JSON::XS ();
use List::Util qw(max shuffle uniq);
use Test::More;
use KafkaRequest ();
use ManagedSource;
use TransactionalKafka;

my $seed   = seed();
my $json   = JSON::XS->new->canonical;
my $broker = start_broker('aging', qw(log.retention.ms=3000 log.retention.check.interval.ms=300 log.cleaner.backoff.ms=200))
  ->address;

# Random migrations heal on these tables. The next two get a new key and lose a partition.
my @healing = qw(t1 t2 t3);
my @tables  = (@healing, qw(rekeyed archived));

# The writers leave the first 20 rows alone, so only the oldest records have them. One of the values is TOASTed.
my $setup = <<"SQL" . join '', map { <<"TABLE" } @tables;
CREATE SEQUENCE ids START 1000;
CREATE TABLE archived (id int PRIMARY KEY, n int, body text) PARTITION BY HASH (id);
CREATE TABLE archived_0 PARTITION OF archived FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE archived_1 PARTITION OF archived FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE PROCEDURE write_rows(tables text[], seed float) LANGUAGE plpgsql AS \$\$
DECLARE
	t text;
	few text;
BEGIN
	PERFORM setseed(seed);
	WHILE to_regclass('stop_writing') IS NULL LOOP
		t := tables[1 + floor(random() * cardinality(tables))];
		few := format('(SELECT id FROM %I WHERE id > 20 ORDER BY random() LIMIT 2)', t);
		BEGIN
			EXECUTE (ARRAY[
				format('INSERT INTO %I (id, n, body) SELECT nextval(''ids''), 0, ''new'' FROM generate_series(1, 3)', t),
				format('UPDATE %I SET n = n + 1 WHERE id IN %s', t, few),
				format('UPDATE %I SET n = n + 1 WHERE length(body) > 2000 AND id > 20', t),
				format('UPDATE %I SET id = nextval(''ids'') WHERE id IN %s AND length(body) < 2000', t, few),
				format('DELETE FROM %I WHERE id IN %s AND length(body) < 2000', t, few)])[1 + floor(random() * 5)];
		EXCEPTION WHEN undefined_table OR check_violation OR deadlock_detected OR object_not_in_prerequisite_state THEN
			NULL;
		END;
		COMMIT;
		PERFORM pg_sleep(@{[ by_tier(0.2, 0.02) ]});
	END LOOP;
END \$\$;
SQL
CREATE TABLE IF NOT EXISTS $_ (id int PRIMARY KEY, n int, body text);
INSERT INTO $_ SELECT i, 0, CASE WHEN i % 20 = 1 THEN (SELECT string_agg(md5(i || ' ' || j), '') FROM generate_series(1, 150) j)
	ELSE 'first' END FROM generate_series(1, 60) i;
TABLE

# Each returns the transactions of a migration. They get the table, its added columns, and a number for new names.
my %migrations = (
	add_default => sub { push @{ $_[1] }, "c$_[2]"; return "ALTER TABLE $_[0] ADD c$_[2] int NOT NULL DEFAULT $_[2]" },
	add_generated => sub { return "ALTER TABLE $_[0] ADD g$_[2] int GENERATED ALWAYS AS (id + $_[2]) STORED" },
	drop_column   => sub { return map { "ALTER TABLE $_[0] DROP $_" } splice @{ $_[1] }, 0, 1 },
	rename_column => sub {
		my ($table, $added, $number) = @_;
		my @old = splice @$added, 0, 1, "r$number";

		return @old ? "ALTER TABLE $table RENAME $old[0] TO r$number" : "ALTER TABLE $table ADD r$number int";
	},
	rewrite  => sub { return "ALTER TABLE $_[0] ALTER n TYPE bigint USING n + 1000" },
	vacuum   => sub { return "VACUUM FULL $_[0]" },
	truncate => sub {
		return "LOCK $_[0]; CREATE TEMP TABLE kept AS SELECT id, n, body FROM $_[0] WHERE id % 4 <> $_[2] % 4 OR id % 20 = 1; "
		  . "TRUNCATE $_[0]; INSERT INTO $_[0] (id, n, body) TABLE kept; DROP TABLE kept";
	},
	swap => sub {
		return "LOCK $_[0]; CREATE TABLE new_table (LIKE $_[0] INCLUDING ALL); "
		  . "INSERT INTO new_table (id, n, body) SELECT id, n + 1, body FROM $_[0] WHERE id % 5 <> $_[2] % 5 OR id % 20 = 1; "
		  . "DROP TABLE $_[0]; ALTER TABLE new_table RENAME TO $_[0]; ALTER INDEX new_table_pkey RENAME TO $_[0]_pkey";
	},
	lose_key => sub {
		return "ALTER TABLE $_[0] REPLICA IDENTITY FULL, DROP CONSTRAINT $_[0]_pkey",
		  "DELETE FROM $_[0] WHERE id = 2 + $_[2] % 18; INSERT INTO $_[0] (id, n, body) VALUES (nextval('ids'), 0, 'keyless')",
		  "ALTER TABLE $_[0] ADD PRIMARY KEY (id), REPLICA IDENTITY DEFAULT";
	});

# A consumer keeps the last row of each key. It never reads an offset twice.
sub new_consumer
{
	my ($pipeline, $table) = @_;
	return { topic => "$pipeline.public.$table", table => $table, next => 0, rows => {} };
}

sub poll
{
	my ($consumer) = @_;

	foreach my $record (consume($consumer->{topic}, broker => $broker, from => $consumer->{next} || 'beginning'))
	{
		my $row = defined $record->{payload} ? $json->decode($record->{payload})->{after} : undef;

		next if $record->{offset} < $consumer->{next};
		$consumer->{next} = $record->{offset} + 1;
		if ($row) { $consumer->{rows}{ $record->{key} } = $row; }
		else      { delete $consumer->{rows}{ $record->{key} }; }
	}
	return $consumer;
}

# Returns some rows that only the table (-) or only the consumer (+) has. A field that a record lacks counts as NULL.
sub compare
{
	my ($side, $consumer) = @_;
	my @columns = split /\n/, query($side->{source}, <<"SQL");
SELECT attname FROM pg_attribute WHERE attrelid = '$consumer->{table}'::regclass AND attnum > 0 AND NOT attisdropped
SQL
	my $format = sub { my ($row) = @_; return join ' ', map { "$_=" . ($row->{$_} // 'NULL') } @columns };
	my %count;

	$count{ $format->($json->decode($_)) }-- foreach split /\n/, query($side->{source}, "SELECT to_json(t) FROM $consumer->{table} t");
	$count{ $format->($_) }++ foreach values %{ $consumer->{rows} };
	my @different = map { ($count{$_} < 0 ? '- ' : '+ ') . s/(\w{40})\w+/$1.../gr } grep { $count{$_} } sort keys %count;
	return join "\n", splice @different, 0, 6;
}

sub list_warnings
{
	my ($side, $table) = @_;

	return query($side->{node},
		"SELECT kind, reason, auto_repair FROM kafka.warning WHERE topic = '$side->{name}.public.$table' AND NOT dismissed");
}

sub end_of
{
	my ($topic) = @_;
	return max(KafkaRequest::list_offsets($broker, $topic, 1, 1, -1));
}

# Waits until the cleaner has left at most one record of each key among those that the topics have now. $since has an
# offset for each topic, from which on no tombstone may be left. Somebody must write, because a segment ends only at a write.
sub await_cleaning
{
	my ($topics, $since) = @_;
	my %end = map { $_ => end_of($_) } @$topics;

	foreach my $topic (@$topics)
	{
		wait_until
		{
			my @old = grep { $_->{offset} < $end{$topic} } consume($topic, broker => $broker);
			@old == uniq(map { $_->{key} } @old) &&
			  !($since && grep { !defined $_->{payload} && $_->{offset} >= $since->{$topic} } @old);
		}
		"the cleaning of $topic";
	}
	return;
}

my $server = new_node('main');
my @sides  = (
	{ name => 'aging',         source => $server,              node => $server },
	{ name => 'aging_relayed', source => new_source('source'), node => new_node('relay') });

foreach my $side (@sides)
{
	create_server($side->{node}, broker => $broker);
	query($side->{source}, $setup);
	$side->{is_relay} = $side->{node} != $side->{source};
	if ($side->{is_relay})
	{
		create_relay($side->{node}, 'aging', $side->{source});
		catch_up($side->{node});
	}
	create_pipeline($side->{node}, $side->{name}, options => { include => 'public[.](' . join('|', @tables) . ')',
		topic_config => { 'max.compaction.lag.ms' => 6000, 'segment.ms' => 1000 } });
	$side->{first} = { map { $_ => poll(new_consumer($side->{name}, $_)) } @tables };
	$side->{writer} = background_sql($side->{source}, sprintf q(CALL write_rows('{%s}', %f)), join(',', @tables), rand);
}
query($server, q(SELECT kafka.produce('aging.events', 'soon forgotten')));
my @topics = map { $_->{topic} } map { @{ $_->{first} }{@healing} } @sides;

# Each migration comes at least once. A relay gets generated columns only from PostgreSQL 18 on.
my @steps = map { shuffle sort keys %migrations } 1 .. by_tier(1, 4);
my %added = map { $_ => [] } @healing;
await_cleaning(\@topics);
foreach my $number (1 .. @steps)
{
	my $step         = $steps[ $number - 1 ];
	my $table        = $healing[ rand @healing ];
	my @transactions = $migrations{$step}->($table, $added{$table}, $number);
	my $ends_worker  = rand() < 0.2;

	note "$step of $table";
	foreach my $side (grep { !$_->{is_relay} || $step ne 'add_generated' } @sides)
	{
		query($side->{source}, /^VACUUM/ ? $_ : "BEGIN; $_; COMMIT") foreach @transactions;
		terminate_worker($side->{node}, $side->{name}) if $ends_worker;
		poll($side->{first}{$table});
	}
	await_cleaning([ grep { /\.$table\z/ } @topics ]) if rand() < 0.3;
}
query($_->{source}, 'ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (n, id); DROP TABLE archived_0') foreach @sides;

foreach my $side (@sides)
{
	foreach my $table (@healing)
	{
		my $warnings;

		catch_up($side->{node}) if $side->{is_relay};
		eval { wait_until { ($warnings = list_warnings($side, $table)) eq '' } 'the repairs' };
		is($warnings, '', "$side->{name}: the migrations of $table have healed, with seed $seed");
	}
}

poll($_) foreach map { values %{ $_->{first} } } @sides;
await_cleaning(\@topics);
is(scalar consume('aging.events', broker => $broker), 0, 'retention has deleted an event that is as old as the rows');

foreach my $side (@sides)
{
	query($side->{source}, 'CREATE UNLOGGED TABLE stop_writing ()');
	$side->{writer}{run}->finish;
	is($side->{writer}{errors}, '', "$side->{name}: the writer has had no error");
	catch_up($side->{node}) if $side->{is_relay};
	settle($side->{node}, $side->{name});
	foreach my $table (@healing)
	{
		my $difference;

		eval { wait_until { ($difference = compare($side, poll($side->{first}{$table}))) eq '' } 'the last values' };
		is($difference, '', "$side->{name}: the consumer from the first day has table $table");
	}
}

# Now tombstones go too, except those that the cleaner has already dated. One row of each table keeps the segments ending.
my %since = map { $_ => end_of($_) } @topics;
KafkaRequest::alter_topic($broker, $_, 'delete.retention.ms' => 100) == 0 or die "$_ is not altered" foreach @topics;
wait_until { !grep { KafkaRequest::topic_setting($broker, $_, 'delete.retention.ms') != 100 } @topics } 'the new setting';
foreach my $side (@sides)
{
	my $updates = join '', map { "UPDATE $_ SET n = n + 1 WHERE id = 1; " } @healing;

	query($side->{source}, "DELETE FROM $_ WHERE id % 3 = 0") foreach @healing;
	catch_up($side->{node}) if $side->{is_relay};
	settle($side->{node}, $side->{name});
	$side->{writer} = background_sql($side->{source},
		"DO \$\$ BEGIN WHILE to_regclass('stop_ticking') IS NULL LOOP $updates COMMIT; PERFORM pg_sleep(0.2); END LOOP; END \$\$");
}
await_cleaning(\@topics, \%since);

foreach my $side (@sides)
{
	query($side->{source}, 'CREATE UNLOGGED TABLE stop_ticking ()');
	$side->{writer}{run}->finish;
	catch_up($side->{node}) if $side->{is_relay};
	settle($side->{node}, $side->{name});
	foreach my $table (@healing)
	{
		my $difference;

		eval { wait_until { ($difference = compare($side, poll(new_consumer($side->{name}, $table)))) eq '' } 'the last values' };
		is($difference, '', "$side->{name}: the consumer that starts last has table $table");
	}
	foreach my $table (qw(rekeyed archived))
	{
		my $difference = join '', map { compare($side, poll($_)) } $side->{first}{$table}, new_consumer($side->{name}, $table);

		ok($difference eq '' || list_warnings($side, $table) ne '', "$side->{name}: table $table is equal, or has a warning")
		  or diag $difference;
	}
	is(state_between_starts($side->{node}, $side->{name}), 'running', "$side->{name}: the pipeline runs");
}

done_testing();
