/*
 * producers.c
 *	  Transactions that have called produce(), and the drop of their pipeline: see producers.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "server/permit.h"
#include "server/registry.h"
#include "sql/producers.h"

/* The first record of this transaction for a pipeline.  No later one can outlast it. */
typedef struct Production
{
	Oid			catalog;
	int32		pipeline_id;
	NameData	name;
	bool		kept;			/* in development the record is a row, which needs no pipeline */
	SubTransactionId subtransaction;
} Production;

/* Of Production, in TopTransactionContext */
static List *productions = NIL;

static void
set_lock_tag(LOCKTAG * tag, Oid catalog, int32 pipeline_id)
{
	SET_LOCKTAG_OBJECT(*tag, MyDatabaseId, catalog, (Oid) pipeline_id, 0);
}

static bool
has_production(Oid catalog, int32 pipeline_id)
{
	ListCell   *lc;

	foreach(lc, productions)
	{
		const Production *p = (const Production *) lfirst(lc);

		if (p->catalog == catalog && p->pipeline_id == pipeline_id)
			return true;
	}
	return false;
}

/* A drop marks the registry's entry before it releases its lock. */
static void
check_not_dropped(const Production *p, bool preparing)
{
	const TkPipelineEntry *entry;
	bool		dropped;
	LOCKTAG		tag;

	if (p->kept)
		return;
	if (preparing)
	{
		set_lock_tag(&tag, p->catalog, p->pipeline_id);
		(void) LockAcquire(&tag, ShareLock, false, false);
	}
	LWLockAcquire(tk_shared->lock, LW_SHARED);
	entry = tk_registry_find(MyDatabaseId, p->catalog, p->pipeline_id);
	dropped = entry == NULL || entry->gone;
	LWLockRelease(tk_shared->lock);
	if (dropped)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" was dropped after this transaction had called produce()",
						NameStr(p->name)),
				 errdetail("Its records would be lost."),
				 errhint("Repeat the transaction.")));
}

static void
end_transaction(XactEvent event, void *arg)
{
	ListCell   *lc;

	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		foreach(lc, productions)
			check_not_dropped((const Production *) lfirst(lc), event == XACT_EVENT_PRE_PREPARE);
	}
	else
		productions = NIL;
}

/* The subtransactions with higher numbers are the children of the one that is rolled back. */
static void
end_subtransaction(SubXactEvent event, SubTransactionId ended, SubTransactionId parent, void *arg)
{
	while (event == SUBXACT_EVENT_ABORT_SUB && productions != NIL &&
		   ((const Production *) llast(productions))->subtransaction >= ended)
	{
		pfree(llast(productions));
		productions = list_delete_last(productions);
	}
}

void
tk_note_production(Oid catalog, int32 pipeline_id, const char *name)
{
	static bool registered = false;
	MemoryContext caller;
	Production *p;

	if (has_production(catalog, pipeline_id))
		return;
	if (!registered)
	{
		RegisterXactCallback(end_transaction, NULL);
		RegisterSubXactCallback(end_subtransaction, NULL);
		registered = true;
	}
	caller = MemoryContextSwitchTo(TopTransactionContext);
	p = palloc(sizeof(Production));
	p->catalog = catalog;
	p->pipeline_id = pipeline_id;
	namestrcpy(&p->name, name);
	p->kept = tk_is_developing();
	p->subtransaction = GetCurrentSubTransactionId();
	productions = lappend(productions, p);
	MemoryContextSwitchTo(caller);
}

void
tk_check_no_production(const TkDefinition *d)
{
	if (has_production(tk_catalog_oid(), d->pipeline_id))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop pipeline \"%s\" in a transaction that has called produce() for it", d->name),
				 errdetail("The records would be lost."),
				 errhint("Commit, SELECT kafka.wait_for(pipeline => '%s'), and then drop the pipeline.", d->name)));
}

void
tk_lock_production(int32 pipeline_id, bool session)
{
	LOCKTAG		tag;

	set_lock_tag(&tag, tk_catalog_oid(), pipeline_id);
	(void) LockAcquire(&tag, ExclusiveLock, session, false);
}

void
tk_unlock_production(int32 pipeline_id)
{
	LOCKTAG		tag;

	set_lock_tag(&tag, tk_catalog_oid(), pipeline_id);
	(void) LockRelease(&tag, ExclusiveLock, true);
}
