/*
 * repair_plan.c
 *	  Decides what auto_repair does about a table's warnings, and when.
 *
 * A plan covers the warnings that a verification can settle.  A repair can't tell why a key is stale: after TRUNCATE it
 * should be deleted, but after DROP of an old partition the topic may have the only copy of the row.  So a plan deletes
 * keys only if a warning asks for that, and if kafka.kept_keys has no event against it (warnings/kept_keys.c).
 *
 * Each warning stores the signature of the plan that was last tried for it (verify/attempts.c).  A warning with no
 * signature or another one is due at once.
 *
 * A warning may outlast its repair, if rows were spared (verify/spared_rows.c) or stale keys must stay.  With
 * "resend_history": false it then stores a signature of only the options, and is in no plan until these change.
 * Otherwise any later DDL, such as each new partition, would have the table read again, and might send the rows that
 * have expired meanwhile.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"
#include "warnings/repair_plan.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_is_healing);

#define KIND(name) TK_WARNING_BIT(TK_WARNING_##name)

/* After these kinds nearly all records differ from their rows. */
#define KINDS_OF_ALL_ROWS (KIND(REWRITTEN) | KIND(COLUMN_ADDED) | KIND(RENAMED) | KIND(FIELD_MOVED))

/* The option resend_history limits the repairs after these kinds. */
#define KINDS_OF_MIGRATIONS (KIND(COLUMN_ADDED) | KIND(REWRITTEN) | KIND(LABEL_RENAMED))

/* With "snapshot": "none", resend_history also limits the repairs after these kinds. */
#define KINDS_OF_NEW_FORMS (TK_WARNINGS_OF_NEW_KEYS | KIND(FIELD_MOVED) | KIND(FIELD_REUSED) | KIND(REPLACED))

/* From this attempt on a repair counts as stuck. */
#define STUCK_ATTEMPT 3

/* What the plan depends on */
typedef struct Facts
{
	const TkDefinition *d;
	Oid			relid;
	const TkTableEntry *entry;	/* NULL: the table has no options */
	const char *topic;
	uint64		all_kinds;		/* of all the table's warnings, also dismissed ones */
	uint64		kinds;			/* of the warnings that the plan covers */
	uint64		new_kinds;		/* of those covered warnings that no attempt has tried yet */
	uint64		unlimited_kinds;	/* of those covered warnings to which resend_history doesn't apply */
	int64		signature_of_options;
	int64		catalog_version;
	bool		is_detaching;
} Facts;

static TkAutoRepair
find_mode(const TkDefinition *d)
{
	if (d == NULL || d->dropping)
		return TK_AUTO_REPAIR_OFF;
	return tk_options_of(d)->auto_repair;
}

/* Locks the catalog first, so that DROP EXTENSION can't begin while we hold locks on other tables of the extension. */
static const TkDefinition *
find_definition(int32 pipeline_id)
{
	const TkDefinition *d = OidIsValid(tk_lock_catalog()) ? tk_definition_by_id(pipeline_id) : NULL;

	return find_mode(d) != TK_AUTO_REPAIR_OFF ? d : NULL;
}

static const TkDefinition *
find_enabled_definition(int32 pipeline_id)
{
	const TkDefinition *d = find_definition(pipeline_id);

	return d != NULL && d->enabled ? d : NULL;
}

List *
tk_list_tables_to_repair(int32 pipeline_id)
{
	const TkDefinition *d = find_enabled_definition(pipeline_id);

	return d != NULL ? tk_find_warned_tables(d, tk_verifiable_kinds()) : NIL;
}

/*
 * Returns the kinds that a repair would settle in vain.  For example, key_missing comes back with the next DELETE as
 * long as the table has key_not_logged, or a child has no replica identity.
 */
