/*
 * renewal.c
 *	  Gives a relay a new slot when the source has invalidated its slot, if automatic repairs make up for the gap.
 *
 * The steps are those of resync_relay().  But an invalidated slot proves that the source has kept its history, so each
 * stale key is a real delete, and the repairs delete it.  A slot that is missing proves nothing, and is left to the user.
 *
 * Nobody can read what the gap had.  So every table of every pipeline must be one that a repair restores.
 *
 * From the first step to the last, kafka.relay.heartbeat has only the key "renews_since".  So after an interruption the
 * supervisor begins again, although the slot may be missing by then.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "relay/attach.h"
#include "relay/entry.h"
#include "relay/renewal.h"
#include "relay/source.h"
#include "relay/trouble.h"
#include "relay/watch.h"
#include "review/lost_changes.h"
#include "review/restorable.h"
#include "tables/sending.h"

/* The tables are judged at most so often. */
#define JUDGE_MS TK_PAUSE(20000)

/* A server with such a pipeline may be a copy of the one that runs the relay. */
#define FIND_STOPPED "SELECT pipeline, state FROM kafka.pipelines WHERE state IN ('diverged', 'fenced', 'slot_lost', 'off')"

/* Returns why the relay must wait for the user, or NULL. */
static const char *
find_obstacle(void)
{
	TkTextRows	stopped = tk_relay_query(FIND_STOPPED, TK_NO_ARGS);
	MemoryContext caller = CurrentMemoryContext;
	const char *obstacle = NULL;
	Privileged	saved;
	List	   *definitions;
	List	   *topics;
	ListCell   *each;
	ListCell   *lc;

	if (stopped.nrows > 0)
		return psprintf("pipeline \"%s\" has the state %s", tk_text_at(stopped, 0, 0), tk_text_at(stopped, 0, 1));
	tk_begin_section(&saved);
	definitions = tk_load_definitions(true);
	topics = tk_list_used_topics();
	if (definitions == NIL || tk_load_definitions(false) != NIL)
		obstacle = "it has no pipeline, or one that was restored";
	foreach(each, definitions)
	{
		const TkDefinition *d = lfirst(each);

		if (obstacle == NULL && tk_options_of(d)->messages != NIL)
			obstacle = psprintf("pipeline \"%s\" sends logical messages, which no repair restores", d->name);
		foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
		{
			const TkSentTable *table = lfirst(lc);

			if (obstacle == NULL)
				obstacle = tk_describe_obstacle(tk_qualified_name(table->relid), tk_judge_restoring(table, true, topics, NULL));
		}
	}
	obstacle = obstacle != NULL ? MemoryContextStrdup(caller, obstacle) : NULL;
	tk_end_section(&saved);
	return obstacle;
}

static TimestampTz
parse_time(const char *text)
{
	return DatumGetTimestampTz(DirectFunctionCall3(timestamptz_in, CStringGetDatum(text), ObjectIdGetDatum(InvalidOid),
												   Int32GetDatum(-1)));
}

/* Warns each sent table of the gap until now.  Both of its ends are by the source's clock.  has_ended: log it too. */
static void
warn_of_gap(const char *since, bool has_ended)
{
	const char *cause = "the source has invalidated the relay's slot";
	TkTextRows	now = tk_source_query(tk_control, "SELECT to_jsonb(clock_timestamp()) #>> '{}'", TK_NO_ARGS);
	TimestampTz until = parse_time(tk_text_at(now, 0, 0));
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_load_definitions(true))
	{
		List	   *tables = tk_published_oids(lfirst(lc));

		tk_store_lost_versions(lfirst(lc), tables, parse_time(since), until, cause);
		if (has_ended && tables != NIL)
			tk_log_lost_versions(lfirst(lc), parse_time(since), until, cause);
	}
	tk_end_section(&saved);
}

/* Takes the steps of the renewal.  The first warnings are for the tables that the source has dropped within the gap. */
static void
renew_slot(const TkRelay *relay, const char *since)
{
	tk_show_relay_state(relay, "starting", "it takes a new slot, because the source has invalidated its slot",
						TK_BECAUSE(RELAY_STARTING));
	warn_of_gap(since, false);
	tk_prepare_renewed_stream(relay, since);
	TK_FAILPOINT(SHED_SLOT_RENEWED);
	warn_of_gap(since, true);
	(void) tk_relay_query("UPDATE kafka.relay SET heartbeat = NULL", TK_NO_ARGS);
	tk_start_subscription(relay);
	tk_forget_stream_state();
}

/* Without a heartbeat the gap begins at the relay's first pipeline at the latest. */
bool
tk_renew_invalidated_slot(const TkRelay *relay)
{
	static int64 judge_us = 0;
	TkTextRows	known;
	const char *obstacle;

	if (tk_is_stream_intact() || relay->adopts || tk_now_us() < judge_us)
		return false;
	known = tk_relay_query("SELECT heartbeat ? 'renews_since', coalesce(heartbeat ->> 'renews_since', heartbeat ->> 'at', "
						   "(SELECT min(created_at) FROM kafka.pipeline_state)::text, now()::text) FROM kafka.relay",
						   TK_NO_ARGS);
	if (!tk_bool_at(known, 0, 0) && !(tk_is_slot_invalidated() && tk_has_source_objects() && relay->enabled))
		return false;
	obstacle = find_obstacle();
	tk_show_renewal_obstacle(obstacle);
	judge_us = tk_deadline_in(JUDGE_MS);
	if (obstacle != NULL)
		return false;
	renew_slot(relay, tk_text_at(known, 0, 1));
	return true;
}
