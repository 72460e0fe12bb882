/*
 * schema.c
 *	  The memory and the names of schemas.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "records/buffer.h"
#include "records/schema/schema.h"
#include "records/text.h"

typedef struct TkSchemaBlock
{
	struct TkSchemaBlock *next;
	void	   *content[];		/* pointers need the strictest alignment of all parts */
} TkSchemaBlock;

void *
tk_schema_alloc(TkSchemaPool *pool, size_t size)
{
	TkSchemaBlock *block = NULL;

	pool->size += sizeof(TkSchemaBlock) + size;
	if (pool->limit == 0 || pool->size <= pool->limit)
		block = calloc(1, sizeof(TkSchemaBlock) + size);
	if (block == NULL)
	{
		pool->failed = true;
		return NULL;
	}
	block->next = pool->blocks;
	pool->blocks = block;
	return block->content;
}

const char *
tk_schema_join(TkSchemaPool *pool, const char *a, const char *b)
{
	size_t		size = strlen(a) + strlen(b) + 1;
	char	   *joined = tk_schema_alloc(pool, size);

	if (joined == NULL)
		return "";
	snprintf(joined, size, "%s%s", a, b);
	return joined;
}

const char *
tk_schema_copy(TkSchemaPool *pool, const char *text, size_t len)
{
	char	   *copy = tk_schema_alloc(pool, len + 1);

	if (copy == NULL)
		return "";
	if (len > 0)
		memcpy(copy, text, len);
	return copy;
}

const char *
tk_schema_number(TkSchemaPool *pool, int n)
{
	char		digits[16];

	return tk_schema_copy(pool, digits, (size_t) snprintf(digits, sizeof(digits), "%d", n));
}

static bool
is_letter(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

/* Is the character valid in an identifier, or between the parts of a name?  "first": it begins a part. */
static bool
is_valid(char c, bool first, bool dots)
{
	return is_letter(c) || (!first && (tk_is_digit(c) || (dots && c == '.')));
}

/*
 * Appends underscores for a character that isn't valid.  Java counts characters
 * in UTF-16, so one beyond U+FFFF gets two.  A digit stays behind its underscore.
 */
static void
replace_char(TkBuffer *out, char c)
{
	if (((unsigned char) c & 0xC0) == 0x80)
		return;
	tk_buffer_char(out, '_');
	if (((unsigned char) c & 0xF8) == 0xF0)
		tk_buffer_char(out, '_');
	if (tk_is_digit(c))
		tk_buffer_char(out, c);
}

static bool
is_identifier(const char *name, bool dots)
{
	bool		first = true;

	for (; *name != '\0' && is_valid(*name, first, dots); name++)
		first = *name == '.';
	return *name == '\0' && !first;
}

bool
tk_is_identifier(const char *name)
{
	return is_identifier(name, false);
}

static const char *
make_identifier(TkSchemaPool *pool, const char *name, bool dots)
{
	TkBuffer	changed = {0};
	const char *result = name;
	const char *p;
	bool		first = true;

	if (is_identifier(name, dots))
		return name;
	for (p = name; *p != '\0'; p++)
	{
		if (is_valid(*p, first, dots))
			tk_buffer_char(&changed, *p);
		else
			replace_char(&changed, *p);
		first = (dots && *p == '.') || changed.len == 0;	/* a stray byte of SQL_ASCII leaves nothing */
	}
	if (first)
		tk_buffer_char(&changed, '_');
	pool->failed = pool->failed || changed.failed;
	result = tk_schema_copy(pool, changed.data, changed.len);
	tk_buffer_free(&changed);
	return result;
}

const char *
tk_schema_identifier(TkSchemaPool *pool, const char *name)
{
	return make_identifier(pool, name, true);
}

const char *
tk_field_identifier(TkSchemaPool *pool, const char *name)
{
	return make_identifier(pool, name, false);
}

typedef struct NameSlot
{
	const char *name;			/* NULL: the slot is free */
	int			number;
} NameSlot;

/* A hash table with open addressing, which is never more than half full */
typedef struct NameTable
{
	NameSlot   *slots;
	size_t		size;
} NameTable;

static NameTable
make_name_table(TkSchemaPool *pool, int n)
{
	NameTable	table = {.size = 2 * (size_t) n + 1};

	table.slots = tk_schema_alloc(pool, sizeof(NameSlot) * table.size);
	return table;
}

/* Returns the slot that has the name, or the free one where it belongs. */
static NameSlot *
find_slot(NameTable table, const char *name)
{
	uint32_t	hash = 2166136261U; /* FNV-1a */
	size_t		i;

	for (const char *p = name; *p != '\0'; p++)
		hash = (hash ^ (unsigned char) *p) * 16777619U;
	for (i = hash % table.size; table.slots[i].name != NULL; i = (i + 1) % table.size)
	{
		if (strcmp(table.slots[i].name, name) == 0)
			break;
	}
	return &table.slots[i];
}

/* Takes the identifier, or else the first free one of identifier_2, identifier_3 and so on.  Its slot counts these. */
static const char *
take_field(TkSchemaPool *pool, NameTable taken, const char *identifier)
{
	NameSlot   *first = find_slot(taken, identifier);
	NameSlot   *slot = first;
	const char *field = identifier;

	while (slot->name != NULL && !pool->failed)
	{
		field = tk_schema_join(pool, tk_schema_join(pool, identifier, "_"), tk_schema_number(pool, 2 + first->number++));
		slot = find_slot(taken, field);
	}
	slot->name = field;
	return field;
}

/* Columns are in the order in which they were added, so a new column never changes the field of an older one. */
void
tk_name_fields(TkSchemaPool *pool, TkFieldName *names, int n, const TkFieldName *given, int ngiven)
{
	NameTable	taken = make_name_table(pool, n + ngiven);
	NameTable	owners = make_name_table(pool, ngiven);

	for (int i = 0; i < ngiven && !pool->failed; i++)
	{
		NameSlot   *slot = find_slot(taken, given[i].field);

		/* Two transactions may have stored the same field at the same time. */
		if (slot->name != NULL)
			continue;
		slot->name = given[i].field;
		if (given[i].column != NULL)
			*find_slot(owners, given[i].column) = (NameSlot)
		{
			given[i].column, i
		};
	}
	for (int i = 0; i < n; i++)
	{
		const NameSlot *owner = pool->failed ? NULL : find_slot(owners, names[i].column);

		if (owner == NULL)
			names[i].field = "";
		else if (owner->name != NULL)
			names[i].field = given[owner->number].field;
		else
			names[i].field = take_field(pool, taken, tk_field_identifier(pool, names[i].column));
	}
}

void
tk_schema_free(TkSchemaPool *pool)
{
	while (pool->blocks != NULL)
	{
		TkSchemaBlock *next = pool->blocks->next;

		free(pool->blocks);
		pool->blocks = next;
	}
}
