-- The end of each update: changes of rows that need today's functions.  This file runs whichever version the update has
-- begun with, so each statement finds the rows that need it.

-- Version 1.4, which lacked the view kafka.relay_progress, ignored the changes of a table that awaited its rows.
SELECT kafka.relay_subscribe(t."table", true)
FROM kafka.relay r, kafka.relay_table t
WHERE 'kafka.relay_progress'::regclass <> ALL (pg_catalog.current_setting('kafka.earlier_members')::oid[])
	AND t.doubt IS NOT NULL AND t.obstacle IS NULL AND t."table" IN (SELECT oid FROM pg_catalog.pg_class)
	AND pg_catalog.to_regclass('kafka_relay_' || r.name || '.message')
		IN (SELECT srrelid FROM pg_catalog.pg_subscription_rel);

-- Pipelines and relays keep the defaults of their release.  The trigger converts each row that the UPDATE touches.
CREATE OR REPLACE TRIGGER convert_pipeline BEFORE INSERT OR UPDATE ON kafka.pipeline
	FOR EACH ROW WHEN (NEW.old_defaults IS NULL) EXECUTE FUNCTION kafka.convert_pipeline();
ALTER TABLE kafka.pipeline ENABLE ALWAYS TRIGGER convert_pipeline;
UPDATE kafka.pipeline SET old_defaults = NULL WHERE old_defaults IS NULL;
UPDATE kafka.relay r SET old_defaults = (kafka.convert_options('relay', '{}', pg_catalog.to_jsonb(r))).old_defaults
WHERE old_defaults IS NULL;
