/*
 * review.h
 *	  Finds lasting conditions: properties of a table or its options that let its topic differ from it.
 */
#ifndef TK_REVIEW_H
#define TK_REVIEW_H

#include "postgres.h"

#include "utils/relcache.h"

#include "server/catalog/warnings.h"
#include "server/table/column_masks.h"
#include "server/table/hypertables.h"
#include "sql/tables/sent.h"

typedef struct TkReview
{
	const TkSentTable *table;
	Relation	root;			/* the table that has the topic */
	Relation	member;			/* the root, or a partition or child at any depth, sent or not */
	List	   *masks;			/* the cache of tk_reviewed_column() */
	List	   *findings;		/* of TkWarning */
} TkReview;

/*
 * A reviewer calls this function for each condition that it finds.  The kind must have TK_REMEDY_DEFINITION.
 *
 * Reviewers are listed in review.c, and are called once for each member.  A reviewer must not walk over the other
 * members, because a new partition is reviewed alone.  The relations aren't locked, so it reads only the catalog
 * caches.  It must not use SPI or raise an error.
 */
extern void tk_add_finding(TkReview *review, TkWarningKind kind, const char *reason, const char *hint);

/* Returns the mask of one of the root's columns. */
extern const TkColumnMask *tk_reviewed_column(TkReview *review, const char *name);

/* In hidden_key.c: these find a member that isn't sent because its key is hidden, and act on the end of that. */
extern void tk_review_hidden_key(TkReview *review, const List *key);
extern void tk_follow_allowed_key(const TkSentTable *table);

/* The reviewers in review_children.c, review_key.c, review_outbox.c and review_partition_by.c */
extern void tk_review_children(TkReview *review);
extern void tk_review_key(TkReview *review);
extern void tk_review_outbox(TkReview *review);
extern void tk_review_partition_by(TkReview *review);

/* For kafka.check(): returns a TkWarning for each kind of condition that the table has. */
extern List *tk_list_findings(const TkSentTable *table);

/*
 * Bring kafka.warning up to date: for these tables with their descendants and sent ancestors, or for the whole
 * pipeline.  A new condition gives a WARNING.  Both need SPI, in a privileged section.
 */
extern void tk_review_tables(const TkDefinition *d, const List *relids);
extern void tk_review_pipeline(const TkDefinition *d);

/* Call this at commit.  Removes the remaining warnings of tables that have left, since no repair can reach them. */
extern void tk_review_departed_tables(void);

/* TimescaleDB runs some commands before our hooks see them.  This finds the altered hypertables in its catalog. */
extern void tk_note_altered_hypertables(void);

/* Returns the hint to give the member REPLICA IDENTITY FULL, or "otherwise" if the table has a column list. */
extern const char *tk_suggest_full_identity(const TkReview *review, const char *otherwise);

/* Does the child's replica identity include all columns of the parent's row filter? */
extern bool tk_logs_filtered_columns(const TkSentTable *parent, Relation child);

/* Returns a hint to alter the table, which for a relay's copy sends the user to the source. */
extern const char *tk_suggest_altering(Oid relid, const char *clause);

#define TK_ADD_PRIMARY_KEY "ADD PRIMARY KEY (<columns>)"

#endif							/* TK_REVIEW_H */
