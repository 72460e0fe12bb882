/*
 * schema_search.h
 *	  Asks a schema registry, in a thread, which versions some subjects have.
 */
#ifndef TK_SCHEMA_SEARCH_H
#define TK_SCHEMA_SEARCH_H

#include "kafka/kafka_thread.h"
#include "kafka/schemas/schema_registry.h"

typedef struct TkFoundVersion
{
	struct TkFoundVersion *next;
	int			subject;		/* an index into the search's subjects */
	int			age;			/* 0: the subject's latest version; 1: the one before it */
	int32_t		id;
	char		text[];
} TkFoundVersion;

typedef struct TkSchemaSearch
{
	TkSchemaRegistry *registry; /* nobody else may use it meanwhile */
	TkFormat	format;			/* versions in other formats are left out */
	const char **subjects;
	int			n;
	int			done;			/* so many subjects have their answer; the next search goes on there */
	TkFoundVersion *found;		/* the caller frees each by free() */
	TkThread	thread;
} TkSchemaSearch;

/*
 * Starts the thread, and returns false if that fails.  The search and its subjects must stay until
 * tk_end_schema_search() has returned true, which it does without waiting.
 */
extern bool tk_begin_schema_search(TkSchemaSearch *search);
extern bool tk_end_schema_search(TkSchemaSearch *search);

#endif							/* TK_SCHEMA_SEARCH_H */
