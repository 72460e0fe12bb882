# The extension's scripts, and the comparison of its objects in a database with those of a new installation
package ExtensionObjects;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename qw(dirname);
use IPC::Run ();
use PostgreSQL::Test::Utils qw(append_to_file slurp_file system_or_bail);
use Test::More ();
use TransactionalKafka qw(new_node query);

our @EXPORT = qw(extension_version has_objects_of_new_installation library_version new_node_with_scripts
  read_script);

my $members = <<'SQL';
WITH member AS MATERIALIZED (
	SELECT d.classid, d.objid, i.type, i.identity FROM pg_depend d, pg_identify_object(d.classid, d.objid, 0) i
	WHERE d.deptype = 'e' AND d.refclassid = 'pg_extension'::regclass
		AND d.refobjid = (SELECT oid FROM pg_extension WHERE extname = 'transactional_kafka')
), relation AS MATERIALIZED (
	SELECT c.*, m.type, m.identity FROM member m JOIN pg_class c ON m.classid = 'pg_class'::regclass AND c.oid = m.objid
)
SELECT format('%s %s: comment %s, initial privileges %s', m.type, m.identity, obj_description(m.objid, m.classid::regclass::name),
	(SELECT array_agg(a::text ORDER BY a::text) FROM pg_init_privs i, unnest(i.initprivs) a WHERE i.objoid = m.objid AND i.classoid = m.classid AND i.objsubid = 0))
FROM member m
UNION ALL SELECT format('%s %s: persistence %s, options %s, replica identity %s, row security %s %s, privileges %s, hidden %s',
	type, identity, relpersistence, reloptions, relreplident, relrowsecurity, relforcerowsecurity,
	(SELECT array_agg(a::text ORDER BY a::text) FROM unnest(coalesce(relacl,
		acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner))) a), relrewrite <> 0) FROM relation
UNION ALL SELECT format('column %s.%s: number %s, %s, not null %s, default %s, collation %s, storage %s %s, identity "%s", generated "%s", target %s, privileges %s, comment %s',
	r.identity, a.attname, row_number() OVER (PARTITION BY r.oid ORDER BY a.attnum), format_type(a.atttypid, a.atttypmod), a.attnotnull,
	pg_get_expr(x.adbin, x.adrelid), a.attcollation::regcollation, a.attstorage, a.attcompression, a.attidentity, a.attgenerated,
	a.attstattarget, a.attacl, col_description(r.oid, a.attnum))
	FROM relation r JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped
	LEFT JOIN pg_attrdef x ON x.adrelid = r.oid AND x.adnum = a.attnum
UNION ALL SELECT format('view %s: %s', identity, pg_get_viewdef(oid)) FROM relation WHERE relkind = 'v'
UNION ALL SELECT format('sequence %s: %s %s %s %s %s %s', identity, seqtypid::regtype, seqstart, seqincrement, seqmin, seqmax, seqcycle)
	FROM relation JOIN pg_sequence ON seqrelid = oid
UNION ALL SELECT format('constraint %s %s: %s', r.identity, conname, pg_get_constraintdef(c.oid)) FROM relation r JOIN pg_constraint c ON conrelid = r.oid
UNION ALL SELECT format('index %s: %s, valid %s', r.identity, pg_get_indexdef(indexrelid), indisvalid) FROM relation r JOIN pg_index ON indrelid = r.oid
UNION ALL SELECT format('trigger %s: %s, enabled %s', r.identity, regexp_replace(pg_get_triggerdef(t.oid), '_\d+', '', 'g'), tgenabled)
	FROM relation r JOIN pg_trigger t ON tgrelid = r.oid
UNION ALL SELECT format('policy %s %s: %s %s to %s, using %s, check %s', r.identity, polname, polcmd, polpermissive, polroles::regrole[],
	pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)) FROM relation r JOIN pg_policy ON polrelid = r.oid
