/*
 * schema_rules.c
 *	  Finds the rules by which Confluent's serializers would change a value.
 *
 * A schema in Confluent's registry can have a rule set, which the client executes:
 * it encrypts or masks fields, or encrypts the whole payload.  We execute no rules.
 * Writing by such a schema would put clear text where everybody expects none, so
 * callers refuse it.  Rules that only check a value, or run when it is read, expose
 * nothing and are ignored.
 */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

#include "kafka/kafka_result.h"
#include "kafka/schemas/schema_rules.h"

static const cJSON *
get_member(const cJSON *object, const char *name)
{
	return cJSON_GetObjectItemCaseSensitive(object, name);
}

static const char *
get_string(const cJSON *object, const char *name, const char *missing)
{
	const char *text = cJSON_GetStringValue(get_member(object, name));

	return text != NULL ? text : missing;
}

/* A field gets a tag in the schema's metadata, or in its text.  Any string of the text counts, to be on the safe side. */
static bool
has_tag(const cJSON *schema, const char *tag)
{
	const cJSON *fields = get_member(get_member(schema, "metadata"), "tags");
	const cJSON *field;
	const cJSON *other;
	char		quoted[200];

	cJSON_ArrayForEach(field, fields)
	{
		cJSON_ArrayForEach(other, field)
		{
			if (cJSON_IsString(other) && strcmp(other->valuestring, tag) == 0)
				return true;
		}
	}
	return snprintf(quoted, sizeof(quoted), "\"%s\"", tag) >= (int) sizeof(quoted) ||
		strstr(get_string(schema, "schema", ""), quoted) != NULL;
}

/* Tells whether a rule is limited to fields with tags that the schema doesn't have. */
static bool
lacks_tags(const cJSON *schema, const cJSON *rule)
{
	const char *type = get_string(rule, "type", "");
	const cJSON *tags = get_member(rule, "tags");
	const cJSON *tag;

	/*
	 * These get the whole value, whatever their tags are.  Another subject's types may have tags that we don't
	 * see.
	 */
	if (strcmp(type, "ENCRYPT_PAYLOAD") == 0 || strcmp(type, "CEL") == 0 || strcmp(type, "JSONATA") == 0 ||
		cJSON_GetArraySize(get_member(schema, "references")) > 0)
		return false;
	cJSON_ArrayForEach(tag, tags)
	{
		if (!cJSON_IsString(tag) || has_tag(schema, tag->valuestring))
			return false;
	}
	return cJSON_GetArraySize(tags) > 0;
}

static TkRuleReach
find_reach(const cJSON *schema, const cJSON *rule)
{
	if (cJSON_IsTrue(get_member(rule, "disabled")) || strcmp(get_string(rule, "kind", ""), "CONDITION") == 0 ||
		strcmp(get_string(rule, "mode", ""), "READ") == 0)
		return TK_RULE_NONE;
	if (!lacks_tags(schema, rule))
		return TK_RULE_APPLIES;
	return strcmp(get_string(rule, "type", ""), "ENCRYPT") == 0 ? TK_RULE_UNTAGGED : TK_RULE_NONE;
}

static void
examine_rules(const cJSON *schema, const cJSON *rules, TkSchemaRule *found)
{
	const cJSON *rule;

	cJSON_ArrayForEach(rule, rules)
	{
		TkRuleReach reach = find_reach(schema, rule);
		const char *name = get_string(rule, "name", "");
		const char *type = get_string(rule, "type", "");

		if (reach <= found->reach)
			continue;
		found->reach = reach;
		tk_printable(found->name, sizeof(found->name), name, strlen(name));
		tk_printable(found->type, sizeof(found->type), type, strlen(type));
	}
}

void
tk_schema_find_rule(const cJSON *schema, TkSchemaRule *rule)
{
	const cJSON *set = get_member(schema, "ruleSet");
	const char *executor = get_string(set, "enableAt", "ALL");

	memset(rule, 0, sizeof(*rule));
	if (strcmp(executor, "NONE") == 0 || strcmp(executor, "GATEWAY") == 0 || strcmp(executor, "SERVER") == 0)
		return;
	examine_rules(schema, get_member(set, "domainRules"), rule);
	examine_rules(schema, get_member(set, "encodingRules"), rule);
}
