/*
 * detached.h
 *	  Remembers from which tables a former partition was detached, for the pipelines that exclude one of them.
 *
 * No function needs SPI or a pipeline in the database.
 */
#ifndef TK_DETACHED_H
#define TK_DETACHED_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* The table has just left this parent. */
extern void tk_remember_detach(Oid relid, Oid parent);

/* Follows renamed and dropped tables.  Reads the notes of touched.h without taking them. */
extern void tk_follow_detached_names(void);

/* Does the pipeline's option exclude match a table from which this one was detached? */
extern bool tk_has_left_excluded(const TkDefinition *d, Oid relid);

#endif							/* TK_DETACHED_H */
