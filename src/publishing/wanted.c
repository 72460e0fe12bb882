/*
 * wanted.c
 *	  Which tables the options include, exclude and children want, and checks of calls that contradict them.
 *
 *	SELECT kafka.remove_table('shop', 'orders');		-- refused if orders matches "include"
 *
 * Such a call would not last, because the table would join again at its next ALTER TABLE.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "own_catalog/copy_marks.h"
#include "own_catalog/oids.h"
#include "publishing/definition_checks.h"
#include "publishing/originals.h"
#include "publishing/wanted.h"
#include "tables/children.h"
#include "tables/sending.h"
#include "warnings/proposals.h"

static bool
has_wanted_kind(const TkDefinition *d, Oid relid)
{
	char		kind = get_rel_relkind(relid);

	if (d->routing.leaves)
		return kind == RELKIND_RELATION;
	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) && !get_rel_relispartition(relid);
}

/* Patterns skip children that are sent as their parent, and tables that belong to an extension. */
static bool
matches_patterns(const TkDefinition *d, Oid relid)
{
	return d->publication == NULL && d->patterns.include != NULL && relid >= FirstNormalObjectId &&
		has_wanted_kind(d, relid) &&
		tk_selects_table(&d->patterns, relid) && get_rel_persistence(relid) != RELPERSISTENCE_TEMP &&
		!OidIsValid(tk_sending_parent(d->pipeline_id, relid)) &&
		!(tk_sends_unmatched_children(d) && tk_is_copied_as_child(relid)) &&
		!OidIsValid(getExtensionOfObject(RelationRelationId, relid));
}

bool
tk_is_wanted_by_patterns(const TkDefinition *d, Oid relid)
{
	return matches_patterns(d, relid) && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT;
}

List *
tk_list_all_tables(void)
{
	static TkStatement find = {
		"SELECT oid FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p') ORDER BY 1", 0, {0}, NULL
	};

	(void) tk_execute(&find, NULL, NULL, false);
	return tk_result_oids();
}

List *
tk_tables_wanted_by_patterns(const TkDefinition *d)
{
	if (d->publication != NULL || d->patterns.include == NULL)
		return NIL;
	return tk_filter_tables(d, tk_list_all_tables(), tk_is_wanted_by_patterns);
}

List *
tk_tables_matching_patterns(const TkDefinition *d)
{
	return d->patterns.include != NULL ? tk_filter_tables(d, tk_list_all_tables(), matches_patterns) : NIL;
}

void
tk_check_not_excluded(const TkDefinition *d, Oid relid)
{
	if (d->publication == NULL && tk_table_matches(d->patterns.exclude, relid))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s matches the option exclude of pipeline \"%s\"", tk_qualified_name(relid), d->name),
				 errhint("Change that option, or leave the table out.")));
}

void
tk_check_not_included(const TkDefinition *d, Oid relid)
{
	if (tk_is_wanted_by_patterns(d, relid) && tk_is_table_of(relid, d->owner) &&
		tk_find_scratch_original(d, relid) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s matches the option include of pipeline \"%s\"", tk_qualified_name(relid), d->name),
				 errdetail("It would join again by itself."),
				 errhint("Put it into the option exclude: %s.", tk_propose_pattern(d, "exclude", relid))));
}

void
tk_check_patterns_have_tables(const TkPipelineOptions *options, bool has_tables, const char *pipeline)
{
	if (options->exclude != NIL && options->include == NIL && !has_tables)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pipeline \"%s\" has no tables to exclude from", pipeline),
				 errhint("Give it a publication, or the option include: \".*\" means all tables.")));
}

void
tk_check_partitioned(const TkDefinition *d, Oid relid)
{
	if (d->routing.leaves && get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("pipeline \"%s\" can't publish the partitioned table %s", d->name, tk_qualified_name(relid)),
				 errdetail("With the option partitions set to \"leaf\" each partition is sent under its own name."),
				 errhint("Add its partitions, or let the option include match their names.")));
}

void
tk_check_children(const TkDefinition *d, Oid relid, const TkTableOptions *table)
{
	if (table->children && (get_rel_relkind(relid) != RELKIND_RELATION || get_rel_relispartition(relid)))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("option \"children\" of table %s of pipeline \"%s\" can't be set",
						tk_qualified_name(relid), d->name),
				 errdetail("It is for tables that others inherit from. Partitions are sent without it.")));
}

void
tk_check_not_sent_as_parent(const TkDefinition *d, Oid relid)
{
	Oid			parent = tk_sending_parent(d->pipeline_id, relid);

	if (OidIsValid(parent))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s is sent as table %s by pipeline \"%s\"", tk_qualified_name(relid),
						tk_qualified_name(parent), d->name),
				 errdetail("That one has the option children, so its options hold.")));
}