static uint64
find_futile_kinds(Oid relid, uint64 all_kinds)
{
	bool		is_partitioned = get_rel_relkind(relid) != RELKIND_RELATION;
	uint64		losing_keys = KIND(KEY_NOT_LOGGED) | (is_partitioned ? 0 : KIND(CHILD_IDENTITY));

	return ((all_kinds & losing_keys) != 0 ? KIND(KEY_MISSING) : 0) |
		((all_kinds & KIND(KEY_INEXACT)) != 0 ? KIND(KEY_SHARED) : 0);
}

static uint64
get_kind(const TkRow *row)
{
	return TK_WARNING_BIT(tk_find_warning_kind(tk_get_text(row, "kind")));
}

/* Does the option resend_history limit the repair after this warning?  For "skipped" see TK_ONLY_REWRITTEN. */
static bool
is_limited(const Facts *facts, const TkRow *row)
{
	const TkPipelineOptions *options = tk_options_of(facts->d);
	uint64		kind = get_kind(row);

	if (options->resend_history)
		return false;
	return (kind & (KINDS_OF_MIGRATIONS | (tk_holds_old_rows(options) ? KINDS_OF_NEW_FORMS : 0))) != 0 ||
		(kind == KIND(SKIPPED) && !OidIsValid(DatumGetObjectId(tk_get_value(row, "member"))));
}

static bool
was_tried_with(const TkRow *row, int64 signature)
{
	return !tk_is_null(row, "tried_with") && DatumGetInt64(tk_get_value(row, "tried_with")) == signature;
}

/* Returns the warnings to act on.  A repair reaches only the present topic, so stale keys of another are skipped. */
static List *
choose_warnings(Facts *facts, Oid relid)
{
	List	   *rows = tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(facts->d->pipeline_id),
														TK_CELL("table", ObjectIdGetDatum(relid))));
	List	   *chosen = NIL;
	uint64		wanted;
	ListCell   *lc;

	foreach(lc, rows)
		facts->all_kinds |= get_kind(lfirst(lc));
	wanted = tk_verifiable_kinds() & ~find_futile_kinds(relid, facts->all_kinds);

	/* A new topic has no keys that could tell which rows were sent before. */
	if (tk_holds_old_rows(tk_options_of(facts->d)))
		wanted &= ~KIND(RENAMED);
	foreach(lc, rows)
	{
		uint64		kind = get_kind(lfirst(lc));

		if ((kind & wanted) == 0 || ((kind & tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE)) != 0 &&
									 strcmp(tk_get_text(lfirst(lc), "topic"), facts->topic) != 0))
			continue;
		if ((tk_load_traits(lfirst(lc)) & TK_TRAIT_CHOSEN) != 0)
			continue;
		if ((kind & TK_WARNINGS_OF_KEYS_ONLY) == 0 && was_tried_with(lfirst(lc), facts->signature_of_options))
			continue;
		facts->unlimited_kinds |= is_limited(facts, lfirst(lc)) ? 0 : kind;
		facts->kinds |= kind;
		facts->new_kinds |= tk_is_null(lfirst(lc), "tried_with") ? kind : 0;
		chosen = lappend(chosen, lfirst(lc));
	}
	return chosen;
}

/* Sums up the xmin of the table's catalog rows.  DDL changes the sum, but VACUUM and ANALYZE update in place. */
static void
read_catalog(Facts *facts, Oid relid)
{
	static TkStatement read = {
		"SELECT coalesce(sum(writer::text::int8), 0)::int8, "
		"EXISTS (SELECT FROM pg_inherits WHERE inhparent = ANY ($2) AND inhdetachpending) "
		"FROM (SELECT xmin FROM pg_class WHERE oid = ANY ($2) "
		"UNION ALL SELECT xmin FROM pg_index WHERE indrelid = ANY ($2) "
		"UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid = $1 "
		"UNION ALL SELECT xmin FROM pg_constraint WHERE conrelid = $1) versions (writer)",
		2, {OIDOID, OIDARRAYOID}, NULL
	};
	Datum		values[] = {ObjectIdGetDatum(relid), tk_make_oid_array(tk_tables_below(list_make1_oid(relid)))};

	(void) tk_execute(&read, values, NULL, false);
	facts->catalog_version = DatumGetInt64(tk_result_value(0, 1));
	facts->is_detaching = DatumGetBool(tk_result_value(0, 2));
}

