# Tables that share a topic, and whose keys have a key_field: each is verified and repaired by its own keys alone.
use strict;
use warnings;

use AutoRepair;
use JSON::PP ();
use KafkaRequest ();
use RecordBytes qw(read_bytes escape);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;
use Verify qw(verify repair warning_kinds);

# The test makes most repairs by hand, and adds the tables that take a former tenant's name.
use_options(auto_repair => 'off', follow => 'table');

my $registry = SchemaRegistry->new;
my $node = new_node('main', "client_min_messages = error\n");
my $true = \1;
my $name;    # of the pipeline in work, and of its topic

create_server($node, options => { 'schema.registry.url' => $registry->url });

sub make_rule
{
	my (%members) = @_;

	return [ { pattern => '\w+\.(\w+)\.orders', topic => $name, rename_schemas => $true, %members } ];
}

# Both tenants have the keys 1 and 2.
sub begin_case
{
	($name, my %options) = @_;
	query($node, "DROP SCHEMA IF EXISTS a, b, c CASCADE;" . join '', map { <<"SQL" } qw(a b));
CREATE SCHEMA $_ CREATE TABLE orders (id int PRIMARY KEY, v text);
INSERT INTO $_.orders VALUES (1, '$_'), (2, '$_');
SQL
	my $rule = delete $options{rule} // { key_field => 'tenant', key_value => '\1' };

	create_pipeline($node, $name, tables => [qw(a.orders b.orders)],
		options => { topic_partitions => 1, topic_rules => make_rule(%$rule), %options });
	return;
}

sub end_case { return query($node, "CALL kafka.drop_pipeline('$name', force => true)"); }

sub alter
{
	my (%options) = @_;

	return query($node, "SELECT kafka.alter_pipeline('$name', " . quote(JSON::PP::encode_json(\%options)) . ')');
}

