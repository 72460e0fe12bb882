/*
 * probe.h
 *	  Keeps a copy of the server from taking over a pipeline that the original still has.
 */
#ifndef TK_PROBE_H
#define TK_PROBE_H

#include <stdbool.h>
#include <stdint.h>

#include "kafka/client/kafka_progress.h"

/* Reads the newest record of a progress topic into *progress.  Returns that, or NULL if there is none. */
typedef const TkProgress *(*TkReadProgress) (TkProgress *progress);

/*
 * Probes for the instance of *progress, the newest record of the pipeline's progress topic.  Returns the record that
 * "read" finds once its instance has been silent for some seconds.  Otherwise the pipeline stops: as fenced, or as
 * slot_lost if "lost" says why it has no slot.
 */
extern const TkProgress *tk_rule_out_original(TkProgress *progress, TkReadProgress read, const char *lost);

/* The same before the first start of a restored pipeline, on the progress topic of the dumped one */
extern void tk_rule_out_dumped_original(void);

/* Probes for some seconds, and reads no progress record.  If the instance answers, the pipeline stops as fenced. */
extern void tk_rule_out_instance(uint64_t instance);

/* From now on this process answers the probes for these instances; 0 stands for none. */
extern void tk_answer_probes(const uint64_t instances[2]);

/* At a start, and at the end of the process */
extern void tk_probes_init(void);
extern void tk_probes_end(void);

#endif							/* TK_PROBE_H */
