-- Changes of tables and rows.  Today's functions and views follow them in the same script, and then finish.sql.

ALTER TABLE kafka.written_topic ADD COLUMN segment_ms bigint;
