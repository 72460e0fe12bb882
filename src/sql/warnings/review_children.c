/*
 * review_children.c
 *	  Finds tables whose rows lie in others: parents by INHERITS, and the hypertables of TimescaleDB.
 *
 * A query on a parent returns the rows of its children too, but a publication of the parent has only its own.  A
 * hypertable is such a parent without any rows of its own, so it is reported before it has its first chunk.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "optimizer/optimizer.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "server/catalog/journal.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/table/leaves.h"
#include "sql/warnings/review.h"

/*
 * How TimescaleDB says that a hypertable may be compressed: by its column compression_state, or later by a bit of
 * status
 */
#define COMPRESSION_STATE_ENABLED 1
#define STATUS_COMPRESSION 4

typedef enum Hypertable
{
	NO_HYPERTABLE,
	PLAIN_HYPERTABLE,
	COMPRESSED_HYPERTABLE
} Hypertable;

/*
 * Returns TimescaleDB's list of hypertables, or Invalid.  A table of this name that isn't the extension's doesn't
 * count.
 */
static Oid
find_hypertable_catalog(void)
{
	Oid			schema = get_namespace_oid("_timescaledb_catalog", true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid("hypertable", schema) : InvalidOid;
	Oid			extension = OidIsValid(relid) ? get_extension_oid("timescaledb", true) : InvalidOid;

	if (!OidIsValid(extension) || get_rel_relkind(relid) != RELKIND_RELATION ||
		getExtensionOfObject(RelationRelationId, relid) != extension)
		return InvalidOid;
	return relid;
}

/* Returns zero for null, and if this version of TimescaleDB has no column with that name and type. */
static Datum
read_column(Relation catalog, HeapTuple row, const char *name, Oid type)
{
	AttrNumber	number = get_attnum(RelationGetRelid(catalog), name);
	bool		isnull = true;
	Datum		value = (Datum) 0;

	if (number > 0 && TupleDescAttr(RelationGetDescr(catalog), number - 1)->atttypid == type)
		value = heap_getattr(row, number, RelationGetDescr(catalog), &isnull);
	return isnull ? (Datum) 0 : value;
}

static bool
has_name(Relation catalog, HeapTuple row, const char *column, const char *name)
{
	Datum		value = read_column(catalog, row, column, NAMEOID);

	return value != (Datum) 0 && name != NULL && strcmp(NameStr(*DatumGetName(value)), name) == 0;
}

static Hypertable
classify(Relation table)
{
	Oid			relid = find_hypertable_catalog();
	Hypertable	result = NO_HYPERTABLE;
	const char *schema;
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	row;

	if (!OidIsValid(relid) || (catalog = try_table_open(relid, AccessShareLock)) == NULL)
		return NO_HYPERTABLE;
	schema = get_namespace_name(RelationGetNamespace(table));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (result == NO_HYPERTABLE && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		if (!has_name(catalog, row, "table_name", RelationGetRelationName(table)) ||
			!has_name(catalog, row, "schema_name", schema))
			continue;
		result = DatumGetInt16(read_column(catalog, row, "compression_state", INT2OID)) == COMPRESSION_STATE_ENABLED ||
			(DatumGetInt32(read_column(catalog, row, "status", INT4OID)) & STATUS_COMPRESSION) != 0 ?
			COMPRESSED_HYPERTABLE : PLAIN_HYPERTABLE;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return result;
}

bool
tk_has_compression(Relation table)
{
	return classify(table) == COMPRESSED_HYPERTABLE;
}

bool
tk_is_hypertable(Relation table)
{
	return classify(table) != NO_HYPERTABLE;
}

void
tk_note_altered_hypertables(void)
{
	Oid			relid = find_hypertable_catalog();
	Relation	catalog = OidIsValid(relid) ? try_table_open(relid, AccessShareLock) : NULL;
	SysScanDesc scan;
	HeapTuple	row;

	if (catalog == NULL)
		return;
	CommandCounterIncrement();
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		bool		altered = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data));
		const char *schema = altered ? DatumGetCString(read_column(catalog, row, "schema_name", NAMEOID)) : NULL;
		const char *name = altered ? DatumGetCString(read_column(catalog, row, "table_name", NAMEOID)) : NULL;

		if (schema != NULL && name != NULL)
			tk_note(TK_NOTE_CHANGED, get_relname_relid(name, get_namespace_oid(schema, true)), InvalidOid, NULL);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

static void
add_unsent(TkReview *review, const char *reason)
{
	const TkSentTable *table = review->table;

	tk_add_finding(review, TK_WARNING_CHILDREN_NOT_SENT, reason,
				   table->entry->children ?
				   "Its other parent has the option children too. Take that off, or NO INHERIT." :
				   psprintf("SELECT kafka.set_table(%s, %s, '{\"children\": true}') sends them to its topic.",
							quote_literal_cstr(table->d->name), quote_literal_cstr(tk_qualified_name(table->relid))));
}

/* Tells whether the old rows of a child have all columns by which the parent's rows are selected. */
static bool
logs_filtered_columns(const TkReview *review)
{
	Oid			parent = review->table->relid;
	char	   *filter = tk_row_filter(parent, tk_publication_of_table(review->table->d, parent));
	Bitmapset  *identity = RelationGetIndexAttrBitmap(review->member, INDEX_ATTR_BITMAP_IDENTITY_KEY);
	Bitmapset  *filtered = NULL;
	int			i = -1;

	if (filter != NULL)
		pull_varattnos((Node *) stringToNode(filter), 1, &filtered);
	while ((i = bms_next_member(filtered, i)) >= 0)
	{
		char	   *name = get_attname(parent, (AttrNumber) (i + FirstLowInvalidHeapAttributeNumber), true);

		if (name != NULL &&
			!bms_is_member(get_attnum(RelationGetRelid(review->member), name) - FirstLowInvalidHeapAttributeNumber,
						   identity))
			return false;
	}
	return true;
}

/* PostgreSQL doesn't refuse the UPDATEs and DELETEs of a child, because no publication has it. */
static void
review_identity(TkReview *review)
{
	Relation	child = review->member;
	const char *name = tk_qualified_name(RelationGetRelid(child));
	const char *problem = NULL;

	if ((review->table->operations & (TK_OP_UPDATE | TK_OP_DELETE)) == 0 ||
		child->rd_rel->relkind != RELKIND_RELATION || child->rd_rel->relreplident == REPLICA_IDENTITY_FULL)
		return;
	if (!OidIsValid(RelationGetReplicaIndex(child)))
		problem = "has no replica identity";
	else if (!logs_filtered_columns(review))
		problem = "lacks a column of the row filter in its replica identity";
	if (problem != NULL)
		tk_add_finding(review, TK_WARNING_CHILD_IDENTITY,
					   psprintf("%s %s, so its deletes don't reach the topic of table %s", name, problem,
								tk_qualified_name(review->table->relid)),
					   psprintf("Give it the primary key of its parent, or use ALTER TABLE %s REPLICA IDENTITY FULL.",
								name));
}

/* A child that has a topic of its own is what the user has asked for, unless it is a chunk. */
void
tk_review_children(TkReview *review)
{
	const TkSentTable *table = review->table;
	Oid			member = RelationGetRelid(review->member);
	Hypertable	hypertable;

	if (review->root->rd_rel->relkind != RELKIND_RELATION)
		return;
	hypertable = classify(review->root);
	if (hypertable != NO_HYPERTABLE && !table->entry->children)
		add_unsent(review, psprintf("table %s is a hypertable, whose rows lie in chunks and are not sent to its topic",
									tk_qualified_name(table->relid)));
	else if (hypertable == COMPRESSED_HYPERTABLE)
		tk_add_finding(review, TK_WARNING_COMPRESSED_CHUNKS,
					   psprintf("hypertable %s may have compressed chunks, whose rows are not copied, "
								"and can change without events",
								tk_qualified_name(table->relid)),
					   "Decompress them before a snapshot, and before you update or delete their rows.");
	if (member == table->relid)
		return;
	if (tk_sends_rows_of(table, member))
		review_identity(review);
	else if (!tk_oid_set_has(table->planned, member) &&
			 (table->entry->children || !tk_publishes_leaf(table->d, member)))
		add_unsent(review, psprintf("the rows of %s, which inherits from table %s, are not sent with it",
									tk_qualified_name(member), tk_qualified_name(table->relid)));
}
