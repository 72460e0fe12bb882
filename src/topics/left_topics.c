/*
 * left_topics.c
 *	  Warns of the topic that a renamed table leaves behind.
 *
 *	ALTER TABLE cards RENAME TO vouchers;		-- or SET SCHEMA, or ALTER SCHEMA ... RENAME
 *
 * A repair fills the topic of vouchers, but the consumers of cards get no further change.  So the warning table_gone
 * names the old topic, and no comparison of the new one settles it.  It ends when a table gets the old topic again, as
 * in a swap, or when the user dismisses it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/builtins.h"
#include "utils/uuid.h"

#include "kafka/wire/kafka_topic_ids.h"
#include "own_catalog/oids.h"
#include "registry/table_changes.h"
#include "tables/sending.h"
#include "tables/table_topic.h"
#include "topics/left_topics.h"
#include "topics/topic_history.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

TkWarning
tk_describe_left_topic(const TkDefinition *d, Oid relid, const char *topic)
{
	TkWarning	warning = {
		.kind = TK_WARNING_TABLE_GONE,.table = relid,.topic = topic,.traits = TK_TRAIT_LEFT_TOPIC,.has_whole_hint = true
	};

	warning.hint = psprintf("Let its consumers read the table's new topic, which kafka.pipeline_tables names. Then %s.",
							tk_propose_dismissal(d, warning.kind, relid));
	return warning;
}

/*
 * The worker withdraws the warning if the topic has never got a record (worker/used_topics.c).  It can't tell that
 * after ALTER SCHEMA ... RENAME, which doesn't wait for the table's writers.
 */
void
tk_warn_of_left_topic(const TkDefinition *d, Oid relid, const char *schema, const char *name, bool had_rows)
{
	const char *topic = pstrdup(tk_names_of_former_table(d, schema, name, NULL)->topic);
	bool		is_written = tk_find_written_topic(d, topic) != NULL;
	TkWarning	warning;

	if (!(had_rows || is_written) || topic[0] == '\0' || strcmp(topic, tk_names_of_table(d, relid, NULL)->topic) == 0)
		return;
	warning = tk_describe_left_topic(d, relid, topic);
	if (!is_written && tk_is_locked_here(relid, AccessExclusiveLock))
	{
		ForceSyncCommit();
		warning.members = TK_PRESUMED_USE;
		tk_note_table_change();
	}
	warning.reason = psprintf("table %s has become %s, but its old topic \"%s\" keeps its records and gets no more changes",
							  quote_qualified_identifier(schema, name), tk_qualified_name(relid), topic);
	tk_warn(d, &warning);
}

/* The worker stores an id of zeros for a topic that it finds deleted. */
static bool
may_have_records(const TkDefinition *d, const char *topic)
{
	const TkRow *row = tk_find_written_topic(d, topic);

	return row != NULL && (tk_is_null(row, "id") || tk_is_topic_id(DatumGetUUIDP(tk_get_value(row, "id"))->data));
}

List *
tk_list_left_topics(const TkDefinition *d, Oid relid)
{
	TkCell		of_table = TK_CELL(OidIsValid(relid) ? "table" : NULL, ObjectIdGetDatum(relid));
	List	   *topics = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_rows("written_tag", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), of_table)))
	{
		Oid			table = DatumGetObjectId(tk_get_value(lfirst(lc), "table"));
		char	   *topic = tk_get_text(lfirst(lc), "topic");

		if (tk_publishes_table(d, table) &&
			strcmp(topic, tk_topic_of_table(d, table, tk_load_table_entry(d, table))) != 0 && may_have_records(d, topic))
			topics = list_append_unique(topics, makeString(topic));
	}
	return topics;
}
