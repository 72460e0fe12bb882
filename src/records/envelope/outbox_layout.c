/*
 * outbox_layout.c
 *	  Which columns of an outbox become which parts of its records.
 */
#include <string.h>

#include "records/envelope/outbox_layout.h"

TkOutboxFormat
tk_outbox_format(const TkOutboxLayout *layout, const TkOutboxPart *part)
{
	switch (part->role)
	{
		case TK_OUTBOX_ID:
		case TK_OUTBOX_HEADER:
			return layout->header_format;
		case TK_OUTBOX_KEY:
			return layout->key_format;
		case TK_OUTBOX_PAYLOAD:
		case TK_OUTBOX_FIELD:
			return layout->value_format;
		default:
			return TK_OUTBOX_RAW;
	}
}

/* The kinds from TK_KIND_BIT on are bit strings, geometries, vectors, maps, arrays and composites. */
const char *
tk_outbox_misfit(const TkOutboxLayout *layout, const TkOutboxPart *part, const TkType *type)
{
	TkKind		kind = type->kind;

	if (part->role == TK_OUTBOX_TIMESTAMP && kind != TK_KIND_TIMESTAMP && kind != TK_KIND_TIMESTAMPTZ)
		return "A record's timestamp needs the type timestamp or timestamptz";
	if (part->role == TK_OUTBOX_PARTITION && kind != TK_KIND_INTEGER && kind != TK_KIND_SMALLINT)
		return "A record's partition needs the type integer or smallint";
	if (part->role == TK_OUTBOX_PAYLOAD && layout->expand && kind != TK_KIND_JSON && kind != TK_KIND_TEXT)
		return "Only a payload of the type json, jsonb, text or varchar can be expanded";
	if (tk_outbox_format(layout, part) != TK_OUTBOX_STRING)
		return NULL;
	if (kind >= TK_KIND_BIT)
		return "The format \"string\" is only for texts, booleans, numbers and times";
	if (kind == TK_KIND_BYTEA && (part->role == TK_OUTBOX_KEY || part->role == TK_OUTBOX_PAYLOAD))
		return "The format \"string\" has no form for a bytea as key or value, whose bytes the format \"raw\" sends";
	return NULL;
}

const char *
tk_outbox_fill_topic(const char *pattern, const char *value, size_t len, char topic[TK_TOPIC_MAX + 1])
{
	size_t		used = 0;

	topic[0] = '\0';
	while (*pattern != '\0')
	{
		const char *mark = strstr(pattern, TK_OUTBOX_VALUE);
		size_t		constant = mark != NULL ? (size_t) (mark - pattern) : strlen(pattern);
		size_t		variable = mark != NULL ? len : 0;

		if (constant + variable > TK_TOPIC_MAX - used)
			return "the name is longer than 249 characters";
		memcpy(topic + used, pattern, constant);
		memcpy(topic + used + constant, value, variable);
		used += constant + variable;
		topic[used] = '\0';
		pattern += constant + (mark != NULL ? strlen(TK_OUTBOX_VALUE) : 0);
	}
	return tk_topic_problem(topic);
}

const char *
tk_outbox_constant_topic(const TkOutboxLayout *layout)
{
	return strstr(layout->topic, TK_OUTBOX_VALUE) == NULL ? layout->topic : NULL;
}
