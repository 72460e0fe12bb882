/*
 * relay_copies.c
 *	  Reads kafka.relay_table for the layers below the relay.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "own_catalog/members.h"
#include "own_catalog/relay_copies.h"
#include "own_catalog/rows.h"
#include "own_catalog/statement.h"

bool		(*tk_relay_scout_hook) (void) = NULL;
void		(*tk_relay_verify_hook) (Oid table) = NULL;

static const TkRow *
find_copy(Oid relid)
{
	if (!OidIsValid(tk_own_table("relay_table")))
		return NULL;
	return tk_find_row("relay_table", TK_CELLS(TK_CELL("table", ObjectIdGetDatum(relid))));
}

bool
tk_is_relay_copy(Oid relid)
{
	return find_copy(relid) != NULL;
}

/* Pipelines judge a new copy within CREATE TABLE, before it has its row.  kafka.relay_create_table() sets this. */
bool
tk_is_altered_at_source(Oid relid)
{
	const char *creates = GetConfigOption("kafka_relay.creates_copy", true, false);

	return (creates != NULL && strcmp(creates, "on") == 0) || tk_is_relay_copy(relid);
}

const char *
tk_where_to_alter(Oid relid)
{
	return tk_is_altered_at_source(relid) ? " at the source" : "";
}

const char *
tk_direct_hint_to_source(Oid relid, const char *hint)
{
	if (!tk_is_altered_at_source(relid))
		return hint;
	return psprintf("%s Alter the table at the source, and not on the relay.", hint);
}

bool
tk_gets_only_inserts(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	return copy != NULL && DatumGetBool(tk_get_value(copy, "inserts_only"));
}

static bool
has_index_among(const TkRow *copy, const char *index, const List *columns)
{
	Datum	   *names;
	int			count;
	int			found = 0;
	const ListCell *lc;

	if (tk_is_null(copy, index))
		return false;
	deconstruct_array(DatumGetArrayTypeP(tk_get_value(copy, index)), NAMEOID, NAMEDATALEN, false,
					  TYPALIGN_CHAR, &names, NULL, &count);
	foreach(lc, columns)
	{
		for (int i = 0; i < count; i++)
			found += namestrcmp(DatumGetName(names[i]), lfirst(lc)) == 0;
	}
	return found == count;
}

bool
tk_is_unique_at_source(Oid relid, const List *columns)
{
	const TkRow *copy = find_copy(relid);

	return copy != NULL &&
		(has_index_among(copy, "primary_key", columns) || has_index_among(copy, "identity_index", columns));
}

bool
tk_has_doubted_copy(const List *relids)
{
	const ListCell *lc;

	foreach(lc, relids)
	{
		const TkRow *copy = find_copy(lfirst_oid(lc));

		if (copy != NULL && !tk_is_null(copy, "doubt"))
			return true;
	}
	return false;
}

/* Returns a member of the copy's description, or NULL.  copy: may be NULL. */
static const JsonbValue *
find_described(const TkRow *copy, const char *key)
{
	if (copy == NULL || tk_is_null(copy, "description"))
		return NULL;
	return getKeyJsonValueFromContainer(&DatumGetJsonbP(tk_get_value(copy, "description"))->root, key,
										(int) strlen(key), NULL);
}

/* A new copy gets its doubt only after the commands that create it. */
bool
tk_may_lack_source_rows(Oid relid)
{
	const TkRow *copy = get_rel_relkind(relid) == RELKIND_RELATION ? find_copy(relid) : NULL;

	return copy != NULL && (!tk_is_null(copy, "doubt") || !DatumGetBool(tk_get_value(copy, "filled"))) &&
		find_described(copy, "attached_empty") == NULL;
}

bool
tk_has_fetched_ranges(Oid relid)
{
	const TkRow *ranges = tk_find_row("relay_range", TK_CELLS(TK_CELL("table", ObjectIdGetDatum(relid))));

	return ranges != NULL && !tk_is_null(ranges, "ahead_until");
}

/* A copy in doubt may have values that only a cast has made, or rows that the source has changed since. */
static bool
may_have_wrong_rows(const TkRow *copy)
{
	return !tk_is_null(copy, "doubt") && DatumGetBool(tk_get_value(copy, "filled")) && tk_is_null(copy, "obstacle");
}

static bool
is_supplied(const TkRow *copy)
{
	return !tk_is_null(copy, "is_supplied") && DatumGetBool(tk_get_value(copy, "is_supplied"));
}

bool
tk_must_snapshot_await_relay(int32 pipeline_id, Oid relid)
{
	const TkRow *copy = find_copy(relid);
	const TkCell *request = TK_CELLS(TK_OF_PIPELINE(pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)));

	return copy != NULL &&
		(may_have_wrong_rows(copy) || tk_has_fetched_ranges(relid) || tk_find_row("copy_request", request) != NULL);
}

bool
tk_awaits_first_rows(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	return copy != NULL && !is_supplied(copy) && !DatumGetBool(tk_get_value(copy, "filled")) &&
		!tk_is_null(copy, "doubt") && tk_is_null(copy, "obstacle");
}

