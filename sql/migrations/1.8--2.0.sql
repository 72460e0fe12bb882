-- Changes of tables and rows.  Today's functions and views follow them in the same script, and then finish.sql.

DROP FUNCTION IF EXISTS kafka.relay_doubt(regclass[], text, integer, boolean), kafka.relay_format_partitioning(jsonb),
	kafka.relay_list_uncertain(text[], integer[], jsonb, jsonb, text[], text[]),
	kafka.relay_compare_options(jsonb, jsonb), kafka.relay_list_first_warnings(kafka.pipeline, text),
	kafka.relay_stores_new_table(jsonb), kafka.relay_compare_options(jsonb, jsonb, integer),
	kafka.relay_compare_ruled(kafka.pipeline, regclass, jsonb, jsonb);

-- finish.sql converts the rows whose "old_defaults" is null.
ALTER TABLE kafka.pipeline ADD old_defaults jsonb,
	ALTER has_source_defaults DROP NOT NULL, ALTER has_source_defaults DROP DEFAULT;
ALTER TABLE kafka.relay ADD old_defaults jsonb;
ALTER TABLE kafka.relay ALTER old_defaults SET DEFAULT '{}';
