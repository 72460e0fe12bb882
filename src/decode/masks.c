/*
 * masks.c
 *	  Hides the values of masked columns before they leave this layer.
 *
 * Each change passes here, whether it comes from the WAL or from a snapshot.  The code that makes records, keys, headers,
 * dead letters and messages sees no clear value.
 *
 * A publication decides under which name a row comes: that of its partition or that of
 * a table above.  So the masks of a table also hold for those above and below it.
 *
 * A new mask holds for all that is not sent yet, whatever name its column had then.
 * One that was taken off still holds for what had committed before, because personal data may have been removed in
 * between.  So kafka.pipeline_table is marked as a catalog, and decoding reads it as it was when the row was written.
 * A row that is older than the pipeline has the masks of its creation.  The same holds for the option column_rules,
 * and kafka.dated_rules.  Hidden names count only as they were then, because a new one changes no column that is sent.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "decode/masks.h"
#include "kafka/auth/hmac.h"
#include "masks/dated_rules.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "own_catalog/takeover.h"
#include "pipelines/definitions.h"
#include "protocol/pipeline.h"
#include "records/value/mask.h"
#include "tables/column_masks.h"
#include "tables/dated_entries.h"
#include "tables/name_memory.h"

typedef struct MaskedTable
{
	Oid			relid;			/* hash key */
	int			position;		/* among the tables of its set; of two masks for a column the first one counts */
	Jsonb	   *options;		/* only in the past */
	bool		parsed;			/* "masks" is set */
	List	   *masks;			/* of TkMask */
} MaskedTable;

typedef struct Ancestor
{
	Oid			relid;			/* hash key */
	List	   *below;			/* of MaskedTable */
} Ancestor;

/* The tables that have masks at some time.  The past also has those whose columns the worker chooses. */
typedef struct MaskSet
{
	MemoryContext context;
	const List *rules;			/* of TkColumnRule */
	HTAB	   *tables;			/* of MaskedTable; NULL: there is none */
	MemoryContext ancestors_context;
	HTAB	   *ancestors;		/* of Ancestor: the tables above them */
	uint64		ancestors_read; /* "table_changes" at that time; 0: never */
} MaskSet;

static MaskSet present;			/* of the definition that this process has loaded */
static MaskSet past;			/* at the time of the change */
static bool has_seen_masks = false;

static Oid	definitions;
static Oid	dated_rules;
static uint64 table_changes = 1;	/* counts all invalidations */
static uint64 definition_changes = 1;	/* counts those that concern "definitions" */
static uint64 past_read = 0;	/* "definition_changes" when "past" was read */

static void
init_set(MaskSet *set)
{
	set->context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka masks", ALLOCSET_DEFAULT_SIZES);
	set->ancestors_context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka masked ancestors",
												   ALLOCSET_DEFAULT_SIZES);
}

static void
add_table(MaskSet *set, Oid relid, Jsonb *options, List *masks)
{
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(MaskedTable),.hcxt = set->context};
	MaskedTable *table;

	if (set->tables == NULL)
		set->tables = hash_create("transactional_kafka masks", 16, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	table = hash_search(set->tables, &relid, HASH_ENTER, NULL);
	table->position = (int) hash_get_num_entries(set->tables);
	table->options = options;
	table->masks = masks;
	table->parsed = options == NULL;
}

void
tk_masks_init(void)
{
	definitions = tk_require_own_table("pipeline_table");
	dated_rules = tk_require_own_table("dated_rules");
	present.rules = tk_pipeline->options->column_rules;
	has_seen_masks |= present.rules != NIL;
	init_set(&present);
	init_set(&past);
	tk_take_loaded_masks();
}

void
tk_take_loaded_masks(void)
{
	ListCell   *lc;

	present.tables = NULL;
	present.ancestors_read = 0;
	MemoryContextReset(present.context);
	foreach(lc, tk_pipeline->tables)
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		has_seen_masks |= entry->masks != NIL || (entry->columns != NIL && tk_pipeline->definition->publication != NULL);
		if (entry->masks != NIL)
			add_table(&present, entry->relid, NULL, entry->masks);
	}
}

