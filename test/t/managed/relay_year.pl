# A year of a relay's operation, and what it costs. An aged source meets routine work while its application writes, and
# the topics lack its old rows. After each event the test compares the records with the application's journal, and
# counts the further records and the rows that the relay has read. Beside each event that makes the relay compare, a
# difference is planted, which must reach its topic.
#
# TK_EVENTS=repack,cluster+upgrade chooses the events; those that a plus joins are counted together. TK_ROUNDS repeats
# them in random order, and TK_ROWS is the size of a table. "make year" sets the last two.
use strict;
use warnings;

use AgedShop qw($PLACEHOLDER @TABLES create_shop start_writers await_writes stop_writers take_journal fetch_rows);
use JSON::XS ();
use List::Util qw(shuffle sum0 uniq);
use ManagedSource;
use PostgreSQL::Test::Utils qw(system_or_bail);
use ShopConsumer ();
use ShopRelay ();
use SourceUpgrade qw(upgrade_source run_pg_upgrade);
use Test::More;
use TransactionalKafka;

chomp(my $shared = qx(pg_config --sharedir));
plan skip_all => 'it needs pg_partman and pg_repack, which test/setup/install gets only for the PostgreSQL of Debian'
  if $ENV{TK_SOURCE_INSTALL} || grep { !-e "$shared/extension/$_.control" } qw(pg_partman pg_repack);

my $rows     = $ENV{TK_ROWS}   || 1000;
my $rounds   = $ENV{TK_ROUNDS} || 1;
my $shop     = ShopRelay->new;
my $consumer = ShopConsumer->new($shop->kafka->address);
my $json     = JSON::XS->new->canonical->allow_nonref;
my $serial   = 0;

my %has_retention = map { $_ => 1 } qw(customers orders returns visits);

# The warnings that are true, and that nobody dismisses; the detached partitions, and the ids of their visits
my (%is_true, %detached, %is_detached);

sub at_source { my ($sql) = @_; return query($shop->source, $sql); }
sub migrate   { my (@statements) = @_; at_source("SET ROLE app; $_") foreach @statements; return; }
sub count_rows { my ($table) = @_; return at_source("SELECT count(*) FROM $table"); }

sub list_partitions
{
	return split /\n/, at_source(q(SELECT relid FROM pg_partition_tree('visits')
		WHERE isleaf AND relid::text !~ 'default' ORDER BY relid::text));
}

# Runs the function while the relay can't learn of a new file, so that it sees only the outcome of all steps.
sub run_unseen
{
	my ($steps) = @_;
	my $holder = open_session($shop->relay);

	$holder->($_) foreach 'BEGIN', 'LOCK kafka.relay_table';
	$steps->();
	$holder->('COMMIT');
	return;
}

# Inserts a row that the writers leave alone, and returns the condition for it. The row's topic will have it.
sub insert_victim
{
	my ($table) = @_;
	my $id = $table =~ /orders|returns/ ? 'audit.uuid(' . -++$serial . ')' : -++$serial;

	at_source($table eq 'visits'
		? "INSERT INTO visits (id, amount, day) VALUES ($id, 0, current_date - 1)"
		: "INSERT INTO $table (id, amount) VALUES ($id, 0)");
	return "id = $id";
}

sub hold_writers
{
	my ($steps) = @_;

	stop_writers($shop->source);
	$steps->();
	start_writers($shop->source, $rows);
	return;
}

#
# The events. Each returns what it may cost, beyond the application's own changes. By default that is nothing.
#
#   compared     the tables or partitions that may be read once; twice if they are named twice
#   repaired     the tables whose topics may get the keys that they have once more
#   mended       the tables whose topics may get one record, for a planted difference
#   resent       the tables that have lost changes, whose repairs have no limits
#   warned       the warnings that are true from now on
#   refetched    the tables whose fetched rows may come twice, because Kafka doesn't tell which of them it has
#   inherited    the tables whose rows may come again after an UPDATE that has kept a TOASTed value, because a
#                successor can't tell whether the lost pipeline has sent that value
#   interrupted  the tables whose fetches of TOASTed values may be repeated
#

