/*
 * hooks.c
 *	  The hooks by which pipelines follow the application's DDL.
 *
 *	ALTER TABLE orders DROP COLUMN note;		-- or any other utility command
 *
 * These are hooks because event triggers can be disabled.  The object-access hook notes in the journal what PostgreSQL
 * does to single objects.  The ProcessUtility hook describes the sent tables before a command.  Afterwards it compares
 * them, and acts on the notes.  Both begin with a cheap test whether the database has pipelines
 * (pipelines/gate.h).
 *
 * DROP EXTENSION drops our event triggers before they could run, so the hook watches for the drop of kafka.pipeline.
 * The pipelines' publications depend on the extension, and are dropped with it.  Workers and slots aren't
 * transactional, so a scout removes them after the commit.
 *
 * The files about DDL and warnings use these words, and those of the glossary in src/README:
 *
 *	sent table			a table that has a topic of its own.  The rows of its partitions go there too
 *	own publications	those that a pipeline creates, one for each operation, unless it has a user's publication
 *	to join				to begin to be sent by a pipeline
 *	above, below		a table together with its ancestors, or with its descendants
 *	set					a sorted List of OIDs without duplicates
 *	note				an entry in the transaction's journal (own_catalog/journal.h)
 *	privileged section	code that may write our tables: see tk_begin_privileged() and tk_begin_section()
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_user_mapping.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/pquery.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "api/former_routines.h"
#include "base/subtransaction.h"
#include "changes/absences.h"
#include "changes/comparison.h"
#include "ddl/databases.h"
#include "ddl/ddl_notes.h"
#include "ddl/drops.h"
#include "ddl/hooks.h"
#include "ddl/moved_masks.h"
#include "ddl/owners.h"
#include "ddl/republished.h"
#include "ddl/start_triggers.h"
#include "ddl/unfollowed.h"
#include "masks/hidden_names.h"
#include "masks/kept_masks.h"
#include "masks/masked_copies.h"
#include "membership/detaching.h"
#include "membership/identities.h"
#include "membership/restored.h"
#include "membership/retention.h"
#include "membership/swaps.h"
#include "membership/unpublishing.h"
#include "own_catalog/journal.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/allowed_topics.h"
#include "pipelines/definitions.h"
#include "pipelines/gate.h"
#include "produce/key_secret.h"
#include "publishing/own_identity.h"
#include "publishing/touched.h"
#include "registry/table_changes.h"
#include "review/neighbours.h"
#include "warnings/warnings.h"

/* A utility command, and how things were before it */
typedef struct Command
{
	TkCommand	what;
	bool		whole;			/* false for a subcommand, such as the index of CREATE TABLE */
	TkComparison *comparison;
} Command;

static object_access_hook_type previous_access_hook = NULL;
static ProcessUtility_hook_type previous_utility_hook = NULL;

/* The kind of the innermost command */
static NodeTag running = T_Invalid;

/* Pipelines can't follow that command, because their catalog is outdated. */
static bool is_unfollowed = false;

/*
 * A publication, foreign server or user mapping is being dropped, so the workers that use it must load their
 * definitions again.  This runs in the middle of a deletion, so it uses a plain scan instead of SPI.
 */
static void
used_object_goes(Oid classId, Oid objectId)
{
	Oid			catalog = tk_catalog_oid();
	char	   *publication = NULL;
	Oid			server = InvalidOid;
	Oid			user = InvalidOid;	/* of a user mapping; Invalid: PUBLIC */
	Relation	rel;
	TupleDesc	desc;
	TkScan		scan;
	HeapTuple	tuple;

	if (!OidIsValid(catalog))
		return;
	if (classId == PublicationRelationId)
		publication = get_publication_name(objectId, true);
	else if (classId == ForeignServerRelationId)
		server = objectId;
	else
	{
		tuple = SearchSysCache1(USERMAPPINGOID, ObjectIdGetDatum(objectId));
		if (HeapTupleIsValid(tuple))
		{
			server = ((Form_pg_user_mapping) GETSTRUCT(tuple))->umserver;
			user = ((Form_pg_user_mapping) GETSTRUCT(tuple))->umuser;
			ReleaseSysCache(tuple);
		}
	}

	rel = table_open(catalog, AccessShareLock);
	desc = RelationGetDescr(rel);
	tk_begin_scan(&scan, rel, InvalidOid, 0, NULL);
	while (HeapTupleIsValid(tuple = tk_scan_next(&scan)))
	{
		bool		isnull;
		int32		id = DatumGetInt32(heap_getattr(tuple, get_attnum(catalog, "pipeline_id"), desc, &isnull));
		bool		used;

		if (classId == PublicationRelationId)
		{
			Datum		oid = heap_getattr(tuple, get_attnum(catalog, "publication_oid"), desc, &isnull);

			used = !isnull && DatumGetObjectId(oid) == objectId;
			for (int i = 0; i < TK_OPERATIONS && publication != NULL && !used; i++)
				used = strcmp(publication, tk_owned_publication(id, i)) == 0;
		}
		else
			used = DatumGetObjectId(heap_getattr(tuple, get_attnum(catalog, "server_oid"), desc, &isnull)) == server &&
				(!OidIsValid(user) ||
				 DatumGetObjectId(heap_getattr(tuple, get_attnum(catalog, "owner"), desc, &isnull)) == user);
		if (used)
			tk_used_object_changes(id);
	}
	tk_end_scan(&scan);
	table_close(rel, AccessShareLock);
}

