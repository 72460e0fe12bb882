/*
 * erasure.c
 *	  Tells kafka.check() which topics may keep a deleted row for more than 30 days.
 *
 * An audit log keeps such rows on purpose, so the rows are advice.  They name all topics, because a request for erasure
 * concerns each of them.  A topic whose settings Kafka doesn't tell has its own row, about the missing ACL.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/builtins.h"

#include "check/erasure.h"
#include "topics/left_topics.h"
#include "topics/topic_wish.h"

#define DEADLINE_MS (30 * INT64CONST(86400000))

typedef enum Cause
{
	LACKS_TOMBSTONES,
	KEEPS_TOO_LONG,
	CAUSES
} Cause;

static const char *const texts[CAUSES] = {
	[LACKS_TOMBSTONES] = "deleted rows stay in these compacted topics, because some get no tombstone",
	[KEEPS_TOO_LONG] = "deleted rows may stay for more than 30 days in these topics"
};

/* Returns the topics (TkPlannedTopic) in which some rows end without a tombstone. */
static List *
list_untombed_topics(const TkPlannedPipeline *pipeline)
{
	List	   *topics = NIL;
	ListCell   *lc;

	foreach(lc, pipeline->tables)
	{
		const TkPlannedTable *table = lfirst(lc);

		if (table->topic != NULL && table->topic->cleanup == TK_CLEANUP_COMPACT && !tk_ends_rows_by_tombstones(table->sent))
			topics = lappend(topics, unconstify(TkPlannedTopic *, table->topic));
	}
	return topics;
}

static void
advise_on_left_topics(const TkPlannedPipeline *pipeline)
{
	StringInfo	names = makeStringInfo();
	ListCell   *lc;

	foreach(lc, pipeline->keeps_tables ? tk_list_left_topics(pipeline->existing, InvalidOid) : NIL)
		appendStringInfo(names, "%s%s", names->len > 0 ? ", " : "", strVal(lfirst(lc)));
	if (names->len > 0)
		tk_report_row(pipeline->report, "erasure", TK_CHECK_OK,
					  psprintf("deleted rows may stay in these former topics of tables: %s", names->data),
					  "Delete these topics unless other tables use them.")->kind = "left_topics";
}

void
tk_advise_on_erasure(const TkPlannedPipeline *pipeline, const TkTopicSurvey *topics)
{
	List	   *untombed = list_untombed_topics(pipeline);
	StringInfo	names[CAUSES] = {makeStringInfo(), makeStringInfo()};
	ListCell   *lc;

	foreach(lc, pipeline->topics)
	{
		const TkTopicSurvey *topic = &topics[foreach_current_index(lc)];
		bool		has_tombstones = !list_member_ptr(untombed, lfirst(lc));
		StringInfo	its = names[has_tombstones ? KEEPS_TOO_LONG : LACKS_TOMBSTONES];

		if (topic->settings.cleanup != TK_CLEANUP_UNKNOWN && tk_erasure_deadline(&topic->settings, has_tombstones) > DEADLINE_MS)
			appendStringInfo(its, "%s%s", its->len > 0 ? ", " : "", topic->topic);
	}
	for (int cause = 0; cause < CAUSES; cause++)
	{
		if (names[cause]->len > 0)
			(void) tk_report_row(pipeline->report, "erasure", TK_CHECK_OK, psprintf("%s: %s", texts[cause], names[cause]->data),
								 psprintf("CALL kafka.rebuild(%s, '<table>') removes the deleted rows of a table with a key at once.",
										  quote_literal_cstr(pipeline->d.name != NULL ? pipeline->d.name : "<pipeline>")));
	}
	advise_on_left_topics(pipeline);
}
