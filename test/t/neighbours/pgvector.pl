# The real pgvector: its types in both kinds of scalars, its indexes, and embeddings that are large enough for TOAST.
use strict;
use warnings;

use Neighbours qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);
use Test::More;
use TransactionalKafka;

my $node = start_with_extension('vector');
my @pipelines = qw(pgvector pgvector_debezium);

# Returns the text of the new row, because a JSON parser would hide how the numbers are written.
sub written_row
{
	my ($pipeline, $id) = @_;

	return join "\n",
	  map { $_->{payload} =~ /"after":(\{"id":$id,.*?\}),"source"/ } records_of($node, $pipeline, 'items');
}

query($node, <<'SQL');
CREATE TABLE items (id int PRIMARY KEY, v vector(3), h halfvec(2), s sparsevec(5), many vector[]);
INSERT INTO items VALUES (1, '[1,2.5,-0.125]', '[1,0.5]', '{1:1.5,4:2}/5', '{"[1,2]","[3]"}');

CREATE FUNCTION embed(seed int) RETURNS vector RETURN ARRAY(SELECT sin(seed * i) FROM generate_series(1, 1536) i);
CREATE TABLE documents (id int PRIMARY KEY, title text, embedding vector(1536) NOT NULL);
INSERT INTO documents SELECT i, 'draft', embed(i) FROM generate_series(1, 10) i;
SQL
create_pipeline($node, 'pgvector', tables => [qw(items documents)]);
create_pipeline($node, 'pgvector_debezium', tables => [qw(items documents)], options => { scalars => 'debezium' });

query($node, 'INSERT INTO items SELECT 2, v, h, s, many FROM items');
foreach my $case ([ 1, 'a snapshot' ], [ 2, 'an insert' ])
{
	my ($id, $what) = @$case;

	is( written_row('pgvector', $id),
		qq({"id":$id,"v":"[1,2.5,-0.125]","h":"[1,0.5]","s":"{1:1.5,4:2}/5","many":["[1,2]","[3]"]}),
		"$what has the text of each type");
	is(written_row('pgvector_debezium', $id),
		qq({"id":$id,"v":[1.0,2.5,-0.125],"h":[1.0,0.5]}), "... and arrays of numbers with Debezium's scalars");
}

runs_quietly($node, <<'SQL', 'indexes, writes and maintenance');
INSERT INTO items (id, v, h) SELECT i, ARRAY[i, 1e-30, 3e30], ARRAY[i / 7.0, 65504] FROM generate_series(3, 50) i;
CREATE INDEX items_hnsw ON items USING hnsw (h halfvec_l2_ops);
CREATE INDEX CONCURRENTLY ON items USING ivfflat (v vector_l2_ops) WITH (lists = 1);
COPY items (id, v) FROM STDIN;
51	[0,-0,0.1]
52	\N
\.
INSERT INTO items (id, v) VALUES (2, '[3,2,1]') ON CONFLICT (id) DO UPDATE SET v = excluded.v;
UPDATE items SET v = l2_normalize(v) WHERE id = 1;
DELETE FROM items WHERE id IN (SELECT id FROM items ORDER BY h <-> '[7,65504]' LIMIT 2);
VACUUM items;
REINDEX INDEX CONCURRENTLY items_hnsw;
SQL
is_verified($node, $_, 'items', 50, $_) foreach @pipelines;

cmp_ok(query($node, q(SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE oid = 'documents'::regclass)),
	'>', 0, 'the embeddings are TOASTed');
runs_quietly($node, <<'SQL', 'writes of TOASTed embeddings');
INSERT INTO documents VALUES (11, 'draft', embed(11));
UPDATE documents SET title = 'final' WHERE id IN (1, 11);
UPDATE documents SET embedding = embed(100) WHERE id = 2;
DELETE FROM documents WHERE id = 3;
SQL
is_verified($node, $_, 'documents', 10, "$_, TOASTed") foreach @pipelines;

my @records = records_of($node, 'pgvector', 'documents');
is(history_of(@records), '1:ru 2:ru 3:rd 4:r 5:r 6:r 7:r 8:r 9:r 10:r 11:cu', 'each change has one record');
is_deeply(
	[ values_of('after.embedding', grep { value($_)->{op} eq 'c' } @records) ],
	[ query($node, 'SELECT embed(11)') ],
	'an insert has all dimensions');

runs_quietly($node, 'ALTER TABLE items ADD added vector(2); UPDATE items SET added = ARRAY[id, 1]', 'a new column');
is_verified($node, $_, 'items', 50, "$_, with the new column") foreach @pipelines;
has_no_warnings($node);

done_testing();
