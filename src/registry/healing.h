/*
 * healing.h
 *	  Tells the warnings that need a person from those that auto_repair is settling.
 */
#ifndef TK_HEALING_H
#define TK_HEALING_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "registry/registry.h"

typedef enum TkRepairEvent
{
	TK_REPAIR_PROGRESS,			/* the repairer has read or sent something */
	TK_REPAIR_SUCCESS,
	TK_REPAIR_SETBACK			/* an attempt has given way, has failed, or has left differences */
} TkRepairEvent;

/* For a scout.  warnings: the number of all.  tables: of TkHealingTable; the list gets sorted. */
extern void tk_publish_warnings(TkPipelineEntry *entry, uint32 warnings, List *tables);

/* For the repairer.  The table is invalid for a topic that a swap has left. */
extern void tk_note_repair_event(TkPipelineEntry *entry, Oid table, TkRepairEvent event);

/* Returns when the repair of any of these tables (OIDs) has last progressed. */
extern TimestampTz tk_find_repair_progress(TkPipelineEntry *entry, const List *tables);

/* Does the latest scout expect a repair of any table? */
extern bool tk_expects_repair(const TkPipelineEntry *entry);

/* Returns the metric "warnings".  Takes a copy of the entry. */
extern uint32 tk_count_open_warnings(TkPipelineEntry *entry);

#endif							/* TK_HEALING_H */
