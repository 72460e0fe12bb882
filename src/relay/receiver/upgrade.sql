-- upgrade.sql
--	  Lets a relay go on after an upgrade of its source, without sending the tables again.
--
-- release_source() "releases" the source: it ends the stream and drops the slot.  After the upgrade, resync_relay()
-- creates a new slot.  With its argument "unchanged" the user vouches that nobody has written to the tables in between.
-- ../upgrade.c calls these functions, and "An upgrade of the source" in ../README has the steps.
--
-- An upgrade may change every OID, relfilenode and attnum at the source.  So tables and columns are matched by name.

-- Returns a digest of the parts of a description that decide the form of the table's records, and which of its changes
-- are published.  It covers the columns, keys, replica identity and parents, but no OID or attnum of the source.
CREATE FUNCTION kafka.relay_digest_by_names(d jsonb) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(ROW(d -> 'primary_key', d -> 'identity', d -> 'identity_index', d -> 'inserts_only', d ? 'membership',
		kafka.relay_list_parents(d), ARRAY(
			SELECT (c ->> 'name', kafka.relay_format_type(c)) FROM jsonb_array_elements(d -> 'columns') c
			ORDER BY c ->> 'name' COLLATE "C"))::text)
$$;
COMMENT ON FUNCTION kafka.relay_digest_by_names(jsonb) IS 'internal: the digest of a table that an upgrade keeps';

-- Stores in kafka.relay.released the position at which the stream has ended, and a digest of each table.  A copy that
-- may differ from its table ("doubt") gets no digest, so the user can't vouch for it later.  The time of the last
-- heartbeat is removed, so that kafka.relays shows no growing lag.
CREATE FUNCTION kafka.relay_release(subscription oid) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE kafka.relay SET heartbeat = heartbeat - 'at', released = jsonb_build_object('is', 'released',
		'position', pg_replication_origin_progress('pg_' || subscription, true),
		'digests', (SELECT jsonb_object_agg("table"::text, kafka.relay_digest_by_names(description))
			FROM kafka.relay_table WHERE doubt IS NULL))
$$;
COMMENT ON FUNCTION kafka.relay_release(oid) IS 'internal: stores that the source is released';

-- Translates the notes (notes.sql) of a lost relay that had released its source, so that they have the OIDs and digests
-- of the present catalog.  Outdated notes and those on types are left out.
--
-- The heirs (heirs.sql) can therefore find no migration in these notes.  kafka.relay_trust_copies() covers that case,
-- because it trusts no table that has changed.  The column at the former place of a hidden one is hidden too,
-- because it may be that column under another name.  A note of version 1 has no place, so its attnum stays if the name
-- is gone.
CREATE FUNCTION kafka.relay_renumber_notes(notes jsonb) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET enable_nestloop = off SET jit = off AS $$
	WITH lost AS (
		SELECT n -> 'note' AS note, t.description AS d, coalesce(t.source_oid, 0)::bigint AS id
		FROM jsonb_array_elements(notes) n LEFT JOIN kafka.relay_table t ON t."table"::text = n #>> '{note, name}'
		WHERE NOT n ? 'until' AND n #>> '{note, is}' <> 'type'
	), ids AS (SELECT note -> 'oid' AS former, max(id) AS root FROM lost GROUP BY 1)
	SELECT jsonb_agg(jsonb_build_object('note', CASE note ->> 'is'
		WHEN 'copy' THEN note || jsonb_strip_nulls(jsonb_build_object('oid', id, 'root', root,
			'last_column', d -> 'last_column', 'shape', kafka.relay_digest_shape(d, d -> 'last_column'),
			'membership', d -> 'membership', 'hidden', hidden))
		WHEN 'table' THEN note || jsonb_strip_nulls(jsonb_build_object('oid', id, 'hidden', hidden))
		ELSE note END))
	FROM lost LEFT JOIN ids ON former = note -> 'root', LATERAL (
		SELECT jsonb_agg(CASE
			WHEN h ? 'place' THEN h || jsonb_build_object('number',
				d -> 'columns' -> (least((h -> 'place')::integer, jsonb_array_length(d -> 'columns')) - 1) -> 'number')
			WHEN h ->> 'name' = ANY (kafka.relay_list_columns(d)) THEN h - 'number' ELSE h END)
		FROM jsonb_array_elements(note -> 'hidden') h) renumbered (hidden)
$$;
COMMENT ON FUNCTION kafka.relay_renumber_notes(jsonb) IS 'internal: the notes of a released relay, with today''s OIDs';

