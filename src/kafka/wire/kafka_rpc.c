/*
 * kafka_rpc.c
 *	  Asks the transaction coordinator about transactions and ends them.
 *
 * Each call first finds the coordinator (kafka_call.c repeats that if necessary).
 *
 * An EndTxn may be repeated.  It names the transaction by producer id and
 * epoch and says whether to commit or abort it, and if the coordinator has
 * done that already, it answers with success.  All repetitions must use the
 * same version of the request, because its meaning depends on the version.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kafka/wire/kafka_connection_conf.h"
#include "kafka/wire/kafka_metadata.h"
#include "kafka/wire/kafka_opener.h"
#include "kafka/wire/kafka_rpc.h"

#define ID_MAX				INT16_MAX
#define LISTED_MAX			200000	/* with more ids than this, the prefix can't be one of ours */
#define CANCEL_MS			(2 * TK_SLICE_MS)	/* for the threads that open connections to end */

/* Errors that librdkafka 2.0.2 has no name for */
#define TRANSACTIONAL_ID_NOT_FOUND	105

static const TkApi end_txn_api = {26, 2, false, "EndTxn", TK_SMALL_ANSWER};
static const TkApi describe_api = {65, 0, true, "DescribeTransactions", TK_LARGE_ANSWER};
static const TkApi list_api = {66, 0, true, "ListTransactions", TK_BUFFER_MAX};

static const struct
{
	TkTransactionState state;
	const char *name;
}			states[] =

{
	{TK_TRANSACTION_EMPTY, "Empty"},
	{TK_TRANSACTION_ONGOING, "Ongoing"},
	{TK_TRANSACTION_PREPARE_COMMIT, "PrepareCommit"},
	{TK_TRANSACTION_PREPARE_ABORT, "PrepareAbort"},
	{TK_TRANSACTION_COMPLETE_COMMIT, "CompleteCommit"},
	{TK_TRANSACTION_COMPLETE_ABORT, "CompleteAbort"},
	{TK_TRANSACTION_DEAD, "Dead"},
	{TK_TRANSACTION_PREPARE_EPOCH_FENCE, "PrepareEpochFence"},
};

#define NSTATES ((int) (sizeof(states) / sizeof(states[0])))

const char *
tk_transaction_state_name(TkTransactionState state)
{
	int			i;

	for (i = 0; i < NSTATES; i++)
		if (states[i].state == state)
			return states[i].name;
	return "other";
}

static TkTransactionState
find_state(const char *name, size_t len)
{
	int			i;

	for (i = 0; name && i < NSTATES; i++)
		if (strlen(states[i].name) == len && memcmp(states[i].name, name, len) == 0)
			return states[i].state;
	return TK_TRANSACTION_OTHER;
}

static bool
check_id_length(const char *id, const char *what, TkKafkaError *error)
{
	if (strlen(id) <= ID_MAX)
		return true;
	tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
			"%s: it is longer than %d bytes", what, ID_MAX);
	return false;
}


/*
 * DescribeTransactions
 */

typedef struct Describing
{
	const char *id;
	TkTransactionDescription description;
} Describing;

static int
read_description(TkAnswer *a, void *describing)
{
	const char *id = ((Describing *) describing)->id;
	TkTransactionDescription *d = &((Describing *) describing)->description;
	const char *name;
	size_t		len;
	int			topics;
	int			code;

	(void) tk_get_i32(a);		/* throttle time */
	if (tk_get_compact_count(a, 1) != 1)
		a->bad = true;
	code = tk_get_i16(a);
	name = tk_get_compact_string(a, &len);
	if (name == NULL || len != strlen(id) || memcmp(name, id, len) != 0)
		a->bad = true;
	name = tk_get_compact_string(a, &len);
	d->state = find_state(name, len);
	d->timeout_ms = tk_get_i32(a);
	d->start_ms = tk_get_i64(a);
	d->producer_id = tk_get_i64(a);
	d->epoch = tk_get_i16(a);
	d->partitions = 0;
	for (topics = tk_get_compact_count(a, 3); topics > 0 && !a->bad; topics--)
	{
		int			n;

		if (tk_get_compact_string(a, &len) == NULL)
			a->bad = true;
		n = tk_get_compact_count(a, 4);
		tk_get_bytes(a, (size_t) n * 4);
		d->partitions += n;
		tk_skip_tags(a);
	}
	tk_skip_tags(a);
	tk_skip_tags(a);
	d->found = code == 0;
	return code == TRANSACTIONAL_ID_NOT_FOUND ? 0 : code;
}

