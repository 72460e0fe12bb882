# A table that has lost its topic keeps only warnings whose hints still work, also if one transaction did it all.
use strict;
use warnings;

use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $attach = 'ALTER TABLE @root ATTACH PARTITION @ DEFAULT';
my $detach = 'ALTER TABLE @root DETACH PARTITION @';

# A case has a name, what is done beforehand, the migration, and the warnings of the table and of its root.
my @cases = (
	[ 'truncated and dropped', '', 'TRUNCATE @; DROP TABLE @', 'table_gone' ],
	[ 'made unlogged and dropped', '', 'ALTER TABLE @ SET UNLOGGED; DROP TABLE @', 'table_gone' ],
	[ 'detached and dropped', $attach, "$detach; DROP TABLE @", 'table_gone', 'partition_removed' ],
	[ 'truncated and attached', '', "TRUNCATE @; $attach", 'table_gone' ],
	[ 'detached and attached', $attach, "$detach; DELETE FROM @; $attach", 'table_gone', 'partition_removed' ],
	[ 'attached and altered', '', "$attach; ALTER TABLE @ REPLICA IDENTITY FULL", 'table_gone' ],
	[ 'attached and dropped', '', "$attach; DROP TABLE @", 'table_gone', 'partition_removed' ],
	[ 'attached as unlogged', '', "ALTER TABLE @ SET UNLOGGED; $attach; ALTER TABLE @ SET LOGGED", 'table_gone' ],
	[ 'dropped before its root', $attach, 'DROP TABLE @; DROP TABLE @root', '', 'table_gone' ],
	[   'truncated and dropped, and ignores the latter',
		q(SELECT kafka.set_table('gone', '@', '{"ignore_warnings": ["table_gone"]}')),
		'TRUNCATE @; DROP TABLE @', '' ]);

create_server($node);
query($node, 'CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root)');
create_pipeline($node, 'gone', publication => 'everything');

