/*
 * rebuilding.c
 *	  The comparison with which kafka.rebuild() begins: may the topic's records go, and which keys need a delete first?
 *
 * All rows are sent afterwards, so no value is compared, and a key that has a row is right in whichever form and
 * partition.  What is left are the "leftovers": records that are alive although their keys have no row.
 *
 *	a leftover that						is
 *	another producer has written		a sign of a shared topic, if it follows the pipeline's own records
 *	another pipeline may have written	never removed, unless that is silent and the caller permits it
 *	may be the only copy of its row		removed only with the caller's permission
 *	has other key columns or types		removed without a delete, because its row may live on under a new key
 *	is any other						deleted, as by kafka.repair()
 */
#include "postgres.h"

#include "executor/spi.h"
#include "utils/builtins.h"

#include "protocol/pipeline.h"
#include "registry/verify_progress.h"
#include "verify/other_pipelines.h"
#include "verify/protected_keys.h"
#include "verify/rebuilding.h"
#include "verify/writers.h"
#include "warnings/kept_keys.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

void
tk_load_archiving(TkComparison *c)
{
	SPI_connect();
	c->may_have_archive = (tk_find_key_losses(tk_pipeline->definition, c->relid, c->topic) & ~TK_LOSS_KEY) != 0;
	SPI_finish();
	tk_load_protections(c);
}

/* Must the records of the topic's other writers stay?  A pipeline that is silent may only be down. */
static bool
may_have_other_owner(const TkComparison *c)
{
	return tk_find_other_pipeline(c) > (c->request->delete_archived ? TK_OTHER_SILENT : TK_OTHER_NONE);
}

bool
tk_judge_leftover(TkComparison *c, const TkItem *record)
{
	bool		is_own = tk_is_own_record(c, record);
	bool		has_other_shape = (record->flags & TK_ITEM_OTHER_SHAPE) != 0;

	if (!is_own && tk_has_interloper(c, record))
	{
		c->alien_records++;
		return false;
	}
	if (!is_own && may_have_other_owner(c))
	{
		c->found.not_ours++;
		return false;
	}
	if (!c->request->delete_archived &&
		(c->may_have_archive || !is_own || tk_is_earlier_record(c, record) || c->stale_records == NULL ||
		 (record->flags & TK_ITEM_OTHER_SOURCE) != 0))
	{
		c->found.protected_keys++;
		return false;
	}

	/* A mask changes the type of a key too, but consumers must delete the value that they have in clear. */
	if (has_other_shape || (c->masked_key == NIL && tk_has_old_key_form(c, record)))
	{
		c->has_former_keys = true;
		return false;
	}
	return c->stale_records != NULL;
}

static void
refuse_rebuild(const TkComparison *c, int sqlstate, const char *detail, const char *hint)
{
	/* An error in the phase that reads the table would be concealed if the table has masks. */
	tk_enter_phase(TK_PHASE_COMPARING);
	ereport(ERROR,
			(errcode(sqlstate),
			 errmsg("cannot rebuild the topic of table %s", tk_qualified_name(c->relid)),
			 errdetail_internal("%s", detail),
			 errhint("%s", hint)));
}

/* Refuses a topic that has records of others.  No hint proposes to remove them. */
static void
refuse_shared_topic(const TkComparison *c, const char *detail)
{
	refuse_rebuild(c, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, psprintf("Topic \"%s\" %s", c->topic, detail),
				   psprintf("Give the table a topic of its own: %s.",
							tk_propose_table_options(tk_pipeline->definition, c->relid, "{\"topic\": \"<topic>\"}")));
}

/* Does the pipeline from whose dump this one was restored still run?  Its rows have the same keys as ours. */
static bool
has_living_original(const TkComparison *c)
{
	bool		has_original;

	SPI_connect();
	has_original = tk_has_topic_of_original(tk_pipeline->definition, c->relid);
	SPI_finish();
	return has_original && tk_find_other_pipeline(c) == TK_OTHER_LIVING;
}

/* Says why the leftovers of another writer must stay. */
static const char *
describe_other_owner(const TkComparison *c)
{
	TkOtherPipeline other = tk_find_other_pipeline(c);

	if (other == TK_OTHER_LIVING)
		return "is shared: another pipeline that is still running has rows there, and a rebuild would remove them.";
	return psprintf("may be shared: it has rows of %s. "
					"If that is gone for good, see \"Rebuild a topic\" in the manual.",
					other == TK_OTHER_SILENT ? "another pipeline, whose server doesn't answer" :
					"another writer with transactions, which may be a pipeline that can't be asked");
}

void
tk_check_rebuilding(TkComparison *c)
{
	const TkDefinition *d = tk_pipeline->definition;

	if (c->outdated)
		return;
	if (c->alien_records > 0)
		refuse_shared_topic(c, psprintf("is shared: " INT64_FORMAT " of its records are from another table, "
										"server or program, and a rebuild would remove them.", c->alien_records));
	if (c->found.not_ours > 0 || (c->no_verdict == NULL && has_living_original(c)))
		refuse_shared_topic(c, describe_other_owner(c));
	if (c->no_verdict != NULL)
		return;
	if (c->lacks_rows)
		refuse_rebuild(c, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   psprintf("The rows of its child %s are not sent, so the topic may have their only records.",
								c->unsent_child),
					   "The view kafka.warnings says why. Repeat the call when the child is sent.");
	if (c->unsendable_rows > 0)
		refuse_rebuild(c, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   psprintf(INT64_FORMAT " of its rows can't be sent, because they are too large for topic \"%s\" "
								"or have no form in the pipeline's format.", c->unsendable_rows, c->topic),
					   "Correct these rows, leave out their large columns, or raise max.message.bytes in the table's "
					   "option topic_config. Then repeat the call.");
	if (c->found.protected_keys > 0)
		refuse_rebuild(c, ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST,
					   psprintf("Topic \"%s\" may have the only copy of " INT64_FORMAT " rows that the table lacks, "
								"as after a swap, a dropped partition or a restore.", c->topic, c->found.protected_keys),
					   psprintf("CALL kafka.verify(%s) shows some of their keys. To lose these rows, "
								"CALL kafka.rebuild(%s, delete_archived => true).",
								tk_quote_arguments(d, c->relid), tk_quote_arguments(d, c->relid)));
}

void
tk_finish_rebuilding(TkComparison *c, TkVerifyRequest *request)
{
	tk_check_rebuilding(c);
	if (c->no_verdict != NULL)
		refuse_rebuild(c, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   psprintf("The table can't be compared with its topic: %s.", c->no_verdict),
					   psprintf("A rebuild needs a table with a unique key and a topic of its own. "
								"SELECT kafka.resync(%s) sends all rows again, and removes no record.",
								tk_quote_arguments(tk_pipeline->definition, c->relid)));
	if (c->mendable + c->found.keys[TK_FOUND_UNSETTLED] > 0)
		refuse_rebuild(c, ERRCODE_T_R_SERIALIZATION_FAILURE,
					   "Some stale keys could not be deleted, because the table was locked or the keys kept changing.",
					   "Repeat the call.");
	request->rebuilt.deleted += c->deleted;
	request->rebuilt.have_keys_moved |= c->misplaced > 0 || (c->warned_kinds & TK_WARNINGS_OF_NEW_KEYS) != 0;
	request->rebuilt.has_former_keys |= c->has_former_keys || c->keyless_rows > 0;
	request->rebuilt.may_miss_stale_keys |= (c->lost_records || c->precedes_refill) &&
		(c->warned_kinds & tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE)) != 0;
}
