/*
 * read_key.h
 *	  Turns the keys of format_key.c that are no JSON objects into such objects, for read_record.c.
 */
#ifndef TK_READ_KEY_H
#define TK_READ_KEY_H

#include "records/json/json.h"
#include "records/schema/schema.h"

/* A column that keys may have */
typedef struct TkKeyColumn
{
	const char *name;
	bool		text;			/* its JSON is a string, even if it looks like a number */
	bool		object;			/* its JSON may be an object */
	struct TkKeyColumn *next;
} TkKeyColumn;

struct TkRelation;

/* Adds the key columns of a relation with a plan to a list, which begins as NULL.  Partitions may have their own. */
extern void tk_note_key_columns(TkSchemaPool *pool, const struct TkRelation *relation, TkKeyColumn **columns);

/* These append the object, or return false if the key has another form.  The first takes the JSON of a bare key. */
extern bool tk_read_bare_json(const TkKeyColumn *column, TkJson key, TkBuffer *out);
extern bool tk_read_bare_string(const TkKeyColumn *column, const char *key, size_t len, TkBuffer *out);
extern bool tk_read_struct_text(const TkKeyColumn *columns, const char *key, size_t len, TkBuffer *out);

#endif							/* TK_READ_KEY_H */
