-- rights.sql
--	  Finds a right that the relay lacks at its source, and says how to grant it.
--
-- The stream goes on without these rights, but the next migration, read or connection needs them.  The supervisor sends
-- the query of the first function to the source (../watch.c), and gives its answer to the last function.
--
-- The "reader" is the role with which the relay logs in.  The "publisher" is the role with whose rights tables are
-- published: the administrator who has run the script, or else the reader.

-- Returns a query for the source, which reads only catalogs.  $1 is the name of the relay's schema there, and $2 a
-- table's OID, or null for all published tables.  Under the option "publication" $3 has the OIDs of those, and nobody
-- needs to publish them.  The answer is JSON, or null if no right is missing:
--
--   lacks       "replication", or of one table "publishing", "schema", "select" or "bypass"
--   oid, table, schema, owner, is_forced   of that table; its names are quoted
--   version     the source's
--   reader, publisher                 how each of them stands to the table's owner
CREATE FUNCTION kafka.relay_ask_for_rights() RETURNS text LANGUAGE sql STABLE RETURN $query$
WITH publisher AS (
	SELECT coalesce((SELECT pg_get_userbyid(proowner) FROM pg_proc
		WHERE proname = 'repeat' AND pronamespace = to_regnamespace($1) AND prosecdef LIMIT 1), current_user) AS name),
server AS (SELECT current_setting('server_version_num')::integer AS version),
tables (id) AS (
	SELECT $2::oid
	UNION ALL
	SELECT unnest($3::oid[]) WHERE $2 IS NULL
	UNION ALL
	SELECT r.prrelid FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid
	WHERE $2 IS NULL AND p.pubname ~ ('^' || $1 || '_(all|inserts)[0-7]$')),
missing AS (
	SELECT c.*, lacks FROM publisher, pg_class c, LATERAL (SELECT CASE
		WHEN $3 IS NULL AND (NOT pg_has_role(publisher.name, c.relowner, 'USAGE')
			OR NOT has_schema_privilege(publisher.name, c.relnamespace, 'USAGE')) THEN 'publishing'
		WHEN NOT has_schema_privilege(c.relnamespace, 'USAGE') THEN 'schema'
		WHEN c.relkind = 'r' AND NOT has_table_privilege(c.oid, 'SELECT') THEN 'select'
		WHEN c.relkind = 'r' AND c.relrowsecurity AND row_security_active(c.oid) THEN 'bypass' END) l (lacks)
	WHERE c.oid IN (TABLE tables) AND c.relnamespace IS DISTINCT FROM to_regnamespace($1) AND lacks IS NOT NULL
	LIMIT 1)
SELECT jsonb_build_object('lacks', 'replication', 'reader', jsonb_build_object('name', quote_ident(current_user)))
WHERE $2 IS NULL AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = session_user AND (rolreplication OR rolsuper)
	OR rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER'))
UNION ALL
SELECT jsonb_build_object('lacks', lacks, 'oid', c.oid, 'table', c.oid::regclass, 'schema', relnamespace::regnamespace,
	'owner', relowner::regrole, 'owner_name', pg_get_userbyid(relowner), 'is_forced', relforcerowsecurity,
	'version', version) || (
		SELECT jsonb_object_agg(part, jsonb_build_object('name', quote_ident(rolname), 'inherits', rolinherit,
			'is_member', pg_has_role(r.oid, relowner, 'MEMBER'), 'has_rights', pg_has_role(r.oid, relowner, 'USAGE'),
			'has_owner_as_member', pg_has_role(relowner, r.oid, 'MEMBER'),

			-- From version 16 on, CREATEROLE doesn't suffice to grant a role, except with some providers.
			'may_be_denied', version >= 160000 AND rolcreaterole
				AND NOT pg_has_role(r.oid, relowner, 'MEMBER WITH ADMIN OPTION'),

			-- At Amazon a member of rds_iam, even an indirect one, can't log in with a password.  From version 16 on, a
			-- member that doesn't inherit may still use its password.
			'would_be_locked_out', EXISTS (SELECT FROM pg_roles iam WHERE iam.rolname = 'rds_iam'
				AND pg_has_role(relowner, iam.oid, 'MEMBER')
				AND NOT pg_has_role(r.oid, iam.oid, CASE WHEN version < 160000 THEN 'MEMBER' ELSE 'USAGE' END))))
		FROM (VALUES ('reader', current_user), ('publisher', publisher.name)) p (part, name)
			JOIN pg_roles r ON r.rolname = p.name)
FROM missing c, publisher, server
LIMIT 1
$query$;
COMMENT ON FUNCTION kafka.relay_ask_for_rights() IS 'internal: the query that finds a missing right at the source';

