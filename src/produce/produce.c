/*
 * produce.c
 *	  kafka.produce(): sends a record within the caller's transaction, without
 *	  a table.
 *
 * The record is a transactional logical message in the WAL, so COMMIT,
 * savepoints and two-phase commit treat it like any other write.  Every role
 * may call pg_logical_emit_message(). Therefore each message has an HMAC over
 * its whole content, with a key that only this extension reads.  The signed
 * content includes the pipeline, the 64-bit id of the top-level transaction
 * and a running number.  So a copy of a genuine message is useless everywhere
 * else, and can't be repeated.
 *
 * kafka.rotate_key() adds a new key.  A session signs with the newest key that
 * the pipeline's worker has reported as known (signing_key), so a worker never
 * receives a key that it doesn't know.  A worker restarts when a key was
 * added, and then retires the older ones.  The transactions that were running
 * when it reported the new key may have signed with an older one.  When they
 * have ended, and the slot is confirmed behind their ends, no message with an
 * older key can arrive any more (settled_key).  When this holds for every
 * pipeline of the database, the older keys are deleted.  None of this is
 * stored: after a crash the worker only waits a little longer than necessary.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "foreign/foreign.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "replication/message.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "base/pg_compat.h"
#include "base/process.h"
#include "base/running_transactions.h"
#include "kafka/auth/hmac.h"
#include "launcher/scout.h"
#include "options/permit.h"
#include "own_catalog/members.h"
#include "pipelines/allowed_topics.h"
#include "pipelines/definitions.h"
#include "pipelines/development.h"
#include "produce/headers.h"
#include "produce/key_secret.h"
#include "produce/keyless.h"
#include "produce/produce.h"
#include "produce/producers.h"
#include "produce/record_size.h"
#include "publishing/deferred.h"
#include "publishing/definition_checks.h"
#include "records/route.h"
#include "registry/entries.h"

PG_FUNCTION_INFO_V1(tk_rotate_key);
PG_FUNCTION_INFO_V1(tk_produce);

typedef struct SigningKey
{
	uint32		id;
	uint8		key[TK_KEY_SIZE];
} SigningKey;

/* The key that this session has used last, for this kafka.pipeline; 0 = none. */
static SigningKey session_key;
static Oid	session_key_catalog = InvalidOid;

/* In a worker: all keys, with the newest last */
static SigningKey *worker_keys = NULL;
static int	nworker_keys = 0;

/* In a worker: how far it is with the deletion of older keys, if there are any */
static bool older_keys = false;
static uint64 signed_before_xid = 0;	/* transactions from this id on can't have used an older key; 0 = not
										 * known yet */
static XLogRecPtr signed_before_lsn = InvalidXLogRecPtr;	/* position where all earlier transactions have ended;
															 * Invalid = not yet */

/*
 * Interval of checking this, and interval of attempts to delete keys that
 * other pipelines may still need, in ms
 */
#define SETTLE_MS 1000
#define DELETE_MS 60000

/* The latest message of this session: its transaction and number */
static uint64 last_xid = 0;
static uint32 last_number = 0;

/* Computes the HMAC-SHA-256 of the whole message except the MAC itself. */
static void
sign(const SigningKey *key, const char *bytes, size_t len, uint8 mac[TK_MAC_SIZE])
{
	static TkHmac hmac;

	StaticAssertStmt(TK_MAC_SIZE == TK_HMAC_SIZE, "size of the mac");
	if (!tk_hmac_begin(&hmac, key->key, TK_KEY_SIZE) || !tk_hmac_add(&hmac, bytes, TK_MAC_AT) ||
		!tk_hmac_add(&hmac, bytes + TK_MAC_AT + TK_MAC_SIZE, len - TK_MAC_AT - TK_MAC_SIZE) || !tk_hmac_end(&hmac, mac))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("could not compute a message authentication code")));
}

static void
copy_key(SigningKey *key, uint64 row)
{
	bytea	   *bytes;

	key->id = (uint32) DatumGetInt32(tk_result_value(row, 1));
	bytes = DatumGetByteaPP(tk_result_value(row, 2));
	tk_derive_key(key->id, bytes, key->key);
}

