/*
 * outbox_layout.h
 *	  Which columns of an outbox become which parts of its records.  Pure C.
 *
 * Sessions check a table by its layout, and workers make a plan of it.  All texts are UTF-8.
 */
#ifndef TK_OUTBOX_LAYOUT_H
#define TK_OUTBOX_LAYOUT_H

#include "records/change.h"
#include "records/envelope/expand_json.h"
#include "records/route.h"

/* Stands in a layout's topic for the value of the column that routes. */
#define TK_OUTBOX_VALUE "{value}"

#define TK_OUTBOX_HEADERS_MAX	16
#define TK_OUTBOX_FIELDS_MAX	64

/* The formats of keys, values and headers, with the converters of Kafka Connect that they equal */
typedef enum TkOutboxFormat
{
	TK_OUTBOX_RAW,				/* PostgreSQL's text, or the bytes of a bytea */
	TK_OUTBOX_STRING,			/* StringConverter, SimpleHeaderConverter */
	TK_OUTBOX_JSON,				/* JsonConverter */
	TK_OUTBOX_JSON_WITH_SCHEMA
} TkOutboxFormat;

typedef enum TkOutboxRole
{
	TK_OUTBOX_ID,
	TK_OUTBOX_ROUTE_BY,
	TK_OUTBOX_KEY,
	TK_OUTBOX_PAYLOAD,
	TK_OUTBOX_TIMESTAMP,
	TK_OUTBOX_PARTITION,
	TK_OUTBOX_HEADER,			/* from here on a role may have any number of parts */
	TK_OUTBOX_FIELD
} TkOutboxRole;

typedef struct TkOutboxPart
{
	TkOutboxRole role;
	const char *column;			/* NULL: records don't have this part */
	const char *name;			/* of a header or field */
} TkOutboxPart;

typedef struct TkOutboxLayout
{
	const char *topic;
	const struct List *rules;	/* of TkTopicRule, which emit/outbox.c applies to that topic */
	bool		own_topic;		/* options have set one of these two */
	int			nparts;
	const TkOutboxPart *parts;	/* one for each role before TK_OUTBOX_HEADER, at its index; then headers and
								 * fields */
	bool		has_fields;		/* the value is an object of the payload and the fields */
	TkOutboxFormat key_format;
	TkOutboxFormat value_format;
	TkOutboxFormat header_format;	/* raw or string */
	bool		expand;			/* a payload that is a JSON object is written as one, and not as a string */
	TkExpansion expansion;
	bool		tombstones;		/* a payload that is null or blank makes the value null */
} TkOutboxLayout;

/* Returns the format in which a part is written. */
extern TkOutboxFormat tk_outbox_format(const TkOutboxLayout *layout, const TkOutboxPart *part);

/* Returns NULL if a column of this type can be the part, or else why not: a static sentence without its period. */
extern const char *tk_outbox_misfit(const TkOutboxLayout *layout, const TkOutboxPart *part, const TkType *type);

/* Writes the topic for a value of the column that routes.  Returns NULL, or a static reason why there is none. */
extern const char *tk_outbox_fill_topic(const char *pattern, const char *value, size_t len,
										char topic[TK_TOPIC_MAX + 1]);

/* Returns the topic of all records; NULL: it depends on the row. */
extern const char *tk_outbox_constant_topic(const TkOutboxLayout *layout);

#endif							/* TK_OUTBOX_LAYOUT_H */
