/*
 * key_tag.c
 *	  The field that follows the columns of a key, and tells apart the tables of a topic.
 *
 * It is the same for all rows of a table.  So the format writes it once, into the plan, and a key only copies it.
 */
#include "records/envelope/encode_row.h"
#include "records/format/protobuf.h"

/* Its number in Protobuf, which no column has */
#define TAG_NUMBER (TK_PG_JSON - 1)

void
tk_add_tag_schema(TkRowPlan *plan, const TkKeyTag *tag)
{
	TkSchema   *key = &plan->key_schema;
	TkSchema   *fields = tk_schema_alloc(&plan->pool, sizeof(TkSchema) * (size_t) (key->nchildren + 1));

	if (fields == NULL)
		return;
	for (int i = 0; i < key->nchildren; i++)
		fields[i] = key->children[i];
	fields[key->nchildren].type = TK_SCHEMA_STRING;
	fields[key->nchildren].field = tag->field;
	fields[key->nchildren].number = TAG_NUMBER;
	key->children = fields;
	key->nchildren++;
}

static bool
has_clashing_column(const TkRowPlan *plan, const TkRelation *relation)
{
	const char *tag = relation->key_tag.field;

	for (int i = 0; i < relation->nkeys; i++)
	{
		const TkSchema *schema = plan->keys[i].schema;
		const char *field = schema != NULL ? schema->field : relation->columns[relation->keys[i]].name;

		if (plan->writer->indexed ? tk_protobuf_names_clash(field, false, tag, false) : strcmp(field, tag) == 0)
			return true;
	}
	return false;
}

void
tk_plan_key_tag(TkRowPlan *plan, const TkRelation *relation)
{
	const TkKeyTag *tag = &relation->key_tag;
	const TkSchema *key = &plan->key_schema;
	TkColumn	column = {.name = tag->field,.type = {.kind = TK_KIND_TEXT,.typmod = -1},.not_null = true};
	TkColumnPlan planned = {.sent = true,.schema = key->nchildren > 0 ? &key->children[key->nchildren - 1] : NULL};
	TkValue		value = {.kind = TK_VALUE_TEXT,.len = (uint32_t) strlen(tag->value),.data = tag->value};

	plan->writer->plan_column(plan, &column, &planned);
	plan->key_tag = tk_plan_constant(plan, &planned, &column.type, &value, planned.unknown);
	plan->tag_clashes = plan->layout.key_format == TK_KEY_LIKE_VALUE && has_clashing_column(plan, relation);
	if (plan->tag_clashes)
		plan->misfit = tk_schema_join(&plan->pool, "its keys would have two fields named ", tag->field);
}

bool
tk_tag_clashes(const TkRowPlan *plan)
{
	return (plan->key_plan != NULL ? plan->key_plan : plan)->tag_clashes;
}

void
tk_append_json_tag(TkBuffer *out, const TkKeyTag *tag)
{
	tk_buffer_char(out, ',');
	tk_json_string(out, tag->field, strlen(tag->field));
	tk_buffer_char(out, ':');
	tk_json_string(out, tag->value, strlen(tag->value));
}
