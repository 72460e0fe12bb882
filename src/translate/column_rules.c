/*
 * column_rules.c
 *	  The settings with patterns for columns: keys, lists of columns, and masks.
 *
 * The connector applies a pattern to later tables and columns too, but our options name columns.  So if a pattern that
 * hides columns could match a later one, the pipeline gets lists of the tables and columns that exist now.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/pg_type.h"

#include "server/options/options.h"
#include "server/pg_compat.h"
#include "server/table/table_key.h"
#include "translate/json_text.h"
#include "translate/steps.h"

#define KEY_COLUMNS "message.key.columns"
#define INCLUDE_LIST "column.include.list"
#define EXCLUDE_LIST "column.exclude.list"

/* More characters than a mask of ours may have */
#define MASK_LENGTH_MAX 1000

typedef struct ColumnMatch
{
	TkCapturedTable *table;
	TkCapturedColumn *column;
} ColumnMatch;

static bool
matches(const TkRegex *regex, const TkCapturedTable *table, const char *column)
{
	return tk_match_name(regex->pattern, psprintf("%s.%s.%s", table->schema, table->table, column));
}

/* A dot matches any character.  But if there are only two, they must match those between schema, table and column. */
static bool
is_one_name(const TkRegex *regex)
{
	int			dots = 0;

	for (const char *c = regex->pattern; *c != '\0'; c++)
		dots += *c == '.';
	return regex->literal && dots == 2;
}

/* Returns a List of ColumnMatch.  Sets *open if the pattern could match a column that doesn't exist yet. */
static List *
find_matches(const TkConnector *c, const TkRegex *regex, bool *open)
{
	List	   *found = NIL;
	ListCell   *t;
	ListCell   *lc;

	foreach(t, c->tables)
	{
		TkCapturedTable *table = (TkCapturedTable *) lfirst(t);

		CHECK_FOR_INTERRUPTS();
		foreach(lc, table->columns)
		{
			ColumnMatch match = {table, lfirst(lc)};

			if (matches(regex, table, match.column->name))
				found = lappend(found, memcpy(palloc(sizeof(match)), &match, sizeof(match)));
		}
	}
	*open = !is_one_name(regex) || found == NIL;
	return found;
}

static void
add_key_columns(TkConnector *c, const char *java)
{
	TkRegex    *regex = tk_take_regex(c, KEY_COLUMNS, java, TK_REGEX_NAME);
	bool		open;
	ListCell   *lc;

	if (regex == NULL)
		return;
	foreach(lc, find_matches(c, regex, &open))
	{
		const ColumnMatch *match = (const ColumnMatch *) lfirst(lc);

		match->table->key = lappend(match->table->chosen_key ? match->table->key : NIL, match->column->name);
		match->table->chosen_key = true;
	}
	if (open)
		c->listed_by = KEY_COLUMNS;
}

/* The value is "table:column,column;table:column".  The key has the columns in this order. */
/* Java's text of these values is not their JSON. */
static void
note_key_headers(TkConnector *c, const TkCapturedTable *table)
{
	bool		connect_times = tk_is_among(tk_take(c, "time.precision.mode", ""), "connect");
	bool		precise = tk_is_among(tk_take(c, "decimal.handling.mode", "precise"), "precise");
	ListCell   *lc;

	foreach(lc, table->key)
	{
		const TkCapturedColumn *column = tk_find_captured_column(table, lfirst(lc));
		Oid			type = column != NULL ? getBaseType(column->type) : InvalidOid;

		if ((precise && type == NUMERICOID) ||
			(connect_times && (type == DATEOID || type == TIMEOID || type == TIMESTAMPOID)))
			tk_add_note(c, psprintf("When a key of table %s changes, the headers __debezium.oldkey and "
									"__debezium.newkey may have another text for the column %s.",
									table->qualified, quote_identifier(column->name)));
	}
}