/* SQL: kafka.rotate_key() → integer.  Returns the new key's id. */
Datum
tk_rotate_key(PG_FUNCTION_ARGS)
{
	static TkStatement insert = {
		"INSERT INTO kafka.produce_key (key) VALUES ($1) RETURNING key_id", 1, {BYTEAOID}, NULL
	};
	Datum		key;
	Privileged	saved;
	int32		id;

	tk_check_server_ready("rotate_key()");
	PreventCommandIfReadOnly("rotate_key()");
	SPI_connect();
	tk_begin_privileged(&saved);
	key = PointerGetDatum(tk_make_stored_key());
	(void) tk_execute(&insert, &key, NULL, false);
	id = DatumGetInt32(tk_result_value(0, 1));
	tk_end_privileged(&saved);
	SPI_finish();

	/* After the commit the workers restart and report that they know the key. */
	tk_all_definitions_change();
	PG_RETURN_INT32(id);
}

void
tk_produce_load_keys(MemoryContext context, TkPipelineEntry *entry)
{
	static TkStatement load = {
		"SELECT key_id, key FROM kafka.produce_key ORDER BY key_id", 0, {0}, NULL
	};

	nworker_keys = (int) tk_execute(&load, NULL, NULL, false);
	if (nworker_keys == 0)
		elog(ERROR, "kafka.produce_key has no key");
	worker_keys = MemoryContextAlloc(context, sizeof(SigningKey) * nworker_keys);
	for (int i = 0; i < nworker_keys; i++)
		copy_key(&worker_keys[i], i);
	pg_atomic_write_u32(&entry->signing_key, worker_keys[nworker_keys - 1].id);
	older_keys = nworker_keys > 1;
	if (!older_keys)
		pg_atomic_write_u32(&entry->settled_key, worker_keys[0].id);
}

/* Deletes the keys that no pipeline of this database needs.  Returns true if only the newest key is left. */
static bool
delete_old_keys(Oid catalog)
{
	static TkStatement delete = {
		"DELETE FROM kafka.produce_key WHERE key_id < $1 AND NOT EXISTS (SELECT FROM kafka.pipeline p "
		"JOIN kafka.pipeline_state s USING (pipeline_id) "
		"WHERE NOT p.dropping AND s.slot_created AND p.pipeline_id <> ALL ($2))", 2, {INT4OID, INT4ARRAYOID}, NULL
	};
	static TkStatement find = {
		"SELECT FROM kafka.produce_key WHERE key_id < $1 LIMIT 1", 1, {INT4OID}, NULL
	};
	MemoryContext caller = CurrentMemoryContext;
	List	   *copies = tk_copy_entries(MyDatabaseId);
	Datum	   *ids = palloc(sizeof(Datum) * list_length(copies));
	Datum		values[2];
	int			n = 0;
	uint32		newest = worker_keys[nworker_keys - 1].id;
	uint32		oldest = newest;
	uint64		situation = 0;
	static uint64 tried = 0;
	bool		done;
	ListCell   *lc;

	foreach(lc, copies)
	{
		const TkEntryCopy *copy = lfirst(lc);

		if (copy->gone || copy->catalog != catalog)
			continue;
		situation = hash_combine64(situation, hash_bytes_uint32_extended(copy->settled_key, copy->pipeline_id));

		/* A pipeline that isn't as far isn't in the list.  If it has a slot, nothing is deleted. */
		if (copy->settled_key == 0)
			continue;
		oldest = Min(oldest, copy->settled_key);
		ids[n++] = Int32GetDatum(copy->pipeline_id);
	}
	list_free_deep(copies);

	/* A paused pipeline can need its key for ever, and each transaction empties this worker's caches. */
	if (situation == tried)
	{
		pfree(ids);
		return false;
	}
	tried = situation;
	tk_transaction_begin();
	values[0] = Int32GetDatum((int32) oldest);
	values[1] = PointerGetDatum(construct_array(ids, n, INT4OID, sizeof(int32), true, TYPALIGN_INT));
	(void) tk_execute(&delete, values, NULL, false);
	values[0] = Int32GetDatum((int32) newest);
	done = tk_execute(&find, values, NULL, false) == 0;
	tk_transaction_commit();
	MemoryContextSwitchTo(caller);
	pfree(ids);
	return done;
}

