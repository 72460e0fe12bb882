# An existing relay gets the option "publication", beside a writer. Its stream has no gap, no row is sent again, and the
# source ends without objects of the relay.
use strict;
use warnings;

use IPC::Run ();
use ManagedSource;
use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $script = PostgreSQL::Test::Utils::tempdir() . '/load.sql';

append_to_file($script, 'UPDATE orders SET n = n + 1');

sub age_slot { query($_[0], 'SELECT pg_current_xact_id(); CHECKPOINT'); return; }

sub try_switch
{
	my ($name, $user) = @_;
	my $source  = new_source("source_$name");
	my $relay   = new_relay("relay_$name");
	my $create  = "CALL kafka.create_relay('$name', " . quote(address_of($source) . " user=$user") . ', '
	  . q(include => 'public\..*', exclude => 'public\.logins');
	my $alter   = qq(CALL kafka.alter_relay('$name', options => '{"publication": "cdc"}'));
	my $objects = q(SELECT count(*) FROM pg_publication WHERE pubname ^@ 'kafka_relay_');
	my %options = (include => 'public\..*', topic_partitions => 1);
	my $output;

	query($source, <<'SQL');
CREATE ROLE admin SUPERUSER LOGIN;
CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE TABLE orders (id int PRIMARY KEY, n int);
CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE visits_1 PARTITION OF visits DEFAULT;
CREATE TABLE logins (id int PRIMARY KEY, token text) PARTITION BY LIST (id);
CREATE TABLE archive PARTITION OF logins DEFAULT;
INSERT INTO orders VALUES (1, 0);
INSERT INTO visits VALUES (1);
INSERT INTO logins VALUES (1, 'secret');
CREATE PUBLICATION cdc FOR TABLE orders, archive;
SQL
	prepare_source($relay, $source, qq('$name', 'reader', include => 'public\\..*', exclude => 'public\\.logins'))
	  if $user eq 'reader';
	query($relay, "$create)");
	create_pipeline($relay, $name, options => \%options);
	query($source, 'ALTER TABLE logins DETACH PARTITION archive');
	catch_up($relay);
	my $load = IPC::Run::start([ qw(pgbench -n -T 3600 -R 20 -f), $script, $source->connstr('postgres') ], '>&', \my $log);

	wait_until { age_slot($source); ($output = try_sql($relay, $alter)) !~ /younger/ } 'a slot after the publication';
	like($output, qr/would lose changes of table public.visits_1.*does not publish it.*ADD TABLE ONLY public.visits\./s,
		"$user: a publication that lacks a sent table is refused");
	query($source, $output =~ /At the source, run (.*)\.$/m);
	like(try_sql($relay, $alter), qr/published the table only after changes that the relay's slot has/,
		"$user: so is one that has just got the table");
	wait_until { age_slot($source); ($output = try_sql($relay, $alter)) !~ /ERROR/ } 'the switch';
	wait_until { !query($source, $objects) } "the end of the relay's publications";
	query($source, $output =~ /run this there: (.*)$/m) if $user eq 'reader';
	is(query($source, "SELECT to_regnamespace('kafka_relay_$name'), count(*) FROM pg_event_trigger"),
		'|0', "$user: the source has no object of the relay");
	query($source, q(INSERT INTO visits VALUES (2); INSERT INTO archive VALUES (2, 'secret')));
	catch_up($relay);
	is(query($relay, q(SELECT kind FROM kafka.warnings WHERE "table"::text <> 'archive')), '', "$user: no table has a warning");

	await_notes($source);
	lose_relay($relay, $source);
	$relay = new_relay("successor_$name");
	query($relay, qq[$create, options => '{"publication": "cdc"}')]);
	create_pipeline($relay, $name, settle => 0, options => \%options);
	$load->kill_kill;
	wait_until { !query($source, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) } 'the end';
	catch_up($relay);
	settle($relay, $name);

	is_deeply([ map { $_->{op} . $_->{after}{n} } map { value($_) } consume("$name.public.orders") ],
		[ 'r0', map { "u$_" } 1 .. query($source, 'SELECT n FROM orders') ],
		"$user: each change has come once, also through a successor");
	is(join(' ', map { $_->{op} . $_->{after}{id} } map { value($_) } consume("$name.public.visits")), 'r1 c2',
		"$user: no row has come again");
	is(query($relay, q(SELECT topic FROM kafka.written_topic WHERE topic ~ 'archive')), '',
		"$user: a former partition of an excluded table stays out");
	return;
}

try_switch(sw_admin  => 'admin');
try_switch(sw_reader => 'reader');

done_testing();