-- Pairs each column of a copy that may have been renamed with the new names that it may have.  "received" is the first
-- description from another cluster or database, so the numbers of columns tell nothing.  But their order does: a
-- renamed column stays in its "gap" between the "steady" columns, which have kept their names.
--
-- For example, (id, email, city) has become (id, contact, city): contact is email.  If (id, name, email) has become
-- (id, contact), contact may be either column.  In the last gap a new name may also be that of an added column.  A
-- column that has moved back isn't steady, because it was added under the name of a renamed one.
--
-- A column may also have taken the name of another one.  If (id, note, email) has become (id, note), email was dropped,
-- or it is named note.  So if columns were dropped or have changed their order, one that is gone or out of order may be
-- any column of its type that is at its place, or as many places before it as there are such columns.
CREATE FUNCTION kafka.relay_list_renames(copy regclass, received jsonb, OUT old_name text, OUT new_name text)
RETURNS SETOF record LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH columns AS (
		SELECT name, o.place AS old_place, n.place AS new_place, (n.place <= o.place) IS TRUE AS is_steady,
			o.type AS old_type, n.type AS new_type, n.number
		FROM (SELECT attname::text COLLATE "default", row_number() OVER (ORDER BY attnum), atttypid FROM pg_attribute
				WHERE attrelid = copy AND attnum > 0 AND NOT attisdropped) o (name, place, type)
			FULL JOIN (SELECT c ->> 'name', place, to_regtype(kafka.relay_format_type(c))::oid, (c -> 'number')::integer
				FROM jsonb_array_elements(received -> 'columns') WITH ORDINALITY e (c, place))
				n (name, place, type, number) USING (name)
	), displaced AS (
		SELECT * FROM columns c WHERE old_place IS NOT NULL AND (new_place IS NULL OR EXISTS (
			SELECT FROM columns other WHERE (other.old_place < c.old_place) <> (other.new_place < c.new_place)))
	), gaps AS (
		SELECT name, is_steady, is_old, place,
			count(*) FILTER (WHERE is_steady) OVER (PARTITION BY is_old ORDER BY place) AS gap
		FROM columns, LATERAL (VALUES (true, old_place), (false, new_place)) p (is_old, place) WHERE place IS NOT NULL
	), ranked AS (
		SELECT name, is_old, gap, row_number() OVER (PARTITION BY is_old, gap ORDER BY place) AS from_start,
			row_number() OVER (PARTITION BY is_old, gap ORDER BY place DESC) AS from_end
		FROM gaps WHERE NOT is_steady)
	SELECT o.name, n.name FROM ranked o JOIN ranked n USING (gap)
	WHERE o.is_old AND NOT n.is_old AND o.name <> n.name AND o.from_start >= n.from_start
		AND (o.from_end >= n.from_end OR gap = (SELECT max(gap) FROM gaps))
	UNION
	SELECT o.name, n.name FROM displaced o JOIN columns n ON n.new_type = o.old_type AND n.name <> o.name
	WHERE o.old_place - n.new_place BETWEEN 0 AND (SELECT count(*) FROM displaced)
		AND (SELECT count(new_place) < count(old_place) OR bool_or(new_place <> old_place OR new_place <> number)
			FROM columns)
$$;
COMMENT ON FUNCTION kafka.relay_list_renames(regclass, jsonb) IS 'internal: the columns that may have been renamed';

