# A container without a volume: each change of its file comes with a successor, while the application writes.
# relay_container_heirs.pl has the first case of each guard.
use strict;
use warnings;

use Container;
use IPC::Run ();
use ManagedSource;
use Objections qw(list_codes);
use Pace qw(stop_writers);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $script = PostgreSQL::Test::Utils::tempdir() . '/work.sql';

plan skip_all => '"where" needs PostgreSQL 15' if $source->pg_version < 15;
query($source, <<'SQL');
CREATE TABLE orders (id int PRIMARY KEY, email text DEFAULT 'ann', phone text DEFAULT '555');
CREATE TABLE cards (id int PRIMARY KEY, number text DEFAULT '4111');
CREATE TABLE later (id int PRIMARY KEY, pin text DEFAULT '1234', version int DEFAULT 0);
CREATE TABLE secrets (id int PRIMARY KEY);
CREATE TABLE narrow (id bigint PRIMARY KEY);
CREATE TABLE sums (id int PRIMARY KEY, total bigint);
CREATE SEQUENCE numbers;
CREATE FUNCTION work(n int = nextval('numbers')) RETURNS int LANGUAGE sql AS
	'UPDATE later SET version = version + 1 WHERE id = 1; INSERT INTO later VALUES (n);
	INSERT INTO cards VALUES (n); INSERT INTO orders VALUES (n) RETURNING n';
SELECT work();
INSERT INTO secrets VALUES (1);
INSERT INTO narrow VALUES (1), (777000);
INSERT INTO sums VALUES (1, 1);
SQL
append_to_file($script, 'SELECT work()');

my %variables = (URL => address_of($source), BROKERS => broker(), KEY => 'k' x 32);
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};
my $file      = <<'END';
name: reborn
source:
  url: ${URL}
  include: public[.](orders|cards|secrets|narrow|sums)
  exclude: public[.]secrets
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: ${KEY}
pipelines:
  reborn:
    topic_partitions: 1
    column_rules: [{pattern: '.*[.]email', mask: hash}]
    table_rules: [{pattern: 'public[.]sums', options: {where: id <> 2}}]
    tables:
      narrow: {where: id <> 777000}
      cards: {mask: {number: omit}}
END

sub list_rows { return map { value($_) } consume("reborn.public.$_[0]"); }

sub find_row
{
	my ($table, $id) = @_;

	return (grep { $_->{id} == $id } map { $_->{after} } list_rows($table))[0];
}

# Returns the number of a change that only the slot has.
sub replace_container
{
	$container->lose_volume;
	my $number = query($source, 'SELECT work()');
	$container->write_file($_[0]);
	$container->start;
	return $number;
}

sub goes_on
{
	$container->log_shows(qr/agree with the file/, $_[0]);
	catch_up($relay);
	query($relay, q(SELECT kafka.wait_for_snapshots('reborn')));
	return await_notes($source);
}

$container->write_file($file);
$container->start;
goes_on('the first container applies the file');
my $writers = IPC::Run::start([ qw(pgbench -n -c 2 -R 10 -T 3600 -f), $script, $source->connstr('postgres') ],
	'<', \undef, '>&', \my $output);
unlike(query($source, 'SELECT body FROM kafka_relay_reborn.message'), qr/<>|kkkk|not_to_be_shown|host=/,
	'the notes have no filter, key, password or address');

# A stricter rule, a table with a mask, a harmless option, and another setting of the connection
$file =~ s/email', mask: hash/(email|phone)', mask: omit/;
$file =~ s/\|sums/|sums|later/;
$file =~ s/^    tables:\n/    tombstones: false\n$&      later: {mask: {pin: omit}}\n/m;
$variables{URL} .= ' connect_timeout=60';
my $waiting = replace_container($file);
goes_on('a successor takes the changes that need no permission');
is_deeply(find_row('orders', $waiting), { id => $waiting }, 'the changes in the slot get the stricter masks');
like($container->read_log, qr/keeps the values of table public.orders that it already has: "email" hashed, "phone" in/,
	'a successor warns of a late mask');
wait_until { query($relay, 'SELECT "table", kind FROM kafka.warnings') eq 'orders|late_mask' } 'the repair';
is(query($relay, q(SELECT kafka.dismiss_warnings('reborn'))), 1, 'these changes leave only the warning of that mask');

$file =~ s/^    tables:/    rename: {total: sum}\n$&/m;
replace_container($file);
goes_on('a successor takes an option that changes values');
is_deeply([ map { value($_)->{after} } consume_until('reborn.public.sums', 2) ],
	[ { id => 1, total => 1 }, { id => 1, sum => 1 } ], 'a table whose values change is sent again, as after "apply"');

$file =~ s/^  exclude.*\n//m;
$file =~ s/777000/888000/;
$file =~ s/^      cards.*\n//m;
$container->write_file($file);
my $codes = list_codes($container->run_script(['plan']));
$waiting = replace_container($file);
$container->log_shows(qr/source: "exclude" no longer has "public\[.\]secrets"/, 'a lost "exclude" needs permission');
is(query($source, q(SELECT count(*) FROM pg_publication_tables WHERE tablename = 'secrets')), 0,
	'the excluded table is not published before that');
$container->write_file("allow: [" . list_codes($container->read_log) . "]\n$file");
$container->log_shows(qr/narrow would be sent with another "where"/, 'a code lifts only its own objection');
$container->write_file("allow: [$codes]\n$file");
goes_on('the codes of a plan on the lost relay are valid for its successor');
is_deeply(find_row('cards', $waiting), { id => $waiting }, 'the changes in the slot keep a mask that the file lifts');
my $next = query($source, 'SELECT work()');
catch_up($relay);
is(find_row('cards', $next)->{number}, '4111', 'later changes show that column');
is(scalar(() = list_rows('secrets')), 1, 'the table that was excluded gets its snapshot');

