/*
 * archives.c
 *	  Keeps the existing rows of a swap's old table out of the topic of its new name.
 *
 *	ALTER TABLE orders RENAME TO orders_2026;		-- it still matches the option include
 *	ALTER TABLE orders_new RENAME TO orders;
 *
 * The first command gives the warning "renamed", whose repair would copy all rows to a topic that nobody reads, and that
 * keeps them after the DROP.  The second makes orders_2026 an "archive": only its later changes are sent, as for a
 * detached partition, unless the option resend_history is set.
 *
 * The warning is the mark of an archive.  It stays, but is dismissed and gets no automatic repair.  So a resync or a
 * user's repair ends the mark, and the swap needn't lock the pipeline, as a change of kafka.snapshot would.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/xid8.h"

#include "publishing/sent_table.h"
#include "topics/archives.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

static List *
find_marks(const TkDefinition *d, Oid relid)
{
	return tk_find_warnings(d->pipeline_id, relid, TK_WARNING_RENAMED);
}

void
tk_make_archive(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	foreach(lc, tk_options_of(d)->resend_history ? NIL : find_marks(d, relid))
	{
		TkCell		traits = TK_CELL("traits", Int32GetDatum(tk_load_traits(lfirst(lc)) | TK_TRAIT_CHOSEN));

		if (tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("dismissed", BoolGetDatum(true)), traits)))
			tk_recount_warnings_at_commit();
	}
}

bool
tk_is_archive(const TkDefinition *d, Oid relid)
{
	List	   *rows = find_marks(d, relid);

	return rows != NIL && (tk_load_traits(linitial(rows)) & TK_TRAIT_CHOSEN) != 0;
}

bool
tk_has_just_moved(const TkDefinition *d, Oid relid)
{
	List	   *rows = find_marks(d, relid);

	return rows != NIL && !tk_is_null(linitial(rows), "changed_by") &&
		FullTransactionIdEquals(DatumGetFullTransactionId(tk_get_value(linitial(rows), "changed_by")),
								GetTopFullTransactionIdIfAny());
}
