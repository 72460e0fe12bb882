/*
 * load.c
 *	  Loads a pipeline at the begin of its process, and its tables again after DDL.
 *
 * This is the only file that changes what tk_pipeline points to.
 */
#include "postgres.h"

#include "access/timeline.h"
#include "access/xlog.h"
#include "catalog/pg_publication.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"

#include "base/pg_compat.h"
#include "decode/prepared_ddl.h"
#include "masks/masked.h"
#include "options/option_reader.h"
#include "options/permit.h"
#include "options/properties.h"
#include "own_catalog/handover.h"
#include "own_catalog/rows.h"
#include "own_catalog/takeover.h"
#include "pipelines/allowed_topics.h"
#include "pipelines/definitions.h"
#include "produce/produce.h"
#include "protocol/committable.h"
#include "protocol/control.h"
#include "slots/slot.h"
#include "tables/dated_entries.h"
#include "worker/load.h"
#include "worker/trouble.h"

/*
 * How many records are sent at a time, how many may be held back while the
 * checkpoint before is being acknowledged, and how often delivery reports are served
 */
#define SEND_RECORDS 512
#define HOLD_RECORDS 50000
#define POLL_RECORDS 1024

static TkPipeline pipeline;
const TkPipeline *const tk_pipeline = &pipeline;

void
tk_pipeline_attach(TkPipelineEntry *entry)
{
	pipeline.entry = entry;
}

void
tk_pipeline_set_context(MemoryContext context)
{
	pipeline.context = context;
}

/* "<prefix>.<pipeline>.<first 8 hex digits of the uuid>.progress" */
static char *
default_progress_topic(const TkState *state)
{
	return psprintf("%s.%s.%.8s.progress", pipeline.prefix, pipeline.name, state->uuid);
}

/* The publications must be there: what pgoutput doesn't find, it errors for or (18) leaves out. */
static void
check_publications(TkDefinition *d)
{
	if (d->publication != NULL)
	{
		char	   *name = get_publication_name(d->publication_oid, true);

		if (name == NULL)
			tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(OBJECT_DROPPED),
						   "publication \"%s\" was dropped", tk_to_utf8(d->publication));
		d->publication = name;	/* it may have been renamed */
		return;
	}
	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		char	   *name = tk_owned_publication(d->pipeline_id, i);

		if (!OidIsValid(tk_find_owned_publication(d->pipeline_id, i)))
			tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(OBJECT_DROPPED),
						   "its publication \"%s\" was dropped", name);
	}
}

/* This server's timeline, and where it left the older ones. */
static void
load_timelines(TkRemembered *mine)
{
	List	   *history;
	ListCell   *lc;
	struct TkFork *forks;

	mine->timeline = tk_current_timeline();
	history = readTimeLineHistory(mine->timeline);
	forks = palloc0(sizeof(struct TkFork) * Max(list_length(history), 1));
	foreach(lc, history)
	{
		TimeLineHistoryEntry *entry = (TimeLineHistoryEntry *) lfirst(lc);

		if (entry->tli == mine->timeline)
			continue;
		forks[mine->nforks].timeline = entry->tli;
		forks[mine->nforks].end_lsn = entry->end;
		mine->nforks++;
	}
	mine->forks = forks;
}

static void
load_state(const TkState *state)
{
	TkRemembered *mine = &pipeline.remembered;

	strlcpy(mine->uuid, state->uuid, sizeof(mine->uuid));
	mine->system_identifier = GetSystemIdentifier();
	mine->upgraded_from = state->upgraded_from;
	mine->database = MyDatabaseId;
	mine->started = state->started;
	mine->instances[0] = state->instances[0];
	mine->instances[1] = state->instances[1];
	mine->lsn_width = TK_LSN_WIDTH;
	pipeline.slot_created = state->slot_created;
	pipeline.last_prefix = state->prefix;
	pipeline.last_pool_size = state->pool_size;
	pipeline.settled_lsn = state->settled_lsn;
	pipeline.slot_left_behind = state->upgraded_from != 0 && XLogRecPtrIsInvalid(state->settled_lsn);
	pipeline.progress_topic = state->progress_topic;
}

