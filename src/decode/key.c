/*
 * key.c
 *	  Describes the key of a table's records, and warns of changes whose key doesn't identify their row.
 *
 * The usual key is unique at each moment, is logged with each old row, and is written without loss.  Such a table has
 * no TkKeyRisks, and its rows never come here.  review/review_key.c tells of the other keys in advance.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "utils/rel.h"

#include "base/process.h"
#include "decode/key.h"
#include "emit/encoding.h"
#include "emit/topics.h"
#include "emit/warn.h"
#include "protocol/pipeline.h"
#include "records/format/key_loss.h"
#include "tables/children.h"
#include "tables/dated_entries.h"
#include "tables/table_shape.h"
#include "warnings/proposals.h"

#define ROW_OPERATIONS (TK_OP_INSERT | TK_OP_UPDATE | TK_OP_DELETE)

/* Returns a column's name in the database's encoding. */
static char *
get_column_name(Relation root, const TkColumn *column)
{
	return NameStr(TupleDescAttr(RelationGetDescr(root), column->number - 1)->attname);
}

/* Returns for each column whether the leaf's old rows have it. */
static bool *
find_logged(const TkRelation *relation, Relation root, Relation leaf)
{
	bool		full = leaf->rd_rel->relreplident == REPLICA_IDENTITY_FULL;
	List	   *identity = full ? NIL : tk_identity_columns(leaf);
	bool	   *logged = palloc((relation->ncolumns + 1) * sizeof(bool));

	for (int i = 0; i < relation->ncolumns; i++)
		logged[i] = full || tk_has_column(identity, get_column_name(root, &relation->columns[i]));
	return logged;
}

void
tk_describe_identity(TkRelation *relation, Relation root)
{
	const bool *logged = find_logged(relation, root, root);

	relation->replica_identity = root->rd_rel->relreplident;
	for (int i = 0; i < relation->ncolumns; i++)
		relation->columns[i].identity = logged[i];
}

bool
tk_same_variant(const TkRelation *a, const TkRelation *b)
{
	Assert(a->relid == b->relid && a->ncolumns == b->ncolumns);
	if (a->replica_identity != b->replica_identity || a->nkeys != b->nkeys ||
		memcmp(a->keys, b->keys, a->nkeys * sizeof(int)) != 0 ||
		strcmp(a->missing_key != NULL ? a->missing_key : "", b->missing_key != NULL ? b->missing_key : "") != 0)
		return false;
	for (int i = 0; i < a->ncolumns; i++)
	{
		if (a->columns[i].identity != b->columns[i].identity)
			return false;
	}
	return true;
}

/*
 * A leaf that logs more than its root keeps the root's schema, because a registry refuses fields that become required.
 */
TkRelation *
tk_describe_variant(const TkRelation *shared, Relation root, Relation leaf, int operations)
{
	TkRelation *variant;
	const bool *logged;

	if ((operations & (TK_OP_UPDATE | TK_OP_DELETE)) == 0 || shared->outbox.routed)
		return NULL;
	variant = memcpy(palloc(sizeof(TkRelation)), shared, sizeof(TkRelation));
	variant->plan = variant->route = NULL;
	variant->schemas = NULL;
	variant->columns = palloc((shared->ncolumns + 1) * sizeof(TkColumn));
	logged = find_logged(shared, root, leaf);
	for (int i = 0; i < shared->ncolumns; i++)
	{
		variant->columns[i] = shared->columns[i];
		variant->columns[i].identity &= logged[i];
	}
	if (shared->replica_identity == REPLICA_IDENTITY_FULL && leaf->rd_rel->relreplident != REPLICA_IDENTITY_FULL)
		variant->replica_identity = REPLICA_IDENTITY_DEFAULT;
	tk_choose_key(variant, tk_pipeline->definition, tk_date_entry(tk_table_entry(variant->relid), variant), root, leaf,
				  operations);
	return tk_same_variant(variant, shared) ? NULL : variant;
}

static uint64
hash_type(uint64 hash, const TkType *type)
{
	hash = hash_combine64(hash_combine64(hash, type->oid), (uint32) type->typmod);
	for (int i = 0; i < type->nattributes; i++)
		hash = hash_type(hash_combine64(hash, type->attributes[i].number), &type->attributes[i].type);
	return type->element != NULL ? hash_type(hash, type->element) : hash;
}

static void
hash_shapes(const TkRelation *relation, Relation leaf, TkKeyRisks *risks)
{
	risks->leaf_shape = hash_combine64(relation->relid, leaf->rd_rel->relfilenode);
	for (int i = 0; i < relation->ncolumns; i++)
	{
		const TkColumn *column = &relation->columns[i];

		risks->root_shape = hash_type(hash_combine64(risks->root_shape, column->number), &column->type);
		risks->leaf_shape = hash_combine64(risks->leaf_shape, risks->logged[i]);
	}
	for (int i = 0; i < relation->nkeys; i++)
		risks->leaf_shape = hash_combine64(risks->leaf_shape, relation->keys[i]);
}

