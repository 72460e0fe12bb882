/*
 * connection.h
 *	  A connection to a relay's source.
 *
 * Each wait serves interrupts.  The source's errors are raised with their SQLSTATE, and no message has a password.
 */
#ifndef TK_RELAY_CONNECTION_H
#define TK_RELAY_CONNECTION_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "relay/conninfo.h"
#include "relay/rows.h"

typedef struct TkSource TkSource;

/* A wait calls it at least so often.  It may raise an error, and use another connection. */
typedef void (*TkTick) (void);

#define TK_TICK_MS 100

/* From this version on, a source's standbys can keep a copy of a slot. */
#define TK_FAILOVER_SLOT_VERSION 170000

/* SQL that names this run of the source's server, and the database.  A clone or a standby has another name. */
#define TK_SERVER_NAME \
	"(SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', oid) FROM pg_database " \
	"WHERE datname = current_database())"
#define TK_NAME_SERVER "SELECT " TK_SERVER_NAME

/* SQL for the position up to which the source's stream can go.  A standby decodes only what it has replayed. */
#define TK_WAL_END "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END"

/* The connection is closed with the current memory context at the latest.  tick may be NULL. */
extern TkSource *tk_connect_source(const char *conninfo, TkLogin login, bool replication, TkTick tick);
extern void tk_close_source(TkSource *source);
extern bool tk_is_source_open(const TkSource *source);
extern int	tk_source_version(const TkSource *source);
extern bool tk_is_standby(TkSource *source);
extern int	tk_source_pid(const TkSource *source);

/* Without arguments, sql may have several statements.  Returns the rows of the last query among them. */
extern TkTextRows tk_source_query(TkSource *source, const char *sql, int nargs, const char *const *args);

/* Runs a query of the catalog on any connection.  It is planned only once for each name. */
extern TkTextRows tk_query_catalog(TkSource *source, const char *name, const char *sql, int nargs,
								   const char *const *args);

/* After an error: rolls the transaction back, or closes the connection if a statement is still running. */
extern void tk_abort_at_source(TkSource *source);

/* Runs COPY ... TO STDOUT.  The second function returns 0 at its end. */
extern void tk_begin_source_copy(TkSource *source, const char *sql);
extern int	tk_read_source_copy(TkSource *source, char *buffer, int size);

/*
 * On a replication connection: creates a slot, and begins a transaction that sees exactly the transactions that commit
 * before the returned position.  That waits for the source's open transactions.
 */
extern XLogRecPtr tk_create_source_slot(TkSource *source, const char *name, bool temporary);

/* On a replication connection: names the cluster and the database, in which the source's OIDs hold. */
extern const char *tk_name_source_cluster(TkSource *source);

extern XLogRecPtr tk_parse_lsn(const char *text);

#endif							/* TK_RELAY_CONNECTION_H */
