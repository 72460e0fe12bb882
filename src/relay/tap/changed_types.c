/*
 * changed_types.c
 *	  Alters the relay's enums and composite types when a change has a value that they don't accept yet.
 *
 * The source sends no message after ALTER TYPE.  For example, after ALTER TYPE mood ADD VALUE 'calm' the next INSERT
 * may have that label before any survey has seen it.  The apply worker would fail at the value, and the stream would
 * rest until the next worker starts.  So the tap tries each such value first, and asks the catalog if one fails.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_type.h"
#include "libpq/pqformat.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "base/subtransaction.h"
#include "relay/rows.h"
#include "relay/tap/changed_types.h"
#include "relay/tap/relations.h"

/* A change needs at most so many corrections of types. */
#define CORRECTIONS_MAX 100

typedef struct Value
{
	const TkStreamedTable *table;
	AttrNumber	column;			/* of the copy */
	char	   *text;
	const char *failure;		/* the message with which the column's type refuses the text */
	const char *type;			/* the catalog's description of the type that is being tried as the cause */
	bool		is_corrected;
} Value;

static Oid
get_type(const Value *value)
{
	return getBaseType(get_atttype(value->table->copy, value->column));
}

static bool
parse_value(void *arg)
{
	const Value *value = (const Value *) arg;
	Oid			function;
	Oid			parameter;

	getTypeInputInfo(get_type(value), &function, &parameter);
	(void) OidInputFunctionCall(function, value->text, parameter, -1);
	return true;
}

/* Returns the message with which the column's type refuses a value, or NULL.  A plain label needs no subtransaction. */
static const char *
find_failure(Value *value)
{
	const ErrorData *error;

	if (strlen(value->text) < NAMEDATALEN &&
		SearchSysCacheExists2(ENUMTYPOIDNAME, ObjectIdGetDatum(get_type(value)), CStringGetDatum(value->text)))
		return NULL;
	error = tk_try_subtransaction(parse_value, value);
	return error != NULL ? error->message : NULL;
}

/* Alters one type as the failure suggests.  Returns false, to roll that back, if the value still fails in that way. */
static bool
correct_type(void *arg)
{
	Value	   *value = (Value *) arg;
	const char *failure;

	(void) tk_relay_query("SELECT kafka.relay_follow_value($1::oid, $2, $3::jsonb)",
						  TK_ARGS(psprintf("%u", value->table->copy), value->failure, value->type));

	/* PostgreSQL would refuse a label until the transaction that has added it commits. */
	AtEOXact_Enum();
	CommandCounterIncrement();
	failure = find_failure(value);
	value->is_corrected = failure == NULL || strcmp(failure, value->failure) != 0;
	return value->is_corrected;
}

/*
 * Returns whether a type was altered for the value.  No error tells which composite type has failed, so each type of
 * the table is tried.  If none explains the value, the change fails later, with an error that names its column.
 */
static bool
admit_value(Value value)
{
	TkTextRows	types;

	if ((value.failure = find_failure(&value)) == NULL)
		return false;
	types = tk_relay_query("SELECT kafka.relay_list_suspects($1::oid, $2::jsonb)",
						   TK_ARGS(psprintf("%u", get_type(&value)), tk_read_table_catalog(value.table->relation)));
	for (int i = 0; i < types.nrows && !value.is_corrected; i++)
	{
		value.type = tk_text_at(types, i, 0);
		(void) tk_try_subtransaction(correct_type, &value);
	}
	return value.is_corrected;
}

/*
 * Returns whether a type was altered for a value of the change.  After the table's id, a change has one or two rows.
 * Each has its kind, its number of columns, and their values.
 */
static bool
admit_change(const TkStreamedTable *table, StringInfoData body)
{
	(void) pq_getmsgint(&body, 4);
	while (body.cursor < body.len)
	{
		int			ncolumns;

		(void) pq_getmsgbyte(&body);
		ncolumns = (int) pq_getmsgint(&body, 2);
		for (int i = 0; i < ncolumns; i++)
		{
			Value		value = {.table = table,.column = table->changeable[i]};
			const char *text;
			int			len;

			if (pq_getmsgbyte(&body) != LOGICALREP_COLUMN_TEXT)
				continue;
			len = (int) pq_getmsgint(&body, 4);
			text = pq_getmsgbytes(&body, len);
			if (value.column == InvalidAttrNumber || bms_is_member(value.column, table->uncertain))
				continue;
			value.text = pnstrdup(text, len);
			if (admit_value(value))
				return true;
		}
	}
	return false;
}

void
tk_follow_changed_types(TkStreamedTable *table, StringInfoData body)
{
	tk_join_transaction();
	for (int i = 0; i < CORRECTIONS_MAX && table->changeable != NULL && admit_change(table, body); i++)
	{
		tk_outdate_streamed_tables();
		(void) tk_get_streamed_table(table->id);
	}
}
