/*
 * schema_audit.c
 *	  Asks a schema registry, in a thread, whether it still has the schemas that it has given ids to.
 *
 * One request is enough for a schema that its subject has under the same id.  Otherwise the id itself is asked for,
 * because it outlasts a soft deletion.  Only a verdict of the registry (schema_answer.c) can make an id count as lost.
 *
 * Schemas are registered again in the order of their ids.  An empty registry then gives them the same ids, unless other
 * clients have had ids in between, and all records are readable again.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/schemas/schema_audit.h"

#define THREAD_STACK	((size_t) 512 * 1024)

static const TkKafkaWait patience = {5000, NULL};

static bool
is_not_found(const TkKafkaError *error)
{
	return error->status == TK_KAFKA_FATAL && error->code == TK_REGISTRY_NOT_FOUND;
}

/* An account may lack the right for one subject, so a rejected request doesn't end the audit. */
static bool
may_go_on(TkSchemaAudit *audit, const TkKafkaError *error)
{
	if (error->status == TK_KAFKA_RETRY && !tk_schema_request_rejected(error))
		audit->error = *error;
	return audit->error.status == TK_KAFKA_OK;
}

/* A registry may return a schema in its own spelling, so this compares two of its answers. */
static TkIdFate
compare_spellings(TkSchemaAudit *audit, const TkAuditedSchema *schema, const char *text_of_id)
{
	TkRegistered own;
	TkKafkaError error;
	bool		same;

	if (strcmp(text_of_id, schema->text) == 0)
		return TK_ID_READABLE;
	if (tk_schema_find_again(audit->registry, schema->subject, schema->format, schema->text, true, &patience, &own,
							 &error) != TK_KAFKA_OK)
		return may_go_on(audit, &error) && is_not_found(&error) ? TK_ID_REASSIGNED : TK_ID_NOT_TOLD;
	same = own.id == schema->id || (own.text != NULL && strcmp(own.text, text_of_id) == 0);
	free(own.text);
	return same ? TK_ID_READABLE : TK_ID_REASSIGNED;
}

static TkIdFate
find_fate(TkSchemaAudit *audit, const TkAuditedSchema *schema)
{
	TkRegistered of_id;
	TkKafkaError error;
	TkIdFate	fate;

	if (schema->present_id == schema->id)
		return TK_ID_READABLE;
	if (tk_schema_by_id(audit->registry, "", schema->id, &patience, &of_id, &error) != TK_KAFKA_OK)
		return may_go_on(audit, &error) && is_not_found(&error) ? TK_ID_UNKNOWN : TK_ID_NOT_TOLD;
	fate = compare_spellings(audit, schema, of_id.text);
	free(of_id.text);
	return fate;
}

static void
examine_schema(TkSchemaAudit *audit, TkAuditedSchema *schema)
{
	TkRegistered found;
	TkKafkaError error;

	if (tk_schema_find_again(audit->registry, schema->subject, schema->format, schema->text, false, &patience, &found,
							 &error) == TK_KAFKA_OK)
	{
		free(found.text);
		schema->present_id = found.id;
		schema->has_rule = found.rule.reach == TK_RULE_APPLIES;
	}
	else if (!may_go_on(audit, &error) || !is_not_found(&error))
		return;
	schema->fate = find_fate(audit, schema);
}

/* One request tells of all subjects that were deleted.  Without its answer the other schemas wait for their turn. */
static void
ask_about_unlisted(TkSchemaAudit *audit)
{
	TkSubjects	listed;
	TkKafkaError ignored;
	int			asked = 0;

	for (int i = 0; i < audit->n; i++)
		asked += audit->schemas[i].is_asked;
	if (asked == audit->n || tk_schema_subjects(audit->registry, &patience, &listed, &ignored) != TK_KAFKA_OK)
		return;
	for (TkAuditedSchema *schema = audit->schemas; schema < audit->schemas + audit->n; schema++)
		schema->is_asked |= schema->is_expected && !tk_has_subject(&listed, schema->subject);
	tk_free_subjects(&listed);
}

/* An older schema would become the latest version of a subject that has a newer one. */
static bool
should_register(const TkSchemaAudit *audit, const TkAuditedSchema *schema)
{
	if (!schema->may_register || schema->present_id != 0 || schema->fate == TK_ID_NOT_TOLD)
		return false;
	if (schema->is_expected)
		return true;
	for (const TkAuditedSchema *other = audit->schemas; other < audit->schemas + audit->n; other++)
	{
		if (other->present_id != 0 && !other->is_registered && strcmp(other->subject, schema->subject) == 0)
			return false;
	}
	return tk_is_id_lost(schema);
}

/* A registry that takes no schemas still tells which ids are lost, so a failure here doesn't end the audit. */
static void
register_missing(TkSchemaAudit *audit)
{
	for (TkAuditedSchema *schema = audit->schemas; schema < audit->schemas + audit->n; schema++)
	{
		TkRegistered added;
		TkKafkaError error;

		if (!should_register(audit, schema))
			continue;
		schema->is_registered = tk_schema_register(audit->registry, schema->subject, schema->format, schema->text,
												   &patience, &added, &error) == TK_KAFKA_OK;
		if (schema->is_registered)
			schema->present_id = added.id;
		else if (error.status == TK_KAFKA_RETRY && !tk_schema_request_rejected(&error))
			return;
		else
			schema->is_refused = true;
	}
}

static void
run_audit(void *data)
{
	TkSchemaAudit *audit = data;

	ask_about_unlisted(audit);
	for (int i = 0; i < audit->n && audit->error.status == TK_KAFKA_OK; i++)
	{
		if (audit->schemas[i].is_asked)
			examine_schema(audit, &audit->schemas[i]);
	}
	if (audit->error.status == TK_KAFKA_OK)
		register_missing(audit);

	/* A subject may have been deleted for good since it was examined, and then its schema has got another id. */
	for (int i = 0; i < audit->n && audit->error.status == TK_KAFKA_OK; i++)
	{
		if (tk_is_id_lost(&audit->schemas[i]) || audit->schemas[i].is_registered)
			audit->schemas[i].fate = find_fate(audit, &audit->schemas[i]);
	}
}

bool
tk_begin_schema_audit(TkSchemaAudit *audit)
{
	(void) tk_ok(&audit->error);
	return tk_thread_start(&audit->thread, THREAD_STACK, run_audit, NULL, audit) == 0;
}

bool
tk_end_schema_audit(TkSchemaAudit *audit)
{
	return tk_thread_await(&audit->thread, 0) && tk_thread_end(&audit->thread, 0);
}
