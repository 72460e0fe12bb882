/*
 * sim_client.c
 *	  The functions of kafka_producer.h, kafka_rpc.h and kafka_progress.h that the
 *	  protocol calls, on the simulated Kafka.
 */
#include "sim_world.h"

static TkKafkaStatus
fail(TkKafkaError *error, TkKafkaStatus status, int code)
{
	memset(error, 0, sizeof(*error));
	error->status = status;
	error->cause = status == TK_KAFKA_RETRY ? TK_CAUSE_TIMED_OUT : TK_CAUSE_OTHER;
	error->code = code;
	snprintf(error->message, sizeof(error->message), "error %d", code);
	return status;
}

/* Something that takes a while and waits for nobody; other things happen meanwhile. */
static void
work(int64_t from_us, int64_t to_us)
{
	run_clock(sim.now + between(from_us, to_us));
}

/* ----------------------------------------------------------------
 * kafka_producer.h
 * ----------------------------------------------------------------
 */

/* "<prefix>.sim.<number>", with a prefix of one digit */
static int
find_id(const char *name)
{
	return transactional_id(name[0] - '0', atoi(strrchr(name, '.') + 1));
}

static char *
name_of_id(int id)
{
	static char names[IDS][TK_TRANSACTIONAL_ID_MAX];

	snprintf(names[id], sizeof(names[id]), "%d.sim.%d", id / POOL_MAX, id % POOL_MAX);
	return names[id];
}

TkProducer *
tk_producer_create(const TkKafkaConf *conf, const char *name, int transaction_timeout_ms, TkKafkaError *error)
{
	Client	   *client = client_create(find_id(name));

	snprintf(client->name, sizeof(client->name), "%s", name);
	client->timeout_ms = transaction_timeout_ms;
	if (client->transactional_id / POOL_MAX != sim.prefix || client->transactional_id % POOL_MAX >= sim.pipeline.pool_size)
		HAPPENED(OTHER_ID_FENCED);
	return client;
}

bool
tk_producer_destroy(TkProducer *client, bool abort_open, int timeout_ms)
{
	client_destroy(client, abort_open);
	return true;
}

const char *
tk_producer_transactional_id(const TkProducer *client)
{
	return client->name;
}

TkProducerTopic *
tk_producer_topic(TkProducer *client, const char *topic, TkKafkaError *error)
{
	if (atoi(topic) == PROGRESS_PARTITION && !sim.has_progress_topic)
		violated("a producer asks for the progress topic before it exists, and so finds it up to a second late");
	return &client->topics[atoi(topic)];
}

int
tk_topic_partitions(const TkProducerTopic *topic)
{
	return 1;
}

void
tk_topic_agree(TkProducerTopic *topic, int partitions)
{
}

const char *
tk_producer_remade_topic(TkProducer *client)
{
	return NULL;
}

/* The question is asked by acknowledge(). */
TkDescriber *
tk_describer_create(const TkKafkaConf *conf, const char *name, TkKafkaError *error)
{
	static int	describer;

	return tk_rpc_create(conf, error) != NULL ? (TkDescriber *) &describer : NULL;
}

void
tk_producer_describe_by(TkProducer *client, TkDescriber *describer)
{
}

bool
tk_producer_description(TkProducer *client, int timeout_ms, TkTransactionDescription *description, TkKafkaError *error)
{
	int64_t		until = sim.now + timeout_ms * MS;

	if (sim.kerberos)
		return false;
	while (client->asked && !client->answered && next_happens(until))
		 /* go on */ ;
	*description = client->description;
	return client->answered;
}

/* A call that blocks until the task is done, or as long as the wait says. */
static TkKafkaStatus
block(Client *client, TkProducerTask task, const TkKafkaWait *wait, TkKafkaError *error)
{
	int64_t		until = sim.now + wait->timeout_ms * MS;
	TkKafkaStatus status;

	while ((status = task_status(client, task)) == TK_KAFKA_RETRY &&
		   (wait->interrupted == NULL || !wait->interrupted()) && next_happens(until))
		 /* go on */ ;
	return status == TK_KAFKA_OK ? status : fail(error, status, client->failure);
}

