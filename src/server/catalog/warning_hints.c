/*
 * warning_hints.c
 *	  The hints of warnings, whose statements run as they stand.
 *
 * A hint proposes no repair that is sure to be refused.  It never proposes to delete a topic, which other tables and
 * programs may use too.  And it dismisses only its own kind, because other warnings keep auto_repair from doing harm.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/rel.h"

#include "server/catalog/kept_keys.h"
#include "server/catalog/warning_hints.h"
#include "server/table/hypertables.h"
#include "server/table/table_key.h"
#include "server/table/table_topic.h"

#define NEW_TOPIC_SUFFIX "-2"

/* What a hint depends on */
typedef struct Subject
{
	TkWarningKind kind;
	const char *name;
	const char *arguments;		/* pipeline and table */
	const char *dismissal;
	const char *topic;			/* the name of a new one begins with it */
	bool		is_outbox;
	bool		is_compressed;
	bool		is_comparable;	/* it has a key, and no rule shares its topic without a key_field */
} Subject;

static const char *
quote_arguments(const TkDefinition *d, Oid table)
{
	return psprintf("%s, %s", quote_literal_cstr(d->name), quote_literal_cstr(tk_qualified_name(table)));
}

const char *
tk_propose_dismissal(const TkDefinition *d, TkWarningKind kind, Oid table)
{
	return psprintf("SELECT kafka.dismiss_warnings(%s, '%s')", quote_arguments(d, table), tk_warning_name(kind));
}

bool
tk_lacks_events(const TkDefinition *d, TkWarningKind kind, Oid table)
{
	const TkTableEntry *entry = kind == TK_WARNING_SKIPPED ? tk_load_table_entry(d, table) : NULL;

	return entry != NULL && entry->outbox;
}

/* The option topic turns off the rules, and with them the key_field.  So tenants must not move to the same topic. */
static const char *
name_topic_without_rules(const TkDefinition *d, Oid table)
{
	TkDefinition without = *d;

	without.routing.naming.rules = NIL;
	return tk_topic_of_table(&without, table, NULL);
}

/* A table whose key has just gone is about to get another, and partitions may have keys of their own. */
static Subject
describe_subject(const TkDefinition *d, TkWarningKind kind, Oid table)
{
	const TkTableEntry *entry = tk_load_table_entry(d, table);
	const TkTopicName *names = tk_names_of_table(d, table, entry);
	Subject		subject = {
		.kind = kind,.name = tk_qualified_name(table),.arguments = quote_arguments(d, table),.topic = names->topic,
		.dismissal = tk_propose_dismissal(d, kind, table),.is_outbox = entry != NULL && entry->outbox
	};
	Relation	relation = RelationIdGetRelation(table);
	bool		has_key = kind == TK_WARNING_KEY_CHANGED || (entry != NULL && entry->settings.nkeys > 0);

	if (RelationIsValid(relation))
	{
		has_key = has_key || relation->rd_rel->relhassubclass || tk_own_key(relation, d->routing.primary_key) != NIL;
		subject.is_compressed = tk_has_compression(relation);
		RelationClose(relation);
	}
	if (names->key_tag.field != NULL)
		subject.topic = name_topic_without_rules(d, table);
	subject.is_comparable = has_key && !subject.is_outbox &&
		(!names->chosen || names->key_tag.field != NULL || tk_given_topic(entry) != NULL);
	return subject;
}

static const char *
propose_decompression(const Subject *s)
{
	return psprintf("If the disk has room for it, SELECT decompress_chunk(c) FROM show_chunks(%s) c",
					quote_literal_cstr(s->name));
}

static const char *
propose_rows(const Subject *s)
{
	const char *resync = psprintf("SELECT kafka.resync(%s) sends all rows.", s->arguments);

	if (s->is_compressed)
		return psprintf("%s. Then %s", propose_decompression(s), resync);
	if (!s->is_comparable || (TK_WARNING_BIT(s->kind) & TK_WARNINGS_OF_REPLACED_VALUES) != 0)
		return resync;
	return psprintf("CALL kafka.repair(%s) sends the rows that differ, and %s", s->arguments, resync);
}

