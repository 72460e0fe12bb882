/*
 * keyless.h
 *	  Updates and deletes the rows of a copy that has no key, without scanning it.
 */
#ifndef TK_RELAY_TAP_KEYLESS_H
#define TK_RELAY_TAP_KEYLESS_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/*
 * kind and body: those of an Update or Delete message.  is_quiet: the pipelines have the change already.  Returns
 * whether the change is dealt with; if not, PostgreSQL has to apply it.
 */
extern bool tk_apply_keyless(const TkStreamedTable *table, char kind, StringInfoData body, bool is_quiet);

#endif							/* TK_RELAY_TAP_KEYLESS_H */
