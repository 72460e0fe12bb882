-- read_state.sql
--	  Returns a digest of what a plan takes for granted about the table wanted.id (../ranges/plans.c).
--
-- A plan may serve many reads, and each of them compares this digest after it has locked the table.  So a query that
-- names a column gets the column that had this name in the plan, even after RENAME has given the name to a hidden one.
-- The roles and the casts from text decide whether a query could run code of the table's owner.
SELECT encode(sha256(convert_to(concat_ws(' ', oid::regclass, relkind, relowner, pg_has_role(relowner, 'USAGE'),
	pg_has_role(relowner, quote_ident(current_user)::regrole, 'MEMBER'),
	(SELECT nspowner FROM pg_namespace WHERE oid = relnamespace),
	(SELECT sum(castfunc::bigint) FROM pg_cast WHERE castsource = 'text'::regtype),
	ARRAY(SELECT (attnum, attname, atttypid, attnotnull) FROM pg_attribute
		WHERE attrelid = wanted.id AND attnum > 0 ORDER BY attnum)), getdatabaseencoding())), 'base64')
FROM pg_class WHERE oid = wanted.id
