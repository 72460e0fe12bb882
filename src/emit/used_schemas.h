/*
 * used_schemas.h
 *	  The schemas whose ids a pipeline's records have: the table kafka.written_schema.
 */
#ifndef TK_USED_SCHEMAS_H
#define TK_USED_SCHEMAS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "records/envelope/encode.h"

/* All texts are UTF-8. */
typedef struct TkUsedSchema
{
	uint64		hash;			/* of the next six fields */
	const char *topic;
	bool		is_key;
	const char *subject;
	TkFormat	format;
	const char *text;
	int32		id;

	int64		last_use;		/* a later use has a higher number */
	bool		is_in_use;		/* this process has given the id to an encoder */
	bool		is_former;		/* the pipeline no longer has its topic */
	bool		is_refused;		/* the registry has lost it, and has refused to take it again */
} TkUsedSchema;

/* Notes that records are about to get an id.  The six fields after the hash count, and are copied. */
extern void tk_note_used_schema(const TkUsedSchema *schema);

/* The same for an id that only earlier records have.  last_use counts too. */
extern void tk_note_earlier_schema(const TkUsedSchema *schema);

/* Stores what was noted.  To be called outside of transactions, before Kafka commits such records. */
extern void tk_store_used_schemas(void);

/* Adds what earlier processes have stored.  To be called once, in a transaction. */
extern void tk_load_used_schemas(void);

/* Returns a new list of all TkUsedSchema. */
extern List *tk_list_used_schemas(void);

/* Removes and frees a schema that is stored.  To be called in a transaction. */
extern void tk_forget_used_schema(TkUsedSchema *schema);

#endif							/* TK_USED_SCHEMAS_H */
