/*
 * membership.c
 *	  Compares the published tables with those in kafka.snapshot: see membership.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"

#include "decode/copies.h"
#include "protocol/pipeline.h"
#include "server/leaves.h"
#include "server/oids.h"
#include "snapshot/membership.h"
#include "snapshot/xids.h"

/* The survey at the last look of this process; zero: there was none. */
static TkSurvey last_survey;

/*
 * The survey that the catalog has is from the first look of a process, so it also tells of tables that are created
 * while none runs.  After an ALTER PUBLICATION only a newer one does.
 */
static TkSurvey
load_survey(void)
{
	static TkStatement load = {
		"SELECT pg_catalog.pg_snapshot_xmin(surveyed), pg_catalog.pg_snapshot_xmax(surveyed) "
		"FROM kafka.pipeline_state WHERE pipeline_id = $1 AND surveyed IS NOT NULL", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(tk_pipeline->definition->pipeline_id);
	TkSurvey	survey = {0, 0};

	if (tk_execute(&load, &value, NULL, false) > 0)
	{
		survey.ended = strtoull(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1), NULL, 10);
		survey.next = strtoull(SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2), NULL, 10);
	}
	return survey;
}

/*
 * The stream begins: asks for the copy of all published tables.  PostgreSQL makes a slot in two steps.  Transactions
 * that had begun before the slot have ended after the first one.  All that don't know what these have published have
 * ended after the second one, so the stream sends none of them.  "next" is the first transaction that had not begun.
 * What it and later ones have published may be unknown to transactions that the stream sends, so such a table joins.
 */
void
tk_request_all_tables(uint64 next)
{
	static TkStatement request = {
		"INSERT INTO kafka.snapshot (pipeline_id, \"table\") VALUES ($1, $2) ON CONFLICT DO NOTHING",
		2, {INT4OID, OIDOID}, NULL
	};
	const TkDefinition *d = tk_pipeline->definition;
	Datum		values[2] = {Int32GetDatum(d->pipeline_id)};
	char	   *known = psprintf(UINT64_FORMAT ":" UINT64_FORMAT ":", next, next);
	ListCell   *lc;

	foreach(lc, tk_published_leaves(d))
	{
		TkPublishers publishers;

		values[1] = ObjectIdGetDatum(lfirst_oid(lc));
		if (tk_execute(&request, values, NULL, false) == 0 || d->publication == NULL)
			continue;
		tk_find_publishers(d, lfirst_oid(lc), &publishers);
		if (!tk_set_has_writers(known, InvalidTransactionId, publishers.sent))
			tk_request_joined(d, lfirst_oid(lc));
	}
}

/* The stream has all rows of the table. */
static void
note_born(Oid relid)
{
	static TkStatement note = {
		"INSERT INTO kafka.snapshot (pipeline_id, \"table\", existing, finished_at, attached) "
		"VALUES ($1, $2, '1:1:'::pg_catalog.pg_snapshot, pg_catalog.now(), $3)", 3, {INT4OID, OIDOID, XIDARRAYOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), ObjectIdGetDatum(relid)};

	values[2] = tk_published_by(tk_pipeline->definition, relid);
	tk_execute(&note, values, NULL, false);
}

/* What has changed since the last look: lists of OIDs */
typedef struct Changes
{
	List	   *gone;			/* they have left the publications */
	List	   *joined;
	List	   *returned;		/* they were away: somebody may have changed them meanwhile */
} Changes;

static Changes
find_changes(void)
{
	static TkStatement known = {
		"SELECT \"table\", finished_at IS NOT NULL, attached FROM kafka.snapshot WHERE pipeline_id = $1",
		1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(tk_pipeline->definition->pipeline_id);
	uint64		n = tk_execute(&known, &value, NULL, false);
	SPITupleTable *found = SPI_tuptable;
	List	   *old = NIL;
	Changes		changes = {NIL, NIL, NIL};
	List	   *leaves;

	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		Oid			relid = DatumGetObjectId(SPI_getbinval(found->vals[row], found->tupdesc, 1, &isnull));

		old = lappend_oid(old, relid);
		if (!DatumGetBool(SPI_getbinval(found->vals[row], found->tupdesc, 2, &isnull)))
			continue;
		if (!tk_same_publishers(SPI_getbinval(found->vals[row], found->tupdesc, 3, &isnull),
								tk_published_by(tk_pipeline->definition, relid)))
			changes.returned = lappend_oid(changes.returned, relid);
	}
	leaves = tk_published_leaves(tk_pipeline->definition);
	changes.gone = tk_oids_not_in_set(old, leaves);
	changes.joined = tk_oids_not_in_set(leaves, tk_make_oid_set(old));
	changes.returned = tk_oids_in_set(changes.returned, leaves);
	return changes;
}

/* Forgets the copy of a table that has left, and asks for those of tables that have come. */
static bool
follow_changes(const Changes *changes, const TkSurvey *first, const TkSurvey *last)
{
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND \"table\" = $2 "
		"AND (finished_at IS NOT NULL OR existing IS NULL)",
		2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id)};
	List	   *missing = list_copy(changes->returned);
	ListCell   *lc;

	foreach(lc, changes->gone)
	{
		values[1] = ObjectIdGetDatum(lfirst_oid(lc));
		tk_execute(&forget, values, NULL, false);
	}
	foreach(lc, changes->joined)
	{
		if (tk_was_born_published(tk_pipeline->definition, lfirst_oid(lc), first) ||
			tk_was_born_published(tk_pipeline->definition, lfirst_oid(lc), last))
			note_born(lfirst_oid(lc));
		else
			missing = lappend_oid(missing, lfirst_oid(lc));
	}
	foreach(lc, missing)
	{
		tk_request_joined(tk_pipeline->definition, lfirst_oid(lc));
		tk_copies_await(lfirst_oid(lc));
	}
	return missing != NIL;
}

bool
tk_has_membership_changed(void)
{
	Changes		changes = find_changes();

	return changes.gone != NIL || changes.joined != NIL || changes.returned != NIL;
}

/* The changes are searched again, because add_table() may have asked for a snapshot before the pipeline was locked. */
bool
tk_follow_membership(void)
{
	Changes		changes = find_changes();
	TkSurvey	first = load_survey();

	return follow_changes(&changes, &first, &last_survey);
}

void
tk_note_survey(TkSurvey survey)
{
	if (last_survey.next == 0)
		tk_store_survey(tk_pipeline->definition, survey);
	last_survey = survey;
}

void
tk_renew_survey(TkSurvey survey)
{
	if (last_survey.next != 0)
		last_survey = survey;
}
