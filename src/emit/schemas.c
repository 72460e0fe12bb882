/*
 * schemas.c
 *	  The schemas of records in the schema registry.
 *
 * In all formats but JSON a record begins with the ids that a registry has given to
 * its schemas.  The first record of a table's shape asks for them, so a changed table
 * has its new schema there before any row of the new shape is sent.  An id never
 * changes.  So each schema costs one or two requests in the life of the process, even
 * if its table is described again and again.
 *
 * While a transaction is decoded nothing can be vacuumed from the catalogs, so the wait
 * for an answer is short.  Then the process ends, and the next one waits at its start,
 * where it holds nothing up but the pipeline.
 *
 * Only a verdict (kafka/schema_answer.c) makes a table one that can't be sent.
 */
#include "postgres.h"

#include "common/cryptohash.h"
#include "common/sha2.h"
#include "miscadmin.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "emit/schemas.h"
#include "kafka/schema_difference.h"
#include "kafka/schema_registry.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "server/catalog.h"
#include "server/clock.h"
#include "server/options.h"
#include "server/process.h"
#include "server/registry.h"

/* How long the registry has to answer while a transaction is decoded, and the first pause before it is asked again */
#define ANSWER_PATIENCE_US INT64CONST(5000000)
#define FIRST_PAUSE_US INT64CONST(100000)

/* At a start: how long one question waits, and the longest pause between two */
#define QUESTION_MS 5000
#define LONGEST_PAUSE_US INT64CONST(10000000)

/* A schema that was refused is tried again after so long. */
#define REFUSAL_LASTS_US INT64CONST(10000000)

/* A schema that a record has needed, and what the registry has said */
typedef struct KnownSchema
{
	uint8		digest[PG_SHA256_DIGEST_LENGTH];	/* of the subject and the schema */
	int32		id;				/* 0: it was refused */
	char	   *refusal;
	const char *hint;
	int64		refused_us;
} KnownSchema;

static TkSchemaRegistry *registry;	/* NULL: the format needs none */
static HTAB *known;
static ResourceOwner owner;		/* of the hashes that find_known() computes */

static bool
has_interrupt(void)
{
	return InterruptPending;
}

/* Sleeps, and serves interrupts. */
static void
pause_until(int64 until_us)
{
	int64		now;

	while ((now = tk_now_us()) < until_us && !tk_stop_wanted())
	{
		tk_sleep_briefly((until_us - now + 999) / 1000);
		tk_check_interrupts();
	}
}

/* ----------------------------------------------------------------
 * The start
 * ----------------------------------------------------------------
 */

static void
tell_of_outage(const TkKafkaError *error)
{
	ereport(WARNING,
			(errmsg("pipeline \"%s\" waits for the schema registry", NameStr(tk_pipeline->entry->name)),
			 errdetail("%s", error->message),
			 errhint("It continues to try. Meanwhile the server retains all WAL from its position on.")));
	tk_set_state(tk_pipeline->entry, TK_STATE_RETRYING, psprintf("no answer from the schema registry: %s", error->message),
				 psprintf("%s It goes on by itself once the registry answers.", tk_schema_registry_remedy(error)));
}

/*
 * Waits until something answers.  An account or a proxy that rejects this question may
 * well allow those about subjects, so only they can tell more.
 */
static void
await_registry(void)
{
	TkKafkaWait wait = {QUESTION_MS, tk_is_interrupted};
	int64		pause_us = FIRST_PAUSE_US;
	bool		told = false;
	TkKafkaError error;

	(void) tk_wait_begin(TK_WAIT_REQUEST);
	while (tk_schema_registry_ping(registry, &wait, &error) == TK_KAFKA_RETRY && !tk_schema_request_rejected(&error))
	{
		tk_check_interrupts();
		if (tk_stop_wanted())
			tk_stop_waiting("waiting for the schema registry", 0);
		if (error.cause == TK_CAUSE_INTERRUPTED)
			continue;
		if (!told)
			tell_of_outage(&error);
		told = true;
		pause_until(tk_now_us() + pause_us);
		pause_us = Min(2 * pause_us, LONGEST_PAUSE_US);
	}
	tk_wait_end();
	tk_pipeline->entry->registry_failed = false;
	if (told)
		tk_set_state(tk_pipeline->entry, TK_STATE_STARTING, NULL, NULL);
}