void
tk_choose_keys(TkConnector *c)
{
	ListCell   *entry;
	ListCell   *lc;

	foreach(entry, tk_split(tk_take(c, KEY_COLUMNS, ""), ';'))
	{
		List	   *parts = tk_split(lfirst(entry), ':');

		if (list_length(parts) != 2)
		{
			tk_refuse_setting(c, KEY_COLUMNS, "each entry must be a table, a colon and columns");
			continue;
		}
		foreach(lc, tk_split(lsecond(parts), ','))
			add_key_columns(c, psprintf("%s.%s", (char *) linitial(parts), (char *) lfirst(lc)));
	}
	foreach(lc, c->tables)
		note_key_headers(c, lfirst(lc));
}

/* The same as find_matches(), for all patterns of a setting that hides what they match. */
static List *
find_hidden(TkConnector *c, const char *setting)
{
	List	   *found = NIL;
	ListCell   *r;
	ListCell   *lc;

	foreach(r, tk_take_regexes(c, setting, TK_REGEX_NAME))
	{
		const TkRegex *regex = (const TkRegex *) lfirst(r);
		bool		open;
		List	   *hidden = find_matches(c, regex, &open);

		if (hidden == NIL)
			tk_report_idle_pattern(c, setting, regex->pattern, foreach_current_index(r) + 1,
								   "column of a captured table");
		found = list_concat(found, hidden);
		if (!open)
			continue;
		c->listed_by = setting;
		foreach(lc, c->tables)
			((TkCapturedTable *) lfirst(lc))->listed_by = setting;
	}
	return found;
}

static bool
can_hide(TkConnector *c, const char *setting, const TkCapturedTable *table, const TkCapturedColumn *column)
{
	if (table->outbox)
		tk_refuse_setting(c, setting, "it hides the column \"%s\" of the outbox %s", column->name, table->qualified);
	else if (tk_has_column(table->key, column->name))
		tk_refuse_setting(c, setting, "it hides the column \"%s\" of table %s in values, but not in keys", column->name,
						  table->qualified);
	else
		return true;
	return false;
}

static bool
any_matches(const List *regexes, const TkCapturedTable *table, const char *column)
{
	const ListCell *lc;

	foreach(lc, regexes)
		if (matches(lfirst(lc), table, column))
		return true;
	return false;
}

/* Is it certain that one of the patterns matches any column that the table may get? */
static bool
takes_all_columns(const List *regexes, const TkCapturedTable *table)
{
	const ListCell *lc;

	foreach(lc, regexes)
	{
		const char *stem = ((const TkRegex *) lfirst(lc))->stem;

		if (stem != NULL && tk_match_name(psprintf("%s.*", stem), psprintf("%s.%s.", table->schema, table->table)))
			return true;
	}
	return false;
}

static void
apply_include_list(TkConnector *c)
{
	List	   *regexes = tk_take_regexes(c, INCLUDE_LIST, TK_REGEX_NAME);
	ListCell   *t;
	ListCell   *lc;

	if (tk_take(c, EXCLUDE_LIST, NULL) != NULL)
		tk_refuse_setting(c, EXCLUDE_LIST, "the connector does not take it together with " INCLUDE_LIST);
	c->listed_by = INCLUDE_LIST;
	foreach(t, c->tables)
	{
		TkCapturedTable *table = (TkCapturedTable *) lfirst(t);

		if (!takes_all_columns(regexes, table))
			table->listed_by = INCLUDE_LIST;
		foreach(lc, table->columns)
		{
			TkCapturedColumn *column = (TkCapturedColumn *) lfirst(lc);

			if (any_matches(regexes, table, column->name))
				continue;
			column->hidden = can_hide(c, INCLUDE_LIST, table, column);
			table->listed_by = INCLUDE_LIST;
		}
	}
}

