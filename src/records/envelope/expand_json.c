/*
 * expand_json.c
 *	  Writes a JSON object as Debezium's outbox event router does when it expands a payload.
 *
 * The router reads the text into a tree, infers a schema of Kafka Connect from it, and writes the tree by that schema.
 * These are the three steps here too, because the bytes show all of them:
 *
 *	- Of members with the same name the last value stands in the first place.  Text after the object is ignored.
 *	- A number is an int32, an int64 or else a double, so 19.90 becomes 19.9.  A larger integer has no schema.
 *	- Null and [] have no type, so such members are left out.
 *	- The elements of an array must have one type.  Objects get each other's members, as nulls.  Of arrays within an
 *	  array only the first is looked at.
 *
 * The router merges the objects of an array in the order of a hash set that differs between its runs, and only their
 * upper level.  Here they are merged in their own order and on all levels, so that no member is lost.
 */
#include <stdio.h>
#include <stdlib.h>

#include "records/envelope/expand_json.h"
#include "records/json/json_scanner.h"
#include "records/json/string_json.h"
#include "records/text.h"
#include "records/value/value.h"
#include "records/value/value_form.h"

/* The router's parser refuses more. */
#define DEPTH_MAX	1000
#define NUMBER_MAX	1000

/* For the trees, and for the result: n objects with different members make n * n of them. */
#define BYTES_MAX	((size_t) 256 * 1024 * 1024)

/* Null has this type in the router's schemas, and JSON has no other use for it. */
#define TYPE_NULL	TK_SCHEMA_BYTES

/* A value, or a shape, which describes values */
typedef struct Node
{
	TkSchemaType type;
	bool		guessed;		/* a shape for null or [], which gives way to any other */
	bool		required;		/* a shape that was merged of different objects */
	TkJsonString text;			/* of a scalar value */
	struct Member *first;		/* of an object or array.  The shape of an array has one, for all elements. */
	struct Member *last;
	int			count;
} Node;

typedef struct Member
{
	const Node *owner;
	const char *name;			/* NULL in an array */
	Node	   *node;
	struct Member *next;
	struct Member *next_in_bucket;
} Member;

typedef struct Expander
{
	TkExpansion expansion;
	TkSchemaPool *pool;
	TkJsonScanner scanner;
	TkBuffer	scratch;
	Member	  **buckets;		/* the members of all objects, by owner and name */
	size_t		nbuckets;
	bool		unfit;			/* no schema describes the object */
	TkBuffer   *out;
	size_t		start;			/* of the object in "out" */
} Expander;

static bool
has_failed(const Expander *x)
{
	return x->unfit || x->scanner.failed || x->pool->failed || x->scratch.failed || x->out->failed;
}

/*
 * Trees
 */

/* Returns NULL if there is no memory. */
static Node *
make_node(Expander *x, TkSchemaType type)
{
	Node	   *node = tk_schema_alloc(x->pool, sizeof(Node));

	if (node != NULL)
		node->type = type;
	return node;
}

static Member **
find_bucket(const Expander *x, const Node *owner, const char *name)
{
	uint64_t	hash = (uintptr_t) owner;

	for (; *name != '\0'; name++)
		hash = (hash ^ (unsigned char) *name) * UINT64_C(0x100000001b3);
	return &x->buckets[(hash ^ hash >> 32) % x->nbuckets];
}

static Member *
find_member(const Expander *x, const Node *owner, const char *name)
{
	Member	   *member = *find_bucket(x, owner, name);

	while (member != NULL && (member->owner != owner || strcmp(member->name, name) != 0))
		member = member->next_in_bucket;
	return member;
}

static void
add_member(Expander *x, Node *owner, const char *name, Node *node)
{
	Member	   *member = tk_schema_alloc(x->pool, sizeof(Member));

	if (member == NULL)
		return;
	member->owner = owner;
	member->name = name;
	member->node = node;
	*(owner->last != NULL ? &owner->last->next : &owner->first) = member;
	owner->last = member;
	owner->count++;
	if (name != NULL)
	{
		Member	  **bucket = find_bucket(x, owner, name);

		member->next_in_bucket = *bucket;
		*bucket = member;
	}
}

/*
 * Step 1: the text becomes values
 */
