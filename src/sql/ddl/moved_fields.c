/*
 * moved_fields.c
 *	  Warns when the records that a topic has already name their values differently from the next ones.
 *
 * After a RENAME they lack the new field.  And if a column gets the name of a dropped one, they have that column's
 * values in its field.  That may be long after the DROP, so kafka.former_field remembers the fields that have lost
 * their columns, and the types of these (server/table/former_fields.h).
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"

#include "server/catalog/members.h"
#include "server/catalog/warnings.h"
#include "server/table/former_fields.h"
#include "sql/ddl/moved_fields.h"
#include "sql/ddl/retyped.h"
#include "sql/ddl/shapes.h"

/* A field, also within a composite type */
typedef struct FieldPath
{
	char	   *names;			/* "address.zip", in the database's encoding */
	char	   *numbers;		/* "4.2" */
	const TkType *type;
	List	   *former;			/* of TkType: those of the other columns that the field has had */
} FieldPath;

static List *
add_field(List *paths, const FieldPath *around, const char *name, int number, const TkType *type)
{
	FieldPath  *path = palloc0(sizeof(FieldPath));

	if (GetDatabaseEncoding() != PG_SQL_ASCII)
		name = pg_any_to_server(name, (int) strlen(name), PG_UTF8);
	path->names = around != NULL ? psprintf("%s.%s", around->names, name) : pstrdup(name);
	path->numbers = psprintf("%s.%d", around != NULL ? around->numbers : "", number);
	path->type = type;
	paths = lappend(paths, path);
	while (type->element != NULL)
		type = type->element;
	for (int i = 0; i < type->nattributes; i++)
	{
		const TkAttribute *attribute = &type->attributes[i];

		paths = add_field(paths, path, attribute->field != NULL ? attribute->field : attribute->name, attribute->number,
						  &attribute->type);
	}
	return paths;
}

static List *
list_fields(const TkSentTable *table, const TkRelation *shape)
{
	List	   *paths = NIL;

	for (int i = 0; i < shape->ncolumns; i++)
	{
		const TkColumn *column = &shape->columns[i];

		if (tk_has_field(table, column))
			paths = add_field(paths, NULL, column->field != NULL ? column->field : column->name, column->number,
							  &column->type);
	}
	return paths;
}

/* The search begins at *place and leaves it at the result, because most fields keep their order. */
static const FieldPath *
find_field(const List *paths, const FieldPath *wanted, bool by_name, int *place)
{
	for (int i = 0; i < list_length(paths); i++)
	{
		int			n = (*place + i) % list_length(paths);
		const FieldPath *path = list_nth(paths, n);

		if (by_name ? strcmp(path->names, wanted->names) != 0 : strcmp(path->numbers, wanted->numbers) != 0)
			continue;
		*place = n;
		return path;
	}
	return NULL;
}

/* Returns the number of rows.  The catalogs of versions 1.0 and 1.1 lack the table. */
static uint64
execute_for_field(TkStatement *statement, const TkSentTable *table, const char *topic, const FieldPath *path)
{
	Datum		values[5] = {Int32GetDatum(table->d->pipeline_id), CStringGetTextDatum(topic),
	CStringGetTextDatum(path->names), ObjectIdGetDatum(path->type->oid), Int32GetDatum(path->type->typmod)};

	return OidIsValid(tk_own_table("former_field")) ? tk_execute(statement, values, NULL, false) : 0;
}

static void
remember_lost_fields(const TkSentTable *table, const char *topic, const List *old, const List *new)
{
	static TkStatement remember = {
		"INSERT INTO kafka.former_field (pipeline_id, topic, field, type, typmod) VALUES ($1, $2, $3, $4, $5)",
		5, {INT4OID, TEXTOID, TEXTOID, OIDOID, INT4OID}, NULL
	};
	int			place = 0;
	const ListCell *lc;

	foreach(lc, old)
	{
		const FieldPath *path = (const FieldPath *) lfirst(lc);
		const FieldPath *namesake = find_field(new, path, true, &place);

		if (namesake == NULL || strcmp(namesake->numbers, path->numbers) != 0)
			(void) execute_for_field(&remember, table, topic, path);
	}
}

/* A column gets this field.  Returns whether the field has had one before, and notes the types that still exist. */
static bool
take_field(const TkSentTable *table, const char *topic, FieldPath *path)
{
	static TkStatement take = {
		"WITH same AS (DELETE FROM kafka.former_field "
		"WHERE (pipeline_id, topic, field, type, typmod) = ($1, $2, $3, $4, $5)) "
		"SELECT type, typmod FROM kafka.former_field WHERE (pipeline_id, topic, field) = ($1, $2, $3)",
		5, {INT4OID, TEXTOID, TEXTOID, OIDOID, INT4OID}, NULL
	};
	uint64		n = execute_for_field(&take, table, topic, path);

	for (uint64 i = 0; i < n; i++)
	{
		bool		isnull;
		Datum		oid = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1, &isnull);
		Datum		typmod = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2, &isnull);
		TkType	   *type = tk_describe_former_type(table, DatumGetObjectId(oid), DatumGetInt32(typmod));

		if (type != NULL)
			path->former = lappend(path->former, type);
	}
	return n > 0;
}

/* Not all types can share a field: a union has only one array. */
static void
check_former_types(const TkSentTable *table, const List *paths)
{
	const ListCell *lc;
	ListCell   *former;

	foreach(lc, paths)
	{
		const FieldPath *path = (const FieldPath *) lfirst(lc);

		foreach(former, path->former)
		{
			if (!tk_check_type(table, path->names, (const TkType *) lfirst(former), path->type))
				break;
		}
	}
}

static void
warn_of_rows(const TkSentTable *table, TkWarningKind kind, const char *reason)
{
	TkWarning	warning = {.kind = kind,.table = table->relid,.reason = reason};

	if (reason != NULL && tk_sends_any_rows(table->d, table->relid))
		tk_warn(table->d, &warning);
}

void
tk_check_moved_fields(const TkSentTable *table, const TkRelation *before, TkRelation *after)
{
	List	   *old = list_fields(table, before);
	List	   *new = list_fields(table, after);
	const char *moved = NULL;
	const char *reused = NULL;
	int			place = 0;
	ListCell   *lc;

	remember_lost_fields(table, after->topic, old, new);
	foreach(lc, new)
	{
		FieldPath  *path = (FieldPath *) lfirst(lc);
		const FieldPath *namesake = find_field(old, path, true, &place);
		const FieldPath *same = find_field(old, path, false, &place);
		bool		stays = namesake != NULL && namesake == same;
		bool		had_other = !stays && (take_field(table, after->topic, path) || namesake != NULL);

		if (!stays && namesake != NULL && path->former == NIL)
			path->former = list_make1(unconstify(TkType *, namesake->type));
		if (moved == NULL && same != NULL && same != namesake)
			moved = psprintf("the earlier records of table %s have the values of field \"%s\" in field \"%s\"",
							 tk_qualified_name(table->relid), path->names, same->names);
		if (reused == NULL && had_other && same == NULL)
			reused = psprintf("the earlier records of table %s have the values of another column in field \"%s\"",
							  tk_qualified_name(table->relid), path->names);
	}
	tk_mark_reused_fields(table->d->pipeline_id, after);
	check_former_types(table, new);
	warn_of_rows(table, TK_WARNING_FIELD_MOVED, moved);
	warn_of_rows(table, TK_WARNING_FIELD_REUSED, reused);
}
