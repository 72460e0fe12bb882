/*
 * warn.c
 *	  Warnings that the worker finds while it decodes: see warn.h.
 *
 * The first warning for a table is stored before the next WAL record is read, and so before Kafka commits its change.
 * Storing empties the catalog caches, so repetitions wait for a second.  They only keep a snapshot or a dismissal in
 * between from settling the warning.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/clock.h"
#include "base/process.h"
#include "emit/skips.h"
#include "emit/warn.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "protocol/pipeline.h"
#include "publishing/sent_table.h"
#include "review/eventless.h"
#include "tables/column_masks.h"
#include "tables/leaves.h"
#include "warnings/proposals.h"

#define REPEAT_US INT64CONST(1000000)

typedef struct NotedKey
{
	Oid			member;
	TkWarningKind kind;
} NotedKey;

/* What the option column_rules has kept from a table's topic */
typedef struct Concealed
{
	bool		rows;
	bool		deletes;
	uint64		serial;			/* of the latest description whose columns are listed */
	List	   *columns;		/* of TkColumnMask, with only number and mask */
} Concealed;

typedef struct Noted
{
	NotedKey	key;
	TkWarning  *warning;		/* in noted_context; NULL: it is stored */
	bool		of_intervals;	/* the warning is about intervals that are sent as numbers */
	Concealed	concealed;		/* only with the kind not_sent, which has no "warning" */
} Noted;

typedef struct NamedTable
{
	Oid			relid;
	bool		has_given_topic;
	Oid			schema;
	NameData	schema_name;
} NamedTable;

static HTAB *known = NULL;
static MemoryContext noted_context = NULL;
static List *unstored = NIL;	/* of Noted */
static List *concealing = NIL;	/* of Noted */
static List *emptied = NIL;		/* OIDs of tables whose stored warning value_missing is settled */
static List *truncations = NIL; /* for each TRUNCATE the set of its tables */
static List *named = NIL;		/* of NamedTable, for the transaction that is being decoded */
static int64 due_us = 0;

static MemoryContext
switch_to_noted(void)
{
	if (noted_context == NULL)
		noted_context = AllocSetContextCreate(TopMemoryContext, "transactional_kafka warnings", ALLOCSET_SMALL_SIZES);
	return MemoryContextSwitchTo(noted_context);
}

bool
tk_is_warning_noted(TkWarningKind kind, Oid member)
{
	NotedKey	key = {member, kind};
	const Noted *noted = known != NULL ? hash_search(known, &key, HASH_FIND, NULL) : NULL;

	return noted != NULL && noted->warning != NULL;
}

static Noted *
enter_noted(TkWarningKind kind, Oid member)
{
	NotedKey	key = {member, kind};
	Noted	   *noted;
	bool		found;

	if (known == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(NotedKey),.entrysize = sizeof(Noted)};

		known = hash_create("transactional_kafka warnings", 16, &control, HASH_ELEM | HASH_BLOBS);
	}
	noted = hash_search(known, &key, HASH_ENTER, &found);
	if (!found)
	{
		memset(noted, 0, sizeof(Noted));
		noted->key = key;
		due_us = 0;
	}
	return noted;
}

static TkWarning *
note_warning(TkWarningKind kind, Oid member, const char *reason, const char *hint)
{
	Noted	   *noted = enter_noted(kind, member);
	MemoryContext caller;

	Assert(tk_warning_remedy(kind) != TK_REMEDY_DEFINITION);
	if (noted->warning != NULL)
		return noted->warning;
	caller = switch_to_noted();
	noted->warning = palloc0(sizeof(TkWarning));
	noted->warning->kind = kind;
	noted->warning->reason = pstrdup(reason);
	noted->warning->hint = hint != NULL ? pstrdup(hint) : NULL;
	unstored = lappend(unstored, noted);
	MemoryContextSwitchTo(caller);
	return noted->warning;
}

void
tk_warn_later(TkWarningKind kind, Oid member, const char *reason, const char *hint)
{
	(void) note_warning(kind, member, reason, hint);
}

void
tk_warn_of_left_out(Oid member, bool removes_key, const char *why)
{
	TkWarningKind kind = removes_key ? TK_WARNING_SKIPPED : TK_WARNING_ROWS_MISSING;

	if (!tk_is_warning_noted(kind, member))
		tk_warn_later(kind, member, psprintf("a change of table %s is not in its topic: %s", tk_qualified_name(member), why), NULL);
}

