/*
 * warning_messages.h
 *	  Tells the client at the commit of the warnings that its transaction leaves.
 */
#ifndef TK_WARNING_MESSAGES_H
#define TK_WARNING_MESSAGES_H

#include "postgres.h"

#include "base/warning_kinds.h"
#include "own_catalog/rows.h"
#include "pipelines/definitions.h"

/* A background worker has no client, and writes to the log at once. */
extern void tk_queue_warning_message(const TkDefinition *d, TkWarningKind kind, Oid table, const char *reason,
									 const char *hint, bool own_remedy, bool has_first_step);

/* Will a NOTICE say that one of these plans settles the warning?  No hint proposes that then. */
typedef bool (*TkIsSettled) (const List *plans, int32 pipeline_id, Oid table, TkWarningKind kind);

/* To be called before the commit or PREPARE.  Gives one WARNING for each pipeline and kind. */
extern void tk_send_warning_messages(TkIsSettled is_settled, const List *plans);

/* Returns the rows of kafka.warning, as TkRow, that make up one row of the view. */
extern List *tk_find_warnings(int32 pipeline_id, Oid table, TkWarningKind kind);

/* Returns the TkWarningTrait bits of such a row. */
extern int	tk_load_traits(const TkRow *warning);

#endif							/* TK_WARNING_MESSAGES_H */
