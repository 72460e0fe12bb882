/*
 * relation.c
 *	  The cache of table descriptions.
 *
 * The stream, the snapshot, TOASTed values and the reader of pgoutput's messages all ask here what is sent of a table, so
 * their answers can't differ.  A partition that is sent as its root shares the root's columns, key, masks and plan, and adds
 * only the order of its own attributes.  If it has another key, or logs less of old rows, it shares a variant of the root's
 * description with the partitions that are like it.
 *
 * An invalidation can arrive whenever a catalog is read.  So the callbacks only note its number, and tk_get_table() replaces
 * a description that is older than an invalidation of its table, of a table above it, or of everything.
 */
#include "postgres.h"

#include "access/attmap.h"
#include "mb/pg_wchar.h"
#include "port/pg_bitutils.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/invalidation.h"
#include "base/pg_compat.h"
#include "decode/masks.h"
#include "decode/plugin.h"
#include "decode/relation.h"
#include "emit/encoding.h"
#include "emit/row.h"
#include "emit/topics.h"
#include "masks/selection.h"
#include "own_catalog/members.h"
#include "protocol/pipeline.h"
#include "tables/children.h"
#include "tables/dated_entries.h"
#include "tables/generated_columns.h"
#include "tables/hypertables.h"
#include "tables/table_key.h"
#include "tables/table_shape.h"
#include "tables/value_modes.h"

typedef struct Entry Entry;

typedef struct Description
{
	TkTable		table;
	MemoryContext context;
	uint64		built;			/* "invalidations" before the catalog was read */
	uint64		checked;		/* the same when it was last found valid */
	List	   *ancestors;		/* of Entry */
	Entry	   *root;			/* NULL: it shares nothing */
	List	   *variants;		/* of TkRelation, for its partitions */
	bool		disagree;
	const char *filter;			/* as in TkPublished */
} Description;

struct Entry
{
	Oid			relid;			/* hash key */
	uint64		invalidated;	/* number of its latest invalidation */
	bool		is_type;		/* a description has its row type in a column */
	Description *descriptions[TK_ALL_PUBLICATIONS + 1];
};

static MemoryContext cache_context;
static HTAB *entries;
static List *own_tables;		/* a publication FOR ALL TABLES has them too, and one of them holds a key */
static bool has_labels = false; /* some description has the labels of an enum */
static List *type_hashes = NIL; /* of the types whose name or NOT NULL some description has, in the cache TYPEOID */
static uint64 invalidations = 0;
static uint64 all_invalidated = 0;
static Description *latest = NULL;	/* rows mostly come in runs of one table */

static void
invalidate_table(Oid relid)
{
	Entry	   *entry = OidIsValid(relid) ? hash_search(entries, &relid, HASH_FIND, NULL) : NULL;

	if (tk_invalidate_masks(relid) || !OidIsValid(relid) || (entry != NULL && entry->is_type))
		all_invalidated = ++invalidations;
	else if (entry != NULL)
		entry->invalidated = ++invalidations;
}

static void
invalidate_all(int cache, uint32 hash)
{
	if (cache != ENUMOID || has_labels)
		all_invalidated = ++invalidations;
}

/* ALTER DOMAIN and ALTER TYPE … RENAME invalidate no table. */
static void
invalidate_type(int cache, uint32 hash)
{
	if (hash == 0 ? type_hashes != NIL : list_member_int(type_hashes, (int) hash))
		all_invalidated = ++invalidations;
}

static void
watch_type(Oid type)
{
	uint32		hash = GetSysCacheHashValue1(TYPEOID, ObjectIdGetDatum(type));
	MemoryContext caller = MemoryContextSwitchTo(cache_context);

	type_hashes = list_append_unique_int(type_hashes, (int) hash);
	MemoryContextSwitchTo(caller);
}

void
tk_relations_init(void)
{
	static const int caches[] = {ENUMOID, NAMESPACEOID, PUBLICATIONOID, PUBLICATIONRELMAP, TK_PUBLICATION_SCHEMA_CACHE};
	MemoryContext caller = MemoryContextSwitchTo(tk_pipeline->context);
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(Entry)};

	cache_context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka relations", ALLOCSET_DEFAULT_SIZES);
	control.hcxt = cache_context;
	entries = hash_create("transactional_kafka relations", 128, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	own_tables = tk_list_own_tables();
	tk_masks_init();
	tk_listen_to_relcache(invalidate_table);
	for (int i = 0; i < (int) lengthof(caches); i++)
		tk_listen_to_syscache(caches[i], invalidate_all);
	tk_listen_to_syscache(TYPEOID, invalidate_type);
	MemoryContextSwitchTo(caller);
}

