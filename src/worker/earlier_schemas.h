/*
 * earlier_schemas.h
 *	  Finds the schemas of records that were written before kafka.written_schema existed.
 */
#ifndef TK_EARLIER_SCHEMAS_H
#define TK_EARLIER_SCHEMAS_H

/* To be called at a start, after tk_begin_schema_watch() and before any record is made. */
extern void tk_find_unwatched_subjects(void);

/* Asks the schema registry about them, or stores its answers.  Never waits.  To be called outside of transactions. */
extern void tk_adopt_earlier_schemas(void);

#endif							/* TK_EARLIER_SCHEMAS_H */
