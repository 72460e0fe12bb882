# The option generated_columns sends stored generated columns on every version, by both readers.
use strict;
use warnings;

use BothWays;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main');
my $lists = $node->pg_version >= 15;
my %on = (generated_columns => \1, topic_partitions => 1);
my $twice = 'twice int GENERATED ALWAYS AS (n * 2) STORED';

create_server($node);

# The records of a topic as "op key before after"
sub events
{
	my ($topic) = @_;

	return map { join ' ', value($_)->{op}, $_->{key}, $_->{payload} =~ /^\{"before":(.*),"after":(.*),"source"/ }
	  grep { defined $_->{payload} } consume($topic);
}

sub columns_of
{
	my ($pipeline, $table) = @_;
	return query($node,
		"SELECT columns FROM kafka.pipeline_tables WHERE pipeline = '$pipeline' AND \"table\" = '$table'::regclass");
}

query($node, <<"SQL");
CREATE TABLE plain (id int PRIMARY KEY, $twice, n int);
CREATE TABLE whole (id int PRIMARY KEY, $twice, n int);
ALTER TABLE whole REPLICA IDENTITY FULL;
CREATE TABLE keyed (n int, $twice PRIMARY KEY);
CREATE TABLE parted (id int PRIMARY KEY, $twice, n int) PARTITION BY RANGE (id);
CREATE TABLE parted_1 (n int, id int PRIMARY KEY, $twice);
ALTER TABLE parted ATTACH PARTITION parted_1 DEFAULT;
CREATE TABLE masked (id int PRIMARY KEY, $twice, n int);
CREATE TABLE large (id int PRIMARY KEY, n int, size int, body text GENERATED ALWAYS AS (repeat('x', size)) STORED);
ALTER TABLE large ALTER body SET STORAGE EXTERNAL;
CREATE TABLE filtered (LIKE whole INCLUDING ALL);
ALTER TABLE filtered REPLICA IDENTITY FULL;
CREATE TABLE chosen (id int PRIMARY KEY, $twice, n int, thrice int GENERATED ALWAYS AS (n * 3) STORED, other int);
CREATE TABLE excepted (LIKE chosen INCLUDING ALL);
INSERT INTO keyed VALUES (1);
INSERT INTO large VALUES (1, 1, 3000);
SQL
my @simple = (qw(plain whole parted masked), $lists ? qw(filtered chosen excepted) : ());
query($node, "INSERT INTO $_ (id, n) VALUES (1, 1)") foreach @simple;

fails_with(
	$node,
	q(CALL kafka.create_pipeline('ge_refused', 'kafka', '{keyed}', options => '{"generated_columns": false}')),
	qr/key column "twice" .* is not published.*generated_columns/s,
	'a generated key must be sent');
create_pipeline($node, 'ge_off', tables => ['plain'], options => { topic_partitions => 1, generated_columns => \0 });
my %twins = (
	tables => [ @simple, 'keyed', 'large' ],
	options => {
		%on,
		toast => 'fetch',
		tables => {
			masked => { mask => { twice => { replace => 'hidden' } } },
			$lists
			? ( filtered => { where => 'twice < 5' },
				chosen => { columns => [ 'id', 'twice' ] },
				excepted => { columns => { except => [ 'thrice', 'other' ] } })
			: () } });
create_pipeline($node, 'ge_on1', %twins);
create_twin($node, 'ge_on1', %twins);
query(
	$node,
	join ';',
	map { "UPDATE $_ SET n = 2; UPDATE $_ SET n = NULLIF(3, CASE '$_' WHEN 'plain' THEN 3 END); DELETE FROM $_" }
	  @simple,
	'keyed',
	'large');
all_sent($node, $_) foreach 'ge_off', 'ge_on1', 'ge_on0';
same_records('ge_on1');

my %expected = (
	plain => <<'END',
r {"id":1} null {"id":1,"twice":2,"n":1}
u {"id":1} null {"id":1,"twice":4,"n":2}
u {"id":1} null {"id":1,"twice":null,"n":null}
d {"id":1} {"id":1} null
END
	whole => <<'END',
r {"id":1} null {"id":1,"twice":2,"n":1}
u {"id":1} {"id":1,"twice":2,"n":1} {"id":1,"twice":4,"n":2}
u {"id":1} {"id":1,"twice":4,"n":2} {"id":1,"twice":6,"n":3}
d {"id":1} {"id":1,"twice":6,"n":3} null
END
	keyed => <<'END',
r {"twice":2} null {"n":1,"twice":2}
d {"twice":2} {"twice":2} null
c {"twice":4} null {"n":2,"twice":4}
d {"twice":4} {"twice":4} null
c {"twice":6} null {"n":3,"twice":6}
d {"twice":6} {"twice":6} null
END
	parted => <<'END',
r {"id":1} null {"id":1,"twice":2,"n":1}
u {"id":1} null {"id":1,"twice":4,"n":2}
u {"id":1} null {"id":1,"twice":6,"n":3}
d {"id":1} {"id":1} null
END
	masked => <<'END',
r {"id":1} null {"id":1,"twice":"hidden","n":1}
u {"id":1} null {"id":1,"twice":"hidden","n":2}
u {"id":1} null {"id":1,"twice":"hidden","n":3}
d {"id":1} {"id":1} null
END
	filtered => <<'END',
r {"id":1} null {"id":1,"twice":2,"n":1}
u {"id":1} {"id":1,"twice":2,"n":1} {"id":1,"twice":4,"n":2}
d {"id":1} {"id":1,"twice":4,"n":2} null
END
	chosen => <<'END',
r {"id":1} null {"id":1,"twice":2}
u {"id":1} null {"id":1,"twice":4}
u {"id":1} null {"id":1,"twice":6}
d {"id":1} {"id":1} null
END
);
$expected{excepted} = $expected{parted};
is(join('', map { "$_\n" } events("ge_on1.public.$_")), $expected{$_}, "table $_") foreach @simple, 'keyed';
is((events('ge_off.public.plain'))[1], 'u {"id":1} null {"id":1,"n":2}', 'false leaves generated columns out');
is_deeply(
	[ values_of('after.body', (consume('ge_on1.public.large'))[ 0 .. 2 ]) ],
	[ ('x' x 3000) x 3 ],
	'a TOASTed one is read like any other');
is(columns_of('ge_on1', 'plain') . columns_of('ge_off', 'plain'),
	'{id,twice,n}{id,n}', 'kafka.pipeline_tables shows them');
fails_with(
	$node,
	q(SELECT kafka.alter_pipeline('ge_on1', '{"generated_columns": false}')),
	qr/key column "twice" .* is not published/,
	'the option stays while a key needs it');

query($node, 'INSERT INTO plain (id, n) VALUES (3, 3)');
query($node, q(SELECT kafka.alter_pipeline('ge_off', '{"generated_columns": true}')));
is(query($node, q(SELECT "table", kind FROM kafka.warnings WHERE pipeline = 'ge_off')),
	'plain|column_added', 'rows that were sent without them are a warning');
settle($node, 'ge_off');
query($node, 'ALTER TABLE plain REPLICA IDENTITY FULL; INSERT INTO plain (id, n) VALUES (2, 2); DELETE FROM plain');
all_sent($node, 'ge_off');
is((events('ge_off.public.plain'))[-1], 'd {"id":2} {"id":2,"twice":4,"n":2} null', 'it can be switched on later');

if ($lists)
{
	is(columns_of('ge_on1', 'excepted'), '{id,twice,n}', 'the view follows the option columns');

	# The option holds as it was at the time of each change, whatever the columns' names are now.
	query($node, "CALL kafka.pause('$_')") foreach 'ge_on1', 'ge_on0';
	query($node, $_) foreach map {
		(   "INSERT INTO $_ (id, n) VALUES (2, 1)",
			"ALTER TABLE $_ RENAME twice TO two",
			"ALTER TABLE $_ RENAME thrice TO three",
			"INSERT INTO $_ (id, n) VALUES (3, 1)")
	} 'chosen', 'excepted';
	query($node, qq(SELECT kafka.set_table('$_', 'excepted', '{"columns": {"except": ["other"]}}')))
	  foreach 'ge_on1', 'ge_on0';
	query($node, 'INSERT INTO excepted (id, n) VALUES (4, 1)');
	query($node, "CALL kafka.resume('$_')") foreach 'ge_on1', 'ge_on0';
	all_sent($node, $_) foreach 'ge_on1', 'ge_on0';
	is_deeply(
		[ map { /^c \S+ null (.*)/ } map { events("ge_on1.public.$_") } 'chosen', 'excepted' ],
		[   '{"id":2,"twice":2}', '{"id":3,"two":2}',
			'{"id":2,"twice":2,"n":1}', '{"id":3,"two":2,"n":1}',
			'{"id":4,"two":2,"n":1,"three":3}' ],
		'renamed columns stay chosen or left out');
	same_records('ge_on1', without_snapshots => 1);

	query($node,
		'CREATE PUBLICATION listed FOR TABLE chosen (id, other), parted WITH (publish_via_partition_root = true)');
	create_pipeline($node, 'ge_listed', publication => 'listed', options => \%on);
	is(columns_of('ge_listed', 'chosen') . columns_of('ge_listed', 'parted'),
		'{id,other}{id,twice,n}', 'a column list of your own gets none');
	is_deeply(
		value((consume_until('ge_listed.public.chosen', 2))[0])->{after},
		{ id => 2, other => undef },
		'... in its records either');
}

done_testing();
