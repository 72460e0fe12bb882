/*
 * changed_types.c
 *	  Alters the relay's enums and composite types when a change has a value that they don't accept yet.
 *
 * The source sends no message after ALTER TYPE.  For example, after ALTER TYPE mood ADD VALUE 'calm' the next INSERT
 * may have that label before any survey has seen it.  The apply worker would fail at the value, and the stream would
 * rest until the next worker starts.  So the tap tries each such value first, and asks the catalog if one fails.
 */
#include "postgres.h"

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

/* PostgreSQL tells the type and the label only in this message, which settings.c keeps in English. */
#define NO_LABEL "invalid input value for enum "

typedef struct Value
{
	Oid			type;
	char	   *text;
} Value;

/* Is this type, or that of its elements, one whose values ALTER TYPE can extend? */
static bool
can_change(Oid type)
{
	Oid			base = getBaseType(type);
	Oid			element = get_element_type(base);

	if (base < FirstNormalObjectId)
		return false;
	return OidIsValid(element) ? can_change(element) : get_typtype(base) != TYPTYPE_BASE;
}

void
tk_find_changeable_types(TkStreamedTable *table, const LogicalRepRelation *relation)
{
	if (table->changeable != NULL)
		pfree(table->changeable);
	table->changeable = NULL;
	for (int i = 0; i < relation->natts && OidIsValid(table->copy); i++)
	{
		Oid			type = get_atttype(table->copy, get_attnum(table->copy, relation->attnames[i]));

		if (type < FirstNormalObjectId || !can_change(type))
			continue;
		if (table->changeable == NULL)
			table->changeable = MemoryContextAllocZero(TopMemoryContext, relation->natts * sizeof(Oid));
		table->changeable[i] = getBaseType(type);
	}
}

static bool
parse_value(void *arg)
{
	const Value *value = (const Value *) arg;
	Oid			function;
	Oid			parameter;

	getTypeInputInfo(value->type, &function, &parameter);
	(void) OidInputFunctionCall(function, value->text, parameter, -1);
	return true;
}

/* Returns the error of a value that its type refuses, or NULL.  A plain label needs no subtransaction. */
static const ErrorData *
try_value(Value value)
{
	if (strlen(value.text) < NAMEDATALEN &&
		SearchSysCacheExists2(ENUMTYPOIDNAME, ObjectIdGetDatum(value.type), CStringGetDatum(value.text)))
		return NULL;
	return tk_try_subtransaction(parse_value, &value);
}

/*
 * Alters the relay's types until they accept the value, one label at a time.  If the catalog doesn't explain the value,
 * the change fails later, with an error that names its column.
 */
static void
admit_value(TkStreamedTable *table, Value value)
{
	const char *catalog = NULL;
	const char *last_message = "";
	const ErrorData *error;

	while ((error = try_value(value)) != NULL && strcmp(error->message, last_message) != 0)
	{
		bool		lacks_label = strncmp(error->message, NO_LABEL, strlen(NO_LABEL)) == 0;

		if (catalog == NULL)
			catalog = tk_read_table_catalog(table->relation);
		(void) tk_relay_query("SELECT kafka.relay_follow_value($1::oid, $2, $3::jsonb -> 'types')",
							  TK_ARGS(psprintf("%u", table->copy),
									  lacks_label ? error->message + strlen(NO_LABEL) : NULL, catalog));

		/* PostgreSQL would refuse a label until the transaction that has added it commits. */
		AtEOXact_Enum();
		tk_outdate_streamed_tables();
		last_message = error->message;
	}
}

/* After the table's id, a change has one or two rows.  Each has its kind, its number of columns, and their values. */
void
tk_follow_changed_types(TkStreamedTable *table, StringInfoData body)
{
	tk_join_transaction();
	(void) pq_getmsgint(&body, 4);
	while (body.cursor < body.len)
	{
		int			ncolumns;

		(void) pq_getmsgbyte(&body);
		ncolumns = (int) pq_getmsgint(&body, 2);
		for (int i = 0; i < ncolumns; i++)
		{
			int			len;
			const char *text;

			if (pq_getmsgbyte(&body) != LOGICALREP_COLUMN_TEXT)
				continue;
			len = (int) pq_getmsgint(&body, 4);
			text = pq_getmsgbytes(&body, len);
			if (OidIsValid(table->changeable[i]))
			{
				Value		value = {table->changeable[i], pnstrdup(text, len)};

				admit_value(table, value);
			}
		}
	}
}