/* Tells whether all transactions that may have used an older key have ended and are sent. */
static bool
older_keys_are_settled(TkPipelineEntry *entry)
{
	/* A session that reads the previous signing_key has got its transaction id before; see tk_produce(). */
	if (signed_before_xid == 0)
	{
		pg_memory_barrier();
		signed_before_xid = U64FromFullTransactionId(ReadNextFullTransactionId());
	}
	if (XLogRecPtrIsInvalid(signed_before_lsn) &&
		TransactionIdFollowsOrEquals(tk_oldest_unended(), (TransactionId) signed_before_xid))
		signed_before_lsn = GetXLogInsertRecPtr();
	return !XLogRecPtrIsInvalid(signed_before_lsn) && pg_atomic_read_u64(&entry->confirmed_lsn) >= signed_before_lsn;
}

XLogRecPtr
tk_produce_settle_keys(TkPipelineEntry *entry)
{
	static int64 looked_us = 0;

	if (!older_keys)
		return InvalidXLogRecPtr;
	if (looked_us != 0 && tk_now_us() - looked_us < (nworker_keys > 1 ? SETTLE_MS : DELETE_MS) * INT64CONST(1000))
		return signed_before_lsn;
	looked_us = tk_now_us();
	if (nworker_keys > 1)
	{
		if (!older_keys_are_settled(entry))
			return signed_before_lsn;

		/* From here on, a message that is signed with an older key is a forgery. */
		worker_keys[0] = worker_keys[nworker_keys - 1];
		nworker_keys = 1;
	}
	pg_atomic_write_u32(&entry->settled_key, worker_keys[0].id);
	older_keys = !delete_old_keys(entry->catalog);
	return InvalidXLogRecPtr;
}

/* A worker that has reported no key (0) will know the oldest one.  So will one without a slot whose key was deleted. */
uint32
tk_load_signing_key(Oid catalog, uint32 id)
{
	Relation	rel;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (session_key.id != 0 && session_key.id == id && session_key_catalog == catalog)
		return id;
	session_key.id = 0;
	rel = table_open(tk_require_lasting_table("produce_key"), AccessShareLock);

	/*
	 * Read the currently committed keys and not those of the caller's snapshot.  So they don't count as read by a
	 * SERIALIZABLE transaction.
	 */
	scan = systable_beginscan(rel, InvalidOid, false, SnapshotSelf, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		isnull;
		uint32		found = (uint32) DatumGetInt32(heap_getattr(tuple, 1, RelationGetDescr(rel), &isnull));
		bytea	   *bytes;

		if (found < id || (session_key.id != 0 && found > session_key.id))
			continue;
		bytes = DatumGetByteaPP(heap_getattr(tuple, 2, RelationGetDescr(rel), &isnull));
		tk_derive_key(found, bytes, session_key.key);
		session_key.id = found;
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	if (session_key.id == 0)
		elog(ERROR, "kafka.produce_key has no key %u", id);
	session_key_catalog = catalog;
	return session_key.id;
}

/* Returns the 64-bit id of a current or recent transaction. */
static uint64
full_xid(TransactionId xid)
{
	FullTransactionId next = ReadNextFullTransactionId();
	uint32		behind = XidFromFullTransactionId(next) - xid;

	return U64FromFullTransactionId(next) - behind;
}

bool
tk_produce_verify(const char *bytes, size_t len, int32 pipeline_id, TransactionId xid, int64 last, TkProduced *m)
{
	uint8		mac[TK_MAC_SIZE];

	if (!tk_message_parse(bytes, len, m))
		return false;
	if (!tk_message_is_for(m, pipeline_id) || m->xid != full_xid(xid) || (int64) m->number <= last)
		return false;
	for (int i = 0; i < nworker_keys; i++)
	{
		if (worker_keys[i].id != m->key_id)
			continue;
		sign(&worker_keys[i], bytes, len, mac);
		return memcmp(mac, bytes + TK_MAC_AT, TK_MAC_SIZE) == 0;
	}
	return false;
}

static List *
load_definitions(void)
{
	Privileged	saved;
	List	   *definitions;

	tk_begin_privileged(&saved);
	definitions = tk_all_definitions();
	tk_end_privileged(&saved);
	return definitions;
}

static bool
has_definitions(void)
{
	bool		any;

	SPI_connect();
	any = load_definitions() != NIL;
	SPI_finish();
	return any;
}

/*
 * Fills what the registry knows.  In development no slot is needed, but a migration shall fail as it would in
 * production.  The server's OID may then be that of another database.
 */
static void
complete_choice(const TkDefinition *d, TkEntryCopy *chosen)
{
	TkEntryCopy copy;

	if (tk_is_developing())
	{
		chosen->server = get_foreign_server_oid(d->server_name, false);
		chosen->slot_ready = !tk_is_created_here(d->pipeline_id);
		return;
	}
	tk_await_scout();
	copy = tk_copy_entry(chosen->catalog, d->pipeline_id);
	chosen->entry = copy.entry;
	chosen->slot_ready = copy.slot_ready && !copy.gone;
}

/* Finds a pipeline by the catalog, which unlike the registry has what this transaction has created and dropped. */
static bool
find_definition(const char *name, TkEntryCopy *chosen)
{
	bool		found = false;
	ListCell   *lc;

	SPI_connect();
	foreach(lc, load_definitions())
	{
		const TkDefinition *d = (const TkDefinition *) lfirst(lc);

		found = !d->dropping && (name == NULL || strcmp(name, d->name) == 0);
		if (!found)
			continue;
		namestrcpy(&chosen->name, d->name);
		chosen->database = MyDatabaseId;
		chosen->pipeline_id = d->pipeline_id;
		chosen->catalog = tk_catalog_oid();
		chosen->server = d->server;
		chosen->owner = d->owner;
		complete_choice(d, chosen);
		break;
	}
	SPI_finish();
	return found;
}

/*
 * The oldest pipeline changes when it is dropped.  If this transaction has used
 * it before, its first records are lost, so the others must not be sent either.
 */
static void
check_same_default(const TkEntryCopy *chosen)
{
	static uint64 used_by_xid = 0;
	static int32 used_pipeline = 0;
	uint64		xid = U64FromFullTransactionId(GetTopFullTransactionId());

	if (xid == used_by_xid && chosen->pipeline_id != used_pipeline)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the pipeline that this transaction has used was dropped"),
				 errhint("Repeat the transaction. Its records then go to pipeline \"%s\".", NameStr(chosen->name))));
	used_by_xid = xid;
	used_pipeline = chosen->pipeline_id;
}