static void
load_options(const TkPipelineOptions *options, const TkState *state)
{
	pipeline.options = options;
	pipeline.policy.adapts = options->checkpoint_interval < 0;
	pipeline.policy.interval_us = pipeline.policy.adapts ? TK_DEFAULT_INTERVAL_US :
		(int64) options->checkpoint_interval * 1000;
	pipeline.policy.max_records = options->checkpoint_max_records;
	pipeline.policy.max_bytes = options->checkpoint_max_bytes;
	pipeline.checkpoint_timeout = options->checkpoint_timeout;
	pipeline.transaction_timeout = options->transaction_timeout & ~1;
	pipeline.pool_size = options->max_concurrent_checkpoints + 1;
	pipeline.prefix = options->transactional_id_prefix;
	if (pipeline.prefix == NULL)
		pipeline.prefix = tk_kept_prefix(state);
	pipeline.watermark_interval = options->watermark_interval;
	if (options->watermark_interval > 0)
		pipeline.watermark_topic = tk_own_topic(&pipeline.definition->routing.naming, "watermark");
	pipeline.source = options->source_name != NULL ? options->source_name : pipeline.definition->routing.naming.prefix;
	pipeline.lsn_shift = options->lsn_shift;
	pipeline.send_records = SEND_RECORDS;
	pipeline.hold_records = HOLD_RECORDS;
	pipeline.poll_records = POLL_RECORDS;
}

/*
 * Loads the options of the tables that have changed, and returns the set of these tables.  What the pipeline's own
 * publications have is looked up here, because decoding sees the catalog of the past.  The former entries stay
 * allocated, because descriptions and unsent records may point to them.
 */
static List *
load_tables(const TkDefinition *d)
{
	List	   *changed;
	List	   *tables = tk_reload_table_entries(d, pipeline.tables, pipeline.context, &changed);
	MemoryContext caller = MemoryContextSwitchTo(pipeline.context);
	ListCell   *lc;

	list_free(unconstify(List *, pipeline.tables));
	pipeline.tables = list_copy(tables);
	MemoryContextSwitchTo(caller);
	foreach(lc, d->publication == NULL ? changed : NIL)
	{
		TkTableEntry *entry = tk_find_table_entry(tables, lfirst_oid(lc));

		if (entry != NULL)
			entry->published = tk_published_operations(d, entry->relid);
	}
	return changed;
}

/* A call of accept_position() is open until a start has settled it; a later resume() takes it back. */
static void
load_accepted(const TkDefinition *d, const TkState *state)
{
	bool		open = !XLogRecPtrIsInvalid(d->accept_lsn) && d->accept_resumes > state->accepted_resumes;

	pipeline.accepted_elsewhere = open && d->accept_timeline != 0 && d->accept_timeline != tk_current_timeline();
	pipeline.accepting = open && !pipeline.accepted_elsewhere && d->accept_resumes == d->resumes;
	pipeline.accept_lsn = d->accept_lsn;
	pipeline.may_move = XLogRecPtrIsInvalid(d->accept_lsn) && d->accept_resumes > state->accepted_resumes &&
		d->accept_resumes == d->resumes;
	pipeline.accepted_resumes = Max(d->accept_resumes, state->accepted_resumes);
}

/* An heir's first start goes on from the lost pipeline's progress record, as one after accept_position() does. */
static void
load_relayed(const TkDefinition *d, const TkState *state)
{
	static TkRelayed relayed;
	const TkRow *heir = tk_find_row("relay_heir", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id)));

	pipeline.relayed = tk_is_replaceable() ? &relayed : NULL;
	relayed.confirms = tk_confirms_kafka();
	if (heir == NULL)
		return;
	if (pipeline.options->transactional_id_prefix == NULL && state->prefix != NULL)
		pipeline.prefix = state->prefix;
	pipeline.lsn_shift = Max(pipeline.lsn_shift, (uint64) DatumGetInt64(tk_get_value(heir, "lsn_shift")));
	relayed.inherits = tk_is_null(heir, "sent_lsn");
	if (!relayed.inherits)
		relayed.sent_lsn = DatumGetLSN(tk_get_value(heir, "sent_lsn"));
	else if (!state->started)
	{
		pipeline.accepting = true;
		pipeline.accept_lsn = state->slot_created ? state->settled_lsn : GetXLogInsertRecPtr();
	}
}

