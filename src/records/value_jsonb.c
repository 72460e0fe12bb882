/*
 * value_jsonb.c
 *	  Writes the text of a jsonb from the bytes that PostgreSQL stores.
 *
 * The text is that of jsonb_out(), which allocates for each string and number and is ten times slower.  It goes straight
 * into the record, with the escapes of the string that it may stand in.
 *
 * utils/jsonb.h describes the bytes.  They can't change, because pg_upgrade keeps them.  A container has a header, an
 * entry for each child, and the children's data.  An object has all its keys first, and then the values.  Every length
 * is checked here, nothing has to be aligned in memory, and there is no recursion.
 */
#include <stdlib.h>

#include "records/value.h"

#define WORD_SIZE		sizeof(uint32_t)

/* The header of a container */
#define HEADER_COUNT	0x0FFFFFFF
#define HEADER_SCALAR	0x10000000	/* an array without brackets around a single value */
#define HEADER_OBJECT	0x20000000

/* An entry has the child's type, and the length of its data or the offset of their end. */
#define ENTRY_SIZE		0x0FFFFFFF
#define ENTRY_IS_END	0x80000000
#define ENTRY_TYPE		0x70000000
#define ENTRY_STRING	0x00000000
#define ENTRY_NUMERIC	0x10000000
#define ENTRY_FALSE		0x20000000
#define ENTRY_TRUE		0x30000000
#define ENTRY_NULL		0x40000000
#define ENTRY_CONTAINER	0x50000000

/* PostgreSQL's limit for a text.  A numeric of 8 bytes can have 131072 digits, so a small jsonb can reach it. */
#define TEXT_MAX		((size_t) 0x3FFFFFFF)

/* More containers within each other than this get their memory from the heap. */
#define STACK_DEPTH		16

/* A container that is being written */
typedef struct JsonbLevel
{
	const char *entries;
	const char *data;
	size_t		size;			/* of the data */
	uint32_t	header;
	uint32_t	next;			/* number of the next element or pair */
	size_t		key_at;			/* offsets of its key and its value in the data */
	size_t		value_at;
} JsonbLevel;

typedef struct JsonbChild
{
	uint32_t	type;
	const char *data;
	size_t		len;
} JsonbChild;

static inline uint32_t
read_word(const char *words, size_t i)
{
	uint32_t	word;

	memcpy(&word, words + i * WORD_SIZE, WORD_SIZE);
	return word;
}

static inline bool
open_container(JsonbLevel *level, const char *bytes, size_t len)
{
	size_t		nkeys;
	size_t		head;

	if (len < WORD_SIZE)
		return false;
	level->header = read_word(bytes, 0);
	nkeys = (level->header & HEADER_OBJECT) != 0 ? level->header & HEADER_COUNT : 0;
	head = WORD_SIZE * (1 + nkeys + (level->header & HEADER_COUNT));
	if (head > len)
		return false;
	level->entries = bytes + WORD_SIZE;
	level->data = bytes + head;
	level->size = len - head;
	level->next = 0;
	level->key_at = 0;

	/* The values begin where the last key ends. */
	for (level->value_at = 0; nkeys > 0 && level->value_at <= level->size; nkeys--)
	{
		uint32_t	entry = read_word(level->entries, nkeys - 1);

		level->value_at += entry & ENTRY_SIZE;
		if ((entry & ENTRY_IS_END) != 0)
			break;
	}
	return level->value_at <= level->size;
}

/* Finds the child with this entry, whose data begin at *at, and moves *at to their end. */
static inline bool
read_child(const JsonbLevel *level, size_t number, size_t *at, JsonbChild *child)
{
	uint32_t	entry = read_word(level->entries, number);
	size_t		start = *at;

	*at = ((entry & ENTRY_IS_END) != 0 ? 0 : start) + (entry & ENTRY_SIZE);
	child->type = entry & ENTRY_TYPE;
	if (child->type == ENTRY_NUMERIC || child->type == ENTRY_CONTAINER)
		start = (start + WORD_SIZE - 1) & ~(WORD_SIZE - 1);
	if (start > *at || *at > level->size)
		return false;
	child->data = level->data + start;
	child->len = *at - start;
	return true;
}

static inline char *
write_quote(char *w, TkEscape escape)
{
	*w = '\\';
	w += escape != TK_ESCAPE_NONE;
	*w++ = '"';
	return w;
}

/* Appends a string.  "end" is that of the whole jsonb: up to there a block may be read beyond a short string. */
static inline __attribute__((always_inline)) void
append_string(TkBuffer *out, const JsonbChild *string, const char *end, TkEscape escape)
{
	char	   *w = tk_buffer_room(out, string->len + TK_BLOCK + 4);
	size_t		plain = 0;

	if (w == NULL)
		return;
	w = write_quote(w, escape);
	if ((size_t) (end - string->data) >= string->len + TK_BLOCK)
	{
		/* Stepping by a constant lets the processor load the next block before this one is tested. */
		for (size_t i = 0; i < string->len && plain == i; i += TK_BLOCK)
			plain = i + tk_copy_block(w + i, string->data + i, true);
	}
	if (plain >= string->len)
		w += string->len;
	else
	{
		tk_buffer_end_at(out, w + plain);
		tk_append_escaped_twice(out, string->data + plain, string->len - plain, escape);
		w = tk_buffer_room(out, 2);
		if (w == NULL)
			return;
	}
	tk_buffer_end_at(out, write_quote(w, escape));
}

