/*
 * schema_audit.h
 *	  Asks a schema registry, in a thread, whether it still has the schemas that it has given ids to.
 */
#ifndef TK_SCHEMA_AUDIT_H
#define TK_SCHEMA_AUDIT_H

#include "kafka/kafka_thread.h"
#include "kafka/schemas/schema_registry.h"

/* What a consumer gets for an id */
typedef enum TkIdFate
{
	TK_ID_NOT_TOLD,				/* the registry was not asked, or has denied the request */
	TK_ID_READABLE,
	TK_ID_UNKNOWN,
	TK_ID_REASSIGNED			/* another schema */
} TkIdFate;

typedef struct TkAuditedSchema
{
	/* The question */
	const char *subject;
	const char *text;
	TkFormat	format;
	int32_t		id;
	bool		is_asked;		/* if not, the audit asks only if is_expected is set and the subject is not listed */
	bool		is_expected;	/* the subject should have it, whereas an older version may have been deleted */
	bool		may_register;

	/* The answer */
	TkIdFate	fate;
	int32_t		present_id;		/* the id that the subject has for it now; 0: none */
	bool		has_rule;		/* that version has a rule which would change values */
	bool		is_registered;	/* by this audit */
	bool		is_refused;		/* the registry does not take it again */
} TkAuditedSchema;

typedef struct TkSchemaAudit
{
	TkSchemaRegistry *registry; /* nobody else may use it meanwhile */
	TkAuditedSchema *schemas;	/* in the order of their ids */
	int			n;
	TkKafkaError error;			/* unless its status is OK, only is_registered counts in the answers */
	TkThread	thread;
} TkSchemaAudit;

/*
 * Starts the thread, and returns false if that fails.  The audit, its array and the texts must stay until
 * tk_end_schema_audit() has returned true, which it does without waiting.
 */
extern bool tk_begin_schema_audit(TkSchemaAudit *audit);
extern bool tk_end_schema_audit(TkSchemaAudit *audit);

static inline bool
tk_is_id_lost(const TkAuditedSchema *schema)
{
	return schema->fate == TK_ID_UNKNOWN || schema->fate == TK_ID_REASSIGNED;
}

#endif							/* TK_SCHEMA_AUDIT_H */
