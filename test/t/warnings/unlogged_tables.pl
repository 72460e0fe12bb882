# An unlogged table isn't sent. Whatever happens to it meanwhile, a warning tells of the keys that stay in its topic.
use strict;
use warnings;

use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;
use Verify qw(repair);

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $node = new_node('main', "client_min_messages = error\n");
create_server($node);

my $unlog = 'ALTER TABLE @ SET UNLOGGED';
my $log = 'ALTER TABLE @ SET LOGGED';
my @reload = ('DROP TABLE @', 'CREATE UNLOGGED TABLE @ (id int PRIMARY KEY, n int)', 'INSERT INTO @ VALUES (2, 2)');

# The commands before SET LOGGED, the warning after it under FOR ALL TABLES, and the number of stale keys
my %cases = (
	indexed => [ [ $unlog, 'DELETE FROM @ WHERE id = 1', 'CREATE INDEX ON @ (n)' ], 'unlogged', 1 ],
	emptied => [ [ 'TRUNCATE @', $unlog ], 'unlogged', 2 ],
	rekeyed => [ [ 'TRUNCATE @', $unlog, 'ALTER TABLE @ RENAME id TO key' ], 'unlogged', 2 ],
	reloaded => [ [@reload], 'replaced', 1 ],
	succeeded => [ [ $unlog, @reload ], 'replaced', 1 ]);
my @tables = sort keys %cases;
my %pipelines = (
	by_all => { publication => 'everything', options => { follow => 'table' } },
	by_name => { publication => 'everything' },
	by_pattern => { options => { include => 'public\..*' } });

query($node, "CREATE TABLE $_ (id int PRIMARY KEY, n int); INSERT INTO $_ VALUES (1, 1), (2, 2)") foreach @tables;
query($node, 'CREATE PUBLICATION everything FOR ALL TABLES');
create_pipeline($node, $_, %{ $pipelines{$_} }) foreach sort keys %pipelines;

foreach my $table (@tables)
{
	my ($commands, $kind, $stale) = @{ $cases{$table} };

	query($node, s/@/$table/gr) foreach @$commands;
	is(query($node, 'SELECT count(DISTINCT pipeline) FROM kafka.warnings'), scalar keys %pipelines,
		"$table: each pipeline has a warning while the table is unlogged");
	query($node, $log =~ s/@/$table/r);
	foreach my $pipeline (sort keys %pipelines)
	{
		settle($node, $pipeline);
		like(kinds_of($node, $pipeline, $table), $pipeline eq 'by_pattern' ? qr/replaced/ : qr/$kind/,
			"... $pipeline has one after SET LOGGED");
		like(repair($node, $pipeline, $table, delete_stale => 1), qr/^equal: .*\b$stale deleted/,
			'... and a repair deletes the stale keys');
	}
	is(query($node, q(SELECT pipeline, kind, reason FROM kafka.warnings)), '', '... which settles all warnings');
}

query($node, 'CREATE UNLOGGED TABLE loaded (id int PRIMARY KEY); INSERT INTO loaded VALUES (1)');
query($node, 'ALTER TABLE loaded SET LOGGED');
settle($node, $_) foreach sort keys %pipelines;
is(query($node, 'SELECT pipeline, kind FROM kafka.warnings'), '', 'a new table that is loaded unlogged has none');

query($node, q(CREATE TABLE hinted (id int PRIMARY KEY, n int); INSERT INTO hinted VALUES (1, 1)));
create_pipeline($node, 'by_list', tables => ['hinted'], options => { follow => 'table' });
query($node, s/@/hinted/gr) foreach @reload;
my $hint_of = q(SELECT hint FROM kafka.warnings WHERE kind = 'not_sent' AND pipeline =);
like(query($node, "$hint_of '$_'"), qr/^ALTER TABLE public.hinted SET LOGGED\./, "$_: an unlogged successor's hint")
  foreach qw(by_all by_pattern by_list);
query($node, 'ALTER TABLE public.hinted SET LOGGED');
is(query($node, q(SELECT pipeline FROM kafka.warnings WHERE kind = 'not_sent')), 'by_list', '... is enough for most');
query($node, query($node, "$hint_of 'by_list'") =~ /(SELECT .*?\))/);
is(query($node, "$hint_of 'by_list'"), '', '... and its second step for the rest');

query($node, 'CREATE TABLE keyless (id int)');
is(kinds_of($node, 'by_pattern', 'keyless'), 'not_sent', 'a table without a replica identity does not join');
query($node, 'ALTER TABLE keyless SET UNLOGGED');
is(kinds_of($node, 'by_pattern', 'keyless'), '', '... and loses that reason when the patterns no longer want it');
query($node, 'ALTER TABLE keyless SET LOGGED');
is(kinds_of($node, 'by_pattern', 'keyless'), 'not_sent', '... until they do');

query($node, 'DROP TABLE keyless, hinted; CREATE TABLE hinted (id int)');
like(query($node, "$hint_of 'by_list'"), qr/^Add it/, 'a logged successor only has to be added');
query($node, 'ALTER TABLE hinted SET UNLOGGED');
like(query($node, "$hint_of '$_'"), qr/^ALTER TABLE public.hinted SET LOGGED\./, "... $_: until SET UNLOGGED")
  foreach qw(by_pattern by_list);

$node->stop;
done_testing();