void
tk_schemas_init(void)
{
	HASHCTL		control = {0};
	TkKafkaError error;

	if (tk_pipeline->options->format == TK_FORMAT_JSON)
		return;
	registry = tk_schema_registry_create(tk_pipeline->conf, &error);
	if (registry == NULL)
		tk_kafka_failed("preparing requests to the schema registry", &error);
	control.keysize = PG_SHA256_DIGEST_LENGTH;
	control.entrysize = sizeof(KnownSchema);
	control.hcxt = tk_pipeline->context;
	known = hash_create("transactional_kafka schemas", 64, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	owner = ResourceOwnerCreate(NULL, "transactional_kafka schemas");
	if (tk_pipeline->entry->registry_failed)
		await_registry();
}

/* ----------------------------------------------------------------
 * Schemas
 * ----------------------------------------------------------------
 */

static KnownSchema *
find_known(const char *subject, const char *text)
{
	ResourceOwner former_owner = CurrentResourceOwner;
	pg_cryptohash_ctx *ctx;
	uint8		digest[PG_SHA256_DIGEST_LENGTH];
	KnownSchema *schema;
	bool		found;

	/* The hash's memory needs an owner, and outside a transaction there is none. */
	CurrentResourceOwner = owner;
	ctx = pg_cryptohash_create(PG_SHA256);
	if (ctx == NULL || pg_cryptohash_init(ctx) < 0 ||
		pg_cryptohash_update(ctx, (const uint8 *) subject, strlen(subject) + 1) < 0 ||
		pg_cryptohash_update(ctx, (const uint8 *) text, strlen(text)) < 0 ||
		pg_cryptohash_final(ctx, digest, sizeof(digest)) < 0)
		elog(ERROR, "could not compute the hash of a schema");
	pg_cryptohash_free(ctx);
	CurrentResourceOwner = former_owner;
	schema = hash_search(known, digest, HASH_ENTER, &found);
	if (!found)
		memset((char *) schema + sizeof(digest), 0, sizeof(KnownSchema) - sizeof(digest));
	return schema;
}

/* There is neither an id nor a verdict: ends the process, and the next one asks again. */
pg_noreturn static void
give_up(const char *subject, const TkKafkaError *error)
{
	if (tk_stop_wanted())
		tk_stop_waiting("asking the schema registry", 0);
	tk_pipeline->entry->registry_failed = true;
	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("pipeline \"%s\": no %s from the schema registry about subject \"%s\": %s",
					NameStr(tk_pipeline->entry->name), tk_schema_request_rejected(error) ? "id" : "answer",
					subject, error->message),
			 errhint("%s It tries again by itself. kafka.check('%s') looks for the cause.",
					 tk_schema_registry_remedy(error), tk_pipeline->definition->server_name)));
}

/* tk_schema_find() or tk_schema_register() */
typedef TkKafkaStatus (*Request) (TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
								  const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error);

/* Repeats a request until the registry has answered or rejected it.  Returns true if there is an id. */
static bool
ask(Request request, const char *subject, const char *text, TkRegistered *schema, TkKafkaError *error)
{
	int64		until_us = tk_now_us() + ANSWER_PATIENCE_US;
	int64		pause_us = FIRST_PAUSE_US;
	TkKafkaStatus status;

	(void) tk_wait_begin(TK_WAIT_REQUEST);
	for (;;)
	{
		TkKafkaWait wait = {(int) tk_ms_until(until_us), has_interrupt};

		status = request(registry, subject, tk_pipeline->options->format, text, &wait, schema, error);
		tk_check_interrupts();
		if (status != TK_KAFKA_RETRY || tk_schema_request_rejected(error))
			break;
		if (error->cause == TK_CAUSE_AUTHENTICATION || tk_now_us() + pause_us >= until_us)
			give_up(subject, error);
		if (error->cause == TK_CAUSE_INTERRUPTED)
			continue;
		pause_until(tk_now_us() + pause_us);
		pause_us *= 2;
	}
	tk_wait_end();
	if (status != TK_KAFKA_OK && error->cause == TK_CAUSE_OUT_OF_MEMORY)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	return status == TK_KAFKA_OK;
}

/* Returns what speaks against the next version of a subject: the fields that differ, and the registry's own reason. */
static char *
describe_conflict(const char *subject, const char *text, const TkKafkaError *error)
{
	TkKafkaWait wait = {QUESTION_MS, tk_is_interrupted};
	char		difference[160] = "";
	char		why[240] = "";
	TkRegistered latest;
	bool		compatible;
	TkKafkaError ignored;

	if (tk_schema_latest(registry, subject, &wait, &latest, &ignored) == TK_KAFKA_OK)
	{
		tk_schema_difference(latest.text, text, difference, sizeof(difference));
		free(latest.text);
	}
	(void) tk_schema_is_compatible(registry, subject, tk_pipeline->options->format, text, &wait, &compatible, why, sizeof(why),
								   &ignored);
	return psprintf("the schema registry refuses the next version of subject \"%s\"%s%s: %s", subject,
					difference[0] != '\0' ? ", " : "", difference, why[0] != '\0' ? why : error->message);
}

