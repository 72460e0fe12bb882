/*
 * reports.h
 *	  What a relay's apply worker tells the supervisor.
 */
#ifndef TK_RELAY_TAP_REPORTS_H
#define TK_RELAY_TAP_REPORTS_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* The source's OID of the table whose row the worker is changing, or Invalid */
extern Oid	tk_changed_table;

/* From now on this process reports its commits and errors. */
extern void tk_begin_reports(void);

/* The source has begun to stream. */
extern void tk_report_stream(void);

/* The worker has just committed the heartbeat with this number. */
extern void tk_report_heartbeat(int64 number);

/* The worker changes this table's copy now.  NULL: it commits, or follows a migration. */
extern void tk_report_table(const TkStreamedTable *table);

#endif							/* TK_RELAY_TAP_REPORTS_H */
