/*
 * detaching.c
 *	  Acts at the moment at which a partition loses its ancestors.
 *
 *	ALTER TABLE logins DETACH PARTITION logins_2025 CONCURRENTLY;
 *
 * With CONCURRENTLY that is the commit of the command's first transaction.  From then on a publication FOR ALL TABLES
 * has the partition under its own name, even if the command never ends.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"

#include "membership/detaching.h"
#include "membership/matching.h"
#include "membership/withheld.h"
#include "own_catalog/journal.h"
#include "pipelines/gate.h"
#include "publishing/detached.h"

/* The first transaction of DETACH PARTITION ... CONCURRENTLY calls no object-access hook, so note the command. */
void
tk_note_detaching(const Node *stmt)
{
	const AlterTableStmt *alter = (const AlterTableStmt *) stmt;
	const AlterTableCmd *command = IsA(stmt, AlterTableStmt) && alter->cmds != NIL ? linitial(alter->cmds) : NULL;
	Oid			parent;

	if (command == NULL || command->subtype != AT_DetachPartition)
		return;
	parent = RangeVarGetRelid(alter->relation, NoLock, true);
	if (OidIsValid(parent))
		tk_note(TK_NOTE_DETACHING, RangeVarGetRelid(castNode(PartitionCmd, command->def)->name, NoLock, true), parent,
				NULL);
}

void
tk_release_detached(void)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, list_copy(tk_list_notes(TK_NOTE_DETACHING)))
	{
		Oid			relid = ((const TkNote *) lfirst(each))->relid;
		Oid			parent = ((const TkNote *) lfirst(each))->other;
		Privileged	saved;

		CommandCounterIncrement();
		if (get_partition_ancestors(relid) != NIL)
			continue;
		tk_take_note(lfirst(each));
		tk_note(TK_NOTE_DETACHED, relid, InvalidOid, NULL);
		tk_remember_detach(relid, parent);
		if (!tk_has_pipelines())
			continue;
		tk_begin_section(&saved);
		foreach(lc, list_concat(tk_load_definitions(true), tk_load_definitions(false)))
			tk_hide_detached(lfirst(lc), relid, parent);
		foreach(lc, tk_definitions_at_home())
		{
			if (((const TkDefinition *) lfirst(lc))->publication == NULL)
				tk_remove_stand_ins(lfirst(lc), relid);
		}
		tk_end_section(&saved);
	}
}
