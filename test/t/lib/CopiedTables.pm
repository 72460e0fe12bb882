# Two tables under load, and an oracle that compares their topics with them: each version of a row is there once, none
# behind a newer one, and what a consumer ends up with is the table.
#
#   my $tables = CopiedTables->new($node, $prefix, rows => 20000);   # <prefix>_k has a key, <prefix>_n none
#                                                                    # partitions => 4: <prefix>_k has <prefix>_k1 to _k4, and _new
#   $tables->start_load(clients => 8, rate => 1500, seconds => 600);
#   $tables->stop_load;
#   $tables->check($pipeline);
package CopiedTables;

use strict;
use warnings;

use IPC::Run ();
use Kcat qw(kcat_read);
use Test::More ();
use TransactionalKafka;

sub new
{
	my ($class, $node, $prefix, %o) = @_;
	my $self = bless { node => $node, k => "${prefix}_k", n => "${prefix}_n", rows => $o{rows} || 20000 }, $class;
	my $storage = $o{fillfactor} || 80;

	$self->{seed} = seed();
	my $k = "$self->{k} (id bigint PRIMARY KEY, v int, big text, pad text)";
	my $partitions = '';

	if ($o{partitions})
	{
		my $step = $self->{rows} / $o{partitions};
		$k .= ' PARTITION BY RANGE (id)';
		$partitions = join '', map {
			my ($name, $from, $to) = @$_;
			"CREATE TABLE $self->{k}$name PARTITION OF $self->{k} FOR VALUES FROM ($from) TO ($to) WITH (fillfactor = $storage);\n"
		} (map { [ $_, 1 + ($_ - 1) * $step, 1 + $_ * $step ] } 1 .. $o{partitions}), [ '_new', 10000000, 20000000 ];
	}
	else
	{
		$k .= " WITH (fillfactor = $storage)";
	}
	query($node, <<"SQL");
CREATE TABLE $k;
ALTER TABLE $self->{k} ALTER big SET STORAGE EXTERNAL;
$partitions
CREATE TABLE $self->{n} (id bigint, v int, pad text);
CREATE INDEX ON $self->{n} (id);
ALTER TABLE $self->{n} REPLICA IDENTITY FULL;
CREATE SEQUENCE ${prefix}_ids START 10000000;
INSERT INTO $self->{k} SELECT i, 1, CASE WHEN i % 20 = 0 THEN repeat(md5(i::text), 100) END, repeat('x', 60)
	FROM generate_series(1, $self->{rows}) i;
INSERT INTO $self->{n} SELECT i, 1, repeat('x', 60) FROM generate_series(1, $self->{rows}) i;
SQL
	$self->{script} = $node->basedir . "/$prefix.sql";
	open my $out, '>', $self->{script} or die "$self->{script}: $!";
	print $out $self->workload("${prefix}_ids");
	close $out or die "$self->{script}: $!";
	return $self;
}

# Updates, deletes with new rows, savepoints, many subtransactions, rollbacks, prepared transactions.  A version of a row is
# (id, v): ids are never used again.
sub workload
{
	my ($self, $ids) = @_;
	my ($k, $n) = @$self{qw(k n)};

	return <<"SQL";
\\set a random(1, $self->{rows})
\\set b random(1, $self->{rows})
\\set r random(1, 100)
\\if :r <= 45
UPDATE $k SET v = v + 1 WHERE id = :a;
\\elif :r <= 60
BEGIN;
UPDATE $k SET v = v + 1 WHERE id = :a;
SAVEPOINT s;
UPDATE $n SET v = v + 1 WHERE id = :b;
RELEASE s;
COMMIT;
\\elif :r <= 75
BEGIN;
DELETE FROM $k WHERE id = :a;
INSERT INTO $k VALUES (nextval('$ids'), 1, NULL, 'y');
COMMIT;
\\elif :r <= 85
DELETE FROM $n WHERE id = :a;
INSERT INTO $n VALUES (nextval('$ids'), 1, 'y');
\\elif :r <= 91
UPDATE $n SET v = v + 1 WHERE id = :a;
\\elif :r <= 93
UPDATE $k SET v = v + 1, big = repeat(md5(random()::text), 100) WHERE id = :a AND big IS NOT NULL;
\\elif :r <= 94
DO \$\$ BEGIN FOR i IN 1..80 LOOP BEGIN INSERT INTO $k VALUES (nextval('$ids'), 1, NULL, 'sub'); EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP; END \$\$;
\\elif :r <= 96
BEGIN;
UPDATE $k SET v = v + 1 WHERE id = :a;
ROLLBACK;
\\elif :r <= 99
BEGIN;
UPDATE $k SET v = v + 1 WHERE id = :a;
UPDATE $n SET v = v + 1 WHERE id = :b;
PREPARE TRANSACTION '$k:client_id';
COMMIT PREPARED '$k:client_id';
\\else
INSERT INTO $n VALUES (nextval('$ids'), 1, 'z');
\\endif
SQL
}

