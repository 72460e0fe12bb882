/*
 * later_changes.h
 *	  Tells whether the queued changes after an UPDATE have replaced the values that it has left unchanged.
 */
#ifndef TK_RELAY_TAP_LATER_CHANGES_H
#define TK_RELAY_TAP_LATER_CHANGES_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "replication/logicalproto.h"

/* An Update message.  A column's "place" is its index in the table's Relation message. */
typedef struct TkUpdateMessage
{
	LogicalRepRelId table;
	bool		has_old;
	LogicalRepTupleData old;
	LogicalRepTupleData new;
} TkUpdateMessage;

extern void tk_read_update_message(StringInfoData body, TkUpdateMessage *update);

/* Returns the new row's value at this place, or NULL if it is null or the message lacks it. */
extern const char *tk_find_new_text(const TkUpdateMessage *update, int place);

/* Returns the places of the values that the message lacks. */
extern Bitmapset *tk_list_lacking_places(const TkUpdateMessage *update);

/* What the queue shows of the time after an UPDATE */
typedef struct TkLaterChanges
{
	bool		has_replaced;	/* a change may have replaced one of the values, or the row, or the table's
								 * columns */
	bool		has_migration;	/* the table may have had one, during which the source needn't publish updates */
	bool		has_own_migration;	/* ... in the UPDATE's own transaction */
	bool		has_commit;		/* the queue has the whole rest of the UPDATE's transaction */
	XLogRecPtr	complete_until; /* it has all later transactions that have committed before this position */
} TkLaterChanges;

/* The UPDATE must be the message that was taken from the queue last, and must lack values. */
extern TkLaterChanges tk_find_later_changes(const TkUpdateMessage *update);

extern void tk_forget_later_changes(void);

#endif							/* TK_RELAY_TAP_LATER_CHANGES_H */
