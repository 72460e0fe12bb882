-- message_shapes.sql
--	  Returns for each OID in $1 the columns that a Relation message of that table would have at present.
--
-- $2 is the option "publication", or null.
-- A new relay compares the older messages in an adopted slot with these (../receiver/adoption.sql).
--
--   optional   older rows have null in this column, so an older message may lack it
--   replaced   since the slot's catalog_xmin a column may have been dropped and a later one added.  So a message with
--              the same names and types may stand for other columns
SELECT jsonb_object_agg(id, (
	SELECT jsonb_build_object(
		'columns', coalesce(jsonb_agg(jsonb_build_object('name', attname, 'type', atttypid::bigint,
			'optional', NOT attnotnull AND NOT atthasmissing AND NOT atthasdef) ORDER BY attnum)
			FILTER (WHERE NOT attisdropped AND attgenerated::text IN ('', streamed)), '[]'),
		'replaced', min(attnum) FILTER (WHERE attisdropped AND is_recent)
			< max(attnum) FILTER (WHERE NOT attisdropped AND is_recent))
	FROM pg_attribute a, LATERAL (SELECT age(a.xmin) BETWEEN 0 AND age(s.catalog_xmin)) r (is_recent)
	WHERE attrelid = id AND attnum > 0))
FROM unnest($1::oid[]) id, pg_replication_slots s,
	(SELECT (SELECT max(to_jsonb(p) ->> 'pubgencols') FROM pg_publication p
		WHERE coalesce($2::jsonb, '"kafka_relay_NAME_all0"') ? pubname)) g (streamed)
WHERE slot_name = 'kafka_relay_NAME'
