/*
 * emitted.h
 *	  Passes the messages of pg_logical_emit_message() at the source to the pipelines that have the option "messages".
 */
#ifndef TK_RELAY_TAP_EMITTED_H
#define TK_RELAY_TAP_EMITTED_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* Before the stream, and in a transaction: shall the stream have such messages? */
extern bool tk_wants_emitted_messages(void);

/* To be called after each read from the stream.  Ends the worker if the answer above has changed. */
extern void tk_follow_message_options(void);

/* Takes the body of pgoutput's Message. */
extern void tk_pass_emitted_message(StringInfo body);

#endif							/* TK_RELAY_TAP_EMITTED_H */
