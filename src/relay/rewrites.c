/*
 * rewrites.c
 *	  The warning after a rewrite at the source, for a pipeline whose option resend_history is false.
 *
 * The usual warnings about a copy, rows_missing and skipped, also stand for lost changes, so their repair sends all
 * rows.  If a rewrite is the only cause of the doubt (receiver/rewrites.sql), the warning says so instead:
 *
 *	at the source										the warning
 *	ADD COLUMN token uuid DEFAULT gen_random_uuid()		column_added, because no older column was altered
 *	ALTER note TYPE text USING upper(note)				rewritten
 *	ALTER id TYPE bigint								skipped, unless a stored copy shows that the keys have stayed
 *
 * The source can't tell whether the last command had a USING.  So that warning has the members TK_ONLY_REWRITTEN, and
 * its repair sends all rows only if it finds a stale key (verify/spared_rows.c).
 */
#include "postgres.h"

#include "relay/doubts.h"
#include "relay/rewrites.h"
#include "server/catalog/warnings.h"
#include "server/table/table_key.h"
#include "server/table/types.h"
#include "sql/ddl/shapes.h"

/* Returns whether the altered columns are known, and their names. */
#define FIND_REWRITE \
	"SELECT r ? 'columns', (SELECT kafka.relay_list_names(jsonb_agg(c -> 'name')) " \
	"FROM jsonb_array_elements(description -> 'columns') c WHERE r -> 'columns' @> (c -> 'number')) " \
	"FROM kafka.relay_table, LATERAL (SELECT description -> 'rewrite') n (r) " \
	"WHERE \"table\" = $1::oid AND r -> 'doubts' = to_jsonb(doubts) AND r ->> 'why' = $2"

/* May new values in these columns (String) leave stale keys in the topic? */
static bool
may_change_keys(const TkSentTable *table, Oid relid, const List *columns)
{
	TkRelation *shape = tk_describe_shape(table);
	const ListCell *lc;

	if (shape == NULL)
		return true;
	tk_describe_shape_key(table, shape, list_make1_oid(relid));
	foreach(lc, columns)
	{
		const char *name = strVal(lfirst(lc));

		if (shape->nkeys == 0 || tk_has_column(table->entry->partition_by, name) ||
			tk_find_membership(table)->filter != NULL)
			return true;
		for (int i = 0; i < shape->nkeys; i++)
		{
			if (strcmp(shape->columns[shape->keys[i]].name, tk_copy_name(name)) == 0)
				return true;
		}
	}
	return false;
}

bool
tk_warn_of_rewrite(const TkSentTable *table, Oid relid, TkCopyDifference difference, const char *why)
{
	TkWarning	warning = {.table = table->relid,.members = list_make1_oid(relid),.loses_no_rows = true};
	const char *lacking = "values";
	TkTextRows	rewrite;
	bool		knows_columns;
	List	   *columns;

	if (table->options->resend_history || difference == TK_COPY_SAME || difference == TK_COPY_CHANGES)
		return false;
	rewrite = tk_relay_query(FIND_REWRITE, TK_ARGS(psprintf("%u", relid), why));
	if (rewrite.nrows == 0)
		return false;
	knows_columns = tk_bool_at(rewrite, 0, 0);
	columns = tk_split_names(tk_text_at(rewrite, 0, 1));
	if (knows_columns && columns == NIL)
		warning.kind = TK_WARNING_COLUMN_ADDED;
	else if (difference == TK_COPY_VALUES || (knows_columns && !may_change_keys(table, relid, columns)))
		warning.kind = TK_WARNING_REWRITTEN;
	else
	{
		warning.kind = TK_WARNING_SKIPPED;
		warning.members = TK_ONLY_REWRITTEN;
		lacking = "rows, values and deletes";
	}
	warning.reason = psprintf("the topic of table %s may lack %s, because %s", tk_qualified_name(table->relid), lacking,
							  why);
	tk_warn(table->d, &warning);
	return true;
}
