/*
 * restarts.c
 *	  Tells the log which change of its definition makes a worker restart.
 *
 * Sessions only tell the worker that something has changed.  So the worker compares what it has loaded with the
 * catalog.  The log gets no values of options, because those of a user mapping are secrets.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/process.h"
#include "options/properties.h"
#include "own_catalog/rows.h"
#include "own_catalog/statement.h"
#include "pipelines/definitions.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "worker/restarts.h"

/* A migration can change thousands of tables, so a line names only this many changes. */
#define NAMED_CHANGES 3

#define SOME_CHANGE "its definition has changed"

/* What a worker depends on besides its definition */
typedef struct Surroundings
{
	bool		is_known;
	int32		signing_key;	/* the newest one */
	uint64		alterations;	/* only a commit raises this number */
} Surroundings;

static Surroundings at_start;

static Surroundings
read_surroundings(void)
{
	Surroundings now = {.is_known = true,.alterations = tk_pipeline->entry->alterations};
	ListCell   *lc;

	foreach(lc, tk_find_rows("produce_key", NULL))
		now.signing_key = Max(now.signing_key, DatumGetInt32(tk_get_value(lfirst(lc), "key_id")));
	return now;
}

/* If the worker is to stop already, the catalog may have the change by now. */
void
tk_note_surroundings(void)
{
	at_start = read_surroundings();
	if (tk_stop_wanted())
		at_start.is_known = false;
}

static bool
has_publications(const TkDefinition *d)
{
	if (d->publication != NULL)
		return SearchSysCacheExists1(PUBLICATIONOID, ObjectIdGetDatum(d->publication_oid));
	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		if (!OidIsValid(tk_find_owned_publication(d->pipeline_id, i)))
			return false;
	}
	return true;
}

/* Returns NULL if they are the same.  Only a repair and commands on the database end a worker without a commit. */
static const char *
compare_surroundings(const TkDefinition *d)
{
	Surroundings now = read_surroundings();

	if (!has_publications(d))
		return "its publication was dropped";
	if (!at_start.is_known)
		return NULL;
	if (now.signing_key != at_start.signing_key)
		return "there is a new signing key";
	if (now.alterations != at_start.alterations || d->generation != tk_pipeline->definition->generation)
		return NULL;
	if (tk_pipeline->entry->verifying.verifier != 0 && tk_pipeline->entry->verifying.rebuild)
		return "a rebuild has added partitions";
	return tk_pipeline->entry->verifying.verifier != 0 ? "a repair needs a topic that is missing" :
		"a command needs its database without connections, or its relay has a new position";
}

static bool
is_same_jsonb(Jsonb *a, Jsonb *b)
{
	return a == NULL || b == NULL ? a == b : datumIsEqual(JsonbPGetDatum(a), JsonbPGetDatum(b), false, -1);
}

static bool
is_same_conf(const TkKafkaConf *a, const TkKafkaConf *b)
{
	if (b == NULL || a->nproperties != b->nproperties)
		return false;
	for (int i = 0; i < a->nproperties; i++)
	{
		if (strcmp(a->properties[i].name, b->properties[i].name) != 0 ||
			strcmp(a->properties[i].value, b->properties[i].value) != 0)
			return false;
	}
	return true;
}

static const TkTableEntry *
find_member(const List *entries, Oid relid)
{
	const TkTableEntry *entry = tk_find_table_entry(entries, relid);

	return entry != NULL && !entry->removed ? entry : NULL;
}

static char *
describe_table(Oid relid, const char *change)
{
	return get_rel_name(relid) == NULL ? "one of its tables was dropped" :
		psprintf("table %s %s", tk_qualified_name(relid), change);
}

/* With a publication of the user's, an entry stands only for the options of a table. */
static List *
compare_tables(List *changes, const TkDefinition *d)
{
	List	   *entries = tk_table_entries(d);
	bool		own = d->publication == NULL;
	const ListCell *lc;

	foreach(lc, entries)
	{
		const TkTableEntry *now = (const TkTableEntry *) lfirst(lc);
		const TkTableEntry *before = find_member(tk_pipeline->tables, now->relid);

		if (now->removed || (before != NULL && is_same_jsonb(before->options, now->options)))
			continue;
		changes = lappend(changes, describe_table(now->relid, before == NULL && own ? "has joined" : "has new options"));
	}
	foreach(lc, tk_pipeline->tables)
	{
		const TkTableEntry *before = (const TkTableEntry *) lfirst(lc);

		if (!before->removed && find_member(entries, before->relid) == NULL)
			changes = lappend(changes, describe_table(before->relid, own ? "has left" : "has lost its options"));
	}
	return changes;
}

static List *
compare_definitions(const TkDefinition *before, const TkDefinition *now)
{
	const char *around = compare_surroundings(now);
	List	   *changes = around != NULL ? list_make1(unconstify(char *, around)) : NIL;

	if (now->resumes != before->resumes)
		changes = lappend(changes, "it was resumed");
	if (!is_same_jsonb(before->raw_options, now->raw_options))
		changes = lappend(changes, "its options have changed");
	if (now->owner != before->owner)
		changes = lappend(changes, "it has a new owner");
	if (strcmp(now->server_name, before->server_name) != 0 ||
		!is_same_conf(tk_pipeline->conf, tk_apply_compression(tk_server_conf(now), tk_pipeline->options)))
		changes = lappend(changes, psprintf("server \"%s\" or its user mapping has changed", now->server_name));
	changes = compare_tables(changes, now);
	if (changes != NIL)
		return changes;
	return list_make1(now->generation != before->generation ?
					  "a call has changed its snapshots, or has stored its definition again" : SOME_CHANGE);
}

/* Returns NULL if the pipeline was paused or dropped, so that no start follows. */
static const char *
describe_changes(void)
{
	const TkDefinition *d = OidIsValid(tk_lock_catalog()) ? tk_definition_by_id(tk_pipeline->entry->pipeline_id) : NULL;
	StringInfoData text;
	List	   *changes;

	if (d == NULL || d->dropping || !d->enabled)
		return NULL;
	changes = compare_definitions(tk_pipeline->definition, d);
	initStringInfo(&text);
	for (int i = 0; i < Min(list_length(changes), NAMED_CHANGES); i++)
		appendStringInfo(&text, "%s%s", i > 0 ? "; " : "", (const char *) list_nth(changes, i));
	if (list_length(changes) > NAMED_CHANGES)
		appendStringInfo(&text, "; and %d more changes", list_length(changes) - NAMED_CHANGES);
	return text.data;
}

void
tk_log_changed_definition(void)
{
	const char *volatile changes = NULL;

	/* Somebody may be waiting for this process to end, and may hold a lock on the catalog. */
	tk_pin_setting("lock_timeout", "100ms");
	PG_TRY();
	{
		tk_transaction_begin();
		MemoryContextSwitchTo(tk_pipeline->context);
		changes = describe_changes();
		tk_transaction_commit();
	}
	PG_CATCH();
	{
		HOLD_INTERRUPTS();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		RESUME_INTERRUPTS();
		changes = SOME_CHANGE;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(tk_pipeline->context);
	if (changes != NULL)
		ereport(LOG, (errmsg("pipeline \"%s\" restarts: %s", NameStr(tk_pipeline->entry->name), changes)));
}
