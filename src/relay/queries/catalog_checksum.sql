-- catalog_checksum.sql
--	  Returns a number that changes with each migration in the database.
--
-- It sums a hash of the transactions that have written the rows of all catalogs on which a description depends.  That
-- is much cheaper than catalog_versions.sql, because each catalog is read once.  Temporary tables don't count.
WITH passing AS (SELECT oid, reltype FROM pg_class WHERE relpersistence = 't')
SELECT sum(hashtextextended(xmin::text, 0)) FROM (
	SELECT xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
	UNION ALL SELECT xmin FROM pg_attribute
		WHERE attrelid >= 16384 AND attnum > 0 AND attrelid NOT IN (SELECT oid FROM passing)
	UNION ALL SELECT xmin FROM pg_attrdef WHERE adrelid NOT IN (SELECT oid FROM passing)
	UNION ALL SELECT xmin FROM pg_index WHERE indrelid >= 16384 AND indrelid NOT IN (SELECT oid FROM passing)
	UNION ALL SELECT xmin FROM pg_constraint WHERE contype = 'n' AND conrelid NOT IN (SELECT oid FROM passing)
	UNION ALL SELECT xmin FROM pg_inherits
	UNION ALL SELECT xmin FROM pg_namespace
	UNION ALL SELECT xmin FROM pg_publication
	UNION ALL SELECT xmin FROM pg_publication_rel
	UNION ALL SELECT xmin FROM pg_type
		WHERE oid >= 16384 AND typarray <> 0 AND oid NOT IN (SELECT reltype FROM passing)
	UNION ALL SELECT xmin FROM pg_enum

	-- The members of extensions, and the schemas in publications
	UNION ALL SELECT xmin FROM pg_depend WHERE refclassid = 'pg_extension'::regclass
	UNION ALL SELECT xmin FROM pg_depend WHERE classid = (SELECT to_regclass('pg_catalog.pg_publication_namespace'))

	-- The settings and notes of the event triggers, and the names in defaults
	UNION ALL SELECT xmin FROM pg_proc WHERE oid >= 16384
	UNION ALL SELECT xmin FROM pg_description WHERE objoid >= 16384 AND classoid = 'pg_proc'::regclass
	UNION ALL SELECT xmin FROM pg_operator WHERE oid >= 16384
	UNION ALL SELECT xmin FROM pg_collation WHERE oid >= 16384) r
