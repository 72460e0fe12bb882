/*
 * schema_refusal.h
 *	  Says why the schema registry refuses a schema, and what the operator can do.  All texts are UTF-8.
 */
#ifndef TK_SCHEMA_REFUSAL_H
#define TK_SCHEMA_REFUSAL_H

#include "postgres.h"

#include "kafka/schemas/schema_registry.h"

typedef enum TkRefusalCause
{
	TK_SCHEMA_ABSENT,			/* the subject lacks it, and register_schemas is false */
	TK_SCHEMA_OTHER_FORMAT,		/* the subject's latest version has another format */
	TK_SCHEMA_INCOMPATIBLE,
	TK_SCHEMA_INVALID
} TkRefusalCause;

typedef struct TkSchemaRefusal
{
	char	   *reason;			/* in the pipeline's context; NULL: there is no refusal */
	TkRefusalCause cause;
	TkFormat	format;			/* of the subject's latest version */
} TkSchemaRefusal;

/* Does this verdict only say that somebody else has to register the schema? */
extern bool tk_awaits_registration(const TkKafkaError *verdict);

/* Replaces *refusal.  This may ask the registry for details. */
extern void tk_explain_refusal(TkSchemaRefusal *refusal, TkSchemaRegistry *registry, const char *subject,
							   const char *text, const TkKafkaError *verdict);

extern const char *tk_advise_on_refusal(const TkSchemaRefusal *refusal);

#endif							/* TK_SCHEMA_REFUSAL_H */
