/*
 * archives.h
 *	  Keeps the existing rows of a swap's old table out of the topic of its new name.
 *
 * All functions need SPI, in a privileged section.
 */
#ifndef TK_ARCHIVES_H
#define TK_ARCHIVES_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* A successor has taken over the topic of this table, which may be dropped or have left the pipeline. */
extern void tk_make_archive(const TkDefinition *d, Oid relid);

/* Does the table's topic lack its existing rows for that reason? */
extern bool tk_is_archive(const TkDefinition *d, Oid relid);

/* Has a rename in this transaction given the table a topic that lacks its rows? */
extern bool tk_has_just_moved(const TkDefinition *d, Oid relid);

#endif							/* TK_ARCHIVES_H */