static bool
has_hash(const TkTableEntry *entry)
{
	ListCell   *lc;

	foreach(lc, entry->masks)
	{
		if (((const TkMask *) lfirst(lc))->kind == TK_MASK_HASH)
			return true;
	}
	return false;
}

/* Without its secret no hash can be made, and the values must not be sent in clear. */
static void
require_mask_key(const TkDefinition *d)
{
	bool		hashes = tk_has_hashing_rule(d);
	ListCell   *lc;

	if (pipeline.mask_key != NULL)
		return;

	/* A table that has left keeps its masks for ever.  Without the secret masks.c omits these columns. */
	foreach(lc, pipeline.tables)
		hashes |= !((const TkTableEntry *) lfirst(lc))->removed && has_hash(lfirst(lc));
	if (hashes)
		tk_stop_sticky(TK_STATE_FAILED,
					   TK_BECAUSE(MASK_KEY_MISSING,
								  psprintf("ALTER USER MAPPING FOR %s SERVER %s "
										   "OPTIONS (ADD mask_key '<the former secret>')",
										   tk_to_utf8(quote_identifier(GetUserNameFromId(d->owner, false))),
										   tk_to_utf8(quote_identifier(d->server_name)))),
					   "masked columns can't be hashed, because the user mapping of the pipeline's owner for server \"%s\" has no option mask_key",
					   tk_to_utf8(d->server_name));
}

static void
warn_of_stored_values(const TkDefinition *d)
{
	ListCell   *lc;

	tk_warn_of_misreadings(tk_find_server_misreadings(d->server));
	tk_warn_of_misreadings(pipeline.options->misreadings);
	foreach(lc, pipeline.tables)
		tk_warn_of_misreadings(((const TkTableEntry *) lfirst(lc))->misreadings);
}

List *
tk_pipeline_load_tables(void)
{
	List	   *changed;

	pipeline.table_edits = pipeline.entry->table_edits;
	pg_read_barrier();			/* the rows are at least as new as that number */
	changed = load_tables(pipeline.definition);
	require_mask_key(pipeline.definition);
	tk_load_named_columns(pipeline.definition, pipeline.tables);
	return changed;
}

bool
tk_pipeline_load_for_reading(void)
{
	TkDefinition *d = tk_definition_by_id(pipeline.entry->pipeline_id);
	TkState		state;

	pipeline.definition = d;
	if (d == NULL || d->dropping || !d->enabled)
		return false;
	pipeline.name = d->name;
	tk_state_load(d, &state);
	if (!state.exists || state.sticky_state != NULL)
		return false;
	load_state(&state);
	load_options(tk_parse_pipeline_options(d->raw_options, psprintf("pipeline \"%s\"", d->name)), &state);
	pipeline.mask_key = tk_mask_key(d);
	(void) tk_pipeline_load_tables();
	pipeline.allowed_topics = tk_allowed_topics(d->server, d->owner);
	pipeline.slot_name = tk_slot_name(MyDatabaseId, d->pipeline_id);
	if (pipeline.progress_topic == NULL)
		pipeline.progress_topic = pipeline.options->progress_topic ? pipeline.options->progress_topic :
			default_progress_topic(&state);
	load_accepted(d, &state);
	load_relayed(d, &state);
	pipeline.conf = tk_apply_compression(tk_server_conf(d), pipeline.options);
	if (pipeline.conf == NULL)
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(OBJECT_DROPPED),
					   "server \"%s\" was dropped", tk_to_utf8(d->server_name));
	check_publications(d);
	return true;
}

bool
tk_pipeline_load_for_shedding(void)
{
	TkDefinition *d = tk_definition_by_id(pipeline.entry->pipeline_id);
	TkState		state;

	if (d == NULL || d->dropping)
		return false;
	tk_state_load(d, &state);
	if (!state.exists || !state.slot_created || XLogRecPtrIsInvalid(state.settled_lsn))
		return false;
	pipeline.definition = d;
	pipeline.name = d->name;
	pipeline.options = tk_options_of(d);
	load_state(&state);
	load_accepted(d, &state);
	check_publications(d);
	pipeline.publications = tk_publication_list(d);
	MemoryContextSwitchTo(pipeline.context);
	pipeline.takeover = tk_load_takeover(d->pipeline_id);
	if (!RecoveryInProgress())
		load_timelines(&pipeline.remembered);
	return true;
}

