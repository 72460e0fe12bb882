-- The tables of pipelines, their columns and their masks

CREATE FUNCTION kafka.add_table(pipeline name, "table" regclass, options jsonb DEFAULT '{}') RETURNS void
AS 'MODULE_PATHNAME', 'tk_add_table' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.add_table(name, regclass, jsonb) IS
'adds a table to a pipeline: all transactions that commit after the caller''s are sent with it';

CREATE FUNCTION kafka.set_table(pipeline name, "table" regclass, options jsonb) RETURNS void
AS 'MODULE_PATHNAME', 'tk_set_table' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.set_table(name, regclass, jsonb) IS
'changes options of a table in a pipeline, in force at commit; null resets one';

CREATE FUNCTION kafka.remove_table(pipeline name, "table" regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_remove_table' LANGUAGE C PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.remove_table(name, regclass) IS
'removes a table from a pipeline: what has committed before the caller''s transaction is still sent';

CREATE FUNCTION kafka.unmask(pipeline name, "table" regclass, columns text[]) RETURNS void
AS 'MODULE_PATHNAME', 'tk_unmask' LANGUAGE C;
COMMENT ON FUNCTION kafka.unmask(name, regclass, text[]) IS 'reveals columns that a mask or their names hide';

CREATE FUNCTION kafka.rank_mask(mask jsonb) RETURNS bigint
AS 'MODULE_PATHNAME', 'tk_rank_mask' LANGUAGE C IMMUTABLE PARALLEL SAFE;
COMMENT ON FUNCTION kafka.rank_mask(jsonb) IS 'internal: a number that is higher the more a mask reveals';

CREATE FUNCTION kafka.looks_secret("table" name, "column" name, category "char") RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_guess_secret' LANGUAGE C STRICT IMMUTABLE PARALLEL SAFE;
COMMENT ON FUNCTION kafka.looks_secret(name, name, "char") IS 'internal: the guess of the option omit_secrets';

CREATE FUNCTION kafka.list_kept_masks(pipeline name, "table" regclass) RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(jsonb_object_agg("column", mask), '{}')
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
		JOIN kafka.hidden_name h ON (h.pipeline, "column", h."table") = ($1, attname, nspname || '.' || relname)
	WHERE c.oid = $2 AND kind = 'k'
$$;
COMMENT ON FUNCTION kafka.list_kept_masks(name, regclass) IS 'internal: the masks that a table keeps, by column';

CREATE FUNCTION kafka.published(OUT pipeline_id integer, OUT "table" regclass, OUT topic text, OUT key text[],
	OUT columns text[], OUT filter pg_node_tree, OUT operations text[])
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_published' LANGUAGE C STRICT STABLE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.published() IS
'what this database''s pipelines publish now; see the view kafka.pipeline_tables';

CREATE FUNCTION kafka.find_root(pipeline_id integer, child regclass) RETURNS regclass
AS 'MODULE_PATHNAME', 'tk_find_root' LANGUAGE C STRICT STABLE PARALLEL UNSAFE;
COMMENT ON FUNCTION kafka.find_root(integer, regclass) IS 'internal: the ancestor as which a pipeline sends a child';

CREATE VIEW kafka.pipeline_tables WITH (security_barrier) AS
SELECT p.name AS pipeline, t."table", t.topic, t.key, t.columns, pg_catalog.pg_get_expr(t.filter, t."table") AS filter,
	t.operations,
	(SELECT pg_catalog.jsonb_object_agg(m.key, m.value)
	 FROM (SELECT t."table" UNION SELECT a.relid FROM pg_catalog.pg_partition_ancestors(t."table") a) f("table")
		LEFT JOIN kafka.pipeline_table o ON o.pipeline_id = p.pipeline_id AND o."table" = f."table"
		CROSS JOIN pg_catalog.jsonb_each(coalesce(o.options -> 'mask', '{}') || CASE
			WHEN p.name IN (SELECT pipeline FROM kafka.hidden_name WHERE kind = 'k')
			THEN kafka.list_kept_masks(p.name, f."table") ELSE '{}' END) m) AS mask
FROM kafka.pipeline p
	JOIN kafka.published() t USING (pipeline_id)
WHERE pg_catalog.pg_has_role(p.owner, 'USAGE') OR pg_catalog.pg_has_role('pg_monitor', 'USAGE');
COMMENT ON VIEW kafka.pipeline_tables IS
'what each pipeline sends of which table, as its publications say now; the rows of a partition are its published root''s';
COMMENT ON COLUMN kafka.pipeline_tables.topic IS 'null: each row of an outbox names its topic, or the table has no legal one';
COMMENT ON COLUMN kafka.pipeline_tables.key IS 'the columns of the records'' key; null: none';
COMMENT ON COLUMN kafka.pipeline_tables.columns IS 'the columns that are sent, unless mask omits them';
COMMENT ON COLUMN kafka.pipeline_tables.filter IS 'which rows are sent; null: all';
COMMENT ON COLUMN kafka.pipeline_tables.operations IS 'which changes are sent';
COMMENT ON COLUMN kafka.pipeline_tables.mask IS 'the columns that are not sent in clear; null: none';

CREATE FUNCTION kafka.published_masks(OUT pipeline name, OUT "table" regclass, OUT "column" name, OUT sent_as text,
	OUT mask jsonb, OUT decided_by text, OUT rule integer, OUT pattern text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'tk_published_masks' LANGUAGE C;
COMMENT ON FUNCTION kafka.published_masks() IS 'internal: the rows of the view kafka.pipeline_columns';

CREATE VIEW kafka.pipeline_columns WITH (security_barrier) AS SELECT * FROM kafka.published_masks();
COMMENT ON VIEW kafka.pipeline_columns IS 'how each pipeline sends each column of its tables, and why';
COMMENT ON COLUMN kafka.pipeline_columns.sent_as IS 'clear, hash, truncate, replace or omit';
COMMENT ON COLUMN kafka.pipeline_columns.decided_by IS
'the option that decides, or default, publication or missing_type';
COMMENT ON COLUMN kafka.pipeline_columns.rule IS 'the number of the rule in the option column_rules, from 1';

-- The guards of the container (docker/kafka_relay) decide by the results of these functions.
CREATE FUNCTION kafka.published_keys(pipeline name, OUT "table" regclass, OUT key bigint, OUT partition_by bigint,
	OUT value bigint)
RETURNS SETOF record AS 'MODULE_PATHNAME', 'tk_published_keys' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.published_keys(name) IS 'internal: digests of the keys, partitions and values of each table';
