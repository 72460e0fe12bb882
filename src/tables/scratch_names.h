/*
 * scratch_names.h
 *	  Tells from which name a migration may have made another, as it makes orders_new from orders.
 *
 * The functions go by the name alone, and serve for tables, schemas and columns.
 */
#ifndef TK_SCRATCH_NAMES_H
#define TK_SCRATCH_NAMES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* A name to which another one only adds scratch words or digits */
typedef struct TkBaseName
{
	char	   *name;
	bool		adds_word;		/* a scratch word is added, and not only digits */
} TkBaseName;

/* Returns the TkBaseNames of a name: orders_2027 and orders for orders_2027_new.  Most names have none. */
extern List *tk_list_base_names(const char *name);

/* Has the name nothing but scratch words and digits, as backup_2027? */
extern bool tk_is_scratch_name(const char *name);

/* Returns the name in lower case, without the scratch words and digits at its ends. */
extern char *tk_find_stem(const char *name);

/* Returns the words of a name in lower case, joined by underscores: api_key_2 for apiKey2 or "API key 2". */
extern char *tk_join_words(const char *name);

#endif							/* TK_SCRATCH_NAMES_H */