static Entry *
find_entry(Oid relid)
{
	bool		found;
	Entry	   *entry = hash_search(entries, &relid, HASH_ENTER, &found);

	if (!found)
	{
		memset(entry, 0, sizeof(Entry));
		entry->relid = relid;
	}
	return entry;
}

/*
 * Returns the operations that the pipeline sends of a root, as far as they are published.
 *
 * The pipeline's own publications have had, at the time of each row, the operations that were wanted then.  All of these
 * are sent: the row may be older than a set_table() or remove_table(), or newer than an add_table().  But the publications
 * keep operations that aren't wanted any more if another role owns the table.
 */
static int
find_wanted(const TkRelation *relation)
{
	const TkTableEntry *entry = tk_table_entry(relation->relid);
	int			wanted = entry != NULL && entry->operations != 0 ? entry->operations : tk_pipeline->options->operations;

	/* The rows of an outbox are events, and only INSERT makes one. */
	if (relation->outbox.routed)
		return TK_OP_INSERT;

	/* CREATE TABLE AS writes its rows before the table gets the mark that its rule doesn't fit. */
	if (tk_pipeline->definition->publication != NULL)
		return entry != NULL && tk_has_unknown_selection(entry) ? 0 : wanted;
	return entry != NULL ? wanted | ~entry->published : ~0;
}

/* Like a column list, the option "columns" holds as it was at the time of the change. */
static Bitmapset *
find_added(Relation root, const Bitmapset *published)
{
	const TkTableEntry *past;

	if (!tk_pipeline->options->generated_columns)
		return NULL;
	past = tk_past_entry(RelationGetRelid(root));
	return tk_added_columns(root, published, past != NULL ? past : tk_table_entry(RelationGetRelid(root)));
}

static bool
has_schemas(Oid relid)
{
	const TkTableEntry *entry = tk_table_entry(relid);
	const TkOutboxLayout *layout = entry != NULL ? entry->layout : NULL;

	return tk_encode_options->schemas || tk_encode_options->layout.key_schemas ||
		tk_encode_options->format != TK_FORMAT_JSON ||
		(layout != NULL &&
		 (layout->key_format == TK_OUTBOX_JSON_WITH_SCHEMA || layout->value_format == TK_OUTBOX_JSON_WITH_SCHEMA));
}

/* Describes a table that is its own root, in the current memory context. */
static void
describe_root(TkTable *table, Relation root, const TkPublished *published)
{
	static uint64 serial = 0;
	const TkValueModes *modes = &tk_pipeline->options->modes;

	/* A default may be a label, so it too must follow ALTER TYPE. */
	TkTypeContext types = {.wants_labels = has_schemas(RelationGetRelid(root)) || modes->defaults != TK_DEFAULTS_NONE};
	Bitmapset  *added = find_added(root, published->columns);
	TkRelation *relation = palloc0(sizeof(TkRelation));
	char	   *schema = get_namespace_name(RelationGetNamespace(root));
	TupleDesc	descriptor = RelationGetDescr(root);
	bool		as_text;
	List	   *watched;
	ListCell   *lc;

	if (schema == NULL)
		elog(ERROR, "cache lookup failed for namespace %u", RelationGetNamespace(root));
	PinTupleDesc(descriptor);
	relation->relid = RelationGetRelid(root);
	relation->schema = tk_copy_name(schema);
	relation->table = tk_copy_name(RelationGetRelationName(root));
	tk_describe_columns(relation, descriptor, bms_union(published->columns, added), &types);
	tk_describe_identity(relation, root);
	has_labels |= types.enums != NIL;
	foreach(lc, types.composites)
		find_entry(lfirst_oid(lc))->is_type = true;
	table->remasked = tk_describe_masks(relation, root);
	watched = tk_apply_value_modes(relation, descriptor, tk_pipeline->options);
	watched = list_concat(watched, tk_apply_domains(relation, descriptor, tk_pipeline->options->layout.like_debezium));
	ReleaseTupleDesc(descriptor);
	foreach(lc, watched)
		watch_type(lfirst_oid(lc));
	tk_choose_key(relation, tk_pipeline->definition, tk_date_entry(tk_table_entry(relation->relid), relation), root,
				  root, 0);
	tk_plan_relation(relation, CurrentMemoryContext);

	as_text = relation->outbox.routed || GetDatabaseEncoding() != PG_UTF8;
	table->relation = relation;
	table->added = added;
	table->filtered = published->filtered;
	table->filter_hash = published->filter_hash;
	table->serial = ++serial;
	table->readers = palloc0((relation->ncolumns + 1) * sizeof(TkDatumReader));
	table->attributes = palloc((relation->ncolumns + 1) * sizeof(int));
	for (int i = 0; i < relation->ncolumns; i++)
	{
		const TkColumn *column = &relation->columns[i];

		table->attributes[i] = column->number - 1;
		tk_init_datum_reader(&table->readers[i], TupleDescAttr(RelationGetDescr(root), column->number - 1)->atttypid,
							 &column->type, as_text || column->mask != NULL);
	}
}