sub start_load
{
	my ($self, %o) = @_;
	my $output = '';

	$self->{output} = \$output;
	$self->{load} = IPC::Run::start([
			'pgbench', '-n', '-c', $o{clients} || 8, '-j', 1, '-T', $o{seconds} || 600,
			'-R', $o{rate} || by_tier(600, 1500), '-f', $self->{script},
			'--random-seed', $self->{seed}++,
			$self->{node}->connstr('postgres')
		],
		'<', \undef, '>&', \$output, init => sub { $ENV{PGOPTIONS} = $o{settings} || '' });
	return;
}

sub stop_load
{
	my ($self) = @_;
	my $load = delete $self->{load} or return;

	$load->kill_kill(grace => 5);

	# A backend may still run the last statement of its killed client.
	wait_until { query($self->{node}, q(SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench')) eq '0' }
	'the end of the load';
	$self->roll_back;
	return;
}

# Ends the prepared transactions that the load has left.
sub roll_back
{
	my ($self) = @_;
	my $left = query($self->{node}, "SELECT gid FROM pg_prepared_xacts WHERE gid LIKE '$self->{k}%'");
	query($self->{node}, 'ROLLBACK PREPARED ' . quote($_)) foreach split /\n/, $left;
	return;
}

# The events of a topic as [op, id, v, big], without tombstones; big is JSON.  There are too many for a JSON parser in Perl.
sub events
{
	my ($topic, $broker) = @_;
	my $output = kcat_read($broker || broker(), $topic, format => '%s\n');

	return map {
		/^\{"before":(.*?),"after":(.*?),"source":.*"op":"(\w)"/ or die "no event: $_\n";
		my ($op, $row) = ($3, $2 eq 'null' ? $1 : $2);
		$row = '{"id":0}' if $op eq 't';
		$row =~ /^\{"id":(\d+)(?:,"v":(\d+)(?:,"big":("[^"]*"|null))?)?/ or die "no row: $_\n";
		[ $op, $1, $2, $3 || 'null' ]
	} grep { $_ ne '' } split /\n/, $output;
}

# What the topic says of each row: the tests themselves. The copy of a table that was added to a running pipeline (joined)
# may have versions that the stream has sent, too.
sub check
{
	my ($self, $pipeline, %o) = @_;
	my $node = $self->{node};

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	settle($node, $pipeline);
	foreach my $table (@$self{qw(k n)})
	{
		my (%state, %seen, %top, %wrong, %ops);
		foreach my $event (events("$pipeline.public.$table", $o{broker}))
		{
			my ($op, $id, $v, $big) = @$event;

			$ops{$op}++;
			%state = () if $op eq 't';
			next if $op eq 't';
			if ($op eq 'd')
			{
				delete $state{$id};
				$top{$id} = 1e9;
				next;
			}
			$wrong{'a row behind a newer one'}++ if $v < ($top{$id} || 0);
			$wrong{'a version twice'}++ if $seen{ "$id:$v:" . ($o{joined} && $op eq 'r' ? 'copied' : '') }++;
			$top{$id} = $v;
			$big = ($state{$id} || [])->[1] // 'unknown' if $big eq '"__debezium_unavailable_value"';
			$state{$id} = [ $v, $big ];
		}
		my $big = $table eq $self->{k} ? q{coalesce('"' || big || '"', 'null')} : "'null'";
		my %table = map { my ($id, @row) = split /\|/, $_, -1; ($id => \@row) } split /\n/, query($node, "SELECT id, v, $big FROM $table");
		$wrong{'a row missing'} = grep { !$state{$_} } keys %table;
		$wrong{'a deleted row'} = grep { !$table{$_} } keys %state;
		$wrong{'another version'} = grep { $state{$_} && $state{$_}[0] != $table{$_}[0] } keys %table;
		$wrong{'another large value'} = grep { $state{$_} && $state{$_}[0] == $table{$_}[0] && $state{$_}[1] ne $table{$_}[1] } keys %table;
		delete $wrong{$_} foreach grep { !$wrong{$_} } keys %wrong;
		delete $wrong{'a version twice'} if $o{again};
		Test::More::is_deeply(\%wrong, {}, "$table: its topic is the table")
		  or Test::More::diag(join ', ', map { "$ops{$_} $_" } sort keys %ops);
		Test::More::note("$table: " . join ', ', map { "$ops{$_} $_" } sort keys %ops);
		Test::More::cmp_ok($ops{r} || 0, '>', 0, "$table: rows were copied");
	}
	return;
}

1;
