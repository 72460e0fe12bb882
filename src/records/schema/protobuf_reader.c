/*
 * protobuf_reader.c
 *	  Reads schemas in the language of Protocol Buffers: see schema_reader.h.
 *
 * protobuf_schema.c declares each message within the one that uses it.  A registry may return the text with other white
 * space and in another order.
 */
#include "records/format/protobuf.h"
#include "records/schema/schema_reader.h"
#include "records/text.h"
#include "records/value/value.h"

#define NUMBER_MAX 536870911

/* No column's field has a longer name.  protobuf_to_json.c compares names for each record. */
#define NAME_MAX_LEN 1000

typedef struct Reader
{
	TkSchemaPool *pool;
	const char *token;			/* a word, a string or a sign; empty at the end */
	size_t		len;
	bool		foreign;		/* see tk_read_foreign_protobuf_schema() */
} Reader;

/* A field or a nested message */
typedef struct Declaration
{
	TkSchema	schema;
	const char *type;			/* of a field, as it is written */
	struct Declaration *next;
} Declaration;

static bool
is_in_word(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || tk_is_digit(c) || c == '_' || c == '.';
}

static void
advance(Reader *r)
{
	const char *p = r->token + r->len;

	for (p += strspn(p, " \t\r\n"); p[0] == '/' && p[1] == '/'; p += strspn(p, " \t\r\n"))
		p += strcspn(p, "\n");
	r->token = p;
	if (is_in_word(*p))
	{
		while (is_in_word(*p))
			p++;
	}
	else if (*p == '"' && strchr(p + 1, '"') != NULL)
		p = strchr(p + 1, '"') + 1;
	else if (*p != '\0')
		p++;
	r->len = (size_t) (p - r->token);
}

/* Skips the token if it is this one. */
static bool
skip(Reader *r, const char *token)
{
	if (r->len != strlen(token) || memcmp(r->token, token, r->len) != 0)
		return false;
	advance(r);
	return true;
}

static const char *
take_token(Reader *r)
{
	const char *token = tk_schema_copy(r->pool, r->token, r->len);

	advance(r);
	return token;
}

/* Skips the rest of a statement, which may have options.  Returns whether one of them is "deprecated". */
static bool
end_statement(Reader *r)
{
	bool		deprecated = false;

	while (r->len > 0 && !skip(r, ";"))
	{
		if (skip(r, "deprecated"))
			deprecated = skip(r, "=") && skip(r, "true");
		else
			advance(r);
	}
	return deprecated;
}

static bool
read_field(Reader *r, Declaration *field)
{
	int64_t		number;

	if (skip(r, "map"))
	{
		field->schema.type = TK_SCHEMA_MAP;
		if (!skip(r, "<") || !skip(r, "string") || !skip(r, ",") || !skip(r, "string") || !skip(r, ">"))
			return false;
		field->type = "string";
	}
	else
	{
		if (skip(r, "repeated"))
			field->schema.type = TK_SCHEMA_ARRAY;
		else if (skip(r, "optional"))
			field->schema.optional = r->foreign;
		else if (!r->foreign)
			return false;
		field->type = take_token(r);
	}
	if (r->len > NAME_MAX_LEN)
		return false;
	field->schema.field = take_token(r);
	if (!skip(r, "=") || !tk_read_integer(r->token, r->len, &number) || number < 1 || number > NUMBER_MAX)
		return false;
	field->schema.number = (int) number;
	field->schema.deprecated = end_statement(r);
	return true;
}

static bool
is_decimal(const TkSchema *message)
{
	return strncmp(message->name, "Decimal", strlen("Decimal")) == 0 && message->nchildren == 2 &&
		message->children[0].number == TK_DECIMAL_VALUE && message->children[0].type == TK_SCHEMA_BYTES &&
		message->children[1].number == TK_DECIMAL_SCALE && message->children[1].type == TK_SCHEMA_INT32;
}

