/*
 * comparison.h
 *	  Describes tables before a change, compares them afterwards, and acts on the difference.
 */
#ifndef TK_COMPARISON_H
#define TK_COMPARISON_H

#include "postgres.h"

#include "sql/ddl/description.h"

typedef struct TkComparison TkComparison;

/* Has this database pipelines whose tables can change? */
extern bool tk_compares_tables(void);

/* To be called before a utility command.  It may lock the command's table.  NULL: the command changes no records. */
extern TkComparison *tk_begin_comparison(const TkCommand *command);

/* To be called with that result after the command. */
extern void tk_end_comparison(TkComparison *comparison);

/* Is a DROP ... CASCADE under way?  It is about to drop a column of a table or composite type, or only its default. */
extern bool tk_is_cascading(void);
extern void tk_describe_in_cascade(Oid relid, bool only_default);

/* Any command is about to take the table out of a publication, as a side effect. */
extern void tk_describe_unpublished(Oid relid, Oid publication);

/*
 * For functions that change options; these need SPI, in a privileged section.  tk_compare_table() returns whether a
 * snapshot under way must begin again, and tk_compare_pipeline() the set of the tables for which that is true.
 */
extern bool tk_compare_table(const TkDefinition *d, const TkDescription *before);
extern List *tk_describe_pipeline(const TkDefinition *d);
extern List *tk_compare_pipeline(const TkDefinition *d, const List *before);

#endif							/* TK_COMPARISON_H */