static const char *
propose_new_topic(const Subject *s)
{
	return psprintf("move the table and its consumers to a new topic: "
					"SELECT kafka.set_table(%s, '{\"topic\": \"%.*s" NEW_TOPIC_SUFFIX "\"}'), kafka.resync(%s).",
					s->arguments, TK_TOPIC_MAX - (int) strlen(NEW_TOPIC_SUFFIX), s->topic, s->arguments);
}

/*
 * No warning is settled while rows have expired, and after most kinds kafka.repair() sends these by itself.  The
 * catalog of version 1.2 lacks the procedure that always does.
 */
static const char *
propose_deletes(const Subject *s)
{
	bool		expired_too = (TK_WARNING_BIT(s->kind) & TK_WARNINGS_OF_KEYS_ONLY) != 0 && tk_remembers_kept_keys();
	const char *hint;

	if (!s->is_comparable)
		return psprintf("%s accepts the difference, because a repair needs a key and a topic that is not shared. Or %s",
						s->dismissal, propose_new_topic(s));
	hint = psprintf("%sCALL kafka.%s(%s, delete_stale => true) makes the topic equal to the table%s. "
					"The topic may have the only copy of the keys that this deletes.",
					s->kind == TK_WARNING_UNLOGGED ? "After SET LOGGED, " : "",
					expired_too ? "repair_expired" : "repair", s->arguments,
					expired_too ? ", and sends rows again whose records have expired" : "");
	if (s->is_compressed)
		hint = psprintf("%s and ALTER TABLE %s SET (timescaledb.compress = false). Then %s",
						propose_decompression(s), s->name, hint);
	if ((TK_WARNING_BIT(s->kind) & TK_WARNINGS_OF_NEW_KEYS) != 0)
		hint = psprintf("%s If the warning stays, or consumers can't tell old keys from new ones, %s",
						hint, propose_new_topic(s));

	/* No repair deletes a key whose record names another table or database. */
	if (s->kind == TK_WARNING_REPLACED)
		hint = psprintf("%s If keys of another table or database stay, %s", hint, propose_new_topic(s));
	return psprintf("%s Or accept the difference: %s.", hint, s->dismissal);
}

static const char *
propose_remedy(const Subject *s)
{
	if (s->is_outbox && s->kind == TK_WARNING_SKIPPED)
		return psprintf("Insert the missing events again. Or SELECT kafka.resync(%s) sends all that the table still "
						"has, also those that Kafka has already. Then %s.", s->arguments, s->dismissal);
	if (tk_warning_remedy(s->kind) == TK_REMEDY_DISMISS || (s->is_outbox && s->kind == TK_WARNING_VALUE_NULLED))
		return psprintf("%s.", s->dismissal);
	return tk_warning_remedy(s->kind) == TK_REMEDY_RESYNC ? propose_rows(s) : propose_deletes(s);
}

const char *
tk_make_warning_hint(const TkDefinition *d, TkWarningKind kind, Oid table, const char *advice)
{
	Subject		subject;

	if (tk_warning_remedy(kind) == TK_REMEDY_DEFINITION || tk_warning_remedy(kind) == TK_REMEDY_SUBSCRIPTION)
		return advice;

	/* Such a table may have no name, and another one may get the name that it had. */
	if (kind == TK_WARNING_TABLE_GONE)
		return psprintf("The topic may have their only copy, and rows of other tables. "
						"To accept that they stay, SELECT kafka.dismiss_warnings(%s, '%u', '%s').",
						quote_literal_cstr(d->name), table, tk_warning_name(kind));
	subject = describe_subject(d, kind, table);
	return advice != NULL ? psprintf("%s Then %s", advice, propose_remedy(&subject)) : propose_remedy(&subject);
}