bool
tk_invalidate_masks(Oid relid)
{
	table_changes++;
	if (OidIsValid(relid) && relid != definitions)
		return false;
	definition_changes++;
	return true;
}

static void
add_past_table(Oid relid, Jsonb *options)
{
	bool		chooses_columns = tk_pipeline->options->generated_columns ||
	tk_pipeline->definition->publication != NULL;

	if (!OidIsValid(relid))
		past.rules = tk_parse_column_rules(options);
	has_seen_masks |= tk_has_option(options, "mask");
	if (tk_has_option(options, "mask") || (chooses_columns && tk_has_option(options, "columns")))
		add_table(&past, relid, options, NIL);
}

/* The index isn't used, because decoding can't follow it into a new file. */
static void
read_definitions(void)
{
	Relation	rel = table_open(definitions, AccessShareLock);
	AttrNumber	id = get_attnum(definitions, "pipeline_id");
	AttrNumber	table = get_attnum(definitions, "table");
	AttrNumber	options = get_attnum(definitions, "options");
	SysScanDesc scan;
	HeapTuple	row;

	/* A change in the backlog may be from version 1.0, where the table was no catalog and there were no masks. */
	scan = RelationIsAccessibleInLogicalDecoding(rel) ? systable_beginscan(rel, InvalidOid, false, NULL, 0, NULL) : NULL;
	while (scan != NULL && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		bool		isnull;
		Datum		stored = heap_getattr(row, options, RelationGetDescr(rel), &isnull);

		/* Decoding can't read options that are stored apart, of more than 8 kB. */
		if (isnull || VARATT_IS_EXTERNAL(DatumGetPointer(stored)) ||
			DatumGetInt32(heap_getattr(row, id, RelationGetDescr(rel), &isnull)) != tk_pipeline->definition->pipeline_id)
			continue;
		add_past_table(DatumGetObjectId(heap_getattr(row, table, RelationGetDescr(rel), &isnull)), DatumGetJsonbPCopy(stored));
	}
	if (scan != NULL)
		systable_endscan(scan);
	table_close(rel, AccessShareLock);
}

static void
read_past(void)
{
	uint64		seen = definition_changes;	/* before the rows are read, so that no change is missed */
	MemoryContext caller = MemoryContextSwitchTo(past.context);
	const List *first;
	const ListCell *lc;

	past.rules = NIL;
	past.tables = NULL;
	past.ancestors_read = 0;
	MemoryContextReset(past.context);
	if (tk_precedes_pipeline(&first))
	{
		foreach(lc, first)
			add_past_table(((const TkFirstOptions *) lfirst(lc))->relid, ((const TkFirstOptions *) lfirst(lc))->options);
	}
	else
	{
		read_definitions();
		past.rules = tk_read_dated_rules(dated_rules, tk_pipeline->definition->pipeline_id);
	}
	has_seen_masks |= past.rules != NIL || tk_has_hidden_names(tk_pipeline->definition);
	MemoryContextSwitchTo(caller);
	past_read = seen;
}

void
tk_refresh_masks(void)
{
	if (unlikely(past_read != definition_changes))
		read_past();
}

const TkTableEntry *
tk_past_entry(Oid relid)
{
	const MaskedTable *table;

	tk_refresh_masks();
	table = past.tables != NULL ? hash_search(past.tables, &relid, HASH_FIND, NULL) : NULL;
	return table != NULL ? tk_make_table_entry(relid, table->options, tk_pipeline->name) : NULL;
}

bool
tk_has_masks(void)
{
	return has_seen_masks;
}

/* Returns the OIDs of the tables that this one is a partition of or inherits from, at any depth. */
static List *
list_ancestors(Oid relid)
{
	return list_delete_oid(tk_tables_above(list_make1_oid(relid)), relid);
}

