/*
 * name_reach.c
 *	  Tells which columns of which tables the pipeline's memory of hidden names reaches.
 *
 * The first of these steps that knows a column decides:
 *
 *	1 The table's own entry, or that of a partitioned table above it.
 *	2 The column's name.  One that was singled out, as ssn, has a mask for all tables.  Any other, as users.name, has
 *	  only originals.  An original reaches the tables that have all its columns, and those with a name of its stem, as
 *	  users_2027 or archive.users, that have most of its columns or no others.
 *	3 The name to which the column's name only adds scratch words or digits: email_new is sent like email.  That name
 *	  must have an original.  Release 2.0 stored none, and no entries for the columns like email2 that it has sent.
 *	4 The guess of the option omit_secrets.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "parser/parse_coerce.h"
#include "port/pg_crc32c.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "tables/mask_values.h"
#include "tables/name_reach.h"
#include "tables/scratch_names.h"
#include "tables/secret_names.h"
#include "tables/table_key.h"

/* doc/tables.md lists these too. */
static const char *const common_names[] = {
	"id", "uuid", "key", "code", "name", "title", "label", "description", "type", "kind", "status", "state", "value",
	"data", "created_at", "updated_at"
};

bool
tk_is_common_name(const char *column)
{
	const char *words = tk_join_words(column);

	for (int i = 0; i < (int) lengthof(common_names); i++)
	{
		if (strcmp(words, common_names[i]) == 0)
			return true;
	}
	return false;
}

/* Dumps have these digests, so they must be the same on all machines. */
int
tk_digest_column_name(const char *column)
{
	pg_crc32c	crc;

	INIT_CRC32C(crc);
	COMP_CRC32C(crc, tk_fold_name(column), strlen(column));
	FIN_CRC32C(crc);
	return (int) crc;
}

TkOriginal
tk_describe_original(const char *table, const List *columns)
{
	TkOriginal	original = {.stem = tk_find_stem(table)};
	List	   *digests = NIL;
	const ListCell *lc;

	foreach(lc, columns)
		digests = lappend_int(digests, tk_digest_column_name(lfirst(lc)));
	list_sort(digests, list_int_cmp);
	original.columns = digests;
	return original;
}

/* Returns how many of the first digests are among the second.  Both lists are sorted. */
static int
count_shared(const List *digests, const List *among)
{
	int			shared = 0;
	int			place = 0;
	const ListCell *lc;

	foreach(lc, digests)
	{
		while (place < list_length(among) && list_nth_int(among, place) < lfirst_int(lc))
			place++;
		shared += place < list_length(among) && list_nth_int(among, place) == lfirst_int(lc);
	}
	return shared;
}

bool
tk_covers_original(const TkOriginal *original, const TkOriginal *other)
{
	return strcmp(original->stem, other->stem) == 0 && !tk_is_stricter(other->mask, original->mask) &&
		(other->is_guess || !original->is_guess) &&
		count_shared(original->columns, other->columns) == list_length(original->columns);
}

/* A table without a key may get one of its unique indexes as its replica identity. */
static List *
list_key_columns(Relation rel, const TkTableEntry *entry)
{
	List	   *key = list_concat(tk_identity_columns(rel), tk_primary_key(rel));
	List	   *indexes = key == NIL ? tk_list_unique_indexes(rel) : NIL;
	ListCell   *lc;

	foreach(lc, indexes)
	{
		if (!((const TkUniqueIndex *) lfirst(lc))->nullable)
			key = list_concat(key, ((const TkUniqueIndex *) lfirst(lc))->columns);
	}
	for (int i = 0; entry != NULL && i < entry->settings.nkeys; i++)
		key = lappend(key, tk_from_utf8(entry->settings.keys[i]));
	return entry != NULL ? list_concat(key, entry->partition_by) : key;
}

/* Fills in the table's further fields, once.  The table isn't locked, and may be gone. */
static void
describe_table(TkNamedTable *table)
{
	Relation	rel = table->stems == NIL ? RelationIdGetRelation(table->relid) : NULL;
	List	   *columns = NIL;
	char	   *name;
	ListCell   *lc;

	if (!RelationIsValid(rel))
		return;
	name = pstrdup(RelationGetRelationName(rel));
	for (int i = 0; i < RelationGetNumberOfAttributes(rel); i++)
		columns = lappend(columns, pstrdup(NameStr(TupleDescAttr(RelationGetDescr(rel), i)->attname)));
	table->key = list_key_columns(rel, table->entry);
	RelationClose(rel);
	table->columns = unconstify(List *, tk_describe_original(name, table->former_columns != NIL ?
															 table->former_columns : columns).columns);
	table->stems = list_make1(tk_find_stem(name));
	foreach(lc, tk_list_base_names(name))
		table->stems = lappend(table->stems, tk_fold_name(((const TkBaseName *) lfirst(lc))->name));
}

