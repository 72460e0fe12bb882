/*
 * successor.c
 *	  Lets a pipeline continue the pipeline of a lost relay, and keeps it from doing so on a clone of the source.
 *
 * Such a pipeline is an "heir".  It knows the lost pipeline from the "notes" that the lost relay has kept at the source
 * ("A lost relay" in ../relay/README).
 *
 * A clone of the source has the notes of the original's relay, so a new relay on the clone takes that relay for lost.
 * If its pipeline fenced the transactional ids of the notes, it would stop the original's pipeline and write into that
 * pipeline's topics.  So an heir only reads and probes the progress topic until kafka.relay_check_heir() has no
 * objection, and the source's position in Kafka stands still.
 *
 * A probe's answer alone shows no clone, because a replaced relay may still reach Kafka.  But the new relay has stored
 * its id at its source, which refuses other relays' heartbeats from then on.  So a relay whose heartbeats are still
 * accepted follows another database.  That also shows a relay that is idle, or amid a large transaction.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"

#include "kafka/client/kafka_probe.h"
#include "own_catalog/handover.h"
#include "own_catalog/rows.h"
#include "pipelines/definitions.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/pool.h"
#include "worker/relayed.h"
#include "worker/successor.h"
#include "worker/trouble.h"

/* A watch lasts for several heartbeats.  It counts looks and not time, as an outage of Kafka stops a live relay too. */
#define LOOKS 5
#define LOOK_INTERVAL_MS TK_PAUSE(2000)

/* Kafka has this time for each request. */
#define PATIENCE_MS 60000

/* The heir's LSNs begin this far above the lost pipeline's, whose idle watermarks may exceed its progress record. */
#define SHIFT_MARGIN (UINT64CONST(1) << 32)

/* What one watch has seen of the lost pipeline */
typedef struct Watch
{
	int			moves;			/* of the source's position in Kafka */
	char	   *server;			/* that has answered a probe; NULL: none */
	uint32		first_answer_s; /* on that server's clock; 0: it has told nothing of its heartbeats, as version
								 * 1.6 */
	bool		has_source;		/* a source has accepted its heartbeat after that first answer */
} Watch;

static TkProgressReader *reader = NULL;
static TkProber *prober = NULL;

void
tk_end_heir_watch(void)
{
	if (reader != NULL)
		(void) tk_progress_reader_destroy(reader, TK_EXIT_PATIENCE_MS);
	reader = NULL;
	if (prober != NULL)
		tk_prober_destroy(prober, TK_EXIT_PATIENCE_MS);
	prober = NULL;
}

/*
 * Asks kafka.relay_check_heir(), and returns in an open transaction if the heir may go on.  Otherwise it shows the
 * reason, and waits until the user changes the pipeline, which restarts the worker.  sent: the source's position in
 * Kafka, or NULL if that has not been read yet.  is_final: no other relay moves that position.
 */
static void
begin_or_await_user(const XLogRecPtr *sent, bool is_final)
{
	static TkStatement check = {
		"SELECT c.* FROM kafka.pipeline p, kafka.relay_check_heir(p, $2, $3) c WHERE pipeline_id = $1 "
		"FOR NO KEY UPDATE OF p", 3, {INT4OID, LSNOID, BOOLOID}, NULL
	};
	Datum		values[] = {
		Int32GetDatum(tk_pipeline->definition->pipeline_id), LSNGetDatum(sent != NULL ? *sent : 0),
		BoolGetDatum(is_final)
	};
	const TkRow *row;
	TkDiagnosis diagnosis = TK_NO_CAUSE;

	tk_catalog_begin();
	row = tk_fetch_row(&check, values, sent != NULL ? "   " : " n ");
	if (row == NULL || tk_is_null(row, "reason"))
		return;
	ereport(tk_choose_wait_level(tk_pipeline->name),
			(errmsg("pipeline \"%s\" %s", tk_pipeline->name, tk_get_text(row, "reason")),
			 errhint("%s", tk_get_text(row, "hint"))));
	diagnosis.cause = tk_find_cause(tk_get_text(row, "cause"));
	diagnosis.advice = tk_get_text(row, "hint");
	tk_show_wait(tk_to_utf8(tk_get_text(row, "reason")), diagnosis);
	(void) tk_catalog_commit();
	tk_end_heir_watch();
	tk_show_running();
	for (;;)
		tk_pause_for_relay(1000);
}

static void
check_heir(const XLogRecPtr *sent, bool is_final)
{
	begin_or_await_user(sent, is_final);
	(void) tk_catalog_commit();
}

/* Reads the newest progress record.  Returns false if there is no valid one.  Recovery reports invalid ones later. */
static bool
read_progress(TkProgress *progress)
{
	int64		deadline = tk_deadline_in(PATIENCE_MS);
	TkKafkaStatus status;
	TkKafkaError error;
	bool		found = false;

	if (reader == NULL &&
		(reader = tk_progress_reader_create(tk_pipeline->conf, tk_pipeline->progress_topic, &error)) == NULL)
		tk_kafka_failed("creating a consumer", &error);
	do
	{
		status = tk_progress_read(reader, &tk_kafka_slice, progress, &found, &error);
		if (status != TK_KAFKA_OK &&
			(error.cause == TK_CAUSE_NO_TOPIC || (status == TK_KAFKA_FATAL && error.cause == TK_CAUSE_OTHER)))
			return false;
	} while (tk_kafka_again(status, &error, deadline, "reading the lost pipeline's progress topic"));
	return found;
}