/*
 * A pipeline that somebody creates later doesn't change the choice, and neither do
 * the caller's rights, so the records of a program stay together.
 */
TkEntryCopy
tk_choose_pipeline(const char *name)
{
	TkEntryCopy chosen = {0};
	bool		by_catalog = tk_is_developing() || tk_has_deferred_changes();
	bool		found = by_catalog && find_definition(name, &chosen);

	if (!by_catalog && name != NULL)
		chosen = tk_copy_named_entry(name);
	if (!by_catalog && chosen.entry == NULL)
	{
		tk_await_scout();
		chosen = tk_copy_named_entry(name);
	}
	found |= chosen.entry != NULL;
	if (!found && name != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("pipeline \"%s\" does not exist", name)));
	if (!found)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("this database has no pipeline"),
				 errhint("CALL kafka.create_pipeline('<pipeline>', '<server>') first. For tests, set transactional_kafka.mode to development.")));
	if (tk_server_usage(chosen.server, GetUserId()) != ACLCHECK_OK)
	{
		ForeignServer *server = GetForeignServerExtended(chosen.server, FSV_MISSING_OK);

		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to produce through pipeline \"%s\"", NameStr(chosen.name)),
				 server == NULL ? 0 :
				 errhint("Ask the server's owner for it: GRANT USAGE ON FOREIGN SERVER %s TO %s.",
						 quote_identifier(server->servername), quote_identifier(GetUserNameFromId(GetUserId(), false)))));
	}
	return chosen;
}

