# Migrations that no event trigger reports are followed before their first row, also if the source is further ahead.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $users  = '(id int PRIMARY KEY, note text, email text)';
my $tree   = 'PARTITION BY LIST (id); CREATE TABLE T_1 PARTITION OF T FOR VALUES IN (1)';
my $hide   = { mask => { email => 'omit' } };

# Each case has its table T, the table's options, transactions, and the records that these must make. After a RENAME
# a mask holds for both names.
my %cases = (
	wider => [ '(id int PRIMARY KEY, n numeric(10, 2))', {},
		[ 'ALTER TABLE T ALTER n TYPE numeric(12, 4); INSERT INTO T VALUES (1, 0.0049)', 'ALTER TABLE T DROP n' ],
		'c {id:1,n:0.0049}' ],
	domain => [ '(id int PRIMARY KEY, n cents)', {},
		['CREATE DOMAIN fine AS numeric(12, 4); ALTER TABLE T ALTER n TYPE fine; INSERT INTO T VALUES (1, 0.0049)'],
		'c {id:1,n:0.0049}' ],
	narrower => [ '(id int PRIMARY KEY, a int DEFAULT 7, b int)', {},
		[ 'ALTER TABLE T DROP a; INSERT INTO T VALUES (1, 1)', 'ALTER TABLE T ADD c int; UPDATE T SET c = 2' ],
		'c {b:1,id:1} u {b:1,c:2,id:1}' ],
	nulls => [ '(id int PRIMARY KEY, v int NOT NULL)', {},
		['ALTER TABLE T ALTER v DROP NOT NULL; INSERT INTO T VALUES (1, NULL); UPDATE T SET v = 1;
			ALTER TABLE T ALTER v SET NOT NULL'], 'c {id:1,v:null} u {id:1,v:1}' ],
	rekeyed => [ '(id int PRIMARY KEY, v int)', {},
		['ALTER TABLE T DROP CONSTRAINT T_pkey, ADD PRIMARY KEY (v, id); INSERT INTO T VALUES (1, 1), (1, 2)'],
		'c {id:1,v:1} c {id:1,v:2}' ],
	replaced => [ $users, $hide,
		[q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO note; INSERT INTO T VALUES (1, 'secret'))],
		'c {id:1}' ],
	without => [ $users, $hide, [q(ALTER TABLE T DROP email, ADD x text; INSERT INTO T VALUES (1, 'n', 'x'))],
		qr/^c \{id:1,note:n,x:(?:x|UNKNOWN)\}$/ ],
	exchanged => [ $users, $hide,
		[ q(ALTER TABLE T RENAME note TO x; ALTER TABLE T RENAME email TO note; ALTER TABLE T RENAME x TO email;
			INSERT INTO T VALUES (1, 'n', 'secret')), 'ALTER TABLE T RENAME note TO y' ], 'c {id:1}' ],
	same_names => [ $users, $hide,
		[q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO note; ALTER TABLE T ADD email text;
			INSERT INTO T VALUES (1, 'secret', 'e'); UPDATE T SET email = 'f')],
		'c {id:1,note:UNKNOWN} u {id:1,note:UNKNOWN}' ],
	restored => [ '(id int PRIMARY KEY, email text, note text)', $hide,
		[ q(ALTER TABLE T RENAME note TO x; ALTER TABLE T RENAME email TO note; INSERT INTO T VALUES (1, 'secret', 'n')),
			'ALTER TABLE T DROP note; ALTER TABLE T RENAME x TO note; ALTER TABLE T ADD x text' ],
		qr/^c \{id:1(?:,(?:note|x):(?:UNKNOWN|n))*\}$/ ],
	# The first message suggests that email is dropped. In the second one it has moved to the left.
	misread => [ '(id int PRIMARY KEY, a text, note text, email text)', $hide,
		[ q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO note; ALTER TABLE T ADD x text;
				INSERT INTO T VALUES (1, 'a', 'secret', 'x')),
			q(ALTER TABLE T DROP a; ALTER TABLE T RENAME note TO a; INSERT INTO T VALUES (2, 'secret', 'x')),
			'ALTER TABLE T DROP a' ], 'c {a:a,id:1,note:UNKNOWN,x:UNKNOWN} c {a:UNKNOWN,id:2,x:UNKNOWN}' ],
	misread_tree => [ "(id int PRIMARY KEY, a text, note text, email text) $tree;
			CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2)", $hide,
		[ q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO note; ALTER TABLE T ADD x text;
				INSERT INTO T VALUES (1, 'a', 'secret', 'x')),
			q(ALTER TABLE T DROP a; ALTER TABLE T RENAME note TO a; INSERT INTO T VALUES (2, 'secret', 'x')),
			'ALTER TABLE T DROP a' ], 'c {a:a,id:1,note:UNKNOWN,x:UNKNOWN} c {a:UNKNOWN,id:2,x:UNKNOWN}' ],
	# Only the message has seen that contact was called email.
	owed => [ $users, $hide,
		[ q(ALTER TABLE T DROP email, ADD contact text, ADD city text; ALTER TABLE T RENAME contact TO email;
				INSERT INTO T VALUES (1, 'n', 'secret', 'c')), 'ALTER TABLE T RENAME email TO contact' ],
		'c {city:c,id:1,note:n}' ],
	owed_tree => [ "$users $tree; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2)", $hide,
		[ 'ALTER TABLE T RENAME note TO memo',
			q(ALTER TABLE T DROP email, ADD reach text; ALTER TABLE T RENAME reach TO email;
				INSERT INTO T VALUES (2, 'n', 'secret')),
			q(ALTER TABLE T RENAME email TO reach; INSERT INTO T VALUES (1, 'n', 'secret')) ],
		'c {id:2,memo:n} c {id:1,memo:n}' ],
	# The message of a dropped partition suggests that the whole table has lost email, and has renamed note.
	partition_gone => [ "$users $tree; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2, 3)", $hide,
		[ q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO address; INSERT INTO T VALUES (1, 'secret')),
			q(DROP TABLE T_1; INSERT INTO T VALUES (2, 'secret')) ], qr/^c \{(?:address:UNKNOWN,)?id:1\} c \{id:2\}/ ],
	# No command has touched the column with the default, which therefore can't have had another name.
	untouched => [ q((id int PRIMARY KEY, email text, state text DEFAULT 'new')), $hide,
		[ q(INSERT INTO T VALUES (1, 'secret', 's')),
			q(ALTER TABLE T DROP email, ADD city text; UPDATE T SET city = 'c') ],
		'c {id:1,state:s} u {city:c,id:1,state:s}' ],
	gone => [ $users, $hide,
		[ q(ALTER TABLE T DROP note; ALTER TABLE T RENAME email TO note; INSERT INTO T VALUES (1, 'secret')),
			'DROP TABLE T' ], 'c {id:1,note:UNKNOWN}' ],
	# The key must not be taken for the column that has had its place, which the filter doesn't use.
	gone_readded => [ '(a int, id int PRIMARY KEY, b int)', { where => 'id > 1' },
		[ 'ALTER TABLE T DROP a; ALTER TABLE T ADD a int; INSERT INTO T VALUES (1, 5, 5), (2, 0, 0)', 'DROP TABLE T' ],
		'c {a:0,b:0,id:2}' ],
	tree => [ "$users $tree; CREATE TABLE T_2 (email text, note text, id int NOT NULL);
			ALTER TABLE T ATTACH PARTITION T_2 FOR VALUES IN (2)", $hide,
		[ q(ALTER TABLE T RENAME email TO mail; ALTER TABLE T ADD v int; INSERT INTO T VALUES (2, 'n', 'secret', 2),
				(1, 'n', 'secret', 1)),
			q(CREATE TABLE T_3 PARTITION OF T FOR VALUES IN (3); INSERT INTO T VALUES (3, 'n', 'secret', 3)),
			'ALTER TABLE T DROP note; ALTER TABLE T RENAME mail TO note' ],
		'c {id:2,note:n,v:2} c {id:1,note:n,v:1} c {id:3,note:n,v:3}' ],
	# A new partition has other numbers for its columns than its root.
	after_generated => [ "(g int GENERATED ALWAYS AS (1) STORED, email text, id int PRIMARY KEY) $tree", $hide,
		[ 'CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2); ALTER TABLE T ADD v text',
			q(INSERT INTO T VALUES (DEFAULT, 'secret', 2, 'v')), 'ALTER TABLE T ADD w int' ],
		$source->pg_version >= 18 ? 'c {id:2,v:v}' : 'c {g:1,id:2,v:v}' ],
	after_dropped => [ "(a int, note text, email text, id int PRIMARY KEY) $tree", $hide,
		[ 'ALTER TABLE T DROP a; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2); ALTER TABLE T RENAME email TO mail',
			q(INSERT INTO T VALUES ('n', 'secret', 2)), 'ALTER TABLE T ADD w int' ], 'c {id:2,note:n}' ],
	reordered => [ "(id int PRIMARY KEY, a int, note text, email text) $tree", $hide,
		[ 'CREATE TABLE T_2 (email text, note text, id int NOT NULL, a int);
			ALTER TABLE T ATTACH PARTITION T_2 FOR VALUES IN (2); ALTER TABLE T RENAME email TO mail',
			q(INSERT INTO T VALUES (2, 7, 'n', 'secret')), 'ALTER TABLE T DROP a' ], 'c {a:7,id:2,note:n}' ],
	hidden_dropped => [ "$users $tree", $hide,
		[ 'ALTER TABLE T DROP note; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2); ALTER TABLE T RENAME email TO n',
			q(INSERT INTO T VALUES (2, 'secret'), (1, 'secret')), 'ALTER TABLE T DROP n' ], 'c {id:2} c {id:1}' ],
	hidden_unknown => [ "$users $tree", $hide,
		[ 'CREATE TABLE T_2 (id int NOT NULL, email text, note text);
			ALTER TABLE T ATTACH PARTITION T_2 FOR VALUES IN (2)',
			'ALTER TABLE T RENAME email TO x; ALTER TABLE T RENAME note TO y',
			q(INSERT INTO T VALUES (2, 'n', 'secret')), 'ALTER TABLE T DROP x, DROP y' ], 'c {id:2,x:UNKNOWN}' ],
	with_gap => [ "$users $tree", $hide,
		[ 'CREATE TABLE T_2 (z int, note text, email text, id int NOT NULL); ALTER TABLE T_2 DROP z;
			ALTER TABLE T ATTACH PARTITION T_2 FOR VALUES IN (2)',
			q(INSERT INTO T VALUES (2, 'n', 'secret')), 'ALTER TABLE T DROP email, ADD c text' ], 'c {id:2,note:n}' ],
	# Each partition sees only one of two migrations, of which the second undoes the first.
	undone => [ "(id int PRIMARY KEY, c text) $tree; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2)", {},
		[ 'ALTER TABLE T DROP c; INSERT INTO T VALUES (1)',
			q(ALTER TABLE T ADD c text; INSERT INTO T VALUES (2, 'c')) ],
		'c {id:1} c {c:c,id:2}' ],
	taken_back => [ "(id int PRIMARY KEY) $tree; CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2)", {},
		[ 'ALTER TABLE T ADD c int; INSERT INTO T VALUES (1, 1)', 'ALTER TABLE T DROP c; INSERT INTO T VALUES (2)' ],
		'c {c:1,id:1} c {id:2}' ],
	renamed_back => [ '(id int PRIMARY KEY, c int); CREATE TABLE T_1 (PRIMARY KEY (id)) INHERITS (T)', {},
		[ 'ALTER TABLE T RENAME c TO d; INSERT INTO T VALUES (1, 1)',
			'ALTER TABLE T RENAME d TO c; INSERT INTO T_1 VALUES (2, 2); INSERT INTO T VALUES (3, 3)' ],
		qr/^c \{d:1,id:1\} .*c \{c:3,id:3\}$/ ],
	rebound => [ "(id int PRIMARY KEY) $tree", {},
		['ALTER TABLE T DETACH PARTITION T_1; ALTER TABLE T ATTACH PARTITION T_1 FOR VALUES IN (1, 2);
			INSERT INTO T VALUES (2)'], 'c {id:2}' ],
	family => [ '(id int PRIMARY KEY, a int); CREATE TABLE T_1 (own int, PRIMARY KEY (id)) INHERITS (T)', {},
		['ALTER TABLE T RENAME a TO b; ALTER TABLE T ADD c int; INSERT INTO T_1 VALUES (1, 1, 1, 1);
			INSERT INTO T VALUES (2, 2, 2)'], qr/c \{b:2,c:2,id:2\}$/ ]);

sub name_table { my ($sql, $name) = @_; return $sql =~ s/\bT(?=\b|_)/$name/gr; }

sub list_rows
{
	my ($name) = @_;
	my $rows = join ' ', map { /^\S+ ([cud]) \S+ (.*)/ } list_changes("ru.public.$name");

	return $rows =~ s/"//gr =~ s/__debezium_unavailable_value/UNKNOWN/gr;
}

query($source, 'CREATE DOMAIN cents AS numeric(10, 2); CREATE TABLE former (id int PRIMARY KEY);
	CREATE TABLE reported (id int PRIMARY KEY, a text, b text, email text)');
query($source, 'CREATE TABLE rekeyed_rival (id int PRIMARY KEY, note text, email text);
	CREATE TABLE readded (id int PRIMARY KEY, note text, email text)');
query($source, name_table("CREATE TABLE T (id int PRIMARY KEY, a int, b int) $tree;
	CREATE TABLE T_2 PARTITION OF T FOR VALUES IN (2); INSERT INTO T VALUES (1, 1, 1), (2, 2, 2)", $_))
  foreach qw(wrong_drop unevenly);
query($source, name_table("CREATE TABLE T $cases{$_}[0]", $_)) foreach sort keys %cases;
create_storing_relay($relay, 'ru', $source);

# The cases with generated columns are about those that the stream lacks.
query($relay, q(CALL kafka.alter_relay('ru', options => '{"generated_columns": false}')))
  if $source->pg_version >= 18;
create_pipeline($relay, 'ru', options => { include => '.*', auto_repair => 'rows', topic_partitions => 1,
	tables => { (map { $_ => $hide } qw(reported readded rekeyed_rival)),
		map { $_ => $cases{$_}[1] } keys %cases } });

# Without the supervisor no survey describes a table between its migrations.
stop_applying($relay, $source);
$relay->stop;
foreach my $name (sort keys %cases)
{
	migrate_unreported($source, name_table($_, $name)) foreach @{ $cases{$name}[2] };
}
migrate_unreported($source, 'ALTER TABLE former RENAME TO latter; INSERT INTO latter VALUES (1)');
query($source, q(INSERT INTO reported VALUES (1, 'a', 'b', 'secret');
	ALTER TABLE reported DROP a, DROP b, DROP email, ADD c text, ADD email text));
query($source, q(INSERT INTO readded VALUES (1, 'n', 'secret');
	ALTER TABLE readded DROP note, DROP email, ADD town text, ADD note text, ADD email text;
	UPDATE readded SET town = 't'));

# The copies of these partitions get their columns from their roots, and must be compared.
migrate_unreported($source, 'ALTER TABLE wrong_drop DROP a; ALTER TABLE wrong_drop RENAME b TO c;
	UPDATE wrong_drop SET c = 3 WHERE id = 1; DROP TABLE wrong_drop_1; ALTER TABLE unevenly ADD rank int DEFAULT 5');
query($source, 'VACUUM FULL unevenly_1');

# The new key may have been called email.
migrate_unreported($source, q(ALTER TABLE rekeyed_rival RENAME note TO memo;
	INSERT INTO rekeyed_rival VALUES (1, 'n', 'secret');
	ALTER TABLE rekeyed_rival DROP email, ADD tenant text NOT NULL DEFAULT 'secret',
		DROP CONSTRAINT rekeyed_rival_pkey, ADD PRIMARY KEY (tenant, id)));
$relay->start;
query($relay, 'ALTER SUBSCRIPTION kafka_relay_ru ENABLE');
wait_until { query($relay, q(SELECT to_regclass('gone') IS NULL)) eq 't' } 'the survey';
has_copies($relay, $source, 'the copies come to equal their tables');

foreach my $name (sort keys %cases)
{
	my $expected = $cases{$name}[3];

	like(list_rows($name), ref $expected ? $expected : qr/^\Q$expected\E$/, "the records of $name");
}
is(list_rows('latter'),   'c {id:1}',         'a renamed table has its new topic at once');
is(list_rows('reported'), 'c {a:UNKNOWN,b:UNKNOWN,id:1}', 'with event triggers a value is withheld in the same way');
like(list_rows('readded'), qr/^c \{id:1(,note:UNKNOWN)?\} u \{id:1\}$/,
	'... and the columns that may be hidden ones get the mask');
query($source, q(INSERT INTO rekeyed_rival VALUES (2, 'n', 'secret')));
catch_up($relay);
is(query($relay, q(SELECT "table" FROM kafka.warnings WHERE kind = 'not_sent' AND reason ~ 'key')), 'rekeyed_rival',
	'a key that may be hidden holds back its table alone');
query($relay, qq(SELECT kafka.resync('ru', '$_'))) foreach qw(same_names owed);
catch_up($relay);
is_deeply(fold_topic('ru.public.same_names'), ['{"id":1}'], 'the mask has followed an uncertain column');
is_deeply(fold_topic('ru.public.owed'), ['{"city":"c","id":1,"note":"n"}'],
	'a column that may have had a hidden name is hidden');
is(scalar(grep { /secret/ } map { list_changes("ru.public.$_") } keys %cases, qw(readded rekeyed_rival)), 0,
	'no record has a hidden value');
is(logged($relay, qr/secret/), 0, '... nor has the log');

# The relay sees none of these tables in the catalog before their rows.
query($source, <<'SQL');
CREATE TABLE days (day int) PARTITION BY LIST (day);
CREATE TABLE days_1 PARTITION OF days FOR VALUES IN (1);
CREATE TABLE days_rest PARTITION OF days DEFAULT;
CREATE TABLE visits (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE visits_1 PARTITION OF visits DEFAULT;
CREATE TABLE members (id int PRIMARY KEY, phone text);
INSERT INTO members VALUES (1, 'secret');
CREATE TABLE guests (id int PRIMARY KEY, pin text, remark text, seat text);
INSERT INTO guests VALUES (1, 'secret', 'late', '7a');
CREATE TYPE colour AS ENUM ('red');
CREATE TABLE cars (id int PRIMARY KEY, colour colour);
SQL
catch_up($relay);
query($relay, q(SELECT kafka.set_table('ru', 'members', '{"mask": {"phone": {"replace": "*"}}}')));
query($relay, q(SELECT kafka.set_table('ru', 'guests', '{"mask": {"pin": {"replace": "*"}}}')));
my $log = -s $relay->logfile;
query($source, $_) foreach 'BEGIN; DROP TABLE days_1; INSERT INTO days VALUES (1); COMMIT',
  'BEGIN; ALTER TABLE visits RENAME TO stays; INSERT INTO stays VALUES (1); COMMIT',
  'BEGIN; ALTER TABLE members RENAME phone TO mobile; CREATE TABLE saved (LIKE members INCLUDING ALL);
	INSERT INTO saved TABLE members; COMMIT',
  'BEGIN; ALTER TABLE guests DROP remark; ALTER TABLE guests RENAME pin TO remark;
	CREATE TABLE visitors (LIKE guests INCLUDING ALL); INSERT INTO visitors TABLE guests; COMMIT',
  q(ALTER TYPE colour ADD VALUE 'blue'; INSERT INTO cars VALUES (1, 'blue')),
  'BEGIN; CREATE TABLE brief (id int PRIMARY KEY); INSERT INTO brief VALUES (1); DROP TABLE brief; COMMIT';
catch_up($relay);
is(query($relay, 'TABLE days'), 1, "a default partition takes the row of a dropped one");
is(list_rows('stays'), 'c {id:1}', 'the rows of a renamed partitioned table have the new topic at once');
is(list_rows('saved'), 'c {id:1,mobile:*}', 'a backup has the mask of a column that has just been renamed');
is(list_rows('visitors'), 'c {id:1,remark:*,seat:7a}', '... also if it has taken the name of a clear column');
is(list_rows('cars'), 'c {colour:blue,id:1}', 'a new label is sent');
is(list_rows('brief'), 'c {id:1}', 'a table that is created, written and dropped in one transaction is sent');
ok(!logged($relay, qr/ERROR/, $log), '... and nothing of this causes a failure');

# These two commands don't wait for a writer, whose rows then arrive after their description.
my $writer = open_session($source);
query($source, q(CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE moods (id int PRIMARY KEY, m mood[]);
	CREATE SCHEMA one; CREATE TABLE one.t (id int PRIMARY KEY)));
$writer->(q(BEGIN; INSERT INTO moods VALUES (1, '{sad}'); INSERT INTO one.t VALUES (1)));
query($source, q(ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; ALTER SCHEMA one RENAME TO two));
$writer->('COMMIT');
migrate_unreported($source, q(INSERT INTO moods VALUES (2, '{blue}'); ALTER TYPE mood RENAME VALUE 'blue' TO 'low';
	INSERT INTO moods VALUES (3, '{low}')));
has_copies($relay, $source, 'rows with an earlier label or name of their schema stop nothing');
is(list_rows('moods'), 'c {id:1,m:[sad]} c {id:2,m:[blue]} c {id:3,m:[low]}', '... and have the label of their time');
is(scalar(grep { / c / } list_changes('ru.two.t')), 1, '... and the present name');

done_testing();