TkKafkaStatus
tk_producer_begin(TkProducer *client, TkKafkaError *error)
{
	const TkKafkaWait wait = {60000, NULL};

	/* librdkafka refuses that; but with this mistake the protocol's check is what is tested. */
	if (mutation == FENCE_ONE_ID && !client->initialized)
	{
		client_init(client);
		(void) block(client, TK_PRODUCER_INIT, &wait, error);
	}
	if (!client->initialized)
		violated("a transaction begins on an id that was not taken over");
	if (client->failure != 0)
		return fail(error, TK_KAFKA_FATAL, client->failure);
	if (client->open)
		violated("a transaction begins on an id whose transaction is still open");
	client_begin(client);
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_producer_send(TkProducer *client, TkProducerTopic *topic, int32_t partition, const void *key, size_t key_len,
				 const void *value, size_t value_len, const TkRecordHeader *headers, int nheaders, int64_t timestamp_ms,
				 TkKafkaError *error)
{
	int			payload;

	if (topic->generation != client->generation)
		violated("a record is sent by the handle of a producer that was destroyed");
	if (!client->open || client->ending)
		violated("a record is sent outside of a transaction");
	if (value_len != sizeof(payload))
		violated("a record's value has %d bytes", (int) value_len);
	if (nheaders > 0 && (strcmp(headers[nheaders - 1].name, "pg.last") != 0 || headers[nheaders - 1].len != 4 ||
						 memcmp(headers[nheaders - 1].value, "true", 4) != 0))
		violated("a record has another header than it was given");
	memcpy(&payload, value, sizeof(payload));
	if (client->failure != 0)
		return fail(error, TK_KAFKA_FATAL, client->failure);
	if (chance(2))
	{
		(void) fail(error, TK_KAFKA_RETRY, 0);
		error->cause = TK_CAUSE_QUEUE_FULL;
		return TK_KAFKA_RETRY;
	}
	if (tk_closing->n > 0 && payload >= 0)
		HAPPENED(APPEND_BESIDE_COMMIT);
	client_send(client, topic->partition, payload);
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_producer_send_batch(TkProducer *client, TkProducerTopic *topic, TkBatchRecord *records, int n, int *sent,
					   TkKafkaError *error)
{
	TkKafkaStatus status = TK_KAFKA_OK;

	for (*sent = 0; *sent < n && status == TK_KAFKA_OK; *sent += status == TK_KAFKA_OK)
		status = tk_producer_send(client, topic, 0, NULL, 0, records[*sent].value, records[*sent].value_len,
								  records[*sent].headers, records[*sent].nheaders, records[*sent].timestamp_ms, error);
	work(1, 50);
	return status;
}

bool
tk_producer_is_ahead(const TkProducer *client)
{
	return chance(2);
}

void
tk_producer_await_broker(TkProducer *client)
{
	tk_producer_poll(client, 5);
}

void
tk_producer_poll(TkProducer *client, int timeout_ms)
{
	run_clock(sim.now + timeout_ms * MS);
}

TkKafkaStatus
tk_producer_health(TkProducer *client, TkKafkaError *error)
{
	return client->failure == 0 ? TK_KAFKA_OK : fail(error, TK_KAFKA_FATAL, client->failure);
}

TkKafkaStatus
tk_producer_flush(TkProducer *client, const TkKafkaWait *wait, TkKafkaError *error)
{
	return block(client, TK_PRODUCER_FLUSH, wait, error);
}

bool
tk_producer_refused(const TkProducer *client, int64_t *first, int64_t *last)
{
	return false;
}

long
tk_producer_unacknowledged(const TkProducer *client)
{
	return client->unacknowledged;
}

int64_t
tk_producer_acknowledged(const TkProducer *client)
{
	return client->acknowledged;
}

const TkWritten *
tk_producer_written(const TkProducer *client, int *n)
{
	*n = client->nwritten;
	return client->written;
}

TkKafkaStatus
tk_producer_stable(TkProducer *client, const TkWritten *written, int n, int timeout_ms, TkKafkaError *error)
{
	work(200, 3000);
	for (int i = 0; i < n; i++)
	{
		int			partition = atoi(written[i].topic);

		if (sim.now < sim.outage_until || is_offline(partition) || written[i].offset < 0 ||
			last_stable_offset(&sim.partitions[partition]) <= written[i].offset)
			return fail(error, TK_KAFKA_RETRY, 0);
	}
	HAPPENED(PROVEN_BY_LEADERS);
	return TK_KAFKA_OK;
}

/* It only paces snapshots. */
int64_t
tk_producer_round_trip_us(const TkProducer *client)
{
	return MS;
}

bool
tk_producer_repeated_end(const TkProducer *client)
{
	if (client->ends <= (mutation == RENEW_TOO_LATE ? 2 : 1))
		return false;
	HAPPENED(RENEWAL);
	return true;
}

bool
tk_producer_start(TkProducer *client, TkProducerTask task, int timeout_ms, int wake_fd)
{
	client->at_work = true;
	client->task = task;
	client->task_deadline = sim.now + timeout_ms * MS;
	if (task == TK_PRODUCER_INIT && !client->initialized)
		client_init(client);
	work_on(client);
	return true;
}

bool
tk_producer_finished(TkProducer *client, TkKafkaStatus *status, TkKafkaError *error)
{
	if (!client->at_work)
		violated("a task is waited for that was not begun");
	*status = task_status(client, client->task);
	if (*status == TK_KAFKA_RETRY && sim.now < client->task_deadline)
		return false;
	client->at_work = false;
	if (*status != TK_KAFKA_OK)
		(void) fail(error, *status, client->failure);
	return true;
}

void
tk_producer_trouble(TkProducer *client, TkProducerTask task, TkKafkaError *error)
{
	(void) fail(error, TK_KAFKA_RETRY, 0);
}

/* ----------------------------------------------------------------
 * kafka_rpc.h
 * ----------------------------------------------------------------
 */

TkRpc *
tk_rpc_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	static int	rpc;

	if (!sim.kerberos)
		return (TkRpc *) &rpc;
	(void) fail(error, TK_KAFKA_FATAL, 0);
	error->cause = TK_CAUSE_CONFIGURATION;
	return NULL;
}

TkKafkaVerdict
tk_kafka_verdict(int code)
{
	return TK_REFUSES_NOTHING;
}

void
tk_rpc_resume(TkRpc *rpc)
{
}

void
tk_rpc_destroy(TkRpc *rpc)
{
}

const char *
tk_transaction_state_name(TkTransactionState state)
{
	static const char *const names[] = {"other", "Empty", "Ongoing", "PrepareCommit", "PrepareAbort",
	"CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"};

	return names[state];
}

/* Does a request arrive, in the time that the caller gives? */
static bool
reach_coordinator(const TkKafkaWait *wait)
{
	int64_t		until = sim.now + wait->timeout_ms * MS;

	do
	{
		work(200, 3000);
		if (sim.now >= sim.outage_until && (sim.calm || !chance(sim.breaks)))
		{
			sim.unanswered = false;
			return true;
		}
		run_clock(sim.now + backoff());
	} while (sim.now < until && (wait->interrupted == NULL || !wait->interrupted()));
	sim.unanswered = true;
	return false;
}

/* What has happened, by this answer? */
static void
note_description(int id, const TkTransactionDescription *found)
{
	const Row  *row = find_prepared();

	if (found->state == TK_TRANSACTION_ONGOING && found->timeout_ms % 2 == 1 && lacks_marker(id))
		HAPPENED(REPAIR_CONTINUED);
	sim.described = *found;
	if (sim.running || row == NULL || row->transactional_id != id || found->epoch != row->vote.epoch)
		return;
	if (found->state == TK_TRANSACTION_PREPARE_COMMIT || found->state == TK_TRANSACTION_PREPARE_ABORT)
		HAPPENED(WAITED_FOR_DECISION);
	if (found->state == TK_TRANSACTION_ONGOING && found->start_ms != row->vote.start_ms)
		HAPPENED(OTHER_START);
}

TkKafkaStatus
tk_rpc_describe(TkRpc *rpc, const char *name, const TkKafkaWait *wait, TkTransactionDescription *description,
				TkKafkaError *error)
{
	int			id = find_id(name);

	if (!reach_coordinator(wait))
		return fail(error, TK_KAFKA_RETRY, 0);
	*description = coordinator_describe(id);
	note_description(id, description);
	work(100, 1500);
	return TK_KAFKA_OK;
}

/* Without an answer the request may still arrive. */
TkKafkaStatus
tk_rpc_end(TkRpc *rpc, const char *name, int64_t pid, int16_t epoch, bool commit, const TkKafkaWait *wait,
		   TkKafkaError *error)
{
	int64_t		until = sim.now + wait->timeout_ms * MS;
	Request		r = {0};
	int			code;

	r.api = API_END;
	r.client = -1;
	r.transactional_id = find_id(name);
	r.pid = pid;
	r.epoch = epoch;
	r.commit = commit;
	do
	{
		if (!reach_coordinator(wait))
		{
			if (chance(500))
				schedule_request(EVENT_REQUEST, &r, sim.now + late());
			return fail(error, TK_KAFKA_RETRY, 0);
		}
		code = coordinator_end(r.transactional_id, pid, epoch, commit);
		work(100, 1500);
		if (code != CONCURRENT_TRANSACTIONS)
			return code == 0 ? TK_KAFKA_OK : fail(error, TK_KAFKA_FATAL, code);
		run_clock(sim.now + 20 * MS);
	} while (sim.now < until);
	return fail(error, TK_KAFKA_RETRY, code);
}

/* ----------------------------------------------------------------
 * kafka_progress.h
 * ----------------------------------------------------------------
 */

/* A record's value is the number of the progress record, below 0. */
size_t
tk_progress_format(const TkProgress *progress, char *value, size_t size)
{
	int			payload = -1 - sim.nprogress;

	if (sim.nprogress == PROGRESS_MAX)
		violated("%d progress records: the worker does the same again and again", PROGRESS_MAX);
	progress_records[sim.nprogress++] = *progress;
	memcpy(value, &payload, sizeof(payload));
	return sizeof(payload);
}

TkProgressReader *
tk_progress_reader_create(const TkKafkaConf *conf, const char *topic, TkKafkaError *error)
{
	static int	reader;

	return (TkProgressReader *) (strcmp(topic, DUMPED_TOPIC) == 0 ? &dumped_reader : &reader);
}

bool
tk_progress_reader_destroy(TkProgressReader *reader, int timeout_ms)
{
	return true;
}

bool
tk_progress_has_strangers(const TkProgressReader *reader)
{
	return false;
}

TkKafkaStatus
tk_progress_read(TkProgressReader *reader, const TkKafkaWait *wait, TkProgress *progress, bool *found,
				 TkKafkaError *error)
{
	const Partition *partition = &sim.partitions[PROGRESS_PARTITION];
	int64_t		until = sim.now + wait->timeout_ms * MS;
	int			number;

	work(200, 3000);
	if (sim.now < sim.outage_until || is_offline(PROGRESS_PARTITION))
	{
		run_clock(sim.now + 100 * MS < until ? sim.now + 100 * MS : until);
		return fail(error, TK_KAFKA_RETRY, 0);
	}
	if (reader == (TkProgressReader *) &dumped_reader)
	{
		*found = true;
		progress->instance = DUMPED_INSTANCE;
		return TK_KAFKA_OK;
	}
	number = partition->progress;
	if (mutation == READ_UNCOMMITTED)
		for (int i = 0; i < partition->end; i++)
			if (partition->log[i].state != ENTRY_MARKER)
				number = -1 - partition->log[i].payload;
	*found = number >= 0;
	if (*found)
		*progress = progress_records[number];
	return TK_KAFKA_OK;
}

/* First the high watermark, then the last stable offset until it is there. */
TkKafkaStatus
tk_progress_wait_stable(TkProgressReader *reader, const TkKafkaWait *wait, TkKafkaError *error)
{
	const Partition *partition = &sim.partitions[PROGRESS_PARTITION];
	int64_t		until = sim.now + wait->timeout_ms * MS;
	int			high;

	work(200, 3000);
	high = partition->end;
	while (sim.now < sim.outage_until || is_offline(PROGRESS_PARTITION) || last_stable_offset(partition) < high)
	{
		if (sim.now >= until || (wait->interrupted != NULL && wait->interrupted()))
			return fail(error, TK_KAFKA_RETRY, 0);
		run_clock(sim.now + 20 * MS);
	}
	return TK_KAFKA_OK;
}