-- Returns the command that gives the "reader" or the "publisher" the rights of the table's owner.  A plain GRANT may
-- leave them uninherited.
CREATE FUNCTION kafka.relay_compose_grant(facts jsonb, grantee text) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('GRANT %s TO %s' || CASE WHEN inherits AND NOT is_member THEN ''
		WHEN (facts ->> 'version')::integer >= 160000 THEN ' WITH INHERIT TRUE'
		WHEN inherits THEN '' ELSE '; ALTER ROLE %2$s INHERIT' END, facts ->> 'owner', name)
	FROM jsonb_to_record(facts -> grantee) r (name text, inherits boolean, is_member boolean)
$$;
COMMENT ON FUNCTION kafka.relay_compose_grant(jsonb, text) IS 'internal: the GRANT of an owner''s role at the source';

-- Returns the hint for a table whose schema or whose owner's rights the publisher lacks.
CREATE FUNCTION kafka.relay_propose_publishing(facts jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format(CASE WHEN has_rights THEN 'At the source, run GRANT USAGE ON SCHEMA %5$s TO %2$s.'
			WHEN would_be_locked_out
			THEN 'Role %1$s has rds_iam, so the password of %2$s would stop working if it became a member. At the '
				'source, %4$s'
			WHEN may_be_denied THEN 'At the source, run %3$s. If that is denied, %4$s'
			ELSE 'At the source, run %3$s.' END,
		facts ->> 'owner', name, kafka.relay_compose_grant(facts, 'publisher'),
		format('run CREATE ROLE %3$I ROLE %1$s, %2$s. Then, as %1$s, run REASSIGN OWNED BY %1$s TO %3$I.',
			facts ->> 'owner', name, left(facts ->> 'owner_name', 56) || '_tables'),
		facts ->> 'schema')
	FROM jsonb_to_record(facts -> 'publisher')
		p (name text, has_rights boolean, would_be_locked_out boolean, may_be_denied boolean)
$$;
COMMENT ON FUNCTION kafka.relay_propose_publishing(jsonb) IS 'internal: the hint for a table that can''t be published';

-- Returns the hint for a table with row-level security.  Not every administrator can give BYPASSRLS.  Policies don't
-- apply to the owner's members, unless they are forced.
CREATE FUNCTION kafka.relay_propose_bypass(facts jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('At the source, run ALTER ROLE %s BYPASSRLS, or if the provider refuses that, %s.', reader.name, CASE
		WHEN facts -> 'is_forced' = 'true'
		THEN format('leave the table out: on the relay, CALL kafka.alter_relay(%L, exclude => ''<pattern>'')', r.name)
		WHEN has_owner_as_member OR would_be_locked_out
		THEN format('let the relay log in as %s: on the relay, CALL kafka.alter_relay(%L, source => '
			'''<connection string>'')', facts #>> '{publisher, name}', r.name)
		ELSE 'give the role all rights of the table''s owner by ' || kafka.relay_compose_grant(facts, 'reader') END)
	FROM (SELECT coalesce((SELECT name FROM kafka.relay), '<relay>')) r (name),
		jsonb_to_record(facts -> 'reader') reader (name text, has_owner_as_member boolean, would_be_locked_out boolean)
$$;
COMMENT ON FUNCTION kafka.relay_propose_bypass(jsonb) IS 'internal: the hint for a table with row-level security';

-- Turns the source's answer into words.
CREATE FUNCTION kafka.relay_explain_missing_right(facts jsonb, OUT reason text, OUT hint text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	reader text := facts #>> '{reader, name}';
	"table" text := facts ->> 'table';
BEGIN
	CASE facts ->> 'lacks'
	WHEN 'replication' THEN
		reason := format('role %s may not replicate at the source', reader);
		hint := format('At the source, run ALTER ROLE %1$s REPLICATION, or at Amazon GRANT rds_replication TO %1$s.',
			reader);
	WHEN 'publishing' THEN
		reason := format('role %s may no longer publish table %s', facts #>> '{publisher, name}', "table");
		hint := kafka.relay_propose_publishing(facts);
	WHEN 'schema' THEN
		reason := format('role %s may not use the schema of table %s', reader, "table");
		hint := format('At the source, run GRANT USAGE ON SCHEMA %s TO %s.', facts ->> 'schema', reader);
	WHEN 'select' THEN
		reason := format('role %s may not read table %s', reader, "table");
		hint := format('At the source, run GRANT SELECT ON %s TO %s.', "table", reader);
	WHEN 'bypass' THEN
		reason := format('row-level security hides rows of table %s from role %s', "table", reader);
		hint := kafka.relay_propose_bypass(facts);
	END CASE;
END $$;
COMMENT ON FUNCTION kafka.relay_explain_missing_right(jsonb) IS 'internal: the reason and the hint for a missing right';