/* Notes why the registry refuses a schema, and what the operator can do. */
static void
note_refusal(KnownSchema *schema, const char *subject, const char *text, const TkKafkaError *error)
{
	char	   *reason;

	if (error->code == TK_REGISTRY_INCOMPATIBLE)
	{
		reason = describe_conflict(subject, text, error);
		schema->hint = tk_pipeline->options->subject_strategy == TK_SUBJECT_RECORD ?
			"Change the subject's compatibility mode, or set the option undeliverable to dead_letter; then CALL kafka.resume()." :
			"Change the subject's compatibility mode, or give the table another topic with kafka.set_table(), or set the option undeliverable to dead_letter; then CALL kafka.resume().";
	}
	else if (error->code == TK_REGISTRY_NOT_FOUND && !tk_pipeline->options->register_schemas)
	{
		reason = psprintf("subject \"%s\" does not have the schema, and register_schemas is false: %s", subject, error->message);
		schema->hint = "Register the schema, which is in the server's log, or set the option register_schemas to true; then CALL kafka.resume().";
		if (schema->refusal == NULL)
			ereport(LOG,
					(errmsg("pipeline \"%s\" needs a schema under subject \"%s\"", NameStr(tk_pipeline->entry->name), subject),
					 errdetail("%s", tk_shown(text))));
	}
	else
	{
		reason = psprintf("the schema registry refuses the schema for subject \"%s\": %s", subject, error->message);
		schema->hint = "Mend the cause, or set the option undeliverable to dead_letter; then CALL kafka.resume().";
	}
	if (schema->refusal != NULL)
		pfree(schema->refusal);
	schema->refusal = MemoryContextStrdup(tk_pipeline->context, reason);
	schema->refused_us = tk_now_us();
}

static char *
make_subject(const TkRecordSchema *schema, const char *topic, const char *part)
{
	switch (tk_pipeline->options->subject_strategy)
	{
		case TK_SUBJECT_RECORD:
			return pstrdup(schema->name);
		case TK_SUBJECT_TOPIC_RECORD:
			return psprintf("%s-%s", topic, schema->name);
		case TK_SUBJECT_TOPIC:
			break;
	}
	return psprintf("%s-%s", topic, part);
}

/*
 * A new version inherits the rules of its subject.  This stop doesn't depend on the
 * option undeliverable, because a dead letter would show the key in clear text.
 */
static void
check_rule(const char *subject, const TkSchemaRule *rule)
{
	if (rule->reach == TK_RULE_APPLIES)
		tk_stop_sticky(TK_STATE_FAILED,
					   "Disable the rule, and hide the columns with the table's option mask; or give the table another topic with kafka.set_table(). Then CALL kafka.resume().",
					   "subject \"%s\" has the rule \"%s\" of type %s, which pipelines can't execute: the values would be sent in clear text",
					   subject, rule->name, rule->type);

	/* A registry's default rules reach all subjects, also those that have nothing to hide. */
	if (rule->reach == TK_RULE_UNTAGGED)
		ereport(WARNING,
				(errmsg("pipeline \"%s\" encrypts nothing for subject \"%s\", which has the rule \"%s\"",
						NameStr(tk_pipeline->entry->name), subject, rule->name),
				 errdetail("No field of the pipeline's schema has a tag of this rule."),
				 errhint("The table's option mask can hide columns.")));
}

/*
 * An account that may only read needs no other right for a schema that is there
 * already.  One that may only write can still register it.
 */
static void
ask_for_id(KnownSchema *entry, const char *subject, const char *text)
{
	TkRegistered schema;
	TkKafkaError error;

	if (ask(tk_schema_find, subject, text, &schema, &error) ||
		(tk_pipeline->options->register_schemas && ask(tk_schema_register, subject, text, &schema, &error)))
	{
		check_rule(subject, &schema.rule);
		entry->id = schema.id;
	}
	else if (error.status == TK_KAFKA_RETRY)
		give_up(subject, &error);
	else
		note_refusal(entry, subject, text, &error);
}

static bool
fill_in_id(TkRecordSchema *schema, const char *topic, const char *part, TkTableTrouble *trouble)
{
	char	   *subject;
	KnownSchema *entry;

	if (schema->text == NULL || schema->id != 0)
		return true;
	subject = make_subject(schema, topic, part);
	entry = find_known(subject, schema->text);
	if (entry->id == 0 && (entry->refusal == NULL || tk_now_us() - entry->refused_us >= REFUSAL_LASTS_US))
		ask_for_id(entry, subject, schema->text);
	schema->id = entry->id;
	if (entry->id != 0)
		return true;
	trouble->reason = entry->refusal;
	trouble->hint = entry->hint;
	return false;
}

bool
tk_schemas_register(TkRecordSchemas *schemas, const char *topic, TkTableTrouble *trouble)
{
	return fill_in_id(&schemas->key, topic, "key", trouble) && fill_in_id(&schemas->value, topic, "value", trouble);
}
