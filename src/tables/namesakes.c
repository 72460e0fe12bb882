/*
 * namesakes.c
 *	  Finds the tables whose topics Kafka may take for a given one, without reading all tables of the pipeline.
 *
 * A default topic consists of the names of schema and table, in which each character that Kafka refuses becomes "_".
 * Kafka also takes "." for "_".  So the topic is split in each possible way, and the parts are looked up in the indexes
 * of PostgreSQL's catalogs.  The option topic_rules is applied backwards before that (rule_origins.c).
 *
 * Joins don't wait for each other, so these scans also see the names that open transactions have given.  A transaction
 * writes its name before it looks, and so at least one of two sees the other.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "options/dated_options.h"
#include "own_catalog/oids.h"
#include "tables/namesakes.h"
#include "tables/rule_origins.h"
#include "tables/sending.h"
#include "tables/table_topic.h"

/* The ranges of bytes with which a character begins that may stand for "_", apart from "_" itself */
static const unsigned char replaced[][2] = {{0x01, '/'}, {':', '@'}, {'[', '^'}, {'`', '`'}, {'{', 0xFF}};

/* A schema or a table, perhaps of an open transaction */
typedef struct Named
{
	Oid			oid;
	const struct Named *schema; /* NULL for a schema */
	NameData	name;
	bool		open;			/* another transaction has written this row, and may still commit */
	bool		logged_table;
	bool		partition;
} Named;

static Named *
read_named(HeapTuple row, const Named *schema, bool open)
{
	Named	   *named = palloc0(sizeof(Named));
	Form_pg_class table = (Form_pg_class) GETSTRUCT(row);
	Form_pg_namespace namespace = (Form_pg_namespace) GETSTRUCT(row);

	named->oid = schema != NULL ? table->oid : namespace->oid;
	named->schema = schema;
	named->name = schema != NULL ? table->relname : namespace->nspname;
	named->open = open;
	named->logged_table = schema != NULL && table->relpersistence == RELPERSISTENCE_PERMANENT &&
		(table->relkind == RELKIND_RELATION || table->relkind == RELKIND_PARTITIONED_TABLE);
	named->partition = schema != NULL && table->relispartition;
	return named;
}

/* Adds the schemas with names in this range, or the relations of one schema. */
static List *
add_range(List *found, const Named *schema, const NameData *low, const NameData *high)
{
	Oid			class = schema != NULL ? RelationRelationId : NamespaceRelationId;
	Relation	catalog = table_open(class, AccessShareLock);
	ScanKeyData keys[3];
	SnapshotData dirty;
	SysScanDesc scan;
	HeapTuple	row;

	InitDirtySnapshot(dirty);
	ScanKeyInit(&keys[0], get_object_attnum_name(class), BTGreaterEqualStrategyNumber, F_NAMEGE, NameGetDatum(low));
	ScanKeyInit(&keys[1], get_object_attnum_name(class), BTLessEqualStrategyNumber, F_NAMELE, NameGetDatum(high));
	if (schema != NULL)
		ScanKeyInit(&keys[2], Anum_pg_class_relnamespace, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(schema->oid));
	scan = systable_beginscan(catalog, schema != NULL ? ClassNameNspIndexId : NamespaceNameIndexId, true, &dirty,
							  schema != NULL ? 3 : 2, keys);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		found = lappend(found, read_named(row, schema, TransactionIdIsValid(dirty.xmin)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* Adds the objects that have this name, or begin like it and then have an unusual character in the place of a "_". */
static List *
add_alike(List *found, const Named *schema, const char *name, size_t length)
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

/* names: a default topic, with "_" for "." */
static List *
find_default_senders(const TkNaming *naming, const char *names)
{
	const char *head = tk_replace_dots(psprintf("%s%s", naming->prefix, naming->delimiter));
	const char *delimiter = tk_replace_dots(naming->delimiter);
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
		foreach(lc, add_alike(NIL, NULL, names, split - names))
			found = add_alike(found, lfirst(lc), table, strlen(table));
	}
	return found;
}

/* Will the table join by the patterns if its transaction commits?  One that keeps its name has joined, or won't. */
static bool
is_about_to_join(const TkDefinition *d, const Named *table)
{
	const Named *schema = table->schema;
	bool		renamed = (schema->open && get_namespace_oid(NameStr(schema->name), true) != schema->oid) ||
	(table->open && get_relname_relid(NameStr(table->name), schema->oid) != table->oid);

	return renamed && table->logged_table && d->publication == NULL && d->patterns.include != NULL &&
		(!table->partition || d->routing.leaves) &&
		tk_selects_name(&d->patterns, NameStr(schema->name), NameStr(table->name));
}

/* Returns at least the published tables that can't share this name's topic.  candidates: more tables to consider. */
static List *
find_rivals(const TkDefinition *d, const TkTopicName *name, List *candidates, List **arriving)
{
	List	   *origins;
	List	   *senders = NIL;
	ListCell   *lc;

	candidates = list_concat(candidates, name->chosen ? tk_tables_with_similar_topic(d->pipeline_id, name->topic) :
							 tk_tables_with_given_topic(d->pipeline_id, name->topic));
	origins = tk_find_rival_origins(d->routing.naming.rules, name);
	*arriving = NIL;
	foreach(lc, origins != NIL ? origins : list_make1(makeString(tk_replace_dots(name->topic))))
		senders = list_concat(senders, find_default_senders(&d->routing.naming, strVal(lfirst(lc))));
	foreach(lc, senders)
	{
		const Named *table = (const Named *) lfirst(lc);

		candidates = lappend_oid(candidates, table->oid);
		if (is_about_to_join(d, table))
			*arriving = lappend(*arriving, tk_make_table_name(table->oid, table->schema->oid,
															  NameStr(table->schema->name), NameStr(table->name)));
	}
	if (origins == NIL)
		return tk_published_oids(d);
	return tk_published_among(d, tk_make_oid_set(candidates));
}

/* See namesakes.h. */
List *
tk_find_namesakes(const TkDefinition *d, Oid relid, List **arriving)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	TkTopicName *name = tk_names_of_table(d, relid, entry);

	/* An outbox has no name yet. */
	if (tk_given_topic(entry) != NULL)
		(void) tk_name_table_topic(&d->routing.naming, "", "", tk_given_topic(entry), name);
	return find_rivals(d, name, list_make1_oid(relid), arriving);
}

/* No table may share a topic that wasn't chosen, so the rivals of such a name include all its senders. */
List *
tk_find_senders(const TkDefinition *d, const char *topic)
{
	TkTopicName name = {0};
	List	   *senders = NIL;
	List	   *arriving;
	ListCell   *lc;

	strlcpy(name.topic, topic, sizeof(name.topic));
	foreach(lc, find_rivals(d, &name, NIL, &arriving))
	{
		if (strcmp(tk_topic_of_table(d, lfirst_oid(lc), tk_load_table_entry(d, lfirst_oid(lc))), topic) == 0)
			senders = lappend_oid(senders, lfirst_oid(lc));
	}
	return senders;
}
