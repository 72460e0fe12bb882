/*
 * protected_keys.h
 *	  Tells by a stale key's records whether auto_repair must keep it.
 */
#ifndef TK_PROTECTED_KEYS_H
#define TK_PROTECTED_KEYS_H

#include "own_catalog/rows.h"
#include "verify/comparison.h"

/* Call this in each round, since the worker may write its first record meanwhile.  Without it no key is protected. */
extern void tk_load_protections(TkComparison *c);

/* Call this for the table's rows, before any key is found stale. */
extern void tk_note_key_form(TkComparison *c, const TkItem *row);

/* Returns why the key of this record must stay, or NULL. */
extern const char *tk_explain_protection(TkComparison *c, const TkItem *record);

/* Was the record in the topic before the pipeline's first one? */
extern bool tk_is_earlier_record(const TkComparison *c, const TkItem *record);

/* Has the record's key other fields, or values of other types, than the keys of the table's rows? */
extern bool tk_has_old_key_form(const TkComparison *c, const TkItem *record);

/* Reads a column with offsets in a row of kafka.written_topic.  The row may be NULL. */
extern TkOffsets tk_load_offsets(const TkRow *topic, const char *column);

#endif							/* TK_PROTECTED_KEYS_H */
