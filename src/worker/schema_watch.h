/*
 * schema_watch.h
 *	  Notices that the schema registry has lost schemas of the pipeline's records.
 *
 * Both functions are called outside of transactions.
 */
#ifndef TK_SCHEMA_WATCH_H
#define TK_SCHEMA_WATCH_H

/* To be called at a start, before the first schema is looked up. */
extern void tk_begin_schema_watch(void);

/* Asks the registry again if that is due, and acts on an answer that has come.  It does not wait for one. */
extern void tk_watch_schemas(void);

#endif							/* TK_SCHEMA_WATCH_H */
