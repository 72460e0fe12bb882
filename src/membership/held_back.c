/*
 * held_back.c
 *	  Keeps the tables out that may have excluded or filtered rows, and the scratch tables of migrations.
 *
 *	CREATE TABLE sessions_2027 (LIKE sessions);		-- "exclude" has sessions
 *	ALTER TABLE sessions RENAME TO logins;
 *	CREATE TABLE orders_new (LIKE orders);			-- orders is sent
 *
 * The first two tables may have hidden rows under any later name.  So the source of their rows is stored
 * (publishing/detached.h), and they have the warning not_sent.  The third is a scratch table (publishing/originals.h)
 * only as long as it has that name.  Nothing is stored for it, and it has no warning, because it is about to take the
 * place of its original.
 *
 * All of this is a guess.  A wrong one fails no statement, and add_table() overrules it.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/pg_compat.h"
#include "masks/selection.h"
#include "masks/table_rules.h"
#include "membership/held_back.h"
#include "options/option_values.h"
#include "own_catalog/handover.h"
#include "pipelines/gate.h"
#include "publishing/detached.h"
#include "publishing/originals.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "tables/column_masks.h"
#include "tables/sending.h"
#include "warnings/proposals.h"

PG_FUNCTION_INFO_V1(tk_relay_follow_excluded);

/* A job may fill reports_tmp, which "exclude" matches, and then give it the name under which it is to be sent. */
static bool
ends_exclusion(const List *pipelines, const char *old_schema, const char *old_name, const char *schema,
			   const char *name)
{
	const ListCell *lc;

	foreach(lc, pipelines)
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		if (tk_read_vacated_name(d, schema, name) != NULL && !tk_name_matches(d->patterns.exclude, schema, name))
			return true;
	}
	return tk_adds_scratch_word(old_schema, old_name, schema, name);
}

/* A partition counts by the name of its root, and publishing/detached.c follows it when it leaves that root. */
void
tk_follow_excluded(const TkDefinition *d, const TkTouched *table)
{
	const char *name = get_rel_name(table->relid);
	const char *schema = get_namespace_name(get_rel_namespace(table->relid));

	if ((table->partition && !d->routing.leaves) || !tk_name_matches(d->patterns.exclude, table->schema, table->name))
		return;
	tk_remember_excluded(table->schema, table->name, table->dropped ? table->columns : tk_column_names(table->relid));
	if (!table->dropped &&
		!ends_exclusion(list_make1(unconstify(TkDefinition *, d)), table->schema, table->name, schema, name))
		tk_remember_row_source(schema, name, psprintf("%s.%s", table->schema, table->name), NULL);
}

/*
 * SQL: kafka.relay_follow_excluded(old_schema name, old_name name, schema name, name name) returns void
 *
 * The relay is about to create the copy of a table that it has excluded under its former name.
 */
