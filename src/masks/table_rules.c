/*
 * table_rules.c
 *	  The option table_rules: which options a rule gives to a table.
 *
 *	{"table_rules": [{"pattern": "public[.]outbox", "options": {"route": "outbox"}}]}
 *
 * A table that joins gets a copy of its rule's options in kafka.pipeline_table.  So decoding, views and dumps need not
 * know the rules, and a changed rule changes no table that is sent.
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "masks/masked.h"
#include "masks/table_rules.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "publishing/definition_checks.h"
#include "publishing/filter.h"
#include "publishing/filter_text.h"
#include "tables/column_masks.h"
#include "tables/copy_options.h"

const TkTableRule *
tk_find_rule_of_name(const TkDefinition *d, const char *schema, const char *table)
{
	if (schema == NULL || table == NULL || !tk_has_option(d->raw_options, "table_rules"))
		return NULL;
	return tk_match_table_rules(tk_options_of(d)->table_rules, schema, table);
}

const TkTableRule *
tk_find_table_rule(const TkDefinition *d, Oid relid)
{
	return tk_find_rule_of_name(d, get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid));
}

/* Replaces each mask that shows more than column_rules would by the rule's mask, as a table's masks override rules. */
static Jsonb *
tighten_masks(const TkDefinition *d, Oid relid, Jsonb *masks)
{
	ListCell   *lc;

	foreach(lc, tk_make_table_entry(relid, tk_make_mask_option(masks), d->name)->masks)
	{
		const char *column = tk_from_utf8(((const TkMask *) lfirst(lc))->column);
		const TkColumnRule *rule = tk_find_hiding_rule(d, relid, column);

		if (rule != NULL && tk_is_stricter(rule->mask, lfirst(lc)))
			masks = tk_set_option(masks, column, tk_format_mask(rule->mask));
	}
	return masks;
}

Jsonb *
tk_add_ruled_options(const TkDefinition *d, Oid relid, Jsonb *own)
{
	const TkTableRule *rule = tk_find_table_rule(d, relid);
	Jsonb	   *ruled = rule != NULL ? tk_merge_options(tk_no_options(), rule->options) : tk_no_options();
	Jsonb	   *options = tk_merge_options(ruled, own);
	Jsonb	   *own_masks = tk_get_option(own, "mask");

	/* "mask": null takes the rule's masks off.  The caller refuses any other value that is no object. */
	if (!tk_has_option(ruled, "mask") || !JB_ROOT_IS_OBJECT(own_masks))
		return options;
	return tk_set_option(options, "mask",
						 tk_merge_options(tighten_masks(d, relid, tk_get_option(ruled, "mask")), own_masks));
}

const char *
tk_find_missing_column(Oid relid, Jsonb *options)
{
	const TkTableOptions *table = tk_parse_table_options(options, "a table rule");
	List	   *names = list_concat(tk_list_option_names(tk_get_option(options, "mask")), table->columns);
	ListCell   *lc;

	names = list_concat(list_concat(names, table->keys), table->partition_by);
	names = list_concat(names, tk_list_named_columns(table, "outbox"));
	if (table->where != NULL)
		names = list_concat(names, tk_list_filter_names(table->where));
	foreach(lc, names)
	{
		if (get_attnum(relid, lfirst(lc)) <= 0)
			return lfirst(lc);
	}
	return NULL;
}

Jsonb *
tk_find_ruled_masks(const TkDefinition *d, Oid relid)
{
	Jsonb	   *ruled = tk_get_option(tk_add_ruled_options(d, relid, tk_no_options()), "mask");
	Jsonb	   *stored = tk_load_mask_option(d, relid);
	Jsonb	   *masks = tk_no_options();
	ListCell   *lc;

	foreach(lc, tk_list_option_names(ruled))
	{
		if (tk_has_same_option(ruled, stored, lfirst(lc)))
			masks = tk_merge_options(masks, tk_pick_option(stored, lfirst(lc), lfirst(lc)));
	}
	return masks;
}

void
tk_tighten_ruled_masks(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_tables_with_masks(d->pipeline_id))
	{
		Jsonb	   *masks = tk_find_ruled_masks(before, lfirst_oid(lc));
		Jsonb	   *tighter = tighten_masks(d, lfirst_oid(lc), masks);

		if (tighter == masks)
			continue;
		tk_add_masks(d, lfirst_oid(lc), tk_no_options(), tighter);
		tk_masks_change(lfirst_oid(lc));
	}
}

/* Raises an error if the options fit no table. */
static void
check_without_table(const TkDefinition *d, const TkTableOptions *table, const char *what)
{
	ListCell   *lc;

	tk_check_table_options(table, what);
	foreach(lc, table->masks)
	{
		if (((const TkMask *) lfirst(lc))->kind == TK_MASK_HASH)
			tk_check_secret(d, psprintf("the columns of %s", what));
	}
	if (table->where != NULL)
		tk_check_filter_syntax(table->where, what);
	if (table->layout != NULL)
		tk_check_outbox_topic(d, what, table->layout);
	if (table->topic != NULL)
		tk_check_not_progress_topic(table->topic, what);
}

/*
 * Raises an error if the rule is invalid.  A table can't join while the rule's "columns", "where" or "children" don't
 * fit it.  An outbox would lose its events meanwhile, so its rule can't have these options.
 */
static void
check_rule(const TkDefinition *d, const TkTableRule *rule, const char *what)
{
	TkTableOptions *table = tk_parse_table_options(rule->options, what);
	const char *choice = table->where != NULL ? "where" : table->columns != NIL ? "columns" : NULL;

	tk_refuse_misreadings(table->misreadings);
	if (table->layout != NULL && (choice != NULL || table->children))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"%s\" of %s can't be set with the route \"outbox\"",
						choice != NULL ? choice : "children", what),
				 errdetail("An outbox that this option doesn't fit would lose its events."),
				 errhint("Leave it out of the rule, and give it to the outbox after that has joined.")));
	if (d->publication != NULL && (table->where != NULL || table->except))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s can't have \"%s\"", what, table->where != NULL ? "where" : "except"),
				 errdetail("The pipeline has your publication \"%s\", which says what is sent.", d->publication),
				 errhint("Choose rows in the publication, and leave out columns by the mask \"omit\".")));
	if (d->publication != NULL)
		table->columns = NIL;	/* the worker applies this list, so it needs no column lists of PostgreSQL */
	check_without_table(d, table, what);
}

void
tk_check_options_of_name(const TkDefinition *d, const char *schema, const char *name, Jsonb *own, const char *what)
{
	const TkTableRule *rule = tk_find_rule_of_name(d, schema, name);
	Jsonb	   *options = tk_merge_options(rule != NULL ? rule->options : tk_no_options(), own);
	const TkTableOptions *table = tk_parse_table_options(options, what);

	tk_refuse_misreadings(table->misreadings);
	check_without_table(d, table, what);
}

void
tk_check_table_rules(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_options_of(d)->table_rules)
		check_rule(d, lfirst(lc), psprintf("table rule %d of pipeline \"%s\"", foreach_current_index(lc) + 1, d->name));
}