static void
probe_for_relay(uint64 instance, Watch *watch)
{
	int64		deadline = tk_deadline_in(PATIENCE_MS);
	const char *server;
	TkKafkaError error;
	TkHeartbeatTimes times;

	if (prober == NULL && (prober = tk_prober_create(tk_pipeline->conf, tk_pipeline->progress_topic,
													 tk_pipeline->server, &error)) == NULL)
		tk_kafka_failed("creating a consumer", &error);
	while (tk_kafka_again(tk_probe(prober, instance, &tk_kafka_slice, &server, &error), &error, deadline,
						  "asking whether another relay runs it"))
		continue;
	if (server == NULL)
		return;
	times = tk_get_answered_times(prober);
	watch->server = pstrdup(server);
	if (watch->first_answer_s == 0)
		watch->first_answer_s = times.now_s;
	watch->has_source = times.accepted_s > watch->first_answer_s;
}

/* Reads and probes the progress topic for some seconds.  *progress has the newest record, before and afterwards. */
static Watch
watch_lost_pipeline(TkProgress *progress)
{
	Watch		watch = {0};

	probe_for_relay(progress->instance, &watch);
	for (int i = 1; i < LOOKS && !watch.has_source; i++)
	{
		int64		until_us = tk_deadline_in(LOOK_INTERVAL_MS);
		TkProgress	newer;

		while (tk_ms_until(until_us) > 0)
			tk_pause_for_relay(tk_ms_until(until_us));
		probe_for_relay(progress->instance, &watch);
		if (!read_progress(&newer))
			continue;
		watch.moves += newer.source_lsn != progress->source_lsn;
		*progress = newer;
	}
	return watch;
}

/*
 * Stores that the lost relay runs, so that all heirs wait for the user even if that relay pauses later.  This takes
 * back forget_lost_pipeline(), because the user must stop the other relay first.
 */
static void
note_running_relay(const char *server)
{
	static TkStatement note = {
		"WITH heir AS (UPDATE kafka.relay_heir SET is_accepted = false WHERE pipeline_id = $1) "
		"UPDATE kafka.relay SET adoption = adoption || pg_catalog.jsonb_build_object('running', $2)",
		2, {INT4OID, TEXTOID}, NULL
	};
	Datum		values[] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), CStringGetTextDatum(server)};

	tk_catalog_begin();
	(void) tk_execute(&note, values, NULL, false);
	(void) tk_catalog_commit();
}

/*
 * Ends the time in which the relay that was taken for lost can get its slot back (../relay/claim.c), because its
 * pipeline is about to be fenced.  Stops this pipeline if that relay has got the slot back already.
 */
static void
make_adoption_final(void)
{
	static TkStatement forget = {
		"UPDATE kafka.relay SET adoption = adoption - 'former' WHERE adoption ? 'former'", 0, {0}, NULL
	};

	tk_catalog_begin();
	(void) tk_execute(&forget, NULL, NULL, false);
	(void) tk_catalog_commit();
	tk_await_notes();
}

/*
 * Waits until the source's position in Kafka stands still.  It may move without a clone: by the last commit of the lost
 * relay, or while a replaced relay sends what its disk still has.  The heir then watches again.  If the other relay
 * tells nothing of its heartbeats, a position that keeps moving counts as a running relay.
 */
void
tk_await_inheritance(void)
{
	TkProgress	progress;
	XLogRecPtr	none = InvalidXLogRecPtr;

	check_heir(NULL, false);
	if (!read_progress(&progress))
		check_heir(&none, true);
	else
	{
		for (bool stands_still = false;;)
		{
			Watch		watch;

			check_heir(&progress.source_lsn, stands_still);
			if (stands_still)
				break;
			tk_show_wait("makes sure that the lost relay no longer runs it",
						 TK_BECAUSE(PROBING, "when the source's position in Kafka has stood still for ten seconds"));
			watch = watch_lost_pipeline(&progress);
			if (watch.has_source || (watch.moves > 1 && watch.first_answer_s == 0))
				note_running_relay(watch.server != NULL ? watch.server : "");
			stands_still = watch.moves == 0 && !watch.has_source;
		}
	}
	tk_show_wait(NULL, TK_NO_CAUSE);
	tk_end_heir_watch();
	make_adoption_final();
}

/* Checks the heir once more, because only recovery's fence has made the lost pipeline's position final. */
void
tk_finish_inheritance(void)
{
	static TkStatement finish = {"SELECT kafka.relay_finish_heir($1, $2, $3)", 3, {INT4OID, LSNOID, INT8OID}, NULL};
	const TkRelayed *relayed = tk_pipeline->relayed;
	Datum		values[3];

	if (relayed == NULL || !relayed->inherits)
		return;
	begin_or_await_user(&relayed->source_lsn, true);
	values[0] = Int32GetDatum(tk_pipeline->definition->pipeline_id);
	values[1] = LSNGetDatum(relayed->source_lsn);
	values[2] = Int64GetDatum((int64) (relayed->highest_lsn + SHIFT_MARGIN));
	(void) tk_execute(&finish, values, NULL, false);
	(void) tk_catalog_commit();
	tk_restart("it continues the pipeline of the lost relay");
}
