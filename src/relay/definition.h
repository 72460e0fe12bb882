/*
 * definition.h
 *	  The relay of this database: its row in kafka.relay, its subscription, and the locks on it.
 */
#ifndef TK_RELAY_DEFINITION_H
#define TK_RELAY_DEFINITION_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "relay/conninfo.h"

/* The defaults of a relay's options: of those that only the relay knows, and of those that its source knows too */
#define TK_RELAY_OWN_DEFAULTS \
	"{\"store\": \"auto\", \"confirm\": \"kafka\", \"adopt\": true, \"trust_table_owners\": false}"
#define TK_RELAY_DEFAULT_OPTIONS \
	"{\"children\": true, \"event_triggers\": true, \"computed_columns\": true, \"generated_columns\": true, " \
	"\"set_replica_identity\": null}"

/* A relay that reaches its source sends a heartbeat this often. */
#define TK_HEARTBEAT_MS 2000

/* The options are always in the form in which jsonb prints them. */
#define tk_uses_event_triggers(relay) \
	((relay)->publications == NULL && strstr((relay)->options, "\"event_triggers\": true") != NULL)

typedef struct TkRelay
{
	const char *name;
	const char *prefix;			/* names the slot, the subscription, and the schema on both sides */
	const char *id;
	const char *include;
	const char *exclude;		/* or NULL */
	const char *options;		/* those that the source knows too, as JSON with the defaults */
	const char *old_defaults;	/* those among them that an earlier release has had as defaults */
	const char *store;			/* that option as JSON, if a call has given it */
	const char *publications;	/* the option "publication" as JSON; NULL: the relay has objects at its source */
	const char *role;			/* with which it logs in at the source; NULL: that is the administrator */
	bool		created;
	bool		confirms_kafka;
	bool		trusts_owners;	/* the option trust_table_owners */
	bool		adopts;			/* it takes the slot of a lost relay, and has not passed that slot's backlog yet */
	bool		awaits_heirs;	/* ... and its stream must not begin yet */
	const char *given;			/* in create_relay(): the options of the call */
	const char *inherited;		/* ... and all old defaults of the lost relay that the call doesn't name */
	const char *allowed_publications;	/* ... and the option allow_publications as JSON, or NULL */
	const char *lost;			/* ... and the relay that it has found in Kafka (note_keeping.h), or NULL */
	const char *kept;			/* the OIDs of the tables that are wanted under any name; NULL: those with copies */
	XLogRecPtr	backlog_end;
	XLogRecPtr	sent_until;		/* all lost pipelines have sent the backlog up to here */
	bool		is_released;	/* it has no stream while its source is upgraded */
	Oid			subscription;	/* Invalid: somebody has dropped it */
	const char *conninfo;
	TkLogin		login;
	bool		enabled;
	bool		attached;		/* the subscription applies the source's messages */
} TkRelay;

typedef enum TkRelayLock
{
	TK_RELAY_WORK = 1,			/* held by the one process that may change the relay or its source */
	TK_RELAY_CREATOR			/* held by create_relay() until it returns */
} TkRelayLock;

/* Returns NULL if the database has no relay.  Needs a transaction. */
extern TkRelay *tk_load_relay(void);

/* Returns a relay that isn't stored, with TK_RELAY_DEFAULT_OPTIONS. */
extern TkRelay *tk_make_relay(const char *name);

/* Puts old defaults over the relay's options.  Passes over those that only the relay knows. */
extern void tk_keep_old_defaults(TkRelay *relay, const char *old_defaults);

/* Raises an error unless the database has a relay of this name. */
extern TkRelay *tk_require_relay(const char *name);

/* Has this session compared its patterns and options with the lost relay's (docker/kafka_relay/lost_relay.py)? */
extern bool tk_takes_other_settings(void);

/* The locks last until they are released, or until a transaction is aborted. */
extern bool tk_try_lock_relay(TkRelayLock lock);
extern void tk_unlock_relay(TkRelayLock lock);

/* Commits, and begins the next transaction, in a procedure or in the supervisor.  Keeps the memory context. */
extern void tk_relay_commit(void);

#endif							/* TK_RELAY_DEFINITION_H */
