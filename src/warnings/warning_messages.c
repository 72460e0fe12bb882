/*
 * warning_messages.c
 *	  Tells the client at the commit of the warnings that its transaction leaves.
 *
 * A migration passes through states that nobody else sees, such as a table that gets its key a statement later.  The
 * table kafka.warning follows each command, so at the commit it tells which messages still hold.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "own_catalog/journal.h"
#include "own_catalog/rows.h"
#include "warnings/warning_messages.h"

/* A message has the reasons of so many further tables. */
#define LISTED_TABLES 10

typedef struct Message
{
	int32		pipeline_id;
	const char *pipeline;
	TkWarningKind kind;
	Oid			table;
	const char *reason;
	const char *hint;
	bool		own_remedy;		/* not the usual one of its kind, so that hint can't stand for it */
	bool		has_first_step; /* the hint has more than the remedy */
} Message;

/* messages: of one pipeline and kind, and of different tables.  On a relay the context could have a hidden default. */
static void
send_together(const List *messages)
{
	const Message *first = (const Message *) linitial(messages);
	int			more = list_length(messages) - 1;
	StringInfoData others;

	initStringInfo(&others);
	for (int i = 1; i <= Min(more, LISTED_TABLES); i++)
		appendStringInfo(&others, "\n%s", ((const Message *) list_nth(messages, i))->reason);
	ereport(WARNING,
			(errmsg("pipeline \"%s\": %s", first->pipeline, first->reason),
			 more > 0 ? errdetail_plural("The view kafka.warnings has this kind for %d more table:%s%s",
										 "The view kafka.warnings has this kind for %d more tables:%s%s",
										 more, more, others.data, more > LISTED_TABLES ? "\n..." : "") : 0,
			 errhint("%s", first->hint),
			 errhidecontext(MyBackendType == B_BG_WORKER)));
}

void
tk_queue_warning_message(const TkDefinition *d, TkWarningKind kind, Oid table, const char *reason, const char *hint,
						 bool own_remedy, bool has_first_step)
{
	MemoryContext caller = MemoryContextSwitchTo(CurTransactionContext);
	Message		message = {
		d->pipeline_id, pstrdup(d->name), kind, table, pstrdup(reason), pstrdup(hint), own_remedy, has_first_step
	};

	/* A relay's apply worker repeats the steps of a migration, so it waits for the commit like a session. */
	if (MyBackendType == B_BG_WORKER && !IsLogicalWorker())
		send_together(list_make1(&message));
	else
		tk_note(TK_NOTE_WARNING, table, (Oid) d->pipeline_id, memcpy(palloc(sizeof(Message)), &message, sizeof(Message)));
	MemoryContextSwitchTo(caller);
}

List *
tk_find_warnings(int32 pipeline_id, Oid table, TkWarningKind kind)
{
	return tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(pipeline_id), TK_CELL("table", ObjectIdGetDatum(table)),
											TK_CELL("kind", CStringGetTextDatum(tk_warning_name(kind)))));
}

int
tk_load_traits(const TkRow *warning)
{
	return tk_is_null(warning, "traits") ? 0 : DatumGetInt32(tk_get_value(warning, "traits"));
}

/* Takes over what the newest row says now.  The transaction may have dropped the extension. */
static bool
is_stored(Message *message)
{
	const TkRow *newest = NULL;
	const TkRow *pipeline;
	ListCell   *lc;

	if (!OidIsValid(tk_catalog_oid()))
		return true;
	foreach(lc, tk_find_warnings(message->pipeline_id, message->table, message->kind))
	{
		const TkRow *row = (const TkRow *) lfirst(lc);

		if (!DatumGetBool(tk_get_value(row, "dismissed")) &&
			(newest == NULL ||
			 DatumGetTimestampTz(tk_get_value(row, "latest")) > DatumGetTimestampTz(tk_get_value(newest, "latest"))))
			newest = row;
	}
	pipeline = tk_find_row("pipeline", TK_CELLS(TK_OF_PIPELINE(message->pipeline_id)));
	if (newest == NULL || pipeline == NULL)
		return false;
	message->reason = tk_get_text(newest, "reason");
	message->hint = tk_get_text(newest, "hint");
	if ((tk_load_traits(newest) & TK_TRAIT_QUOTES_RULE) != 0 &&
		!has_privs_of_role(GetUserId(), DatumGetObjectId(tk_get_value(pipeline, "owner"))))
	{
		message->reason = psprintf("table %s can't be sent as it is", tk_qualified_name(message->table));
		message->hint = "The pipeline's owner finds the cause in the view kafka.warnings.";
	}
	return true;
}

static int
compare_tables(const ListCell *a, const ListCell *b)
{
	Oid			first = ((const Message *) lfirst(a))->table;
	Oid			second = ((const Message *) lfirst(b))->table;

	return (first > second) - (first < second);
}

/* Sends the messages with the pipeline and kind of the first one, and returns the others. */
static List *
send_first_kind(const List *messages, TkIsSettled is_settled, const List *plans)
{
	const Message *first = (const Message *) linitial(messages);
	List	   *alike = NIL;
	List	   *others = NIL;
	List	   *valid = NIL;
	Message    *shown;
	const ListCell *lc;

	foreach(lc, messages)
	{
		Message    *message = (Message *) lfirst(lc);

		if (message->pipeline_id == first->pipeline_id && message->kind == first->kind &&
			message->own_remedy == first->own_remedy)
			alike = lappend(alike, message);
		else
			others = lappend(others, message);
	}
	list_sort(alike, compare_tables);
	foreach(lc, alike)
	{
		if ((lc == list_head(alike) || compare_tables(lc - 1, lc) != 0) && is_stored(lfirst(lc)))
			valid = lappend(valid, lfirst(lc));
	}
	if (valid == NIL)
		return others;
	shown = (Message *) linitial(valid);
	if (!shown->has_first_step && is_settled(plans, shown->pipeline_id, shown->table, shown->kind))
		shown->hint = "Only if the warning outlasts the automatic repair, follow its hint in kafka.warnings.";
	send_together(valid);
	return others;
}

void
tk_send_warning_messages(TkIsSettled is_settled, const List *plans)
{
	List	   *notes = tk_take_notes(TK_NOTE_WARNING);
	List	   *messages = NIL;
	ListCell   *lc;

	if (notes == NIL || !OidIsValid(tk_catalog_oid()))
		return;
	foreach(lc, notes)
		messages = lappend(messages, ((const TkNote *) lfirst(lc))->payload);
	while (messages != NIL)
		messages = send_first_kind(messages, is_settled, plans);
}