static void
apply_exclude_list(TkConnector *c)
{
	ListCell   *lc;

	foreach(lc, find_hidden(c, EXCLUDE_LIST))
	{
		const ColumnMatch *match = (const ColumnMatch *) lfirst(lc);

		match->column->hidden = can_hide(c, EXCLUDE_LIST, match->table, match->column);
	}
}

/* Returns why our mask would give other records than the connector's, or NULL. */
static const char *
find_mask_difference(const TkConnector *c, const ColumnMatch *match, bool replaces)
{
	const TkCapturedColumn *column = match->column;
	Oid			type = column->type;
	bool		unlogged = c->old_rows && match->table->identity != REPLICA_IDENTITY_FULL;

	if (type != TEXTOID && type != VARCHAROID && type != BPCHAROID)
		return "is not a string";
	if (c->value.schemas)
		return "would lack the mask's parameter in its schema";
	if (replaces && !column->not_null)
		return "can be null, which the connector masks too";
	if (replaces && unlogged)
		return "would lack the mask in a delete, without REPLICA IDENTITY FULL";
	if (column->has_default && (column->not_null ? unlogged : c->value.replaces_null))
		return "would lack the default that the connector writes for a missing value";
	return NULL;
}

/* Returns the number in a name that ends with "3.chars", or -1. */
static int
read_mask_length(const char *rest)
{
	char	   *end;
	long		length = strtol(rest, &end, 10);

	return end > rest && strcmp(end, ".chars") == 0 && length > 0 && length <= MASK_LENGTH_MAX ? (int) length : -1;
}

static void
apply_mask(TkConnector *c, const char *setting, int length, bool replaces)
{
	char	   *stars = memset(palloc0(length + 1), '*', length);
	ListCell   *lc;

	foreach(lc, find_hidden(c, setting))
	{
		const ColumnMatch *match = (const ColumnMatch *) lfirst(lc);
		TkCapturedColumn *column = match->column;
		const char *difference = find_mask_difference(c, match, replaces);

		if (column->hidden || !can_hide(c, setting, match->table, column))
			continue;
		if (difference == NULL && column->mask != NULL)
			difference = "has another mask too";
		if (difference != NULL)
			tk_refuse_setting(c, setting, "the column \"%s\" of table %s %s", column->name, match->table->qualified,
							  difference);
		column->mask = replaces ? psprintf("{\"replace\": \"%s\"}", stars) : psprintf("{\"truncate\": %d}", length);
	}
	if (!replaces)
		tk_add_note(c, "A truncation counts characters, where Java counts those beyond U+FFFF twice. "
					"It does not cut the placeholder of a TOASTed value.");
}

static void
apply_masks(TkConnector *c, const char *prefix, bool replaces)
{
	ListCell   *lc;

	foreach(lc, tk_find_settings(c, prefix))
	{
		const char *setting = ((TkSetting *) lfirst(lc))->name;
		int			length = read_mask_length(setting + strlen(prefix));

		if (length < 0)
			tk_refuse_setting(c, setting, "its name must have a length from 1 to %d", MASK_LENGTH_MAX);
		else
			apply_mask(c, setting, length, replaces);
	}
}

/* Returns the first column of the key that the WAL won't have of old rows, or NULL. */
static const char *
find_unlogged_key_column(const TkConnector *c, const TkCapturedTable *table)
{
	Relation	relation;
	const char *column = NULL;

	if ((c->operations & (TK_OP_UPDATE | TK_OP_DELETE)) == 0 || table->identity == REPLICA_IDENTITY_FULL)
		return NULL;
	relation = try_relation_open(table->relid, AccessShareLock);
	if (relation == NULL)
		return NULL;
	if (relation->rd_rel->relkind == RELKIND_RELATION && relation->rd_rel->relreplident == table->identity)
		column = tk_find_unlogged(relation, table->key);
	relation_close(relation, AccessShareLock);
	return column;
}

