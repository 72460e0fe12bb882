/*
 * undone_options.c
 *	  Judges the changes of a table's options in one transaction by their net effect.
 *
 * The worker loads the options that a transaction commits, and never those in between.  Only the rows that this
 * transaction writes meanwhile can be published by them, as by a filter that it sets and lifts again.
 */
#include "postgres.h"

#include "utils/datum.h"
#include "utils/memutils.h"

#include "sql/ddl/revisions.h"
#include "sql/ddl/undone_options.h"

/* A description that outlasts its call.  Its member "table" is made anew from the options. */
typedef struct KeptDescription
{
	TkDescription description;
	Jsonb	   *pipeline_options;
	Jsonb	   *table_options;
} KeptDescription;

typedef struct OptionHistory
{
	const KeptDescription *first;	/* before the first change */
	uint64		last;			/* the digest of the description after the last one */
} OptionHistory;

static char *
copy_text(const char *text)
{
	return text != NULL ? pstrdup(text) : NULL;
}

static Jsonb *
copy_options(Jsonb *options)
{
	return DatumGetJsonbP(datumCopy(JsonbPGetDatum(options), false, -1));
}

static const KeptDescription *
keep_description(const TkDescription *description)
{
	MemoryContext caller = MemoryContextSwitchTo(CurTransactionContext);
	KeptDescription *kept = palloc(sizeof(KeptDescription));

	kept->description = *description;
	kept->description.table = NULL;
	kept->description.topic = copy_text(description->topic);
	kept->description.secret = copy_text(description->secret);
	kept->description.filter = copy_text(description->filter);
	kept->description.sent = bms_copy(description->sent);
	kept->pipeline_options = copy_options(description->table->d->raw_options);
	kept->table_options = copy_options(description->table->entry->options);
	MemoryContextSwitchTo(caller);
	return kept;
}

static const TkDescription *
revive_description(const KeptDescription *kept, const TkDefinition *d)
{
	TkDescription *description = palloc(sizeof(TkDescription));
	Oid			relid = kept->description.relid;

	*description = kept->description;
	description->table = tk_make_sent_table(tk_with_options(d, kept->pipeline_options), NULL, relid,
											tk_make_table_entry(relid, kept->table_options, d->name));
	return description;
}

/*
 * Returns the description from before the earlier changes, or NULL if their warnings must stay.  They must after DDL,
 * and if the table gets another topic, to which its unsent changes go as they were published.
 */
static const TkDescription *
find_first(const TkRevision *previous, const TkDescription *before, const TkDescription *after)
{
	const OptionHistory *history = (const OptionHistory *) previous->history;
	const TkDescription *first;

	if (history->last != before->records || strcmp(history->first->description.topic, after->topic) != 0)
		return NULL;
	first = revive_description(history->first, after->table->d);

	/* A table that has lost its rows meanwhile would get no warning, so only a change that is undone counts then. */
	if (tk_is_written_since(after->table, previous) &&
		(first->records != after->records || first->selection != before->selection))
		return NULL;
	return first;
}

void
tk_judge_options(const TkDescription *before, const TkDescription *after, TkOptionsJudge judge)
{
	const TkSentTable *table = after->table;
	const TkRevision *previous = tk_find_revision(table, TK_NOTE_REVISED_OPTIONS);
	const TkDescription *first = previous != NULL ? find_first(previous, before, after) : NULL;
	TkRevision *revision = tk_begin_revision(table, TK_NOTE_REVISED_OPTIONS, first != NULL ? previous : NULL);
	OptionHistory *history = MemoryContextAlloc(CurTransactionContext, sizeof(OptionHistory));

	if (first != NULL)
		tk_take_back_warnings(table, revision);
	judge(first != NULL ? first : before, after);
	history->first = first != NULL ? ((const OptionHistory *) previous->history)->first : keep_description(before);
	history->last = after->records;
	tk_end_revision(table, revision, history);
}
