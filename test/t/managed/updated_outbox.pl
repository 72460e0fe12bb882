# An application marks an outbox's rows while the relay still reads that outbox. Each event comes once, and whole.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');
my $writer = open_session($source);

# Events with an even id are TOASTed.
sub insert
{
	my ($table, $first, $last) = @_;

	return "INSERT INTO $table SELECT g, 'marked_$table', 'a', 'paid', repeat(g::text, 1 + (g + 1) % 2 * 5000)
		FROM generate_series($first, $last) g";
}

sub add_outbox { return query($relay, qq(SELECT kafka.add_table('marked', '$_[0]', '{"route": "outbox"}'))); }

sub has_events
{
	my ($table, $what) = @_;

	catch_up($relay);
	settle($relay, 'marked');
	is(join(' ', sort map { $_->{payload} =~ s/^(.).*/"$1:" . length $_->{payload}/er }
			  consume("outbox.event.marked_$table")),
		query($source, "SELECT string_agg(id || ':' || length(payload), ' ' ORDER BY id) FROM $table"), $what);
	return;
}

query($source, "CREATE TABLE $_ (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text,
	is_done boolean); ALTER TABLE $_ ALTER payload SET STORAGE EXTERNAL; " . insert($_, 1, 2))
  foreach qw(doubted marked_early marked_late rerouted only_inserts);
query($source, q(CREATE TABLE parted (LIKE doubted INCLUDING ALL) PARTITION BY RANGE (id);
	CREATE SCHEMA apart; CREATE TABLE apart.part (LIKE doubted INCLUDING ALL);
	INSERT INTO apart.part SELECT id, 'marked_parted', aggregateid, type, payload FROM doubted));
create_storing_relay($relay, 'marked', $source, q(include => '.*(doubted|parted)'));
create_pipeline($relay, 'marked', options => {include => '.*rerouted'});
add_outbox('parted');

# The lock keeps the copy in doubt until the UPDATE has committed, so the pipeline gets no TOASTed value with it.
$writer->($_) foreach 'BEGIN', 'LOCK doubted', 'UPDATE doubted SET is_done = true';
query($relay, q(SELECT kafka.relay_doubt('{doubted}', 'a test says so')));
add_outbox('doubted');
$writer->('COMMIT');
has_events('doubted', 'a snapshot sends the event that an UPDATE of a doubted copy has lacked');

# The relay fills a new copy only when the older writers of its table have ended.
my @new  = qw(marked_early marked_late rerouted only_inserts);
my @late = qw(marked_late rerouted parted);

$writer->($_) foreach 'BEGIN', map { insert($_, 3, 3) } @new;
query($relay, q(CALL kafka.alter_relay('marked', include => 'public[.].*')));
wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_range') == @new } 'the empty copies';
add_outbox($_) foreach qw(marked_early marked_late);
query($relay, q(SELECT kafka.add_table('marked', 'only_inserts', '{"operations": ["insert"]}')));

# The table "rerouted" has joined by the pipeline's pattern, and becomes an outbox only after its first INSERT.
query($source, insert('rerouted', 6, 6));
consume_until('marked.public.rerouted', 1, settle => 0);
query($relay, q(SELECT kafka.set_table('marked', 'rerouted', '{"route": "outbox"}')));

# A table that is being attached has no older writer, so a fail-point holds up its fill.
set_failpoint($relay, 'relay-ranges-read:wait');
wait_until { logged($relay, qr/fail-point "relay-ranges-read" waits/) } 'the fail-point';
query($source, 'ALTER TABLE parted ATTACH PARTITION apart.part DEFAULT');

query($source, insert($_, 4, 5)) foreach @new, 'parted';
query($source, 'UPDATE marked_early SET is_done = true');
query($source, "UPDATE $_ SET is_done = true WHERE id IN (1, 5)") foreach qw(rerouted parted only_inserts);
wait_until { query($relay, 'SELECT is_done FROM only_inserts WHERE id = 5') } 'the early UPDATE';
consume_until("outbox.event.marked_$_", 2, settle => 0) foreach 'marked_early', @late;
query($relay, q(CALL kafka.pause('marked')));
ok(!logged($relay, qr/may send rows of table \S*(?:early|rerouted|part) again/),
	'a snapshot that waits for the fill counts as no repetition');

set_failpoint($relay, '');
$writer->('ROLLBACK');
wait_until { query($relay, 'SELECT count(doubt) FROM kafka.relay_table') == 0 } 'the copies to be filled';
query($source, "UPDATE $_ SET is_done = true WHERE id BETWEEN 2 AND 5") foreach @late;
wait_until { query($relay, 'SELECT count(is_done) FROM parted') == 4 } 'the late UPDATE';
query($relay, q(CALL kafka.resume('marked')));
has_events('marked_early', 'an UPDATE before the copy is filled repeats and loses no event');
has_events('marked_late', 'nor does an UPDATE between the fill and the snapshot');
has_events('rerouted', 'a table that becomes an outbox during its fill sends each event once');
has_events('parted', 'so does a partition that comes with rows');
is(join(' ', sort map { $_->{key} =~ /(\d+)/ } consume('marked.public.only_inserts')),
	'1 2 4 5', 'a table that sends no updates gets the older rows that were updated before its fill');
ok(logged($relay, qr/has copied table public.only_inserts, .* rows: 4$/m), '... and the relay has read each row once');

