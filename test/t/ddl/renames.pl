# Renaming: each row is sent exactly once, to the topic of the name that its table had when the row was written, whether
# the pipeline keeps up or lags behind.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

# A repair would send the rows again under their new names.
use_options(auto_repair => 'off');

my $node = new_node('main');
create_server($node);

# Checks that the topics contain exactly these rows. The keys are the topics' names.
sub hold
{
	my ($what, %topics) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	# a committed record is visible after the transaction's markers are written
	foreach my $topic (sort keys %topics)
	{
		my @records = consume_until($topic, scalar @{ $topics{$topic} });
		is_deeply([ map { value($_)->{after} } @records ], $topics{$topic}, "$what: $topic");
	}
	return;
}

sub ids { return [ map { { id => $_ } } @_ ]; }

# Both ways end with a renaming under a running pipeline, so one is enough for the short tier.
foreach my $lags (is_check_all() ? (0, 1) : 1)
{
	my $p = $lags ? 'lagging' : 'running';
	my $do = sub {
		query($node, $_[0]);
		all_sent($node, $p) unless $lags;
	};
	my $s = "s_$p";

	query($node, "CREATE SCHEMA $s; CREATE TABLE $s.t (id int PRIMARY KEY); CREATE SCHEMA ${s}_other; CREATE TABLE $s.other (id int PRIMARY KEY)");
	create_pipeline($node, $p, tables => [ "$s.t", "$s.other" ]);
	settle($node, $p);
	query($node, "CALL kafka.pause('$p')") if $lags;

	$do->("INSERT INTO $s.t VALUES (1); INSERT INTO $s.other VALUES (1)");
	$do->("ALTER TABLE $s.t RENAME TO t2");
	$do->("INSERT INTO $s.t2 VALUES (2)");
	$do->("ALTER TABLE $s.t2 SET SCHEMA ${s}_other");
	$do->("INSERT INTO ${s}_other.t2 VALUES (3)");
	$do->("ALTER SCHEMA ${s}_other RENAME TO ${s}_third");
	$do->("INSERT INTO ${s}_third.t2 VALUES (4)");
	$do->("BEGIN; INSERT INTO ${s}_third.t2 VALUES (5); ALTER TABLE ${s}_third.t2 RENAME TO t3; INSERT INTO ${s}_third.t3 VALUES (6); COMMIT");
	$do->("BEGIN; INSERT INTO ${s}_third.t3 VALUES (7); ALTER SCHEMA ${s}_third RENAME TO ${s}_fourth; INSERT INTO ${s}_fourth.t3 VALUES (8); COMMIT");
	$do->("BEGIN; INSERT INTO ${s}_fourth.t3 VALUES (9); ALTER TABLE ${s}_fourth.t3 RENAME TO gone; ROLLBACK; INSERT INTO ${s}_fourth.t3 VALUES (10)");
	$do->("ALTER TABLE ${s}_fourth.t3 RENAME COLUMN id TO key");
	$do->("INSERT INTO ${s}_fourth.t3 VALUES (11)");
	$do->("INSERT INTO $s.other VALUES (2)");

	query($node, "CALL kafka.resume('$p')") if $lags;
	all_sent($node, $p);
	hold("a pipeline $p while names change",
		"$p.$s.t"           => ids(1),
		"$p.$s.t2"          => ids(2),
		"$p.${s}_other.t2"  => ids(3),
		"$p.${s}_third.t2"  => ids(4, 5),
		"$p.${s}_third.t3"  => ids(6, 7),
		"$p.${s}_fourth.t3" => [ @{ ids(8, 10) }, { key => 11 } ],
		"$p.$s.other"       => ids(1, 2));
	my @keys = map { $_->{key} } consume("$p.${s}_fourth.t3");
	is_deeply(\@keys, [ '{"id":8}', '{"id":10}', '{"key":11}' ], 'the key has the names of its columns at that time');
	is(pipeline_field($node, $p, 'tables'), "{$s.other,${s}_fourth.t3}", 'the definition follows');

	# a restart in the middle uses the same names
	terminate_worker($node, $p);
	query($node, "INSERT INTO ${s}_fourth.t3 VALUES (12); ALTER TABLE ${s}_fourth.t3 RENAME TO t4; INSERT INTO ${s}_fourth.t4 VALUES (13)");
	all_sent($node, $p);
	hold('and after a new start', "$p.${s}_fourth.t3" => [ @{ ids(8, 10) }, { key => 11 }, { key => 12 } ],
		"$p.${s}_fourth.t4" => [ { key => 13 } ]);
	query($node, "CALL kafka.drop_pipeline('$p', force => true)");
}

