/*
 * value_jsonb.c
 *	  Writes the text of a jsonb from the bytes that PostgreSQL stores.
 *
 * The text is that of jsonb_out(), which allocates for each string and number.  Here it goes straight into the
 * record, with the escapes of the string that it may stand in.
 *
 * utils/jsonb.h describes the bytes.  They can't change, because pg_upgrade keeps them.  A container has a header, an
 * entry for each child, and the children's data.  An object has all its keys first, and then the values.  Every length
 * is checked here, nothing has to be aligned in memory, and there is no recursion.
 */
#include "records/value/value.h"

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

/* Room for a member apart from its strings: separators, quotes, "false", and the rest of a block */
#define MEMBER_ROOM		(16 + TK_BLOCK)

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

/* What doesn't change while a jsonb is written */
typedef struct JsonbWriter
{
	TkBuffer   *out;
	TkEscape	escape;
	const char *end;			/* of the whole jsonb: up to there a block may be read beyond a string */
} JsonbWriter;

static inline char *
write_quote(char *w, TkEscape escape)
{
	*w = '\\';
	w += escape != TK_ESCAPE_NONE;
	*w++ = '"';
	return w;
}

/*
 * Writes a string, for which there is room as long as it needs no escapes.  If it does, "room" bytes are reserved again
 * after it.  Returns NULL if there is no memory.
 */
static inline __attribute__((always_inline))
char *
write_string(char *w, JsonbWriter writer, JsonbChild string, size_t room)
{
	size_t		plain = 0;

	w = write_quote(w, writer.escape);
	if ((size_t) (writer.end - string.data) >= string.len + TK_BLOCK)
	{
		/* Stepping by a constant lets the processor load the next block before this one is tested. */
		for (size_t i = 0; i < string.len && plain == i; i += TK_BLOCK)
			plain = i + tk_copy_block(w + i, string.data + i, true);
	}
	if (__builtin_expect(plain >= string.len, 1))
		return write_quote(w + string.len, writer.escape);

	tk_buffer_end_at(writer.out, w + plain);
	tk_append_escaped_twice(writer.out, string.data + plain, string.len - plain, writer.escape);
	w = tk_buffer_room(writer.out, room);
	return w != NULL ? write_quote(w, writer.escape) : NULL;
}

/* Appends a numeric.  It begins with the header of a varlena, which has one byte or four. */
static inline bool
append_numeric(TkBuffer *out, JsonbChild numeric)
{
	const int	short_bit = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? 0x80 : 0x01;
	size_t		header = numeric.len > 0 && (numeric.data[0] & short_bit) != 0 ? 1 : 4;

	if (numeric.len < header)
		return false;
	tk_append_numeric_text(out, numeric.data + header, numeric.len - header);
	return true;
}

/* Appends the next element or pair of a container.  A value that is a container is only found, and not appended. */
static inline bool
append_member(JsonbWriter writer, JsonbLevel *level, JsonbChild *value)
{
	bool		object = (level->header & HEADER_OBJECT) != 0;
	size_t		number = level->next++;
	JsonbChild	key = {0};
	size_t		room;
	char	   *w;

	if ((object && !read_child(level, number, &level->key_at, &key)) ||
		!read_child(level, object ? number + (level->header & HEADER_COUNT) : number, &level->value_at, value))
		return false;
	room = key.len + (value->type == ENTRY_STRING ? value->len : 0) + MEMBER_ROOM;
	w = tk_buffer_room(writer.out, room);
	if (w == NULL)
		return false;
	if (number > 0)
		w = write_literal(w, ", ");
	if (object)
	{
		w = write_string(w, writer, key, room);
		if (w == NULL)
			return false;
		w = write_literal(w, ": ");
	}

	if (value->type == ENTRY_STRING)
		w = write_string(w, writer, *value, MEMBER_ROOM);
	else if (value->type == ENTRY_FALSE)
		w = write_literal(w, "false");
	else if (value->type == ENTRY_TRUE)
		w = write_literal(w, "true");
	else if (value->type == ENTRY_NULL)
		w = write_literal(w, "null");
	if (w == NULL || value->type > ENTRY_CONTAINER)
		return false;
	tk_buffer_end_at(writer.out, w);
	return value->type != ENTRY_NUMERIC || append_numeric(writer.out, *value);
}

/* "brackets" has that of an array and that of an object. */
static inline void
append_bracket(TkBuffer *out, const JsonbLevel *level, const char *brackets)
{
	if ((level->header & HEADER_SCALAR) == 0)
		tk_buffer_char(out, brackets[(level->header & HEADER_OBJECT) != 0]);
}

/* The open containers, the outermost first */
typedef struct JsonbStack
{
	JsonbLevel	first[STACK_DEPTH];
	TkBuffer	further;
} JsonbStack;

/* Returns the memory for the container at this depth, from 0; NULL if there is none. */
static inline JsonbLevel *
find_level(JsonbStack *stack, size_t depth)
{
	if (depth < STACK_DEPTH)
		return &stack->first[depth];
	stack->further.len = (depth - STACK_DEPTH) * sizeof(JsonbLevel);
	return (JsonbLevel *) tk_buffer_room(&stack->further, sizeof(JsonbLevel));
}

static bool
append_containers(TkBuffer *out, const TkValue *value, TkEscape escape, JsonbStack *stack)
{
	JsonbWriter writer = {out, escape, value->data + value->len};
	JsonbLevel *level = stack->first;
	size_t		limit = out->len + TEXT_MAX;
	size_t		depth = 0;
	JsonbChild	child;

	if (!open_container(level, value->data, value->len))
		return false;
	append_bracket(out, level, "[{");
	while (out->len <= limit)
	{
		if (level->next == (level->header & HEADER_COUNT))
		{
			append_bracket(out, level, "]}");
			if (depth == 0)
				return true;
			level = find_level(stack, --depth);
		}
		else if (!append_member(writer, level, &child))
			return false;
		else if (child.type == ENTRY_CONTAINER)
		{
			level = find_level(stack, ++depth);
			if (level == NULL || !open_container(level, child.data, child.len))
				return false;
			append_bracket(out, level, "[{");
		}
	}
	return false;
}

void
tk_append_jsonb(TkBuffer *out, const TkValue *value, TkEscape escape)
{
	JsonbStack	stack;

	memset(&stack.further, 0, sizeof(stack.further));
	if (!append_containers(out, value, escape, &stack))
		out->failed = true;
	if (stack.further.data != NULL)
		tk_buffer_free(&stack.further);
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
