/*
 * protected_keys.h
 *	  Tells by a stale key's records whether auto_repair must keep it.
 */
#ifndef TK_PROTECTED_KEYS_H
#define TK_PROTECTED_KEYS_H

#include "verify/comparison.h"

/* Call this in each round, since the worker may write its first record meanwhile.  Without it no key is protected. */
extern void tk_load_protections(TkComparison *c);

/* Call this for the table's rows, before any key is found stale. */
extern void tk_note_key_form(TkComparison *c, const TkItem *row);

/* Returns why the key of this record must stay, or NULL. */
extern const char *tk_explain_protection(TkComparison *c, const TkItem *record);

#endif							/* TK_PROTECTED_KEYS_H */