# The end of a fill would deadlock with an apply worker that has locked the copy and then waits for that end.
set_failpoint($relay, 'relay-ranges-settled:wait');
query($relay, q(SELECT kafka.relay_doubt('{doubted}', 'a test says so')));
wait_until { logged($relay, qr/fail-point "relay-ranges-settled" waits/) } 'the end of the ranges';
query($source, insert('doubted', 3, 3));
my $waiter = wait_until { query($relay, q(SELECT pid FROM pg_locks WHERE objid = 'doubted'::regclass AND NOT granted)) }
'the apply worker to wait';
is(query($relay, "SELECT mode FROM pg_locks WHERE pid = $waiter AND relation = 'doubted'::regclass
	AND mode <> 'AccessShareLock'"), '', 'a change awaits the end of the ranges before it locks the copy');
set_failpoint($relay, '');
has_events('doubted', '... and is sent afterwards');

# A table without a key is filled at a meeting, which waits for the source's open transactions. Two of these tables
# become outboxes by taking the name of one.
my @keyless = qw(keyless_early keyless_late keyless_swapped);
my @meeting = (@keyless, 'keyed_swapped');

query($relay, q(SELECT kafka.alter_pipeline('marked', '{"follow": "name"}')));
query($source, "CREATE TABLE $_ (LIKE doubted INCLUDING ALL)") foreach qw(keyless_swapped keyed_swapped);
catch_up($relay);
add_outbox($_) foreach qw(keyless_swapped keyed_swapped);
query($source, "DROP TABLE keyless_swapped, keyed_swapped;
	CREATE TABLE apart.keyed_swapped (LIKE doubted INCLUDING ALL); CREATE TABLE apart.busy (id int)");
query($source, "CREATE TABLE apart.$_ (LIKE doubted INCLUDING STORAGE); ALTER TABLE apart.$_ REPLICA IDENTITY FULL")
  foreach @keyless;
query($source, insert($_, 1, 3) =~ s/INTO /INTO apart./r) foreach @meeting;
catch_up($relay);
$writer->($_) foreach 'BEGIN', 'INSERT INTO apart.busy VALUES (1)';
query($source, join '; ', map { "ALTER TABLE apart.$_ SET SCHEMA public" } @meeting);
wait_until { query($relay, q(SELECT to_regclass('keyed_swapped'))) } 'the empty copies';
add_outbox($_) foreach qw(keyless_early keyless_late);
query($source, insert($_, 4, 6)) foreach @meeting;
query($source, 'UPDATE keyless_early SET is_done = true WHERE id IN (1, 2, 4)');
query($source, "UPDATE $_ SET is_done = true WHERE id IN (1, 6)") foreach qw(keyless_swapped keyed_swapped);
query($source, insert('doubted', 4, 4));
consume_until('outbox.event.marked_doubted', 4, settle => 0);
query($relay, q(CALL kafka.pause('marked')));
is(query($relay, q(SELECT count(*) FROM kafka.relay_table WHERE NOT filled AND "table"::text ~ 'keyless')), 3,
	'the copies without a key are not filled yet');
$writer->('ROLLBACK');
wait_until { query($relay, 'SELECT count(doubt) FROM kafka.relay_table') == 0 } 'the copies to be filled';
query($source, "UPDATE $_ SET is_done = true WHERE id BETWEEN 2 AND 5") foreach @meeting[ 1 .. 3 ];
wait_until { query($relay, 'SELECT count(is_done) FROM keyed_swapped') == 6 } 'the late UPDATE';
query($relay, q(CALL kafka.resume('marked')));
has_events('keyless_early', 'an UPDATE before the fill of an outbox without a key repeats and loses no event');
has_events('keyless_late', 'an UPDATE after the fill of an outbox without a key repeats and loses no event');
has_events($_, "the table $_, which takes the name of an outbox, sends each event once") foreach @meeting[ 2, 3 ];

# The relay fills the partitions of an outbox one by one, and each in the order of its key. The column "at" goes backwards.
my %ordered = (
	by_serial   => [ 'bigserial',                            'i',                  '{"timestamp": "at"}', [ 1 .. 60 ] ],
	by_identity => [ 'int GENERATED BY DEFAULT AS IDENTITY', 'i',                  '{}',                  [ 1 .. 60 ] ],
	by_time     => [ 'uuid',                                 'md5(i::text)::uuid', '{"timestamp": "at"}', [ reverse 1 .. 60 ] ]);

query($source, <<"SQL") foreach sort keys %ordered;
CREATE TABLE apart.$_ (id $ordered{$_}[0] PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text,
	at timestamptz) PARTITION BY HASH (id);
CREATE TABLE apart.${_}_0 PARTITION OF apart.$_ FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE apart.${_}_1 PARTITION OF apart.$_ FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO apart.$_ SELECT $ordered{$_}[1], 'marked_$_', 'a', 'paid', i, now() - i * interval '1 s'
FROM generate_series(1, 60) i ORDER BY md5(i || 'x');
SQL
catch_up($relay);
set_failpoint($relay, 'relay-ranges-read:wait');
query($source, join '; ', map { "ALTER TABLE apart.$_ SET SCHEMA public" } sort keys %ordered);
wait_until { query($relay, q(SELECT to_regclass('by_time'))) } 'the empty copies';
query($relay, qq(SELECT kafka.add_table('marked', '$_', '{"route": "outbox", "outbox": $ordered{$_}[2]}'))) foreach sort keys %ordered;
set_failpoint($relay, '');
catch_up($relay);
is_deeply([ map { $_->{payload} } consume_until("outbox.event.marked_$_", 60) ], $ordered{$_}[3],
	"the existing events of the stored outbox $_ come in order")
  foreach sort keys %ordered;

done_testing();