#
# Names that a table can't get
#
query($node, 'CREATE TABLE a_b (id int PRIMARY KEY); CREATE TABLE ab (id int PRIMARY KEY); CREATE SCHEMA ax; CREATE TABLE ax.a_b (id int PRIMARY KEY)');
query($node, 'CREATE TABLE free (id int PRIMARY KEY)');
query($node, 'CREATE PUBLICATION picked FOR TABLE free');
create_pipeline($node, 'names', tables => [qw(a_b ab ax.a_b)]);
create_pipeline($node, 'published', publication => 'picked');
fails_with($node, 'ALTER TABLE ab RENAME TO "a b"', qr/tables public\.(a_b|"a b") and public\.(a_b|"a b") of pipeline "names" would share the topic "names.public.a_b"/,
	'a table is not renamed so that it shares a topic with another one');
fails_with($node, 'ALTER TABLE ab RENAME TO "a.b"',
	qr/would share the topic "names.public.a[._]b".*Kafka refuses topics whose names differ only in/s,
	'… nor so that its topic differs only in a dot, which Kafka would refuse');
query($node, q(SELECT kafka.set_table('names', 'ab', '{"topic": "x.y"}')));
fails_with($node, q(SELECT kafka.set_table('names', 'a_b', '{"topic": "x_y"}')), qr/would share the topic "x[._]y".*Kafka refuses/s,
	'… nor can such topics be set');
query($node, q(SELECT kafka.set_table('names', 'a_b', '{"topic": "x.y"}')));
pass('two tables may have the very same topic if both are told so');
query($node, qq(SELECT kafka.set_table('names', '$_', '{"topic": null}'))) foreach qw(a_b ab);
query($node, 'CREATE SCHEMA "a x"; CREATE TABLE "a x".ab (id int PRIMARY KEY); CREATE SCHEMA a_x; CREATE TABLE a_x.ab (id int PRIMARY KEY)');
fails_with($node, 'ALTER PUBLICATION picked ADD TABLE "a x".ab, a_x.ab', qr/of pipeline "published" would share the topic "published.a_x.ab"/,
	'two such tables do not join a publication');
query($node, 'ALTER PUBLICATION picked ADD TABLE a_x.ab');
query($node, 'CREATE SCHEMA ay; CREATE TABLE ay.ab (id int PRIMARY KEY); ALTER PUBLICATION picked ADD TABLE ay.ab');
fails_with($node, 'ALTER SCHEMA ay RENAME TO "a$x"',
	qr/of pipeline "published" would share the topic "published.a_x.ab"/, 'a schema is not renamed so either');
query($node, 'ALTER TABLE ax.a_b SET SCHEMA ay');
settle($node, 'names');
query($node, 'INSERT INTO ay.a_b VALUES (1); INSERT INTO a_b VALUES (1)');
all_sent($node, 'names');
hold('what may be renamed was', 'names.ay.a_b' => ids(1), 'names.public.a_b' => ids(1));

# columns of a key that set_table() has chosen
query($node, 'ALTER TABLE a_b ADD n int, REPLICA IDENTITY FULL');
query($node, q(SELECT kafka.set_table('names', 'a_b', '{"key": ["n"]}')));
settle($node, 'names');
my $key = qr/column "n" of table public.a_b does not exist.*part of the key that pipeline "names" uses/s;
fails_with($node, 'ALTER TABLE a_b RENAME COLUMN n TO m', $key, 'a column of a chosen key is not renamed');
fails_with($node, 'ALTER TABLE a_b DROP n', $key, '… nor dropped');
fails_with($node, 'ALTER TABLE a_b REPLICA IDENTITY DEFAULT', qr/key column "n" of table public.a_b is not in its replica identity/,
	'… nor taken out of the replica identity');
