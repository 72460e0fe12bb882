-- survey.sql
--	  What the supervisor calls to find and describe the migrations that no event trigger has reported.

-- Returns the tables and types that have catalog rows of this transaction or of a later one.  A dropped index leaves no
-- row, so the tables whose UPDATEs may fail for lack of an index count too.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_recent(since xid) RETURNS SETOF oid LANGUAGE sql STABLE AS $$
	WITH relations (id) AS (
		SELECT id FROM (
			SELECT oid, xmin FROM pg_class
			UNION ALL SELECT attrelid, xmin FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0
			UNION ALL SELECT indrelid, xmin FROM pg_index
			UNION ALL SELECT unnest(ARRAY[inhrelid, inhparent]), xmin FROM pg_inherits
			UNION ALL SELECT c.oid, n.xmin FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid) r (id, writer)
		WHERE age(writer) BETWEEN 0 AND age(since)
		UNION
		SELECT c.oid
		FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid JOIN pg_class c ON c.oid = r.prrelid
		WHERE p.pubname ~ '^kafka_relay_NAME_all[0-7]$' AND c.relreplident <> 'f' AND NOT EXISTS (SELECT FROM pg_index
			WHERE indrelid = c.oid AND CASE c.relreplident WHEN 'd' THEN indisprimary ELSE indisreplident END))
	TABLE relations
	UNION SELECT oid FROM pg_type WHERE typrelid IN (TABLE relations) OR age(xmin) BETWEEN 0 AND age(since)
	UNION SELECT enumtypid FROM pg_enum WHERE age(xmin) BETWEEN 0 AND age(since)
$$;

-- Lists the wanted tables, parents first, and the types.  With "since" it lists only those of list_recent().
-- misplaced: the table isn't in the right publication.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_objects(since xid DEFAULT NULL, OUT kind text, OUT id oid,
	OUT digest text, OUT misplaced boolean)
RETURNS SETOF record LANGUAGE sql STABLE AS $$
	WITH chosen (id) AS MATERIALIZED (
		SELECT * FROM kafka_relay_NAME.list_recent(since) WHERE since IS NOT NULL
		UNION ALL
		SELECT oid FROM pg_class WHERE since IS NULL
		UNION ALL
		SELECT oid FROM pg_type WHERE since IS NULL
	), types AS MATERIALIZED (
		SELECT oid FROM pg_type WHERE oid IN (TABLE chosen) AND oid >= 16384 AND typtype IN ('e', 'd', 'r', 'c')
	), tables AS MATERIALIZED (
		SELECT oid FROM pg_class WHERE oid IN (TABLE chosen) AND relkind IN ('r', 'p', 'f')
	), models AS MATERIALIZED (
		SELECT model, siblings, kafka_relay_NAME.is_misplaced(model), kafka_relay_NAME.count_ancestors(model) AS level,
			(SELECT d FROM kafka_relay_NAME.describe_table(model) d WHERE d ->> 'is' = 'table')
		FROM (
			SELECT * FROM kafka_relay_NAME.list_models(ARRAY(TABLE tables)) WHERE since IS NOT NULL
			UNION ALL
			SELECT oid, NULL FROM tables WHERE since IS NULL AND kafka_relay_NAME.is_wanted(oid)) m)
	SELECT 'type', t.oid, d ->> 'digest', false
	FROM types t, kafka_relay_NAME.refer_to_type(t.oid) r, kafka_relay_NAME.describe_type(r) d
	WHERE d -> 'oid' = r -> 'oid'
	UNION ALL
	(SELECT 'table', t.*, is_misplaced
	FROM models, LATERAL (
		SELECT model, d ->> 'digest'
		UNION ALL
		SELECT (own ->> 'oid')::oid,
			kafka_relay_NAME.add_digest((d || jsonb_strip_nulls(own)) - '{digest, stamps}'::text[]) ->> 'digest'
		FROM jsonb_array_elements(siblings) own) t
	ORDER BY level, t.model)
$$;

-- Returns messages for the table that an error of the apply worker names, and before it for its ancestors.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.describe_named(error text) RETURNS SETOF jsonb LANGUAGE sql STABLE AS $$
	WITH RECURSIVE line (id) AS (
		(SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind = 'r' AND strpos(error, n.nspname || '.' || c.relname) > 0
		ORDER BY length(n.nspname || c.relname) DESC LIMIT 1)
		UNION
		SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = line.id)
	SELECT jsonb_build_object('late', true, 'descriptions',
		ARRAY(SELECT d || '{"altered": true}' FROM kafka_relay_NAME.describe_table(line.id) d))
	FROM line
	WHERE kafka_relay_NAME.is_wanted(line.id)
	ORDER BY kafka_relay_NAME.count_ancestors(line.id)
$$;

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
