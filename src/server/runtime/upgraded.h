/*
 * upgraded.h
 *	  What becomes of pipelines in the new server after pg_upgrade.
 */
#ifndef TK_UPGRADED_H
#define TK_UPGRADED_H

#include "server/catalog/catalog.h"

/*
 * Lets this server take over the pipelines that pg_upgrade has brought, and
 * stops them in the state "upgraded".  There may be none.  To be called in a
 * transaction with SPI, as superuser.  elevel: for the message that this is not
 * possible yet.
 */
extern void tk_take_over_upgraded(int elevel);

/*
 * Tells the user which rows are missing in Kafka because pg_upgrade has brought no
 * replication slot.  To be called when the pipeline has a new slot.
 */
extern void tk_report_unsent_rows(const TkDefinition *definition);

#endif							/* TK_UPGRADED_H */