# Each case has two tables, one for a migration in separate transactions and one for a single transaction.
sub run_for_all
{
	my ($sql_of) = @_;

	foreach my $n (0 .. $#cases)
	{
		query($node, $sql_of->($cases[$n], $_) =~ s/@/${_}_$n/gr) foreach qw(apart together);
	}
	settle($node, 'gone');
	return;
}

run_for_all(
	sub {
		'CREATE TABLE @root (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE @ (id int PRIMARY KEY); '
		  . 'INSERT INTO @ VALUES (1)';
	});
run_for_all(sub { $_[0][1] });
query($node, q(SELECT kafka.dismiss_warnings('gone')));
my %oid = split /[|\n]/, query($node, q(SELECT relname, oid FROM pg_class WHERE relnamespace = 'public'::regnamespace));
run_for_all(sub { $_[1] eq 'together' ? "BEGIN; $_[0][2]; COMMIT" : $_[0][2] });

foreach my $n (0 .. $#cases)
{
	my ($name, undef, undef, $of_table, $of_root) = @{ $cases[$n] };
	my $kinds = q(SELECT string_agg(kind, ' ' ORDER BY kind) FROM kafka.warnings WHERE "table"::oid = );

	is_deeply([ map { query($node, $kinds . $oid{$_}) } "${_}_$n", "${_}_${n}root" ],
		[ $of_table, $of_root // '' ], "a table is $name: $_")
	  foreach qw(apart together);
}

query($node, <<'SQL');
CREATE TABLE host (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE guest (id int PRIMARY KEY);
INSERT INTO guest VALUES (1);
BEGIN;
TRUNCATE guest;
ALTER TABLE host ATTACH PARTITION guest DEFAULT;
ALTER TABLE host DETACH PARTITION guest;
COMMIT;
SQL
like(kinds_of($node, 'gone', 'guest'), qr/^(replaced )?truncated$/, 'a table that returns in time keeps its warning');

query($node, <<'SQL');
CREATE TABLE wide (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE part (id int PRIMARY KEY, v int);
INSERT INTO part VALUES (1, 1);
ALTER TABLE wide ATTACH PARTITION part DEFAULT;
SQL
settle($node, 'gone');
query($node, 'ALTER TABLE wide ADD w int DEFAULT 1; ALTER TABLE part REPLICA IDENTITY FULL');
is(join(' ', map { kinds_of($node, 'gone', $_) } qw(part wide)),
	'table_gone column_added', 'the root of such a partition keeps its own warnings about it');

query($node, 'CREATE TABLE told (id int PRIMARY KEY); INSERT INTO told VALUES (1)');
my (undef, undef, $said) = $node->psql('postgres', 'BEGIN; TRUNCATE told; DROP TABLE told; COMMIT');
is_deeply([ $said =~ /WARNING:  (.*)/g ],
	['pipeline "gone": table public.told was dropped, but its rows stay in its topic'],
	'the client hears only of the warning that stays');

query($node, <<'SQL');
CREATE TABLE leaked (id int PRIMARY KEY, email text);
SELECT kafka.set_table('gone', 'leaked', '{"mask": {"email": "omit"}}');
ALTER TABLE leaked ADD email_text text;
DROP TABLE leaked;
SQL
my $leak = q(FROM kafka.warnings WHERE kind = 'unmasked_copy');
my ($dismissal) = query($node, "SELECT hint $leak") =~ /(SELECT kafka.dismiss_warnings\(.*public\.leaked.*)\.$/;
is(query($node, $dismissal), 1, 'the warning of an unmasked copy outlasts it, and its hint still works');

query($node, <<'SQL');
ALTER PUBLICATION everything SET (publish_via_partition_root = false);
CREATE TABLE years (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE year_1 PARTITION OF years FOR VALUES IN (1);
CREATE TABLE year_2 PARTITION OF years FOR VALUES IN (2);
INSERT INTO years VALUES (1), (2);
SELECT kafka.dismiss_warnings('gone');
TRUNCATE year_1; DROP TABLE year_1;
BEGIN; TRUNCATE year_2; DROP TABLE year_2; COMMIT;
SQL
is(kinds_of($node, 'gone'), 'table_gone table_gone', 'a partition with a topic of its own is truncated and dropped');
is( query($node, 'SELECT min(reason) FROM kafka.warnings'),
	'TRUNCATE of public.year_1 is not sent, so its rows stay in the topic of table public.year_1; '
	  . 'the table no longer has that topic',
	'... and the reason says both');
query($node, q(CALL kafka.drop_pipeline('gone', force => true)));

query($node, <<'SQL');
CREATE TABLE months (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE month_1 (id int PRIMARY KEY);
CREATE TABLE month_2 (id int PRIMARY KEY);
CREATE TABLE elsewhere (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE PUBLICATION listed FOR TABLE months, month_1, month_2 WITH (publish_via_partition_root);
SQL
create_pipeline($node, 'gone_listed', publication => 'listed');
create_pipeline($node, 'gone_named', tables => [qw(months month_1 month_2)], options => { follow => 'table' });
query($node, <<'SQL');
DROP TABLE month_1, month_2;
CREATE TABLE month_1 (id int PRIMARY KEY);
CREATE TABLE month_2 (id int PRIMARY KEY);
ALTER TABLE months ATTACH PARTITION month_1 FOR VALUES IN (1);
ALTER TABLE elsewhere ATTACH PARTITION month_2 FOR VALUES IN (2);
SQL
foreach my $pipeline (qw(gone_listed gone_named))
{
	is(kinds_of($node, $pipeline, 'month_1'), '', "$pipeline: a successor that wasn't sent is sent with its new root");
	is(kinds_of($node, $pipeline, 'month_2'), 'not_sent', '... unless that is not sent either');
}

# The paused pipeline hasn't written these topics yet, so only the vacated names tell whether they will have keys.
query($node, 'CREATE TABLE filled (id int PRIMARY KEY); CREATE TABLE blank (id int PRIMARY KEY);
	CREATE PUBLICATION swapped FOR TABLE filled, blank');
create_pipeline($node, 'gone_late', publication => 'swapped');
query($node, q(CALL kafka.pause('gone_late'); INSERT INTO filled VALUES (1)));
query($node, "DROP TABLE $_; CREATE TABLE $_ (id int PRIMARY KEY); ALTER PUBLICATION swapped ADD TABLE $_")
  foreach qw(filled blank);
query($node, q(CALL kafka.resume('gone_late')));
is_deeply([ values_of('after.id', consume_until('gone_late.public.filled', 1)) ], [1],
	"a predecessor's row comes late");
is(kinds_of($node, 'gone_late', 'filled'), 'replaced', '... and its successor has a warning of that key');
is(kinds_of($node, 'gone_late', 'blank'), '', '... unlike the successor of an empty table');

done_testing();
