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
#include "sql/sent.h"

/*
 * The table has just got its topic.  If the pipeline or a dropped one has written there before, nobody has seen the
 * deletes in between.
 */
extern void tk_warn_of_used_topic(const TkDefinition *d, Oid relid);

/* The same for all tables of a new pipeline. */
extern void tk_warn_of_abandoned_topics(const TkDefinition *d);

/* The caller knows that the table's topic has records from elsewhere. */
extern void tk_warn_of_earlier_records(const TkSentTable *table);

/* Like tk_warn_of_used_topic(), for a table that was removed, and is added again.  old: its options until then. */
extern void tk_warn_of_return(const TkDefinition *d, const TkTableEntry *old);

/* The table is sent again after an absence.  Warns of its rows if the option snapshot says that they aren't copied. */
extern void tk_warn_of_uncopied(const TkDefinition *d, Oid relid);

/* set_table() has replaced these options of the table.  To be called before it lets the table's copy begin again. */
extern void tk_warn_of_new_options(const TkDefinition *d, Oid relid, Jsonb *before);

/*
 * alter_pipeline() has replaced this definition, perhaps with another TkRouting.  Returns whether the table has another
 * topic or key now, so that a copy under way must begin again.
 */
extern bool tk_warn_of_new_routing(const TkDefinition *old, const TkDefinition *d, Oid relid);

/* alter_pipeline() has replaced these operations (bits). */
extern void tk_warn_of_new_operations(const TkDefinition *d, int before);

/* alter_pipeline() has replaced these options, which may say how keys and values are written. */
extern void tk_warn_of_new_form(const TkDefinition *d, const TkPipelineOptions *before, const TkPipelineOptions *after);

/*
 * To be called before a utility command with NIL, and after it with that result.  Warns if a pipeline's mask_key is another
 * one then.  Needs no SPI.
 */
extern List *tk_follow_mask_keys(const Node *stmt, const List *before);

/* To be called before and after a utility command, and when the transaction has ended.  They need no SPI. */
extern void tk_note_publication(const Node *stmt);
extern void tk_compare_publication(const Node *stmt);
extern void tk_reset_publications(void);

#endif							/* TK_REDEFINED_H */
