# What migrations send again with "resend_history": false: in the server, and through a relay with and without rows.
use strict;
use warnings;

use AutoRepair qw(becomes);
use Barrier ();
use KafkaRequest ();
use List::Util qw(uniq);
use ManagedSource;
use Test::More;
use Tier qw(is_check_all);
use TransactionalKafka;
use Verify qw(verification);

my $source = new_source('source', "client_min_messages = error\n");
my $relay  = new_relay('relay', "client_min_messages = error\nmax_worker_processes = 20\n");
my @tables = qw(added computed rewritten widened labelled rekeyed gapped parts unreported reindexed thinned);

# The relay stores the tables of the schema "stored". Those of "direct" are its own.
my @schemas = qw(direct stored unstored);

sub migrate { return run_in_schemas($relay, $source, $_[0], @schemas); }

# Each topic has the rows 1 to 3 of 20. history_none has never had the others, and history_cut has lost their records.
my @pipelines = ('history_cut', is_check_all() ? 'history_none' : ());
my %seen;

# Returns the ids in the records since the last call, with a minus for a tombstone.
sub take_ids
{
	my ($topic) = @_;
	my @records = consume($topic);

	splice @records, 0, $seen{$topic} // 0;
	$seen{$topic} += @records;
	return join ' ', sort { $a <=> $b } map { (value($_) ? '' : '-') . ($_->{key} =~ /(\d+)/)[0] }
	  grep { !value($_) || value($_)->{op} ne 'd' } @records;
}

sub await_repairs
{
	catch_up($relay);
	wait_until { query($relay, <<'SQL') eq '' } sub { 'the repairs: ' . query($relay, 'TABLE kafka.warnings') };
SELECT kind FROM kafka.warnings WHERE auto_repair IS NULL OR auto_repair ~ 'until the relay' OR retry_at IS NOT NULL
UNION ALL SELECT 'comparison' FROM kafka.relay_comparison
SQL
	Barrier::settle($relay, $_) foreach @pipelines;
	return;
}

sub list_warnings
{
	my ($pipeline, $table) = @_;

	return query($relay, "SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings
		WHERE pipeline = '$pipeline' AND \"table\" = '$table'::regclass");
}

