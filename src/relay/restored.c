/*
 * restored.c
 *	  Keeps a relay that may have been restored from a backup away from the slot and the notes at the source.
 *
 * With "confirm": "kafka" a new, empty relay can take over the slot, and then loses and repeats nothing ("A lost relay"
 * in README).  A restored relay would spoil that: it would replace the notes that describe the pipelines by older ones,
 * and warn of changes that Kafka has.  Such a relay finds that the slot has passed its position.  But so does a relay
 * whose slot somebody has advanced, and that one must go on.  Only Kafka tells the two apart: the pipelines of a
 * restored relay find progress records that they don't know, and stop.  So the relay waits until its pipelines run.
 */
#include "postgres.h"

#include "relay/restored.h"
#include "relay/rows.h"
#include "relay/source.h"

/*
 * Has a row if no pipeline runs, or if one has stopped as after a restore.  A paused pipeline proves nothing.  A
 * running one may have the state subscription_stopped, because the stream is waiting for it.
 */
#define FIND_DOUBT \
	"SELECT FROM kafka.pipelines HAVING NOT bool_or(state IN ('running', 'subscription_stopped')) " \
	"OR bool_or(state IN ('diverged', 'fenced', 'slot_lost'))"

static bool
awaits_pipelines(const TkRelay *relay)
{
	return relay->confirms_kafka && tk_relay_query(FIND_DOUBT, TK_NO_ARGS).nrows > 0;
}

void
tk_refuse_if_restored(const TkRelay *relay)
{
	if (awaits_pipelines(relay))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the slot has passed transactions that the relay lacks, as after a restore of the relay, "
						"so the stream waits until the pipelines run"),
				 errhint("Follow the hints in the view kafka.pipelines. The source keeps all changes meanwhile.")));
}

/*
 * The slot is read before the relay's position, because both advance.  Once the answer is "no", it stays so, because a
 * restore would end this process.
 */
bool
tk_may_be_restored(TkSource *source, const TkRelay *relay)
{
	static bool is_current = false;
	TkTextRows	slot;

	if (is_current || !relay->confirms_kafka || relay->adopts)
		return false;
	slot = tk_ask_source(source, relay, "SELECT confirmed_flush_lsn FROM pg_replication_slots "
						 "WHERE slot_name = 'kafka_relay_NAME'", TK_NO_ARGS);
	is_current = tk_relay_query("SELECT WHERE $1::pg_lsn > pg_replication_origin_progress('pg_' || $2, false)",
								TK_ARGS(tk_text_at(slot, 0, 0), psprintf("%u", relay->subscription))).nrows == 0 ||
		!awaits_pipelines(relay);
	return !is_current;
}
