/*
 * namesakes.c
 *	  Finds the tables whose topics Kafka may take for a given one, without reading all tables of the pipeline.
 *
 * A default topic consists of the names of schema and table, in which each character that Kafka refuses becomes "_".
 * Kafka also takes "." for "_".  So the topic is split in each possible way, and the parts are looked up in the indexes
 * of PostgreSQL's catalogs.  The option topic_rules can make any topic of any name, so with it all tables count.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

#include "server/oids.h"
#include "server/options/dated_options.h"
#include "server/table/leaves.h"
#include "server/table/table_topic.h"
#include "sql/tables/namesakes.h"

/* The ranges of bytes with which a character begins that may stand for "_", apart from "_" itself */
static const unsigned char replaced[][2] = {{0x01, '/'}, {':', '@'}, {'[', '^'}, {'`', '`'}, {'{', 0xFF}};

/* Adds the schemas with names in this range, or the relations of one schema. */
static List *
add_range(List *found, Oid schema, const NameData *low, const NameData *high)
{
	Oid			class = OidIsValid(schema) ? RelationRelationId : NamespaceRelationId;
	Relation	catalog = table_open(class, AccessShareLock);
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple	row;
	bool		isnull;

	ScanKeyInit(&keys[0], get_object_attnum_name(class), BTGreaterEqualStrategyNumber, F_NAMEGE, NameGetDatum(low));
	ScanKeyInit(&keys[1], get_object_attnum_name(class), BTLessEqualStrategyNumber, F_NAMELE, NameGetDatum(high));
	ScanKeyInit(&keys[2], Anum_pg_class_relnamespace, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(schema));
	scan = systable_beginscan(catalog, OidIsValid(schema) ? ClassNameNspIndexId : NamespaceNameIndexId, true, NULL,
							  OidIsValid(schema) ? 3 : 2, keys);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		found = lappend_oid(found, DatumGetObjectId(heap_getattr(row, get_object_attnum_oid(class),
																 RelationGetDescr(catalog), &isnull)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* Adds the objects that have this name, or begin like it and then have an unusual character in the place of a "_". */
static List *
add_alike(List *found, Oid schema, const char *name, size_t length)
{
	NameData	low = {{0}};
	NameData	high;

	if (length == 0 || length >= NAMEDATALEN)
		return found;
	for (size_t at = 0; at < length; at++)
	{
		for (size_t i = 0; name[at] == '_' && i < lengthof(replaced); i++)
		{
			low.data[at] = (char) replaced[i][0];
			high = low;
			memset(high.data + at, 0xFF, NAMEDATALEN - 1 - at);
			high.data[at] = (char) replaced[i][1];
			found = add_range(found, schema, &low, &high);
		}
		low.data[at] = name[at];
	}
	return add_range(found, schema, &low, &low);
}

static char *
replace_dots(const char *text)
{
	char	   *copy = pstrdup(text);

	for (char *dot = copy; (dot = strchr(dot, '.')) != NULL;)
		*dot = '_';
	return copy;
}

static List *
find_default_senders(const TkNaming *naming, const char *topic)
{
	const char *head = replace_dots(psprintf("%s%s", naming->prefix, naming->delimiter));
	const char *delimiter = replace_dots(naming->delimiter);
	const char *names = replace_dots(topic);
	List	   *found = NIL;
	ListCell   *lc;

	if (strncmp(names, head, strlen(head)) != 0)
		return NIL;
	names += strlen(head);
	for (const char *split = names; *split != '\0'; split++)
	{
		const char *table = split + strlen(delimiter);

		if (strncmp(split, delimiter, strlen(delimiter)) != 0)
			continue;
		foreach(lc, add_alike(NIL, InvalidOid, names, split - names))
			found = add_alike(found, lfirst_oid(lc), table, strlen(table));
	}
	return found;
}

List *
tk_find_namesakes(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	const char *topic = tk_given_topic(entry) != NULL ? tk_given_topic(entry) : tk_topic_of_table(d, relid, entry);
	List	   *candidates;

	if (d->routing.naming.rules != NIL)
		return tk_published_oids(d);
	candidates = list_concat(find_default_senders(&d->routing.naming, topic),
							 tk_tables_with_given_topics(d->pipeline_id));
	return tk_published_among(d, tk_make_oid_set(lappend_oid(candidates, relid)));
}