/* Raises the error for a pipeline without a slot.  Waiting helps only if a worker is about to create one. */
static void
report_missing_slot(const TkEntryCopy *chosen)
{
	const char *name = NameStr(chosen->name);
	TkEntryCopy now = *chosen;
	TkPipelineStateKind state = tk_refresh_copy(&now, NULL) ? now.state : TK_STATE_STARTING;
	const char *hint;

	if (state != TK_STATE_STOPPED && !tk_state_is_sticky(state))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" does not capture yet", name),
				 errdetail("Its replication slot is not there; the record would be lost."),
				 errhint("After its creation has committed, SELECT kafka.wait_for(pipeline => '%s') waits for the slot. "
						 "See the view kafka.pipelines.", name)));

	if ((now.restored && !now.wanted) || state == TK_STATE_DEVELOPMENT)
		hint = psprintf("CALL kafka.resume('%s') starts it here, and it then writes to its topics. "
						"In a database for tests, set transactional_kafka.mode to development instead.", name);
	else if (state == TK_STATE_STOPPED || state == TK_STATE_UPGRADED)
		hint = psprintf("CALL kafka.resume('%s') creates the slot.", name);
	else
		hint = psprintf("SELECT reason, hint FROM kafka.pipelines WHERE pipeline = '%s' shows the remedy.", name);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 now.restored && !now.wanted ?
			 errmsg("pipeline \"%s\" does not capture, because it was restored or cloned into this database", name) :
			 errmsg("pipeline \"%s\" does not capture in the state \"%s\"", name, tk_state_name(state)),
			 errdetail("It has no usable replication slot; the record would be lost."),
			 errhint("%s", hint)));
}

/* Returns the pipeline that sends the record. */
static TkEntryCopy
choose_sender(const char *name)
{
	TkEntryCopy chosen = tk_choose_pipeline(name);

	if (!chosen.slot_ready)
		report_missing_slot(&chosen);
	if (name == NULL)
		check_same_default(&chosen);
	return chosen;
}

static TkMessageBytes
utf8_bytes(const char *text, int len)
{
	TkMessageBytes b;

	b.data = pg_server_to_any(text, len, PG_UTF8);
	b.len = b.data == text ? (uint32) len : (uint32) strlen(b.data);
	return b;
}

static Oid
argument_type(FunctionCallInfo fcinfo, int n)
{
	Oid			type = get_fn_expr_argtype(fcinfo->flinfo, n);
	Oid		   *declared;
	int			nargs;

	if (OidIsValid(type))
		return type;

	/* called without an expression, by the function call of the protocol */
	(void) get_func_signature(fcinfo->flinfo->fn_oid, &declared, &nargs);
	return declared[n];
}

/* Returns an argument's bytes: text and jsonb in UTF-8, bytea unchanged. */
static TkMessageBytes
argument_bytes(FunctionCallInfo fcinfo, int n)
{
	TkMessageBytes b = {NULL, 0};
	Oid			type;

	if (PG_ARGISNULL(n))
		return b;
	type = argument_type(fcinfo, n);
	if (type == JSONBOID)
	{
		Jsonb	   *json = PG_GETARG_JSONB_P(n);
		char	   *text = JsonbToCString(NULL, &json->root, VARSIZE(json));

		return utf8_bytes(text, strlen(text));
	}
	else
	{
		/* text and bytea have the same internal form */
		bytea	   *value = PG_GETARG_BYTEA_PP(n);

		if (type == BYTEAOID)
		{
			b.data = VARDATA_ANY(value);
			b.len = VARSIZE_ANY_EXHDR(value);
			return b;
		}
		return utf8_bytes(VARDATA_ANY(value), VARSIZE_ANY_EXHDR(value));
	}
}

