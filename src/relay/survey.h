/*
 * survey.h
 *	  Finds the migrations that no event trigger has reported, and has the copies follow them.
 */
#ifndef TK_RELAY_SURVEY_H
#define TK_RELAY_SURVEY_H

#include "postgres.h"

#include "relay/definition.h"
#include "relay/entry.h"

/*
 * Compares the two catalogs if that is due, or if a session has asked for it.  is_current: the stream flows, and is
 * near the source.  May commit the caller's transaction.
 */
extern void tk_survey_source(const TkRelay *relay, bool is_asked, bool is_current);

/* Follows the migrations that only an error of the apply worker shows. */
extern void tk_follow_failed_table(const TkRelay *relay, const TkApplyError *error);

#endif							/* TK_RELAY_SURVEY_H */
