-- table_history.sql
--	  Returns as JSON what the catalog proves about the past of table $1, for judging its Relation message.
--
-- The query runs after catalog_facts.sql.  A migration in between can only make it prove less.
WITH RECURSIVE line (id) AS (
	SELECT $1::oid
	UNION
	SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = id)
SELECT jsonb_build_object(
	'xid', (pg_snapshot_xmax(pg_current_snapshot())::text::bigint - 1)::text,

	-- A transaction that is older than the slot's catalog_xmin has ended before any change that the slot still sends.
	'steady', (SELECT jsonb_object_agg(id, ARRAY(
			SELECT attnum FROM pg_attribute a WHERE attrelid = id AND attnum > 0 AND age(a.xmin) > age(catalog_xmin)))
		FROM line, pg_replication_slots WHERE slot_name = 'kafka_relay_NAME'),

	-- DETACH replaces the catalog row of each column, but not those of the system columns.  So a table has never left
	-- a parent if one command has written a row of each sort.
	'never_detached', EXISTS (SELECT FROM pg_attribute a JOIN pg_attribute s USING (attrelid)
		WHERE attrelid = $1 AND a.attnum > 0 AND s.attnum = -1 AND a.xmin = s.xmin AND a.cmin = s.cmin))
