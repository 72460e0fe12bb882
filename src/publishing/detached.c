/*
 * detached.c
 *	  The table kafka.detached_partition, which has the former roots of detached partitions.
 *
 *	ALTER TABLE logins DETACH PARTITION logins_2025;
 *	CALL kafka.create_pipeline('shop', 'events', options => '{"include": ".*", "exclude": "public[.]logins"}');
 *
 * The rows of logins_2025 are meant to stay out, but PostgreSQL keeps no trace of a DETACH.  The pipeline that excludes
 * the root may come years later, so the rows belong to no pipeline, and are written even if the database has none.
 *
 * A row goes by the table's name, so that a dump can leave the table out.  The root has the name that it had at the
 * DETACH.  The application's DDL writes here, so the table has no key on which that DDL could wait.
 */
#include "postgres.h"

#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "own_catalog/journal.h"
#include "own_catalog/members.h"
#include "own_catalog/rows.h"
#include "publishing/detached.h"
#include "publishing/touched.h"
#include "tables/table_key.h"

#define DETACHED "detached_partition"
#define NAMED(schema, name) TK_CELL("schema", tk_make_name(schema)), TK_CELL("table", tk_make_name(name))

static char *
name_schema(Oid relid)
{
	return get_namespace_name(get_rel_namespace(relid));
}

/* Returns the names (char *) of the table's former roots.  The table isn't locked, and may be gone. */
static List *
list_former_roots(Oid relid)
{
	const char *name = get_rel_name(relid);
	const char *schema = name_schema(relid);
	List	   *roots = NIL;
	ListCell   *lc;

	foreach(lc, name != NULL && schema != NULL ? tk_find_rows(DETACHED, TK_CELLS(NAMED(schema, name))) : NIL)
		roots = lappend(roots, tk_get_text(lfirst(lc), "root"));
	return roots;
}

/* The root may be a detached partition itself, whose rows have belonged to its own former roots. */
void
tk_remember_detach(Oid relid, Oid parent)
{
	Oid			root = llast_oid(lcons_oid(parent, get_partition_ancestors(parent)));
	const char *root_name = get_rel_name(root);
	const char *root_schema = name_schema(root);
	List	   *known;
	ListCell   *lc;

	if (root_name == NULL || root_schema == NULL || get_rel_name(relid) == NULL ||
		get_rel_persistence(relid) == RELPERSISTENCE_TEMP || !OidIsValid(tk_own_table(DETACHED)))
		return;
	known = list_former_roots(relid);
	foreach(lc, lappend(list_former_roots(root), psprintf("%s.%s", root_schema, root_name)))
	{
		if (!tk_has_column(known, lfirst(lc)))
			tk_insert_row(DETACHED, TK_CELLS(NAMED(name_schema(relid), get_rel_name(relid)),
											 TK_CELL("root", CStringGetTextDatum(lfirst(lc)))));
	}
}

void
tk_follow_detached_names(void)
{
	const ListCell *each;
	ListCell   *lc;

	foreach(each, tk_list_notes(TK_NOTE_TOUCHED))
	{
		const TkTouched *table = (const TkTouched *) ((const TkNote *) lfirst(each))->payload;
		const char *name = get_rel_name(table->relid);

		if (table->created || tk_has_kept_name(table) || IsBinaryUpgrade || !OidIsValid(tk_own_table(DETACHED)))
			continue;
		foreach(lc, tk_find_rows(DETACHED, TK_CELLS(NAMED(table->schema, table->name))))
		{
			if (name == NULL)
				(void) tk_delete_row(lfirst(lc));
			else
				(void) tk_update_row(lfirst(lc), TK_CELLS(NAMED(name_schema(table->relid), name)));
		}
	}
}

bool
tk_has_left_excluded(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	foreach(lc, d->patterns.exclude != NULL ? list_former_roots(relid) : NIL)
	{
		if (tk_text_matches(d->patterns.exclude, lfirst(lc)))
			return true;
	}
	return false;
}
