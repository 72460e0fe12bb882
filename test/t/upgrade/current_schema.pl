# doc/schema.txt shows what CREATE EXTENSION makes today. "make schema" writes that file through this test, by naming
# a file in TK_SCHEMA.
use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;

my $node = new_node('main');
my $major = $node->pg_version->major;

# pg_dump leaves out the members of an extension and their initial privileges, so the objects cease to be members.
sub dump_schema
{
	query($node, 'CREATE EXTENSION transactional_kafka');
	query($node, q(DELETE FROM pg_init_privs WHERE privtype = 'e'));
	query($node, <<'SQL');
DELETE FROM pg_depend WHERE deptype = 'e' AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'transactional_kafka')
SQL
	IPC::Run::run([ qw(pg_dump --schema-only --no-owner), $node->connstr('postgres') ], '<', \undef, '>', \my $dump)
	  or die "pg_dump has failed\n";

	# The head and the end have settings, minor versions and a random key. The headings repeat the statements.
	$dump =~ s/\A.*?^(?=--\n-- Name: )|^--\n-- PostgreSQL database dump complete\n.*//msg;
	$dump =~ s/^--\n-- Name: .*\n--\n|^SET default_\w+ = .*\n//mg;
	return <<"HEAD" . $dump =~ s/\n{3,}/\n\n/gr =~ s/\n+\z/\n/r;
-- The objects of a new CREATE EXTENSION transactional_kafka, as pg_dump of PostgreSQL $major shows them.
--
-- This file is for reading, and is never run. The scripts in sql/scripts create the objects, and their
-- comments explain them. After a change of the newest script, "make schema" writes this file anew.
HEAD
}

sub list_objects
{
	my ($schema) = @_;

	return [ sort $schema =~ /^CREATE ([A-Z ]+ [\w."]+)/mg ];
}

my $current = dump_schema();
append_to_file($ENV{TK_SCHEMA}, $current) if $ENV{TK_SCHEMA};
my $stored = slurp_file($ENV{TK_SCHEMA} || dirname(__FILE__) . '/../../../doc/schema.txt');
my $remedy = 'run "make schema" if not';

like($current, qr/^$_/m, "the dump has $_")
  foreach 'CREATE TABLE kafka.pipeline ', 'CREATE VIEW kafka.pipelines ', 'CREATE PROCEDURE kafka.create_pipeline',
  'CREATE EVENT TRIGGER ', 'GRANT SELECT ON TABLE kafka.pipelines ', 'COMMENT ON VIEW kafka.metrics ';
is_deeply(list_objects($stored), list_objects($current), "doc/schema.txt has today's objects; $remedy");
SKIP:
{
	my ($stored_major) = $stored =~ /pg_dump of PostgreSQL (\d+)/ or die "doc/schema.txt names no version\n";

	skip "PostgreSQL $major spells definitions differently from $stored_major", 1 if $major != $stored_major;
	is_deeply([ split /\n/, $stored ], [ split /\n/, $current ], "doc/schema.txt has today's definitions; $remedy");
}

done_testing();
