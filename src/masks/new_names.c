/*
 * new_names.c
 *	  Finds what a pipeline hides, and its memory of hidden names still lacks.
 *
 * Each hidden column makes its table an original of its name.  Only a name that a mask, a rule or "except" singles out
 * also gets a mask for all tables, unless it is a common one.  tables/name_reach.c says what follows from that.
 *
 * An original is never replaced, because a backup may have the columns that the table had before a migration.  But a
 * table adds none if an earlier one covers it, so a thousand tenants with the same table need only one.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_attribute.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"

#include "masks/new_names.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "publishing/touched.h"
#include "tables/generated_columns.h"
#include "tables/scratch_names.h"
#include "tables/table_key.h"

static TkNewName *
find_new_name(const List *news, const char *folded)
{
	const ListCell *lc;

	foreach(lc, news)
	{
		if (strcmp(((const TkNewName *) lfirst(lc))->name, folded) == 0)
			return lfirst(lc);
	}
	return NULL;
}

static bool
is_covered(const List *originals, const TkOriginal *original)
{
	const ListCell *lc;

	foreach(lc, originals)
	{
		if (tk_covers_original(lfirst(lc), original))
			return true;
	}
	return false;
}

/* original: it has the mask.  If its columns are unknown, the name must reach all tables. */
static List *
add_name(List *news, const TkDefinition *d, const char *column, TkOriginal original, bool is_singled_out)
{
	TkNewName  *known = find_new_name(news, tk_fold_name(column));
	TkNewName	name = known != NULL ? *known : (TkNewName) {.name = tk_fold_name(column)};
	const TkNameEntry *stored = tk_recall_entry(d, TK_ANY_TABLE, column);

	name.is_fresh = !tk_is_hidden_name(d, column);
	name.is_first = stored != NULL && tk_recall_originals(d, column) == NIL;
	if (((is_singled_out && !tk_is_common_name(column)) || original.columns == NIL) &&
		tk_is_stricter(original.mask, name.everywhere != NULL || stored == NULL ? name.everywhere : stored->mask))
		name.everywhere = original.mask;
	if (original.columns != NIL && !is_covered(name.originals, &original) &&
		!is_covered(tk_recall_originals(d, column), &original))
		name.originals = lappend(name.originals, memcpy(palloc(sizeof(original)), &original, sizeof(original)));
	if (known != NULL)
		*known = name;
	else if (name.everywhere != NULL || name.originals != NIL)
		news = lappend(news, memcpy(palloc(sizeof(name)), &name, sizeof(name)));
	return news;
}

/* A copy of the table may lack its generated columns, so they don't count. */
static TkOriginal
describe_original(Oid relid)
{
	const char *name = get_rel_name(relid);
	List	   *columns = tk_column_names(relid);
	ListCell   *lc;

	foreach(lc, tk_list_generated_columns(relid))
	{
		const char *generated = get_attname(relid, ((const TkGeneratedColumn *) lfirst(lc))->number, true);

		for (int i = list_length(columns) - 1; generated != NULL && i >= 0; i--)
		{
			if (strcmp(list_nth(columns, i), generated) == 0)
				columns = list_delete_nth_cell(columns, i);
		}
	}
	return tk_describe_original(name != NULL ? name : "", columns);
}

/* A list of sent columns, and a rule for all columns of a table, merely leave a column out. */
static bool
is_singled_out(const TkNamedTable *table, const TkColumnMask *column)
{
	const ListCell *lc;

	if (column->origin == TK_BY_COLUMNS)
		return table->entry != NULL && table->entry->except;
	foreach(lc, table->names)
	{
		if (column->origin == TK_BY_RULE &&
			tk_rule_matches(column->rule, ((const TkRuledName *) lfirst(lc))->qualified, TK_ANY_NAME))
			return false;
	}
	return column->origin != TK_BY_NAME;
}

/*
 * Has the table only a few columns of an original of this name?  users_backup (id, name) must not become an original
 * itself, because it would reach every table with these two columns.
 */
static bool
is_excerpt(const TkDefinition *d, const TkOriginal *table, const char *column)
{
	const ListCell *lc;

	foreach(lc, tk_recall_originals(d, column))
	{
		const TkOriginal *original = (const TkOriginal *) lfirst(lc);

		if (strcmp(original->stem, table->stem) == 0 && 2 * list_length(table->columns) <= list_length(original->columns))
			return true;
	}
	return false;
}

List *
tk_add_hidden_columns(List *news, const TkNamedTable *table, const List *columns)
{
	TkOriginal	original = {0};
	const ListCell *lc;

	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->mask == NULL)
			continue;
		if (original.stem == NULL)
			original = describe_original(table->relid);
		original.mask = column->mask;
		original.is_guess = column->is_guess;
		if (original.columns != NIL && !(column->origin == TK_BY_NAME && is_excerpt(table->d, &original, column->name)))
			news = add_name(news, table->d, column->name, original, is_singled_out(table, column));
	}
	return news;
}

