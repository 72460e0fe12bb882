/*
 * warning_hints.c
 *	  The hints of warnings, whose statements run as they stand.
 *
 * A hint has one remedy, and doc/repair.md has the others.  It proposes no repair that is sure to be refused.  It never
 * proposes to delete a topic, which other tables and programs may use too.  And it dismisses only its own kind, because
 * other warnings keep auto_repair from doing harm.  On a relay it says which steps belong to the source, because a
 * change of the copy's rows or definition wouldn't reach the table.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/rel.h"

#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "own_catalog/rows.h"
#include "pipelines/supplied.h"
#include "tables/hypertables.h"
#include "tables/leaves.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"
#include "warnings/proposals.h"
#include "warnings/warning_hints.h"
#include "warnings/warning_messages.h"

#define LATE_MASK_HINT "Copies of the table keep an omitted or renamed column until you clear it there. " \
	"The warning ends when Kafka has dropped these records."

/* What a hint depends on */
typedef struct Subject
{
	TkWarningKind kind;
	const char *name;
	const char *arguments;		/* pipeline and table */
	const char *dismissal;
	const char *place;			/* the words that follow a step which changes the table */
	bool		is_outbox;
	bool		is_compressed;
	bool		is_tenant;		/* its keys have a key_field */
	bool		is_comparable;	/* it has a key, and no rule shares its topic without a key_field */
} Subject;

const char *
tk_propose_dismissal(const TkDefinition *d, TkWarningKind kind, Oid table)
{
	if (!OidIsValid(table))
		return psprintf("SELECT kafka.dismiss_warnings(%s, kind => '%s')", quote_literal_cstr(d->name),
						tk_warning_name(kind));
	return psprintf("SELECT kafka.dismiss_warnings(%s, '%s')", tk_quote_arguments(d, table), tk_warning_name(kind));
}

bool
tk_lacks_events(const TkDefinition *d, TkWarningKind kind, Oid table)
{
	const TkTableEntry *entry = kind == TK_WARNING_SKIPPED ? tk_load_table_entry(d, table) : NULL;

	return entry != NULL && entry->outbox;
}

static bool
has_own_key(const TkDefinition *d, Oid table)
{
	Relation	relation = RelationIdGetRelation(table);
	bool		has_key = RelationIsValid(relation) && tk_own_key(relation, d->routing.primary_key) != NIL;

	if (RelationIsValid(relation))
		RelationClose(relation);
	return has_key;
}

/* A repair needs a key in the table or in each of its partitions.  The first step of key_changed gives it one. */
static Subject
describe_subject(const TkDefinition *d, const TkWarning *warning)
{
	TkWarningKind kind = warning->kind;
	Oid			table = warning->table;
	const TkTableEntry *entry = tk_load_table_entry(d, table);
	const TkTopicName *names = tk_names_of_table(d, table, entry);
	Subject		subject = {
		.kind = kind,.name = tk_qualified_name(table),.arguments = tk_quote_arguments(d, table),
		.dismissal = tk_propose_dismissal(d, kind, table),.is_outbox = entry != NULL && entry->outbox,
		.place = tk_where_to_alter(table),.is_compressed = tk_test_relation(table, tk_has_compression)
	};
	bool		has_key = (kind == TK_WARNING_KEY_CHANGED && warning->hint != NULL) ||
	(entry != NULL && entry->settings.nkeys > 0) || has_own_key(d, table);
	List	   *leaves = has_key ? NIL : tk_leaves_of(table);

	for (int i = 0; i < list_length(leaves) && (i == 0 || has_key); i++)
		has_key = has_own_key(d, list_nth_oid(leaves, i));
	subject.is_tenant = names->key_tag.field != NULL;
	subject.is_comparable = has_key && !subject.is_outbox &&
		(!names->chosen || names->key_tag.field != NULL || tk_given_topic(entry) != NULL);
	return subject;
}

bool
tk_is_comparable(const TkDefinition *d, Oid table)
{
	TkWarning	any = {.kind = TK_WARNING_SKIPPED,.table = table};

	return describe_subject(d, &any).is_comparable;
}

static const char *
propose_decompression(const Subject *s)
{
	return psprintf("If the disk has room for it, SELECT decompress_chunk(c) FROM show_chunks(%s) c",
					quote_literal_cstr(s->name));
}

static const char *
propose_rows(const Subject *s, TkAdvice *advice)
{
	const char *resync = psprintf("SELECT kafka.resync(%s) sends all rows.", s->arguments);

	advice->remedy = "resync";
	if (s->is_compressed)
		return psprintf("%s. Then %s", propose_decompression(s), resync);
	if (!s->is_comparable || (TK_WARNING_BIT(s->kind) & TK_WARNINGS_OF_REPLACED_VALUES) != 0)
		return resync;
	advice->remedy = "repair";
	return psprintf("CALL kafka.repair(%s) sends the rows that differ%s.", s->arguments,
					s->kind == TK_WARNING_REWRITTEN ? ", and all rows that the topic lacks, such as expired ones" : "");
}