/* Step 1.  Of the partitioned tables above, the strictest entry counts. */
static const TkNameEntry *
find_entry(const TkNamedTable *table, const char *column)
{
	const TkNameEntry *found = NULL;
	const ListCell *lc;

	foreach(lc, table->names)
	{
		const TkRuledName *name = (const TkRuledName *) lfirst(lc);
		const TkNameEntry *entry = tk_recall_entry(table->d, name->qualified, column);

		if (entry != NULL && name->relid == table->relid)
			return entry;
		if (entry != NULL && get_rel_relkind(name->relid) == RELKIND_PARTITIONED_TABLE &&
			(found == NULL || tk_is_stricter(entry->mask, found->mask)))
			found = entry;
	}
	return found;
}

const TkMask *
tk_find_kept_mask(const TkNamedTable *table, const char *column)
{
	const TkMask *found = NULL;
	const ListCell *lc;

	if (!tk_has_kept_masks(table->d))
		return NULL;
	foreach(lc, table->names)
	{
		const TkNameEntry *entry = tk_recall_entry(table->d, ((const TkRuledName *) lfirst(lc))->qualified, column);

		if (entry != NULL && entry->is_kept && tk_is_stricter(entry->mask, found))
			found = entry->mask;
	}
	return found;
}

/* Step 2, for this name.  is_key: the column that is asked about is in the table's key. */
static TkRecalledMask
find_reaching_mask(const TkNamedTable *table, const char *name, bool is_key)
{
	const TkNameEntry *everywhere = tk_recall_entry(table->d, TK_ANY_TABLE, name);
	TkRecalledMask found = {.mask = everywhere != NULL ? everywhere->mask : NULL};
	const ListCell *lc;

	foreach(lc, tk_recall_originals(table->d, name))
	{
		const TkOriginal *original = (const TkOriginal *) lfirst(lc);
		bool		has_stem = tk_has_column(table->stems, original->stem);
		int			shared = count_shared(original->columns, table->columns);

		if (original->is_guess && is_key)
			continue;
		found.is_of_table |= has_stem;
		if (has_stem ? 2 * shared <= list_length(original->columns) && shared < list_length(table->columns) :
			shared < list_length(original->columns))
			continue;
		found.is_guess = original->is_guess && (found.mask == NULL || found.is_guess);
		if (tk_is_stricter(original->mask, found.mask))
			found.mask = tk_copy_mask(original->mask, "");
	}
	return found;
}

/* Steps 1 and 2, for the column's own name or for a base of it.  Returns whether they have decided. */
static bool
recall_name(TkNamedTable *table, const char *name, const char *column, TkRecalledMask *found)
{
	const TkNameEntry *entry = find_entry(table, name);

	found->mask = entry != NULL ? entry->mask : NULL;
	found->is_of_table = entry != NULL;
	found->is_guess = false;
	if (entry != NULL || !tk_is_hidden_name(table->d, name))
		return entry != NULL;
	describe_table(table);
	*found = find_reaching_mask(table, name, tk_has_column(table->key, column));
	return found->mask != NULL;
}

/* Step 4 */
static bool
is_guessed_secret(TkNamedTable *table, const char *column)
{
	const char *name = tk_guesses_secrets(table->d) ? get_rel_name(table->relid) : NULL;
	Oid			type = name != NULL ? get_atttype(table->relid, get_attnum(table->relid, column)) : InvalidOid;

	if (!OidIsValid(type) || !tk_looks_secret(name, column, TypeCategory(type)))
		return false;
	describe_table(table);
	return !tk_has_column(table->key, column);
}

TkRecalledMask
tk_find_mask_of_name(TkNamedTable *table, const char *column)
{
	static const TkMask omit = {.kind = TK_MASK_OMIT};
	TkRecalledMask found;
	ListCell   *lc;

	if (recall_name(table, column, column, &found))
		return found;
	foreach(lc, tk_list_base_names(column))
	{
		const char *base = ((const TkBaseName *) lfirst(lc))->name;

		if (tk_recall_originals(table->d, base) != NIL && recall_name(table, base, column, &found))
			return found;
	}
	found.is_of_table = false;
	found.is_guess = is_guessed_secret(table, column);
	found.mask = found.is_guess ? &omit : NULL;
	return found;
}