/* Returns the tables of the set that stand below this one.  One walk upwards from each of them serves all ancestors. */
static List *
list_masked_descendants(MaskSet *set, Oid relid)
{
	const Ancestor *found;

	if (set->ancestors_read != table_changes)
	{
		HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(Ancestor),.hcxt = set->ancestors_context};
		MemoryContext caller = MemoryContextSwitchTo(set->ancestors_context);
		uint64		seen = table_changes;
		HASH_SEQ_STATUS status;
		MaskedTable *table;

		set->ancestors_read = 0;
		MemoryContextReset(set->ancestors_context);
		set->ancestors = hash_create("transactional_kafka masked ancestors", 16, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
		hash_seq_init(&status, set->tables);
		while ((table = hash_seq_search(&status)) != NULL)
		{
			ListCell   *lc;

			foreach(lc, list_ancestors(table->relid))
			{
				bool		known;
				Ancestor   *ancestor = hash_search(set->ancestors, &lfirst_oid(lc), HASH_ENTER, &known);

				ancestor->below = lappend(known ? ancestor->below : NIL, table);
			}
		}
		MemoryContextSwitchTo(caller);
		set->ancestors_read = seen;
	}
	found = hash_search(set->ancestors, &relid, HASH_FIND, NULL);
	return found != NULL ? list_copy(found->below) : NIL;
}

static int
compare_positions(const ListCell *a, const ListCell *b)
{
	return ((const MaskedTable *) lfirst(a))->position - ((const MaskedTable *) lfirst(b))->position;
}

/* Returns the masks of the set that hold for a table, its own first.  They are valid until the set is read again. */
static List *
find_masks(MaskSet *set, Relation relation)
{
	Oid			relid = RelationGetRelid(relation);
	List	   *tables = NIL;
	List	   *masks = NIL;
	List	   *former = NIL;
	MaskedTable *table;
	ListCell   *lc;

	if (set->tables == NULL)
		return NIL;
	if (relation->rd_rel->relhassubclass || relation->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		tables = list_masked_descendants(set, relid);
	foreach(lc, list_ancestors(relid))
	{
		if ((table = hash_search(set->tables, &lfirst_oid(lc), HASH_FIND, NULL)) != NULL)
			tables = lappend(tables, table);
	}
	list_sort(tables, compare_positions);
	if ((table = hash_search(set->tables, &relid, HASH_FIND, NULL)) != NULL)
		tables = lcons(table, tables);
	foreach(lc, tables)
	{
		table = (MaskedTable *) lfirst(lc);
		if (!table->parsed)
		{
			MemoryContext caller = MemoryContextSwitchTo(set->context);

			table->masks = tk_make_table_entry(table->relid, table->options, tk_pipeline->name)->masks;
			table->parsed = true;
			MemoryContextSwitchTo(caller);
		}
		masks = list_concat(masks, table->masks);
		if (set == &present)
			former = list_concat(former, tk_list_former_masks(table->relid, table->masks));
	}
	return list_concat(masks, former);
}

/* Returns a TkColumnMask for each column of the root. */
static List *
decide_masks(MaskSet *set, Relation root, const TkTableEntry *listing)
{
	Oid			relid = RelationGetRelid(root);
	const TkTableEntry *entry = tk_find_table_entry(tk_pipeline->tables, relid);
	TkMaskSources sources = {.d = tk_pipeline->definition,.relid = relid,.listing = listing};
	const MaskedTable *own = set->tables != NULL ? hash_search(set->tables, &relid, HASH_FIND, NULL) : NULL;

	sources.masks = find_masks(set, root);
	sources.own_masks = own != NULL ? list_length(own->masks) : 0;
	if ((set->rules != NIL || tk_has_hidden_names(sources.d)) && !tk_is_dated_outbox(entry))
	{
		sources.rules = set->rules;
		sources.names = tk_list_ruled_names(tk_tables_above(list_make1_oid(relid)));
	}
	return tk_decide_masks(&sources, tk_list_columns(relid));
}

bool
tk_waits_for_key(const TkRelation *relation, Relation root)
{
	const List *columns = decide_masks(&past, root, NULL);
	List	   *published = NIL;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		const TkColumnMask *column = tk_column_by_number(columns, relation->columns[i].number);

		published = lappend(published, unconstify(TkColumnMask *, column));
	}
	return present.rules != NIL || tk_spares_hidden_key(past.rules, published);
}