TkKafkaStatus
tk_rpc_describe(TkRpc *rpc, const char *id, const TkKafkaWait *wait, TkTransactionDescription *d, TkKafkaError *error)
{
	static const TkTransactionDescription none = {.start_ms = -1};
	Describing	describing = {.id = id};
	TkRequest	request = {
		.api = &describe_api,.transactional_id = id,.read = read_description,.result = &describing,
		.acl = "Describe on the transactional id"
	};
	char		what[300];
	TkKafkaStatus status;

	snprintf(what, sizeof(what), "describing transactional id \"%s\"", id);
	if (!check_id_length(id, what, error))
		return TK_KAFKA_FATAL;
	tk_put_uvarint(&request.body, 2);	/* an array with one element */
	tk_put_compact_string(&request.body, id);
	tk_put_uvarint(&request.body, 0);
	status = tk_call_request(rpc, what, &request, wait, error);
	*d = status == TK_KAFKA_OK ? describing.description : none;
	return status;
}


/*
 * EndTxn
 */

static int
read_ended(TkAnswer *answer, void *unused)
{
	(void) tk_get_i32(answer);	/* throttle time */
	return tk_get_i16(answer);
}

TkKafkaStatus
tk_rpc_end(TkRpc *rpc, const char *id, int64_t producer_id, int16_t epoch, bool commit, const TkKafkaWait *wait,
		   TkKafkaError *error)
{
	TkRequest	request = {
		.api = &end_txn_api,.transactional_id = id,.read = read_ended,.acl = "Write on the transactional id"
	};
	char		what[300];

	snprintf(what, sizeof(what), "%s the transaction of transactional id \"%s\"",
			 commit ? "committing" : "aborting", id);
	if (!check_id_length(id, what, error))
		return TK_KAFKA_FATAL;
	tk_put_string(&request.body, id);
	tk_put_i64(&request.body, producer_id);
	tk_put_i16(&request.body, epoch);
	tk_put_i8(&request.body, commit);
	return tk_call_request(rpc, what, &request, wait, error);
}


/*
 * ListTransactions.  Each broker lists only the transactions that it coordinates.
 */

typedef struct Listing
{
	const char *prefix;
	TkTransactionList *list;
	int			room;
	int32_t		broker;			/* the one that is asked */
	const TkCall *call;
} Listing;

static bool
add_listed(TkTransactionList *list, int *room, const char *id, size_t len, TkTransactionState state,
		   int64_t producer_id, int32_t coordinator)
{
	TkListedTransaction *added;

	if (list->n == *room)
	{
		int			more = *room == 0 ? 64 : *room * 2;
		TkListedTransaction *grown = realloc(list->transactions, (size_t) more * sizeof(TkListedTransaction));

		if (grown == NULL)
			return false;
		list->transactions = grown;
		*room = more;
	}
	added = &list->transactions[list->n];
	added->transactional_id = malloc(len + 1);
	if (added->transactional_id == NULL)
		return false;
	memcpy(added->transactional_id, id, len);
	added->transactional_id[len] = '\0';
	added->state = state;
	added->producer_id = producer_id;
	added->coordinator = coordinator;
	list->n++;
	return true;
}

static int
read_listed(TkAnswer *answer, void *arg)
{
	Listing    *listing = arg;
	const TkCall *call = listing->call;
	const char *prefix = listing->prefix;
	size_t		prefix_len = strlen(prefix);
	size_t		len;
	int			code;
	int			n;

	(void) tk_get_i32(answer);	/* throttle time */
	code = tk_get_i16(answer);
	for (n = tk_get_compact_count(answer, 1); n > 0 && !answer->bad; n--)
		(void) tk_get_compact_string(answer, &len);
	for (n = tk_get_compact_count(answer, 11); n > 0 && !answer->bad; n--)
	{
		size_t		id_len;
		const char *id = tk_get_compact_string(answer, &id_len);
		int64_t		producer_id = tk_get_i64(answer);
		const char *state = tk_get_compact_string(answer, &len);

		tk_skip_tags(answer);
		/* An id with a zero byte can't be a C string, and it isn't ours. */
		if (answer->bad || id == NULL || id_len < prefix_len || memcmp(id, prefix, prefix_len) != 0 ||
			memchr(id, '\0', id_len) != NULL)
			continue;
		if (listing->list->n == LISTED_MAX)
			tk_fail(call->error, TK_KAFKA_FATAL, TK_CAUSE_OTHER, 0,
					"%s: more than %d transactional ids begin with \"%s\"", call->what, LISTED_MAX, prefix);
		else if (!add_listed(listing->list, &listing->room, id, id_len, find_state(state, len), producer_id,
							 listing->broker))
			tk_fail(call->error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE,
					"%s: out of memory", call->what);
		if (call->error->status != TK_KAFKA_OK)
			break;
	}
	tk_skip_tags(answer);
	return code;
}

