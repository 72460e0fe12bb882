/*
 * masked_relatives.h
 *	  Keeps masks so that a table's "truncate" reveals nothing of its relatives.
 *
 * The functions that can store a mask need SPI, in a privileged section.
 */
#ifndef TK_MASKED_RELATIVES_H
#define TK_MASKED_RELATIVES_H

#include "postgres.h"

#include "tables/column_masks.h"

/* What one command has done to the parents of a table.  A dropped table has lost them. */
typedef struct TkRelinking
{
	Oid			relid;
	List	   *gained;			/* OIDs */
	List	   *lost;
} TkRelinking;

/* Returns the table whose name and masks count for the rows of this one. */
extern Oid	tk_find_judged_table(const TkDefinition *d, Oid relid);

/* Returns such tables among a table and its descendants.  The table comes first, because its masks hold for all. */
extern List *tk_list_judged_tables(const TkDefinition *d, Oid top);

/* Returns the sources of a table's masks, without the option columns, which may be taken off later. */
extern TkMaskSources tk_load_lasting_sources(const TkDefinition *d, Oid relid);

/* The same, but with the relatives that the table had before the command. */
extern TkMaskSources tk_load_former_sources(const TkDefinition *d, Oid relid, const TkRelinking *change);

/* Were the rows of a former child of this parent sent as those of an ancestor?  Returns that ancestor, or Invalid. */
extern Oid	tk_find_former_root(const TkDefinition *d, Oid child, Oid parent);

/*
 * Call the first function before any mask follows the command, and the second one with its result afterwards.  Then no
 * "truncate" shows more of the table's former or present relatives than they showed before.
 */
extern List *tk_list_exposed_relatives(const TkDefinition *d, const TkRelinking *change);
extern void tk_guard_relatives(const List *exposed);

/*
 * A new rule that hides more of these tables than a relative's mask from table_rules wins.  A new table has no former
 * rules.
 */
extern void tk_prefer_stricter_rules(const TkDefinition *d, const List *relids, const List *former_rules);

#endif							/* TK_MASKED_RELATIVES_H */
