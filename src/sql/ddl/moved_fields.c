/*
 * moved_fields.c
 *	  Finds out whether the records that a topic has already name their values differently from the next ones.
 *
 * After a RENAME they lack the new field.  And if a column gets the name of a dropped one, they have that column's
 * values in its field.  That may be long after the DROP, so kafka.former_field remembers the fields that have lost
 * their columns, and the types of these (server/table/former_fields.h).
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "utils/builtins.h"

#include "server/catalog/members.h"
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

/* The catalogs of versions 1.0 and 1.1 lack the table. */
static bool
remembers_fields(void)
{
	return OidIsValid(tk_own_table("former_field"));
}

static void
remember_lost_fields(const TkSentTable *table, const char *topic, const List *old, const List *new)
{
	int			place = 0;
	const ListCell *lc;

	foreach(lc, old)
	{
		const FieldPath *path = (const FieldPath *) lfirst(lc);
		const FieldPath *namesake = find_field(new, path, true, &place);

		if ((namesake == NULL || strcmp(namesake->numbers, path->numbers) != 0) && remembers_fields())
			tk_insert_row("former_field",
						  TK_CELLS(TK_OF_PIPELINE(table->d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
								   TK_CELL("field", CStringGetTextDatum(path->names)),
								   TK_CELL("type", ObjectIdGetDatum(path->type->oid)),
								   TK_CELL("typmod", Int32GetDatum(path->type->typmod))));
	}
}

/* A column gets this field.  Returns whether the field has had one before, and notes the types that still exist. */
static bool
take_field(const TkSentTable *table, const char *topic, FieldPath *path)
{
	List	   *rows;
	ListCell   *lc;

	if (!remembers_fields())
		return false;
	rows = tk_find_rows("former_field",
						TK_CELLS(TK_OF_PIPELINE(table->d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
								 TK_CELL("field", CStringGetTextDatum(path->names))));
	foreach(lc, rows)
	{
		Oid			oid = DatumGetObjectId(tk_get_value(lfirst(lc), "type"));
		int32		typmod = DatumGetInt32(tk_get_value(lfirst(lc), "typmod"));
		TkType	   *type = tk_describe_former_type(table, oid, typmod);

		if (type != NULL)
			path->former = lappend(path->former, type);
		if (oid == path->type->oid && typmod == path->type->typmod)
			(void) tk_delete_row(lfirst(lc));
	}
	return rows != NIL;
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

void
tk_diff_fields(const TkSentTable *table, const TkRelation *before, TkRelation *after, TkDiff *diff)
{
	List	   *old = list_fields(table, before);
	List	   *new = list_fields(table, after);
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
		if (same != NULL && same != namesake)
			tk_add_difference(diff, TK_DIFF_FIELD_MOVED, path->names, same->names, NIL);
		if (had_other && same == NULL)
			tk_add_difference(diff, TK_DIFF_FIELD_REUSED, path->names, NULL, NIL);
	}
	if (table->options->format != TK_FORMAT_JSON)
		tk_mark_reused_fields(table->d->pipeline_id, after);
	check_former_types(table, new);
}