/* Returns why the table must not be repaired at all, or NULL. */
static const char *
find_ban(const Facts *facts)
{
	if ((facts->all_kinds & KIND(UNMASKED_COPY)) != 0)
		return "the table is skipped while it has the warning unmasked_copy";
	if ((facts->all_kinds & KIND(RULE_LOST)) != 0)
		return "the table is skipped while it has the warning rule_lost";
	if ((facts->all_kinds & KIND(SUBSCRIPTION_GAP)) != 0)
		return "the table is skipped while it has the warning subscription_gap";
	return NULL;
}

/*
 * Returns why stale keys must stay, or NULL.  A pending DETACH CONCURRENTLY counts, though it has no warning yet.
 *
 * The warning of a removed partition counts too, because it can outlast its event in kafka.kept_keys, as when the
 * partition's records have expired.  That warning would then cause a repair, which may send all expired rows.
 *
 * accepted: the TkKeyLoss bits that don't count.
 */
static const char *
find_ban_on_deletes(const Facts *facts, int accepted)
{
	const TkTableEntry *entry = facts->entry;
	int			causes = tk_find_key_losses(facts->d, facts->relid, facts->topic);

	if (find_mode(facts->d) != TK_AUTO_REPAIR_ALL)
		return "stale keys stay, because the option auto_repair is \"rows\"";
	if (((facts->all_kinds | (entry != NULL ? entry->ignored_warnings : 0)) & KIND(TOPIC_SHARED)) != 0)
		return "stale keys stay, because another database may write to the topic";
	if (facts->is_detaching || (facts->kinds & KIND(PARTITION_REMOVED)) != 0)
		causes |= TK_LOSS_PARTITION & ~tk_find_deletable_losses(facts->d, entry);

	/* A rewrite at a relay's source may have changed the keys, and the repair doesn't send rows under new ones. */
	if (tk_holds_old_rows(tk_options_of(facts->d)) && (facts->kinds & ~facts->unlimited_kinds & KIND(SKIPPED)) != 0)
		causes |= TK_LOSS_KEY;
	causes &= ~accepted;
	if ((causes & ~(TK_LOSS_TABLE | TK_LOSS_DROPPED | TK_LOSS_PARTITION | TK_LOSS_KEY)) != 0)
		return "stale keys stay, because the topic may have their only copy: "
			"it has another history than the table, as after a restore, a failover or skipped transactions";
	if ((causes & (TK_LOSS_TABLE | TK_LOSS_DROPPED)) != 0)
		return "stale keys stay, because the topic may have their only copy, "
			"and the table's option auto_delete lacks \"replaced\"";
	if ((causes & TK_LOSS_PARTITION) != 0)
		return "stale keys stay, because the topic may have their only copy, "
			"and the table's option auto_delete lacks \"partition_removed\"";
	return (causes & TK_LOSS_KEY) != 0 ? TK_OLD_KEYS_STAY : NULL;
}

/* Rows are spared only if no other warning says that the topic lacks some.  A removed partition leaves only keys. */
static TkSparing
choose_sparing(const TkRepairPlan *plan, const Facts *facts)
{
	if (!plan->compares || tk_options_of(facts->d)->resend_history ||
		(facts->unlimited_kinds & ~TK_WARNINGS_OF_KEYS_ONLY) != 0)
		return TK_SPARE_NONE;
	if ((facts->kinds & ~TK_WARNINGS_OF_KEYS_ONLY) == 0)
		return TK_SPARE_VALUES;
	return (facts->kinds & KIND(SKIPPED)) != 0 && tk_options_of(facts->d)->snapshot ? TK_SPARE_IF_SAME_KEYS : TK_SPARE_ALL;
}