/* Partitions that share the description notice this by its serial. */
static void
drop_description(Entry *entry, int choice)
{
	if (entry->descriptions[choice] != NULL)
		MemoryContextDelete(entry->descriptions[choice]->context);
	entry->descriptions[choice] = NULL;
	latest = NULL;
}

static Description *get_description(Relation relation, int choice);

/* Returns the operations that decide about a partition's key.  They must not depend on the choice of publications. */
static int
find_keyed_operations(const TkTable *table, const TkRelation *relation)
{
	const TkTableEntry *entry = tk_table_entry(relation->relid);

	if (table->choice == TK_ALL_PUBLICATIONS)
		return table->published & find_wanted(relation);
	return entry != NULL && entry->operations != 0 ? entry->operations : tk_pipeline->options->operations;
}

/* Returns the root's description, or the variant of it that fits the partition.  A variant lasts as long as the original. */
static TkRelation *
find_variant(Description *shared, Relation root, Relation partition, int operations)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka variant", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	TkRelation *variant = tk_describe_variant(shared->table.relation, root, partition, operations);
	TkRelation *known = variant == NULL ? shared->table.relation : NULL;

	for (int i = 0; known == NULL && i < list_length(shared->variants); i++)
	{
		if (tk_same_variant(variant, list_nth(shared->variants, i)))
			known = list_nth(shared->variants, i);
	}
	if (known == NULL)
	{
		tk_plan_relation(variant, context);
		MemoryContextSetParent(context, shared->context);
		shared->variants = lappend(shared->variants, variant);
	}
	MemoryContextSwitchTo(caller);
	if (known == NULL)
		return variant;
	MemoryContextDelete(context);
	return known;
}

/* Describes a partition or child that is sent as its root, in the current memory context. */
static void
describe_partition(Description *description, Relation partition, Relation root)
{
	TkTable    *table = &description->table;
	Description *shared;
	AttrMap    *map;

	map = tk_build_attrmap_by_name(RelationGetDescr(partition), RelationGetDescr(root));
	description->root = find_entry(RelationGetRelid(root));
	shared = get_description(root, table->choice);
	Assert(shared->root == NULL && shared->table.relation != NULL);

	/* A partition brings its masks along, and PostgreSQL tells only its parent that it was attached. */
	if (tk_lacks_masks_of(shared->table.relation, partition))
	{
		drop_description(description->root, table->choice);
		shared = get_description(root, table->choice);
	}

	description->disagree = shared->disagree;
	if (table->published == shared->table.published)
		description->filter = shared->filter;
	table->relation = find_variant(shared, root, partition, find_keyed_operations(table, shared->table.relation));
	table->readers = shared->table.readers;
	table->added = shared->table.added;
	table->remasked = shared->table.remasked;
	table->filtered = shared->table.filtered;
	table->filter_hash = shared->table.filter_hash;
	table->serial = shared->table.serial;
	table->attributes = palloc((table->relation->ncolumns + 1) * sizeof(int));
	for (int i = 0; i < table->relation->ncolumns; i++)
		table->attributes[i] = map->attnums[shared->table.attributes[i]] - 1;
	free_attrmap(map);
}

/* Does a mask hide a column of the key, or omit one of the option partition_by? */
static bool
has_hidden_key(const TkRelation *relation)
{
	const TkTableEntry *entry = tk_date_entry(tk_table_entry(relation->relid), relation);

	for (int i = 0; relation->partition_by.incomplete && i < relation->ncolumns; i++)
	{
		if (tk_is_omitted(&relation->columns[i]) &&
			tk_has_column(entry->partition_by, tk_from_utf8(relation->columns[i].name)))
			return true;
	}
	return relation->masked_key != NULL;
}

/* Batches lie in the schema of their chunk. */
static bool
holds_batches(Relation relation)
{
	return tk_seems_to_hold_batches(RelationGetRelid(relation)) &&
		(tk_sends_unmatched_children(tk_pipeline->definition) || tk_publishes_schema(RelationGetNamespace(relation)));
}

