/*
 * relay_copies.h
 *	  What pipelines know of a relay: that a table is a copy which may not equal its source at present.
 */
#ifndef TK_RELAY_COPIES_OF_CATALOG_H
#define TK_RELAY_COPIES_OF_CATALOG_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* The names of a relay's subscription, slot and schemas are this and the relay's name. */
#define TK_RELAY_PREFIX "kafka_relay_"

#define tk_is_relay_subscription(name) (strncmp(name, TK_RELAY_PREFIX, strlen(TK_RELAY_PREFIX)) == 0)

/* The relay's part in scouts and in verifications.  The first returns false if the scout must be repeated. */
extern bool (*tk_relay_scout_hook) (void);
extern void (*tk_relay_verify_hook) (Oid table);

/* Is any copy about to be compared or to get new rows?  Only this function needs SPI. */
extern bool tk_is_relay_mending(void);

extern bool tk_has_relay(void);

/* Within CREATE TABLE: may the table be a copy that gets rows which the stream lacks? */
extern bool tk_may_fill_new_copy(void);

/* Raises an error about a value of this option if the database has a relay.  "what" names the pipeline. */
extern void tk_refuse_on_relay(const char *option, const char *what, const char *detail);

/* To be called when kafka.relay is dropped.  Raises an error if it has a row. */
extern void tk_refuse_to_drop_relay(void);

extern bool tk_is_relay_copy(Oid relid);

/* Is it a copy, or being created as one?  Only for hints, because any session can make this true. */
extern bool tk_is_altered_at_source(Oid relid);

/* Returns the words that follow a step of a hint which changes the table: none, or for a copy where to take it. */
extern const char *tk_where_to_alter(Oid relid);

/* Returns a hint that alters this table, and adds where to do that if the table is a copy. */
extern const char *tk_direct_hint_to_source(Oid relid, const char *hint);

/* Is it a copy whose source publishes only inserts, whatever replica identity the copy has? */
extern bool tk_gets_only_inserts(Oid relid);

/* Names an index that such a table has at the source, and that could be its replica identity.  NULL: there is none. */
extern const char *tk_find_spare_index(Oid relid);

/* Is it a copy whose table at the source has a primary key or a replica identity among these columns? */
extern bool tk_is_unique_at_source(Oid relid, const List *columns);

/* Is one of these tables a copy that awaits a comparison or new rows?  Then it may lack rows that the source has. */
extern bool tk_has_doubted_copy(const List *relids);

/* For ATTACH and INHERIT: is it a copy that may be empty although its table at the source has rows? */
extern bool tk_may_lack_source_rows(Oid relid);

/* Have ranges written to the copy since it was last right?  Then it may have rows that are newer than the stream. */
extern bool tk_has_fetched_ranges(Oid relid);

/*
 * A copy whose rows may be wrong or newer than the stream has no snapshot, until the pipeline has carried out the
 * request that the end of its doubt may have left.
 */
extern bool tk_must_snapshot_await_relay(int32 pipeline_id, Oid relid);

/* Is the table a stored copy that the relay has yet to fill? */
extern bool tk_awaits_first_rows(Oid relid);

/* Returns a transaction that has committed after the quiet writes of all settled doubts.  Invalid: no stored copy. */
extern TransactionId tk_find_copy_writer(Oid relid);

/* Returns why the relay can't copy the table, and sets *hint.  NULL: it can, or the table is no copy. */
extern const char *tk_find_copy_obstacle(Oid relid, const char **hint);

/* Names the generated columns of a copy's table, which the copy lacks.  NULL: it has none, or is no copy. */
extern const char *tk_list_uncopied_columns(Oid relid);

/* Returns "updates", "deletes" or "updates and deletes" if the user's publication lacks these for a copy, or NULL. */
extern const char *tk_find_unpublished_changes(Oid relid, const char **hint);

typedef struct TkUnpublishedColumn
{
	const char *name;
	List	   *inputs;			/* the names of the columns from which it is computed */
	bool		is_coming;		/* the source has it already, and another column of the copy may have its name */
	bool		is_renamed;		/* it is its only input, under a new name */
} TkUnpublishedColumn;

/* Returns the same columns as TkUnpublishedColumns, and those that the copy is about to get. */
extern List *tk_list_uncopied_generated(Oid relid);

/* Returns the generated columns that the relay would copy from a source of version 18, as TkUnpublishedColumns. */
extern List *tk_list_unpublished_generated(Oid relid);

#define TK_GENERATED_HINT "Let consumers compute these values, or use ordinary columns at the source."

/* Has the column the domain that stands for a type which the relay lacks?  Records omit it.  Works in decoding too. */
extern bool tk_has_missing_type(Oid relid, int number);

/* Returns how the relay gets the types that a copy lacks.  NULL: it lacks none, or the table is no copy. */
extern const char *tk_propose_missing_types(Oid relid);

#endif							/* TK_RELAY_COPIES_OF_CATALOG_H */
