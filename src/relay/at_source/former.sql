-- former.sql
--	  Drops the functions that earlier releases had at the source.

-- Up to release 2.0 these functions planned and composed the reads of rows.  Their arguments differ between releases.
DO $$
DECLARE
	former regprocedure;
BEGIN
	FOR former IN
		SELECT oid FROM pg_proc WHERE pronamespace = 'kafka_relay_NAME'::regnamespace
			AND proname IN ('begin_read', 'check_read', 'compose_blocks', 'compose_read', 'compose_values',
				'describe_layout', 'find_changed_collation', 'find_old_writer', 'find_range_key', 'find_read_obstacle',
				'lend_reader', 'list_collations', 'list_key_columns', 'list_owners_functions', 'list_read_columns',
				'may_owner_read', 'plan_read', 'propose_temporary', 'refuse_index')
	LOOP
		EXECUTE format('DROP FUNCTION %s', former);
	END LOOP;
END $$;
