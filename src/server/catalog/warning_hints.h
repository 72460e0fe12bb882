/*
 * warning_hints.h
 *	  The hints of warnings, whose statements run as they stand.
 */
#ifndef TK_WARNING_HINTS_H
#define TK_WARNING_HINTS_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "server/catalog/warning_kinds.h"

/*
 * advice: for a lasting condition or a subscription the whole hint.  For other kinds the sentences that say what to do
 * before their remedy, or NULL.  Needs SPI, in a privileged section.
 */
extern const char *tk_make_warning_hint(const TkDefinition *d, TkWarningKind kind, Oid table, const char *advice);

/* Returns the statement that dismisses this warning and no other. */
extern const char *tk_propose_dismissal(const TkDefinition *d, TkWarningKind kind, Oid table);

/* Does the warning say that events of an outbox are missing?  Its kind has another remedy then. */
extern bool tk_lacks_events(const TkDefinition *d, TkWarningKind kind, Oid table);

#endif							/* TK_WARNING_HINTS_H */
