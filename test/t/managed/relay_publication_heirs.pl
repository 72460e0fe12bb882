# A relay with the option "publication" keeps its notes and its claim in Kafka, where its successor finds them.
use strict;
use warnings;

use Clones qw(copy_disk);
use JSON::PP ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source  = new_source('source');
my %options = (include => '.*', topic_partitions => 1);
my $relays  = 0;

sub create_call
{
	my ($from, $more) = @_;

	return "CALL kafka.create_relay('gh', " . quote(address_of($from) . ' user=reader')
	  . q[, include => 'public\..*', options => '{"publication": "cdc"] . ($more // '') . q[}')];
}

sub adopt
{
	my ($from) = @_;
	my $relay = new_relay('relay' . ++$relays);

	query($relay, create_call($from));
	try_sql($relay, "CALL kafka.create_pipeline('gh', 'kafka', options => "
		  . quote(JSON::PP::encode_json(\%options)) . ')');
	return $relay;
}

sub list_rows
{
	my ($relay, $table) = @_;

	catch_up($relay);
	return join ' ', map { s/^\S+ (.) \S+/$1/r =~ tr/"//dr } list_changes("gh.$table");
}

sub read_notes
{
	my ($topic) = @_;
	my %notes = map { $_->{key} => $_->{payload} } consume($topic);

	return { map { defined $notes{$_} ? ($_ => $notes{$_}) : () } keys %notes };
}

sub list_writers
{
	my %ids = map { substr($_, 0, 36) => 1 } keys %{ read_notes(@_) };

	return join ' ', keys %ids;
}

query($source, <<'SQL');
CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE TABLE users (id int PRIMARY KEY, pin text);
CREATE TABLE moved (id int PRIMARY KEY);
CREATE SCHEMA other;
CREATE TABLE other.log (id int PRIMARY KEY);
INSERT INTO users VALUES (1, 'secret');
CREATE TABLE docs (id int PRIMARY KEY, n int, body text);
ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;
INSERT INTO docs VALUES (1, 0, repeat('x', 3000));
CREATE PUBLICATION cdc FOR ALL TABLES;
SQL
my $first = new_relay('first');
query($first, create_call($source));
create_pipeline($first, 'gh', options => { %options, tables => { users => { mask => { pin => 'omit' } } } });
catch_up($first);
query($source, 'ALTER TABLE users RENAME pin TO code; ALTER TABLE moved SET SCHEMA other');
catch_up($first);
await_notes($source);
my $topic = query($first, q(SELECT notes_place ->> 'topic' FROM kafka.relay));
is($topic, query($first, q(SELECT prefix || '.gh.gh.relay-notes' FROM kafka.pipeline_state)),
	"the notes topic has the prefix of the pipeline's progress topic");
unlike(join('', values %{ read_notes($topic) }), qr/secret|not_to_be_shown/, 'the notes have no value and no password');

my $other = new_relay('other');
like(try_sql($other, create_call($source)), qr/uses its slot/, 'a second relay cannot take a slot that is in use');
stop_applying($first, $source);
like(try_sql($other, create_call($source)), qr/which is alive/, '... nor that of a relay that only stands still');
query($first, 'ALTER SUBSCRIPTION kafka_relay_gh ENABLE');

# The relay of a clone finds production's notes, and must take nothing from production.
my $clone   = copy_disk($source, 'clone');
$clone->start;

# Production's heartbeats aren't faster in a test, so staging must watch for the usual time.
my $staging = do { local $ENV{TK_SPEEDUP} = ''; adopt($clone) };
wait_until { pipeline_field($staging, 'gh', 'reason') =~ /^sends nothing/ } 'the waiting pipeline of the clone';
is(list_writers($topic), query($first, 'SELECT id FROM kafka.relay'), "a clone's relay leaves production's notes alone");
query($staging, $_) foreach q(CALL kafka.drop_pipeline('gh', force => true)), q(SELECT kafka.forget_lost_pipeline('gh'));
create_pipeline($staging, 'gh', options => { %options, topic_prefix => 'staging' });
catch_up($staging);
await_notes($clone);
$first->restart;
query($source, q(INSERT INTO users VALUES (2, 'secret')));
is(list_rows($first, 'public.users'), 'r {id:1} c {id:2}', 'production keeps its claim when the clone goes its own way');
$_->stop foreach $staging, $clone;

# The relay is lost, and comes back before its successor has a pipeline.
await_notes($source);
lose_relay($first, $source, comes_back => 1);
query($other, 'CREATE ROLE stranger; ALTER SERVER kafka OWNER TO stranger');
like(try_sql($other, create_call($source)), qr/Kafka has no notes of it/, 'a slot without notes is not adopted');
query($other, 'ALTER SERVER kafka OWNER TO CURRENT_USER');
like(try_sql($other, create_call($source, ', "adopt": false')), qr/Kafka has the notes/, 'adopt can be turned off');
like(try_sql($other, create_call($source) =~ s/public/other/r), qr/other patterns or options/,
	'a successor needs the same patterns');
query($other, create_call($source));
$first->start;
relay_becomes($other, qr/^failed\|another relay of this name has the slot/, 'a successor gives way to a relay that is back');
query($other, q(CALL kafka.drop_relay('gh')));
query($source, q(INSERT INTO users VALUES (3, 'secret')));
is(list_rows($first, 'public.users'), 'r {id:1} c {id:2} c {id:3}', '... which goes on');

# The relay is replaced.
await_notes($source);
lose_relay($first, $source, comes_back => 1);
query($source, q(INSERT INTO users VALUES (4, 'secret'); INSERT INTO other.moved VALUES (1);
	INSERT INTO other.log VALUES (1); TRUNCATE other.log; UPDATE docs SET n = 1));
my $heir = adopt($source);
relay_becomes($heir, qr/^running\|/, 'a successor finds the notes');
is(list_rows($heir, 'public.users'), 'r {id:1} c {id:2} c {id:3} c {id:4}', 'it sends the rest once, with the lost mask');
is(list_rows($heir, 'other.moved'), 'c {id:1}', 'it keeps a table that was renamed out of the patterns');
is(list_rows($heir, 'public.docs') =~ s/x{3000}/X/gr, 'r {body:X,id:1,n:0} u {body:X,id:1,n:1}',
	'it reads the large value of an UPDATE from before its time');
ok(!logged($heir, qr/leaves out changes/), "it doesn't miss the changes of unwanted tables");
await_notes($source);
is(list_writers($topic), query($heir, 'SELECT id FROM kafka.relay'), "its notes replace the lost relay's");

# The replaced relay comes back while its successor is down.
$heir->stop;
my $position = query($source, 'SELECT confirmed_flush_lsn FROM pg_replication_slots');
query($source, q(INSERT INTO users VALUES (5, 'secret')));
$first->start;
relay_becomes($first, qr/^failed\|another relay of this name has the slot/, 'a replaced relay stops');
is(query($source, 'SELECT confirmed_flush_lsn FROM pg_replication_slots'), $position, '... and has not moved the slot');
query($first, $_) foreach q(CALL kafka.drop_pipeline('gh', force => true)), q(CALL kafka.drop_relay('gh'));
is(list_leftovers($source), 'kafka_relay_gh', "its drop_relay leaves the successor's slot");
$heir->start;
like(list_rows($heir, 'public.users'), qr/ c \{id:4\} c \{id:5\}$/, 'the successor goes on');

# A dropped pipeline's hidden names outlast the relay, and so does a release for an upgrade.
query($heir, q(CALL kafka.drop_pipeline('gh')));
query($heir, q(CALL kafka.release_source('gh')));
lose_relay($heir, $source);
query($other, create_call($source));
relay_becomes($other, qr/^stopped\|it has released its source/, 'the successor of a released relay is released too');
query($other, q(CALL kafka.resync_relay('gh', unchanged => true)));
create_pipeline($other, 'gh', options => \%options);
unlike(list_rows($other, 'public.users'), qr/secret/, 'a new pipeline hides what a dropped one has hidden');
await_notes($source);
query($other, "CALL kafka.$_('gh')") foreach qw(drop_pipeline drop_relay);
is_deeply(read_notes($topic), {}, 'drop_relay withdraws the notes');

done_testing();
