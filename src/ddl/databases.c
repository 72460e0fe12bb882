/*
 * databases.c
 *	  Makes workers leave a database that is dropped, or is the template of a new one.
 *
 *	DROP DATABASE shop WITH (FORCE);
 *	CREATE DATABASE test TEMPLATE shop;
 *
 * PostgreSQL refuses both while a worker is connected; even FORCE fails, because the worker's slot is active.  So we
 * take the command's own lock on the database early, and tell the workers to restart.  The new workers wait for that
 * lock when they connect.  However the command ends, they then continue, or find the database gone.
 */
#include "postgres.h"

#include <signal.h>

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "api/operations.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "ddl/databases.h"
#include "launcher/sentries.h"
#include "own_catalog/journal.h"
#include "registry/entries.h"
#include "registry/healing.h"
#include "slots/wal_reader.h"

/* How long DROP DATABASE lets pipelines start and send, and how long a process has to exit before it gets SIGTERM */
#define DRAIN_MS 5000
#define LEAVE_MS 2000
#define POLL_MS 10

/* A pipeline whose database is dropped before Kafka is known to have everything */
typedef struct Unsent
{
	NameData	pipeline;
	const char *detail;
} Unsent;

/* Returns false if the database is gone. */
static bool
read_database(Oid database, bool *owned, bool *is_template)
{
	HeapTuple	tuple = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(database));

	if (!HeapTupleIsValid(tuple))
		return false;
	*owned = has_privs_of_role(GetUserId(), ((Form_pg_database) GETSTRUCT(tuple))->datdba);
	*is_template = ((Form_pg_database) GETSTRUCT(tuple))->datistemplate;
	ReleaseSysCache(tuple);
	return true;
}

static bool
may_create_databases(void)
{
	HeapTuple	tuple = SearchSysCache1(AUTHOID, ObjectIdGetDatum(GetUserId()));
	bool		may;

	if (!HeapTupleIsValid(tuple))
		return false;
	may = ((Form_pg_authid) GETSTRUCT(tuple))->rolcreatedb;
	ReleaseSysCache(tuple);
	return may || superuser();
}

static DefElem *
find_option(const List *options, const char *name)
{
	const ListCell *lc;

	foreach(lc, options)
	{
		if (strcmp(lfirst_node(DefElem, lc)->defname, name) == 0)
			return lfirst_node(DefElem, lc);
	}
	return NULL;
}

static bool
has_pipelines(Oid database)
{
	TkEntryCopy copy = {0};

	return OidIsValid(database) && tk_copy_next_entry(database, &copy);
}

/* A repairer and a sentry count too.  A verifier doesn't, because it belongs to a user's session. */
static bool
is_worker_or_scout(pid_t pid, Oid database)
{
	static const char worker[] = "transactional_kafka pipeline ";
	const PGPROC *process = BackendPidGetProc(pid);
	const char *type = process != NULL && process->databaseId == database ? GetBackgroundWorkerTypeByPid(pid) : NULL;

	return type != NULL &&
		(strncmp(type, worker, strlen(worker)) == 0 || strcmp(type, "transactional_kafka scout") == 0 ||
		 strcmp(type, "transactional_kafka repairer") == 0 || strcmp(type, TK_SENTRY_TYPE) == 0);
}

/*
 * Waits until the workers that have left the database have also freed their background worker slots.  Only the launcher
 * learns of that, so the wait is bounded: the command must not depend on the launcher.
 */
static void
await_exits(Oid database, int64 give_up)
{
	TkEntryCopy copy = {0};

	while (tk_copy_next_entry(database, &copy))
		while (tk_refresh_copy(&copy, NULL) && copy.exiting && tk_ms_until(give_up) > 0)
			tk_nap(POLL_MS);
}

/*
 * Makes all workers and scouts leave the database, and waits for that.  FORCE would end them too, but only for a
 * superuser.  A worker that is creating its slot waits for other transactions and doesn't see the request, so it gets
 * SIGTERM after LEAVE_MS.
 */
static void
dismiss_processes(Oid database)
{
	int64		give_up = tk_deadline_in(LEAVE_MS);

	tk_restart_workers(database);
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		pid_t		pid = ProcGlobal->allProcs[i].pid;
		bool		terminated = false;

		while (is_worker_or_scout(pid, database))
		{
			if (!terminated && tk_ms_until(give_up) == 0)
				terminated = kill(pid, SIGTERM) == 0;
			tk_nap(POLL_MS);
		}
	}
	await_exits(database, tk_deadline_in(LEAVE_MS));
}

/* Waits for the workers that are starting.  They can't connect once the database is locked, so this comes first. */
static void
await_starts(Oid database, int64 give_up)
{
	TkEntryCopy copy = {0};

	while (tk_copy_next_entry(database, &copy))
		while (tk_refresh_copy(&copy, NULL) && copy.wanted && !copy.gone && tk_ms_until(give_up) > 0 &&
			   (copy.state == TK_STATE_STARTING || (copy.state == TK_STATE_RUNNING && copy.altered)))
			tk_nap(POLL_MS);
}