my @toasted     = qw(documents orders);
my @interrupted = (interrupted => \@toasted);

# A warning stays where consumers may still have expired rows, with their old values.
sub list_lasting { my ($kind, @tables) = @_; return [ map { "$_ $kind" } grep { $has_retention{$_} } @tables ]; }

sub vacuum_full { migrate(map { "VACUUM FULL $_" } @TABLES, 'outbox'); return; }
sub reindex     { migrate('REINDEX SCHEMA public', 'REINDEX TABLE CONCURRENTLY orders'); return; }

sub cluster
{
	migrate(map { "CLUSTER $_ USING ${_}_pkey" } grep({ !/visits/ } @TABLES), list_partitions());
	return;
}

sub repack
{
	system_or_bail('pg_repack', '-h', $shop->source->host, '-p', $shop->source->port, qw(-d postgres --no-order),
		'--table=' . (list_partitions())[-3], map { "--table=$_" } qw(customers documents orders payments));
	return;
}

# A new column right after a new file leaves a doubt, because it may have had a default that was computed.
sub doubtful_file
{
	my @tables    = by_tier([qw(documents orders)], [qw(documents orders payments)])->@*;
	my $partition = (list_partitions())[0];

	$serial++;
	run_unseen(sub {
		migrate(map { "VACUUM FULL $_" } @tables, $partition);
		migrate(map { "ALTER TABLE $_ ADD note_$serial int" } @tables, 'visits');
	});
	return (compared => [ @tables, $partition ]);
}

# VACUUM FULL follows a rewrite that no event trigger has reported, and that has changed one value. The comparison that
# finds it is followed by that of the repair.
sub hidden_rewrite
{
	my @tables = by_tier(['payments'], [qw(customers documents orders payments visits)])->@*;
	my %victim = map { $_ => insert_victim($_) } @tables;

	run_unseen(sub {
		foreach my $table (@tables)
		{
			my $type = at_source("SELECT pg_typeof(amount) FROM $table LIMIT 1");

			migrate_unreported($shop->source,
				"ALTER TABLE $table ALTER amount TYPE $type USING amount + ($victim{$table})::int");
			migrate("VACUUM FULL $table");
		}
	});
	return (compared => [ (@tables) x 2 ], mended => \@tables, warned => list_lasting('rewritten', @tables));
}

sub restart_relay { $shop->relay->restart; return @interrupted; }

# The wanted keys of a checkpoint that the crash has aborted are stored once more (src/decode/wanted_rows.c).
sub crash_relay
{
	crash($shop->relay);
	await_writes($shop->source);
	$shop->relay->start;
	return (@interrupted, refetched => \@toasted);
}

sub restart_source { hold_writers(sub { $shop->source->restart }); return @interrupted; }

sub crash_source
{
	$shop->save_reads;
	hold_writers(sub { crash($shop->source); $shop->source->start });
	return @interrupted;
}

sub kafka_outage
{
	$shop->kafka->suspend;
	relay_becomes($shop->relay, qr/^running\|the source keeps its WAL until pipeline/, 'the relay waits for Kafka');
	$shop->kafka->resume;
	return @interrupted;
}

sub restart_kafka
{
	$shop->kafka->stop;
	await_writes($shop->source);
	$shop->kafka->start;
	return @interrupted;
}

sub new_password
{
	$shop->change_password('secret_' . ++$serial, sub {
		at_source(q(SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'relay'));
		relay_becomes($shop->relay, qr/^retrying\|.*password authentication/s, 'the old password fails');
	});
	return @interrupted;
}

