/*
 * as_owner.c
 *	  Keeps the code of a table's owner from running with the rights of the relay's role.
 *
 * To plan a query, PostgreSQL evaluates functions in the table's indexes, constraints and statistics.  CREATE INDEX
 * doesn't wait for a reader's lock, so no check of the catalog excludes such functions.  They can undo SET ROLE, but
 * they can't leave a SECURITY DEFINER function.  So the query runs in such a function of the table's owner.  That
 * function is temporary, and hence hinders no later DROP ROLE.  Three more things could go wrong:
 *
 * - The owner's code changes the session, say its search_path.  The caller's rollback undoes that.
 * - The owner makes the function SECURITY INVOKER.  Its body, which the owner can't replace, checks who runs it.
 * - The table's name comes to mean a view, because its schema is renamed.  The query passes the parser only if it reads
 *   rows of the table's type.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "relay/as_owner.h"

/* The owner could give the function another search_path, so the body qualifies all names. */
#define BODY \
	"BEGIN IF pg_catalog.textne(pg_catalog.concat_ws(' ', CURRENT_USER, SESSION_USER, " \
	"pg_catalog.current_setting('role')), %%L) THEN RAISE insufficient_privilege; END IF; " \
	"RETURN QUERY EXECUTE $1 USING $2; END"

/* ALTER DEFAULT PRIVILEGES may have granted the function.  Without the right to temporary objects there is none. */
#define CREATE_FUNCTIONS \
	"DO $do$ DECLARE owner oid; name text; BEGIN " \
	"FOR owner IN SELECT DISTINCT relowner FROM pg_class WHERE oid = ANY (%s::oid[]) LOOP BEGIN " \
	"name := format('pg_temp.read_as_%%s(text, anyarray)', owner); " \
	"EXECUTE format('CREATE FUNCTION %%s RETURNS SETOF record LANGUAGE plpgsql STABLE SECURITY DEFINER AS %%L', " \
	"name, format($body$" BODY "$body$, " \
	"concat_ws(' ', pg_get_userbyid(owner), session_user, current_setting('role')))); " \
	"EXECUTE format('ALTER FUNCTION %%s OWNER TO %%s', name, owner::regrole); " \
	"EXECUTE format('REVOKE ALL ON FUNCTION %%s FROM PUBLIC%%s', name, " \
	"(SELECT string_agg(', ' || grantee::regrole, '') FROM pg_proc, aclexplode(proacl) " \
	"WHERE oid = name::regprocedure AND grantee NOT IN (0, owner))); " \
	"EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $do$"

#define FIND_OWNER \
	"SELECT relowner, c.oid::regclass, typarray FROM pg_class c JOIN pg_type t ON t.oid = reltype WHERE c.oid = $1 " \
	"AND has_table_privilege(relowner, c.oid, 'SELECT') AND has_schema_privilege(relowner, relnamespace, 'USAGE') " \
	"AND NOT (relrowsecurity AND relforcerowsecurity)"

void
tk_prepare_reads_as_owner(TkSource *reader, const char *tables)
{
	(void) tk_source_query(reader, psprintf(CREATE_FUNCTIONS, quote_literal_cstr(tables)), TK_NO_ARGS);
}

char *
tk_select_as_owner(TkSource *reader, TkSource *control, const char *table_oid, const char *targets, const char *results)
{
	TkTextRows	table = tk_source_query(control, FIND_OWNER, TK_ARGS(table_oid));
	const char *function = psprintf("pg_temp.read_as_" INT64_FORMAT, tk_int_at(table, 0, 0));
	const char *name = tk_text_at(table, 0, 1);
	const char *query;

	if (tk_source_query(reader, psprintf("SELECT WHERE to_regproc('%s') IS NOT NULL", function), TK_NO_ARGS).nrows == 0)
		return NULL;
	query = psprintf("SELECT %s FROM ONLY %s t WHERE true OR pg_catalog.array_eq(ARRAY[t.*], $1)", targets, name);
	return psprintf("SELECT r.* FROM (SELECT NULL::%s[]) w (witness), "
					"%s(CASE WHEN pg_typeof(witness)::oid = %s THEN %s END, witness) r (%s)",
					name, function, tk_text_at(table, 0, 2), quote_literal_cstr(query), results);
}