/* Tells whether a pipeline could have this table.  A temporary table can't be published. */
static bool
is_permanent_table(Oid relid)
{
	FormData_pg_class form;

	return !tk_read_class(relid, &form) ||
		(form.relpersistence != RELPERSISTENCE_TEMP &&
		 (form.relkind == RELKIND_RELATION || form.relkind == RELKIND_PARTITIONED_TABLE));
}

/* These tables can only be dropped together with the extension. */
static void
note_own_drop(Oid relid)
{
	if (tk_is_own_table(relid, "pipeline"))
		tk_all_definitions_change();
	if (tk_is_own_table(relid, "relay"))
		tk_refuse_to_drop_relay();
}

static void
note_drop(Oid class, Oid object, int column)
{
	bool		is_table = class == RelationRelationId && is_permanent_table(object);
	bool		is_used = class == ForeignServerRelationId || class == PublicationRelationId ||
	class == UserMappingRelationId;

	if ((is_table || is_used || class == PublicationRelRelationId) && tk_list_notes(TK_NOTE_ANY_DROP) == NIL)
		tk_note(TK_NOTE_ANY_DROP, InvalidOid, InvalidOid, NULL);
	tk_prepare_drop(class, object, column, running != T_AlterPublicationStmt);
	if (is_table && column == 0)
		tk_note_dropped_table(object);
	else if (is_used)
		used_object_goes(class, object);
}

static void
object_access(ObjectAccessType access, Oid class, Oid object, int column, void *arg)
{
	if (previous_access_hook)
		previous_access_hook(access, class, object, column, arg);
	if (access == OAT_NAMESPACE_SEARCH || access == OAT_FUNCTION_EXECUTE)
		return;

	/* Roles and databases concern the pipelines of other databases too. */
	tk_note_object_access(access, class, object, column);
	if (class == DatabaseRelationId && access != OAT_POST_CREATE)
		tk_note(access == OAT_DROP ? TK_NOTE_DATABASE_DROPPED : TK_NOTE_DATABASE_ALTERED, InvalidOid, object, NULL);

	/*
	 * Take notes even without a pipeline, because the first one may be created before this transaction commits.
	 */
	if (!OidIsValid(MyDatabaseId) || !tk_may_have_pipelines() || tk_runs_own_script())
		return;
	if (is_unfollowed)
		tk_check_unfollowed_access(access, class, object, arg);
	if (access == OAT_DROP && class == RelationRelationId && column == 0)
		note_own_drop(object);
	if (tk_is_catalog_outdated())
		return;
	tk_watch_object_access(access, class, object, column, arg);
	tk_note_touched(access, class, object, column);
	if (access == OAT_DROP)
		note_drop(class, object, column);
}

/*
 * May this COMMIT PREPARED change the number of warnings, so that a scout must count them again?  The prepared
 * transaction may be older than the server's start, so shared memory can't tell.  But it still has its lock on
 * kafka.warning.
 */
static bool
commits_warnings(const Node *stmt)
{
	LOCKTAG		tag;
	int			writers = 0;

	if (!IsA(stmt, TransactionStmt) || ((const TransactionStmt *) stmt)->kind != TRANS_STMT_COMMIT_PREPARED ||
		!OidIsValid(tk_own_table("warning")))
		return false;
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, tk_own_table("warning"));
	(void) GetLockConflicts(&tag, ShareLock, &writers);
	return writers > 0;
}

/* Commands such as SET, LOCK and COMMIT must not take a snapshot, and may come in a failed transaction. */
static bool
may_change_tables(PlannedStmt *pstmt)
{
	return PlannedStmtRequiresSnapshot(pstmt) && OidIsValid(MyDatabaseId);
}

/* The extension's own scripts change no table of a pipeline. */
static bool
may_concern_pipelines(PlannedStmt *pstmt)
{
	return may_change_tables(pstmt) && tk_may_have_pipelines() && !tk_runs_own_script();
}

/* If the command doesn't lock the tables that the step reads, others may drop them.  The step is then retried. */
static void
run_step(bool (*step) (void *arg), Command *command)
{
	if (command->what.unlocked && tk_has_pipelines())
		tk_retry_beside_ddl(step, command);
	else
		(void) step(command);
}

static bool
describe_tables(void *arg)
{
	Command    *command = (Command *) arg;
	Node	   *stmt = command->what.stmt;

	if (command->whole)
		tk_check_absences(&command->what);

	/* This may wait for the table's lock, so ask for pipelines only afterwards. */
	command->comparison = tk_begin_comparison(&command->what);
	tk_note_detaching(stmt);
	if (!command->what.lasting || !tk_has_pipelines())
		return true;
	tk_remember_restored_names(stmt);
	tk_unpublish_unlogged(stmt);
	tk_yield_identities(stmt);
	tk_note_publication(stmt);
	return true;
}

