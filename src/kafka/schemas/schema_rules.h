/*
 * schema_rules.h
 *	  Finds the rules by which Confluent's serializers would change a value.
 */
#ifndef TK_SCHEMA_RULES_H
#define TK_SCHEMA_RULES_H

struct cJSON;

/* In ascending order of danger */
typedef enum TkRuleReach
{
	TK_RULE_NONE,				/* no rule changes the values */
	TK_RULE_UNTAGGED,			/* a rule encrypts fields with certain tags, which this schema doesn't show */
	TK_RULE_APPLIES
} TkRuleReach;

typedef struct TkSchemaRule
{
	TkRuleReach reach;
	char		name[80];
	char		type[40];		/* such as "ENCRYPT" */
} TkSchemaRule;

/* Finds the most dangerous rule in a registry's description of a schema, which may be NULL. */
extern void tk_schema_find_rule(const struct cJSON *schema, TkSchemaRule *rule);

#endif							/* TK_SCHEMA_RULES_H */
