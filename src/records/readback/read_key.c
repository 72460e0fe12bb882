/*
 * read_key.c
 *	  Turns bare keys and strings into JSON objects: see read_key.h.
 */
#include "records/envelope/encode_row.h"
#include "records/readback/read_key.h"
#include "records/readback/to_json.h"

void
tk_note_key_columns(TkSchemaPool *pool, const TkRelation *relation, TkKeyColumn **columns)
{
	const TkRowPlan *plan = ((const TkRowPlan *) relation->plan)->key_plan;

	for (int i = 0; plan != NULL && i < relation->nkeys; i++)
	{
		const TkColumn *column = &relation->columns[relation->keys[i]];
		const TkSchema *schema = plan->keys[i].schema;
		TkKind		kind = column->type.kind;
		TkKeyColumn **place = columns;

		while (*place != NULL && strcmp((*place)->name, column->name) != 0)
			place = &(*place)->next;
		if (*place != NULL || (*place = tk_schema_alloc(pool, sizeof(TkKeyColumn))) == NULL)
			continue;
		(*place)->name = tk_schema_copy(pool, column->name, strlen(column->name));
		(*place)->text = schema != NULL && schema->type == TK_SCHEMA_STRING;
		(*place)->object = kind == TK_KIND_NUMERIC || kind == TK_KIND_JSON || kind >= TK_KIND_POINT;
	}
}

bool
tk_read_bare_json(const TkKeyColumn *column, TkJson key, TkBuffer *out)
{
	size_t		start = out->len;
	TkJson		value;

	if (!tk_json_read(key.at, (size_t) (key.end - key.at), &value) || (tk_json_kind(value) == '{' && !column->object))
		return false;
	tk_begin_member(out, column->name, strlen(column->name));
	tk_buffer_append(out, value.at, (size_t) (value.end - value.at));
	tk_end_members(out, start, '{', '}');
	return true;
}

static void
append_member(const TkKeyColumn *column, const char *text, size_t len, TkBuffer *out)
{
	tk_begin_member(out, column->name, strlen(column->name));
	if (!column->text && (tk_is_json_number(text, len) || (len == 4 && memcmp(text, "true", 4) == 0) ||
						  (len == 5 && memcmp(text, "false", 5) == 0)))
		tk_buffer_append(out, text, len);
	else
		tk_json_string(out, text, len);
}

bool
tk_read_bare_string(const TkKeyColumn *column, const char *key, size_t len, TkBuffer *out)
{
	size_t		start = out->len;

	/* No text of PostgreSQL has a zero byte, and no number a brace: such keys are of another format. */
	if (len > 0 && (key[0] == '\0' || (key[0] == '{' && !column->text)))
		return false;
	append_member(column, key, len, out);
	tk_end_members(out, start, '{', '}');
	return true;
}

/* Returns the column, other than "except", whose name and an equals sign begin the text. */
static const TkKeyColumn *
find_named_column(const TkKeyColumn *columns, const TkKeyColumn *except, const char *at, const char *end)
{
	for (const TkKeyColumn *column = columns; column != NULL; column = column->next)
	{
		size_t		len = strlen(column->name);

		if (column != except && (size_t) (end - at) > len && memcmp(at, column->name, len) == 0 && at[len] == '=')
			return column;
	}
	return NULL;
}

bool
tk_read_struct_text(const TkKeyColumn *columns, const char *key, size_t len, TkBuffer *out)
{
	static const char head[] = TK_STRUCT_WORD "{";
	size_t		start = out->len;
	const char *at;
	const char *end;

	if (len < sizeof(head) || memcmp(key, head, sizeof(head) - 1) != 0 || key[len - 1] != '}')
		return false;
	for (at = key + sizeof(head) - 1, end = key + len - 1; at < end;)
	{
		const TkKeyColumn *column = find_named_column(columns, NULL, at, end);
		const char *value;

		/* Only the names of the columns can split the text, so the key of an earlier primary key stays whole. */
		if (column == NULL)
		{
			tk_begin_member(out, "", 0);
			tk_json_string(out, at, (size_t) (end - at));
			break;
		}
		value = at + strlen(column->name) + 1;
		for (at = value; at < end; at++)
		{
			if (*at == ',' && (!column->text || find_named_column(columns, column, at + 1, end) != NULL))
				break;
		}
		append_member(column, value, (size_t) (at - value), out);
		at++;
	}
	tk_end_members(out, start, '{', '}');
	return true;
}