static Concealed *
note_concealed(Oid relid)
{
	Noted	   *noted = enter_noted(TK_WARNING_NOT_SENT, relid);
	MemoryContext caller = switch_to_noted();

	if (!noted->concealed.rows && noted->concealed.serial == 0)
		concealing = lappend(concealing, noted);
	MemoryContextSwitchTo(caller);
	return &noted->concealed;
}

void
tk_note_unkeyed_change(Oid relid, bool removes_key)
{
	Concealed  *concealed = note_concealed(relid);

	concealed->rows = true;
	concealed->deletes |= removes_key;
}

void
tk_note_remasked_row(const TkRelation *relation, uint64 serial)
{
	Concealed  *concealed = note_concealed(relation->relid);
	MemoryContext caller = switch_to_noted();

	for (int i = 0; concealed->serial != serial && i < relation->ncolumns; i++)
	{
		const TkColumn *column = &relation->columns[i];

		if (column->mask != NULL)
			concealed->columns = lappend(concealed->columns, tk_make_column_mask(column->number, column->mask));
	}
	concealed->serial = serial;
	MemoryContextSwitchTo(caller);
}

/*
 * The session that allows a column warns only of the rows that it can see.  While a table has the warning of a hidden
 * key, the end of that warning will have the table sent anew (review/hidden_key.c).
 */
static void
judge_concealed(Oid relid, const Concealed *concealed)
{
	const TkDefinition *d = tk_pipeline->definition;
	const List *today = tk_find_column_masks(d, relid, tk_load_table_entry(d, relid));
	const ListCell *lc;

	if (concealed->rows && !tk_has_hidden_key_warning(d, relid))
		tk_warn_of_left_out(relid, concealed->deletes, "its key was hidden then");
	foreach(lc, concealed->columns)
	{
		const TkColumnMask *sent = (const TkColumnMask *) lfirst(lc);
		const TkColumnMask *column = tk_column_by_number(today, sent->number);

		if (column->number != 0 && tk_is_stricter(sent->mask, column->mask))
			tk_warn_later(TK_WARNING_ROWS_MISSING, relid,
						  psprintf("column \"%s\" of table %s is sent now, but was hidden in earlier changes",
								   column->name, tk_qualified_name(relid)), NULL);
	}
}

/*
 * A NaN is usually a mistake, but an array with further dimensions is meant, so it needs another format.  Debezium's
 * scalars lose it in all formats.  A snapshot of an outbox would send its other events again.
 */
void
tk_warn_of_loss(const TkRelation *relation, int column, TkLoss loss)
{
	static const char *const causes[] = {
		[TK_LOSS_STAND_IN] = "that consumers read as another time or not at all, such as infinity",
		[TK_LOSS_PART] = "of which the format drops a part, such as an array's bounds or a time's offset",
		[TK_LOSS_LEFT_OUT] = "of a type that Debezium's scalars leave out",
		[TK_LOSS_MISFIT] = "that doesn't fit its schema, such as NaN or a further dimension, so consumers misread it",
		[TK_LOSS_NULL] = "for which the format has only null, such as NaN or a further dimension"
	};
	const TkPipelineOptions *options = tk_pipeline->options;
	const TkType *type = &relation->columns[column].type;
	const TkType *scalar = type->kind == TK_KIND_ARRAY ? type->element : type;
	bool		of_intervals = loss == TK_LOSS_PART && scalar->kind == TK_KIND_INTERVAL &&
	options->scalars == TK_SCALARS_DEBEZIUM && !options->modes.string_intervals;
	const char *cause = of_intervals ? "whose months or fraction of a second Debezium's number rounds" : causes[loss];
	const char *step = "Replace these values.";
	TkWarning  *warning;

	if (tk_is_warning_noted(TK_WARNING_VALUE_NULLED, relation->relid))
		return;
	if (relation->outbox.routed)
		step = "Insert the events again with other values.";
	else if (loss == TK_LOSS_LEFT_OUT)
		step = "Omit the column by a mask, choose readable scalars, or give the column another type.";
	else if (loss != TK_LOSS_NULL)
		step = "Accept such values by the table's option ignore_warnings, or replace them.";
	warning = note_warning(TK_WARNING_VALUE_NULLED, relation->relid,
						   psprintf("column \"%s\" of table %s has a value %s", tk_shown(relation->columns[column].name),
									tk_qualified_name(relation->relid), cause), step);
	enter_noted(TK_WARNING_VALUE_NULLED, relation->relid)->of_intervals = of_intervals && !relation->outbox.routed;
	warning->needs_new_topic = loss == TK_LOSS_NULL && type->kind == TK_KIND_ARRAY &&
		options->format != TK_FORMAT_JSON && options->scalars != TK_SCALARS_DEBEZIUM;
}

