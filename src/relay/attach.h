/*
 * attach.h
 *	  Attaches a relay to its source, and removes it.
 *
 * The caller holds TK_RELAY_WORK.  The functions commit, unless their comments say otherwise.
 */
#ifndef TK_RELAY_ATTACH_H
#define TK_RELAY_ATTACH_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Creates the relay's subscription, which is disabled, or gives it another connection string.  Doesn't commit. */
extern void tk_store_conninfo(const TkRelay *relay, const char *conninfo);

/* Starts the stream with a new slot.  Afterwards each table has a copy, and the supervisor compares or fills it. */
extern void tk_attach_relay(const TkRelay *relay);

/* Takes all steps of that function, except that the subscription stays disabled.  The caller commits. */
extern void tk_prepare_stream(const TkRelay *relay);

/* The same after the source has invalidated the slot, which has delivered all changes up to the time "since". */
extern void tk_prepare_renewed_stream(const TkRelay *relay, const char *since);

/* The second function returns when the apply worker has ended. */
extern void tk_start_subscription(const TkRelay *relay);
extern void tk_stop_subscription(const TkRelay *relay);

/* Gives the subscription the table of messages, without which it doesn't start, or takes it away.  Doesn't commit. */
extern void tk_subscribe_to_messages(const TkRelay *relay, bool applies);

/* Removes the relay on both sides.  If the source's part fails, a WARNING says what to run there. */
extern void tk_remove_relay(const TkRelay *relay);

/* The same for a relay whose creation has failed.  If the source's part fails, returns the error, and keeps it. */
extern const ErrorData *tk_try_remove_relay(const TkRelay *relay);

/* Gives a new relay the objects and the slot of a lost one, and makes its copies.  The caller commits. */
extern void tk_adopt_relay(TkRelay *relay);

/* The stream begins anew at this position of the source, so no heir may pass over later transactions.  Commits. */
extern void tk_forget_later_positions(const TkRelay *relay, XLogRecPtr position);

/* Installs the relay's objects at the source, or checks the user's publications.  Stores the relay's role there. */
extern void tk_prepare_source(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_ATTACH_H */
