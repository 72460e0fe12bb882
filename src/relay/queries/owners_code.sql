-- owners_code.sql
--	  Names an index or statistics object by which a query of the table wanted.id could run code of the table's owner.
--
-- To plan a query, PostgreSQL evaluates the constant parts of index expressions, index predicates and extended
-- statistics.  These could call a function or operator that no superuser owns, or the constraint of a domain.  Built-in
-- objects have no rows in pg_depend.  So an index on lower(email), or one WHERE state = 'open' for an enum, is
-- harmless.
--
-- There is no row if the owner has the session's rights anyway.  CHECK constraints don't count, because reads turn
-- constraint_exclusion off.
SELECT pg_describe_object(o.class, o.id, 0)
FROM (SELECT 'pg_class'::regclass, indexrelid FROM pg_index
		WHERE indrelid = wanted.id AND num_nonnulls(indexprs, indpred) > 0
		UNION ALL
		SELECT 'pg_statistic_ext'::regclass, oid FROM pg_statistic_ext WHERE stxrelid = wanted.id) o (class, id),
	LATERAL (SELECT refclassid, refobjid FROM pg_depend WHERE classid = o.class AND objid = o.id OFFSET 0) d
WHERE CASE WHEN refclassid = 'pg_type'::regclass
		THEN (SELECT typtype NOT IN ('b', 'e') FROM pg_type WHERE oid = refobjid)
		ELSE (SELECT NOT rolsuper FROM pg_roles WHERE oid = CASE refclassid
			WHEN 'pg_proc'::regclass THEN (SELECT proowner FROM pg_proc WHERE oid = refobjid)
			WHEN 'pg_operator'::regclass THEN (SELECT oprowner FROM pg_operator WHERE oid = refobjid) END) END
	AND NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = wanted.id), current_user, 'MEMBER')
LIMIT 1
