# A migration at a relay's source lets no excluded or filtered row out, and sends no scratch table.
# sql/derived_tables.sql has the rules one by one.
use strict;
use warnings;

use KafkaRequest ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

sub begin_relay
{
	my ($name) = @_;
	my $relay = new_relay($name);

	create_relay($relay, 'rdv', $source, q(exclude => 'public[.](sessions|tokens)', options => '{"adopt": true}'));
	query($relay, q(CALL kafka.create_pipeline('rdv', 'kafka', options => '{"include": ".*", "exclude": ".*[.]audits",
		"envelope": "plain", "topic_partitions": 1, "tables": {"patients": {"where": "id < 10"}}}')));
	catch_up($relay);
	return $relay;
}

sub list_sent   { return query($_[0], q(SELECT string_agg("table"::text, ' ' ORDER BY topic) FROM kafka.pipeline_tables)); }
sub list_values { return join ' ', sort map { value($_)->{v} } consume_until("rdv.public.$_[0]", $_[1]); }

sub list_unsent
{
	return query($_[0],
		q(SELECT string_agg("table"::text, ' ' ORDER BY "table"::text) FROM kafka.warnings WHERE kind = 'not_sent'));
}

sub copy_table { return query($source, "CREATE TABLE $_[1] (LIKE $_[0] INCLUDING ALL); INSERT INTO $_[1] TABLE $_[0]"); }

query($source, "CREATE TABLE $_ (id int PRIMARY KEY, v text); INSERT INTO $_ VALUES (11, 'private')")
  foreach qw(sessions tokens audits patients);
query($source, <<'SQL');
CREATE TABLE orders (LIKE sessions INCLUDING ALL);
INSERT INTO orders VALUES (1, 'open');
INSERT INTO patients VALUES (1, 'open');
SQL
my $old = begin_relay('old');

copy_table($_, "${_}_new") foreach qw(sessions audits patients orders);
copy_table('orders', 'orders_v2');
query($source, q(CREATE TABLE sessions_2 (number int PRIMARY KEY, v text); INSERT INTO sessions_2 VALUES (1, 'open')));
catch_up($old);
is(list_sent($old), 'orders orders_v2 patients sessions_2', 'only the tables that are no copies of hidden rows join');
is(list_unsent($old), 'audits_new patients_new sessions_new', 'the others have a warning, except for the scratch table');

query($source, q(INSERT INTO orders_new VALUES (2, 'swapped'); INSERT INTO patients_new VALUES (2, 'swapped')));
query($source, "BEGIN; ALTER TABLE $_ RENAME TO ${_}_old; ALTER TABLE ${_}_new RENAME TO $_; COMMIT")
  foreach qw(sessions audits patients orders);
query($source, q(ALTER TABLE tokens RENAME TO logins; INSERT INTO logins VALUES (12, 'private')));
catch_up($old);
is(list_sent($old), 'orders orders_v2 patients sessions_2', 'swaps and a rename let no table join');
like(list_unsent($old), qr/^audits_old logins .*sessions_old$/, 'an excluded table has a warning under its new name');
is(list_values('orders', 3),   'open open swapped', 'the scratch table is sent when it takes the name');
is(list_values('patients', 3), 'open open swapped', 'the new table of a filtered one gets the filter');

# Both hints repeat the filter.
sub follow_hint
{
	my ($table) = @_;
	my $hint = query($old, "SELECT hint FROM kafka.check('kafka', 'rdv') WHERE item = 'table public.$table'");

	query($old, $hint =~ /(SELECT kafka\.add_table.*)\.$/ ? $1 : die "no call in: $hint");
	catch_up($old);
	return;
}
query($source, q(CREATE TABLE patients_2 (LIKE patients INCLUDING ALL); INSERT INTO patients_2 TABLE patients_old));
catch_up($old);
foreach my $table (qw(patients_old patients_2))
{
	follow_hint($table);
	is(list_values($table, 1), 'open', "the hint for $table lets no filtered row out");
}
query($source, 'DROP TABLE patients_old, patients_2');
catch_up($old);

await_notes($source);
lose_relay($old, $source);
copy_table('sessions', 'sessions_2027');
copy_table('orders',   'orders_2027');
my $new = begin_relay('new');

is(list_sent($new), 'orders orders_2027 orders_v2 patients sessions_2', 'a successor holds the same tables back');
is(list_values('orders_2027', 2), 'open swapped', '... and sends a new table that has no hidden rows');
is_deeply([ sort grep { /^rdv\.public\./ } KafkaRequest::list_topics(broker()) ],
	[ map { "rdv.public.$_" } qw(orders orders_2027 orders_v2 patients patients_2 patients_old sessions_2) ],
	'no other table has got a topic');

query($new, q(SELECT kafka.add_table('rdv', 'logins')));
catch_up($new);
is(list_values('logins', 2), 'private private', 'add_table sends a table that was held back');

done_testing();