static int
compare_listed(const void *a, const void *b)
{
	return strcmp(((const TkListedTransaction *) a)->transactional_id,
				  ((const TkListedTransaction *) b)->transactional_id);
}

/*
 * Sorts the list and removes duplicates.  An id is listed twice if its
 * coordinator changed between two requests.
 */
static void
sort_list(TkTransactionList *list)
{
	int			i;
	int			kept = 0;

	if (list->n > 1)
		qsort(list->transactions, (size_t) list->n, sizeof(TkListedTransaction), compare_listed);
	for (i = 0; i < list->n; i++)
	{
		if (kept > 0 && compare_listed(&list->transactions[kept - 1], &list->transactions[i]) == 0)
			free(list->transactions[i].transactional_id);
		else
			list->transactions[kept++] = list->transactions[i];
	}
	list->n = kept;
}

void
tk_transaction_list_free(TkTransactionList *list)
{
	int			i;

	for (i = 0; i < list->n; i++)
		free(list->transactions[i].transactional_id);
	free(list->transactions);
	list->transactions = NULL;
	list->n = 0;
}

static TkStep
list_once(TkCall *call, void *arg)
{
	Listing    *listing = arg;
	TkTransactionList *list = listing->list;
	TkMetadata	cluster = {.version = TK_METADATA_BASIC};
	TkRequest	request = {
		.api = &list_api,.read = read_listed,.result = listing,.acl = "Describe on the transactional ids"
	};
	TkStep		step = tk_metadata_ask(call, &cluster);

	listing->call = call;
	listing->room = 0;
	tk_put_uvarint(&request.body, 1);	/* any state */
	tk_put_uvarint(&request.body, 1);	/* any producer id */
	tk_put_uvarint(&request.body, 0);
	for (int i = 0; i < cluster.nbrokers && step == TK_STEP_DONE; i++)
	{
		const TkBroker *broker = &cluster.brokers[i];

		listing->broker = broker->id;
		step = tk_call_exchange(call, tk_call_connect(call, &broker->server, tk_call_left_ms(call)), &request);
	}
	tk_buffer_free(&request.body);
	tk_metadata_free(&cluster);
	if (step == TK_STEP_DONE)
		sort_list(list);
	else
		tk_transaction_list_free(list);
	return step;
}

/*
 * If a broker fails, the list is started again from the beginning, because
 * other brokers then coordinate its transactions.
 */
TkKafkaStatus
tk_rpc_list(TkRpc *rpc, const char *prefix, const TkKafkaWait *wait, TkTransactionList *list, TkKafkaError *error)
{
	Listing		listing = {.prefix = prefix,.list = list};

	memset(list, 0, sizeof(*list));
	return tk_call_run(rpc, "listing transactions", list_once, &listing, wait, error);
}

static TkRpc *
allocate_rpc(void)
{
	TkRpc	   *rpc = calloc(1, sizeof(TkRpc));

	for (int i = 0; i < TK_CONNECTIONS_MAX && rpc != NULL; i++)
		rpc->connections[i].fd = -1;
	return rpc;
}

TkRpc *
tk_rpc_clone(const TkRpc *original)
{
	TkRpc	   *rpc = allocate_rpc();

	if (rpc != NULL)
		tk_net_share(&original->net, &rpc->net);
	return rpc;
}

TkRpc *
tk_rpc_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	TkRpc	   *rpc = allocate_rpc();

	if (rpc == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE, "out of memory");
		return NULL;
	}
	if (!tk_net_configure(&rpc->net, conf, error))
	{
		tk_rpc_destroy(rpc);
		return NULL;
	}
	tk_ok(error);
	return rpc;
}

void
tk_rpc_resume(TkRpc *rpc)
{
	rpc->resumes = true;
}

void
tk_rpc_discount_distance(TkRpc *rpc)
{
	rpc->discounts = true;
}

int64_t
tk_rpc_discounted_ms(const TkRpc *rpc)
{
	return rpc->discounted_ms;
}

void
tk_rpc_destroy(TkRpc *rpc)
{
	int64_t		end_ms = tk_now_ms() + CANCEL_MS;
	int			i;

	for (i = 0; i < TK_CONNECTIONS_MAX; i++)
	{
		tk_opener_cancel(&rpc->connections[i], (int) (end_ms - tk_now_ms()));
		tk_connection_close(&rpc->connections[i]);
	}
	tk_journal_clear(&rpc->journal);
	for (i = 0; i < TK_COORDINATORS_MAX; i++)
		free(rpc->coordinators[i].transactional_id);
	tk_net_free(&rpc->net);
	free(rpc);
}