static bool
is_integer(TkJsonString number)
{
	for (size_t i = 0; i < number.len; i++)
	{
		if (!tk_is_digit(number.data[i]) && number.data[i] != '-')
			return false;
	}
	return true;
}

/* Tells whether an integer is at most "max", or at least -max - 1. */
static bool
is_within(TkJsonString number, uint64_t max)
{
	bool		negative = number.data[0] == '-';
	uint64_t	size = 0;

	if (number.len - negative > 19)
		return false;
	for (size_t i = negative; i < number.len; i++)
		size = size * 10 + (uint64_t) (number.data[i] - '0');
	return size <= max + negative;
}

static TkSchemaType
find_number_type(TkJsonString number)
{
	if (!is_integer(number) || !is_within(number, INT64_MAX))
		return TK_SCHEMA_DOUBLE;
	return is_within(number, INT32_MAX) ? TK_SCHEMA_INT32 : TK_SCHEMA_INT64;
}

static Node *
read_scalar(Expander *x, char first)
{
	TkJsonScanner *s = &x->scanner;
	TkJsonString text = {.data = s->at};
	Node	   *node;

	if (first == '"')
		tk_scan_string(s, &text);
	else
	{
		tk_scan_value(s, 0);
		text.len = (size_t) (s->at - text.data);
	}
	if (s->failed)
		return NULL;
	node = make_node(x, first == '"' ? TK_SCHEMA_STRING : first == 'n' ? TYPE_NULL :
					 first == 't' || first == 'f' ? TK_SCHEMA_BOOLEAN : find_number_type(text));
	if (node != NULL)
		node->text = text;
	return node;
}

static const char *
read_name(Expander *x)
{
	TkJsonString name;

	tk_scan_name(&x->scanner, &name);
	if (name.escapes)
		tk_unescape_string(&name, &x->scratch);
	x->unfit = x->unfit || name.escapes;
	return tk_schema_copy(x->pool, name.data, name.len);
}

/* After a failure the result is incomplete, or NULL. */
static Node *
read_value(Expander *x, int depth)
{
	TkJsonScanner *s = &x->scanner;
	char		first = tk_scan_peek(s);
	char		close = first == '{' ? '}' : ']';
	Node	   *node;

	if (first != '{' && first != '[')
		return read_scalar(x, first);
	x->unfit = x->unfit || depth >= DEPTH_MAX;
	node = make_node(x, first == '{' ? TK_SCHEMA_STRUCT : TK_SCHEMA_ARRAY);
	for (bool more = tk_scan_open(s, close); more && !has_failed(x); more = tk_scan_more(s, close))
	{
		const char *name = first == '{' ? read_name(x) : NULL;
		Node	   *value = read_value(x, depth + 1);
		Member	   *namesake = name != NULL ? find_member(x, node, name) : NULL;

		if (namesake != NULL)
			namesake->node = value;
		else
			add_member(x, node, name, value);
	}
	return node;
}

/*
 * Step 2: values get shapes
 */
static Node *infer_shape(Expander *x, const Node *value);

static bool
are_same_shape(const Node *a, const Node *b)
{
	if (a->type != b->type || a->required != b->required || a->count != b->count)
		return false;
	for (const Member *m = a->first, *n = b->first; m != NULL; m = m->next, n = n->next)
	{
		if ((m->name != NULL && strcmp(m->name, n->name) != 0) || !are_same_shape(m->node, n->node))
			return false;
	}
	return true;
}

/* Returns a shape made of the parts of both.  If their types conflict, step 3 finds a value that doesn't fit. */
static Node *
merge_shapes(Expander *x, Node *left, Node *right)
{
	if (left->guessed && right->type != TYPE_NULL)
		return right;
	if (left->type != right->type || right->guessed)
		return left;
	for (const Member *member = right->first; member != NULL; member = member->next)
	{
		Member	   *known = member->name != NULL ? find_member(x, left, member->name) : left->first;

		if (known != NULL)
			known->node = merge_shapes(x, known->node, member->node);
		else
			add_member(x, left, member->name, member->node);
	}
	return left;
}