# Returns the keys that a compacted topic would keep, without the ids of schemas.
sub list_keys
{
	my %last = map { ($_->{key} => $_->{value}) } grep { defined $_->{key} } read_bytes($name);

	return join ' ', sort map { escape(s/\A\0.{4}//sr) } grep { defined $last{$_} } keys %last;
}

sub json_keys
{
	my @keys = @_;

	return join ' ', sort map { /(\w)(\d)/ ? qq({"id":$2,"tenant":"$1"}) : () } @keys;
}

# Returns the first statement of the table's hint that begins like this.
sub find_hinted
{
	my ($table, $start) = @_;
	my $hint = query($node, qq(SELECT hint FROM kafka.warnings WHERE "table" = '$table'::regclass));

	return $hint =~ /(\Q$start\E.*?\))(?:\.| makes)/ ? $1 : die "no $start in: $hint";
}

sub delete_stale { my ($table) = @_; return repair($node, $name, $table, delete_stale => 1); }

#
# Each envelope and format
#
my @variants = (
	[ avro => '%02%02b %04%02a %04%02b', format => 'avro', envelope => 'unwrapped' ],
	[   protobuf => '%00%08%01%fa|%01b %00%08%02%fa|%01a %00%08%02%fa|%01b',
		format   => 'protobuf', envelope => 'plain' ],
	[ string => 'Struct{id=1,tenant=b} Struct{id=2,tenant=a} Struct{id=2,tenant=b}', key_format => 'string' ],
	[ json => json_keys(qw(a2 b1 b2)) ],
	[ json_schema => json_keys(qw(a2 b1 b2)), format => 'json_schema' ]);
foreach my $variant (@variants[ 0 .. by_tier(1, 4) ])
{
	my ($label, $keys, @options) = @$variant;

	begin_case("tenants_$label", @options);
	query($node, q(TRUNCATE a.orders; INSERT INTO a.orders VALUES (2, 'new')));
	is(delete_stale('a.orders'), 'equal: 1 matching, 1 deleted', "$label: a repair deletes the table's stale key");
	is(list_keys(), $keys, '... and not that of the other tenant');
	is(verify($node, $name, 'b.orders'), 'equal: 2 matching', '... which is still equal');
	end_case();
}

#
# A new name
#
foreach my $envelope (is_check_all() ? 'debezium' : (), 'plain')
{
	begin_case("tenants_renamed_$envelope", envelope => $envelope);
	query($node, 'ALTER SCHEMA a RENAME TO c');
	is(warning_kinds($node, 'c.orders'), 'key_changed', "$envelope: a new name gives new keys");
	is(delete_stale('c.orders'), 'equal: 2 matching, 2 repaired, 2 deleted', '... and a repair replaces the old ones');
	is(list_keys(),                       json_keys(qw(b1 b2 c1 c2)), '... in the topic');
	is(warning_kinds($node, 'c.orders'),  '',                         '... and settles the warning');
	is(verify($node, $name, 'b.orders'), 'equal: 2 matching',        '... without a change for the other tenant');
	end_case() if $envelope ne 'plain';
}

query($node, <<"SQL");
ALTER SCHEMA c RENAME TO a;
CREATE SCHEMA c CREATE TABLE orders (id int PRIMARY KEY, v text);
SELECT kafka.add_table('$name', 'c.orders');
INSERT INTO c.orders VALUES (1, 'heir');
SQL
is(delete_stale('a.orders'), 'equal: 2 matching, 2 repaired', 'a name that another table has taken is not ours');
is(list_keys(), json_keys(qw(a1 a2 b1 b2 c1 c2)), '... so its keys stay');
is(delete_stale('c.orders'), 'equal: 1 matching, 1 deleted', '... until that table is repaired');

query($node, 'DROP TABLE c.orders');
like(query($node, q(SELECT hint FROM kafka.warnings WHERE kind = 'table_gone')),
	qr/^The topic may have the only copy of these rows\. To accept/,
	'nobody is told to delete the topic of a dropped tenant');

# Only a source could tell whose the old keys are.
alter(topic_rules => make_rule(key_field => 'tenant'));
is(warning_kinds($node, 'b.orders'), 'redefined', 'another value gives new keys');
is(delete_stale('b.orders'), 'equal: 2 matching, 2 repaired', '... and a repair deletes no key without a proof');
is(warning_kinds($node, 'b.orders'), 'redefined', '... so the warning stays');
like(query($node, q(SELECT reason FROM kafka.verifications WHERE "table" = 'b.orders'::regclass)),
	qr/keys that may be this table's/, '... and the reason says why');

alter(topic_rules => make_rule(key_field => 'tenant', key_value => 'all', shared => $true));
like(verify($node, $name, 'b.orders'), qr/^no verdict: the topic is shared/, 'equal values allow no verdict');
end_case();

#
# A new topic has no key_field, so each tenant needs its own.
#
begin_case('tenants_moved', envelope => 'plain');
alter(topic_rules => make_rule(key_field => 'tenant'));
settle($node, $name);
foreach my $tenant (qw(a b))
{
	query($node, find_hinted("$tenant.orders", $_)) foreach 'CALL kafka.repair', 'SELECT kafka.set_table';
	settle($node, $name);
	is(warning_kinds($node, "$tenant.orders"), '', "$tenant: the hint's new topic settles the warning");
}
is(verify($node, $name, 'a.orders'), 'equal: 2 matching', '... and has no rows of the other tenant');
end_case();

#
# Names that are equal only in the format
#
query($node, <<'SQL');
CREATE SCHEMA c CREATE TABLE orders ("tenant-id" int, "shopId" int, PRIMARY KEY ("tenant-id", "shopId"));
SQL
$name = 'tenants_clash';
my $clash = qr/the keys of table c.orders in pipeline "$name" would have two fields named/;
foreach my $case (
	[ 1, tenant_id => format => 'avro' ], [ 1, shop_id => format => 'protobuf' ],
	[ 1, shopId => key_format => 'string' ], [ 0, shop_id => format => 'avro' ],
	[ 0, shop_id => format => 'protobuf', key_format => 'json' ])
{
	my ($clashes, $field, @options) = @$case;
	my $options = quote(JSON::PP::encode_json({ @options, topic_rules => make_rule(key_field => $field) }));
	my $arguments = "pipeline => '$name', server => 'kafka', tables => '{c.orders}', options => $options";

	like(query($node, "SELECT * FROM kafka.check($arguments) WHERE item LIKE '%c.orders'"),
		$clashes ? qr/\|missing\|$clash/ : qr/\|ok\|/, "check() with $field and @options");
	fails_with($node, "CALL kafka.create_pipeline($arguments)", $clash, '... and create_pipeline()') if $clashes;
}
create_pipeline($node, $name, tables => ['c.orders'], options => { topic_rules => make_rule(key_field => 'shop_id') });
fails_with($node, qq(SELECT kafka.alter_pipeline('$name', '{"format": "protobuf"}')), $clash, 'a new format too');

my $check = "SELECT state, found FROM kafka.check('kafka', '$name') WHERE item LIKE '%c.orders'";
like(query($node, $check), qr/^ok\|/, 'check() of the existing pipeline');
query($node, 'ALTER TABLE c.orders RENAME "shopId" TO shop_id');
like(query($node, $check), qr/^missing\|$clash/, '... finds a clash that a migration has made');
query($node, 'INSERT INTO c.orders VALUES (1, 2)');
wait_for_state($node, $name, 'failed');
my $rules = JSON::PP::encode_json(make_rule(key_field => 'shop', key_value => 'c'));
query($node, s/<rules>/$rules/r) foreach pipeline_field($node, $name, 'hint') =~ /((?:SELECT|CALL) .*?\))\./g;
is((consume_until($name, 1))[0]{key}, '{"tenant-id":1,"shop_id":2,"shop":"c"}', '... and the hint sends the row');
end_case();

#
# A topic that was shared before its keys had the field.  Key 1 is last written by b, and key 2 by a.
#
begin_case('tenants_later', rule => { shared => $true });
query($node, q(UPDATE b.orders SET v = 'last' WHERE id = 1; UPDATE a.orders SET v = 'last' WHERE id = 2));
settle($node, $name);
alter(topic_rules => make_rule(key_field => 'tenant', key_value => '\1'));
is(warning_kinds($node, 'a.orders'), 'redefined', 'the new field gives new keys');
is(delete_stale('a.orders'), 'equal: 2 matching, 2 repaired, 1 deleted', 'a table deletes the key that it wrote last');
is(list_keys(), json_keys(qw(a1 a2)) =~ s/ / {"id":1} /r, '... and leaves the other');
query($node, find_hinted('b.orders', 'CALL kafka.repair'));
is(list_keys(),                      json_keys(qw(a1 a2 b1 b2)), '... to the hint of its tenant');
is(warning_kinds($node, 'b.orders'), '',                         '... which settles the warning');
is(verify($node, $name, 'a.orders'), 'equal: 2 matching',                        '... whose delete voids no row');
is(scalar(grep { ($_->{value} // '') =~ /"op":"d"/ } read_bytes($name)), 0, '... and no event names a live row');

#
# auto_repair.  The keys of a dropped partition stay, whatever happens to the other tenants.
#
query($node, <<"SQL");
CREATE SCHEMA c CREATE TABLE orders (id int PRIMARY KEY, v text) PARTITION BY LIST (id);
CREATE TABLE c.old PARTITION OF c.orders FOR VALUES IN (1);
CREATE TABLE c.new PARTITION OF c.orders FOR VALUES IN (2);
SELECT kafka.add_table('$name', 'c.orders');
INSERT INTO c.orders VALUES (1), (2);
SQL
settle($node, $name);
query($node, "DROP TABLE c.old; SELECT kafka.dismiss_warnings('$name')");
alter(auto_repair => 'all');
query($node, 'TRUNCATE a.orders');
warnings_become($node, '', 'auto_repair settles the warning of one tenant');
is(list_keys(), json_keys(qw(b1 b2 c1 c2)), '... by deleting its keys alone');
is(scalar(grep { ($_->{value} // '') =~ /"schema":"a".*"op":"d"/ } read_bytes($name)), 2, '... with events');
query($node, 'TRUNCATE c.orders');
warnings_become($node, qr/^c.orders truncated: stale keys stay.*partition_removed/,
	"... and doesn't forget that the topic has the only copy of another's keys");
query($node, <<"SQL");
DROP TABLE c.orders;
CREATE TABLE c.orders (id int PRIMARY KEY, v text);
SELECT kafka.add_table('$name', 'c.orders', '{"auto_delete": ["replaced"]}');
INSERT INTO c.orders VALUES (3);
SELECT kafka.dismiss_warnings('$name');
TRUNCATE c.orders;
SQL
warnings_become($node, qr/^c.orders truncated: stale keys stay.*partition_removed/, '... nor when that one is replaced');

query($node, <<"SQL");
SELECT kafka.remove_table('$name', 'b.orders');
CALL kafka.pause('$name');
SELECT pg_drop_replication_slot(slot_name) FROM kafka.pipelines WHERE pipeline = '$name';
SQL
KafkaRequest::delete_topic(broker(), pipeline_field($node, $name, 'progress_topic')) == 0 or die 'the topic stays';
$node->psql('postgres', "CALL kafka.resume('$name')", stderr => \my $errors);
wait_for_state($node, $name, 'slot_lost');
query($node, <<"SQL");
CALL kafka.accept_position('$name', pg_current_wal_flush_lsn());
SELECT kafka.add_table('$name', 'b.orders', '{"auto_delete": ["replaced"]}');
BEGIN; SELECT kafka.dismiss_warnings('$name'); TRUNCATE b.orders; COMMIT;
SQL
warnings_become($node, qr/^b.orders truncated: stale keys stay.*skipped transactions/m,
	'a tenant that was absent when accept_position() could not prove the history keeps its keys');

done_testing();
