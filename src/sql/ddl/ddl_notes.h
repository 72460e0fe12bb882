/*
 * ddl_notes.h
 *	  Notes what a command does to tables, and has that reported at its end.
 */
#ifndef TK_DDL_NOTES_H
#define TK_DDL_NOTES_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/nodes.h"

#include "sql/ddl/rules.h"


/* To be called by the object-access hook. */
extern void tk_watch_object_access(ObjectAccessType access, Oid class, Oid object, int column, const void *arg);

/* The current command changes the rows of this table without events.  It has locked the table. */
extern void tk_note_eventless(TkDifference kind, Oid relid);

/* Warns of what was noted, and has the altered tables reviewed.  stmt: the utility command that has ended, or NULL. */
extern void tk_report_ddl(const Node *stmt);

/* Before the commit: looks once more at the tables with an enum whose label was renamed. */
extern void tk_judge_renamed_labels(void);

#endif							/* TK_DDL_NOTES_H */