/* The description belongs to the caller's memory context until it is complete, so an error leaves nothing behind. */
static Description *
build_description(Relation relation, int choice)
{
	uint64		built = invalidations;
	Oid			relid = RelationGetRelid(relation);
	List	   *ancestors = tk_list_ancestors(relation);
	TkPublished published = tk_find_published(relation, choice);
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka relation", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	Description *description = palloc0(sizeof(Description));
	TkTable    *table = &description->table;
	ListCell   *lc;

	description->context = context;
	description->built = built;
	description->disagree = published.disagree;
	description->filter = published.filter != NULL ? pstrdup(published.filter) : NULL;
	foreach(lc, ancestors)
		description->ancestors = lappend(description->ancestors, find_entry(lfirst_oid(lc)));
	table->relid = relid;
	table->choice = choice;
	table->holds_batches = holds_batches(relation);

	/* Another plugin may send the rows of a table that isn't published. */
	if ((published.operations != 0 || (tk_has_other_plugin() && is_publishable_relation(relation))) &&
		!list_member_oid(own_tables, relid))
	{
		Relation	root = RelationIdGetRelation(published.root);

		if (!RelationIsValid(root))
			elog(ERROR, "could not open relation with OID %u", published.root);
		table->published = published.operations;
		if (published.root == relid)
			describe_root(table, relation, &published);
		else
			describe_partition(description, relation, root);
		table->sent = published.operations & find_wanted(table->relation);
		if (has_hidden_key(table->relation) && tk_waits_for_key(table->relation, root))
		{
			table->unkeyed = table->sent;
			table->sent = 0;
		}
		if (relation->rd_rel->relkind == RELKIND_RELATION)
			table->key_risks = tk_find_key_risks(table->relation, root, relation, table->sent);

		/* key_holders.c compares the values of different changes, so all of them must come from the same reader. */
		if (description->filter != NULL && (table->key_risks == NULL || !table->key_risks->shared))
			table->filter = tk_make_row_filter(description->filter, published.root);
		RelationClose(root);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextSetParent(context, cache_context);
	return description;
}

static bool
is_valid(const Entry *entry, const Description *description)
{
	const Description *shared;
	ListCell   *lc;

	if (description->built < Max(all_invalidated, entry->invalidated))
		return false;
	foreach(lc, description->ancestors)
	{
		if (description->built < ((const Entry *) lfirst(lc))->invalidated)
			return false;
	}
	if (description->root == NULL)
		return true;
	shared = description->root->descriptions[description->table.choice];
	return shared != NULL && is_valid(description->root, shared) && shared->table.serial == description->table.serial;
}

static Description *
get_description(Relation relation, int choice)
{
	uint64		checked = invalidations;
	Entry	   *entry = find_entry(RelationGetRelid(relation));
	Description *description = entry->descriptions[choice];

	if (description == NULL || !is_valid(entry, description))
	{
		drop_description(entry, choice);
		description = entry->descriptions[choice] = build_description(relation, choice);
	}
	description->checked = checked;
	return description;
}

const TkTable *
tk_get_table(Relation relation, int operation)
{
	Assert(pg_popcount32(operation) == 1 && operation <= TK_OP_TRUNCATE);
	if (latest == NULL || latest->table.relid != RelationGetRelid(relation) || latest->checked != invalidations)
		latest = get_description(relation, TK_ALL_PUBLICATIONS);

	/*
	 * Publications that were changed by hand may disagree, and old WAL stays that way when they are corrected.
	 * But each of the pipeline's own publications has a single operation, so exactly one of them counts for a
	 * change.
	 */
	if (unlikely(latest->disagree))
		return &get_description(relation, pg_rightmost_one_pos32(operation))->table;
	return &latest->table;
}

bool
tk_may_be_sent(Relation relation)
{
	Entry	   *entry = find_entry(RelationGetRelid(relation));
	const Description *description = entry->descriptions[TK_ALL_PUBLICATIONS];

	if (tk_has_other_plugin())
		return true;
	if (description != NULL && is_valid(entry, description))
		return description->table.published != 0 || description->table.holds_batches;

	/* Describing the columns could raise an error about a row that hasn't committed. */
	return !tk_publications_exist() || holds_batches(relation) ||
		tk_find_published(relation, TK_ALL_PUBLICATIONS).operations != 0;
}

int
tk_relations_described(void)
{
	return (int) hash_get_num_entries(entries);
}

int
tk_relations_dropped(void)
{
	HASH_SEQ_STATUS status;
	Entry	   *entry;
	int			n = 0;

	hash_seq_init(&status, entries);
	while ((entry = hash_seq_search(&status)) != NULL)
		n += !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(entry->relid));
	return n;
}
