/*
 * other_pipelines.h
 *	  Finds out whether another pipeline has written to the compared topic, and whether it still runs.
 */
#ifndef TK_OTHER_PIPELINES_H
#define TK_OTHER_PIPELINES_H

#include "verify/comparison.h"

/* If a topic has several other writers, the one that comes last here counts. */
typedef enum TkOtherPipeline
{
	TK_OTHER_NONE,				/* other writers have used no transactions, so they are no pipelines */
	TK_OTHER_SILENT,			/* a pipeline that doesn't answer: it was dropped, or its server is down */
	TK_OTHER_UNKNOWN,			/* a writer with transactions that can't be asked */
	TK_OTHER_LIVING
} TkOtherPipeline;

/* Call this after tk_load_own_producers().  The first call for a topic reads its batches, and may take seconds. */
extern TkOtherPipeline tk_find_other_pipeline(const TkComparison *c);

#endif							/* TK_OTHER_PIPELINES_H */
