-- create_reader.sql
--	  Creates this session's function that runs a query with only the rights of the role kafka_relay.owner.
--
-- A query's planner may run code of the table's owner (owners_code.sql).  CREATE INDEX doesn't wait for a reader's
-- lock, so no check of the catalog excludes such code.  It can undo SET ROLE, but it can't leave a SECURITY DEFINER
-- function.  The function is temporary, and hence hinders no later DROP ROLE.  Four more things could go wrong:
--
-- - The owner's code changes a setting, say search_path.  The relay rolls back before its next statement.
-- - The owner's code replaces a prepared statement, which no rollback undoes.  tk_query_catalog() notices that.
-- - The owner makes the function SECURITY INVOKER, or gives it another search_path.  Its body, which the owner can't
--   replace, checks who runs it, and qualifies all names.
-- - The table's name comes to mean a view, because its schema is renamed.  The query passes the parser only if it reads
--   rows of the witness's type, and the function checks that this is the array type of the table's rows.
--
-- Nothing is created if a role may not have temporary objects, or if a user's event trigger refuses the commands.
DO $$
DECLARE
	owner regrole := current_setting('kafka_relay.owner')::oid;
	signature text := format('pg_temp.read_as_%s(query text, witness anyarray, array_type oid)', owner::oid);
BEGIN
	EXECUTE format('CREATE FUNCTION %s RETURNS SETOF record LANGUAGE plpgsql STABLE SECURITY DEFINER '
		'SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS %L', signature,
		format($body$BEGIN
			IF pg_catalog.textne(pg_catalog.concat_ws(' ', CURRENT_USER, SESSION_USER,
				pg_catalog.current_setting('role')), %L)
			THEN
				RAISE insufficient_privilege;
			ELSIF pg_catalog.oidne(pg_catalog.pg_typeof(witness), array_type) THEN
				RAISE 'the table has changed its name' USING ERRCODE = 'serialization_failure';
			END IF;
			RETURN QUERY EXECUTE query USING witness;
		END$body$, concat_ws(' ', pg_get_userbyid(owner), session_user, current_setting('role'))));
	EXECUTE format('ALTER FUNCTION %s OWNER TO %s', signature, owner);

	-- ALTER DEFAULT PRIVILEGES may have granted the function.
	EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC%s', signature, (
		SELECT string_agg(', ' || grantee::regrole, '') FROM pg_proc, aclexplode(proacl)
		WHERE proname = ('read_as_' || owner::oid)::name AND pronamespace = pg_my_temp_schema()
			AND grantee NOT IN (0, owner)));
EXCEPTION WHEN insufficient_privilege OR raise_exception THEN
	NULL;
END $$