static void
add_key_option(TkConnector *c, TkCapturedTable *table)
{
	const char *unlogged = find_unlogged_key_column(c, table);

	if (unlogged != NULL)
		tk_refuse_setting(c, KEY_COLUMNS, "the column \"%s\" is not in the replica identity of table %s, so deletes "
						  "would have no key", unlogged, table->qualified);
	table->options = lappend(table->options, tk_write_member("key", tk_write_strings(table->key)));
}

static bool
is_clustered(const TkCapturedTable *table)
{
	Relation	relation = try_relation_open(table->relid, AccessShareLock);
	bool		clustered = false;
	ListCell   *lc;

	if (relation == NULL)
		return false;
	foreach(lc, RelationGetIndexList(relation))
		clustered = clustered || get_index_isclustered(lfirst_oid(lc));
	relation_close(relation, AccessShareLock);
	return clustered;
}

static void
note_default_key(TkConnector *c, const TkCapturedTable *table)
{
	if (table->key != NIL && find_unlogged_key_column(c, table) != NULL)
		tk_add_note(c, psprintf("The replica identity of table %s lacks a column of its primary key. The connector "
								"invents that value in the key of a delete, and the pipeline sends a null key.",
								table->qualified));
	if (table->key == NIL && is_clustered(table))
		tk_add_note(c, psprintf("The table %s has no primary key. The connector prefers its clustered index if that "
								"is unique, and the pipeline the first unique one by name: set message.key.columns.",
								table->qualified));
}

static void
add_column_options(TkConnector *c, TkCapturedTable *table)
{
	List	   *sent = NIL;
	List	   *masks = NIL;
	ListCell   *lc;

	foreach(lc, table->columns)
	{
		const TkCapturedColumn *column = (const TkCapturedColumn *) lfirst(lc);

		if (!column->hidden)
			sent = lappend(sent, column->name);
		if (column->hidden && table->listed_by == NULL)
			masks = lappend(masks, tk_write_member(column->name, tk_write_string("omit")));
		else if (!column->hidden && column->mask != NULL)
			masks = lappend(masks, tk_write_member(column->name, column->mask));
	}
	if (masks != NIL)
		table->options = lappend(table->options, tk_write_member("mask", tk_write_object(masks)));
	if (table->listed_by == NULL)
		return;

	/* In the pipeline's own publications the option is a column list of PostgreSQL. */
	if (c->publication == NULL && (!TK_CAN_SELECT || table->identity == REPLICA_IDENTITY_FULL))
		tk_refuse_setting(c, table->listed_by, "to keep later columns of table %s out, %s", table->qualified,
						  c->source != NULL ? "a relay needs PostgreSQL 15, and another replica identity than FULL" :
						  "create the connector's publication first");
	if (sent == NIL)
		tk_refuse_setting(c, table->listed_by, "it leaves no column of table %s", table->qualified);
	else
		table->options = lappend(table->options, tk_write_member("columns", tk_write_strings(sent)));
	tk_add_note(c, "The option columns of a table lists today's columns, so add later ones to it. "
				"A listed column that is renamed IS STILL SENT, even if the connector would hide its new name.");
}

void
tk_translate_columns(TkConnector *c)
{
	ListCell   *lc;

	if (tk_find_setting(c, INCLUDE_LIST) != NULL)
		apply_include_list(c);
	else
		apply_exclude_list(c);
	apply_masks(c, "column.truncate.to.", false);
	apply_masks(c, "column.mask.with.", true);
	foreach(lc, tk_find_settings(c, "column.mask.hash."))
		tk_refuse_setting(c, ((TkSetting *) lfirst(lc))->name, "the pipeline's mask \"hash\" gives other values");

	foreach(lc, c->tables)
	{
		TkCapturedTable *table = (TkCapturedTable *) lfirst(lc);

		if (table->outbox)
			continue;
		if (table->chosen_key)
			add_key_option(c, table);
		else
			note_default_key(c, table);
		add_column_options(c, table);
	}
}
