/*
 * review.h
 *	  Finds what in a table's definition or options lets its topic differ from it.
 */
#ifndef TK_REVIEW_H
#define TK_REVIEW_H

#include "postgres.h"

#include "utils/relcache.h"

#include "server/catalog/warnings.h"
#include "server/table/hypertables.h"
#include "sql/tables/sent.h"

typedef struct TkReview
{
	const TkSentTable *table;
	Relation	root;			/* the sent table */
	Relation	member;			/* the same, or a partition or heir at any depth, whether its rows are sent or not */
	List	   *findings;		/* of TkWarning */
} TkReview;

/*
 * A reviewer is listed in review.c, and is called for each member of a sent table.  A new partition is reviewed alone, so a
 * reviewer doesn't walk over other members.  The relations aren't locked.  It reads the catalog caches, uses no SPI, raises
 * no error, and calls this function for each condition that it finds.  The kind has TK_REMEDY_DEFINITION.
 */
extern void tk_add_finding(TkReview *review, TkWarningKind kind, const char *reason, const char *hint);

/* The reviewers in review_children.c, review_key.c, review_outbox.c and review_partition_by.c */
extern void tk_review_children(TkReview *review);
extern void tk_review_key(TkReview *review);
extern void tk_review_outbox(TkReview *review);
extern void tk_review_partition_by(TkReview *review);

/* For kafka.check(): returns a TkWarning for each kind of condition that the table has. */
extern List *tk_list_findings(const TkSentTable *table);

/*
 * Brings kafka.warnings up to date for these tables, those below them, and the sent tables above them.  A new condition
 * gives a WARNING.  Need SPI, in a privileged section.
 */
extern void tk_review_tables(const TkDefinition *d, const List *relids);
extern void tk_review_pipeline(const TkDefinition *d);

/* Call this at the commit.  No repair reaches a table that has left for good, so it keeps no hint to call one. */
extern void tk_review_departed_tables(void);

/* TimescaleDB carries out some commands before any other hook sees them.  Its catalog tells what they have altered. */
extern void tk_note_altered_hypertables(void);

/* Returns the hint to give the member REPLICA IDENTITY FULL, or the other one if the table has a column list. */
extern const char *tk_suggest_full_identity(const TkReview *review, const char *otherwise);

#endif							/* TK_REVIEW_H */
