/*
 * survey.h
 *	  Finds the source's migrations in its catalog, and has the copies follow them.
 */
#ifndef TK_RELAY_SURVEY_H
#define TK_RELAY_SURVEY_H

#include "postgres.h"

#include "relay/definition.h"
#include "relay/entry.h"

/* Discards the readings of earlier rounds.  No session gets an answer until the next survey has replaced them. */
extern void tk_begin_surveys(const TkRelay *relay);

/* Returns the milliseconds until the next survey, or 0 if one is due or a session has asked for one. */
extern long tk_ms_until_survey(const TkRelayState *state);

/*
 * Compares the source's catalog with the copies, and queues what differs for the apply worker.  is_current: the stream
 * flows, and is near the source.  Commits the caller's transaction.
 */
extern void tk_survey_source(const TkRelay *relay, bool is_current);

/* Stores which tables "exclude" keeps out at present.  Each survey does so after a migration. */
extern void tk_note_excluded_tables(const TkRelay *relay);

/* For a session whose heartbeat has arrived after a survey: have the copies followed all that this survey has found? */
extern bool tk_is_survey_followed(void);

/* Follows the migrations that only an error of the apply worker shows. */
extern void tk_follow_failed_table(const TkRelay *relay, const TkApplyError *error);

#endif							/* TK_RELAY_SURVEY_H */
