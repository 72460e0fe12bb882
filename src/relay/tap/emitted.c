/*
 * emitted.c
 *	  Passes the messages of pg_logical_emit_message() at the source to the pipelines that have the option "messages".
 *
 * Any role at the source can write large messages, so the apply worker asks pgoutput for messages only while a pipeline
 * wants some.  A stream without them skips them for good, so the worker must notice a new option in time.  The call
 * that sets the option sends an invalidation before it returns, and the worker looks for one between reading from the
 * stream and applying what it has read.  So the worker ends before it applies a transaction that has committed after
 * that call, and the next worker asks for messages.
 */
#include "postgres.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "replication/worker_internal.h"
#include "storage/ipc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/invalidation.h"
#include "own_catalog/members.h"
#include "pipelines/definitions.h"
#include "relay/fence.h"
#include "relay/tap/emitted.h"
#include "relay/tap/encoding.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"
#include "slots/passed_rows.h"

/* The options are also read at this interval, because dropping or restoring a pipeline sends no invalidation. */
#define OPTIONS_MS 2000

static text * pattern = NULL;	/* of all pipelines together; NULL: none has the option */
static Oid	pipeline_table = InvalidOid;
static int64 due_us = 0;		/* when the options are read again */

static void
outdate_options(Oid relid)
{
	if (!OidIsValid(relid) || relid == pipeline_table)
		due_us = 0;
}

bool
tk_wants_emitted_messages(void)
{
	MemoryContext caller = MemoryContextSwitchTo(CurTransactionContext);
	List	   *patterns = NIL;
	Privileged	saved;
	ListCell   *lc;

	tk_listen_to_relcache(outdate_options);
	pipeline_table = tk_own_table("pipeline");
	due_us = tk_deadline_in(OPTIONS_MS);
	if (pattern != NULL)
		pfree(pattern);
	tk_begin_section(&saved);
	foreach(lc, tk_all_definitions())
		patterns = list_concat(patterns, tk_options_of(lfirst(lc))->messages);
	MemoryContextSwitchTo(TopMemoryContext);
	pattern = patterns != NIL ? tk_join_patterns(patterns) : NULL;
	tk_end_section(&saved);
	MemoryContextSwitchTo(caller);
	return pattern != NULL;
}

void
tk_follow_message_options(void)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		has_asked = pattern != NULL;
	bool		wants;

	if (in_remote_transaction || IsTransactionState())
		return;
	AcceptInvalidationMessages();
	if (tk_now_us() < due_us)
		return;
	StartTransactionCommand();
	wants = tk_wants_emitted_messages();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	if (wants == has_asked)
		return;
	ereport(LOG,
			(errmsg("relay \"%s\" restarts its stream, because the option \"messages\" of a pipeline has changed",
					tk_tapped_relay->name)));
	proc_exit(0);
}

void
tk_pass_emitted_message(StringInfo body)
{
	TkLogicalMessage message = {.transactional = (pq_getmsgbyte(body) & TK_TRANSACTIONAL) != 0};
	Size		prefix_len;

	(void) pq_getmsgint64(body);	/* the position */
	message.prefix = pq_getmsgrawstring(body);
	message.size = pq_getmsgint(body, 4);
	message.content = pq_getmsgbytes(body, (int) message.size);
	prefix_len = strlen(message.prefix);
	if (prefix_len > TK_LOGICAL_MESSAGE_MAX)
	{
		message.oversize = (uint32) (prefix_len + message.size);
		prefix_len = tk_clip_source_string(message.prefix, TK_KEPT_PREFIX_MAX);
	}
	message.prefix = tk_convert_leniently(message.prefix, (int) prefix_len);
	if (tk_resembles_passed_rows(&message) || strcmp(message.prefix, TK_FENCE_PREFIX) == 0 ||
		!tk_admit_message(pattern, &message))
		return;
	tk_join_transaction();
	tk_write_passed_message(&message);
}
