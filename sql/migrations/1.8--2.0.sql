-- Changes of tables and rows.  Today's functions and views follow them in the same script, and then finish.sql.

-- pg_upgrade may follow a start in which the update has failed, and in which no scout has reset this column.
UPDATE kafka.pipeline_state SET drained_in = NULL WHERE drained_in IS NOT NULL;

-- finish.sql converts the rows whose "old_defaults" is null.
ALTER TABLE kafka.pipeline ADD old_defaults jsonb,
	ALTER has_source_defaults DROP NOT NULL, ALTER has_source_defaults DROP DEFAULT;
ALTER TABLE kafka.relay ADD old_defaults jsonb;
ALTER TABLE kafka.relay ALTER old_defaults SET DEFAULT '{}';
