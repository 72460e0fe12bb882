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
  foreach qw(doubted marked_early marked_late);
create_relay($relay, 'marked', $source, q(include => '.*doubted'));
create_pipeline($relay, 'marked');

# The lock keeps the copy in doubt until the UPDATE has committed, so the pipeline gets no TOASTed value with it.
$writer->($_) foreach 'BEGIN', 'LOCK doubted', 'UPDATE doubted SET is_done = true';
query($relay, q(SELECT kafka.relay_doubt('{doubted}', 'a test says so')));
add_outbox('doubted');
$writer->('COMMIT');
has_events('doubted', 'a snapshot sends the event that an UPDATE of a doubted copy has lacked');

# The relay fills a new copy only when the older writers of its table have ended.
my @new = qw(marked_early marked_late);

$writer->($_) foreach 'BEGIN', map { insert($_, 3, 3) } @new;
query($relay, q(CALL kafka.alter_relay('marked', include => '.*')));
wait_until { query($relay, 'SELECT count(*) FROM kafka.relay_progress') == 3 } 'the empty copies';
add_outbox($_) foreach @new;
query($source, insert($_, 4, 5)) foreach @new;
query($source, 'UPDATE marked_early SET is_done = true');
consume_until("outbox.event.marked_$_", 2, settle => 0) foreach @new;
query($relay, q(CALL kafka.pause('marked')));
$writer->('ROLLBACK');
wait_until { query($relay, 'SELECT count(doubt) FROM kafka.relay_table') == 0 } 'the copies to be filled';
query($source, 'UPDATE marked_late SET is_done = true WHERE id > 1');
wait_until { query($relay, 'SELECT count(is_done) FROM marked_late') == 3 } 'the UPDATE';
query($relay, q(CALL kafka.resume('marked')));
has_events('marked_early', 'an UPDATE before the copy is filled repeats and loses no event');
has_events('marked_late', 'nor does an UPDATE between the fill and the snapshot');

done_testing();