List *
tk_add_masks_of_table(List *news, const TkDefinition *d, const char *name, const List *columns, const List *masks)
{
	TkOriginal	original = tk_describe_original(name != NULL ? name : "", columns);
	const ListCell *lc;

	foreach(lc, masks)
	{
		original.mask = lfirst(lc);
		news = add_name(news, d, tk_from_utf8(original.mask->column), original, true);
	}
	return news;
}

/*
 * Is an input of a generated column hidden?  The inputs are columns of a sent table, or of its child.  A column that
 * only the child has is hidden if its name is.
 */
static bool
has_hidden_input(const TkDefinition *d, const List *news, const List *sent, const List *inputs)
{
	const ListCell *lc;

	foreach(lc, inputs)
	{
		const TkColumnMask *input = tk_column_by_name(sent, lfirst(lc));

		if (input->number != 0 ? input->mask != NULL :
			tk_is_hidden_name(d, lfirst(lc)) || find_new_name(news, tk_fold_name(lfirst(lc))) != NULL)
			return true;
	}
	return false;
}

/* Returns a TkUnpublishedColumn for each generated column of a table, also for those that a relay's copy lacks. */
static List *
list_generated(Oid relid)
{
	List	   *columns = tk_list_uncopied_generated(relid);
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_list_generated_columns(relid))
	{
		const TkGeneratedColumn *generated = (const TkGeneratedColumn *) lfirst(each);
		TkUnpublishedColumn *column = palloc0(sizeof(TkUnpublishedColumn));

		/* The table isn't locked, and may be gone. */
		column->name = get_attname(relid, generated->number, true);
		foreach(lc, generated->inputs)
		{
			char	   *input = get_attname(relid, (AttrNumber) lfirst_int(lc), true);

			if (input != NULL)
				column->inputs = lappend(column->inputs, input);
		}
		if (column->name != NULL)
			columns = lappend(columns, column);
	}
	return columns;
}

/*
 * A backup table has a generated column as an ordinary one, even if no record has that column.  So each counts with its
 * own mask, or as omitted if an input is hidden.  The new name that a relay's copy is about to get has the old one's mask.
 */
List *
tk_add_unsent_generated(List *news, const TkDefinition *d, const List *sent, Oid relid)
{
	static const TkMask omit = {.kind = TK_MASK_OMIT};
	List	   *generated = sent != NIL ? list_generated(relid) : NIL;
	List	   *columns = NIL;
	TkMaskSources sources;
	TkNamedTable table;
	ListCell   *each;
	ListCell   *lc;

	foreach(lc, generated)
	{
		const TkUnpublishedColumn *unsent = lfirst(lc);
		TkColumnMask *column = tk_make_column_mask(0, NULL);

		column->name = pstrdup(unsent->name);
		if (unsent->is_coming || tk_column_by_name(sent, column->name)->number == 0)
			columns = lappend(columns, column);
		else
			generated = foreach_delete_current(generated, lc);
	}
	if (columns == NIL)
		return news;
	table = tk_name_table(d, relid);
	sources = tk_load_mask_sources(d, relid, table.entry);
	forboth(each, generated, lc, tk_decide_masks(&sources, columns))
	{
		TkColumnMask *column = (TkColumnMask *) lfirst(lc);
		const TkUnpublishedColumn *unsent = lfirst(each);
		bool		is_namesake = tk_column_by_name(sent, column->name)->number != 0;

		/* The mask of a sent column doesn't hold for another column that is about to take its name. */
		if (column->mask != NULL && column->origin != TK_BY_NAME && !is_namesake)
			continue;
		column->origin = TK_BY_GENERATED;
		column->is_guess = false;
		column->mask = unsent->is_renamed ? tk_column_by_name(sent, linitial(unsent->inputs))->mask :
			has_hidden_input(d, news, sent, unsent->inputs) ? &omit : NULL;
	}
	return tk_add_hidden_columns(news, &table, columns);
}

bool
tk_is_fresh_name(const List *news, const char *column)
{
	const TkNewName *name = news != NIL ? find_new_name(news, tk_fold_name(column)) : NULL;

	return name != NULL && name->is_fresh;
}

TkNewName *
tk_copy_new_name(const TkNewName *name)
{
	TkNewName  *copy = palloc0(sizeof(TkNewName));
	const ListCell *lc;

	copy->name = pstrdup(name->name);
	copy->is_first = name->is_first;
	copy->everywhere = name->everywhere != NULL ? tk_copy_mask(name->everywhere, "") : NULL;
	foreach(lc, name->originals)
	{
		copy->originals = lappend(copy->originals, palloc0(sizeof(TkOriginal)));
		((TkOriginal *) llast(copy->originals))->columns = list_copy(((const TkOriginal *) lfirst(lc))->columns);
	}
	return copy;
}

