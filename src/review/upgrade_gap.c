/*
 * upgrade_gap.c
 *	  Warns of the tables whose changes Kafka may lack, because pg_upgrade has not carried over the pipeline's slot.
 *
 * The gap has two parts.  The old server's WAL is gone, so any table may lack changes, unless the pipeline had sent
 * everything when that server was shut down (tk_note_drained()).  And the new server captures nothing until the
 * pipeline has a new slot.  Its cumulative statistics start at zero, so they tell which tables were written meanwhile.
 *
 * kafka.resume() searches for such tables, so that its caller gets the WARNINGs.  The worker searches again in the
 * transaction that stores the new slot, so no write falls between the search and the slot, and no crash loses the
 * warnings.
 *
 * The start proves by Kafka's record that this server continues the old one, so stale keys are real deletes.  If it
 * doesn't, the pipeline stops, and accept_position() protects the keys.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "pgstat.h"

#include "launcher/upgraded.h"
#include "own_catalog/oids.h"
#include "review/eventless.h"
#include "review/upgrade_gap.h"
#include "tables/leaves.h"

/*
 * Do the statistics cover all the time since the pipeline became "upgraded", at this server's first start?  A crash
 * resets all statistics, which shows in pg_stat_archiver.stats_reset.
 */
static bool
has_counted_all_writes(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT FROM kafka.pipeline_state s, pg_catalog.pg_stat_get_archiver() a WHERE s.pipeline_id = $1 "
		"AND greatest(a.stats_reset, pg_catalog.pg_stat_get_db_stat_reset_time(s.database_oid)) > s.sticky_since",
		1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);

	return pgstat_track_counts && tk_execute(&find, &id, NULL, false) == 0;
}

/* The statistics don't count a TRUNCATE, but it writes a row of pg_class that is newer than the pipeline's state. */
static List *
find_written_tables(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT c.oid FROM pg_catalog.unnest($2) sent(oid) JOIN pg_catalog.pg_class c USING (oid), "
		"kafka.pipeline_state s WHERE s.pipeline_id = $1 AND (pg_catalog.pg_stat_get_tuples_inserted(c.oid) + "
		"pg_catalog.pg_stat_get_tuples_updated(c.oid) + pg_catalog.pg_stat_get_tuples_deleted(c.oid) > 0 "
		"OR pg_catalog.age(c.xmin) < pg_catalog.age(s.xmin)) ORDER BY 1", 2, {INT4OID, OIDARRAYOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), tk_make_oid_array(tk_published_leaves(d))};

	(void) tk_execute_join(&find, values, false);
	return tk_result_oids();
}

bool
tk_warn_of_upgrade_gap(const TkDefinition *d)
{
	ListCell   *lc;

	if (!tk_was_drained(d->pipeline_id))
	{
		tk_warn_of_skipped(d, InvalidOid, false, "pg_upgrade has lost the changes that the old server had not sent");
		return false;
	}
	if (!has_counted_all_writes(d))
	{
		tk_warn_of_skipped(d, InvalidOid, false, "it may have been changed between pg_upgrade and the pipeline's start");
		return true;
	}
	foreach(lc, find_written_tables(d))
		tk_warn_of_skipped(d, lfirst_oid(lc), false, "it was changed between pg_upgrade and the pipeline's start");
	return true;
}
