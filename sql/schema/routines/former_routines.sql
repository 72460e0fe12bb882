-- The functions and procedures that earlier releases had.  An update drops them (sql/migrations/finish.sql), and the
-- grants in older dumps name them (src/api/former_routines.c).  If one has a successor, that has the same name, and
-- gets its grants.  A function that has got other columns was renamed to former_… by its migration.
CREATE FUNCTION kafka.former_routines(OUT name name, OUT arguments text, OUT has_successor boolean)
RETURNS SETOF record LANGUAGE sql STABLE
BEGIN ATOMIC
	VALUES
		('alter_relay'::name, 'name, text, text, text', true),
		('alter_relay', 'name, jsonb, text, text, text', true),
		('create_relay', 'name, text, text, text', true),
		('create_relay', 'name, text, jsonb, text, text', true),
		('drop_pipeline', 'name', true),
		('drop_pipeline_if_exists', 'name', true),
		('former_live', '', true),
		('former_live_on_server', '', true),
		('former_live_relay', '', true),
		('from_debezium', 'text, name', true),
		('resync_relay', 'name', true),
		('review_patterns', 'text, text[], text[]', false),
		('relay_check_heir', 'kafka.pipeline, pg_lsn', false),
		('relay_compare_options', 'jsonb, jsonb', false),
		('relay_compare_options', 'jsonb, jsonb, integer', false),
		('relay_compare_ruled', 'kafka.pipeline, regclass, jsonb, jsonb', false),
		('relay_doubt', 'regclass[], text, integer, boolean', false),
		('relay_fits_backlog', 'jsonb', false),
		('relay_forget_missing', 'jsonb', false),
		('relay_format_partitioning', 'jsonb', false),
		('relay_list_candidates', 'jsonb, jsonb, integer', false),
		('relay_list_first_warnings', 'kafka.pipeline, text', false),
		('relay_list_joining_outboxes', 'kafka.pipeline', false),
		('relay_list_uncertain', 'jsonb, integer[], jsonb, jsonb, text[], boolean', false),
		('relay_list_uncertain', 'text[], integer[], jsonb, jsonb, text[], text[]', false),
		('relay_note', 'bigint', false),
		('relay_rank_mask', 'jsonb', false),
		('relay_request_bounds', 'jsonb, text[]', false),
		('relay_stores_new_table', 'jsonb', false);
END;
COMMENT ON FUNCTION kafka.former_routines() IS 'internal: the functions and procedures that earlier releases had';