void
tk_pipeline_load_planned(const TkDefinition *d, const List *tables)
{
	TkState		state = {.uuid = "00000000"};

	Assert(d->publication != NULL);
	pipeline.definition = d;
	pipeline.name = d->name;
	load_options(tk_parse_pipeline_options(d->raw_options, psprintf("pipeline \"%s\"", d->name)), &state);
	pipeline.tables = tables;
	pipeline.mask_key = tk_mask_key(d);
	pipeline.progress_topic = default_progress_topic(&state);
	pipeline.conf = tk_apply_compression(tk_server_conf(d), pipeline.options);
	if (pipeline.conf == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("server \"%s\" was dropped", d->server_name)));
}

static void
load_site(void)
{
	MemoryContextSwitchTo(pipeline.context);
	pipeline.remembered.site = tk_identify_site();
	pipeline.server = tk_name_server();
}

/* Until the first start here, kafka.pipeline_home has what a dump or a template has brought. */
static const char *
find_dumped_topic(const TkDefinition *d)
{
	const TkRow *home = tk_find_row("pipeline_home", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id)));
	const char *topic = home != NULL ? tk_get_text(home, "progress_topic") : NULL;

	return topic != NULL && strcmp(topic, pipeline.progress_topic) != 0 ? topic : NULL;
}

/* In a transaction.  False: there is nothing to run. */
static bool
load_definition(void)
{
	const TkDefinition *d;

	if (!tk_pipeline_load_for_reading())
		return false;
	d = pipeline.definition;
	if (pipeline.entry->refusal.timeout != 0 && tk_find_option(d->raw_options, "transaction_timeout") == NULL)
		pipeline.transaction_timeout = pipeline.entry->refusal.timeout & ~1;
	if (tk_tells_of_failures())
		warn_of_stored_values(d);
	if (pipeline.remembered.started)
		tk_claim_progress_topic(pipeline.entry, pipeline.progress_topic);
	tk_claim_transactional_ids(pipeline.entry, tk_transactional_ids(pipeline.prefix, d->name));
	pipeline.publications = tk_publication_list(d);
	load_site();
	pipeline.dumped_topic = pipeline.remembered.started ? NULL : find_dumped_topic(d);
	pipeline.takeover = tk_load_takeover(d->pipeline_id);
	tk_produce_load_keys(pipeline.context, pipeline.entry);
	tk_committable_init();
	return true;
}

bool
tk_pipeline_load(void)
{
	bool		wanted;

	tk_transaction_begin();
	MemoryContextSwitchTo(pipeline.context);
	tk_watch_prepared_ddl();
	wanted = load_definition();
	tk_transaction_commit();
	MemoryContextSwitchTo(pipeline.context);
	if (wanted)
		load_timelines(&pipeline.remembered);
	return wanted;
}

bool
tk_pipeline_load_for_probes(TkPipelineStateKind *stopped_as)
{
	const TkDefinition *d;
	TkState		state = {0};

	tk_transaction_begin();
	MemoryContextSwitchTo(pipeline.context);
	d = OidIsValid(tk_lock_catalog()) ? tk_definition_by_id(pipeline.entry->pipeline_id) : NULL;
	if (d != NULL && !d->dropping)
		tk_state_load(d, &state);
	if (d != NULL && state.started)
	{
		pipeline.definition = d;
		pipeline.name = d->name;
		load_site();
		load_state(&state);
		load_options(tk_options_of(d), &state);
		load_relayed(d, &state);
		pipeline.conf = tk_apply_compression(tk_server_conf(d), pipeline.options);
		*stopped_as = state.sticky_state != NULL ? tk_state_find(state.sticky_state) : TK_STATE_STOPPED;
	}
	tk_transaction_commit();
	MemoryContextSwitchTo(pipeline.context);
	return pipeline.conf != NULL;
}

void
tk_adapt_interval_to_lag(int64 lag_us)
{
	tk_follow_lag(&pipeline.policy, lag_us, pipeline.transaction_timeout * INT64CONST(1000) / 8);
}
