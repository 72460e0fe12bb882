-- recent_columns.sql
--	  Returns as JSON the columns of all tables but $1 that the relay may not have seen yet.
--
-- The relay has surveyed all transactions that are older than the slot's catalog_xmin.  "inputs" has the numbers of the
-- columns from which a column is generated.
SELECT jsonb_agg(jsonb_build_object('oid', attrelid::bigint, 'number', attnum, 'name', attname, 'inputs', ARRAY(
		SELECT m[1]::smallint FROM pg_attrdef, regexp_matches(adbin::text, ' :varattno (\d+)', 'g') m
		WHERE attgenerated <> '' AND adrelid = attrelid AND adnum = attnum)))
FROM pg_attribute a
WHERE attrelid >= 16384 AND attrelid <> $1::oid AND attnum > 0 AND NOT attisdropped
	AND age(a.xmin) BETWEEN 0
		AND (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME')
	AND (SELECT relkind IN ('r', 'p') AND NOT relispartition FROM pg_class WHERE oid = attrelid)
