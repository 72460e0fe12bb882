/*
 * old_records.h
 *	  Withdraws the warning late_mask when Kafka has dropped the records from before the mask.
 */
#ifndef TK_OLD_RECORDS_H
#define TK_OLD_RECORDS_H

#include "kafka/wire/kafka_markers.h"

/* Call this often, outside of a transaction.  rpc: NULL if Kafka can't be asked. */
extern void tk_watch_old_records(TkRpc *rpc);

#endif							/* TK_OLD_RECORDS_H */