void
tk_write_signed_message(TkProduced *message, const TkBuffer *headers)
{
	static TkBuffer out;
	uint8		mac[TK_MAC_SIZE];

	message->xid = U64FromFullTransactionId(GetTopFullTransactionId());
	message->key_id = session_key.id;
	if (message->xid != last_xid)
		last_number = 0;
	last_xid = message->xid;
	message->number = ++last_number;

	tk_buffer_reset(&out, 64 * BLCKSZ);
	tk_message_format(&out, message);
	tk_buffer_append(&out, headers->data ? headers->data : "", headers->len);
	if (out.failed || headers->failed || out.len > TK_PRODUCED_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the record is too large")));
	sign(&session_key, out.data, out.len, mac);
	memcpy(out.data + TK_MAC_AT, mac, TK_MAC_SIZE);
	tk_log_message(TK_MESSAGE_PREFIX, out.data, out.len);
}

static void
write_message(TkPipelineEntry *entry, Oid catalog, TkProduced *message, const TkBuffer *headers)
{
	/*
	 * The message is signed with the id of the transaction that writes it.  Get the id first and then the key. So
	 * a session that uses an older key than the worker's newest has got its id before the worker reported that
	 * key.
	 */
	(void) GetTopFullTransactionId();
	pg_memory_barrier();
	(void) tk_load_signing_key(catalog, pg_atomic_read_u32(&entry->signing_key));
	tk_write_signed_message(message, headers);
}

void
tk_produce_own_record(TkPipelineEntry *entry, const char *topic, const char *key, const char *value)
{
	TkBuffer	no_headers = {0};
	TkProduced	message = {.pipeline_id = entry->pipeline_id,.partition = -1};

	message.topic.data = topic;
	message.topic.len = (uint32) strlen(topic);
	message.key.data = key;
	message.key.len = (uint32) strlen(key);
	message.value.data = value;
	message.value.len = (uint32) strlen(value);
	write_message(entry, entry->catalog, &message, &no_headers);
}

/*
 * SQL: kafka.produce(topic text, value, key, headers kafka.headers, partition
 * int, pipeline name) → void
 *
 * "value" and "key" are text or bytea, the value also jsonb; null is Kafka's
 * null.  kafka.headers is a copy of json, to which jsonb is cast too.
 */
Datum
tk_produce(PG_FUNCTION_ARGS)
{
	static TkBuffer headers;
	TkProduced	message = {0};
	TkEntryCopy chosen = {0};
	const char *pipeline = PG_ARGISNULL(5) ? tk_chosen_default() : NameStr(*PG_GETARG_NAME(5));
	bool		developing = tk_is_developing();
	const char *problem;
	char	   *topic;
	text	   *json = PG_ARGISNULL(3) ? NULL : PG_GETARG_TEXT_PP(3);

	PreventCommandDuringRecovery("produce()");
	PreventCommandIfReadOnly("produce()");
	if (developing)
		tk_check_may_keep();
	else
		tk_require_preloaded();
	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("topic must not be null")));
	topic = text_to_cstring(PG_GETARG_TEXT_PP(0));
	problem = tk_topic_problem(topic);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_NAME),
				 errmsg("invalid topic \"%s\": %s", topic, problem)));
	tk_check_not_progress_topic(topic, "produce()");

	/* A dump of the schema alone has the triggers that call this function, but no pipeline. */
	if (!developing || has_definitions())
	{
		chosen = choose_sender(pipeline);
		pipeline = NameStr(chosen.name);
		tk_check_topic_allowed(topic, chosen.server, GetUserId());
	}
	message.pipeline_id = chosen.pipeline_id;
	message.topic = utf8_bytes(topic, strlen(topic));
	message.value = argument_bytes(fcinfo, 1);
	message.key = argument_bytes(fcinfo, 2);
	message.partition = PG_ARGISNULL(4) ? -1 : PG_GETARG_INT32(4);
	if (!PG_ARGISNULL(4) && message.partition < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("partition must not be negative")));
	if (message.partition >= TK_PARTITIONS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("partition %d cannot exist", message.partition),
				 errdetail("A topic has at most %d partitions.", TK_PARTITIONS_MAX)));
	tk_buffer_reset(&headers, BLCKSZ);
	if (json != NULL)
		message.nheaders = tk_parse_headers(&headers, VARDATA_ANY(json), VARSIZE_ANY_EXHDR(json));

	if (developing)
		tk_keep_record(pipeline, &message, tk_add_kept_headers(json, &headers, message.nheaders),
					   argument_type(fcinfo, 1) == BYTEAOID);
	else
	{
		if (message.key.data == NULL)
			tk_check_keyless_record(&chosen, topic);
		tk_check_record_size(&chosen, topic, &message, &headers);
		write_message(chosen.entry, chosen.catalog, &message, &headers);
	}
	tk_note_production(chosen.catalog, chosen.pipeline_id, NameStr(chosen.name));
	PG_RETURN_VOID();
}
