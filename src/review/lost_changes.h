/*
 * lost_changes.h
 *	  Judges the changes that a pipeline is about to give up, asks for their repair, and warns of them.
 *
 * All functions go by today's catalog.  They need SPI, and a privileged section or a worker.
 */
#ifndef TK_LOST_CHANGES_H
#define TK_LOST_CHANGES_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "pipelines/definitions.h"

/* A table with the name that it had when a change was made.  It may have another one now, or be gone. */
typedef struct TkPastTable
{
	Oid			relid;
	NameData	schema;
	NameData	name;
} TkPastTable;

/* Changes of one kind, as the catalog of their time describes them.  The struct has no padding, so it can be hashed. */
typedef struct TkLostChanges
{
	TkPastTable leaf;			/* it has the rows */
	TkPastTable root;			/* they are sent under its name */
	int16		operation;		/* a TK_OP_* bit */
	int16		of_outbox;		/* a boolean */
} TkLostChanges;

/* Returns why the pipeline must not give up the changes, as a clause; NULL: it may.  topics: see restorable.h. */
extern const char *tk_judge_lost_changes(const TkDefinition *d, const TkLostChanges *changes, const List *topics);

/* The pipeline will never send these TkLostChanges, which have committed in this time.  Asks for their repair. */
extern void tk_warn_of_shed_changes(const TkDefinition *d, const List *changes, TimestampTz since, TimestampTz until);

/* Only stores the lasting warning, for sent tables that get their repair in another way.  "cause" is a clause. */
extern void tk_store_lost_versions(const TkDefinition *d, const List *tables, TimestampTz since, TimestampTz until,
								   const char *cause);

/* Writes the WARNING about that into the log. */
extern void tk_log_lost_versions(const TkDefinition *d, TimestampTz since, TimestampTz until, const char *cause);

#endif							/* TK_LOST_CHANGES_H */
