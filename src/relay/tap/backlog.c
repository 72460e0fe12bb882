/*
 * backlog.c
 *	  Passes the changes that an adopted slot has from before the copies' descriptions.
 *
 * No copy is altered or written for such a change.  Ranges begin only after the backlog, and so see all its changes.
 */
#include "postgres.h"

#include "relay/connection.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/backlog.h"
#include "relay/tap/change.h"
#include "relay/tap/relations.h"
#include "relay/tap/upstream.h"
#include "server/pg_compat.h"
#include "server/runtime/process.h"
#include "server/subtransaction.h"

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
 * A Relation message shows neither a renamed label nor a new NOT NULL.  The trial writes nothing, so that no row needs
 * a transaction id of its own.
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
	if (table->fits_backlog && (kind == LOGICAL_REP_MSG_INSERT || !table->inserts_only) && !table->is_ignored &&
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

void
tk_note_backlog_descriptions(StringInfoData body)
{
	LogicalRepTupleData row;

	(void) logicalrep_read_insert(&body, &row);
	tk_join_transaction();
	(void) tk_relay_query("SELECT kafka.relay_judge_new_tables($1::jsonb)", TK_ARGS(row.colvalues[0].data));
}