/* Returns the shape of the elements of an array that has some. */
static Node *
infer_elements(Expander *x, const Node *array)
{
	const Node *sample = array->first->node;
	Node	   *shape;

	for (const Member *member = array->first; member != NULL; member = member->next)
	{
		if (sample->type == TYPE_NULL)
			sample = member->node;
		else if (member->node->type != TYPE_NULL && member->node->type != sample->type)
			x->unfit = true;
	}
	shape = infer_shape(x, sample);
	x->unfit = x->unfit || shape == NULL;
	for (const Member *member = array->first; member != NULL && !has_failed(x); member = member->next)
	{
		Node	   *other;

		if (member->node->type != TK_SCHEMA_STRUCT || member->node == sample)
			continue;
		other = infer_shape(x, member->node);
		if (has_failed(x) || are_same_shape(shape, other))
			continue;
		shape = merge_shapes(x, shape, other);
		shape->required = true;
	}
	return shape;
}

/* Returns NULL if the value has no shape, and is left out.  After a failure the result is incomplete, or NULL. */
static Node *
infer_shape(Expander *x, const Node *value)
{
	bool		empty_array = value->type == TK_SCHEMA_ARRAY && value->count == 0;
	Node	   *shape;

	if ((value->type == TYPE_NULL && !x->expansion.keep_nulls) || (empty_array && !x->expansion.keep_empty_arrays))
		return NULL;
	shape = make_node(x, value->type);
	if (shape == NULL)
		return NULL;
	shape->guessed = value->type == TYPE_NULL || empty_array;
	if (value->type == TK_SCHEMA_ARRAY)
	{
		add_member(x, shape, NULL, empty_array ? make_node(x, TK_SCHEMA_STRING) : infer_elements(x, value));
		return shape;
	}
	for (const Member *member = value->first; member != NULL && !has_failed(x); member = member->next)
	{
		Node	   *field = infer_shape(x, member->node);

		if (field == NULL)
			continue;
		x->unfit = x->unfit || member->name[0] == '\0';
		add_member(x, shape, member->name, field);
	}
	return shape;
}

static bool
is_blank(const char *name)
{
	return name == NULL || name[strspn(name, " \t\n\v\f\r")] == '\0';
}

/* A struct is named by the path to it.  Within an array of arrays the path begins anew, with NULL. */
static TkSchema
make_schema(Expander *x, const Node *shape, const char *path)
{
	TkSchema	schema = {.type = shape->type,.optional = !shape->required};
	TkSchema   *children = shape->count > 0 ? tk_schema_alloc(x->pool, sizeof(TkSchema) * (size_t) shape->count) : NULL;
	const char *prefix = "";

	if (shape->type == TK_SCHEMA_STRUCT)
	{
		schema.name = path;
		prefix = is_blank(path) ? "" : tk_schema_join(x->pool, path, ".");
	}
	schema.children = children;
	for (const Member *member = shape->first; member != NULL && children != NULL; member = member->next)
	{
		const char *below = member->node->type == TK_SCHEMA_STRUCT ? path : NULL;

		if (member->name != NULL)
			below = tk_schema_join(x->pool, prefix, member->name);
		children[schema.nchildren] = make_schema(x, member->node, below);
		children[schema.nchildren++].field = member->name;
	}
	return schema;
}

/*
 * Step 3: values are written by their shapes
 */

/* Appends the escape that begins at p as Jackson writes its character.  Returns the escape's end. */
static const char *
append_escape(Expander *x, const char *p)
{
	size_t		len = p[1] == 'u' ? 6 : 2;
	int			code = p[1] == 'u' ? tk_hex_byte(p + 2) * 256 + tk_hex_byte(p + 4) : -1;
	char		text[16];
	const char *at = text;

	if (code == 0 || (code >= 0xD800 && code <= 0xDFFF))
	{
		snprintf(text, sizeof(text), "\\u%04X", (unsigned) code);
		tk_buffer_string(x->out, text);
		return p + len;
	}
	snprintf(text, sizeof(text), "\"%.*s\"", (int) len, p);
	x->scratch.len = 0;
	(void) tk_read_json_string(&at, text + len + 2, &x->scratch);
	tk_append_text(x->out, x->scratch.data, x->scratch.len, TK_ESCAPE_JACKSON_UTF8);
	return p + len;
}

