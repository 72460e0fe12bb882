# Without event triggers, a migration that changes no value costs no warning, no read and no record. One that changes
# values is still repaired. The relay stores one of the two tables.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my @tables = qw(stored unstored);

sub migrate
{
	my (@statements) = @_;

	foreach my $table (@tables)
	{
		query($source, s/\bT\b/$table/gr) foreach @statements;
	}
	catch_up($relay);
	return;
}

sub list_operations { return join ' ', map { join '', map { /^\S+ (\w) / } list_changes("rem.public.$_") } @tables; }
sub count_doubts { return query($relay, 'SELECT sum(doubts) FROM kafka.relay_table'); }

# The relay has the source's own description of each table, and not only an inferred one.
sub await_descriptions
{
	catch_up($relay);
	query($relay, q(SELECT bool_and(description ? 'digest') FROM kafka.relay_table)) eq 't'
	  or die 'wait_for_relay() has returned before a description';
	return;
}

sub has_equal_topics
{
	my ($column, $what) = @_;

	await_descriptions();
	foreach my $table (@tables)
	{
		my $values = query($source, "SELECT string_agg($column\::text, ' ' ORDER BY $column) FROM $table");
		my $sent;

		eval { wait_until { ($sent = join ' ', sort { $a <=> $b } map { /"$column":(\d+)/ }
			@{ fold_topic("rem.public.$table") }) eq $values } 'the repair' };
		is($sent, $values, "$what: the topic of $table gets the values");
	}
	return;
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY, n int, code varchar(5), doc text);
	ALTER TABLE $_ ALTER doc SET STORAGE EXTERNAL; INSERT INTO $_ SELECT g, 0, 'a' FROM generate_series(1, 3) g")
  foreach @tables;
query($source, q(UPDATE stored SET doc = repeat('x', 5000)));
create_relay($relay, 'rem', $source, q(options => '{"event_triggers": false, "store": "public[.]stored"}'));
create_pipeline($relay, 'rem', options => { include => '.*', topic_partitions => 1 });
await_descriptions();

my $doubts = count_doubts();
my @harmless = ('ADD note text', 'ALTER code TYPE varchar(9)', 'ALTER n SET NOT NULL', 'ALTER n SET DEFAULT 7');

# A row that follows at once has the migration in its Relation message. Otherwise the survey finds the migration.
migrate("ALTER TABLE T $_; UPDATE T SET n = n + 1 WHERE id = 1") foreach @harmless;
is(query($relay, q(SELECT count(*) FROM kafka.relay_table WHERE NOT description ? 'digest')), 0,
	"wait_for_relay() waits for the source's own descriptions");
foreach my $command ('ADD remark text', 'ALTER code TYPE text', 'ALTER n DROP NOT NULL', 'DROP remark')
{
	migrate("ALTER TABLE T $command");
	await_descriptions();
}
is(count_doubts(), $doubts, 'no copy is compared or read');
is(query($relay, 'SELECT "table", kind FROM kafka.warnings'), '', 'no table has a warning');
is(list_operations(), 'rrruuuu rrruuuu', 'each change has one record');
is(scalar(grep { /"doc":"x{5000}"/ } list_changes('rem.public.stored')), 7, 'the stored rows keep their large values');

migrate('ALTER TABLE T ADD rank int DEFAULT 5; UPDATE T SET rank = 6 WHERE id = 1');
has_equal_topics('rank', 'a default');
migrate('ALTER TABLE T ADD place serial; UPDATE T SET n = 0 WHERE id = 1');
has_equal_topics('place', 'a computed default');
migrate('ALTER TABLE T ADD seat serial');
has_equal_topics('seat', 'a computed default, and no row');
migrate('ALTER TABLE T ALTER seat TYPE bigint USING seat + 10; UPDATE T SET n = 1 WHERE id = 1');
has_equal_topics('seat', 'a rewrite');

# This message looks like the one before it.
migrate('ALTER TABLE T DROP seat, ADD seat bigint; UPDATE T SET seat = 1 WHERE id = 1;
	ALTER TABLE T ADD last int; UPDATE T SET last = 1 WHERE id = 2');
has_equal_topics('seat', 'a replaced column');
is(query($relay, 'SELECT id, seat FROM stored WHERE seat IS NOT NULL'), '1|1', '... and so does the copy');

# A table with another order of columns is filled and attached while the relay is down. Its own catalog rows don't tell
# which column is the hidden one, but those of its root do.
query($source, <<'SQL');
CREATE TABLE cards (id int PRIMARY KEY, pin text, note text) PARTITION BY LIST (id);
CREATE TABLE cards_1 PARTITION OF cards FOR VALUES IN (1);
SQL
query($relay, q(CALL kafka.alter_relay('rem', options => '{"event_triggers": true}')));
catch_up($relay);
query($relay, q(SELECT kafka.set_table('rem', 'cards', '{"mask": {"pin": "omit"}}')));
$relay->stop;
query($source, $_) foreach split /\n/, <<'SQL';
CREATE TABLE cards_new (gone int, note text, pin text, id int PRIMARY KEY); ALTER TABLE cards_new DROP gone
INSERT INTO cards_new VALUES ('old', 'secret', 2)
ALTER TABLE cards ATTACH PARTITION cards_new DEFAULT
INSERT INTO cards VALUES (3, 'secret', 'new')
SQL
$relay->start;
catch_up($relay);
is_deeply({ map { (split)[-1] =~ tr/"//dr => 1 } list_changes('rem.public.cards') },
	{ '{id:2,note:old}' => 1, '{id:3,note:new}' => 1 }, 'an attached table hides the masked column, and no other one');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE "table" = 'cards'::regclass)), '', '... and causes no warning');

done_testing();
