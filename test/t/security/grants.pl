# Grants on the extension's tables let a role see their rows. Membership in pg_read_all_data is no such grant.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;
use TransactionalKafka;

my $node = new_node('main');

sub sees_rows
{
	my ($role, $table) = @_;

	return query($node, "SET ROLE $role; SELECT count(pipeline_id) > 0 FROM $table");
}

query($node, <<'SQL');
CREATE EXTENSION transactional_kafka;
CREATE ROLE granted;
CREATE ROLE heir IN ROLE granted;
CREATE ROLE in_part;
CREATE ROLE reader IN ROLE pg_read_all_data, pg_write_all_data;
CREATE ROLE granted_reader IN ROLE pg_read_all_data, pg_write_all_data, granted;
CREATE ROLE reader_in_part IN ROLE pg_read_all_data, in_part;
CREATE ROLE nobody;
GRANT SELECT ON ALL TABLES IN SCHEMA kafka TO granted;
GRANT SELECT (pipeline_id) ON kafka.checkpoint, kafka.pipeline_state TO in_part;
GRANT CREATE ON SCHEMA public TO granted, reader;
SQL
create_server($node);
table_pipeline($node, 'grants');

foreach my $name ('checkpoint', 'pipeline_state')
{
	my $table = "kafka.$name";

	is(sees_rows($_, $table), 't', "$table: $_ sees its rows") foreach qw(granted heir in_part granted_reader);
	is(sees_rows($_, $table), 'f', "$table: $_ sees none") foreach qw(reader reader_in_part);
	fails_with($node, "SET ROLE nobody; TABLE $table", qr/permission denied/, "$table: others are refused");
	is(query($node, "SET ROLE granted_reader; DELETE FROM $table RETURNING 1"), '', "$table: it is only for reading");

	query($node, "SET ROLE $_; CREATE VIEW ${_}_$name AS TABLE $table; GRANT SELECT ON ${_}_$name TO nobody")
	  foreach 'granted', 'reader';
	is(sees_rows('nobody', "granted_$name"), 't', "$table: a view passes a grant on");
	is(sees_rows('nobody', "reader_$name"), 'f', '... but not the membership');

	query($node, "GRANT SELECT ON $table TO PUBLIC");
	is(sees_rows($_, $table), 't', "$table: a grant to PUBLIC holds for $_") foreach qw(nobody reader);
}
is(query($node, 'SET ROLE granted; SELECT count(*) FROM kafka.produce_key'), 0, 'no grant shows the signing key');

# The update itself grants rights on the definitions.
my ($dump) = run_command([ 'pg_dump', '--schema-only', '-d', $node->connstr('postgres') ]);
like($dump, qr/^GRANT SELECT ON TABLE kafka\.$_ TO granted;$/m, "a dump still has the grant on kafka.$_")
  foreach 'pipeline', 'pipeline_table';
query($node, 'DROP OWNED BY granted; DROP ROLE granted');
($dump) = run_command([ 'pg_dump', '--schema-only', '-d', $node->connstr('postgres') ]);
like($dump, qr/^CREATE EXTENSION/m, 'a dump after DROP ROLE');
unlike($dump, qr/^(GRANT|REVOKE) .* kafka\.pipeline(_table)? /m, '... has nothing left of it');

done_testing();
