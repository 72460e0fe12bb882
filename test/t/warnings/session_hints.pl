# The statements in the hints of errors and WARNINGs run as they stand, keep the other options, and lead all the way.
use strict;
use warnings;

use Hints qw(follow_hint follow_state_hint follow_warning_hint);
use Manual qw(read_section);
use RecordBytes qw(read_bytes);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them. A swap and a generated column must give one.
use_options(auto_repair => 'off', follow => 'table', generated_columns => \0);

my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $node = new_node('main', 'client_min_messages = warning');

create_server($node, options => { 'schema.registry.url' => $registry->url });

# Returns the hints that the statements give, whether or not they fail.
sub hints_of
{
	my ($sql) = @_;

	$node->psql('postgres', $sql, stderr => \my $messages);
	return $messages =~ /^HINT:  (.*)/mg;
}

sub masks_of { return query($node, qq(SELECT mask FROM kafka.pipeline_tables WHERE "table" = '$_[0]'::regclass)); }

sub last_row
{
	my ($pipeline, $table) = @_;

	settle($node, $pipeline);
	return value((consume("$pipeline.public.$table"))[-1])->{after};
}

sub list_kinds { return query($node, "SELECT kind FROM kafka.warnings WHERE pipeline = '$_[0]' ORDER BY 1"); }

create_pipeline($node, 'said', options => { include => 'public[.]in_.*', expect => 'public[.]pay.*',
	topic_partitions => 1 });

# From version 18 on PostgreSQL refuses this UPDATE while the table's updates are published.
query($node, <<'SQL');
CREATE TABLE in_full (id int PRIMARY KEY, n int);
ALTER TABLE in_full REPLICA IDENTITY FULL;
ALTER TABLE in_full ADD twice int GENERATED ALWAYS AS (2 * id) STORED;
INSERT INTO in_full VALUES (1, 0);
UPDATE in_full SET n = 1;
SQL
follow_warning_hint($node, 'in_full', 'key_not_logged', [qr/IDENTITY DEFAULT/]) if $node->pg_version >= 18;
query($node, 'UPDATE in_full SET n = 2');
is(last_row('said', 'in_full')->{n}, 2, 'a table with a generated column in its identity stays writable, and is sent');
query($node, 'DROP TABLE in_full');

query($node, <<'SQL');
CREATE TABLE full_before (id int, n int, twice int GENERATED ALWAYS AS (2 * id) STORED);
ALTER TABLE full_before REPLICA IDENTITY FULL;
INSERT INTO full_before VALUES (1, 0);
SQL
create_pipeline($node, 'said_later', options => { include => 'public[.]full_before' });
is(query($node, 'UPDATE full_before SET n = 1 RETURNING n'), 1, '... also if it is older than the pipeline');
follow_warning_hint($node, 'full_before', 'no_key', [qr/generated_columns/]) if $node->pg_version >= 18;
query($node, 'UPDATE full_before SET n = 2');
is(last_row('said_later', 'full_before')->{n}, 2, '... and without a primary key another hint has it sent');
query($node, q(CALL kafka.drop_pipeline('said_later', force => true)));