static const char *
propose_deletes(const Subject *s, TkAdvice *advice)
{
	const char *hint;

	if (!s->is_comparable)
	{
		advice->traits |= TK_TRAIT_KEYLESS_HINT;
		return psprintf("%s ends this warning, and leaves the topic as it is. It can't be repaired, "
						TK_NEEDS_KEY " and a topic that is not shared.", s->dismissal);
	}
	advice->remedy = "delete_stale";
	hint = psprintf("%sCALL kafka.repair(%s, delete_stale => true) makes the topic equal to the table. "
					"It deletes the rows that only the topic has, which may be their only copy.",
					s->kind == TK_WARNING_UNLOGGED ? psprintf("After SET LOGGED%s, ", s->place) : "", s->arguments);
	if (!s->is_compressed)
		return hint;
	return psprintf("%s and ALTER TABLE %s SET (timescaledb.compress = false). Then %s",
					propose_decompression(s), s->name, hint);
}

static const char *
propose_remedy(const Subject *s, TkAdvice *advice)
{
	advice->remedy = "dismiss";
	if (s->is_outbox && s->kind == TK_WARNING_SKIPPED)
		return psprintf("Insert the missing events again%s. Then %s.", s->place, s->dismissal);
	if (s->kind == TK_WARNING_LATE_MASK && (!s->is_comparable || s->is_tenant))
		return psprintf(LATE_MASK_HINT " A rebuild needs a key and a topic "
						"that is not shared. To accept that they stay until then, %s.", s->dismissal);
	if (s->kind == TK_WARNING_LATE_MASK)
		return psprintf(LATE_MASK_HINT " To remove them now, CALL kafka.rebuild(%s).", s->arguments);
	if (tk_warning_remedy(s->kind) == TK_REMEDY_DISMISS || (s->is_outbox && s->kind == TK_WARNING_VALUE_NULLED))
		return psprintf("%s.", s->dismissal);
	return tk_warning_remedy(s->kind) == TK_REMEDY_RESYNC ? propose_rows(s, advice) : propose_deletes(s, advice);
}

/* Returns the words before the dismissal of a warning whose table has left its topic. */
static const char *
describe_acceptance(TkWarningKind kind)
{
	if (kind == TK_WARNING_UNMASKED_COPY || kind == TK_WARNING_LATE_MASK)
		return "The topic may have these values in clear. To accept that,";
	if (kind == TK_WARNING_VERSIONS_LOST)
		return "No repair sends these changes. Tell the consumers that need them. Then";
	return "The topic may have the only copy of these rows. To accept that they stay,";
}

/* Only the reason tells the warning apart, because another table may have the name by now. */
const char *
tk_make_nameless_hint(const TkDefinition *d, TkWarningKind kind, const char *reason)
{
	return psprintf("%s SELECT kafka.dismiss_warnings(pipeline, \"table\", kind) FROM kafka.warnings "
					"WHERE pipeline = %s AND kind = '%s' AND starts_with(reason, %s).", describe_acceptance(kind),
					quote_literal_cstr(d->name), tk_warning_name(kind), quote_literal_cstr(reason));
}

/* Returns NULL if the usual remedy of the kind is the only one. */
static const char *
propose_json(const TkDefinition *d)
{
	const char *move = tk_propose_new_format(d, "json");

	return move != NULL ?
		psprintf("JSON has a form for such values. Move all tables and their consumers to new topics: %s.", move) : NULL;
}

const char *
tk_propose_leaving_original(const TkDefinition *d, Oid table)
{
	return psprintf("The database from which this one was restored may still need the topic's keys. "
					"So move the table and its consumers to a new topic: %s.", tk_propose_new_topic(d, table));
}

/* Returns the step that stores the table, or NULL if no relay needs it. */
static const char *
propose_storing(const TkDefinition *d, Oid table)
{
	List	   *lacking = tk_has_supplied_tables() ? tk_filter_oids(tk_sent_leaves_of(d, table), tk_lacks_ranges) : NIL;

	return lacking != NIL ? tk_propose_storing(linitial_oid(lacking)) : NULL;
}

const char *
tk_add_storing(const TkDefinition *d, Oid table, const char *hint)
{
	const char *storing = propose_storing(d, table);

	return storing != NULL ? psprintf("%s Then %s", storing, hint) : hint;
}

