/*
 * kafka_call.h
 *	  A request to a cluster over our own connections, repeated until it is
 *	  answered.  Only files of this directory use this header.
 *
 * A call looks like this:
 *
 *	  tk_call_begin(&call, ...);
 *	  do
 *		  step = ...;		connects, fills rpc->body, sends it and reads the answer
 *	  while (step == TK_STEP_AGAIN && tk_call_again(&call));
 *	  return call.error->status;
 */
#ifndef TK_KAFKA_CALL_H
#define TK_KAFKA_CALL_H

#include "kafka/wire/kafka_connection.h"
#include "kafka/wire/kafka_journal.h"

#define TK_CONNECTIONS_MAX	8	/* kept open; a new one replaces the least recently used */
#define TK_COORDINATORS_MAX	64	/* remembered; a new one replaces the oldest */

/* Largest answers, for TkApi */
#define TK_SMALL_ANSWER		65536
#define TK_LARGE_ANSWER		(8 * 1024 * 1024)

typedef struct TkCoordinator
{
	char	   *transactional_id;	/* NULL: this entry is free */
	TkServer	server;
} TkCoordinator;

struct TkRpc
{
	TkNet		net;
	TkConnection connections[TK_CONNECTIONS_MAX];
	uint64_t	clock;
	int			next_server;	/* index of the bootstrap server to ask next */
	TkCoordinator coordinators[TK_COORDINATORS_MAX];
	int			next_coordinator;
	TkBuffer	body;
	TkJournal	journal;		/* of the latest attempt of the latest call */
	bool		resumes;		/* the next call continues the latest one */
	int			backoff_ms;		/* the latest pause of the call, or of those that it resumes */
	int			round_trip_ms;	/* to the broker of the newest connection */
	bool		discounts;		/* see tk_rpc_discount_distance() */
	int64_t		discounted_ms;
};

/* The state of one call */
typedef struct TkCall
{
	struct TkRpc *rpc;
	const char *what;			/* describes the call in messages */
	TkDeadline	deadline;
	bool		hurried;		/* a broken connection has already been replaced once without a pause */
	bool		stale;			/* the connection that just broke had worked before */
	bool		opening;		/* the latest attempt has ended while a connection was being opened */
	TkClient	last;			/* the problem of the previous attempt */
	TkKafkaError *error;
	TkKafkaError unwanted;		/* used if the caller passed no "error" */
} TkCall;

typedef enum TkStep
{
	TK_STEP_DONE,
	TK_STEP_AGAIN,				/* try again; net.trouble has the reason */
	TK_STEP_STOP				/* call->error is set */
} TkStep;

typedef struct TkBroker
{
	int32_t		id;
	TkServer	server;
} TkBroker;

extern void tk_call_begin(TkCall *call, struct TkRpc *rpc, const char *what, const TkKafkaWait *wait, TkKafkaError *error);

/*
 * Prepares another attempt after TK_STEP_AGAIN.  Returns true while there is time
 * left to try again.  Otherwise returns false, and call->error is set.
 */
extern bool tk_call_again(TkCall *call);
extern int	tk_call_left_ms(const TkCall *call);

/* Return an open connection to the server, or to any broker, or NULL after a problem. */
extern TkConnection *tk_call_connect(TkCall *call, const TkServer *server, int limit_ms);
extern TkConnection *tk_call_connect_any(TkCall *call);

/*
 * Sends rpc->body and waits for the answer.  Returns false after a problem.  A request that the broker doesn't know is
 * not sent, and tk_call_again() then ends the call as FATAL with RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION.
 */
extern bool tk_call_send(TkCall *call, TkConnection *c, const TkApi *api, TkAnswer *answer);

/* Sends rpc->body to any broker and waits for the answer.  Returns the connection, or NULL after a problem. */
extern TkConnection *tk_call_ask_any(TkCall *call, const TkApi *api, TkAnswer *answer);

/* Accepts an answer only if it was read completely and without an error. */
extern bool tk_call_accept(TkCall *call, TkConnection *c, const TkApi *api, const TkAnswer *answer);

/* Handles a broker's error code, which is not 0.  "acl" names the permission that the request needs. */
extern TkStep tk_call_refused(TkCall *call, const TkConnection *c, const TkApi *api, int code, const char *acl);

/*
 * Finds the coordinator of a transactional id, connects to it, sends "body" (which must not be rpc->body) and waits
 * for the answer.  *c is set to the connection.
 */
extern TkStep tk_call_ask_coordinator(TkCall *call, const char *id, const TkApi *api, const TkBuffer *body,
									  TkConnection **c, TkAnswer *answer);

/* Like tk_call_refused(), but it also forgets a coordinator that has moved. */
extern TkStep tk_call_coordinator_refused(TkCall *call, const char *id, const TkConnection *c, const TkApi *api,
										  int code, const char *acl);

/* Copies an address that a broker has sent.  Returns false if it is impossible. */
extern bool tk_call_read_server(TkServer *server, const char *host, size_t len, int32_t port);

/* Asks for the cluster's brokers and for the id of its controller.  The caller frees the array, also after a problem. */
extern TkStep tk_call_brokers(TkCall *call, TkBroker **brokers, int *nbrokers, int32_t *controller);

#endif							/* TK_KAFKA_CALL_H */
