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

/* Notes a TRUNCATE, or a change that isn't sent.  A row that it may have ended must not come again. */
extern void tk_doubt_key_holders(Relation leaf, TkOperation operation);

/* The transaction has ended. */
extern void tk_reset_key_holders(void);

#endif							/* TK_KEY_HOLDERS_H */
