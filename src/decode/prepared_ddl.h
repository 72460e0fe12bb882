/*
 * prepared_ddl.h
 *	  Restarts the worker at the COMMIT PREPARED of DDL that has changed a pipeline's definition.
 */
#ifndef TK_PREPARED_DDL_H
#define TK_PREPARED_DDL_H

#include "postgres.h"

#include "access/xlogreader.h"

/* To be called in the transaction that loads the definition, before it does. */
extern void tk_watch_prepared_ddl(void);

/* To be called before a record is decoded.  Doesn't return if the worker must load its definition again. */
extern void tk_check_prepared_ddl(XLogReaderState *record);

#endif							/* TK_PREPARED_DDL_H */