query($node, 'ALTER TABLE a_b RENAME COLUMN id TO ident; INSERT INTO a_b VALUES (2, 20)');
all_sent($node, 'names');
is((consume_until('names.public.a_b', 2))[1]->{key}, '{"n":20}', 'other columns can, and the pipeline continues');
my ($id) = split /\|/, query($node, q(SELECT pipeline_id FROM kafka.pipeline WHERE name = 'names'));
fails_with($node, "ALTER PUBLICATION tk_${id}_delete RENAME TO mine", qr/cannot rename publication "tk_${id}_delete" because pipeline "names" uses it/,
	'a publication of the pipeline\'s own is not renamed');

#
# Existing rows: a table is renamed while it is copied, or what it is a partition of. The new topic gets the whole table.
#
my %renamings = (
	copied_t    => [ 'ALTER TABLE copied_t RENAME TO copied_t2', 'public.copied_t2' ],
	copied_root => [ 'ALTER TABLE copied_root RENAME TO copied_root2', 'public.copied_root2' ],
	copied_s    => [ 'CREATE SCHEMA copied; ALTER TABLE copied_s SET SCHEMA copied; ALTER SCHEMA copied RENAME TO copied2', 'copied2.copied_s' ],
);
foreach my $table (sort keys %renamings)
{
	my ($command, $name) = @{ $renamings{$table} };
	my $log = -s $node->logfile;
	my $partition = $table eq 'copied_root' ? ' PARTITION BY RANGE (id); CREATE TABLE copied_leaf PARTITION OF copied_root DEFAULT' : '';

	query($node, "CREATE TABLE $table (id int PRIMARY KEY, v int, pad text)$partition; INSERT INTO $table SELECT i, 0, repeat('x', 1000) FROM generate_series(1, 500) i");
	set_failpoint($node, 'snapshot-chunk:wait@2');
	my $call = background_sql($node, "CALL kafka.create_pipeline('$table', 'kafka', '{$table}', options => '{\"topic_partitions\": 1}')");
	wait_until { logged($node, qr/"snapshot-chunk" waits/, $log) } 'the first blocks';
	query($node, "UPDATE $table SET v = 1 WHERE id > 450");
	query($node, $command);
	set_failpoint($node, '');
	$call->{run}->finish;
	settle($node, $table);
	my %rows = map { $_->{id} => $_->{v} } map { value($_)->{after} } consume("$table.$name");
	is(join(' ', map { "$_:$rows{$_}" } sort { $a <=> $b } keys %rows), query($node, "SELECT string_agg(id || ':' || v, ' ' ORDER BY id) FROM $name"),
		"after $command the new topic gets the whole table");
	query($node, "CALL kafka.drop_pipeline('$table', force => true)");
}

#
# Server, publication, database
#
query($node, 'ALTER SERVER kafka RENAME TO cluster');
is(query($node, q(SELECT string_agg(DISTINCT server, ' ') FROM kafka.pipelines)), 'cluster', 'a renamed server is followed');
query($node, 'CREATE PUBLICATION unused; ALTER PUBLICATION unused RENAME TO used');
pass('a publication that no pipeline uses is renamed');

query($node, 'CREATE DATABASE before');
create_server($node, database => 'before');
query($node, 'CREATE TABLE t (id int PRIMARY KEY)', database => 'before');
create_pipeline($node, 'moved', tables => ['t'], options => { envelope => 'debezium' }, database => 'before');
query($node, 'INSERT INTO t VALUES (1)', database => 'before');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s')), database => 'before'), 't', 'a row of the database with its old name');
fails_with($node, 'ALTER DATABASE before RENAME TO after', qr/database "before" is being accessed by other users/,
	'a database with a running pipeline is not renamed');
query($node, q(CALL kafka.pause('moved')), database => 'before');
query($node, 'INSERT INTO t VALUES (2)', database => 'before');
my $uuid = query($node, 'SELECT uuid FROM kafka.pipelines', database => 'before');
query($node, 'ALTER DATABASE before RENAME TO after');
query($node, q(CALL kafka.resume('moved')), database => 'after');
query($node, 'INSERT INTO t VALUES (3)', database => 'after');
is(query($node, q(SELECT kafka.wait_for(timeout => '300s')), database => 'after'), 't', '… but with a paused pipeline it can');
is_deeply([ values_of('after.id', consume_until('moved.public.t', 3)) ], [ 1, 2, 3 ], '… and all rows arrive, each once');
is(query($node, 'SELECT uuid FROM kafka.pipelines', database => 'after'), $uuid, '… from the same pipeline');
query($node, q(CALL kafka.drop_pipeline('moved', force => true)), database => 'after');

done_testing();
