# From version 5.1 on, the retention of the real pg_partman drops a detached partition from each publication. That must
# neither fail nor lose a change, whether the publication is a relay's or a pipeline's.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

chomp(my $shared = qx(pg_config --sharedir));
my ($control) = grep { -e } map { "$_$shared/extension/pg_partman.control" } $ENV{TK_STAGE}, '';

plan skip_all => 'it needs pg_partman 5.1 or later, which test/setup/install gets only for the PostgreSQL of Debian'
  if !$control || slurp_file($control) =~ /^default_version = '(?:4|5\.0)/m;

# The partitions events_p0 to events_p90 have one row each, whose id is their lower bound.
sub create_events
{
	my ($node) = @_;

	$node->safe_psql('postgres', <<'SQL');
CREATE ROLE app LOGIN;
ALTER DATABASE postgres OWNER TO app;
CREATE SCHEMA archive AUTHORIZATION app;
CREATE SCHEMA partman AUTHORIZATION app;
CREATE EXTENSION pg_partman SCHEMA partman;
GRANT ALL ON ALL TABLES IN SCHEMA partman TO app;
SET ROLE app;
CREATE TABLE events (id int PRIMARY KEY, what text) PARTITION BY RANGE (id);
SELECT partman.create_parent('public.events', 'id', p_interval => '10', p_premake => 9);
INSERT INTO events SELECT generate_series(0, 90, 10);
SQL
	return;
}

