/*
 * sim_markers.c
 *	  What the defence against missing markers needs of the simulated world: kafka_markers.h, kafka_watcher.h and its
 *	  part of protocol/outside.h.
 */
#include "sim_world.h"

#define GARBAGE (RECORDS_MAX - 1)	/* a payload that no consumer expects first */

static int
partition_of(const char *topic)
{
	return topic[0] - '0';
}

static int64_t
tell_epoch(int partition)
{
	return is_offline(partition) ? TK_UNTOLD : sim.partitions[partition].leader_epoch;
}

/* ----------------------------------------------------------------
 * What the other files ask
 * ----------------------------------------------------------------
 */

static bool
is_marker_missing(int partition)
{
	for (int pid = 0; pid < PRODUCERS; pid++)
		if (sim.partitions[partition].producers[pid].omitted)
			return true;
	return false;
}

/* The worker looks at a topic that isn't stored only if it has a record for it.  check_the_end() finds unsent ones. */
static bool
is_marker_due(int partition)
{
	return is_marker_missing(partition) && (partition == PROGRESS_PARTITION || sim.catalog.topics[partition]);
}

static bool
is_any_marker_due(void)
{
	for (int i = 0; i < PARTITIONS; i++)
		if (is_marker_due(i))
			return true;
	return false;
}

static bool
is_in_use(int id)
{
	return id / POOL_MAX == sim.prefix && id % POOL_MAX < sim.pipeline.pool_size;
}

/* Has the start just found a repair that the coordinator's timeout, an operator or a delayed request has aborted? */
static bool
is_repair_aborted(void)
{
	return sim.described.state == TK_TRANSACTION_COMPLETE_ABORT && sim.described.timeout_ms % 2 == 1 &&
		sim.catalog.topics[PROGRESS_PARTITION];
}

/*
 * Aborted records in a topic that isn't stored are found only before the next record there, and only by an id in use.
 * Consumers wait otherwise.
 */
static void
check_unstored_topics(void)
{
	for (int id = 0; id < IDS; id++)
	{
		const		Coordinator *c = &sim.coordinators[id];

		for (int i = 0; c->exists && i < PARTITIONS; i++)
			if (i != PROGRESS_PARTITION && sim.partitions[i].producers[c->pid].omitted && !sim.catalog.topics[i] &&
				(!is_in_use(id) || sim.table_given_up))
				sim.marker_abandoned = true;
	}
}

/* An earlier version has used the first id with an odd timeout, and has left a transaction open or aborted. */
static void
leave_odd_timeout(void)
{
	Request		r = {0};

	sim.odd_timeout = true;
	r.payload = GARBAGE;
	(void) coordinator_init(0, ABORTED_BY_INIT, 60001, &r.pid, &r.epoch);
	(void) coordinator_add(0, r.pid, r.epoch, 0);
	(void) leader_produce(&r);
	if (chance(500))
		(void) coordinator_end(0, r.pid, r.epoch, false);
}

/* ----------------------------------------------------------------
 * kafka_markers.h
 * ----------------------------------------------------------------
 */

