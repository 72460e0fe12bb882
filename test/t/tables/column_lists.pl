# Somebody disables event triggers and changes the pipeline's own publications by hand, one after the other, while rows are
# written. For a while the publications differ in a table's columns. Nothing is lost or sent twice, and the pipeline recovers
# by itself.
use strict;
use warnings;

use Test::More;
use TransactionalKafka;

my $node = new_node('main');
plan skip_all => 'column lists came with PostgreSQL 15' if query($node, 'SHOW server_version_num') < 150000;

create_server($node);
query($node, 'CREATE TABLE lists (id bigserial PRIMARY KEY, version int NOT NULL DEFAULT 0, secret text)');
create_pipeline($node, 'lists', tables => ['lists'], options => { checkpoint_interval => '20ms', topic_partitions => 1, tombstones => \0 });
settle($node, 'lists');    # an unfinished one would begin again at each ALTER PUBLICATION
my $publications = query($node, q(SELECT string_agg(pubname, ' ' ORDER BY pubname) FROM pg_publication));
like($publications, qr/^tk_(\d+)_delete tk_\1_insert tk_\1_truncate tk_\1_update$/, 'a publication for each operation');

# Each transaction inserts a row, updates it, and deletes every third one.
my $writer = background_sql($node, <<'SQL');
DO $$
DECLARE new bigint;
BEGIN
	WHILE to_regclass('enough') IS NULL LOOP
		INSERT INTO lists (secret) VALUES ('s') RETURNING id INTO new;
		UPDATE lists SET version = 1 WHERE id = new;
		DELETE FROM lists WHERE id = new AND id % 3 = 0;
		COMMIT;
		PERFORM pg_sleep(0.002);
	END LOOP;
END $$
SQL

sub more_rows
{
	my $before = query($node, 'SELECT last_value FROM lists_id_seq');
	wait_until { query($node, "SELECT last_value > $before + 30 FROM lists_id_seq") eq 't' } 'more rows';
	return;
}

more_rows();
foreach my $publication (split / /, $publications)
{
	fails_with($node, "ALTER PUBLICATION $publication SET TABLE lists (id, version)", qr/belongs to pipeline "lists"/, "$publication is the pipeline's");
	query($node, "SET session_replication_role = replica; ALTER PUBLICATION $publication SET TABLE lists (id, version)");
	more_rows();
	all_sent($node, 'lists');
}
is(logged($node, qr/different column lists/), 0, 'they disagreed for a while, which was no error');
is(logged($node, qr/reference leak/), 0, '… and decoding has released the relations that it had opened');
terminate_worker($node, 'lists');    # a restart in the middle
more_rows();
query($node, 'CREATE TABLE enough ()');
ok($writer->{run}->finish, 'the writer was not disturbed') or diag $writer->{errors};
all_sent($node, 'lists');
is(state($node, 'lists'), 'running', 'the pipeline runs');

my $last = query($node, 'SELECT last_value FROM lists_id_seq');
my @records = consume('lists.public.lists');
my @seen = map { my $v = value($_); join ' ', $v->{op}, ($v->{after} || $v->{before})->{id} } @records;
is_deeply(\@seen, [ map { ("c $_", "u $_", $_ % 3 ? () : "d $_") } 1 .. $last ], "all changes of $last rows are there, once, in order");
my @with = grep { exists value($_)->{after}->{secret} } grep { value($_)->{op} eq 'c' } @records;
cmp_ok(scalar @with, '<', $last, 'later records are without the column');
is_deeply([ map { value($_)->{after}->{id} } @with ], [ 1 .. @with ], '… from one row on');
my @keys = grep { ($_->{key} || '') !~ /^\{"id":\d+\}$/ } @records;
is(scalar @keys, 0, 'each has its key');

done_testing();
