# An outbox is swapped for a new table, beside a pipeline and behind a relay. No event is lost, and a warning tells if
# events may come twice.
use strict;
use warnings;

use ManagedSource;
use Swaps qw(kinds_of);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');
my $relay  = new_relay('relay');

query($relay, 'CREATE DATABASE direct');
create_server($relay, database => 'direct');

sub migrate
{
	my ($sql) = @_;

	query($source, $sql);
	query($relay, $sql, database => 'direct');
	return;
}

sub insert { return "INSERT INTO $_[0] VALUES ($_[1], 'swapped_' || current_database(), 'a', 'paid', $_[1])"; }

sub swap
{
	my ($table, $fill) = @_;

	return migrate("BEGIN; CREATE TABLE $table (LIKE outbox INCLUDING ALL); $fill; "
		  . "DROP TABLE outbox; ALTER TABLE $table RENAME TO outbox; COMMIT");
}

sub check_events
{
	my ($events, $kinds, $what) = @_;

	catch_up($relay);
	foreach my $database (qw(direct postgres))
	{
		my ($pipeline, %in) = ("swapped_$database", database => $database);

		settle($relay, $pipeline, %in);
		is(join(' ', sort map { $_->{payload} } consume("outbox.event.$pipeline")), $events, "$database: $what");
		is(kinds_of($relay, $pipeline, 'outbox', $database), $kinds, '... and its warnings');
		query($relay, $_, %in) foreach query($relay, 'SELECT hint FROM kafka.warnings', %in) =~ /Then (SELECT .*)\.$/;
		is(query($relay, 'SELECT kind FROM kafka.warnings', %in), '', '... none of which outlasts its hint');
	}
	return;
}

migrate('CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text)');
create_relay($relay, 'swapped', $source, q(exclude => '.*uncopied'));
create_pipeline($relay, "swapped_$_", database => $_, options => {
	include     => 'public\.outbox',
	follow      => 'name',
	auto_repair => 'all',
	tables      => { outbox => { route => 'outbox' } }
}) foreach qw(direct postgres);

migrate(insert('outbox', 1));
swap('fresh', '');
migrate(insert('outbox', 2));
check_events('1 2', '', 'an empty successor repeats nothing');

swap('fresh', 'INSERT INTO fresh TABLE outbox; ' . insert('fresh', 3));
check_events('1 2 2 3', 'replaced', 'a copied event comes again, and one that only the successor has is not lost');

swap('fresh', 'WITH moved AS (DELETE FROM outbox RETURNING *) INSERT INTO fresh TABLE moved');
check_events('1 2 2 2 3 3', 'replaced', 'the events were moved');

swap('uncopied', 'INSERT INTO uncopied SELECT * FROM outbox WHERE id = 3');
check_events('1 2 2 2 3 3 3', 'replaced', 'the relay gets the rows only after the swap');

sub call_in_both
{
	my ($call) = @_;

	catch_up($relay);
	query($relay, 'SELECT kafka.' . $call =~ s/%p/'swapped_$_'/r, database => $_) foreach qw(direct postgres);
	return;
}

migrate('DELETE FROM outbox');
call_in_both(q(alter_pipeline(%p, '{"follow": "table", "include": null}')));
call_in_both(q(add_table(%p, 'outbox', '{"route": "outbox"}')));
migrate(insert('outbox', 4));
swap('fresh', 'INSERT INTO fresh TABLE outbox');
call_in_both(q(dismiss_warnings(%p, kind => 'table_gone')));
call_in_both(q(add_table(%p, 'outbox', '{"route": "outbox"}')));
check_events('1 2 2 2 3 3 3 4 4', 'replaced', 'add_table() adds the successor');

done_testing();