# Expects these ids in all topics of a table. $stays: the warnings that are left, by pipeline or "pipeline.schema".
sub has_sent
{
	my ($table, $ids, $stays, $name) = @_;
	my (%got, %expected);

	foreach my $pipeline (@pipelines)
	{
		foreach my $schema (@schemas)
		{
			my $place = "$pipeline.$schema";

			$got{$place} = take_ids("$place.$table") . '; ' . list_warnings($pipeline, "$schema.$table");
			$expected{$place} = (ref $ids ? $ids->{$schema} // $ids->{relayed} : $ids) . '; ' .
			  ($stays->{$place} // $stays->{$pipeline} // '');
		}
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply(\%got, \%expected, $name) || diag explain \%got;
}

sub count_reads
{
	my (@names) = @_;

	$relay->stop;
	count_scanned($source, 'added');
	my %reads = map {
		$_ => query($source, "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables
			WHERE relid = 'unstored.$_'::regclass")
	} @names;
	$relay->start;
	wait_for_state($relay, $_, 'running') foreach @pipelines;
	return %reads;
}

create_relay($relay, 'history', $source, q(options => '{"store": "stored[.].*"}'));
query($_ eq 'direct' ? $relay : $source, "CREATE SCHEMA $_") foreach @schemas;
migrate(join '; ', "CREATE TYPE state AS ENUM ('new')",
	(map { "CREATE TABLE $_ (id int PRIMARY KEY, v text, n int)" . ($_ eq 'parts' && ' PARTITION BY RANGE (id)') }
		  @tables),
	"ALTER TABLE labelled ADD state state DEFAULT 'new'",
	'CREATE TABLE parts_1 PARTITION OF parts FOR VALUES FROM (1) TO (2)',
	'CREATE TABLE parts_2 PARTITION OF parts FOR VALUES FROM (2) TO (99)',
	map { "INSERT INTO $_ (id, v) SELECT generate_series(1, 20), 'a'" } @tables);
catch_up($relay);

my %options = (include => '(direct|stored|unstored)[.].*', follow => 'name', auto_repair => 'all',
	resend_history => \0, topic_partitions => 1);
create_pipeline($relay, $_, options => { %options, snapshot => /none/ ? 'none' : 'initial' }) foreach @pipelines;
my @names = map { my $schema = $_; map { "$schema.$_" } @tables } @schemas;
KafkaRequest::empty_partition(broker(), "history_cut.$_") == 0 or die "the records of $_ stay" foreach @names;
migrate(join '; ', map { "UPDATE $_ SET n = 1 WHERE id <= 3" } @tables);
await_repairs();
$seen{"history_cut.$_"} = $seen{"history_none.$_"} = 3 foreach @names;

my %before = count_reads(qw(added parts_1));

# Small tables are repaired in groups, and a migration of one member lets all begin anew. So this repair runs alone.
migrate('ALTER TABLE added ADD urgent boolean NOT NULL DEFAULT false');
await_repairs();
migrate($_) foreach 'ALTER TABLE computed ADD token uuid DEFAULT gen_random_uuid()',
  'ALTER TABLE rewritten ALTER v TYPE text USING upper(v)',
  'ALTER TABLE widened ALTER id TYPE bigint',
  "ALTER TYPE state RENAME VALUE 'new' TO 'open'",
  'ALTER TABLE rekeyed ALTER id TYPE int USING id + 100',
  'ALTER TABLE parts DETACH PARTITION parts_1',
  'CREATE UNIQUE INDEX fresh ON reindexed (id); ALTER TABLE reindexed DROP CONSTRAINT reindexed_pkey; '
  . 'ALTER TABLE reindexed ADD PRIMARY KEY USING INDEX fresh',
  'ALTER TABLE thinned DROP CONSTRAINT thinned_pkey; DELETE FROM thinned WHERE id = 20; ALTER TABLE thinned ADD PRIMARY KEY (id)',
  'ALTER TABLE gapped ALTER v TYPE text USING upper(v); ALTER TABLE gapped REPLICA IDENTITY NOTHING; '
  . 'DELETE FROM gapped WHERE id = 20; ALTER TABLE gapped REPLICA IDENTITY DEFAULT';
query($relay, 'ALTER TABLE direct.unreported ALTER v TYPE text USING upper(v)');
migrate_unreported($source, "ALTER TABLE $_.unreported ALTER v TYPE text USING upper(v)") foreach qw(stored unstored);
await_files($relay, $source, qw(stored.unreported unstored.unreported));
await_repairs();

has_sent('added',    '1 2 3', { history_cut => 'column_added' },
	'a column with a default sends only the rows that the topic has');
has_sent('computed', '1 2 3', { history_cut => 'column_added' },
	'a column with a volatile default sends only the rows that the topic has');
has_sent('rewritten', '1 2 3', { history_cut => 'rewritten' },
	'a rewrite sends only the rows that the topic has, and its warning stays if others have expired');
has_sent('unreported', '1 2 3', { history_cut => 'rewritten' },
	'a rewrite that no event trigger has reported sends only the rows that the topic has');
has_sent('labelled', '1 2 3', { history_cut => 'label_renamed' },
	'a renamed label sends only the rows that the topic has, and its warning stays if others have expired');
has_sent('widened', '', { 'history_cut.unstored' => 'skipped' }, 'a key of a wider type sends nothing');
has_sent('rekeyed', { direct => join(' ', 101 .. 120), relayed => join(' ', -3 .. -1, 101 .. 120) },
	{ history_cut => 'skipped', 'history_cut.direct' => 'key_changed' },
	'new keys send all rows, and only a relay takes old keys of the same form for deleted rows');
has_sent('gapped', join(' ', 1 .. 19), { history_cut => 'skipped', 'history_cut.direct' => 'redefined' },
	'a rewrite with lost changes sends all rows, and its warning stays because the deleted key has expired');
has_sent('reindexed', '', {}, 'a key that one transaction drops and adds again sends nothing');
has_sent('thinned', join(' ', 4 .. 19), { history_cut => 'skipped', 'history_cut.direct' => 'key_changed redefined' },
	'a DELETE between the two statements counts as a lost change');
has_sent('parts_1', '', {}, 'a detached partition gets no snapshot');
is(join(' ', uniq map { value((consume("$pipelines[-1].$_.rewritten"))[-1])->{after}{v} } @schemas),
	'A', 'the rows that are sent again have the new values');
is(verification($relay, $pipelines[-1], 'unstored.added'), 'expired: 3 matching, 17 expired, 3 repaired',
	'the rows that a repair has spared raise no alert');

my %after = count_reads(qw(added parts_1));
is($after{parts_1} - $before{parts_1}, 0, 'a detached partition is not read at the source');
note "rows that the repairs have read: ", $after{added} - $before{added};
cmp_ok($after{added} - $before{added}, '<=', @pipelines * (20 + 15),
	'each repair reads the table at the source only once');

# The topic of parts has the stale key of the detached partition.
my $log = -s $relay->logfile;
migrate('ALTER TABLE parts ALTER v TYPE text USING upper(v); ALTER TABLE rewritten ADD nullable int');
await_repairs();
has_sent('parts', '2 3', { history_cut => 'partition_removed rewritten', history_none => 'partition_removed' },
	'after a partition was detached, a rewrite sends only the rows that the topic has');
ok(!logged($relay, qr/auto_repair .* table \w+\.(rewritten|labelled|widened)/, $log),
	'a warning that stays causes no further repair, even after DDL');

my $stays = q(FROM kafka.warnings WHERE "table"::text ~ 'rewritten|labelled|unstored.widened');
query($relay, $_) foreach split /\n/, query($relay, "SELECT substring(hint FROM '^CALL .*?[)]') $stays");
is(query($relay, "SELECT kind $stays"), 'skipped', 'the hints remove the warnings that have stayed, unless of keys');
is(take_ids('history_cut.unstored.rewritten'), join(' ', 4 .. 20), 'a hint sends the expired rows');

query($relay, q(SELECT kafka.alter_pipeline('history_cut', '{"resend_history": true}')));
becomes($relay, q(SELECT kind FROM kafka.warnings WHERE kind = 'rewritten'), '',
	'without the option auto_repair settles the warnings that have stayed');

$_->stop foreach $relay, $source;
done_testing();
