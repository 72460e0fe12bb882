/*
 * commit.c
 *	  What the library does at the end of a transaction, in a fixed order.
 *
 *	COMMIT;
 *	PREPARE TRANSACTION 'x';
 *
 * Some DDL can be judged only at the end, because a later command may undo or complete it: a dropped primary key may be
 * added again.  The hooks leave notes of it in the journal (own_catalog/journal.h).  Each phase here takes its
 * notes, and may leave others for later phases.  A transaction without notes only wakes the workers.
 */
#include "postgres.h"

#include "access/xact.h"

#include "base/subtransaction.h"
#include "changes/changed_keys.h"
#include "ddl/commit.h"
#include "ddl/databases.h"
#include "ddl/ddl_notes.h"
#include "masks/hidden_names.h"
#include "masks/masked_copies.h"
#include "masks/sent_columns.h"
#include "membership/concurrent.h"
#include "membership/detaching.h"
#include "membership/identities.h"
#include "membership/swaps.h"
#include "own_catalog/journal.h"
#include "pipelines/gate.h"
#include "produce/producers.h"
#include "publishing/deferred.h"
#include "publishing/snapshot_bounds.h"
#include "registry/registry.h"
#include "registry/table_changes.h"
#include "review/repair_notice.h"
#include "review/review.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

static bool
compare_sent_columns(void *arg)
{
	tk_compare_sent_columns();
	return true;
}

/* Others may drop the tables meanwhile, and no message is worth the failure of a migration. */
static void
report_sent_columns(void)
{
	const ErrorData *error = tk_try_subtransaction(compare_sent_columns, NULL);

	if (error != NULL)
		ereport(WARNING,
				(errcode(error->sqlerrcode),
				 errmsg("could not compare how pipelines send the columns of altered tables: %s", error->message),
				 errhint("The view kafka.pipeline_columns shows how they are sent now.")));
}

/*
 * The phases write to our tables, although SET TRANSACTION READ ONLY may have followed the DDL.  After an error
 * XactReadOnly needn't be restored, because the next transaction sets it anew.
 */
static void
work_off_journal(bool preparing)
{
	bool		read_only = XactReadOnly;

	XactReadOnly = false;
	tk_release_detached();

	/* Extensions such as TimescaleDB create and drop tables without a utility command. */
	tk_follow_tables();
	if ((tk_list_notes(TK_NOTE_FOLLOWED) != NIL || tk_list_notes(TK_NOTE_ANY_DROP) != NIL) && tk_has_pipelines())
		tk_note_altered_hypertables();
	if (tk_settle_identities())
		tk_follow_tables();
	tk_report_ddl(NULL);

	if (!preparing)
		tk_join_unlocked_tables();
	tk_judge_renamed_labels();
	tk_judge_lost_keys();
	tk_store_clear_copies();
	tk_catch_up_with_others();
	tk_meet_concurrent_names(tk_review_tables);
	tk_review_departed_tables();
	if (tk_list_notes(TK_NOTE_SENT_COLUMNS) != NIL)
		report_sent_columns();
	tk_settle_late_masks();
	tk_report_warnings_and_repairs();
	tk_check_productions();
	XactReadOnly = read_only;
}

static void
before_commit(bool preparing)
{
	if (tk_has_journal())
		work_off_journal(preparing);
	if (tk_shared == NULL)
		return;
	if (preparing)
		tk_announce_prepare();
	else
	{
		tk_prepare_deferred_changes();
		tk_announce_commit();
	}
}

/* Other sessions see the outcome by now.  Nothing here may read the catalog or raise an error. */
static void
after_transaction(bool committed)
{
	if (tk_shared != NULL)
	{
		if (committed)
		{
			tk_publish_deferred_changes();
			tk_announce_databases();
		}
		tk_announce_warnings(committed);
		tk_announce_table_changes();
		tk_announce_end(committed);
	}
	tk_close_journal();
}

static void
end_transaction(XactEvent event, void *arg)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
		before_commit(event == XACT_EVENT_PRE_PREPARE);
	else if (event != XACT_EVENT_PARALLEL_PRE_COMMIT)
		after_transaction(event == XACT_EVENT_COMMIT || event == XACT_EVENT_PARALLEL_COMMIT);
}

static void
end_subtransaction(SubXactEvent event, SubTransactionId id, SubTransactionId parent, void *arg)
{
	if (event == SUBXACT_EVENT_ABORT_SUB && tk_has_journal())
		tk_roll_back_journal(id);
}

void
tk_commit_init(void)
{
	RegisterXactCallback(end_transaction, NULL);
	RegisterSubXactCallback(end_subtransaction, NULL);
}