SKIP:
{
	skip 'column lists need PostgreSQL 15', 2 if $node->pg_version < 15;
	query($node, <<'SQL');
CREATE TABLE listed (id int PRIMARY KEY, name text, seen int, twice int GENERATED ALWAYS AS (2 * id) STORED);
SELECT kafka.add_table('said', 'listed', '{"columns": {"except": ["seen"]}, "mask": {"name": {"truncate": 1}}}');
INSERT INTO listed VALUES (1, 'ab', 0);
SQL
	follow_hint($node, hints_of('ALTER TABLE listed REPLICA IDENTITY FULL'), [qr/omit/]);
	query($node, q(SELECT kafka.alter_pipeline('said', '{"generated_columns": true}'))) if $node->pg_version >= 18;
	query($node, q(UPDATE listed SET name = 'cd', seen = 1));
	is_deeply(last_row('said', 'listed'), { id => 1, name => 'c' }, 'after FULL, updates work and hide what they hid');
	like((hints_of(q(SELECT kafka.set_table('said', 'listed', '{"columns": ["id", "name"]}'))))[0],
		qr/"mask": \{"seen": "omit"/, 'the error for a column list names the mask too');
	query($node, q(SELECT kafka.remove_table('said', 'listed')));
}

query($node, <<'SQL');
CREATE TABLE in_people (id int PRIMARY KEY, mail text, phone text);
SELECT kafka.set_table('said', 'in_people', '{"mask": {"mail": "omit", "phone": "omit"}}');
SQL
follow_hint($node, $_, [qr/set_table/]) foreach hints_of('ALTER TABLE in_people ADD mail_text text, ADD phone_text text');
is(scalar(() = masks_of('in_people') =~ /omit/g), 4, 'the hint for a second copied column keeps the mask of the first');
query($node, 'ALTER TABLE in_people ADD mail_hex text, ADD phone_hex text');
follow_warning_hint($node, 'in_people', 'unmasked_copy', [ qr/set_table/, qr/dismiss/ ]);
is(scalar(() = masks_of('in_people') =~ /omit/g), 6, '... and that of the stored warning hides both');
query($node, q(SELECT kafka.dismiss_warnings('said')));

query($node, 'CREATE TABLE in_copy (id int PRIMARY KEY, mail text)');
my $hash = q(SELECT kafka.set_table('said', 'in_copy', '{"mask": {"mail": "hash"}}'));
query($node, 'CREATE USER MAPPING FOR PUBLIC SERVER kafka');
follow_hint($node, hints_of($hash), [ [ qr/FOR PUBLIC/, \('0123456789abcdef' x 4) ] ]);
query($node, qq($hash; SELECT kafka.dismiss_warnings('said')));
is(masks_of('in_copy'), '{"mail": "hash"}', 'the secret goes into the user mapping that the pipeline uses');

query($node, 'CREATE TABLE in_unique (id int NOT NULL UNIQUE); INSERT INTO in_unique VALUES (1)');
is_deeply([ last_row('said', 'in_unique'), list_kinds('said') ], [ { id => 1 }, '' ], 'a unique index needs no hint');
query($node, 'CREATE TABLE in_keyless (id int); INSERT INTO in_keyless VALUES (1)');
follow_warning_hint($node, 'in_keyless', 'not_sent', [qr/set_replica_identity/]);
is_deeply([ last_row('said', 'in_keyless'), list_kinds('said') ], [ { id => 1 }, 'no_key' ], 'a table without a key joins');

query($node, 'CREATE TABLE theirs (id int); INSERT INTO theirs VALUES (1); CREATE PUBLICATION theirs FOR TABLE theirs');
my @said = hints_of(q(CALL kafka.create_pipeline('said_theirs', 'kafka', publication => 'theirs')));
follow_hint($node, (grep { /replica identity/ } @said)[0], [qr/set_replica_identity/]);
is(query($node, 'UPDATE theirs SET id = 2 RETURNING id'), 2, "a table of the user's publication takes updates again");
query($node, q(CALL kafka.drop_pipeline('said_theirs', force => true)));

my $sent = q(SELECT "table" FROM kafka.pipeline_tables WHERE "table"::text ~ 'pay|in_a' ORDER BY "table"::text);
query($node, 'CREATE TABLE pay_1 (id int PRIMARY KEY); CREATE TABLE pay_2 (LIKE pay_1 INCLUDING ALL)');
follow_warning_hint($node, $_, 'not_sent', [ qr/alter_pipeline/, [ qr/set_table/, \'{}' ] ]) foreach qw(pay_1 pay_2);
is(query($node, $sent), "pay_1\npay_2", 'the hint for a second expected table keeps the pattern of the first');

query($node, 'CREATE TABLE in_ab (id int PRIMARY KEY); CREATE TABLE "in_a.\^[\'" (id int PRIMARY KEY)');
follow_hint($node, hints_of(q(SELECT kafka.remove_table('said', '"in_a.\^[''"'))), [qr/exclude/]);
is(query($node, $sent), "in_ab\npay_1\npay_2", 'a pattern for exclude matches its table, and no other');

query($node, <<'SQL');
CREATE TABLE swapped (id int PRIMARY KEY, secret text);
SELECT kafka.add_table('said', 'swapped', '{"mask": {"secret": "omit"}}');
SQL
query($node, 'DROP TABLE swapped; CREATE TABLE swapped (id int PRIMARY KEY, secret text)');
follow_warning_hint($node, 'swapped', 'not_sent', [qr/add_table/]);
is(masks_of('swapped'), '{"secret": "omit"}', 'a successor gets the options of its predecessor');

query($node, <<'SQL');
CREATE TABLE events (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb);
SELECT kafka.add_table('said', 'events', '{"route": "outbox"}');
SQL
settle($node, 'said');
query($node, q(INSERT INTO events VALUES (1, 'no topic', 'a', '1'), (2, 'said', 'b', '2')));
follow_state_hint($node, 'said', 'failed', [qr/skip/]);
is(join(' ', map { $_->{key} } consume('outbox.event.said')), 'b', 'only the event without a topic is left out');

#
# A registry refuses another format or type for a topic that it knows.
#
query($node, <<'SQL');
CREATE TABLE grids (id int PRIMARY KEY, grid int[][]); INSERT INTO grids VALUES (1, '{{1,2},{3,4}}');
CREATE TABLE retyped (id int PRIMARY KEY, n int); INSERT INTO retyped VALUES (1, 1);
SQL
create_pipeline($node, 'said_grids', tables => ['grids'], options => { format => 'avro', topic_partitions => 1 });
follow_warning_hint($node, 'grids', 'value_nulled', [qr/alter_pipeline/]);
settle($node, 'said_grids');
is_deeply([ map { value($_)->{after}{grid} } consume('said_grids-2.public.grids') ], [ [ [ 1, 2 ], [ 3, 4 ] ] ],
	'an array that Avro has no form for reaches the new topic');
is(state($node, 'said_grids') . list_kinds('said_grids'), 'running', '... and no warning is left');

create_pipeline($node, 'said_manual', tables => ['grids'], options => { format => 'avro', topic_partitions => 1 });
query($node, (read_section('repair', 'Change the format') =~ /```sql\n(.*?)```/s)[0] =~ s/shop/said_manual/gr);
settle($node, 'said_manual');
like((read_bytes('said_manual2.public.grids'))[0]{value}, qr/\Q[[1,2],[3,4]]/, '... also in the format of the manual');
is(state($node, 'said_manual') . list_kinds('said_manual'), 'running', '... which the registry accepts');

# In Apicurio's registry a subject can't be more lenient than the whole registry.
my $lenient = SchemaRegistry->new;
my $set_mode = sub { $lenient->ask(PUT => 'config/said_retyped.public.retyped-value', { compatibility => $_[0] }) };
create_server($node, name => 'lenient', options => { 'schema.registry.url' => $lenient->url });
create_pipeline($node, 'said_retyped', server => 'lenient', tables => ['retyped'], options => { format => 'avro' });
$set_mode->('BACKWARD');
follow_hint($node, (hints_of('ALTER TABLE retyped ALTER n TYPE text'))[0],
	[ [ qr/mode to NONE/, sub { $set_mode->('NONE') } ], qr/resume/, qr/rebuild/ ]);
settle($node, 'said_retyped');
is(scalar(read_bytes('said_retyped.public.retyped')), 1, 'a column with an incompatible type keeps its topic');
is(state($node, 'said_retyped') . list_kinds('said_retyped'), 'running', '... without a warning');

$node->stop;
done_testing();