TransactionId
tk_find_copy_writer(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	if (copy == NULL || is_supplied(copy))
		return InvalidTransactionId;
	return HeapTupleHeaderGetXmin(copy->tuple->t_data);
}

const char *
tk_find_copy_obstacle(Oid relid, const char **hint)
{
	const TkRow *copy = find_copy(relid);

	if (copy == NULL || (tk_is_null(copy, "obstacle") && tk_is_null(copy, "failure")))
		return NULL;
	*hint = tk_get_text(copy, tk_is_null(copy, "obstacle") ? "failure_hint" : "obstacle_hint");
	if (*hint == NULL)
		*hint = "Correct the cause. The relay tries again by itself.";
	return tk_get_text(copy, tk_is_null(copy, "obstacle") ? "failure" : "obstacle");
}

static const char *
find_described_text(Oid relid, const char *key)
{
	const JsonbValue *text = find_described(find_copy(relid), key);

	return text != NULL && text->type == jbvString ? pnstrdup(text->val.string.val, text->val.string.len) : NULL;
}

const char *
tk_list_uncopied_columns(Oid relid)
{
	return find_described_text(relid, "generated");
}

const char *
tk_find_unpublished_changes(Oid relid, const char **hint)
{
	*hint = find_described_text(relid, "publishing_hint");
	return find_described_text(relid, "lacks_changes");
}

/* key: a member of the copy's description that has the inputs of generated columns */
static List *
list_described_generated(Oid relid, const char *key)
{
	const JsonbValue *described = find_described(find_copy(relid), key);
	List	   *columns = NIL;
	TkUnpublishedColumn *column = NULL;
	JsonbIterator *iterator;
	JsonbIteratorToken token;
	JsonbValue	value;

	if (described == NULL || described->type != jbvBinary)
		return NIL;
	iterator = JsonbIteratorInit(described->val.binary.data);
	while ((token = JsonbIteratorNext(&iterator, &value, false)) != WJB_DONE)
	{
		if (token == WJB_KEY)
		{
			column = palloc0(sizeof(TkUnpublishedColumn));
			column->name = pnstrdup(value.val.string.val, value.val.string.len);
			columns = lappend(columns, column);
		}
		else if (token == WJB_ELEM && value.type == jbvString && column != NULL)
			column->inputs = lappend(column->inputs, pnstrdup(value.val.string.val, value.val.string.len));
	}
	return columns;
}

List *
tk_list_uncopied_generated(Oid relid)
{
	List	   *columns = list_described_generated(relid, "renamed");
	ListCell   *lc;

	foreach(lc, columns)
		((TkUnpublishedColumn *) lfirst(lc))->is_renamed = true;
	columns = list_concat(columns, list_described_generated(relid, "coming"));
	foreach(lc, columns)
		((TkUnpublishedColumn *) lfirst(lc))->is_coming = true;
	return list_concat(columns, list_described_generated(relid, "generated_inputs"));
}

List *
tk_list_unpublished_generated(Oid relid)
{
	return list_described_generated(relid, "unpublished");
}

const char *
tk_find_spare_index(Oid relid)
{
	return find_described_text(relid, "spare_index");
}

bool
tk_has_missing_type(Oid relid, int number)
{
	Oid			type = get_atttype(relid, (AttrNumber) number);

	return type >= FirstNormalObjectId &&
		type == GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum("missing_type"),
								ObjectIdGetDatum(get_namespace_oid("kafka", true)));
}

const char *
tk_propose_missing_types(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	if (copy == NULL || !tk_is_null(copy, "obstacle") || tk_is_null(copy, "obstacle_hint"))
		return NULL;
	return tk_get_text(copy, "obstacle_hint");
}

bool
tk_is_relay_mending(void)
{
	static TkStatement find = {
		"SELECT FROM kafka.relay_table WHERE doubt IS NOT NULL AND obstacle IS NULL LIMIT 1", 0, {0}, NULL
	};

	return tk_execute(&find, NULL, NULL, false) > 0;
}

bool
tk_has_relay(void)
{
	return OidIsValid(tk_own_table("relay")) && tk_find_row("relay", NULL) != NULL;
}

bool
tk_may_fill_new_copy(void)
{
	const char *is_empty = GetConfigOption("kafka_relay.creates_empty", true, false);

	return tk_has_relay() && (is_empty == NULL || strcmp(is_empty, "on") != 0);
}

void
tk_refuse_on_relay(const char *option, const char *what, const char *detail)
{
	if (tk_has_relay())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("option \"%s\" of %s cannot have this value in the database of a relay", option, what),
				 errdetail("%s", detail),
				 errhint("Leave the option out.")));
}

void
tk_refuse_to_drop_relay(void)
{
	List	   *relays = tk_read_lasting_rows("relay");
	const char *name = relays != NIL ? tk_get_text(linitial(relays), "name") : NULL;

	if (name != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot drop extension transactional_kafka while the database has the relay \"%s\"", name),
				 errdetail("Its replication slot and its event triggers would stay at the source."),
				 errhint("First CALL kafka.drop_relay(%s).", quote_literal_cstr(name))));
}
