/*
 * results.h
 *	  Stores the result of a comparison in kafka.verification, and settles the warnings that it disproves.
 */
#ifndef TK_RESULTS_H
#define TK_RESULTS_H

#include "verify/comparison.h"

/*
 * Replaces the table's row, unless the table has left the pipeline.  Settles the warnings that the result
 * disproves.  To be called in a transaction.
 */
extern void tk_store_result(const TkComparison *c);

/*
 * Deletes the results of the tables that the pipeline no longer sends.  of_all: the request is for all tables, so each
 * one that should be sent and isn't gets the result "no verdict".  Needs SPI.
 */
extern void tk_renew_results_of_others(const List *published, bool of_all);

#endif							/* TK_RESULTS_H */