/* Lets a running pipeline send its snapshots, and the WAL up to "end".  Returns what Kafka may still lack, or NULL. */
static const char *
drain_pipeline(TkEntryCopy *copy, XLogRecPtr end, int64 give_up)
{
	TkPipelineEntry *shared = copy->entry;

	tk_ask_to_send(shared, end);
	while (tk_refresh_copy(copy, NULL))
	{
		XLogRecPtr	sent = Max(pg_atomic_read_u64(&shared->covered_lsn), pg_atomic_read_u64(&shared->visible_lsn));
		bool		over = copy->state != TK_STATE_RUNNING || tk_ms_until(give_up) == 0;

		pg_read_barrier();		/* owes_rows must be at least as new as the position */
		if (sent >= end && pg_atomic_read_u32(&shared->owes_rows) == 0)
			return tk_expects_repair(shared) ? "An automatic repair was not finished." : NULL;
		if (over && sent >= end)
			return "A snapshot was not finished.";
		if (over)
			return XLogRecPtrIsInvalid(sent) ? psprintf("Its state was \"%s\".", tk_state_name(copy->state)) :
				psprintf("Its state was \"%s\", and it had sent what committed before " TK_LSN ".",
						 tk_state_name(copy->state), LSN_FORMAT_ARGS(sent));
		tk_nap(POLL_MS);
	}
	return NULL;
}

/* Returns a list of Unsent.  The database is locked against new sessions, but connected ones can still commit. */
static List *
drain_pipelines(Oid database, int64 give_up)
{
	bool		has_sessions = CountDBConnections(database) > 0;
	XLogRecPtr	end = tk_wal_end();
	List	   *result = NIL;
	TkEntryCopy copy = {0};

	XLogFlush(end);				/* for asynchronous commits */
	while (tk_copy_next_entry(database, &copy))
	{
		Unsent	   *unsent;

		if (copy.gone || copy.restored || copy.state == TK_STATE_DEVELOPMENT)
			continue;
		unsent = palloc(sizeof(Unsent));
		unsent->pipeline = copy.name;
		unsent->detail = drain_pipeline(&copy, end, give_up);
		if (unsent->detail == NULL && has_sessions)
			unsent->detail = psprintf("It had sent what committed before " TK_LSN ", but sessions were still connected.",
									  LSN_FORMAT_ARGS(end));
		if (unsent->detail != NULL)
			result = lappend(result, unsent);
	}
	return result;
}

/* Refuses DROP DATABASE without FORCE, as PostgreSQL would.  Its own error names neither the slot nor the pipeline. */
static void
check_no_active_pipeline(Oid database, const char *name)
{
	TkEntryCopy copy = {0};

	while (tk_copy_next_entry(database, &copy))
	{
		if (!copy.gone && copy.active)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("database \"%s\" is in use by pipeline \"%s\" of transactional_kafka",
							name, NameStr(copy.name)),
					 errhint("Use DROP DATABASE %s WITH (FORCE).", quote_identifier(name))));
	}
}

static List *
vacate_for_drop(const DropdbStmt *stmt)
{
	Oid			database = get_database_oid(stmt->dbname, true);
	bool		force = find_option(stmt->options, "force") != NULL;
	int64		give_up = tk_deadline_in(DRAIN_MS);
	bool		owned;
	bool		is_template;
	List	   *unsent;

	if (!read_database(database, &owned, &is_template) || !owned || is_template || database == MyDatabaseId ||
		(!force && !has_pipelines(database)))
		return NIL;
	if (!force)
		check_no_active_pipeline(database, stmt->dbname);
	await_starts(database, give_up);
	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	unsent = drain_pipelines(database, give_up);
	dismiss_processes(database);
	return unsent;
}

static void
vacate_template(const CreatedbStmt *stmt)
{
	DefElem    *option = find_option(stmt->options, "template");
	const char *name = option != NULL && option->arg != NULL ? defGetString(option) : "template1";
	Oid			database = get_database_oid(name, true);
	bool		owned;
	bool		is_template;

	if (!has_pipelines(database) || !read_database(database, &owned, &is_template) || !(owned || is_template) ||
		!may_create_databases())
		return;
	LockSharedObject(DatabaseRelationId, database, 0, ShareLock);
	dismiss_processes(database);
}

List *
tk_vacate_database(const Node *stmt, bool top_level)
{
	if ((!IsA(stmt, DropdbStmt) && !IsA(stmt, CreatedbStmt)) || !top_level || IsTransactionBlock() || XactReadOnly)
		return NIL;
	if (IsA(stmt, DropdbStmt))
		return vacate_for_drop((const DropdbStmt *) stmt);
	vacate_template((const CreatedbStmt *) stmt);
	return NIL;
}

void
tk_warn_of_unsent(const List *unsent)
{
	const ListCell *lc;

	foreach(lc, unsent)
	{
		const Unsent *pipeline = (const Unsent *) lfirst(lc);

		ereport(WARNING,
				(errmsg("pipeline \"%s\" was dropped with its database, and may not have sent everything",
						NameStr(pipeline->pipeline)),
				 errdetail_internal("%s", pipeline->detail)));
	}
}

/* A database was dropped with its slots, so remove its pipelines from the registry. */
static void
forget_database(Oid database)
{
	TkEntryCopy copy = {0};

	while (tk_copy_next_entry(database, &copy))
		tk_publish_gone(&copy);
}

/* An altered database gets a scout, because ALTER DATABASE may have allowed connections to it. */
void
tk_announce_databases(void)
{
	ListCell   *lc;

	foreach(lc, tk_list_notes(TK_NOTE_DATABASE_DROPPED))
		forget_database(((const TkNote *) lfirst(lc))->other);
	foreach(lc, tk_list_notes(TK_NOTE_DATABASE_ALTERED))
		tk_request_scout(((const TkNote *) lfirst(lc))->other);
}
