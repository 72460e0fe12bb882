/*
 * backlog.c
 *	  Handles the changes of an adopted slot that the copies can't or needn't follow.
 *
 * A relay that replaces a lost one "adopts" its slot.  The changes from before that moment are the "backlog".  Most of
 * them take the usual way, and ../receiver/backlog.sql tells the exceptions.
 *
 * No change of the backlog is written to an adopted copy.  Stored copies are filled only after the backlog, by reads
 * that see all its changes.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/pg_lsn.h"

#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "relay/connection.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/backlog.h"
#include "relay/tap/change.h"
#include "relay/tap/relations.h"
#include "relay/tap/upstream.h"

PG_FUNCTION_INFO_V1(tk_relay_streamed_position);

typedef struct Change
{
	TkStreamedTable *table;
	char		kind;
	StringInfoData body;
} Change;

static bool
try_change(void *arg)
{
	const Change *change = (const Change *) arg;

	tk_close_change(tk_open_change(change->table, change->kind, change->body));
	return true;
}

/*
 * Returns whether the copy's columns accept the change's values.  The Relation message can't tell, because it shows
 * neither a renamed enum label nor a new NOT NULL.  The subtransaction writes nothing, and so uses no transaction id.
 */
static bool
has_fitting_values(Change change)
{
	ErrorData  *error = tk_try_subtransaction(try_change, &change);

	if (error != NULL && ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_DATA_EXCEPTION)
		ReThrowError(error);
	if (error != NULL)
		change.table->generation = 0;	/* PostgreSQL's map takes the copy for open, and must be filled anew */
	return error == NULL;
}

/* Does this Update message lack an unchanged TOASTed value, which its old row doesn't have either? */
static bool
leaves_values_alone(StringInfoData update)
{
	LogicalRepTupleData old;
	LogicalRepTupleData new;
	bool		has_old;

	(void) logicalrep_read_update(&update, &has_old, &old, &new);
	for (int i = 0; i < new.ncols; i++)
	{
		if (new.colstatus[i] == LOGICALREP_COLUMN_UNCHANGED && !(has_old && old.colstatus[i] == LOGICALREP_COLUMN_TEXT))
			return true;
	}
	return false;
}

bool
tk_admit_from_backlog(TkStreamedTable *table, char kind, StringInfoData body)
{
	Change		change = {table, kind, body};
	TkTextRows	next;
	bool		lacks_values;

	tk_join_transaction();
	if (table->verdict == TK_PASS && (kind == LOGICAL_REP_MSG_INSERT || !table->inserts_only) && !table->is_ignored &&
		has_fitting_values(change))
		return true;
	lacks_values = kind == LOGICAL_REP_MSG_UPDATE && !table->has_warned_of_values && leaves_values_alone(body);
	if (tk_streamed_commit < table->warned_until && !lacks_values)
		return false;
	next = tk_relay_query("SELECT kafka.relay_warn_of_backlog($1::jsonb || $3::jsonb, $2::pg_lsn)",
						  TK_ARGS(tk_relation_as_json(table->relation, NULL),
								  psprintf(TK_LSN, LSN_FORMAT_ARGS(tk_streamed_commit)),
								  lacks_values ? "{\"lacks_values\": true}" : "{}"));
	table->has_warned_of_values |= lacks_values;
	table->warned_until = tk_parse_lsn(tk_text_at(next, 0, 0));
	return false;
}

/* SQL: kafka.relay_streamed_position() returns pg_lsn.  It is 0/0 outside the apply worker. */
Datum
tk_relay_streamed_position(PG_FUNCTION_ARGS)
{
	PG_RETURN_LSN(tk_streamed_commit);
}
