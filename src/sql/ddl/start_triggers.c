/*
 * start_triggers.c
 *	  Calls a function between the event triggers on ddl_command_start and the command itself.
 *
 * A table must be locked while it is described.  But such a trigger may set lock_timeout, or refuse the command, so the
 * lock must not come before it.  PostgreSQL has no hook between the two.  An event trigger of ours could be disabled,
 * and need not be the last one.  So fmgr_hook counts the triggers that end.  Only PostgreSQL can call their functions,
 * and the commands within them have counts of their own.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/evtcache.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "sql/ddl/start_triggers.h"

static needs_fmgr_hook_type previous_needs_hook = NULL;
static fmgr_hook_type previous_hook = NULL;

/* Of the innermost command */
static TkStartTriggers *current = NULL;

/* The rules are those of EventTriggerDDLCommandStart().  The setting event_triggers exists from version 17 on. */
bool
tk_find_start_triggers(Node *stmt, TkStartTriggers *triggers)
{
	const char *enabled = GetConfigOption("event_triggers", true, false);
	char		silent = SessionReplicationRole == SESSION_REPLICATION_ROLE_REPLICA ?
	TRIGGER_FIRES_ON_ORIGIN : TRIGGER_FIRES_ON_REPLICA;
	CommandTag	tag = CreateCommandTag(stmt);
	ListCell   *lc;

	if (!IsUnderPostmaster || (enabled != NULL && strcmp(enabled, "off") == 0) || !command_tag_event_trigger_ok(tag))
		return false;
	foreach(lc, EventCacheLookup(EVT_DDLCommandStart))
	{
		const		EventTriggerCacheItem *item = (const EventTriggerCacheItem *) lfirst(lc);

		if (item->enabled != silent && (bms_is_empty(item->tagset) || bms_is_member((int) tag, item->tagset)))
			triggers->left++;
	}
	triggers->context = CurrentMemoryContext;
	return triggers->left > 0;
}

void
tk_push_start_triggers(TkStartTriggers *triggers)
{
	triggers->outer = current;
	current = triggers;
}

void
tk_pop_start_triggers(void)
{
	current = current->outer;
}

/* FATAL leaves a command without a pop, but also without unwinding the stack. */
static bool
is_awaited(Oid function)
{
	return current != NULL && current->left > 0 && get_func_rettype(function) == EVENT_TRIGGEROID;
}

static bool
needs_hook(Oid function)
{
	return is_awaited(function) || (previous_needs_hook != NULL && previous_needs_hook(function));
}

static void
count_trigger(FmgrHookEventType event, FmgrInfo * function, Datum *arg)
{
	if (previous_hook != NULL)
		previous_hook(event, function, arg);
	if (event == FHET_END && is_awaited(function->fn_oid) && --current->left == 0)
	{
		MemoryContext caller = MemoryContextSwitchTo(current->context);

		CommandCounterIncrement();
		current->then(current->arg);
		MemoryContextSwitchTo(caller);
	}
}

void
tk_start_triggers_init(void)
{
	previous_needs_hook = needs_fmgr_hook;
	needs_fmgr_hook = needs_hook;
	previous_hook = fmgr_hook;
	fmgr_hook = count_trigger;
}
