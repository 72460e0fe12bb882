-- former.sql
--	  Drops the functions with which earlier releases described tables, read rows and sent heartbeats.

-- One command drops them all, because some depend on others.  Their arguments differ between releases.
DO $$
BEGIN
	EXECUTE (
		SELECT coalesce('DROP FUNCTION ' || string_agg(oid::regprocedure::text, ', '), '') FROM pg_proc
		WHERE pronamespace = 'kafka_relay_NAME'::regnamespace AND proname = ANY ('{
			add_digest, announce, announce_drops, beat, begin_read, check_read, compose_blocks, compose_grant,
			compose_read, date_description, describe_columns, describe_expressions, describe_for_stream,
			describe_generated, describe_index, describe_layout, describe_named, describe_partitioning,
			describe_row_type, describe_table, describe_type, find_changed_collation, find_lost_right,
			find_missing_right, find_old_writer, find_publisher, find_range_key, find_read_obstacle, find_spare_index,
			group_by_traits, lend_reader, list_altered_columns, list_collations, list_inputs, list_key_columns,
			list_models, list_objects, list_owners_functions, list_partitions, list_read_columns, list_recent,
			list_shapes, may_owner_read, may_replicate, name_history, name_locale, name_server, plan_read,
			prepare_message, propose_bypass, propose_membership, propose_publishing, propose_temporary, read_commands,
			read_partitioned_traits, refer_to_type, refuse_index, send_description, stamp_table}'::name[]));
END $$;

-- These have other arguments now.
DROP FUNCTION IF EXISTS kafka_relay_NAME.find_asked_identity(oid), kafka_relay_NAME.follow_command(),
	kafka_relay_NAME.list_loosened(boolean), kafka_relay_NAME.mark_move(oid), kafka_relay_NAME.release_indexes();
