-- The functions in C that src/relay/receiver and the container's program call

CREATE FUNCTION kafka.relay_empty(copy regclass) RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_empty' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_empty(regclass) IS 'internal: removes the rows of a copy, unseen by pipelines';

CREATE FUNCTION kafka.relay_subscribe(copy regclass, applies boolean) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_subscribe' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_subscribe(regclass, boolean) IS
'internal: lets the subscription apply or ignore changes';

CREATE FUNCTION kafka.relay_review(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_review' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_review(regclass) IS 'internal: brings the warnings about a copy up to date';

CREATE FUNCTION kafka.relay_note() RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_note' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_note() IS 'internal: tells the supervisor of a message';

CREATE FUNCTION kafka.relay_streamed_xid() RETURNS bigint AS 'MODULE_PATHNAME', 'tk_relay_streamed_xid' LANGUAGE C;
COMMENT ON FUNCTION kafka.relay_streamed_xid() IS 'internal: the source''s transaction that the apply worker has begun';

CREATE FUNCTION kafka.relay_streamed_position() RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'tk_relay_streamed_position' LANGUAGE C;
COMMENT ON FUNCTION kafka.relay_streamed_position() IS 'internal: where that transaction commits at the source';

CREATE FUNCTION kafka.relay_allow_new_labels() RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_allow_new_labels' LANGUAGE C;
COMMENT ON FUNCTION kafka.relay_allow_new_labels() IS 'internal: lets a transaction use the labels that it has added';

CREATE FUNCTION kafka.relay_list_hidden(copy regclass) RETURNS text[]
AS 'MODULE_PATHNAME', 'tk_relay_list_hidden' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_list_hidden(regclass) IS 'internal: the columns of a copy that a pipeline hides';

CREATE FUNCTION kafka.relay_warn_unpublished(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_warn_unpublished' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_warn_unpublished(regclass) IS 'internal: warns of changes that the stream may lack';

CREATE FUNCTION kafka.relay_keep_keys(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_keep_keys' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_keep_keys(regclass) IS 'internal: says that the source may keep the table of a copy';

CREATE FUNCTION kafka.relay_list_needed_columns(copy regclass, by_filters boolean) RETURNS text[]
AS 'MODULE_PATHNAME', 'tk_relay_list_needed_columns' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_list_needed_columns(regclass, boolean) IS
'internal: the columns of a copy that pipelines cannot omit';

CREATE FUNCTION kafka.relay_find_key_index(copy regclass, key smallint[]) RETURNS oid
AS 'MODULE_PATHNAME', 'tk_relay_find_key_index' LANGUAGE C STABLE STRICT;
COMMENT ON FUNCTION kafka.relay_find_key_index(regclass, smallint[]) IS 'internal: the index of the ranges of a copy';

CREATE FUNCTION kafka.relay_inspect_source(slot text, publication text) RETURNS jsonb
AS 'MODULE_PATHNAME', 'tk_relay_inspect_source' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_inspect_source(text, text) IS
'internal: the name and position of a relay''s source, and what a connector has there';

CREATE FUNCTION kafka.relay_request_first_rows(copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_request_first_rows' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_request_first_rows(regclass) IS 'internal: asks for the snapshots of an empty copy';

CREATE FUNCTION kafka.relay_propose_storing(copy regclass) RETURNS text
AS 'MODULE_PATHNAME', 'tk_relay_propose_storing' LANGUAGE C STABLE STRICT;
COMMENT ON FUNCTION kafka.relay_propose_storing(regclass) IS 'internal: the hint that has a table stored';

CREATE FUNCTION kafka.relay_get_code_query() RETURNS text
AS 'MODULE_PATHNAME', 'tk_relay_get_code_query' LANGUAGE C STABLE;
COMMENT ON FUNCTION kafka.relay_get_code_query() IS 'internal: the query that finds code of a table''s owner';

CREATE FUNCTION kafka.relay_warn(pipeline_id integer, copy regclass, kind text, why text, members regclass[])
RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_warn' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_warn(integer, regclass, text, text, regclass[]) IS 'internal: warns of a copy';

CREATE FUNCTION kafka.relay_keep_masks(pipeline_id integer, root regclass, masks jsonb) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_keep_masks' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_keep_masks(integer, regclass, jsonb) IS 'internal: marks masks as kept ones';

CREATE FUNCTION kafka.relay_follow_excluded(old_schema name, old_name name, schema name, name name) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_follow_excluded' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_follow_excluded(name, name, name, name) IS
'internal: notes that an excluded table of the source has got another name';

CREATE FUNCTION kafka.relay_inherit_names(pipeline name) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_inherit_names' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_inherit_names(name) IS 'internal: restores the hidden names of a lost relay';

CREATE FUNCTION kafka.relay_add_detached(pipeline_id integer, copy regclass) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_add_detached' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_add_detached(integer, regclass) IS 'internal: lets a detached partition join';

CREATE FUNCTION kafka.relay_set_snapshot(pipeline_id integer, leaf regclass, is_owed boolean) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_set_snapshot' LANGUAGE C STRICT;
COMMENT ON FUNCTION kafka.relay_set_snapshot(integer, regclass, boolean) IS 'internal: begins or omits a snapshot';

CREATE FUNCTION kafka.relay_set_mode(copies oid[], is_stored boolean DEFAULT NULL, mode text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'tk_relay_set_mode' LANGUAGE C;
COMMENT ON FUNCTION kafka.relay_set_mode(oid[], boolean, text) IS
'internal: sets whether copies are to be stored, and their mode';

-- The image asks this before it creates a relay, because an adoption brings the lost pipeline's names in Kafka.
CREATE FUNCTION kafka.relay_finds_lost(relay name, source text, login text DEFAULT 'password') RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_relay_finds_lost' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_finds_lost(name, text, text) IS 'internal: whether a source has a relay to adopt';

CREATE FUNCTION kafka.relay_list_source(relay name, source text, login text, with_notes boolean) RETURNS jsonb
AS 'MODULE_PATHNAME', 'tk_relay_list_source' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_list_source(name, text, text, boolean) IS 'internal: the tables and notes at a source';

CREATE FUNCTION kafka.relay_list_lost_in_kafka(relay name, source text, login text, with_notes boolean) RETURNS jsonb
AS 'MODULE_PATHNAME', 'tk_relay_list_lost_in_kafka' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_list_lost_in_kafka(name, text, text, boolean) IS
'internal: the slot and the notes of a relay with the option publication';

CREATE FUNCTION kafka.relay_check_change(relay name, options jsonb, source text, include text, exclude text)
RETURNS void AS 'MODULE_PATHNAME', 'tk_relay_check_change' LANGUAGE C STRICT SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION kafka.relay_check_change(name, jsonb, text, text, text) IS 'internal: the checks of alter_relay';

CREATE FUNCTION kafka.relay_digest_address(source text) RETURNS text
AS 'MODULE_PATHNAME', 'tk_relay_digest_address' LANGUAGE C STRICT STABLE;
COMMENT ON FUNCTION kafka.relay_digest_address(text) IS 'internal: a digest of the host, port and database of a source';