UNION ALL SELECT format('rule %s: %s', r.identity, pg_get_ruledef(w.oid)) FROM relation r JOIN pg_rewrite w ON ev_class = r.oid
UNION ALL SELECT format('%s %s: %s, privileges %s', type, identity, pg_get_functiondef(p.oid), (SELECT array_agg(a::text ORDER BY a::text) FROM unnest(coalesce(proacl, acldefault('f', proowner))) a))
	FROM member m JOIN pg_proc p ON m.classid = 'pg_proc'::regclass AND p.oid = m.objid
UNION ALL SELECT format('type %s: %s', identity, to_jsonb(t) - '{oid,typnamespace,typowner,typrelid,typarray,typelem}'::text[])
	FROM member m JOIN pg_type t ON m.classid = 'pg_type'::regclass AND t.oid = m.objid
UNION ALL SELECT format('cast %s: %s %s %s', identity, castfunc::regproc, castcontext, castmethod)
	FROM member m JOIN pg_cast c ON m.classid = 'pg_cast'::regclass AND c.oid = m.objid
UNION ALL SELECT format('event trigger %s: %s %s %s %s', identity, evtevent, evtfoid::regproc, evtenabled, evttags)
	FROM member m JOIN pg_event_trigger e ON m.classid = 'pg_event_trigger'::regclass AND e.oid = m.objid
UNION ALL SELECT format('wrapper %s: %s %s %s %s', identity, fdwhandler::regproc, fdwvalidator::regproc, fdwoptions, fdwacl)
	FROM member m JOIN pg_foreign_data_wrapper f ON m.classid = 'pg_foreign_data_wrapper'::regclass AND f.oid = m.objid
UNION ALL SELECT format('extension: %s, dumps %s', extversion,
	(SELECT array_agg(format('%s %s', c::regclass, extcondition[n]) ORDER BY c::regclass::text) FROM unnest(extconfig) WITH ORDINALITY u(c, n)))
	FROM pg_extension WHERE extname = 'transactional_kafka'
ORDER BY 1
SQL

my ($scripts) = map { dirname($_) } split /\n/, qx(find '$ENV{TK_STAGE}' -name transactional_kafka.control);

sub library_version
{
	my ($version) = slurp_file("$scripts/transactional_kafka.control") =~ /^default_version = '(.*)'/m;

	return $version;
}

sub read_script { my ($versions) = @_; return slurp_file("$scripts/transactional_kafka--$versions.sql"); }

# Starts a server with an installation of its own, which has these further scripts, each as versions and text.
sub new_node_with_scripts
{
	my ($name, %texts) = @_;
	my $stage = "$PostgreSQL::Test::Utils::tmp_check/stage_$name.$$";
	my $folder = $scripts =~ s/^\Q$ENV{TK_STAGE}\E/$stage/r;

	system_or_bail('cp', '-r', $ENV{TK_STAGE}, $stage);
	append_to_file("$folder/transactional_kafka--$_.sql", $texts{$_}) foreach keys %texts;
	IPC::Run::run([ dirname(__FILE__) . '/../../setup/stage_conf', $stage ], '>', "$stage.conf")
	  or die "stage_conf has failed\n";
	local $ENV{TK_STAGE} = $stage;
	return new_node($name);
}

sub extension_version
{
	my ($node, $database) = @_;

	return query($node, q(SELECT extversion FROM pg_extension WHERE extname = 'transactional_kafka'), database => $database);
}

# The new installation is in the database "fresh", which the first call creates.
sub has_objects_of_new_installation
{
	my ($node, $database, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	if (!query($node, q(SELECT count(*) FROM pg_database WHERE datname = 'fresh')))
	{
		query($node, 'CREATE DATABASE fresh');
		query($node, 'CREATE EXTENSION transactional_kafka', database => 'fresh');
	}
	my @own = split /\n/, query($node, $members, database => $database);
	my @fresh = split /\n/, query($node, $members, database => 'fresh');

	Test::More::cmp_ok(scalar @fresh, '>', 300, 'a new database has something to compare');
	return Test::More::is_deeply(\@own, \@fresh, "$name has the objects of a new one, and no others");
}

1;