/* After these kinds the first step is one sentence, which corrects rows.  Decoding can't tell where they are. */
static const char *
place_first_step(const Subject *s, const char *step)
{
	if ((TK_WARNING_BIT(s->kind) & TK_WARNINGS_OF_REPLACED_VALUES) == 0)
		return step;
	return psprintf("%.*s%s.", (int) strlen(step) - 1, step, s->place);
}

/* A rebuild would remove the records of other tables, so a table that shares its topic must leave it. */
static TkAdvice
propose_renewal(const TkDefinition *d, const TkWarning *warning, const Subject *s)
{
	TkAdvice	advice = {.traits = warning->traits};

	advice.remedy = s->is_comparable && !s->is_tenant ? "rebuild" : "move";
	if (s->is_comparable && !s->is_tenant)
		advice.hint = tk_add_storing(d, warning->table,
									 psprintf("%s renews the topic, because no repair reaches these keys.",
											  tk_propose_rebuild(d, warning->table)));
	else
		advice.hint = psprintf("No repair reaches these keys, and only a table with a key can have a rebuild, in a topic "
							   "that is not shared. So move the table and its consumers to a new topic: %s.",
							   tk_propose_new_topic(d, warning->table));
	return advice;
}

TkAdvice
tk_choose_remedy(const TkDefinition *d, const TkWarning *warning)
{
	TkRemedy	remedy = tk_warning_remedy(warning->kind);
	TkAdvice	advice = {warning->hint, "own", warning->traits};
	const char *hint;
	const char *storing;
	Subject		subject;

	if (remedy == TK_REMEDY_DEFINITION || remedy == TK_REMEDY_SUBSCRIPTION || warning->has_whole_hint)
		return advice;
	if (warning->kind == TK_WARNING_TABLE_GONE)
		return (TkAdvice)
	{
		tk_make_nameless_hint(d, warning->kind, warning->reason), "own", warning->traits
	};
	if (warning->needs_new_topic && warning->kind == TK_WARNING_VALUE_NULLED && (hint = propose_json(d)) != NULL)
		return (TkAdvice)
	{
		hint, "move", warning->traits
	};
	subject = describe_subject(d, warning);
	if (remedy == TK_REMEDY_DELETE_STALE && subject.is_comparable && tk_has_topic_of_original(d, warning->table))
	{
		advice.remedy = "move";
		advice.hint = psprintf("%s%s", warning->hint != NULL ? psprintf("%s ", warning->hint) : "",
							   tk_propose_leaving_original(d, warning->table));
		return advice;
	}
	if (warning->needs_new_topic && remedy == TK_REMEDY_DELETE_STALE)
		return propose_renewal(d, warning, &subject);
	hint = propose_remedy(&subject, &advice);
	storing = strcmp(advice.remedy, "dismiss") != 0 && (warning->traits & TK_TRAIT_KEYLESS_HINT) == 0 ?
		propose_storing(d, warning->table) : NULL;
	if (storing != NULL)
	{
		advice.traits |= TK_TRAIT_KEYLESS_HINT;
		hint = psprintf("%s Then %s", storing, hint);
	}
	advice.hint = warning->hint == NULL ? hint :
		psprintf(storing != NULL ? "%s %s" : "%s Then %s", place_first_step(&subject, warning->hint), hint);
	return advice;
}

void
tk_replace_hint(const TkRow *row, TkAdvice advice)
{
	advice.traits |= tk_load_traits(row) & ~(TK_TRAIT_IDENTITY_HINT | TK_TRAIT_SECOND_FORMAT | TK_TRAIT_KEYLESS_HINT);
	(void) tk_update_row(row, TK_CELLS(TK_ADVICE_CELLS(advice)));
}

const char *
tk_make_warning_hint(const TkDefinition *d, const TkWarning *warning)
{
	return tk_choose_remedy(d, warning).hint;
}

/* A migration that replaces a key causes these warnings before it adds the new one. */
void
tk_renew_keyless_hints(const TkDefinition *d, Oid table)
{
	static const TkWarningKind kinds[] = {
		TK_WARNING_COLUMN_ADDED, TK_WARNING_FIELD_MOVED, TK_WARNING_FIELD_REUSED, TK_WARNING_REDEFINED
	};
	ListCell   *lc;

	for (int i = 0; i < (int) lengthof(kinds) && has_own_key(d, table); i++)
	{
		TkWarning	usual = {.kind = kinds[i],.table = table};
		TkAdvice	advice = {0};

		foreach(lc, tk_find_warnings(d->pipeline_id, table, usual.kind))
		{
			if ((tk_load_traits(lfirst(lc)) & TK_TRAIT_KEYLESS_HINT) == 0)
				continue;
			advice = advice.hint != NULL ? advice : tk_choose_remedy(d, &usual);
			if ((advice.traits & TK_TRAIT_KEYLESS_HINT) == 0)
				tk_replace_hint(lfirst(lc), advice);
		}
	}
}
