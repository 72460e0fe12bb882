/*
 * settings.h
 *	  Keeps the settings of both servers, their databases and their roles from changing what a relay does.
 */
#ifndef TK_RELAY_SETTINGS_H
#define TK_RELAY_SETTINGS_H

#include "postgres.h"

/* Return the statements for a session at the source, and for the walsender of the stream. */
extern char *tk_pin_source_session(void);
extern char *tk_pin_walsender(int receiver_timeout_ms);

/* For a session that reads the source's rows.  Returns the level with which AtEOXact_GUC() restores its settings. */
extern int	tk_pin_formats(void);

/* For the supervisor and for the apply worker, once they have their database */
extern void tk_pin_relay_process(void);
extern void tk_pin_apply_worker(void);

#endif							/* TK_RELAY_SETTINGS_H */
