/*
 * children.c
 *	  The table option "children": see children.h.
 *
 * Children are in no publication of ours.  TimescaleDB creates its chunks amid an INSERT and without a command, so
 * nothing could publish them before their first row.  And PostgreSQL would refuse the UPDATEs of a published child that
 * has no replica identity, which children don't inherit.  Instead decoding asks here, as it asks for the root of a
 * partition.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "server/oids.h"
#include "server/table/children.h"
#include "server/table/relatives.h"

/* The set of the tables that kafka.check() assumes to have the option */
static const List *assumed_parents = NIL;

void
tk_assume_sending_parents(const List *parents)
{
	assumed_parents = parents;
}

static bool
has_option(int32 pipeline_id, Oid relid)
{
	return pipeline_id == 0 ? tk_oid_set_has(assumed_parents, relid) : tk_sends_children(pipeline_id, relid);
}

List *
tk_sending_ancestors(int32 pipeline_id, Oid relid)
{
	ListCell   *lc;

	check_stack_depth();
	foreach(lc, get_rel_relispartition(relid) ? NIL : tk_parents_of(relid))
	{
		List	   *above = tk_sending_ancestors(pipeline_id, lfirst_oid(lc));

		if (above != NIL || has_option(pipeline_id, lfirst_oid(lc)))
			return lcons_oid(lfirst_oid(lc), above);
	}
	return NIL;
}

Oid
tk_sending_parent(int32 pipeline_id, Oid relid)
{
	List	   *ancestors = tk_sending_ancestors(pipeline_id, relid);

	return ancestors != NIL ? llast_oid(ancestors) : InvalidOid;
}

List *
tk_sent_children(int32 pipeline_id, Oid parent)
{
	List	   *result = NIL;
	ListCell   *lc;

	if (!tk_may_have_children(parent) || !has_option(pipeline_id, parent))
		return NIL;
	foreach(lc, tk_tables_below(list_make1_oid(parent)))
	{
		if (tk_is_logged_table(lfirst_oid(lc)) && tk_sending_parent(pipeline_id, lfirst_oid(lc)) == parent)
			result = lappend_oid(result, lfirst_oid(lc));
	}
	return result;
}

bool
tk_has_children_beyond(int32 pipeline_id, Oid parent, const List *relids)
{
	return tk_oids_not_in_set(tk_sent_children(pipeline_id, parent), relids) != NIL;
}