Datum
tk_relay_follow_excluded(PG_FUNCTION_ARGS)
{
	const char *old_schema = NameStr(*PG_GETARG_NAME(0));
	const char *old_name = NameStr(*PG_GETARG_NAME(1));
	const char *schema = NameStr(*PG_GETARG_NAME(2));
	const char *name = NameStr(*PG_GETARG_NAME(3));
	Privileged	saved;

	tk_begin_section(&saved);
	if (!ends_exclusion(tk_definitions_at_home(), old_schema, old_name, schema, name))
		tk_remember_row_source(schema, name, psprintf("%s.%s", old_schema, old_name), NULL);
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/* An original that is held back itself passes its sources on. */
void
tk_follow_derived(const TkDefinition *d, Oid relid)
{
	const char *name = get_rel_name(relid);
	const char *schema = get_namespace_name(get_rel_namespace(relid));
	ListCell   *each;
	ListCell   *lc;

	if (!tk_has_patterns(&d->patterns))
		return;
	foreach(each, tk_list_original_tables(d, relid))
	{
		const TkOriginalTable *original = (const TkOriginalTable *) lfirst(each);
		const char *source = psprintf("%s.%s", original->schema, original->name);

		if (tk_spells_out_table(d, relid, original) || tk_was_sent_by_lost(d->name, relid))
			continue;
		if (tk_is_excluded_name(d, source))
			tk_remember_row_source(schema, name, source, NULL);
		else if (original->filter != NULL)
			tk_remember_row_source(schema, name, source, d->name);
		else if (!tk_publishes_table(d, get_relname_relid(original->name, get_namespace_oid(original->schema, true))))
		{
			foreach(lc, tk_list_row_sources(original->schema, original->name))
			{
				const TkRowSource *passed = (const TkRowSource *) lfirst(lc);

				tk_remember_row_source(schema, name, passed->table, passed->filtered_by);
			}
		}
	}
}

/* A table that has a filter of its own, or has taken the place of the filtered table, needs no further guard. */
static bool
escapes_filter(const TkDefinition *d, Oid relid, const TkRowSource *source)
{
	Jsonb	   *kept = d->pipeline_id != 0 ? tk_find_selection(d, relid) : tk_no_options();

	return strcmp(source->filtered_by, d->name) == 0 && strcmp(source->table, tk_name_for_memory(relid)) != 0 &&
		!tk_has_option(tk_add_ruled_options(d, relid, kept), "where");
}

/*
 * Returns the call that sends a table.  add_table() drops the options columns and where that the table has kept, so the
 * call repeats them.
 */
static const char *
propose_sending(const TkDefinition *d, Oid relid, Jsonb *filter)
{
	Jsonb	   *options = d->pipeline_id != 0 ? tk_merge_options(filter, tk_find_selection(d, relid)) : filter;

	if (d->publication != NULL)
		return tk_propose_table_options(d, relid, "{\"where\": null}");
	return tk_propose_adding(d, relid, JB_ROOT_COUNT(options) > 0 ? tk_format_options(options) : NULL);
}

/* Returns such a call with the filter of the table's original, or with a placeholder if no original is found. */
static const char *
propose_filtering(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	foreach(lc, tk_list_original_tables(d, relid))
	{
		if (((const TkOriginalTable *) lfirst(lc))->filter != NULL)
			return propose_sending(d, relid, ((const TkOriginalTable *) lfirst(lc))->filter);
	}
	return tk_propose_adding(d, relid, "{\"where\": \"<condition>\"}");
}

bool
tk_has_hidden_rows(const TkDefinition *d, Oid relid, TkWarning *warning)
{
	const char *name = get_rel_name(relid);
	const char *schema = get_namespace_name(get_rel_namespace(relid));
	ListCell   *lc;

	if (name == NULL || schema == NULL)
		return false;
	foreach(lc, tk_list_row_sources(schema, name))
	{
		const TkRowSource *source = (const TkRowSource *) lfirst(lc);
		bool		is_filtered = source->filtered_by != NULL;

		if (is_filtered ? !escapes_filter(d, relid, source) : !tk_is_excluded_name(d, source->table))
			continue;
		if (warning == NULL)
			return true;
		warning->reason = psprintf("table %s is not sent, because it may have the rows of table %s, which %s",
								   tk_qualified_name(relid), source->table,
								   is_filtered ? "has the option where" : "is excluded");
		warning->hint = psprintf("If the table is to stay out, %s. Otherwise %s.",
								 tk_propose_pattern(d, "exclude", relid),
								 is_filtered ? propose_filtering(d, relid) : propose_sending(d, relid, tk_no_options()));
		return true;
	}
	return false;
}

/* Would the table be sent although nobody has named it? */
static bool
is_one_of_many(const TkDefinition *d, Oid relid)
{
	const Publication *publication = d->publication != NULL ? tk_publication(d->publication_oid) : NULL;

	if (publication == NULL)
		return tk_is_wanted_by_patterns(d, relid);
	return tk_selects_table(&d->patterns, relid) && !tk_is_published_by(relid, publication->oid) &&
		(publication->alltables || list_member_oid(tk_schema_publications(get_rel_namespace(relid)), publication->oid));
}

/* The consumers of a connector must go on getting all tables that exist at a takeover. */
bool
tk_is_scratch_table(const TkDefinition *d, Oid relid, TkWarning *warning)
{
	const char *original = d->is_takeover ? NULL : tk_find_scratch_original(d, relid);

	if (original == NULL || !is_one_of_many(d, relid) || tk_was_sent_by_lost(d->name, relid))
		return false;
	if (warning == NULL)
		return true;
	warning->reason = psprintf("table %s is not sent, because it seems to be a scratch table of %s",
							   tk_qualified_name(relid), original);
	warning->hint = psprintf("The table is sent when it takes that name. To send it under its own name, %s.",
							 propose_sending(d, relid, tk_no_options()));
	return true;
}

bool
tk_tell_of_scratch_table(const TkDefinition *d, Oid relid)
{
	TkWarning	warning = {0};

	if (!tk_is_scratch_table(d, relid, &warning))
		return false;
	ereport(NOTICE,
			(errmsg("pipeline \"%s\": %s", d->name, warning.reason),
			 errhint("%s", warning.hint)));
	return true;
}
