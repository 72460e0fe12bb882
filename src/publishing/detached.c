/*
 * detached.c
 *	  The table kafka.detached_partition, which says whose rows a table has.
 *
 *	ALTER TABLE logins DETACH PARTITION logins_2025;
 *	CALL kafka.create_pipeline('shop', 'events', options => '{"include": ".*", "exclude": "public[.]logins"}');
 *
 * The rows of logins_2025 are meant to stay out, but PostgreSQL keeps no trace of a DETACH.  The pipeline that excludes
 * the root may come years later, so the rows belong to no pipeline, and are written even if the database has none.
 *
 * A table that was renamed or derived from an excluded or filtered one has rows here too (membership/held_back.c).
 *
 * A row goes by the table's name, so that a dump can leave the table out.  The root or source has the name that it had
 * then.  The application's DDL writes here, so the table has no key on which that DDL could wait.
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
	{
		if (tk_is_null(lfirst(lc), "is_derived"))
			roots = lappend(roots, tk_get_text(lfirst(lc), "root"));
	}
	return roots;
}

List *
tk_list_row_sources(const char *schema, const char *name)
{
	List	   *sources = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_rows(DETACHED, TK_CELLS(NAMED(schema, name), TK_CELL("is_derived", BoolGetDatum(true)))))
	{
		TkRowSource source = {tk_get_text(lfirst(lc), "root"), tk_get_text(lfirst(lc), "filtered_by")};

		sources = lappend(sources, memcpy(palloc(sizeof(source)), &source, sizeof(source)));
	}
	return sources;
}

void
tk_remember_row_source(const char *schema, const char *name, const char *table, const char *filtered_by)
{
	TkCell		of_root = TK_CELL("root", CStringGetTextDatum(table));
	TkCell		derived = TK_CELL("is_derived", BoolGetDatum(true));
	TkCell		filter = {"filtered_by", filtered_by ? tk_make_name(filtered_by) : 0, !filtered_by};

	if (tk_find_row(DETACHED, TK_CELLS(NAMED(schema, name), of_root, derived, filter)) == NULL)
		tk_insert_row(DETACHED, TK_CELLS(NAMED(schema, name), of_root, derived, filter));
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
	foreach(lc, tk_list_row_sources(root_schema, root_name))
	{
		const TkRowSource *source = (const TkRowSource *) lfirst(lc);

		tk_remember_row_source(name_schema(relid), get_rel_name(relid), source->table, source->filtered_by);
	}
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