/* Finds a type among the scalars and the nested messages. */
static bool
find_type(const char *name, const Declaration *messages, TkSchema *type)
{
	static const TkSchema decimal = {.type = TK_SCHEMA_BYTES,.logical = TK_LOGICAL_DECIMAL};
	static const char *const scalars[] = {
		[TK_SCHEMA_STRING] = "string",
		[TK_SCHEMA_BOOLEAN] = "bool",
		[TK_SCHEMA_INT32] = "int32",
		[TK_SCHEMA_INT64] = "int64",
		[TK_SCHEMA_FLOAT] = "float",
		[TK_SCHEMA_DOUBLE] = "double",
		[TK_SCHEMA_BYTES] = "bytes"
	};
	const char *dot = strrchr(name, '.');

	for (size_t i = 0; i < sizeof(scalars) / sizeof(scalars[0]); i++)
	{
		type->type = (TkSchemaType) i;
		if (scalars[i] != NULL && strcmp(scalars[i], name) == 0)
			return true;
	}
	*type = decimal;
	if (strcmp(name + (name[0] == '.'), "confluent.type.Decimal") == 0)
		return true;
	while (messages != NULL && strcmp(messages->schema.name, dot != NULL ? dot + 1 : name) != 0)
		messages = messages->next;
	if (messages == NULL)
		return false;
	if (!is_decimal(&messages->schema))
		*type = messages->schema;
	type->message = messages->schema.name;
	return true;
}

static bool
make_field(TkSchemaPool *pool, const Declaration *declared, const Declaration *messages, TkSchema *field)
{
	TkSchema   *type = tk_schema_alloc(pool, sizeof(TkSchema));

	if (type == NULL || !find_type(declared->type, messages, type))
		return false;
	if (tk_protobuf_is_repeated(&declared->schema))
	{
		field->type = declared->schema.type;
		field->children = type;
		field->nchildren = 1;
		field->message = type->message;
	}
	else
		*field = *type;
	field->field = declared->schema.field;
	field->number = declared->schema.number;
	field->deprecated = declared->schema.deprecated;
	field->optional = declared->schema.optional;
	return true;
}

/* Reads a message from its name on. */
static bool
read_message(Reader *r, TkSchema *message, int depth)
{
	Declaration *fields = NULL; /* the last one first */
	Declaration *messages = NULL;
	TkSchema   *children;

	message->type = TK_SCHEMA_STRUCT;
	message->name = take_token(r);
	if (depth > TK_SCHEMA_DEPTH_MAX || !skip(r, "{"))
		return false;
	while (!skip(r, "}"))
	{
		Declaration *declared;
		bool		nested = skip(r, "message");
		Declaration **list = nested ? &messages : &fields;

		if (!nested && r->foreign && (skip(r, "option") || skip(r, "reserved")))
		{
			(void) end_statement(r);
			continue;
		}
		declared = tk_schema_alloc(r->pool, sizeof(Declaration));
		if (declared == NULL || !(nested ? read_message(r, &declared->schema, depth + 1) : read_field(r, declared)))
			return false;
		declared->next = *list;
		*list = declared;
		message->nchildren += !nested;
	}
	message->children = children = tk_schema_alloc(r->pool, sizeof(TkSchema) * (size_t) message->nchildren);
	for (int i = message->nchildren - 1; fields != NULL; i--, fields = fields->next)
	{
		if (children == NULL || !make_field(r->pool, fields, messages, &children[i]))
			return false;
	}
	return true;
}

static bool
read_file(TkSchemaPool *pool, const char *text, bool foreign, TkSchema *schema)
{
	Reader		r = {.pool = pool,.token = text,.foreign = foreign};
	const char *package = "";

	advance(&r);
	while (r.len > 0 && !skip(&r, "message"))
	{
		if (skip(&r, "package"))
			package = tk_schema_join(pool, take_token(&r), ".");
		(void) end_statement(&r);
	}
	if (!read_message(&r, schema, 0))
		return false;
	schema->name = tk_schema_join(pool, package, schema->name);
	return !pool->failed;
}

bool
tk_read_protobuf_schema(TkSchemaPool *pool, const char *text, TkSchema *schema)
{
	return read_file(pool, text, false, schema);
}

bool
tk_read_foreign_protobuf_schema(TkSchemaPool *pool, const char *text, TkSchema *schema)
{
	return read_file(pool, text, true, schema);
}