void
tk_warn_of_truncation(const List *relids)
{
	MemoryContext caller = switch_to_noted();

	truncations = lappend(truncations, tk_make_oid_set(list_copy(relids)));
	MemoryContextSwitchTo(caller);
	due_us = 0;
}

void
tk_note_named_table(Oid relid, bool has_given_topic)
{
	NamedTable	table = {.relid = relid,.has_given_topic = has_given_topic,.schema = get_rel_namespace(relid)};
	const char *name = get_namespace_name(table.schema);
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	namestrcpy(&table.schema_name, name != NULL ? name : "");
	named = lappend(named, memcpy(palloc(sizeof(table)), &table, sizeof(table)));
	MemoryContextSwitchTo(caller);
}

/* A snapshot of decoding lists the ids of the transaction itself.  Its session has warned of what it has done. */
static bool
is_altered_by_other(Oid schema)
{
	Snapshot	snapshot = GetCatalogSnapshot(NamespaceRelationId);
	HeapTuple	row = SearchSysCacheCopy1(NAMESPACEOID, ObjectIdGetDatum(schema));

	for (int i = 0; row != NULL && i < snapshot->subxcnt; i++)
	{
		if (snapshot->subxip[i] == HeapTupleHeaderGetRawXmin(row->t_data))
			return false;
	}
	return row != NULL;
}

/*
 * ALTER SCHEMA doesn't wait for writers.  One that commits later has written to the topic of the old name, perhaps
 * after a repair has settled the warnings of the swap.
 */
void
tk_warn_of_late_writes(void)
{
	ListCell   *lc;

	foreach(lc, named)
	{
		const NamedTable *table = (const NamedTable *) lfirst(lc);
		Oid			schema = get_namespace_oid(NameStr(table->schema_name), true);
		char	   *name = get_rel_name(table->relid);
		Oid			successor;

		if (schema == table->schema || name == NULL || !is_altered_by_other(table->schema))
			continue;
		if (!table->has_given_topic)
			tk_warn_of_left_out(table->relid, true, "it was made before its schema was renamed, and committed after");
		if (OidIsValid(successor = get_relname_relid(name, schema)))
			tk_warn_later(TK_WARNING_REPLACED, successor,
						  psprintf("the topic of table %s has got changes of its predecessor, which committed after "
								   "their schemas were swapped", tk_qualified_name(successor)), NULL);
	}
	list_free_deep(named);
	named = NIL;
}

void
tk_settle_missing_values(Oid member)
{
	NotedKey	key = {member, TK_WARNING_VALUE_MISSING};
	Noted	   *noted = known != NULL ? hash_search(known, &key, HASH_FIND, NULL) : NULL;
	MemoryContext caller;

	if (noted == NULL)
		return;
	unstored = list_delete_ptr(unstored, noted);
	(void) hash_search(known, &key, HASH_REMOVE, NULL);
	caller = switch_to_noted();
	emptied = lappend_oid(emptied, member);
	MemoryContextSwitchTo(caller);
	due_us = 0;
}

/* Nothing tells whether the tables had rows. */
static void
store_truncation(const List *relids)
{
	List	   *events = NIL;
	const ListCell *lc;

	foreach(lc, relids)
	{
		TkEventless *event;

		if (get_rel_relkind(lfirst_oid(lc)) != RELKIND_RELATION)
			continue;
		event = palloc0(sizeof(TkEventless));
		event->kind = TK_DIFF_TRUNCATED;
		event->relid = lfirst_oid(lc);
		event->name = tk_qualified_name(event->relid);
		event->above = tk_tables_above(list_make1_oid(event->relid));
		events = lappend(events, event);
	}
	tk_warn_of_eventless(tk_pipeline->definition, events, relids);
}

