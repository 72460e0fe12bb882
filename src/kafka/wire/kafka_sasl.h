/*
 * kafka_sasl.h
 *	  Authenticates a connection by SASL.
 */
#ifndef TK_KAFKA_SASL_H
#define TK_KAFKA_SASL_H

#include "kafka/wire/kafka_connection.h"

/* Authenticates as net->sasl says.  On failure the connection is closed, and net->trouble has the reason. */
extern bool tk_sasl_authenticate(TkNet *net, TkConnection *c, const TkDeadline *deadline, int64_t end_ms);

#endif							/* TK_KAFKA_SASL_H */
