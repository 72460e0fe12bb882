/*
 * schema_registry.h
 *	  A client of a schema registry with Confluent's API.
 *
 * The server's options schema.registry.* and those of the user mapping configure
 * it.  If schema.registry.url has several URLs, they are tried in turn.
 *
 * Results of the calls:
 *	  OK
 *	  RETRY		there is no verdict: the time is over, the call was interrupted, no
 *				registry answers, the account or a certificate was not accepted
 *				(TK_CAUSE_AUTHENTICATION), or tk_schema_request_rejected()
 *	  FATAL		the registry's verdict about this schema or subject, and "code" is
 *				the HTTP status; or there is no memory
 */
#ifndef TK_SCHEMA_REGISTRY_H
#define TK_SCHEMA_REGISTRY_H

#include "kafka/client/kafka_conf.h"
#include "kafka/kafka_wait.h"
#include "kafka/schemas/schema_answer.h"
#include "kafka/schemas/schema_rules.h"
#include "records/envelope/encode.h"

typedef struct TkSchemaRegistry TkSchemaRegistry;

/* What the registry says about a schema */
typedef struct TkRegistered
{
	int32_t		id;
	TkFormat	format;
	int			version;		/* within its subject; 0: the answer doesn't say */
	char	   *text;			/* only from the functions that read a schema; the caller frees it */
	TkSchemaRule rule;
} TkRegistered;

/* The names of a registry's subjects, without their contexts */
typedef struct TkSubjects
{
	struct cJSON *answer;
	const char **names;			/* sorted; they point into the answer */
	int			n;
} TkSubjects;

/* Convert between a format with schemas and its name in the registry's API, such as "PROTOBUF".  NULL is Avro. */
extern const char *tk_registry_format_name(TkFormat format);
extern TkFormat tk_registry_format(const char *name);

/* Is the address of a registry among the options? */
extern bool tk_schema_registry_is_set(const TkKafkaConf *conf);

/* Creates a client without connecting to the registry.  Returns NULL on error. */
extern TkSchemaRegistry *tk_schema_registry_create(const TkKafkaConf *conf, TkKafkaError *error);
extern void tk_schema_registry_destroy(TkSchemaRegistry *registry);

/* Finds out whether the registry answers and accepts the account. */
extern TkKafkaStatus tk_schema_registry_ping(TkSchemaRegistry *registry, const TkKafkaWait *wait, TkKafkaError *error);

/* Reads the compatibility mode for subjects that have none of their own, for example "BACKWARD". */
extern TkKafkaStatus tk_schema_registry_mode(TkSchemaRegistry *registry, const TkKafkaWait *wait, char *mode, size_t size,
											 TkKafkaError *error);

/* Lists the subjects that aren't deleted.  After OK the caller frees the list. */
extern TkKafkaStatus tk_schema_subjects(TkSchemaRegistry *registry, const TkKafkaWait *wait, TkSubjects *subjects,
										TkKafkaError *error);
extern bool tk_has_subject(const TkSubjects *subjects, const char *name);
extern void tk_free_subjects(TkSubjects *subjects);

/* Looks for the id of a schema under a subject.  The refusal is NOT_FOUND if the subject doesn't have it. */
extern TkKafkaStatus tk_schema_find(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
									const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error);

/*
 * The same, and schema->text is the registry's spelling of the schema, or NULL if the answer has none.  deleted_too: a
 * version counts even if it was deleted softly.
 */
extern TkKafkaStatus tk_schema_find_again(TkSchemaRegistry *registry, const char *subject, TkFormat format,
										  const char *text, bool deleted_too, const TkKafkaWait *wait,
										  TkRegistered *schema, TkKafkaError *error);

/* Makes the schema the subject's newest version, unless the subject has it already. */
extern TkKafkaStatus tk_schema_register(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
										const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error);

/* Reads the schema with an id.  Each context has its own ids; "context" is like ":.name:", or "" for that of the URL. */
extern TkKafkaStatus tk_schema_by_id(TkSchemaRegistry *registry, const char *context, int32_t id,
									 const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error);

/* Reads a subject's newest schema. */
extern TkKafkaStatus tk_schema_latest(TkSchemaRegistry *registry, const char *subject, const TkKafkaWait *wait,
									  TkRegistered *schema, TkKafkaError *error);

/* Reads an older one.  The refusal is NOT_FOUND if this version was deleted. */
extern TkKafkaStatus tk_schema_version(TkSchemaRegistry *registry, const char *subject, int version,
									   const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error);

/*
 * Asks whether the subject could have this schema as its next version.  "why"
 * receives what speaks against it, as far as the registry tells; else "".
 */
extern TkKafkaStatus tk_schema_is_compatible(TkSchemaRegistry *registry, const char *subject, TkFormat format,
											 const char *text, const TkKafkaWait *wait, bool *compatible, char *why,
											 size_t size, TkKafkaError *error);

#endif							/* TK_SCHEMA_REGISTRY_H */
