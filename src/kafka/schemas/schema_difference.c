/*
 * schema_difference.c
 *	  Tells people in which fields two schemas differ.
 */
#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdio.h>

#include "kafka/schemas/schema_difference.h"
#include "kafka/wire/kafka_connection.h"

/* Records in records, of which a table's row has only a few */
#define DEPTH_MAX 10

#define NAME_MAX_LEN 200

/* Fields by how likely it is that a registry refuses a schema for them */
typedef enum Suspicion
{
	CHANGED,					/* both schemas have it, with different types */
	REQUIRED,					/* only one has it, and without a default */
	DEFAULTED					/* only one has it, with a default */
} Suspicion;

typedef struct Output
{
	char	   *text;
	size_t		size;
	size_t		len;
	const char *what;			/* the word before the latest name */
} Output;

/*
 * Returns the fields of a record.  Its description can stand in a union, or be the
 * type of an array's elements.  NULL: the type has no fields.
 */
static const cJSON *
fields_of(const cJSON *type, int depth)
{
	const cJSON *fields = cJSON_GetObjectItemCaseSensitive(type, "fields"); /* Avro */
	const cJSON *member;

	if (fields == NULL)
		fields = cJSON_GetObjectItemCaseSensitive(type, "properties");	/* JSON Schema */
	if (fields != NULL || depth == DEPTH_MAX)
		return fields;
	cJSON_ArrayForEach(member, type)
	{
		if (cJSON_IsObject(member) || cJSON_IsArray(member))
			fields = fields_of(member, depth + 1);
		if (fields != NULL)
			return fields;
	}
	return NULL;
}

/* Returns a field's name: in Avro it is a member, in JSON Schema the key.  "": there is none. */
static const char *
name_of(const cJSON *field)
{
	const char *name = field->string ? field->string : cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(field, "name"));

	return name ? name : "";
}

static const cJSON *
find_field(const cJSON *fields, const char *name)
{
	const cJSON *field;

	cJSON_ArrayForEach(field, fields)
		if (strcmp(name_of(field), name) == 0)
		return field;
	return NULL;
}

/* Appends a name to the list that begins with "what". */
static void
add_name(Output *out, const char *what, const char *path)
{
	bool		begun = out->what != NULL && strcmp(out->what, what) == 0;
	int			n = snprintf(out->text + out->len, out->size - out->len, "%s%s%s",
							 begun ? ", " : out->len > 0 ? "; " : "", begun ? "" : what, path);

	if (n < 0 || out->len + (size_t) n >= out->size)
		out->text[out->len] = '\0'; /* there is no room for it */
	else
	{
		out->len += (size_t) n;
		out->what = what;
	}
}

static bool
is_suspected(const cJSON *field, const cJSON *other, Suspicion suspicion)
{
	if (other != NULL)
		return suspicion == CHANGED && !cJSON_Compare(field, other, true);
	return suspicion == (cJSON_GetObjectItemCaseSensitive(field, "default") != NULL ? DEFAULTED : REQUIRED);
}

/* Lists the fields of "ours" that differ from "theirs" in this way.  Goes into the fields that are records in both. */
static void
list_fields(Output *out, const char *what, const cJSON *ours, const cJSON *theirs, Suspicion suspicion,
			const char *path, int depth)
{
	const cJSON *field;

	cJSON_ArrayForEach(field, ours)
	{
		const cJSON *other = find_field(theirs, name_of(field));
		const cJSON *inner = fields_of(field, 0);
		const cJSON *other_inner = fields_of(other, 0);
		char		name[NAME_MAX_LEN];
		char		whole[2 * NAME_MAX_LEN];

		tk_printable(name, sizeof(name), name_of(field), strlen(name_of(field)));
		snprintf(whole, sizeof(whole), "%s%s", path, name);
		if (other != NULL && inner != NULL && other_inner != NULL && depth < DEPTH_MAX && strlen(whole) < NAME_MAX_LEN)
		{
			strcat(whole, ".");
			list_fields(out, what, inner, other_inner, suspicion, whole, depth + 1);
		}
		else if (name[0] != '\0' && is_suspected(field, other, suspicion))
			add_name(out, what, whole);
	}
}

void
tk_schema_difference(const char *old, const char *new, char *out, size_t size)
{
	cJSON	   *before = cJSON_Parse(old);
	cJSON	   *after = cJSON_Parse(new);
	const cJSON *old_fields = fields_of(before, 0);
	const cJSON *new_fields = fields_of(after, 0);
	Output		output = {out, size, 0, NULL};

	out[0] = '\0';
	list_fields(&output, "changed ", new_fields, old_fields, CHANGED, "", 0);
	for (Suspicion suspicion = REQUIRED; suspicion <= DEFAULTED; suspicion++)
	{
		list_fields(&output, "added ", new_fields, old_fields, suspicion, "", 0);
		list_fields(&output, "removed ", old_fields, new_fields, suspicion, "", 0);
	}
	cJSON_Delete(before);
	cJSON_Delete(after);
}
