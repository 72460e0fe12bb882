/*
 * sim_probes.c
 *	  Other servers with the same pipeline, and kafka_probe.h.
 *
 * Only one worker runs in this world.  To make a copy, that worker's responder stays behind and goes on answering,
 * and the next start is on another site.  Such a start must stop before it touches a transactional id.  A responder
 * that stays behind at a promotion is that of an idle old primary, and must stop nobody.
 */
#include "sim_world.h"

/* A responder needs up to so long for its answer. */
#define ANSWER_US (1900 * MS)

/* A copy is noticed only if the original has begun to answer, and if nothing makes the copy the rightful owner. */
static bool
can_be_copied(void)
{
	const Partition *progress = &sim.partitions[PROGRESS_PARTITION];

	return sim.has_fenced && sim.catalog.accepted_lsn == 0 && progress->progress >= 0 &&
		progress_records[progress->progress].timeline == sim.timeline;
}

/* The next start has another boot id or data directory.  With "stays", the process that has ended goes on answering. */
static void
move_server(bool stays)
{
	TRACE("the next start is on another site%s", stays ? ", and this process stays" : "");
	sim.site++;
	if (stays)
		memcpy(sim.other_instances, sim.own_instances, sizeof(sim.other_instances));
}

TkProber *
tk_prober_create(const TkKafkaConf *conf, const char *topic, const char *server, TkKafkaError *error)
{
	const Partition *progress = &sim.partitions[PROGRESS_PARTITION];

	if (sim.catalog.site == sim.site)
		violated("a start waits, although the start before it was on the same site");
	if (progress->progress < 0 || progress_records[progress->progress].timeline != sim.timeline)
		violated("a new pipeline or a promoted standby waits");
	sim.answer_at = NEVER;
	return (TkProber *) &sim.answer_at;
}

void
tk_prober_destroy(TkProber *prober, int timeout_ms)
{
}

/* An outage that begins before the answer is written delays it. */
TkKafkaStatus
tk_probe(TkProber *prober, uint64_t instance, const TkKafkaWait *wait, const char **answerer, TkKafkaError *error)
{
	Partition  *progress = &sim.partitions[PROGRESS_PARTITION];
	LogEntry	record = {0, 0, -1, ENTRY_MARKER};

	work(200, 3000);
	if (sim.now < sim.outage_until || is_offline(PROGRESS_PARTITION))
	{
		if (sim.answer_at != NEVER)
			sim.answer_at = sim.now + wait->timeout_ms * MS + ANSWER_US;
		run_clock(sim.now + 100 * MS);
		return fail(error, TK_KAFKA_RETRY, 0);
	}
	append_to_log(progress, record);
	*answerer = sim.now >= sim.answer_at ? "the original" : NULL;
	if (sim.answer_at == NEVER && (instance == sim.other_instances[0] || instance == sim.other_instances[1]))
		sim.answer_at = sim.now + between(0, ANSWER_US);
	return TK_KAFKA_OK;
}

TkResponder *
tk_responder_create(const TkKafkaConf *conf, const char *topic, const char *server, TkKafkaError *error)
{
	return (TkResponder *) sim.own_instances;
}

void
tk_responder_set_instances(TkResponder *responder, const uint64_t instances[2])
{
	memcpy(sim.own_instances, instances, sizeof(sim.own_instances));
}

void
tk_responder_destroy(TkResponder *responder, int timeout_ms)
{
	memset(sim.own_instances, 0, sizeof(sim.own_instances));
}

void
tk_report_probing(bool begins)
{
	TRACE("%s", begins ? "probes for the original" : "nobody has answered");
	if (begins)
		return;
	HAPPENED(PROBED_IN_VAIN);
	if (sim.other_instances[0] != 0 || sim.other_instances[1] != 0)
		HAPPENED(PROBED_BESIDE_ZOMBIE);
}

void
tk_await_inheritance(void)
{
	tk_impossible("the simulated pipeline has no relay");
}