/* Appends a numeric.  It begins with the header of a varlena, which has one byte or four. */
static inline bool
append_numeric(TkBuffer *out, const JsonbChild *numeric)
{
	const int	short_bit = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? 0x80 : 0x01;
	size_t		header = numeric->len > 0 && (numeric->data[0] & short_bit) != 0 ? 1 : 4;

	if (numeric->len < header)
		return false;
	tk_append_numeric_text(out, numeric->data + header, numeric->len - header);
	return true;
}

static inline bool
append_scalar(TkBuffer *out, const JsonbChild *child, const char *end, TkEscape escape)
{
	if (child->type == ENTRY_STRING)
		append_string(out, child, end, escape);
	else if (child->type == ENTRY_NUMERIC)
		return append_numeric(out, child);
	else if (child->type == ENTRY_FALSE)
		append_literal(out, "false");
	else if (child->type == ENTRY_TRUE)
		append_literal(out, "true");
	else if (child->type == ENTRY_NULL)
		append_literal(out, "null");
	else
		return false;
	return true;
}

/* Appends what comes before the next value of a container, and finds that value. */
static inline bool
begin_member(TkBuffer *out, JsonbLevel *level, const char *end, TkEscape escape, JsonbChild *value)
{
	size_t		number = level->next++;
	JsonbChild	key;

	if (number > 0)
		append_literal(out, ", ");
	if ((level->header & HEADER_OBJECT) != 0)
	{
		if (!read_child(level, number, &level->key_at, &key))
			return false;
		append_string(out, &key, end, escape);
		append_literal(out, ": ");
		number += level->header & HEADER_COUNT;
	}
	return read_child(level, number, &level->value_at, value);
}

/* "brackets" has that of an array and that of an object. */
static inline void
append_bracket(TkBuffer *out, const JsonbLevel *level, const char *brackets)
{
	if ((level->header & HEADER_SCALAR) == 0)
		tk_buffer_char(out, brackets[(level->header & HEADER_OBJECT) != 0]);
}

/* The containers around the one that is being written */
typedef struct JsonbStack
{
	size_t		depth;
	JsonbLevel	first[STACK_DEPTH];
	TkBuffer	further;
} JsonbStack;

static inline bool
push_level(JsonbStack *stack, JsonbLevel level)
{
	if (stack->depth < STACK_DEPTH)
		stack->first[stack->depth] = level;
	else
		tk_buffer_append(&stack->further, (const char *) &level, sizeof(level));
	stack->depth++;
	return !stack->further.failed;
}

static inline JsonbLevel
pop_level(JsonbStack *stack)
{
	JsonbLevel	level;

	if (--stack->depth < STACK_DEPTH)
		return stack->first[stack->depth];
	stack->further.len -= sizeof(level);
	memcpy(&level, stack->further.data + stack->further.len, sizeof(level));
	return level;
}

static bool
append_containers(TkBuffer *out, const TkValue *value, TkEscape escape, JsonbStack *stack)
{
	const char *end = value->data + value->len;
	size_t		start = out->len;
	JsonbLevel	level;
	JsonbChild	child;

	if (!open_container(&level, value->data, value->len))
		return false;
	append_bracket(out, &level, "[{");
	while (out->len - start <= TEXT_MAX)
	{
		if (level.next == (level.header & HEADER_COUNT))
		{
			append_bracket(out, &level, "]}");
			if (stack->depth == 0)
				return true;
			level = pop_level(stack);
		}
		else if (!begin_member(out, &level, end, escape, &child))
			return false;
		else if (child.type == ENTRY_CONTAINER)
		{
			if (!push_level(stack, level) || !open_container(&level, child.data, child.len))
				return false;
			append_bracket(out, &level, "[{");
		}
		else if (!append_scalar(out, &child, end, escape))
			return false;
	}
	return false;
}

void
tk_append_jsonb(TkBuffer *out, const TkValue *value, TkEscape escape)
{
	JsonbStack	stack;

	stack.depth = 0;
	stack.further = (TkBuffer) {0};
	if (!append_containers(out, value, escape, &stack))
		out->failed = true;
	free(stack.further.data);
}

static bool
is_space(char c)
{
	return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

bool
tk_is_json_null(const TkValue *value)
{
	const char *p = value->data;
	const char *end;

	if (value->kind == TK_VALUE_JSONB)
		return value->len >= 2 * WORD_SIZE && (read_word(p, 0) & HEADER_SCALAR) != 0 &&
			(read_word(p, 1) & ENTRY_TYPE) == ENTRY_NULL;
	if (value->kind != TK_VALUE_TEXT)
		return false;

	/* Type json keeps the white space around a value. */
	end = p + value->len;
	while (p < end && is_space(*p))
		p++;
	while (end > p && is_space(end[-1]))
		end--;
	return tk_text_equals(p, (size_t) (end - p), "null");
}