static void
append_string(Expander *x, TkJsonString string)
{
	const char *p = string.data;
	const char *end = p + string.len;

	tk_buffer_char(x->out, '"');
	while (p < end)
	{
		const char *escape = string.escapes ? memchr(p, '\\', (size_t) (end - p)) : NULL;

		tk_append_text(x->out, p, (size_t) ((escape != NULL ? escape : end) - p), TK_ESCAPE_JACKSON_UTF8);
		p = escape != NULL ? append_escape(x, escape) : end;
	}
	tk_buffer_char(x->out, '"');
}

static void
append_double(Expander *x, TkJsonString text)
{
	x->scratch.len = 0;
	tk_buffer_append(&x->scratch, text.data, text.len);
	tk_buffer_char(&x->scratch, '\0');
	x->unfit = x->unfit || is_integer(text) || text.len > NUMBER_MAX;
	if (!has_failed(x))
		tk_append_shortest(x->out, strtod(x->scratch.data, NULL), false);
}

static void append_value(Expander *x, const Node *value, const Node *shape);

static void
append_object(Expander *x, const Node *object, const Node *shape)
{
	tk_buffer_char(x->out, '{');
	for (const Member *field = shape->first; field != NULL && !has_failed(x); field = field->next)
	{
		const Member *member = find_member(x, object, field->name);

		if (field != shape->first)
			tk_buffer_char(x->out, ',');
		tk_json_text(x->out, field->name, strlen(field->name), TK_STYLE_DEBEZIUM);
		tk_buffer_char(x->out, ':');
		append_value(x, member != NULL ? member->node : NULL, field->node);
	}
	tk_buffer_char(x->out, '}');
	if (x->out->len - x->start > BYTES_MAX)
		x->out->failed = true;
}

static void
append_array(Expander *x, const Node *array, const Node *shape)
{
	tk_buffer_char(x->out, '[');
	for (const Member *element = array->first; element != NULL && !has_failed(x); element = element->next)
	{
		if (element != array->first)
			tk_buffer_char(x->out, ',');
		append_value(x, element->node, shape->first->node);
	}
	tk_buffer_char(x->out, ']');
}

/* "value" is NULL for a member that its object lacks. */
static void
append_value(Expander *x, const Node *value, const Node *shape)
{
	if (value == NULL || value->type == TYPE_NULL)
	{
		x->unfit = x->unfit || shape->required;
		append_literal(x->out, "null");
	}
	else if (value->type != shape->type)
		x->unfit = true;
	else if (value->type == TK_SCHEMA_STRUCT)
		append_object(x, value, shape);
	else if (value->type == TK_SCHEMA_ARRAY)
		append_array(x, value, shape);
	else if (value->type == TK_SCHEMA_STRING)
		append_string(x, value->text);
	else if (value->type == TK_SCHEMA_DOUBLE)
		append_double(x, value->text);
	else if (tk_string_is(value->text, "-0"))
		tk_buffer_char(x->out, '0');
	else
		tk_buffer_append(x->out, value->text.data, value->text.len);
}

bool
tk_expand_json(TkBuffer *out, const char *text, size_t len, TkExpansion expansion, TkSchemaPool *pool,
			   const char *name, TkSchema *schema)
{
	Expander	x = {
		.expansion = expansion,.pool = pool,.scanner = {.at = text,.end = text + len},.out = out,.start = out->len
	};
	const Node *object = NULL;
	const Node *shape = NULL;

	if (len == 0 || text[0] != '{')
		return false;
	pool->limit = BYTES_MAX;
	x.nbuckets = len / 16 + 1;
	x.buckets = tk_schema_alloc(pool, x.nbuckets * sizeof(Member *));
	if (!has_failed(&x))
		object = read_value(&x, 0);
	if (!has_failed(&x))
		shape = infer_shape(&x, object);
	if (!has_failed(&x))
		append_value(&x, object, shape);
	if (!has_failed(&x) && schema != NULL)
		*schema = make_schema(&x, shape, name);
	out->failed = out->failed || pool->failed || x.scratch.failed;
	tk_buffer_free(&x.scratch);
	if (!has_failed(&x))
		return true;
	out->len = x.start;
	return false;
}
