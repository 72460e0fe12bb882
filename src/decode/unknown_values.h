/*
 * unknown_values.h
 *	  The values that a relay's change lacks: see slots/relay_writes.h.
 */
#ifndef TK_UNKNOWN_VALUES_H
#define TK_UNKNOWN_VALUES_H

#include "postgres.h"

#include "access/xlogreader.h"

#include "decode/tuple_reader.h"

/* What the replay has noted for the next change; NULL: nothing.  Whoever replays that change resets it. */
extern const TkUnknownValues *tk_noted_unknown_values;

/* Is this logical message such a note? */
extern bool tk_is_unknown_values_note(XLogReaderState *record);

/* The replay has come to a message.  Returns false if it is no such note. */
extern bool tk_note_unknown_values(const char *prefix, const char *content, Size size);

/* These two are for a change whose tuples have "unknown".  The second one returns a changed copy. */
extern bool tk_is_unknown_value(const TkTable *table, const TkTuples *tuples, int column);
extern const TkChange *tk_mark_unknown_values(const TkTable *table, const TkTuples *tuples, const TkChange *change);

/* Has the relay read this unknown value at its source, and put it into the new row? */
extern bool tk_is_relayed_value(const TkTable *table, const TkTuples *tuples, int column);

/* Such a DELETE is left out, because a record without a key would stop at a compacted topic.  The relay has warned. */
extern bool tk_deletes_unknown_key(const TkTuples *tuples, const TkChange *change);

#endif							/* TK_UNKNOWN_VALUES_H */