bool
tk_describe_masks(TkRelation *relation, Relation root)
{
	MemoryContext work = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka column masks",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(work);
	const TkTableEntry *entry = tk_past_entry(relation->relid);
	bool		changed = false;
	List	   *today;
	List	   *earlier;

	/* The option "columns" follows a column's name, so the one of the change's time counts, if there was one. */
	if (entry == NULL || entry->columns == NIL)
		entry = tk_find_table_entry(tk_pipeline->tables, relation->relid);
	today = decide_masks(&present, root, entry);
	earlier = decide_masks(&past, root, entry);
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < relation->ncolumns; i++)
	{
		TkColumn   *column = &relation->columns[i];
		const TkMask *now = tk_column_by_number(today, column->number)->mask;
		const TkMask *then = tk_column_by_number(earlier, column->number)->mask;
		TkMaskOrigin origin = tk_column_by_number(today, column->number)->origin;
		TkMask	   *mask;

		if (now == NULL && then == NULL)
			continue;
		mask = tk_copy_mask(tk_reveals(then, now) ? then : now, column->name);

		/* Decoding can't tell whether a name has been revealed since. */
		changed |= !tk_masks_alike(now, then) || origin == TK_BY_NAME || origin == TK_BY_KEPT;

		/*
		 * The start has found no secret, but no hash in today's masks either: this one was taken off with its
		 * secret.
		 */
		if (mask->kind == TK_MASK_HASH && tk_pipeline->mask_key == NULL)
			mask->kind = TK_MASK_OMIT;
		tk_mask_column(column, mask);
		relation->masked = true;
	}
	MemoryContextDelete(work);
	return changed;
}

bool
tk_lacks_masks_of(const TkRelation *relation, Relation partition)
{
	List	   *masks;

	tk_refresh_masks();
	masks = list_concat(find_masks(&present, partition), find_masks(&past, partition));
	for (int i = 0; masks != NIL && i < relation->ncolumns; i++)
	{
		if (relation->columns[i].mask == NULL && tk_find_mask(masks, relation->columns[i].name) != NULL)
			return true;
	}
	return false;
}

/* HMAC-SHA-256 with the secret of the user mapping */
static void
hash_text(const char *text, size_t len, char *digits)
{
	static const char hex[] = "0123456789abcdef";
	static TkHmac hmac;
	uint8		mac[TK_HMAC_SIZE];

	StaticAssertStmt(2 * TK_HMAC_SIZE == TK_HASH_DIGITS, "size of a hash");
	if (!tk_hmac_begin(&hmac, tk_pipeline->mask_key, strlen(tk_pipeline->mask_key)) || !tk_hmac_add(&hmac, text, len) ||
		!tk_hmac_end(&hmac, mac))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("could not compute the hash of a masked value")));
	for (int i = 0; i < TK_HMAC_SIZE; i++)
	{
		digits[2 * i] = hex[mac[i] >> 4];
		digits[2 * i + 1] = hex[mac[i] & 15];
	}
}

static const TkValue *
mask_row(const TkRelation *relation, const TkValue *values)
{
	TkValue    *masked = palloc(relation->ncolumns * sizeof(TkValue));

	for (int i = 0; i < relation->ncolumns; i++)
	{
		const TkMask *mask = relation->columns[i].mask;

		/* tk_mask_value() would let any other form of a value pass. */
		if (mask != NULL && values[i].kind != TK_VALUE_TEXT && values[i].kind != TK_VALUE_NULL &&
			values[i].kind != TK_VALUE_UNCHANGED)
			elog(ERROR, "the value of a masked column is not text");
		masked[i] = mask == NULL ? values[i] :
			tk_mask_value(mask, &values[i], hash_text, mask->kind == TK_MASK_HASH ? palloc(TK_HASH_DIGITS) : NULL);
	}
	return masked;
}

void
tk_apply_masks(TkChange *change)
{
	if (change->old_kind != 0)
		change->old = mask_row(change->relation, change->old);
	if (change->operation == TK_INSERT || change->operation == TK_UPDATE)
		change->new = mask_row(change->relation, change->new);
}

char *
tk_mask_error(const ErrorData *error)
{
	if (!tk_has_masks())
		return pstrdup(error->message);
	return psprintf("error %s, whose message is not shown because the pipeline masks columns", unpack_sql_state(error->sqlerrcode));
}
