/*
 * redefined.h
 *	  Warns when new options or a publication give a table a topic that has other records than these would have made.
 *
 * Unless a function says otherwise, it needs SPI, in a privileged section.
 */
#ifndef TK_REDEFINED_H
#define TK_REDEFINED_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "server/catalog.h"

/*
 * The table has just got its topic.  If the pipeline has written there before, nobody has seen the deletes in between.
 */
extern void tk_warn_of_used_topic(const TkDefinition *d, Oid relid);

/* The same for a table that was removed, and is added again.  old: its options until then. */
extern void tk_warn_of_return(const TkDefinition *d, const TkTableEntry *old);

/* set_table() has replaced these options of the table.  To be called before it lets the table's copy begin again. */
extern void tk_warn_of_new_options(const TkDefinition *d, Oid relid, Jsonb *before);

/* alter_pipeline() has replaced these operations (bits). */
extern void tk_warn_of_new_operations(const TkDefinition *d, int before);

/* To be called before and after a utility command, and when the transaction has ended.  They need no SPI. */
extern void tk_note_publication(const Node *stmt);
extern void tk_compare_publication(const Node *stmt);
extern void tk_reset_publications(void);

#endif							/* TK_REDEFINED_H */