static void
decide_actions(TkRepairPlan *plan, const Facts *facts)
{
	if ((plan->limit = find_ban(facts)) != NULL)
		return;
	plan->awaits_relay = tk_has_doubted_copy(tk_tables_below(list_make1_oid(facts->relid)));
	if (plan->awaits_relay)
	{
		plan->limit = "the table is skipped until the relay has compared it with the source";
		return;
	}
	if ((facts->kinds & tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE)) != 0)
	{
		plan->limit = find_ban_on_deletes(facts, 0);
		plan->deletes = plan->limit == NULL;
	}
	plan->compares = plan->deletes || (facts->kinds & ~TK_WARNINGS_OF_KEYS_ONLY) != 0;
	plan->sparing = choose_sparing(plan, facts);

	/*
	 * Only a comparison finds stale keys, what an interrupted attempt has left, and rows that still can't be
	 * sent. A rewrite may have changed only some rows, which matters to a user who wants no history sent again.
	 */
	plan->resends = !plan->deletes && (facts->kinds & KIND(ROWS_MISSING)) == 0 &&
		(facts->new_kinds & (plan->sparing == TK_SPARE_NONE ? KINDS_OF_ALL_ROWS : KIND(COLUMN_ADDED))) != 0;
}

static uint64
add_bytes(uint64 signature, const void *bytes, Size len)
{
	return hash_bytes_extended((const unsigned char *) bytes, (int) len, signature);
}

static uint64
add_options(uint64 signature, const Facts *facts)
{
	signature = add_bytes(signature, facts->d->raw_options, VARSIZE(facts->d->raw_options));
	if (facts->entry != NULL)
		signature = add_bytes(signature, facts->entry->options, VARSIZE(facts->entry->options));

	/* The DROP of a swap's old table lets stale keys go, as a new auto_delete does. */
	return signature + tk_has_predecessors_keys(facts->d, facts->relid);
}

static int64
make_signature(const TkRepairPlan *plan, const Facts *facts)
{
	uint64		actions = 2 * (uint64) plan->sparing + plan->deletes;
	uint64		signature = add_options(add_bytes(actions, &facts->catalog_version, sizeof(int64)), facts);

	if (plan->limit != NULL)
		signature = add_bytes(signature, plan->limit, strlen(plan->limit));
	return (int64) signature;
}

static void
decide_time(TkRepairPlan *plan)
{
	ListCell   *lc;

	foreach(lc, plan->warnings)
	{
		const TkRow *row = (const TkRow *) lfirst(lc);

		if (!was_tried_with(row, plan->signature))
		{
			plan->due_at = DT_NOBEGIN;
			continue;
		}
		plan->failures = Max(plan->failures, DatumGetInt32(tk_get_value(row, "failures")));
		if (!tk_is_null(row, "retry_at"))
			plan->due_at = Min(plan->due_at, DatumGetTimestampTz(tk_get_value(row, "retry_at")));
	}
}

/* The alert KafkaTopicMayDiffer and the messages at a commit both go by this. */
static void
foresee_outcome(TkRepairPlan *plan)
{
	ListCell   *lc;

	if (plan->awaits_relay)
		plan->healing_kinds = plan->kinds;
	if (!plan->compares || plan->due_at == DT_NOEND || plan->failures >= STUCK_ATTEMPT)
		return;
	plan->healing_kinds = plan->deletes ? plan->kinds : plan->kinds & ~TK_WARNINGS_OF_KEYS_ONLY;
	foreach(lc, plan->warnings)
	{
		const char *remedy = tk_get_text(lfirst(lc), "remedy");
		bool		needs_rows = remedy == NULL || strcmp(remedy, "repair") == 0 || strcmp(remedy, "resync") == 0;

		if (needs_rows || (plan->deletes && strcmp(remedy, "delete_stale") == 0))
			plan->settled_kinds |= get_kind(lfirst(lc)) & plan->healing_kinds;
	}
}