/* Returns the first steps of a hint.  A schema registry refuses a field that changes from a number to a string. */
static const char *
propose_string_intervals(const TkDefinition *d)
{
	const char *option = "{\"intervals\": \"string\"}";
	const char *others = "accept such values by the table's option ignore_warnings, or replace them.";

	if (tk_pipeline->options->format == TK_FORMAT_JSON)
		return psprintf("If consumers can read intervals as text, %s. Otherwise %s",
						tk_propose_pipeline_options(d, option), others);

	/* As for another format, a new prefix must move all topics. */
	if (tk_propose_new_format(d, "json") == NULL)
		return psprintf("The option %s would need new topics for all tables with intervals, so %s", option, others);
	option = psprintf("{\"intervals\": \"string\", \"topic_prefix\": \"%s-2\"}", d->routing.naming.prefix);
	return psprintf("To send intervals as text, move all tables and their consumers to new topics: "
					"%s, kafka.resync(%s). Otherwise %s",
					tk_propose_pipeline_options(d, option), quote_literal_cstr(d->name), others);
}

/* The table may have left the pipeline since the change.  An outbox's topics don't mirror it, but have its values. */
static void
store_warning(TkWarning *warning, Oid member)
{
	const TkDefinition *d = tk_pipeline->definition;
	ListCell   *lc;

	if (tk_warning_remedy(warning->kind) == TK_REMEDY_RESYNC)
		warning->members = tk_leaves_of(member);
	foreach(lc, tk_find_sent_tables(d, tk_tables_above(list_make1_oid(member))))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		TkWarning	its = *warning;

		/* No snapshot is sure to bring an event that was left out, because its row may be gone. */
		if (table->entry->outbox && its.kind == TK_WARNING_ROWS_MISSING)
		{
			its.kind = TK_WARNING_SKIPPED;
			its.members = NIL;
		}
		its.table = table->relid;
		its.loses_no_rows = its.kind == TK_WARNING_SKIPPED; /* it stands for deletes that were left out */
		if ((table->entry->ignored_warnings & TK_WARNING_BIT(its.kind)) == 0 &&
			(!table->entry->outbox || its.kind == TK_WARNING_VALUE_NULLED || its.kind == TK_WARNING_SKIPPED) &&
			tk_sends_rows_of(table, member) && tk_store_warning(d, &its))
			tk_report_warning(d, &its);
	}
}

void
tk_store_noted_warnings(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ListCell   *lc;

	if (likely(unstored == NIL && concealing == NIL && emptied == NIL && truncations == NIL) || tk_now_us() < due_us)
		return;
	tk_transaction_begin();
	foreach(lc, emptied != NIL ? tk_tables_above(emptied) : NIL)
		tk_withdraw_warnings(tk_pipeline->definition, lfirst_oid(lc), TK_WARNING_BIT(TK_WARNING_VALUE_MISSING),
							 emptied);
	foreach(lc, truncations)
		store_truncation((const List *) lfirst(lc));
	foreach(lc, concealing)
	{
		Noted	   *noted = (Noted *) lfirst(lc);

		judge_concealed(noted->key.member, &noted->concealed);
		memset(&noted->concealed, 0, sizeof(Concealed));
	}
	foreach(lc, unstored)
	{
		Noted	   *noted = (Noted *) lfirst(lc);

		if (noted->of_intervals)
			noted->warning->hint = propose_string_intervals(tk_pipeline->definition);
		store_warning(noted->warning, noted->key.member);
		noted->warning = NULL;
	}
	tk_store_passed_skips();
	tk_transaction_commit();
	MemoryContextSwitchTo(caller);
	unstored = concealing = emptied = truncations = NIL;
	MemoryContextReset(noted_context);
	due_us = tk_now_us() + REPEAT_US;
}

bool
tk_store_warnings_now(uint64 kinds)
{
	uint64		noted = 0;
	ListCell   *lc;

	foreach(lc, unstored)
		noted |= TK_WARNING_BIT(((const Noted *) lfirst(lc))->key.kind);
	if ((noted & kinds) == 0)
		return false;
	due_us = 0;
	tk_store_noted_warnings();
	return true;
}
