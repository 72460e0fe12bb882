/*
 * edited.h
 *	  Tells whether DDL has changed the pipeline in a way that concerns the table under comparison.
 */
#ifndef TK_VERIFY_EDITED_H
#define TK_VERIFY_EDITED_H

#include "verify/comparison.h"

/* Must a new process compare the table, because this one has loaded an older definition?  Needs a transaction. */
extern bool tk_has_old_definition(TkComparison *c);

#endif							/* TK_VERIFY_EDITED_H */