static TkRepairPlan
make_plan(const TkDefinition *d, Oid relid)
{
	TkRepairPlan plan = {.relid = relid,.due_at = DT_NOEND};
	Facts		facts = {.d = d,.relid = relid};

	if (facts.d == NULL || !tk_publishes_table(facts.d, relid))
		return plan;
	facts.entry = tk_load_table_entry(facts.d, relid);
	facts.topic = tk_topic_of_table(facts.d, relid, facts.entry);
	plan.signature_of_options = facts.signature_of_options = (int64) add_options(0, &facts);
	plan.warnings = choose_warnings(&facts, relid);
	if (plan.warnings == NIL)
		return plan;
	read_catalog(&facts, relid);
	decide_actions(&plan, &facts);
	plan.signature = make_signature(&plan, &facts);
	decide_time(&plan);
	plan.pipeline_id = d->pipeline_id;
	plan.kinds = facts.kinds;
	foresee_outcome(&plan);
	return plan;
}

TkRepairPlan
tk_plan_repair(int32 pipeline_id, Oid relid)
{
	return make_plan(find_enabled_definition(pipeline_id), relid);
}

const char *
tk_find_repair_ban(const TkDefinition *d, Oid relid, bool deletes)
{
	Facts		facts = {.d = d,.relid = relid,.entry = tk_load_table_entry(d, relid)};
	const char *ban;

	facts.topic = tk_topic_of_table(d, relid, facts.entry);
	(void) choose_warnings(&facts, relid);
	ban = find_ban(&facts);
	if (ban != NULL || !deletes)
		return ban;
	return find_ban_on_deletes(&facts, TK_LOSS_TABLE | TK_LOSS_DROPPED | TK_LOSS_PARTITION);
}

uint64
tk_find_healing_kinds(const TkDefinition *d, Oid relid)
{
	return find_mode(d) != TK_AUTO_REPAIR_OFF && d->enabled ? make_plan(d, relid).healing_kinds : 0;
}

/* SQL: kafka.is_healing(pipeline_id integer, "table" oid, kind text) returns boolean */
Datum
tk_is_healing(PG_FUNCTION_ARGS)
{
	uint64		kind = TK_WARNING_BIT(tk_find_warning_kind(text_to_cstring(PG_GETARG_TEXT_PP(2))));
	Privileged	saved;

	if ((kind & tk_verifiable_kinds()) == 0)
		PG_RETURN_BOOL(false);
	tk_begin_section(&saved);
	kind &= tk_find_healing_kinds(find_definition(PG_GETARG_INT32(0)), PG_GETARG_OID(1));
	tk_end_section(&saved);
	PG_RETURN_BOOL(kind != 0);
}

/* An attempt is stored as a failure before it begins, so one that is under way has a due time too. */
bool
tk_has_pending_repair(int32 pipeline_id)
{
	const TkDefinition *d = find_definition(pipeline_id);
	ListCell   *lc;

	if (d == NULL)
		return false;
	foreach(lc, tk_find_warned_tables(d, tk_verifiable_kinds()))
	{
		TkRepairPlan plan = make_plan(d, lfirst_oid(lc));

		if (plan.compares && plan.due_at != DT_NOEND)
			return true;
	}
	return false;
}

bool
tk_may_ask_for_repair(int32 pipeline_id, const TkRow *warning)
{
	uint64		kind = get_kind(warning);
	const TkDefinition *d;
	const TkTableEntry *entry;

	if (DatumGetInt32(tk_get_value(warning, "pipeline_id")) != pipeline_id || (kind & tk_verifiable_kinds()) == 0 ||
		(tk_load_traits(warning) & TK_TRAIT_CHOSEN) != 0)
		return false;
	if ((kind & TK_WARNINGS_OF_KEYS_ONLY) == 0)
		return true;
	d = find_definition(pipeline_id);
	if (find_mode(d) != TK_AUTO_REPAIR_ALL)
		return false;
	entry = tk_load_table_entry(d, DatumGetObjectId(tk_get_value(warning, "table")));
	return kind != KIND(PARTITION_REMOVED) || (tk_find_deletable_losses(d, entry) & TK_LOSS_PARTITION) != 0;
}
