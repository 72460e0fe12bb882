# A tenant of a shared topic loses rows while it isn't sent. When it returns it gets a warning, and the option
# auto_repair leaves its keys alone, but not those of other tenants. An empty auto_delete protects dropped tables too.
use strict;
use warnings;

use AutoRepair;
use Test::More;
use TransactionalKafka;

my $node = new_node('main', "client_min_messages = error\n");
my $only_copy = q(stale keys stay, because the topic may have their only copy, and the table's option auto_delete);

sub create_sql
{
	my ($table) = @_;

	return <<"SQL";
CREATE TABLE $table (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE ${table}_1 PARTITION OF $table FOR VALUES IN (1);
CREATE TABLE ${table}_2 PARTITION OF $table FOR VALUES IN (2);
INSERT INTO $table VALUES (2);
SQL
}

# Sends the tables that the rule matches to the topic tenants.NAME. @source: their publication, or their list.
sub create_shared_pipeline
{
	my ($name, $rule, @source) = @_;

	return create_pipeline($node, $name, @source, options => {
		topic_partitions => 1, auto_delete => [], @source ? () : (include => "$name\[.][a-z]+"),
		topic_rules => [ { %$rule, topic => "tenants.$name", rename_schemas => \1, key_field => 'shop' } ] });
}

sub list_deleted_keys
{
	my (@topics) = @_;

	return map { $_->{key} } grep { !defined $_->{payload} } map { consume($_) } @topics;
}

my $by_table = { pattern => '.*[.]([a-z]+)', key_value => '\1' };

# For each pipeline: how it gets its first tables, and the statements by which a table leaves and comes.
my %ways = (
	by_call => [
		[ tables => [qw(by_call.same by_call.anew)] ],
		q(SELECT kafka.remove_table('by_call', '%s')), q(SELECT kafka.add_table('by_call', '%s')) ],
	by_publication => [
		[ publication => 'tenants' ],
		'ALTER PUBLICATION tenants DROP TABLE %s', 'ALTER PUBLICATION tenants ADD TABLE %s' ],
	by_pattern => [
		[], q(SELECT kafka.alter_pipeline('by_pattern', '{"exclude": "%s"}')),
		q(SELECT kafka.alter_pipeline('by_pattern', '{"exclude": null}') -- %s) ]);

create_server($node);
query($node, "CREATE SCHEMA $_;" . create_sql("$_.same") . create_sql("$_.anew")) foreach keys %ways;
query($node, <<'SQL');
CREATE PUBLICATION tenants FOR TABLE by_publication.same, by_publication.anew WITH (publish_via_partition_root)
SQL

foreach my $name (sort keys %ways)
{
	my ($first, $leave, $come) = @{ $ways{$name} };

	create_shared_pipeline($name, $by_table, @$first);
	query($node, "INSERT INTO $name.same VALUES (1); INSERT INTO $name.anew VALUES (1)");
	settle($node, $name);

	foreach my $table (qw(same anew))
	{
		query($node, sprintf $leave, "$name.$table");
		settle($node, $name);
		query($node, $table eq 'same' ? "DROP TABLE $name.same_1" : "DROP TABLE $name.anew;" . create_sql("$name.anew"));
		query($node, sprintf $come, "$name.$table");
		settle($node, $name);
	}
	query($node, 'BEGIN;' . create_sql("$name.fresh") . 'COMMIT');
	query($node, sprintf $come, "$name.fresh") if @$first;
	warnings_become($node, <<"END", "$name: the tenants that return get a warning, and a new one doesn't");
$name.anew replaced: $only_copy lacks "replaced"
$name.same replaced: $only_copy lacks "replaced"
END

	query($node, "SELECT kafka.dismiss_warnings('$name')");
	settle($node, $name);
	query($node, "TRUNCATE $name.same, $name.anew, $name.fresh");
	warnings_become($node, <<"END", '... and after it is dismissed, only the TRUNCATE of the new one is settled');
$name.anew truncated: $only_copy lacks "replaced"
$name.same truncated: $only_copy lacks "replaced"
END
	is(join(' ', list_deleted_keys("tenants.$name")),
		'{"id":2,"shop":"fresh"}', '... so that no other key is deleted');
	query($node, "CALL kafka.drop_pipeline('$name', force => true)");
}

# A table takes the name of one that has left without a call or a command of its own.
my %departures = (
	dropped => 'DROP TABLE %s',
	together => 'BEGIN; ALTER PUBLICATION successors DROP TABLE %1$s; DROP TABLE %1$s; COMMIT',
	renamed => 'ALTER TABLE %s RENAME TO "Old"; ALTER PUBLICATION successors DROP TABLE named."Old"',
	$node->pg_version < 15 ? () : (
		filtered => 'ALTER TABLE %1$s DROP COLUMN extra CASCADE; DROP TABLE %1$s',
		unlogged => 'ALTER TABLE %1$s SET UNLOGGED; DROP TABLE %1$s'));
my %tables = map { $_ => $_ eq 'unlogged' ? "whole.$_" : "named.$_" } keys %departures;
my @tables = (sort(values %tables), $tables{unlogged} ? 'whole.without_tag' : ());
my $create = 'CREATE TABLE %1$s (id int PRIMARY KEY, extra int); INSERT INTO %1$s VALUES (%2$d);';

query($node, 'CREATE SCHEMA named; CREATE SCHEMA whole;' . join '', map { sprintf $create, $_, 1 } @tables);
query($node, 'CREATE PUBLICATION successors FOR TABLE '
	  . join(', ', map { /filtered/ ? "$_ WHERE (extra IS NULL)" : $_ } grep { /^named/ } @tables)
	  . ($tables{unlogged} ? ', TABLES IN SCHEMA whole' : ''));
create_shared_pipeline('successors', { pattern => '.*[.][a-z]+' }, publication => 'successors');
foreach my $table (@tables)
{
	query($node, sprintf $departures{ $table =~ s/.*[.]//r } // $departures{unlogged}, $table);
	settle($node, 'successors');
	query($node, sprintf $create, $table, 2);
	query($node, "ALTER PUBLICATION successors ADD TABLE $table") if $table =~ /^named/;
	settle($node, 'successors');
}
warnings_become($node, join('', map { qq($_ replaced: $only_copy lacks "replaced"\n) } @tables),
	'the successors of tables that have left a publication get a warning');
is(scalar(list_deleted_keys('tenants.successors')), 0, '... and no delete');
query($node, q(CALL kafka.drop_pipeline('successors', force => true)));

# A tenant is replaced within one transaction, and another while the pipeline doesn't know its tag yet.
query($node, <<'SQL');
CREATE SCHEMA swap;
CREATE TABLE swap.atonce (id int PRIMARY KEY);
INSERT INTO swap.atonce VALUES (1);
CREATE PUBLICATION swap FOR TABLE swap.atonce;
SQL
create_shared_pipeline('swap', $by_table, publication => 'swap');
settle($node, 'swap');

sub replace_sql
{
	my ($table, $id) = @_;

	return "ALTER PUBLICATION swap DROP TABLE $table; DROP TABLE $table; CREATE TABLE $table (id int PRIMARY KEY);"
	  . "ALTER PUBLICATION swap ADD TABLE $table; INSERT INTO $table VALUES ($id);";
}

query($node, 'BEGIN;' . replace_sql('swap.atonce', 2) . 'COMMIT');
warnings_become($node, qq(swap.atonce replaced: $only_copy lacks "replaced"\n),
	'a tenant that is replaced within one transaction gets a warning');
query($node, <<'SQL' . replace_sql('swap.behind', 2) . q(CALL kafka.resume('swap')));
CALL kafka.pause('swap');
CREATE TABLE swap.behind (id int PRIMARY KEY);
ALTER PUBLICATION swap ADD TABLE swap.behind;
INSERT INTO swap.behind VALUES (1);
SQL
settle($node, 'swap');
query($node, q(SELECT kafka.dismiss_warnings('swap')));
settle($node, 'swap');
query($node, 'TRUNCATE swap.atonce, swap.behind');
warnings_become($node, <<"END", '... and its keys stay, also if it has come and gone during a pause');
swap.atonce truncated: $only_copy lacks "replaced"
swap.behind truncated: $only_copy lacks "replaced"
END
is(scalar(list_deleted_keys('tenants.swap')), 0, '... without a delete');

# Records with an earlier tag prove to be a table's by its name, which its predecessor has had too.
query($node, <<'SQL');
CREATE TABLE swap.stays (id int PRIMARY KEY);
CREATE TABLE swap.late (id int PRIMARY KEY);
ALTER PUBLICATION swap ADD TABLE swap.stays, swap.late;
INSERT INTO swap.stays VALUES (1);
INSERT INTO swap.late VALUES (1);
SQL
settle($node, 'swap');
query($node, <<'SQL');
BEGIN;
ALTER PUBLICATION swap DROP TABLE swap.late;
DROP TABLE swap.late;
SELECT kafka.alter_pipeline('swap', '{"topic_rules": [{"pattern": ".*[.]([a-z]+)", "topic": "tenants.swap",
  "rename_schemas": true, "key_field": "shop", "key_value": "new_\\1"}]}');
COMMIT;
CREATE TABLE swap.late (id int PRIMARY KEY);
ALTER PUBLICATION swap ADD TABLE swap.late;
INSERT INTO swap.late VALUES (2);
TRUNCATE swap.late;
SQL
my $old_keys = 'stale keys stay, because they may be the old keys of rows that have got new ones';
warnings_become($node, qr/\A(swap[.](atonce|behind|late|stays) \w+: stale keys stay.*[^.]\n)+swap[.]stays \w+: $old_keys\z/,
	'the warnings stay when the tags change');
is(join(' ', grep { !/new_/ } list_deleted_keys('tenants.swap')), '', '... and no key with an earlier tag is deleted');
query($node, q(CALL kafka.drop_pipeline('swap', force => true)));
is(query($node, 'SELECT count(*) FROM kafka.written_tag'), 0, 'a dropped pipeline leaves no tags');

# The same holds for a topic that a table has for itself.
query($node, 'CREATE PUBLICATION alone');
create_pipeline($node, 'alone', publication => 'alone', options => { topic_partitions => 1, auto_delete => [] });
my $alone = 'CREATE TABLE alone (id int PRIMARY KEY); ALTER PUBLICATION alone ADD TABLE alone;'
  . 'INSERT INTO alone VALUES';
query($node, "CALL kafka.pause('alone'); $alone (1); DROP TABLE alone; $alone (2); CALL kafka.resume('alone')");
settle($node, 'alone');
warnings_become($node, qq(alone replaced: $only_copy lacks "replaced"\n),
	'the successor of a table that has come and gone during a pause gets a warning');
query($node, q(SELECT kafka.dismiss_warnings('alone')));

# No session sees that this one had rows in a topic.
query($node, "CALL kafka.pause('alone');" . ($alone =~ s/(TABLE|INTO) alone/$1 unseen/gr) . ' (1);'
	  . 'ALTER PUBLICATION alone DROP TABLE unseen; DROP TABLE unseen;'
	  . ($alone =~ s/(TABLE|INTO) alone/$1 unseen/gr) . " (2); CALL kafka.resume('alone')");
settle($node, 'alone');
query($node, q(SELECT kafka.dismiss_warnings('alone')));
query($node, 'TRUNCATE alone, unseen');
warnings_become($node, join('', map { qq($_ truncated: $only_copy lacks "replaced"\n) } qw(alone unseen)),
	'... and keeps its keys, also if it was unpublished first');
is(scalar(list_deleted_keys(map { "alone.public.$_" } qw(alone unseen))), 0, '... and gets no delete');
query($node, q(CALL kafka.drop_pipeline('alone', force => true)));

SKIP:
{
	skip 'publications have schemas since version 15', 3 if $node->pg_version < 15;
	my $schema = 'CREATE SCHEMA tenant; CREATE TABLE tenant.orders (id int PRIMARY KEY); INSERT INTO tenant.orders VALUES';

	query($node, "$schema (1); CREATE PUBLICATION schemas FOR TABLES IN SCHEMA tenant");
	create_shared_pipeline('schemas', { pattern => '.*[.]orders' }, publication => 'schemas');
	settle($node, 'schemas');
	query($node, 'DROP SCHEMA tenant CASCADE');
	is(query($node, q(SELECT kind, reason FROM kafka.warnings WHERE pipeline = 'schemas')),
		'table_gone|table tenant.orders was dropped, but its rows stay in its topic',
		'a table that goes with its published schema gets a warning');
	query($node, "$schema (2); ALTER PUBLICATION schemas ADD TABLES IN SCHEMA tenant");
	settle($node, 'schemas');
	query($node, 'TRUNCATE tenant.orders');
	warnings_become($node, <<"END", '... and so does its successor');
tenant.orders replaced: $only_copy lacks "replaced"
tenant.orders truncated: $only_copy lacks "replaced"
END
	is(scalar(list_deleted_keys('tenants.schemas')), 0, '... whose TRUNCATE deletes no key');
}

done_testing();
