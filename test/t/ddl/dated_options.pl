# An option names a column that is added, renamed or retyped while older changes are unsent. No such change stops the
# pipeline, and none shows a hidden value. Each case runs in a server with the extension, and behind a relay.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $has_lists;

# A table has the columns id, a and b, and an outbox has id, aggregateid, payload, a and b. The table gets the options
# "before", and the row 1. Then come the migration, the options "after", and the row 2. Row N has the values pN, aN and
# bN. For an outbox these options are members of "outbox", and "more" has other later ones. A record is expected as its
# key, its value and its headers. "partitions" has a key of kafka.produce() with the same partition, or the number 3.
my @cases = (
	{ name => 'key: a new column', migration => 'ADD c int NOT NULL DEFAULT 7', after => '"key": ["c"]',
		records => [ 'id:1 id:1,a:a1,b:b1', 'c:7 id:2,a:a2,b:b2,c:7' ] },
	{ name => 'key: a new column instead of a chosen one', before => '"key": ["a"]',
		migration => 'ADD c int NOT NULL DEFAULT 7', after => '"key": ["a", "c"]',
		records => [ 'a:a1 id:1,a:a1,b:b1', 'a:a2,c:7 id:2,a:a2,b:b2,c:7' ] },
	{ name => 'key: a column that the older change has', before => '"key": ["a"]', after => '"key": ["b"]',
		records => [ 'b:b1 id:1,a:a1,b:b1', 'b:b2 id:2,a:a2,b:b2' ] },
	{ name => 'key: a renamed column', migration => 'RENAME a TO c; RENAME b TO a', after => '"key": ["a"]',
		records => [ 'b:b1 id:1,a:a1,b:b1', 'a:b2 id:2,c:a2,a:b2' ] },
	{ name => 'key: a column whose mask is taken off', before => '"mask": {"a": "omit"}',
		after => '"mask": null, "key": ["a"]', records => [ 'id:1 id:1,b:b1', 'a:a2 id:2,a:a2,b:b2' ] },
	{ name => 'key: a column that columns has left out', lists => 1, before => '"columns": ["id", "b"]',
		after => '"columns": null, "key": ["a"]', records => [ 'id:1 id:1,b:b1', 'a:a2 id:2,a:a2,b:b2' ] },
	{ name => 'partition_by: a new column', migration => q(ADD c text DEFAULT 'x'), after => '"partition_by": ["c"]',
		records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:a2,b:b2,c:x' ], partitions => [ '{"id":1}', 'x' ] },
	{ name => 'partition_by: a new column instead of a chosen one', before => '"partition_by": ["a"]',
		migration => q(ADD c text DEFAULT 'x'), after => '"partition_by": ["c"]',
		records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:a2,b:b2,c:x' ], partitions => [qw(a1 x)] },
	{ name => 'partition_by: a renamed column', migration => 'RENAME b TO c', after => '"partition_by": ["c"]',
		records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:a2,c:b2' ], partitions => [qw(b1 b2)] },
	{ name => 'mask: a new column', migration => q(ADD c text DEFAULT 'secret'), after => '"mask": {"c": "omit"}',
		records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:a2,b:b2' ] },
	{ name => 'mask: a renamed column', migration => 'RENAME b TO hidden', after => '"mask": {"hidden": "omit"}',
		records => [ 'id:1 id:1,a:a1', 'id:2 id:2,a:a2' ] },
	{ name => 'columns: a new column', lists => 1, migration => 'ADD c int DEFAULT 7',
		after => '"columns": ["id", "c"]', records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,c:7' ] },
	{ name => 'where: a new column', lists => 1, migration => 'ADD c int DEFAULT 7', after => '"where": "c = 8"',
		records => ['id:1 id:1,a:a1,b:b1'] },
	{ name => 'rename: a new column', migration => 'ADD c int DEFAULT 7', after => '"rename": {"c": "d"}',
		records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:a2,b:b2,d:7' ] },
	{ name => 'rename: the name of a dropped column', migration => 'DROP a', after => '"rename": {"b": "a"}',
		row => q(2, 'b2'), records => [ 'id:1 id:1,a:a1,b:b1', 'id:2 id:2,a:b2' ] },
	{ name => 'route: an outbox with new columns, and a column that a rule has hidden',
		create => 'id int PRIMARY KEY, a text, ruled text', migration => q(ADD payload text DEFAULT 'p2'),
		after => '"operations": null, "route": "outbox", "outbox": {"topic": "TOPIC", "key": "a"}',
		records => [ 'id:1 id:1,a:a1', 'a2 p2 id 2' ] },
	map { { outbox => 1, %$_ } } (
		{ name => 'headers: a new column', before => '"headers": ["a"]', migration => q(ADD c text DEFAULT 'x'),
			after => '"headers": ["a", "c"]', records => [ 'k p1 id 1 a a1', 'k p2 id 2 a a2 c x' ] },
		{ name => 'headers: one is removed, and a new one comes', before => '"headers": ["a"]',
			migration => q(ADD c text DEFAULT 'x'), after => '"headers": ["c"]',
			records => [ 'k p1 id 1', 'k p2 id 2 c x' ] },
		{ name => 'headers: another column for the same name', before => '"headers": [{"h": "a"}]',
			migration => q(ADD c text DEFAULT 'x'), after => '"headers": [{"h": "c"}]',
			records => [ 'k p1 id 1 h a1', 'k p2 id 2 h x' ] },
		{ name => 'headers: a new column with the name of an unsent one', migration => q(DROP b; ADD b text),
			after => '"headers": ["b"]', records => [ 'k p1 id 1', 'k p2 id 2 b b2' ] },
		{ name => 'headers: a renamed column', migration => 'RENAME b TO c', after => '"headers": ["c"]',
			records => [ 'k p1 id 1 c b1', 'k p2 id 2 c b2' ] },
		{ name => 'event_type_header: a new column', migration => q(ADD type text DEFAULT 'x'),
			more => '"event_type_header": true', records => [ 'k p1 id 1', 'k p2 id 2 eventType x' ] },
		{ name => 'fields: a new column', before => '"value_format": "json", "fields": ["a"]',
			migration => 'ADD c int DEFAULT 7', after => '"value_format": "json", "fields": ["a", "c"]',
			records => [ 'k payload:p1,a:a1 id 1', 'k payload:p2,a:a2,c:7 id 2' ] },
		{ name => 'id: a new column', migration => 'ADD c int DEFAULT 7', after => '"id": "c"',
			records => [ 'k p1 id 1', 'k p2 id 7' ] },
		{ name => 'key: a new column', before => '"key": "a"', migration => 'ADD c int DEFAULT 7',
			after => '"key": "c"', records => [ 'a1 p1 id 1', '7 p2 id 2' ] },
		{ name => 'payload: a new column in another format', migration => q(ADD c jsonb DEFAULT '{"n": 7}'),
			after => '"payload": "c", "value_format": "json", "expand": true, "fields": ["a"]',
			records => [ 'k p1 id 1', 'k payload:n:7,a:a2 id 2' ] },
		{ name => 'route_by: a new column', migration => q(ADD c text DEFAULT 'new'),
			after => '"route_by": "c", "topic": "TOPIC.{value}"', also => 'new',
			records => [ 'k p1 id 1', 'new: k p2 id 2' ] },
		{ name => 'timestamp: a new column', migration => q(ADD c timestamptz DEFAULT now() - '1 hour'::interval),
			after => '"timestamp": "c"', records => [ 'k p1 id 1', 'k p2 id 2 dated' ] },
		{ name => 'timestamp: a retyped column',
			create => 'id int PRIMARY KEY, aggregateid text, payload text, a text, b text, c date',
			migration => q(ALTER c TYPE timestamp; ALTER c SET DEFAULT now() AT TIME ZONE 'UTC' - '1 hour'::interval),
			after => '"timestamp": "c"', records => [ 'k p1 id 1', 'k p2 id 2 dated' ] },
		{ name => 'partition: a new column', migration => 'ADD c int DEFAULT 3', after => '"partition": "c"',
			records => [ 'k p1 id 1', 'k p2 id 2' ], partitions => [ 'k', 3 ] }));

# Returns the options of a case's table before or after the migration. Tables send only inserts, so that any column
# may be their key.
sub format_options
{
	my ($case, $when) = @_;
	my @own = $case->{$when} // ();
	my $options = $case->{outbox} ? '"route": "outbox", "outbox": {' . join(', ', '"topic": "TOPIC"', @own) . '}'
	  : join ', ', $when eq 'before' ? '"operations": "insert"' : (), @own;

	$options .= ", $case->{more}" if $case->{more} && $when eq 'after';
	$options =~ s/"topic": "TOPIC", (?=.*"topic")//;
	return '{' . $options =~ s/TOPIC/$case->{topic}/r . '}';
}

sub format_insert
{
	my ($case, $n) = @_;
	my $row = $case->{outbox} ? "$n, 'k', 'p$n', 'a$n', 'b$n'" : "$n, 'a$n', 'b$n'";

	return "INSERT INTO $case->{table} VALUES (" . ($n == 2 && $case->{row} || $row) . ');';
}

sub format_migration
{
	my ($case) = @_;

	return map { "ALTER TABLE $case->{table} $_;" } split /; /, $case->{migration} // '';
}

sub format_record
{
	my ($record) = @_;
	my $value = $record->{payload} =~ /"after":(\{.*?\})/ ? $1 : $record->{payload};
	my $is_dated = $record->{ts} < 1000 * ($^T - 1800);

	return join(' ', $record->{key}, $value, @{ $record->{header_list} // [] }, $is_dated ? 'dated' : ()) =~ tr/"{}//dr;
}

# "source" has the tables, and "node" the pipeline. "arrive" waits until the node has what the source has committed.
sub run_cases
{
	my ($pipeline, $source, $node, $arrive) = @_;
	my @run = grep { $has_lists || !$_->{lists} } @cases;
	my $set = sub {
		my ($when) = @_;
		query($node, join '', 'BEGIN;',
			(map { "SELECT kafka.set_table('$pipeline', '$_->{table}', '" . format_options($_, $when) . "');" } @run),
			'COMMIT');
	};

	foreach my $n (0 .. $#run)
	{
		@{ $run[$n] }{qw(table topic)} = ("t$n", "$pipeline.public.t$n");
		$run[$n]{create} //=
		  'id int PRIMARY KEY, ' . ($run[$n]{outbox} ? 'aggregateid text, payload text, ' : '') . 'a text, b text';
	}
	query($source, join '', map { "CREATE TABLE $_->{table} ($_->{create});" } @run);
	$arrive->();
	create_pipeline($node, $pipeline, tables => [ map { $_->{table} } @run ],
		options => {
			topic_partitions => 5, column_rules => [ { pattern => '.*[.]ruled', mask => 'omit' } ],
			snapshot => 'none', auto_repair => 'off'
		});
	$set->('before');
	query($node, "SELECT kafka.produce('$pipeline.keys', '', key => k) FROM unnest(ARRAY["
		  . join(', ', map { quote($_) } map { @{ $_->{partitions} // [] } } @run) . ']) k');
	settle($node, $pipeline);
	my %partition_of = ((map { $_->{key} => $_->{partition} } consume("$pipeline.keys")), 3 => 3);

	query($node, "CALL kafka.pause('$pipeline')");
	query($source, join '', map { format_insert($_, 1) } @run);
	query($source, join '', map { format_migration($_) } @run);
	$arrive->();
	$set->('after');
	query($source, join '', map { format_insert($_, 2) } @run);
	$arrive->();
	query($node, "CALL kafka.resume('$pipeline')");
	all_sent($node, $pipeline);

	foreach my $case (@run)
	{
		my %partitions = map { format_record($_) => $_->{partition} } my @records = consume($case->{topic});
		my @moved = $case->{also} ? consume("$case->{topic}.$case->{also}") : ();
		my @found = ((map { format_record($_) } @records), map { "$case->{also}: " . format_record($_) } @moved);
		my $name = "$pipeline: " . ($case->{outbox} ? 'outbox, ' : '') . $case->{name};

		is(join('|', sort @found), join('|', sort @{ $case->{records} }), $name);
		next unless $case->{partitions};
		is("@partitions{ @{ $case->{records} } }", "@partition_of{ @{ $case->{partitions} } }", "$name: partitions");
	}
	query($node, "CALL kafka.drop_pipeline('$pipeline', force => true)");
	return;
}

my $source = new_source('source');
my $relay = new_relay('relay');

$has_lists = $relay->pg_version >= 15;
query($source, 'CREATE TABLE marks (n int PRIMARY KEY)');
run_cases('dated_own', $relay, $relay, sub { });
query($relay, 'DROP TABLE ' . join ', ', map { $_->{table} // () } @cases);

# The former option's column is hidden now, so the older change can only wait for another option.
create_pipeline($relay, 'dated_stops', options => { snapshot => 'none', auto_repair => 'off' });
foreach my $option (qw(key partition_by))
{
	my $set = "SELECT kafka.set_table('dated_stops', 'by_$option', '{%s}')";

	query($relay, "CREATE TABLE by_$option (id int PRIMARY KEY, a text)");
	query($relay, qq(SELECT kafka.add_table('dated_stops', 'by_$option', '{"operations": "insert", "$option": ["a"]}')));
	query($relay, q(CALL kafka.pause('dated_stops')));
	query($relay, "INSERT INTO by_$option VALUES (1, 'secret'); ALTER TABLE by_$option ADD c int");
	query($relay, sprintf $set, qq("$option": ["c"], "mask": {"a": "omit"}));
	$relay->psql('postgres', q(CALL kafka.resume('dated_stops')));
	is_stopped($relay, 'dated_stops', 'failed', qq(column "c" of (table .* published|its option partition_by)));
	like(pipeline_field($relay, 'dated_stops', 'hint'), qr/set_table.*"$option"/, "the hint names $option");
	query($relay, sprintf $set, qq("$option": ["id"]));
	query($relay, q(CALL kafka.resume('dated_stops')));
	all_sent($relay, 'dated_stops');
	is(join('|', map { format_record($_) } consume("dated_stops.public.by_$option")), 'id:1 id:1',
		"$option: the change is sent without the hidden value");
}
query($relay, q(CALL kafka.drop_pipeline('dated_stops', force => true)));
query($relay, 'DROP TABLE by_key, by_partition_by');

create_storing_relay($relay, 'dated', $source);
my $marks  = 0;
my $shapes = q(SELECT relname, attname, atttypid::regtype, attnotnull, relreplident
	FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
	WHERE relname ~ '^t\d' AND relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped ORDER BY 1, 2);
run_cases(
	'dated_copies', $source, $relay,
	sub {
		$marks++;
		query($source, "INSERT INTO marks VALUES ($marks)");
		wait_until { query($relay, 'SELECT count(*) FROM marks') == $marks } 'the relay to apply all';
		wait_until { query($relay, $shapes) eq query($source, $shapes) } 'the copies to follow';
	});

done_testing();