sub new_partition
{
	my $before = () = list_partitions();

	migrate('UPDATE partman.part_config SET premake = premake + 1, infinite_time_partitions = true',
		'SELECT partman.run_maintenance()');
	cmp_ok(scalar(() = list_partitions()), '>', $before, 'pg_partman has created a partition');
	at_source('INSERT INTO visits (id, amount, day) SELECT -' . ++$serial . ', 0, current_date + premake
		FROM partman.part_config');
	return;
}

# A row that was read before the ALTER lacks the column, and is read again.
sub nullable_column
{
	$serial++;
	migrate(map { "ALTER TABLE $_ ADD note_$serial text" } @TABLES, 'outbox');
	return @interrupted;
}

sub add_column
{
	my ($definition, @tables) = @_;

	$serial++;
	migrate(map { "ALTER TABLE $_ ADD extra_$serial $definition" } @tables, 'outbox');
	return (compared => \@tables, repaired => \@tables, warned => list_lasting('column_added', @tables));
}

sub default_column  { return add_column('boolean NOT NULL DEFAULT false', by_tier(['documents'], \@TABLES)->@*); }
sub computed_column { return add_column('uuid DEFAULT gen_random_uuid()', by_tier(['orders'],    \@TABLES)->@*); }

sub rewrite
{
	my @tables = by_tier([qw(customers visits)], \@TABLES)->@*;

	migrate(map { "ALTER TABLE $_ ALTER amount TYPE bigint USING amount + 1" } @tables);
	return (compared => \@tables, repaired => \@tables, warned => list_lasting('rewritten', @tables));
}

# The keys stay, but nothing proves that for the expired rows.
sub rewrite_key
{
	migrate('ALTER TABLE returns ALTER id TYPE uuid USING id::text::uuid');
	return (compared => ['returns'], warned => ['returns skipped']);
}

sub detach_partition
{
	my $oldest = (list_partitions())[0];
	my $days   = at_source("SELECT current_date - max(day) - 1 FROM $oldest");

	migrate("UPDATE partman.part_config SET retention = '$days days'", 'SELECT partman.run_maintenance()');
	isnt((list_partitions())[0], $oldest, 'pg_partman has detached the oldest partition');
	$detached{$oldest} = 1;
	$is_detached{$_} = 1 foreach split /\n/, at_source("SELECT id FROM $oldest");
	return (warned => ['visits partition_removed']);
}

# If the lock comes before the tap's read, it keeps the relay from fetching a value whose placeholder is in Kafka.
sub lost_volume
{
	my $holder = open_session($shop->source);
	my $id     = -1_000_000 - 5 * ++$serial;

	at_source("INSERT INTO documents (id, amount, body) VALUES ($id, 0, audit.body($id))");
	$holder->('BEGIN', "UPDATE documents SET amount = 1 WHERE id = $id", 'COMMIT AND CHAIN', 'LOCK documents');
	wait_until { $consumer->poll; $consumer->get_rows('documents')->{$id}{amount} } 'the record';
	lose_relay($shop->relay, $shop->source);
	$holder->('COMMIT');
	await_writes($shop->source);
	$shop->deploy;
	return (@interrupted, inherited => \@toasted);
}

# Although the user vouches that nobody writes meanwhile, one row of each of these tables is updated.
sub upgrade_beside_writes
{
	my (@tables) = @_;
	my @updates  = map { "UPDATE $_ SET amount = 1 WHERE " . insert_victim($_) } @tables;
	my $upgrade  = sub {
		$shop->save_reads;
		$shop->use_source(run_pg_upgrade(@_));
		at_source(join '; ', 'SET session_replication_role = replica', @updates);
		return $shop->source;
	};

	# Another version would lack pg_partman.
	local $ENV{TK_NEW_PG_CONFIG} = '';
	hold_writers(sub {
		upgrade_source($shop->relay, $shop->source, 'source_' . ++$serial,
			by => $upgrade, configuration => $ShopRelay::SOURCE_SETTINGS, administrator => 'admin');
	});
	return (compared => [ @TABLES, keys %detached ], resent => \@tables);
}

sub upgrade       { return upgrade_beside_writes(qw(refunds returns)); }
sub false_upgrade { return upgrade_beside_writes(qw(customers orders visits)); }

my @short = qw(repack+vacuum_full+new_partition+nullable_column default_column+computed_column
  cluster+reindex+detach_partition restart_relay+restart_source+new_password+kafka_outage doubtful_file
  hidden_rewrite+rewrite+rewrite_key lost_volume upgrade);
my @long = (map({ split /\+/ } @short), qw(restart_kafka crash_relay crash_source false_upgrade));

#
# The checks after each event
#

sub format_counts
{
	my ($counts) = @_;
	return join(', ', map { "$_ $counts->{$_}" } grep { $counts->{$_} } sort keys %$counts) || 'none';
}

# Returns the counts that are above their limits.
sub list_excess
{
	my ($counts, $limits) = @_;

	return join ', ', map { "$_ $counts->{$_} > " . ($limits->{$_} // 0) }
	  grep { $counts->{$_} > ($limits->{$_} // 0) } sort keys %$counts;
}

# Returns the changes as their records must have them. The relay may have found no way to read an unchanged body, as
# when the row was deleted, and then the record has the placeholder.
sub expect_changes
{
	my ($journal, $found) = @_;
	my %expected;

	foreach my $key (keys %$journal)
	{
		while (my ($n, $change) = each @{ $journal->{$key} })
		{
			my ($op, $row, $keeps_value) = @$change;
			my $sent = (($found->{$key} // [])->[$n] // [])->[1];

			$row = { %$row, body => $PLACEHOLDER } if $keeps_value && $sent && $sent->{body} eq $PLACEHOLDER;
			push @{ $expected{$key} }, [ $op, $row ];
		}
	}
	return \%expected;
}

sub list_wrong_changes
{
	my ($found, $expected) = @_;
	my @wrong =
	  grep { $json->encode($found->{$_}) ne $json->encode($expected->{$_}) } uniq keys %$found, keys %$expected;

	return join "\n", map { "$_: " . $json->encode([ $found->{$_}, $expected->{$_} ]) } splice @wrong, 0, 3;
}

# A record from before ADD COLUMN lacks the column.
sub list_wrong_rows
{
	my ($table) = @_;
	my $sent    = $consumer->get_rows($table);
	my $present = fetch_rows($shop->source, $table, keys %$sent);

	return map { "$table $_" } grep {
		my ($ours, $theirs) = ($sent->{$_}, $present->{$_});

		!$theirs
		  ? $table ne 'visits' || !$is_detached{$_}
		  : grep { ($ours->{$_} // 'null') ne ($theirs->{$_} // 'null') } keys %$theirs;
	} sort keys %$sent;
}

sub limit_records
{
	my ($allowed, $counts, $journal) = @_;
	my %keeping;

	$keeping{s/ .*//r} += grep { $_->[2] } @{ $journal->{$_} } foreach keys %$journal;
	return {
		map({ $_ => $counts->{fetches}{$_} } @{ $allowed->{refetched} }),
		map({ $_ => $keeping{$_} } @{ $allowed->{inherited} }),
		map({ $_ => 1 } @{ $allowed->{mended} }),
		map { $_ => scalar keys %{ $consumer->get_rows($_) } } @{ $allowed->{repaired} }
	};
}

# A comparison reads a table once, and a few rows again: the last keys, and rows that have just changed. A repair reads
# a row once more to send it. The consumer takes some records of a repair for fetched values.
#
# An UPDATE that keeps a TOASTed value has its row read once, or twice if its batch was read before queries saw its
# commit. A placeholder costs another read. A stream that begins again may repeat these reads.
sub limit_reads
{
	my ($allowed, $counts, $journal) = @_;
	my %limits = %{ $counts->{fetches} };

	$limits{s/ .*//r} += 2 * grep { $_->[2] } @{ $journal->{$_} } foreach keys %$journal;
	$limits{$_} *= 2 foreach grep { $limits{$_} } uniq @{ $allowed->{interrupted} };

	# Only a second read tells that the keys of a detached partition are stale.
	$limits{$_} += int(1.1 * count_rows($_)) + 10
	  foreach map { $_ eq 'visits' && %detached ? ($_, $_) : $_ } @{ $allowed->{compared} };
	$limits{$_} += ($counts->{further}{$_} // 0) + ($counts->{fetches}{$_} // 0)
	  foreach uniq map { @{ $allowed->{$_} } } qw(repaired mended);
	return \%limits;
}

# The reads of a partition count for its root, unless the partition has a limit of its own.
sub group_reads
{
	my ($reads, $limits) = @_;
	my %grouped;

	$grouped{ $limits->{$_} ? $_ : s/^visits_.*/visits/r } += $reads->{$_} foreach keys %$reads;
	return \%grouped;
}

sub check_costs
{
	my ($name, $allowed) = @_;

	$shop->await_rest;
	$consumer->poll;
	my $counts  = $consumer->take_counts;
	my $journal = take_journal($shop->source);
	my $limits  = limit_reads($allowed, $counts, $journal);
	my $reads   = group_reads($shop->take_reads, $limits);

	note "$name: ", sum0(map { scalar @$_ } values %{ $counts->{changes} }), ' changes; fetched values: ',
	  format_counts($counts->{fetches}), '; further records: ', format_counts($counts->{further}), '; rows read: ',
	  format_counts($reads);
	delete @$_{ @{ $allowed->{resent} } } foreach @$counts{qw(further revived)}, $reads;
	delete $reads->{customers};

	# Nothing tells the keys of the detached partitions from those of lost deletes.
	$is_true{'visits skipped'} = 1
	  if grep({ $_ eq 'visits' } @{ $allowed->{resent} })
	  && grep { $is_detached{$_} } keys %{ $consumer->get_rows('visits') };
	is(list_wrong_changes($counts->{changes}, expect_changes($journal, $counts->{changes})), '',
		"$name: each change comes once");
	is(join(', ', map { list_wrong_rows($_) } @TABLES), '', "$name: each key of a topic has its table's row");
	is(list_excess($counts->{further}, limit_records($allowed, $counts, $journal)), '', "$name: no needless record is sent");
	is(format_counts($counts->{revived}), 'none', "$name: no old row is sent");
	is(list_excess($reads, $limits), '', "$name: no needless row is read");
	is(join(', ', $shop->list_warnings), join(', ', sort keys %is_true), "$name: only the true warnings stay")
	  or diag query($shop->relay, 'SELECT "table", kind, reason, auto_repair FROM kafka.warnings');
	return;
}

sub run_events
{
	my (@names) = @_;
	my %allowed = map { $_ => [] } qw(compared repaired mended resent warned refetched inherited interrupted);

	start_writers($shop->source, $rows);
	foreach my $name (@names)
	{
		die "no such event: $name\n" unless grep { $_ eq $name } @long;
		my %costs = main->can($name)->();

		push @{ $allowed{$_} }, @{ $costs{$_} } foreach keys %costs;
		await_writes($shop->source);
		$shop->await_work;
	}
	stop_writers($shop->source);
	$is_true{$_} = 1 foreach @{ $allowed{warned} };

	# A repair that sends all rows also settles the warnings about the values of expired rows.
	delete @is_true{ map { ("$_ rewritten", "$_ column_added") } @{ $allowed{resent} } };
	check_costs(join('+', @names) || 'the end', \%allowed);
	$consumer->expire('year.') if @{ $allowed{resent} };
	return;
}

seed();
create_shop($shop->source, $rows, $rounds + 3);
$shop->deploy;
$shop->await_rest;
$consumer->poll;
is(format_counts($consumer->take_counts->{further}), "customers $rows, orders $rows, returns 100, visits $rows",
	'the consumer counts the rows of the snapshots');
is(join(' ', map { $_->{orders} >= $rows, grep { /documents|payments/ } keys %$_ } $shop->take_reads), 1,
	'the source counts the reads of a snapshot, and none for "snapshot": "none"');

my @chosen = $ENV{TK_EVENTS} ? split /,/, $ENV{TK_EVENTS} : by_tier(\@short, \@long)->@*;
foreach my $round (1 .. $rounds)
{
	$consumer->expire('year.');
	run_events(split /\+/) foreach $round == 1 ? @chosen : shuffle @chosen;
}

# What the last event has left for later would show here.
run_events();
is(query($shop->relay, 'SELECT state FROM kafka.relays'), 'running', 'the relay runs');

done_testing();