static void
describe_before(void *command)
{
	run_step(describe_tables, (Command *) command);
}

static bool
follow_command(void *arg)
{
	const Command *command = (const Command *) arg;
	Node	   *stmt = command->what.stmt;
	bool		open;

	CommandCounterIncrement();
	open = (command->what.lasting || tk_list_notes(TK_NOTE_ANY_DROP) != NIL) && tk_has_pipelines();
	tk_release_detached();
	if (open)
		tk_follow_masks(stmt);
	if (command->what.rename != NULL)
		tk_rename_for_dropped_pipelines(command->what.rename);
	tk_note_touched_by(stmt);

	/* Wait for the end of the whole command, because CREATE TABLE adds its primary key by a subcommand. */
	if (command->whole && open)
		tk_follow_identities(&command->what);
	if (command->whole)
		tk_follow_tables();
	if (open)
	{
		if (command->what.rename != NULL && !creating_extension)
			tk_retry_table_rules(RangeVarGetRelid(command->what.rename->relation, NoLock, true));
		if (IsA(stmt, CreateSubscriptionStmt) || IsA(stmt, AlterSubscriptionStmt) || IsA(stmt, DropSubscriptionStmt))
			tk_recount_warnings_at_commit();
		if (IsA(stmt, ReassignOwnedStmt))
			tk_follow_owners((ReassignOwnedStmt *) stmt);
		tk_compare_publication(stmt);
		tk_warn_of_copied_columns(stmt);
	}
	if (IsA(stmt, AlterExtensionStmt) && tk_has_pipelines())
		tk_remember_updated_names();
	if (command->whole)
		tk_report_ddl(stmt);
	tk_end_comparison(command->comparison);
	return true;
}

static void
process_utility(PlannedStmt *pstmt, const char *text, bool read_only_tree, ProcessUtilityContext context,
				ParamListInfo params, QueryEnvironment *environment, DestReceiver *dest, QueryCompletion *completion)
{
	Node	   *stmt = pstmt->utilityStmt;
	Command		command = {.what.stmt = stmt,.whole = context != PROCESS_UTILITY_SUBCOMMAND};
	PlannedStmt *diverted = tk_divert_restored_options(pstmt);
	PlannedStmt *redirected = tk_redirect_grants(pstmt);
	bool		recount = commits_warnings(stmt);
	List	   *unsent = tk_vacate_database(stmt, context == PROCESS_UTILITY_TOPLEVEL);
	TkStartTriggers triggers = {.then = describe_before,.arg = &command};
	NodeTag		outer = running;
	bool		outer_is_unfollowed = is_unfollowed;
	bool		unfollowed = may_concern_pipelines(pstmt) && tk_cannot_follow(stmt);

	if (redirected == NULL || tk_skips_refresh(stmt) ||
		(context != PROCESS_UTILITY_TOPLEVEL && tk_keeps_detached(stmt)))
		return;
	tk_guard_allowed_topics(stmt);
	tk_note_utility(stmt);
	if (may_concern_pipelines(pstmt) && !tk_is_catalog_outdated())
	{
		tk_classify(stmt, &command.what);
		if (IsA(stmt, DropOwnedStmt) && tk_has_pipelines())
			tk_check_drop_owned((DropOwnedStmt *) stmt);

		/*
		 * First follow what functions have done since the last command, or it would count as this command's work.
		 */
		if (command.whole)
			tk_follow_tables();
		if (!command.whole || !tk_find_start_triggers(stmt, &triggers))
			describe_before(&command);
	}

	running = nodeTag(stmt);
	is_unfollowed = unfollowed;
	tk_push_start_triggers(&triggers);
	PG_TRY();
	{
		ProcessUtility_hook_type run = previous_utility_hook ? previous_utility_hook : standard_ProcessUtility;

		run(diverted != NULL ? diverted : redirected, text, read_only_tree, context, params, environment, dest,
			completion);
	}
	PG_FINALLY();
	{
		running = outer;
		is_unfollowed = outer_is_unfollowed;
		tk_pop_start_triggers();
	}
	PG_END_TRY();

	tk_note_membership_change(stmt);
	tk_warn_of_unsent(unsent);
	if (recount)
		tk_request_scout(MyDatabaseId);
	if (diverted != NULL)
		tk_store_restored_options();
	if (unfollowed)
		tk_check_unfollowed_command(stmt);
	if (may_concern_pipelines(pstmt))
		tk_guard_key_secret(stmt);
	if (may_concern_pipelines(pstmt) && !tk_is_catalog_outdated())
	{
		tk_warn_of_new_publication(stmt);
		run_step(follow_command, &command);
	}
	else if (command.comparison != NULL)
		tk_end_comparison(command.comparison);
}

void
tk_hooks_init(void)
{
	previous_access_hook = object_access_hook;
	object_access_hook = object_access;
	previous_utility_hook = ProcessUtility_hook;
	ProcessUtility_hook = process_utility;
	tk_keep_proofs();
	tk_start_triggers_init();
	tk_unpublishing_init();
}
