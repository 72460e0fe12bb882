-- The functions of triggers, of policies and of the foreign-data wrapper.  sql/schema/install.sql attaches them.

-- The owner of a pipeline can't be dropped.
CREATE FUNCTION kafka.keep_owner() RETURNS trigger
AS 'MODULE_PATHNAME', 'tk_keep_owner' LANGUAGE C;

-- Members of pg_read_all_data and pg_write_all_data can read and write every table, but not these. They can read and
-- dump the definitions, which contain no secrets.
CREATE FUNCTION kafka.guard_definitions() RETURNS trigger
AS 'MODULE_PATHNAME', 'tk_guard_definitions' LANGUAGE C;

CREATE FUNCTION kafka.note_restore() RETURNS trigger
AS 'MODULE_PATHNAME', 'tk_note_restore' LANGUAGE C;

CREATE FUNCTION kafka.on_drop() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_drop' LANGUAGE C;

CREATE FUNCTION kafka.on_alter() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_alter' LANGUAGE C;

CREATE FUNCTION kafka.on_rewrite() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_rewrite' LANGUAGE C;

CREATE FUNCTION kafka.on_uninstall() RETURNS event_trigger
AS 'MODULE_PATHNAME', 'tk_on_uninstall' LANGUAGE C;

CREATE FUNCTION kafka.fdw_validator(options text[], catalog oid) RETURNS void
AS 'MODULE_PATHNAME', 'tk_fdw_validator' LANGUAGE C STRICT;

CREATE FUNCTION kafka.is_granted("table" regclass) RETURNS boolean LANGUAGE sql STABLE STRICT PARALLEL UNSAFE
RETURN EXISTS (SELECT FROM pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
	WHERE c.oid = "table" AND a.privilege_type = 'SELECT'
		AND CASE WHEN a.grantee = 0 THEN true ELSE pg_catalog.pg_has_role(a.grantee, 'USAGE') END);
COMMENT ON FUNCTION kafka.is_granted(regclass) IS
'whether the current role may read the whole table by a grant, and not only as a member of pg_read_all_data';

CREATE FUNCTION kafka.warn_of_publications() RETURNS void
AS 'MODULE_PATHNAME', 'tk_warn_of_publications' LANGUAGE C VOLATILE PARALLEL UNSAFE;