TkKafkaStatus
tk_rpc_leader_epochs(TkRpc *rpc, const char *name, const TkTopicList *topics, const TkKafkaWait *wait, int64_t *epochs,
					 TkKafkaError *error)
{
	if (!reach_coordinator(wait))
		return fail(error, TK_KAFKA_RETRY, 0);
	for (int i = 0; i < topics->n; i++)
		epochs[i] = tell_epoch(partition_of(topics->names[i]));
	work(100, 1500);
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_rpc_partition_ends(TkRpc *rpc, const TkTopicList *topics, const TkKafkaWait *wait, TkPartitionEnds *ends,
					  TkKafkaError *error)
{
	if (ends->ends == NULL)
		ends->ends = tk_allocate(PARTITIONS * sizeof(TkPartitionEnd));
	if (!reach_coordinator(wait))
		return fail(error, TK_KAFKA_RETRY, 0);
	for (ends->n = 0; ends->n < topics->n; ends->n++)
	{
		int			number = partition_of(topics->names[ends->n]);
		TkPartitionEnd *end = &ends->ends[ends->n];

		end->topic = ends->n;
		end->partition = 0;
		end->high = is_offline(number) ? TK_UNTOLD : sim.partitions[number].end;
		end->stable = TK_UNTOLD;
		work(100, 500);
		if (end->high != TK_UNTOLD && !is_offline(number))
			end->stable = last_stable_offset(&sim.partitions[number]);
	}
	return TK_KAFKA_OK;
}

void
tk_partition_ends_free(TkPartitionEnds *ends)
{
	ends->n = 0;
}

/* The connection breaks, and the request is lost or arrives when nobody waits for it any more. */
static bool
loses_request(Request *r)
{
	work(200, 3000);
	if (sim.now >= sim.outage_until && (sim.calm || !chance(sim.breaks)))
		return false;
	r->client = -1;
	if (sim.now >= sim.outage_until && chance(300))
		schedule_request(EVENT_REQUEST, r, sim.now + late());
	run_clock(sim.now + backoff());
	return true;
}

TkKafkaStatus
tk_rpc_init(TkRpc *rpc, const char *name, int timeout_ms, const TkKafkaWait *wait, TkProducerId *producer,
			TkKafkaError *error)
{
	Request		r = {.api = API_INIT,.transactional_id = find_id(name),.timeout_ms = timeout_ms};
	const		Coordinator *c = &sim.coordinators[r.transactional_id];
	int			code;

	if (sim.low_timeout_limit && timeout_ms > sim.pipeline.transaction_timeout)
		return fail(error, TK_KAFKA_FATAL, TK_INVALID_TRANSACTION_TIMEOUT);
	if (loses_request(&r))
		return fail(error, TK_KAFKA_RETRY, 0);
	if (sim.described.state == TK_TRANSACTION_ONGOING && c->state == TK_TRANSACTION_COMPLETE_COMMIT &&
		lacks_marker(r.transactional_id))
		erase_outcome(r.transactional_id, "the fence after a delayed EndTxn");
	code = coordinator_init(r.transactional_id, ABORTED_BY_INIT, timeout_ms, &r.pid, &r.epoch);
	work(100, 1500);
	if (code != 0 || (!sim.calm && chance(sim.breaks)))
		return fail(error, TK_KAFKA_RETRY, code);
	producer->id = r.pid;
	producer->epoch = (int16_t) r.epoch;
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_rpc_add(TkRpc *rpc, const char *name, TkProducerId producer, const TkTopicList *topics,
		   const TkPartitionEnds *partitions, const TkKafkaWait *wait, TkKafkaError *error)
{
	Request		r = {.api = API_ADD,.transactional_id = find_id(name),.pid = producer.id,.epoch = producer.epoch};
	int			code = 0;

	r.partition = partition_of(topics->names[partitions->ends[0].topic]);
	if (loses_request(&r))
		return fail(error, TK_KAFKA_RETRY, 0);
	for (int i = 0; i < partitions->n && code == 0; i++)
		code = coordinator_add(r.transactional_id, r.pid, r.epoch, partition_of(topics->names[partitions->ends[i].topic]));
	work(100, 1500);
	if (code == 0)
		return TK_KAFKA_OK;
	return fail(error, code == CONCURRENT_TRANSACTIONS ? TK_KAFKA_RETRY : TK_KAFKA_FATAL, code);
}

/* ----------------------------------------------------------------
 * kafka_watcher.h.  The coordinator is asked when the worker looks for the answer.
 * ----------------------------------------------------------------
 */

TkWatcher *
tk_watcher_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	return (TkWatcher *) tk_rpc_create(conf, error);
}

void
tk_watcher_destroy(TkWatcher *w, int timeout_ms)
{
}

void
tk_watcher_ask(TkWatcher *w, const char *name, int64_t start_ms, const TkTopicList *topics)
{
	if (sim.watcher.asked)
		violated("the watcher is asked before its answer was fetched");
	sim.watcher.asked = true;
	sim.watcher.id = find_id(name);
	sim.watcher.start_ms = start_ms;
	sim.watcher.at = sim.now + latency();
	for (sim.watcher.n = 0; sim.watcher.n < topics->n; sim.watcher.n++)
		sim.watcher.partitions[sim.watcher.n] = partition_of(topics->names[sim.watcher.n]);
}

static bool
has_watcher_answer(void)
{
	bool		pending = sim.coordinators[sim.watcher.id].state == TK_TRANSACTION_PREPARE_COMMIT;

	if (pending)
		HAPPENED(WAIT_FOR_MARKERS);
	return sim.now >= sim.watcher.at + (pending || sim.now < sim.outage_until ? SECOND : 0);
}

bool
tk_watcher_answer(TkWatcher *w, int timeout_ms, const int64_t **epochs, TkKafkaError *error)
{
	int64_t		until = sim.now + timeout_ms * MS;

	while (!has_watcher_answer() && sim.now < until)
		(void) next_happens(sim.now < sim.watcher.at && sim.watcher.at < until ? sim.watcher.at : until);
	if (!has_watcher_answer())
		return false;
	sim.watcher.asked = false;
	*epochs = sim.watcher.epochs;
	if (sim.now < sim.outage_until || sim.coordinators[sim.watcher.id].state == TK_TRANSACTION_PREPARE_COMMIT)
	{
		(void) fail(error, TK_KAFKA_RETRY, 0);
		return true;
	}
	for (int i = 0; i < sim.watcher.n; i++)
		sim.watcher.epochs[i] = tell_epoch(sim.watcher.partitions[i]);
	error->status = TK_KAFKA_OK;
	return true;
}

/* ----------------------------------------------------------------
 * protocol/outside.h
 * ----------------------------------------------------------------
 */

void
tk_catalog_topics(const char ***topics, int *n, int64_t *checkpoint_id)
{
	*topics = tk_allocate(PARTITIONS * sizeof(char *));
	*n = 0;
	for (int i = 0; i < PARTITIONS; i++)
		if (sim.catalog.topics[i])
			(*topics)[(*n)++] = topic_names[i];
	*checkpoint_id = sim.catalog.topics_for;
}

uint64_t
tk_catalog_store_topics(const char *const *topics, int n, int64_t checkpoint_id)
{
	tk_catalog_begin();
	for (int i = 0; i < n; i++)
		sim.catalog.topics[partition_of(topics[i])] = true;
	sim.catalog.topics_for = checkpoint_id;
	return tk_catalog_commit();
}

void
tk_catalog_forget_topics(const char *const *topics, int n)
{
	violated("topic %s is taken for deleted", topics[0]);
}

/* No topic is deleted in this world. */
void
tk_compare_topic_ids(TkRpc *connections)
{
	(void) connections;
}

/* Warnings are no part of the protocol. */
void
tk_look_for_used_topics(TkRpc *rpc)
{
	(void) rpc;
}

void
tk_doubt_topic(const char *topic)
{
	HAPPENED(DOUBTED_TOPIC);
	sim.doubted = 1 + partition_of(topic);
}

const char *
tk_doubted_topic(void)
{
	int			doubted = sim.doubted;

	sim.doubted = 0;
	return doubted != 0 ? topic_names[doubted - 1] : NULL;
}

void
tk_report_repair(const char *topic, int32_t partition, int n)
{
	TRACE("markers are written into %d partitions, first %s", n, topic);
}
