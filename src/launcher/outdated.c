/*
 * outdated.c
 *	  Updates a catalog of an older version, and says meanwhile why the pipelines don't run.
 *
 * The library works only on the catalog of its own version (members.c).  So the first scout in a database runs ALTER
 * EXTENSION UPDATE.  It waits only briefly for locks, because applications would queue behind it, and the launcher
 * repeats a scout that has failed.  A standby waits until it has replayed its primary's update.
 *
 * Until then no worker runs, and the slots stay where they are.  The registry has the pipelines all the same, because
 * produce() needs nothing else, and because the views of all versions show the reason that they find there.  The
 * queries here read only columns that each version has.  ddl/unfollowed.c keeps DDL away from the sent tables.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/syscache.h"

#include "base/process.h"
#include "base/subtransaction.h"
#include "launcher/outdated.h"
#include "own_catalog/members.h"
#include "own_catalog/update_locks.h"
#include "pipelines/definitions.h"
#include "registry/entries.h"
#include "slots/slot.h"

/* How long the update waits for each lock.  It is far below the default of deadlock_timeout. */
#define UPDATE_LOCK_TIMEOUT "200ms"

/* How long a session waits for the update */
#define UPDATE_PATIENCE_MS 10000

/* Why the pipelines wait */
typedef struct Delay
{
	TkPipelineStateKind state;
	const char *reason;
	TkDiagnosis diagnosis;
} Delay;

/* Returns whether the pipeline had another reason before. */
static bool
publish_pipeline(Oid catalog, const TkRow *row, const Delay *delay)
{
	/* Any real definition has a higher generation than 0, and so replaces this entry's state. */
	TkPublication p = {.database = MyDatabaseId,.catalog = catalog,.state = TK_STATE_STOPPED};
	TkPipelineEntry *entry;
	XLogRecPtr	confirmed;
	bool		is_news;

	p.pipeline_id = DatumGetInt32(tk_get_value(row, "pipeline_id"));
	p.name = tk_get_text(row, "name");
	p.owner = DatumGetObjectId(tk_get_value(row, "owner"));
	p.server = DatumGetObjectId(tk_get_value(row, "server_oid"));
	p.progress_topic = tk_get_text(row, "progress_topic");
	p.restored = tk_is_null(row, "slot_created");
	p.slot_ready = DatumGetBool(tk_get_value(row, "slot_created")) &&
		tk_slot_state(tk_slot_name(MyDatabaseId, p.pipeline_id), &confirmed) == TK_SLOT_GOOD;
	entry = tk_registry_publish(&p);

	/* A session's ALTER EXTENSION UPDATE waits for our lock on kafka.pipeline, so no worker has the entry. */
	if (entry == NULL || (delay->state == TK_STATE_STARTING && entry->why.cause != TK_BECAUSE_NOTHING))
		return false;
	is_news = strncmp(entry->why.reason, delay->reason, TK_REASON_MAX / 2) != 0;
	tk_set_state(entry, DatumGetBool(tk_get_value(row, "enabled")) && !p.restored ? delay->state : TK_STATE_STOPPED,
				 delay->reason, delay->diagnosis);
	return is_news;
}

/* Returns whether the delay is news for any pipeline. */
static bool
publish_pipelines(const Delay *delay)
{
	Oid			catalog = tk_lasting_table("pipeline");
	bool		is_news = false;

	if (!OidIsValid(catalog) || !OidIsValid(tk_lasting_table("pipeline_state")))
		return true;
	LockRelationOid(catalog, AccessShareLock);
	if (!tk_is_catalog_outdated())
		return false;
	tk_utility(psprintf("SELECT pipeline_id, name, owner, server_oid, enabled, progress_topic, slot_created "
						"FROM kafka.pipeline LEFT JOIN (SELECT * FROM kafka.pipeline_state WHERE database_oid = %u "
						"AND system_identifier = " UINT64_FORMAT ") s USING (pipeline_id) WHERE NOT dropping",
						MyDatabaseId, GetSystemIdentifier()));
	for (uint64 row = 0; row < SPI_processed; row++)
		is_news |= publish_pipeline(catalog, tk_make_row(SPI_tuptable->vals[row], SPI_tuptable->tupdesc), delay);
	return is_news;
}

