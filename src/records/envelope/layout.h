/*
 * layout.h
 *	  Options that say which fields and headers records have, and how keys are written.  Pure C.
 *
 * {0} leaves everything to the envelope and the format.  All names are UTF-8.
 */
#ifndef TK_LAYOUT_H
#define TK_LAYOUT_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

typedef enum TkKeyFormat
{
	TK_KEY_LIKE_VALUE,			/* a struct in the format of values */
	TK_KEY_JSON,
	TK_KEY_STRING				/* as Kafka Connect's StringConverter writes it: Struct{id=1} */
} TkKeyFormat;

/* The value of a delete in the envelope "unwrapped" */
typedef enum TkDeletes
{
	TK_DELETES_TOMBSTONE,		/* Kafka's null */
	TK_DELETES_NULL,			/* JSON's null */
	TK_DELETES_REWRITE,			/* the old row, and all rows have the field TK_DELETED_FIELD */
	TK_DELETES_DROP				/* there is no record */
} TkDeletes;

#define TK_DELETED_FIELD "__deleted"

/* A field of Debezium's envelope that an unwrapped record has, in its value or as a header */
typedef struct TkAddition
{
	int			field;			/* a result of tk_find_event_field() */
	const char *name;
} TkAddition;

typedef struct TkAdditions
{
	int			n;
	TkAddition *items;
} TkAdditions;

#define TK_ADDED_FIELDS_MAX 50
#define TK_ADDED_HEADERS_MAX 10

typedef struct TkRename
{
	const char *from;
	const char *to;
} TkRename;

/* New names for the fields of values */
typedef struct TkRenames
{
	int			n;
	TkRename   *items;
} TkRenames;

/* A field after the columns of a key, which tells apart the tables of a topic.  JSON escapes none of its characters. */
typedef struct TkKeyTag
{
	const char *field;			/* an identifier; NULL: there is no tag */
	const char *value;
} TkKeyTag;

static inline bool
tk_is_same_tag(const TkKeyTag *a, const TkKeyTag *b)
{
	if (a->field == NULL || b->field == NULL)
		return a->field == b->field;
	return strcmp(a->field, b->field) == 0 && strcmp(a->value, b->value) == 0;
}

typedef struct TkLayout
{
	TkKeyFormat key_format;
	bool		key_schemas;	/* of TK_KEY_JSON */
	bool		bare_key;		/* the key is the value of its only column; never with TK_KEY_LIKE_VALUE */
	TkDeletes	deletes;
	TkAdditions fields;
	TkAdditions headers;
	bool		like_debezium;	/* Debezium's conventions hold also where ours tell more */
	bool		snapshot_is_null;	/* source.snapshot of a change is null, and not its default "false" */
	bool		quotes_placeholder; /* the placeholder of a json column is itself JSON, namely a string */
	bool		context_headers;	/* add the headers __debezium.context.* */
	char	   *changed_header; /* names the columns that an UPDATE has changed; NULL: there is no such header */
	char	   *unchanged_header;	/* the same for the other columns */
} TkLayout;

#define TK_HEADER_NAME_MAX 255

static inline bool
tk_has_change_headers(const TkLayout *layout)
{
	return layout->changed_header != NULL || layout->unchanged_header != NULL;
}

/* Returns the name that a field has in values. */
extern const char *tk_rename_field(const TkRenames *renames, const char *name);

/*
 * Finds a field of Debezium's envelope by its path, such as "source.lsn", or by its name alone.  Returns -1 if there is
 * none.  The rows are no such fields.
 */
extern int	tk_find_event_field(const char *path);

#endif							/* TK_LAYOUT_H */