my $added = "  reborn_more:\n    topic_partitions: 1\n    include: public[.](cards|orders)\n    snapshot: none\n";
replace_container($file . $added);
$container->log_shows(qr/"reborn_more": column "email" of table public.orders would be sent in clear/,
	'a new pipeline needs permission for what an heir hides');
$container->write_file($file . $added =~ s/\|orders//r);
goes_on('a successor creates a new pipeline that shows nothing hidden');

$container->lose_volume;
wait_until { !query($source, 'SELECT count(*) FROM pg_replication_slots WHERE active') } 'the slot to be free';
my @plan = ('plan', Container::list_stage_settings());
$container->write_file("allow: [abcdef01]\n$file$added" =~ s/777000|888000/1/r);
my $plan = $container->run_script(\@plan);
like($plan, qr/^0: .*can't compare the pipelines.*unknown whether the pipelines need permission\.\n\z/s,
	'a plan without the volume says what it cannot know');
unlike($plan, qr/no change needs/, 'that plan calls no code unneeded');
$container->write_file($file);
$codes = list_codes($plan = $container->run_script(\@plan));
like($plan, qr/^3: .*the file lacks the lost pipeline "reborn_more"/s, 'that plan refuses the end of a pipeline');
replace_container($file);
$container->log_shows(qr/the file lacks the lost pipeline "reborn_more"/, 'the end of a pipeline needs permission');
$container->write_file("allow: [$codes]\n$file");
goes_on('with the code of the plan the other pipeline goes on');

subtest 'a staging clone at another address' => sub {
	my $clone   = PostgreSQL::Test::Cluster->new('clone');
	my $staging = Container->new('staging', { %variables, URL => address_of($clone) });
	my $changed = $file =~ s/^    tables:\n/$&      cards: {mask: {number: hash}}\n/mr;
	my $pid     = worker_pid($relay, 'reborn');

	$source->backup('base');
	$clone->init_from_backup($source, 'base');
	$clone->start;
	query($clone, 'SELECT work(-1)');
	$staging->write_file($changed);
	$staging->start;
	$staging->log_shows(qr/"url" has another host, port or database.*\nHINT/, 'one more mask needs permission there');
	$staging->write_file("allow: [" . list_codes($staging->read_log) . "]\n$changed");
	$staging->log_shows(qr/agree with the file/, 'the code lifts that objection');
	ok(wait_until(sub { pipeline_field($staging->{node}, 'reborn', 'reason') =~ /yet, because the source lacks the slot/ },
		'the other sign'), 'the code lifts no other sign of a clone');
	is(worker_pid($relay, 'reborn'), $pid, 'production is not disturbed');
	$staging->kill_all;
	$clone->stop;
};

stop_writers($source, $writers);
catch_up($relay);
my $all = query($source, q(SELECT string_agg(id::text, ' ' ORDER BY id) FROM orders));
my %had;
my @changes = grep { !$had{ $_->{after}{id} }++ || $_->{op} ne 'r' } list_rows('orders');    # without the late mask's
is(join(' ', sort { $a <=> $b } map { $_->{after}{id} } @changes), $all, 'each change has come once');

# If a table joins while it is written, its snapshot may repeat a row, but never after a newer version.
my @later = list_rows('later');
my (%counts, %versions);
$counts{"$_->{op} $_->{after}{id} $_->{after}{version}"}++ foreach @later;
is(scalar(grep { $_ > 1 } values %counts), 0, 'each change and each row of the snapshot of the added table came once');
my @older = grep {
	my ($id, $version) = @{ $_->{after} }{qw(id version)};
	my $goes_back = $version < ($versions{$id} // 0);
	$versions{$id} = $version;
	$goes_back;
} @later;
is(scalar(@older), 0, 'no row of the added table came after a newer version');
is(join(' ', map { "$_:$versions{$_}" } sort { $a <=> $b } keys %versions),
	query($source, q(SELECT string_agg(id || ':' || version, ' ' ORDER BY id) FROM later)),
	"the added table's topic has all its rows");
is(scalar(grep { exists $_->{after}{pin} } @later), 0, 'the added table was never sent without its mask');

subtest 'a prepared source, whose script has overwritten the patterns' => sub {
	my $prepare = sub {
		$container->write_file($_[0]);
		my ($status, $sql) = $container->run_apart([ qw(prepare reader), Container::list_stage_settings() ]);
		return $source->safe_psql('postgres', $sql);
	};

	query($source, 'CREATE ROLE reader LOGIN REPLICATION; CREATE TABLE more AS TABLE secrets; '
		  . 'ALTER TABLE more ADD PRIMARY KEY (id)');
	$variables{URL} .= ' user=reader';
	my $modest = $file =~ s/reborn/modest/gr =~ s/^  include.*\n/$&  exclude: public[.]secrets\n/mr;
	$container->lose_volume;
	$prepare->($modest);
	$container->start;
	$container->log_shows(qr/agree with the file/, 'the first container applies the file');
	query($source, 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name ~ $$reborn$$');
	catch_up($relay);
	await_notes($source);
	$modest =~ s/\|later/|later|more/;
	$container->lose_volume;
	$prepare->($modest =~ s/^  exclude.*\n//mr);
	$container->start;
	$container->log_shows(qr/source: "exclude" no longer has/, 'the notes tell that "exclude" has hidden a table');
	$prepare->($modest);
	$container->log_shows(qr/agree with the file/, 'a new table needs no permission');
	is(scalar(() = consume_until('modest.public.more', 1)), 1, 'the new table gets its snapshot');
};

$container->kill_all;
done_testing();