-- Returns the masks that the new names of kafka.relay_list_renames() need, for kafka.relay_hide_renamed().  Call this
-- before the copy is altered.  Its partitions and children count too, because they lose their columns with it.
CREATE FUNCTION kafka.relay_list_renamed_masks(copy regclass, received jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM kafka.relay_list_renames(copy, received)) THEN
		RETURN NULL;
	END IF;
	RETURN (
		WITH RECURSIVE tree (id) AS (
			SELECT copy::oid
			UNION
			SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT jsonb_agg(jsonb_build_object('pipeline', pipeline, 'table', id, 'column', new_name,
			'mask', coalesce(mask, '"omit"')))
		FROM kafka.published_masks() JOIN tree ON id = "table"
			JOIN kafka.relay_list_renames(copy, received) ON old_name = "column"::text COLLATE "default"
		WHERE sent_as <> 'clear' AND decided_by NOT IN ('outbox', 'missing_type'));
END $$;
COMMENT ON FUNCTION kafka.relay_list_renamed_masks(regclass, jsonb) IS 'internal: the masks of renamed columns';

-- Gives each column the strictest of its masks in "needed", unless the pipeline hides as much already.  These are kept
-- masks, with the warning "kept_hidden", because the column may also be a new one.
CREATE FUNCTION kafka.relay_hide_renamed(needed jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
	t record;
BEGIN
	FOR t IN
		SELECT pipeline, "table", jsonb_object_agg("column", n.mask ORDER BY kafka.rank_mask(n.mask) DESC) AS masks
		FROM jsonb_to_recordset(needed) n (pipeline name, "table" regclass, "column" name, mask jsonb)
			JOIN kafka.published_masks() m USING (pipeline, "table", "column")
		WHERE m.sent_as <> 'omit' AND kafka.rank_mask(n.mask) < kafka.rank_mask(m.mask)
		GROUP BY 1, 2
	LOOP
		-- The masks are kept ones first, so that set_table() takes none for a late one.  It replaces weaker masks.
		PERFORM kafka.relay_keep_masks(pipeline_id, t."table", t.masks) FROM kafka.pipeline WHERE name = t.pipeline;
		PERFORM kafka.set_table(t.pipeline, t."table", jsonb_build_object('mask', t.masks));
	END LOOP;
EXCEPTION WHEN invalid_parameter_value OR feature_not_supported OR object_not_in_prerequisite_state THEN
	RAISE 'a hidden column of table % may have been renamed, and its new name cannot get the mask', t."table"
		USING ERRCODE = SQLSTATE, DETAIL = SQLERRM,
		HINT = 'Give the columns their former names at the source, and repeat the call. Rename them afterwards.';
END $$;
COMMENT ON FUNCTION kafka.relay_hide_renamed(jsonb) IS 'internal: keeps renamed columns hidden after an upgrade';

-- Acts on the user's word that the source is unchanged.  The new slot has put all copies in doubt, as if changes had
-- been lost.  For each table that has its former digest, this function leaves only a comparison, which sends nothing if
-- it finds no difference.  A stored copy that gets only inserts isn't compared at all, because it may differ from its
-- table at any time.
--
-- The flag "lost" keeps auto_repair from deleting the keys of rows that a restore has left out.  It is not set for an
-- outbox, which would get a warning from it whatever the comparison finds.
CREATE FUNCTION kafka.relay_trust_copies(digests jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	UPDATE kafka.relay_table
	SET doubt = CASE WHEN is_supplied OR NOT inserts_only THEN 'its source was released for an upgrade' END,
		doubt_kind = CASE WHEN is_supplied THEN 'new_file' ELSE 'verification' END::kafka.relay_doubt_kind,
		difference = kafka.relay_difference(CASE WHEN is_supplied THEN 'keys' ELSE 'same' END),
		description = description || jsonb_build_object('vouched', doubts),
		lost = NOT inserts_only AND "table" NOT IN (
			SELECT copy FROM kafka.pipeline p, kafka.relay_list_roots(p.pipeline_id) r, kafka.pipeline_table o
			WHERE (o.pipeline_id, o."table") = (p.pipeline_id, r.root) AND o.options ->> 'route' = 'outbox')
	WHERE doubt IS NOT NULL AND filled AND obstacle IS NULL AND (is_supplied OR difference = 0)
		AND digests ->> "table"::text = kafka.relay_digest_by_names(description)
$$;
COMMENT ON FUNCTION kafka.relay_trust_copies(jsonb) IS 'internal: turns the doubts of a new slot into comparisons';

-- Ends the release, in the transaction that lets the stream begin at the new slot.  If an adoption is under way, the
-- lost relay's notes get the OIDs of the upgraded source.
--
-- The progress records that heirs will read have positions from before the upgrade, which can't be compared with the
-- new slot's.  So with "is_unchanged" the adoption's limits (adoption.sql) are replaced.  No position counts as too
-- early for the slot, and one after the release shows that the source is a clone.
CREATE FUNCTION kafka.relay_end_release(is_unchanged boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r kafka.relay := (SELECT relay FROM kafka.relay);
BEGIN
	WITH former AS (DELETE FROM kafka.relay_lost_note RETURNING note)
	INSERT INTO kafka.relay_lost_note SELECT n -> 'note', true
	FROM jsonb_array_elements(kafka.relay_renumber_notes((SELECT jsonb_agg(former) FROM former))) n;
	IF is_unchanged THEN
		PERFORM kafka.relay_trust_copies(r.released -> 'digests');
		r.adoption := r.adoption || jsonb_build_object('confirmed', '0/0', 'trusted', r.released -> 'position');
	END IF;
	UPDATE kafka.relay SET released = NULL, adoption = r.adoption;
END $$;
COMMENT ON FUNCTION kafka.relay_end_release(boolean) IS 'internal: lets a released relay go on';
