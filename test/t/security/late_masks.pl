# A mask that comes late has the rows sent again, and a warning stays until Kafka has dropped the old records.
use strict;
use warnings;

use Hints qw(follow_warning_hint);
use KafkaRequest;
use Swaps qw(kinds_of warnings_of);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub mask { return qq(SELECT kafka.set_table('late', '$_[0]', '{"mask": {"email": $_[1]}}')); }

# Returns the last value of email for each id.
sub last_values { return { map { @{ value($_) }{qw(id email)} } consume("late.public.$_[0]") }; }

create_server($node);
query($node, <<'SQL');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash');
CREATE TABLE guests (id int PRIMARY KEY, email text);
CREATE TABLE expiring (LIKE guests INCLUDING ALL);
CREATE TABLE logins (email text PRIMARY KEY);
INSERT INTO guests VALUES (1, 'ann@example.com'), (2, NULL);
INSERT INTO expiring TABLE guests;
INSERT INTO logins VALUES ('ann@example.com');
SQL
KafkaRequest::make_topic(broker(), 'late.public.expiring', 1);
create_pipeline($node, 'late', tables => [qw(guests expiring logins)],
	options => { envelope => 'plain', topic_partitions => 1 });
settle($node, 'late');

like(warnings_of($node, mask('guests', '{"replace": "*"}')), qr/"late.public.guests" has records .* mask of "email"/,
	'the call warns');
settle($node, 'late');
is(scalar(() = consume('late.public.guests')), 4, 'each key of a compacted topic gets a new record');
is_deeply(last_values('guests'), { 1 => '*', 2 => undef }, '... with the mask');

query($node, mask('expiring', '"omit"'));
wait_until { kinds_of($node, 'late', 'expiring') eq 'late_mask' } 'the repair';
is_deeply(last_values('expiring'), { 1 => undef, 2 => undef }, 'another topic is repaired');

query($node, mask('logins', '"hash"'));
like(query($node, q(SELECT reason, hint FROM kafka.warnings WHERE "table" = 'logins'::regclass AND kind = 'late_mask')),
	qr/no later record replaces.*CALL kafka.rebuild\('late', 'public.logins'\)/, 'a masked key needs a rebuild');

KafkaRequest::empty_partition(broker(), 'late.public.expiring', 0);
wait_until { kinds_of($node, 'late', 'expiring') eq '' } 'the warning to end';
is(kinds_of($node, 'late', 'guests'), 'late_mask', 'the warning ends with the old records, and not before');

follow_warning_hint($node, 'logins', 'late_mask', [qr/rebuild/]);
is(kinds_of($node, 'late', 'logins'), '', 'a rebuild ends it at once');
unlike(join(' ', map { $_->{key} } consume('late.public.logins')), qr/ann/, '... and has removed the clear key');

# If a swap's new table was sent under its first name, that topic keeps its rows.
foreach my $mode (qw(all off))
{
	my ($name, $kin) = ("heir_$mode", "kin_$mode");
	my $left    = "$name.public.${kin}_next";
	my $warning = "SELECT reason, hint FROM kafka.warnings WHERE pipeline = '$name' AND kind = 'late_mask'";
	my $check   = "SELECT c FROM kafka.check('kafka', '$name') c";

	query($node, "CREATE TABLE $kin (LIKE guests INCLUDING ALL); INSERT INTO $kin TABLE guests");
	create_pipeline($node, $name, tables => [$kin],
		options => { include => "public[.]$kin.*", topic_partitions => 1, auto_repair => $mode });
	query($node, "CREATE TABLE ${kin}_next (LIKE $kin INCLUDING ALL); INSERT INTO ${kin}_next TABLE $kin");
	settle($node, $name);
	query($node, "BEGIN; DROP TABLE $kin; ALTER TABLE ${kin}_next RENAME TO $kin; COMMIT");
	settle($node, $name);
	if ($mode eq 'all')
	{
		wait_until { kinds_of($node, $name, $kin) eq 'table_gone' } 'the repair';
		is(scalar(grep { !defined $_->{payload} } consume($left)), 0, 'the topic that a swap has left gets no tombstone');
	}
	like(query($node, $check), qr/former topics of tables: $left"/, "auto_repair $mode: check() names that topic");
	next if $mode eq 'all' && !is_check_all();

	query($node, qq(SELECT kafka.set_table('$name', '$kin', '{"mask": {"email": "omit"}}')));
	like(query($node, $warning), qr/^topic "$name.public.$kin" .*\|Copies of the table keep an omitted or renamed column/,
		'a later mask warns of the present topic, and of copies');
	settle($node, $name);
	like(warnings_of($node, "CALL kafka.rebuild('$name', '$kin')"), qr/former topic "$left"/,
		'a rebuild names the former topic');
	like(query($node, $warning), qr/^former topic "$left" .*\|.* delete it /, '... whose warning stays');
	KafkaRequest::delete_topic(broker(), $left) == 0 or die 'the topic stays';
	wait_until { query($node, $warning) eq '' } 'the warning to end with the topic';
}

# The old records stay in the topic, whichever table has that topic now.
foreach my $old (qw(kept dropped))
{
	my $table   = "notes_$old";
	my $warning = qq(SELECT "table", hint FROM kafka.warnings WHERE kind = 'late_mask' AND reason ~ '$table');

	query($node, "CREATE TABLE $table (id int PRIMARY KEY, $old text); INSERT INTO $table TABLE guests");
	query($node, "SELECT kafka.add_table('late', '$table')");
	settle($node, 'late');
	query($node, qq(SELECT kafka.set_table('late', '$table', '{"mask": {"$old": "omit"}}')));
	settle($node, 'late');
	query($node, "CREATE TABLE ${table}_new (LIKE $table INCLUDING ALL); INSERT INTO ${table}_new TABLE $table");
	query($node, $old eq 'kept' ? "ALTER TABLE $table RENAME TO ${table}_old" : "DROP TABLE $table");
	like(query($node, $warning), qr/^${table}_old\|No rebuild reaches that topic/, 'a RENAME leaves the old records')
	  if $old eq 'kept';
	query($node, "ALTER TABLE ${table}_new RENAME TO $table");
	like(query($node, $warning), qr/\A$table\|.* CALL kafka.rebuild\('late', 'public.$table'\)\.\z/,
		"the warning goes to the successor of a $old table");
	settle($node, 'late');
	query($node, "CALL kafka.rebuild('late', '$table')");
	is(query($node, $warning), '', "the successor's rebuild ends the warning");
	unlike(join(' ', map { $_->{payload} // '' } consume("late.public.$table")), qr/ann/, 'the clear value is gone');
}

done_testing();