/* A relation, while pg_attribute is read */
typedef struct Candidate
{
	Oid			relid;			/* hash key */
	bool		has_name;		/* a column has one of the new names, or adds scratch words to it */
	bool		is_reached;		/* ... and that name reaches all tables */
	int			shared;			/* so many of its columns are columns of a new original */
	bool		has_others;		/* it has a column that no new original has */
} Candidate;

/* A digest of a column's name, and what it means for the new names */
typedef struct Sought
{
	int			digest;			/* hash key */
	bool		is_name;
	bool		is_everywhere;
	bool		is_of_original;
} Sought;

static HTAB *
make_table(Size entrysize)
{
	HASHCTL		control = {.keysize = sizeof(int32),.entrysize = entrysize,.hcxt = CurrentMemoryContext};

	return hash_create("transactional_kafka new names", 64, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

/* Both kinds of entries begin with a key of four bytes.  The rest of a new one is zero. */
static void *
enter(HTAB *table, uint32 key, Size entrysize)
{
	bool		found;
	char	   *entry = hash_search(table, &key, HASH_ENTER, &found);

	if (!found)
		memset(entry + sizeof(key), 0, entrysize - sizeof(key));
	return entry;
}

/* Returns the Sought of these names.  *fewest gets the number of columns that the smallest original has. */
static HTAB *
list_sought(const List *news, int *fewest)
{
	HTAB	   *sought = make_table(sizeof(Sought));
	const ListCell *each;
	const ListCell *original;
	const ListCell *lc;

	*fewest = PG_INT32_MAX;
	foreach(each, news)
	{
		const TkNewName *name = (const TkNewName *) lfirst(each);
		Sought	   *entry = enter(sought, (uint32) tk_digest_column_name(name->name), sizeof(Sought));

		entry->is_name = true;
		entry->is_everywhere |= name->everywhere != NULL || name->is_first;
		foreach(original, name->originals)
		{
			const List *columns = ((const TkOriginal *) lfirst(original))->columns;

			*fewest = Min(*fewest, list_length(columns));
			foreach(lc, columns)
				((Sought *) enter(sought, (uint32) lfirst_int(lc), sizeof(Sought)))->is_of_original = true;
		}
	}
	return sought;
}

/* Notes what a name means for a relation.  is_own: a column has this name, and not only a name made from it. */
static void
note_name(HTAB *candidates, HTAB *sought, Oid relid, const char *name, bool is_own)
{
	int			digest = tk_digest_column_name(name);
	const Sought *found = hash_search(sought, &digest, HASH_FIND, NULL);
	Candidate  *candidate = enter(candidates, relid, sizeof(Candidate));

	candidate->has_others |= is_own && (found == NULL || !found->is_of_original);
	if (found == NULL)
		return;
	candidate->has_name |= found->is_name;
	candidate->is_reached |= found->is_everywhere;
	candidate->shared += is_own && found->is_of_original;
}

/* A scan beats asking each table.  The result may have more tables than are reached. */
List *
tk_find_reached_tables(const List *news)
{
	int			fewest;
	HTAB	   *sought = list_sought(news, &fewest);
	HTAB	   *candidates = make_table(sizeof(Candidate));
	Relation	attributes = table_open(AttributeRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(attributes, InvalidOid, false, NULL, 0, NULL);
	List	   *relids = NIL;
	HASH_SEQ_STATUS status;
	const Candidate *candidate;
	HeapTuple	row;
	ListCell   *lc;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT(row);

		if (column->attrelid < FirstNormalObjectId || column->attnum <= 0 || column->attisdropped)
			continue;
		note_name(candidates, sought, column->attrelid, NameStr(column->attname), true);
		foreach(lc, tk_list_base_names(NameStr(column->attname)))
			note_name(candidates, sought, column->attrelid, ((const TkBaseName *) lfirst(lc))->name, false);
	}
	systable_endscan(scan);
	table_close(attributes, AccessShareLock);
	hash_seq_init(&status, candidates);
	while ((candidate = hash_seq_search(&status)) != NULL)
	{
		if (candidate->is_reached || (candidate->has_name && (candidate->shared > fewest / 2 || !candidate->has_others)))
			relids = lappend_oid(relids, candidate->relid);
	}
	return tk_make_oid_set(relids);
}

void
tk_remember_new_names(const TkDefinition *d, const List *news)
{
	const ListCell *each;
	const ListCell *lc;

	foreach(each, news)
	{
		const TkNewName *name = (const TkNewName *) lfirst(each);

		if (name->everywhere != NULL)
			tk_remember_entry(d, TK_ANY_TABLE, name->name, name->everywhere, false);
		foreach(lc, name->originals)
			tk_remember_original(d, name->name, lfirst(lc));
	}
	tk_name_memory_changes();
}