const TkKeyRisks *
tk_find_key_risks(const TkRelation *relation, Relation root, Relation leaf, int operations)
{
	const TkTableEntry *entry = tk_table_entry(relation->relid);
	TkKeyRisks	risks = {.logged = find_logged(relation, root, leaf)};
	List	   *key = NIL;

	for (int i = 0; i < relation->nkeys; i++)
	{
		const TkColumn *column = &relation->columns[relation->keys[i]];

		key = lappend(key, get_column_name(root, column));
		if (!risks.logged[relation->keys[i]] && (operations & (TK_OP_UPDATE | TK_OP_DELETE)) != 0)
			risks.unlogged = column->name;
		risks.inexact |= tk_key_type_may_lose(tk_encode_options, &column->type);
	}
	if (key == NIL)
		return NULL;
	for (int i = 0; i < relation->partition_by.n && (operations & TK_OPS_WITH_OLD_ROW) != 0; i++)
	{
		if (!risks.logged[relation->partition_by.columns[i]])
			risks.unplaced = relation->columns[relation->partition_by.columns[i]].name;
	}
	risks.uniqueness = tk_key_uniqueness(root, leaf, key);

	/* The parent's index doesn't cover its children. */
	if (root->rd_rel->relkind == RELKIND_RELATION &&
		((entry != NULL && entry->children) || leaf != root ||
		 tk_sent_children(tk_pipeline->definition, RelationGetRelid(root)) != NIL))
		risks.uniqueness = Min(risks.uniqueness, TK_UNIQUE_IN_LEAF);

	/* If an operation isn't sent, the topic differs from the table anyway. */
	risks.shared = risks.uniqueness != TK_UNIQUE_ALWAYS && risks.unlogged == NULL &&
		(operations & ROW_OPERATIONS) == ROW_OPERATIONS &&
		(risks.uniqueness == TK_UNIQUE_AT_COMMIT || tk_pipeline->options->resend_shared_keys);
	if (risks.unlogged == NULL && risks.unplaced == NULL && !risks.inexact && !risks.shared)
		return NULL;
	hash_shapes(relation, leaf, &risks);
	return memcpy(palloc(sizeof(TkKeyRisks)), &risks, sizeof(TkKeyRisks));
}

static void
warn_of_unlogged_key(const char *column, Oid leaf, const TkChange *change)
{
	if (tk_is_warning_noted(TK_WARNING_KEY_MISSING, leaf))
		return;
	tk_warn_later(TK_WARNING_KEY_MISSING, leaf,
				  psprintf(change->operation == TK_DELETE ?
						   "a DELETE of table %s came without its key: its replica identity lacks \"%s\"" :
						   "an UPDATE of table %s may have changed the key: its replica identity lacks \"%s\"",
						   tk_qualified_name(leaf), tk_shown(column)), NULL);
}

static void
warn_of_unplaced_key(const char *column, Oid leaf)
{
	if (!tk_is_warning_noted(TK_WARNING_KEY_MISSING, leaf))
		tk_warn_later(TK_WARNING_KEY_MISSING, leaf,
					  psprintf("an UPDATE or DELETE of table %s may have left its row in a partition of the topic: "
							   "its replica identity lacks \"%s\"", tk_qualified_name(leaf), tk_shown(column)), NULL);
}

static void
warn_of_inexact_key(Oid leaf, const TkChange *change)
{
	const TkRelation *relation = change->relation;

	for (int i = 0; i < relation->nkeys; i++)
	{
		const TkColumn *column = &relation->columns[relation->keys[i]];

		if (tk_key_value_loses(tk_encode_options, &column->type, &change->new[relation->keys[i]]) &&
			!tk_is_warning_noted(TK_WARNING_KEY_SHARED, leaf))
			tk_warn_later(TK_WARNING_KEY_SHARED, leaf,
						  psprintf("key column \"%s\" of table %s has a value that records can't tell from others",
								   tk_shown(column->name), tk_qualified_name(leaf)),
						  psprintf("Choose another key: %s.",
								   tk_propose_table_options(tk_pipeline->definition, relation->relid, TK_OTHER_KEY)));
	}
}

void
tk_check_row_key(const TkKeyRisks *risks, Oid leaf, const TkChange *change)
{
	if (risks->unlogged != NULL && (change->operation == TK_UPDATE || change->operation == TK_DELETE))
		warn_of_unlogged_key(risks->unlogged, leaf, change);
	if (risks->unplaced != NULL && (change->operation == TK_UPDATE || change->operation == TK_DELETE))
		warn_of_unplaced_key(risks->unplaced, leaf);
	if (risks->inexact && (change->operation == TK_INSERT || change->operation == TK_UPDATE))
		warn_of_inexact_key(leaf, change);
}
