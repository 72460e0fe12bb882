/*
 * schema.h
 *	  Protects the extension's schema.
 */
#ifndef TK_SERVER_SCHEMA_H
#define TK_SERVER_SCHEMA_H

#include "postgres.h"

/*
 * Hides the extension's tables from logical decoding, from the end of the
 * transaction on.  With "wait", waits for VACUUM and other commands that lock
 * a table.  Otherwise such a table is skipped until the next call.
 */
extern void tk_hide_own_tables(bool wait);

#endif							/* TK_SERVER_SCHEMA_H */
