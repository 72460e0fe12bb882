-- survey.sql
--	  What the supervisor calls for a table that no event trigger has published as it should be.

-- Only older versions of the relay call these functions.
DROP FUNCTION IF EXISTS kafka_relay_NAME.list_objects(xid), kafka_relay_NAME.list_recent(xid),
	kafka_relay_NAME.describe_named(text), kafka_relay_NAME.list_shapes(oid[]);

-- Describes an object outside DDL.  The lock keeps this description from committing after a newer one.  A table
-- comes with its ancestors, whose last descriptions may lack a column that it has inherited since.  Until the relay has
-- its slot, nobody reads descriptions.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.repeat(kind text, id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	tables oid[];
	locked regclass;
BEGIN
	IF kind = 'type' AND EXISTS (SELECT FROM pg_type WHERE oid = id) THEN
		PERFORM kafka_relay_NAME.announce('{}', ARRAY[id]);
	ELSIF kind = 'type' THEN
		PERFORM kafka_relay_NAME.announce_drops('{}', ARRAY[id]);
	ELSIF (kafka_relay_NAME.find_membership(id)).id IS NOT NULL AND kafka_relay_NAME.find_excluded_root(id) IS NOT NULL
	THEN
		PERFORM kafka_relay_NAME.unpublish_attached(ARRAY[id]);
	ELSIF NOT kafka_relay_NAME.is_wanted(id) THEN
		PERFORM kafka_relay_NAME.send(jsonb_build_object('dropped_tables', ARRAY[id::bigint], 'unwanted', true));
	ELSE
		WITH RECURSIVE line (relid) AS (
			SELECT id
			UNION
			SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = relid
			WHERE EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME'))
		SELECT array_agg(relid) INTO tables FROM line;
		FOR locked IN
			SELECT oid FROM pg_class
			WHERE oid = ANY (tables) AND relkind <> 'f' AND has_table_privilege(oid, 'SELECT')
				AND has_schema_privilege(relnamespace, 'USAGE')
		LOOP
			EXECUTE format('LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT', locked);
		END LOOP;
		PERFORM kafka_relay_NAME.announce(tables, '{}', late => true);
	END IF;
EXCEPTION WHEN lock_not_available OR undefined_table THEN
	NULL;						-- the relay asks again
END $$;
