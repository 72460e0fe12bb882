/*
 * functions.h
 *	  Requests to a pipeline's worker, shared by functions.c and definition.c.
 *	  All need SPI.
 */
#ifndef TK_FUNCTIONS_H
#define TK_FUNCTIONS_H

#include "postgres.h"

#include "fmgr.h"
#include "utils/array.h"

#include "server/catalog/catalog.h"
#include "server/pg_compat.h"
#include "server/runtime/registry.h"

/*
 * Changes a definition's flags and returns its new generation.  set: a
 * constant list of assignments.  Must be called in a privileged section.
 */
extern int64 tk_update_definition(int32 pipeline_id, const char *set, bool dropping_too);

/* Tells whether the caller may see the state and the reason of a pipeline that belongs to this role. */
extern bool tk_may_see(Oid owner);

/* Enters a committed change of the definition in the registry, where the launcher and the worker see it. */
extern TkPipelineEntry *tk_request(const TkDefinition *d, int64 generation, bool wanted, bool gone);

/* Waits until the slot is durable, and for a limited time for Kafka.  Raises an error if the pipeline has stopped. */
extern void tk_await_start(TkPipelineEntry *entry, const TkDefinition *d);

/*
 * To be called in PG_CATCH() after a new pipeline's definition was committed.
 * Removes the pipeline unless its slot is durable.  Then raises the original
 * error, with a detail that says what is left.  context: a memory context that
 * outlives transactions.
 */
pg_noreturn extern void tk_creation_failed(const TkDefinition *d, MemoryContext context);

/*
 * Returns true if there is nothing to wait for, because of the mode development.  Raises the errors that a migration
 * would get in production.  "pipeline" is the number of the argument with the name.
 */
extern bool tk_skip_waiting(FunctionCallInfo fcinfo, const char *function, int pipeline);

/*
 * Raises an error if the caller can't wait for Kafka now.  Returns the deadline of the argument with the number
 * "timeout"; 0: there is none.  This function and the next one need no SPI.
 */
extern int64 tk_begin_waiting(FunctionCallInfo fcinfo, const char *function, int timeout);

/* Waits as kafka.wait_for() does for all that is flushed now.  Returns false at the deadline. */
extern bool tk_await_all_sent(const char *name, int64 give_up);

/* The same for a position, without a deadline. */
extern void tk_await_position(const char *name, XLogRecPtr position);

/* Asks the worker for a checkpoint that covers a flushed position, and for word when consumers can see it. */
extern void tk_ask_to_send(TkPipelineEntry *entry, XLogRecPtr position);

/* definition.c */
extern TkDefinition *tk_adopt_definition(const TkDefinition *d);

/*
 * Takes the option "tables" out of a new pipeline's options: an object that has
 * the options of some tables, by their names.  Returns a List of TkTableChoice,
 * in the order of their OIDs.
 */
extern List *tk_take_table_choices(Jsonb **options, const char *pipeline);

/* Checks the other options of a new pipeline, and returns them as they are stored. */
extern Jsonb *tk_complete_new_options(Jsonb *options, const char *pipeline);

/* Returns the OIDs in the argument "tables".  Raises an error if one is null or repeated. */
extern List *tk_list_given_tables(const char *pipeline, ArrayType *array);

/*
 * Tells whether a new pipeline gets a table because the option "tables" has these options for it.  Raises an error if
 * the table can't have any.  published: the set of the tables that were given, or that a user's publication has.
 */
extern bool tk_choice_adds_table(const TkDefinition *d, const List *published, Oid relid, Jsonb *options);

/* Returns the options that a List of TkTableChoice has for a table, or else an empty object. */
extern Jsonb *tk_chosen_options(const List *choices, Oid relid);

/*
 * Raises an error if the pipeline's transactional ids could be another one's, which
 * it would fence.  pipeline_id: 0 = a new one.
 */
extern void tk_check_prefix(const TkPipelineOptions *options, const char *pipeline, int32 pipeline_id);

/* The definition of a pipeline that the caller may change, its row locked against a second change. */
extern TkDefinition *tk_locked_definition(const char *name);

/* The same without waiting; NULL: another session has locked it. */
extern TkDefinition *tk_try_locked_definition(const char *name);

/* Waits until no other session has locked it. */
extern void tk_await_definition(const char *name);

/* survey.c: warns if Kafka will refuse the options that a call gives.  Call it before taking locks.  Needs SPI. */
extern void tk_warn_of_refused_options(const TkDefinition *d, Jsonb *given);

#endif							/* TK_FUNCTIONS_H */