/* The new objects get the owner of the others, as they would in a new installation. */
static bool
run_update(void *arg)
{
	Oid			owner = tk_extension_owner();
	Privileged	saved;

	tk_begin_section(&saved);
	if (superuser_arg(owner))
		SetUserIdAndSecContext(owner, saved.security_context | SECURITY_LOCAL_USERID_CHANGE);
	(void) set_config_option("lock_timeout", UPDATE_LOCK_TIMEOUT, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	tk_utility("ALTER EXTENSION transactional_kafka UPDATE TO '" TK_VERSION "'");
	tk_end_section(&saved);
	return true;
}

/*
 * Returns the remedy for an error whose SQLSTATE tells none.  The user's event triggers fire for each statement of the
 * update, with the script's search_path, so one that works elsewhere may fail here.  No field of an error names them.
 */
static const char *
propose_remedy(const ErrorData *error)
{
	const char *remedy = error->hint != NULL ? error->hint : "Correct the cause.";

	tk_utility("SELECT string_agg(format('ALTER EVENT TRIGGER %I DISABLE', evtname), '; ' ORDER BY evtname) AS calls "
			   "FROM pg_event_trigger WHERE evtenabled IN ('O', 'A') AND evtevent <> 'login' AND NOT EXISTS ("
			   "SELECT FROM pg_proc p WHERE p.oid = evtfoid AND pronamespace = to_regnamespace('kafka')) "
			   "HAVING count(*) > 0");
	if (SPI_processed == 0)
		return remedy;
	return psprintf("%s If an event trigger of yours has raised the error, turn it off until the update is done: %s.",
					remedy, tk_get_text(tk_make_row(SPI_tuptable->vals[0], SPI_tuptable->tupdesc), "calls"));
}

static Delay
explain_failure(const char *version, const ErrorData *error)
{
	Delay		delay = {.state = TK_STATE_RETRYING};
	const char *remedy;

	if (error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE)
		remedy = "End the transactions that have locks on the schema kafka, such as that of pg_dump. pg_locks shows them.";
	else if (error->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST)
		remedy = "Drop your object that depends on it, and create that again after the update.";
	else
		remedy = propose_remedy(error);
	delay.reason = psprintf("the extension's catalog has version %s, and its update to " TK_VERSION " has failed: %s%s%s",
							version, error->message, error->detail != NULL ? ". " : "",
							error->detail != NULL ? error->detail : "");
	delay.diagnosis = TK_BECAUSE(CATALOG_UPDATE_FAILS, remedy);
	return delay;
}

/* Each scout on a standby comes here until the primary is updated. */
static void
announce_update(const char *version)
{
	Delay		delay = {.state = TK_STATE_STARTING,.diagnosis = TK_BECAUSE(CATALOG_UPDATING)};

	delay.reason = psprintf("the extension's catalog has version %s, and is being updated to " TK_VERSION, version);
	if (RecoveryInProgress())
	{
		delay.state = TK_STATE_STANDBY;
		delay.reason = psprintf("the extension's catalog has version %s, and this standby's library " TK_VERSION
								", so a slot that it has stays where it is", version);
		delay.diagnosis = TK_BECAUSE(LIBRARIES_DIFFER);
	}
	(void) publish_pipelines(&delay);
}

/* The first transaction ends before the update begins, so that the update holds no lock while it waits for one. */
bool
tk_update_catalog(void)
{
	const char *version;
	ErrorData  *error = NULL;

	tk_transaction_begin();
	version = tk_find_other_version();
	if (version != NULL)
		announce_update(version);
	tk_transaction_commit();
	if (version == NULL || RecoveryInProgress())
		return version == NULL;

	tk_transaction_begin();
	version = tk_find_other_version();
	if (version != NULL)
		error = tk_try_subtransaction(run_update, NULL);
	if (error != NULL)
	{
		Delay		delay = explain_failure(version, error);

		ereport(publish_pipelines(&delay) ? WARNING : DEBUG1,
				(errcode(error->sqlerrcode),
				 errmsg("in database \"%s\" %s", get_database_name(MyDatabaseId), delay.reason),
				 tk_errcause("", delay.diagnosis)));
	}
	else if (version != NULL)
		ereport(LOG,
				(errmsg("the extension transactional_kafka in database \"%s\" is updated from version %s to " TK_VERSION,
						get_database_name(MyDatabaseId), version)));
	tk_transaction_commit();
	return error == NULL;
}

/* Returns a pipeline that shows why the update has failed, or NULL. */
static TkEntryCopy *
find_failure(void)
{
	ListCell   *lc;

	foreach(lc, tk_copy_entries(MyDatabaseId))
	{
		if (((const TkEntryCopy *) lfirst(lc))->state == TK_STATE_RETRYING)
			return lfirst(lc);
	}
	return NULL;
}

const char *
tk_explain_outdated_catalog(const char **reason, TkDiagnosis *diagnosis)
{
	TkEntryCopy *failure = tk_shared != NULL ? find_failure() : NULL;
	TkExplanation *text = palloc(sizeof(TkExplanation));

	if (failure != NULL && tk_refresh_copy(failure, text))
	{
		*reason = text->reason;
		*diagnosis = TK_STORED(text);
		return tk_state_name(failure->state);
	}
	*reason = psprintf("the extension's catalog has version %s, and is not updated to " TK_VERSION " yet",
					   tk_find_other_version());
	*diagnosis = TK_BECAUSE(CATALOG_UPDATING);
	return tk_state_name(RecoveryInProgress() ? TK_STATE_STANDBY : TK_STATE_STARTING);
}

/*
 * Tells whether the update is under way.  It ends only when a scout has replaced the entries of publish_pipeline(),
 * which look like those of paused pipelines.
 */
static bool
is_update_under_way(void)
{
	TkEntryCopy copy = {0};

	if (tk_is_catalog_outdated())
		return find_failure() == NULL;
	while (tk_copy_next_entry(MyDatabaseId, &copy))
	{
		if (copy.generation == 0 && !copy.gone)
			return true;
	}
	return false;
}

void
tk_await_update(void)
{
	int64		give_up;

	if (tk_shared == NULL || !(tk_is_catalog_outdated() || is_update_under_way()) || RecoveryInProgress() ||
		IsBinaryUpgrade || MyBackendType == B_BG_WORKER || tk_blocks_update())
		return;
	give_up = tk_deadline_in(UPDATE_PATIENCE_MS);
	tk_request_scout(MyDatabaseId);
	while (is_update_under_way() && tk_ms_until(give_up) > 0)
		tk_nap(20);

	/* The update's commit is visible before it has sent its invalidations, but it releases its locks afterwards. */
	(void) tk_lock_catalog();
}

void
tk_require_current_catalog(void)
{
	tk_await_update();
	if (tk_is_catalog_outdated())
		tk_report_outdated_catalog();
}

void
tk_require_current_signature(FunctionCallInfo fcinfo)
{
	tk_require_current_catalog();
	if (!SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(fcinfo->flinfo->fn_oid)))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the extension transactional_kafka was updated during this call"),
				 errhint("Repeat the call.")));
}