# Lets the maintenance detach the partitions up to this lower bound. Returns the error, if there is one.
sub retire
{
	my ($node, $bound, %o) = @_;
	my %settings = (schema => 'NULL', keep_index => 'true', keep_table => 'true', %{ $o{settings} // {} });
	my $settings = join ', ', map { "retention_$_ = $settings{$_}" } sort keys %settings;

	return try_sql($node, <<"SQL");
BEGIN;
SET LOCAL client_min_messages = error;
SET LOCAL ROLE @{[ $o{role} // 'app' ]};
UPDATE partman.part_config SET retention = 80 - $bound, $settings;
SELECT partman.run_maintenance();
@{[ $o{then} // '' ]};
COMMIT;
SQL
}

sub list_operations { my ($topic) = @_; return join '', map { / ([rcud]) / } list_changes($topic); }

sub list_warnings
{
	my ($node) = @_;

	return query($node, q(SELECT string_agg("table" || ' ' || kind, ', ' ORDER BY "table"::text, kind)
		FROM kafka.warnings WHERE kind <> 'partition_removed'));
}

sub list_retired
{
	my ($node, $pipeline) = @_;

	return query($node, qq(SELECT "table" FROM kafka.pipeline_tables WHERE pipeline = '$pipeline' AND "table"::text ~ '_p'));
}

# Pipelines in the server. The publications of the second one have the partitions.
{
	my $node = new_node('main');

	create_server($node);
	create_events($node);
	create_pipeline($node, 'retained', options => { include => 'public\..*' });
	create_pipeline($node, 'retained_leaves', options => { include => 'public\..*', partitions => 'leaf' });
	is(retire($node, 0), '', "the application's role retires a partition that is in a pipeline");
	is(retire($node, 10, role => 'NONE'), '', 'a superuser retires such a partition');
	is(list_retired($node, 'retained'), '', 'the retired tables do not join by the pattern');
	is(list_warnings($node), '', 'the retired tables have no warning');
	query($node, q(SELECT kafka.add_table('retained', 'events_p0')));
	settle($node, 'retained');
	query($node, q(UPDATE events_p0 SET what = 'late'));
	foreach my $pipeline (qw(retained retained_leaves))
	{
		settle($node, $pipeline);
		is(list_operations("$pipeline.public.events_p0"), 'ru', "$pipeline: the table is sent as after any other DETACH");
	}

	my $own = query($node, q(SELECT min(pubname) FROM pg_publication_tables WHERE tablename = 'events_p10'));

	like(try_sql($node, "DO \$\$ BEGIN ALTER PUBLICATION $own DROP TABLE events_p0; END \$\$"),
		qr/ERROR: .*pipeline "retained_leaves"/, "a later transaction can't take the table out of the pipeline's publication");
	like(try_sql($node, "BEGIN; ALTER TABLE events DETACH PARTITION events_p20;
		ALTER PUBLICATION $own DROP TABLE events_p20"),
		qr/ERROR: .*pipeline "retained_leaves"/, 'a command that the user has typed is refused, and not skipped');
	query($node, 'CREATE PUBLICATION theirs FOR TABLE events_p20');
	is(retire($node, 20, role => 'NONE'), '', "a superuser retires a partition that is in a user's publication too");
	is(query($node, q(SELECT count(*) FROM pg_publication_tables WHERE pubname = 'theirs')),
		0, "the table has left the user's publication");
	query($node, q(CALL kafka.drop_pipeline('retained_leaves', force => true)));
	is(retire($node, 30, settings => { schema => q('archive') }), '', "a partition moves to a schema that isn't sent");
	is(list_warnings($node), '', 'no warning claims that this partition has left rows in a topic of its own');
	$node->stop;
}

# The maintenance runs while a relay is lost.
{
	my $node   = new_node('unattended', "shared_preload_libraries = ''");
	my $deploy = sub {
		my $relay = new_relay(@_);

		create_relay($relay, 'lost', $node,
			q(include => 'public\..*', options => '{"store": false, "confirm": "kafka", "adopt": true}'));
		create_pipeline($relay, 'retention_lost', options => { include => 'public\..*', topic_partitions => 1 });
		catch_up($relay);
		settle($relay, 'retention_lost');
		return $relay;
	};

	create_events($node);
	my $relay = $deploy->('lost');
	await_notes($node);
	lose_relay($relay, $node);
	query($node, q(UPDATE events SET what = 'last' WHERE id <= 10));
	is(retire($node, 0) . retire($node, 10, settings => { schema => q('archive') }), '', 'two partitions are retired');
	query($node, 'INSERT INTO events_p100 VALUES (100)');
	$relay = $deploy->('successor');
	is(list_operations('retention_lost.public.events'), 'r' x 10 . 'uuc',
		"the root's topic gets their last changes, and the row of a new partition once");
	is(list_retired($relay, 'retention_lost'), '', 'the retired tables stay out, as after any other DETACH');
	is(list_warnings($relay), '', 'no warning calls for a repair');
	query($relay, q(SELECT kafka.add_table('retention_lost', 'events_p0')));
	settle($relay, 'retention_lost');
	is(list_operations('retention_lost.public.events_p0'), 'r', 'add_table() sends a retired table');
	$_->stop foreach $relay, $node;
}

# Two relays of one source, of which one stores no rows
my $source = new_node('source', "shared_preload_libraries = ''");
my %relays = map { $_ => new_relay($_) } qw(kept passed);

create_events($source);
foreach my $name (sort keys %relays)
{
	my $store = $name eq 'kept' ? 'true' : 'false';

	create_relay($relays{$name}, $name, $source, qq(include => 'public\\..*', options => '{"store": $store}'));
	create_pipeline($relays{$name}, "retention_$name", options => { include => '(public|archive)\..*' });
}

sub await_relays
{
	foreach my $name (sort keys %relays)
	{
		catch_up($relays{$name});
		settle($relays{$name}, "retention_$name");
	}
	return;
}

sub ask_relays { my ($sql) = @_; return [ map { query($relays{$_}, $sql) } sort keys %relays ]; }

await_relays();
my $count_doubts = 'SELECT sum(doubts) FROM kafka.relay_table';
my $doubts       = ask_relays($count_doubts);

is(retire($source, 10), '', "the application's role retires two partitions at a relay's source");
is(retire($source, 20, role => 'NONE'), '', 'a superuser retires a partition there');
is(retire($source, 30, settings => { schema => q('archive') }), '', 'a partition moves to a schema of archives');
await_relays();
is_deeply(ask_relays($count_doubts), $doubts, 'no copy is in doubt, so no relay compares one with the source');

my @retired = qw(public.events_p0 public.events_p10 public.events_p20 archive.events_p30);

foreach my $name (sort keys %relays)
{
	is(list_retired($relays{$name}, "retention_$name"), '', "$name: the retired tables do not join by the pattern");
	is(list_warnings($relays{$name}), '', "$name: the retired tables have no warning")
	  or diag query($relays{$name}, 'SELECT * FROM kafka.warning');
	query($relays{$name}, "SELECT kafka.add_table('retention_$name', '$_')") foreach @retired;
}
await_relays();
query($source, "UPDATE $_ SET what = 'late'") foreach @retired;
await_relays();
foreach my $name (sort keys %relays)
{
	is(list_operations("retention_$name.$_"), 'ru', "$name: $_ is sent after add_table()") foreach @retired;
	is(list_warnings($relays{$name}), '', "$name: the added tables have no warning");
}

is(retire($source, 40, settings => { keep_index => 'false' }), '', 'a retired partition loses its primary key');
is(try_sql($source, 'UPDATE events_p40 SET what = NULL'), '', 'the table without a key stays writable');
is(retire($source, 50, settings => { keep_table => 'false' }), '', 'a retired partition is dropped');
is(retire($source, 60, then => 'DROP TABLE events_p60'), '', "the maintenance's transaction drops the retired table");
is(retire($source, 70, then => q(UPDATE events_p70 SET what = 'unseen')), '', 'that transaction writes to the table');
catch_up($_) foreach values %relays;
query($relays{$_}, "SELECT kafka.add_table('retention_$_', 'events_p70')") foreach keys %relays;
await_relays();
is(query($relays{kept}, 'SELECT what FROM events_p70'), 'unseen', 'a comparison brings that write to the copy');
is_deeply(fold_topic("retention_$_.public.events_p70"), ['{"id":70,"what":"unseen"}'], "$_: the topic has that write")
  foreach sort keys %relays;
is_deeply(ask_relays(q(SELECT to_regclass('events_p50'), to_regclass('events_p60'))),
	[ '|', '|' ], 'the dropped tables have no copies');
unlike(slurp_file($source->logfile), qr/LOG: +kafka_relay_\w+ could not describe/, 'no trigger has failed');

done_testing();
