/*
 * key_holders.h
 *	  Remembers which rows of a transaction hold a key that isn't unique at each moment.
 */
#ifndef TK_KEY_HOLDERS_H
#define TK_KEY_HOLDERS_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/*
 * Notes a change that was sent, of a table whose TkKeyRisks say "shared".  Returns true if it has deleted a key that
 * another row holds.  Then "holder" is a change that sends this row again.  Both changes are unmasked.
 */
extern bool tk_track_key(const TkTable *table, const TkTuples *tuples, const TkChange *change, TkChange *holder);

/* Forgets the table's rows if its description has changed, because they may end unseen now.  Precedes each change. */
extern void tk_review_key_holders(const TkTable *table);

/* Notes a change that is left out.  A row that it may have ended must not come again. */
extern void tk_doubt_key_holders(const TkTuples *tuples);

/* Forgets the rows of this table, because any of them may have ended. */
extern void tk_forget_key_holders(Oid relid);

/* The transaction has ended. */
extern void tk_reset_key_holders(void);

#endif							/* TK_KEY_HOLDERS_H */
