/*
 * handover.h
 *	  What pipelines know of the replacement of a relay by a new one.
 */
#ifndef TK_SERVER_CATALOG_HANDOVER_H
#define TK_SERVER_CATALOG_HANDOVER_H

#include "postgres.h"

/* The notes at the source, from which a new relay would continue the pipelines */
typedef enum TkNotesState
{
	TK_NOTES_UNKNOWN,			/* the supervisor has not tried to reach the source yet */
	TK_NOTES_PENDING,
	TK_NOTES_WRITTEN,
	TK_NOTES_OF_SUCCESSOR		/* another relay has adopted the slot */
} TkNotesState;

/* Asks the supervisor for notes that are no older than this time of tk_now_us().  Doesn't wait. */
extern TkNotesState (*tk_relay_notes_hook) (int64 since_us);

/* Returns TkRelayState's accepted_s, or 0.  It takes no lock, so that a thread may call it. */
extern uint32 (*tk_relay_accepted_hook) (void);

/* Has the database a relay, with a catalog of version 1.6 or later?  Has that relay "confirm": "kafka"? */
extern bool tk_is_replaceable(void);
extern bool tk_confirms_kafka(void);

/* Has the relay adopted a slot, and not passed its backlog yet? */
extern bool tk_is_adopting(void);

/* Has the relay released its source for an upgrade? */
extern bool tk_is_released(void);

/* Does the pipeline continue a lost one, and has not got that one's position and warnings yet? */
extern bool tk_is_inheriting(int32 pipeline_id);

/*
 * Finds the transactional_id_prefix and the progress topic that a new pipeline of this name would take over from a
 * lost relay.  Returns false if the relay awaits no such pipeline.  Needs a privileged section.
 */
extern bool tk_find_inherited_names(const char *pipeline, char **prefix, char **progress_topic);

/* Does the relay await a pipeline of this name, whose lost predecessor has sent this very table? */
extern bool tk_was_sent_by_lost(const char *pipeline, Oid relid);

/* Has the pipeline continued a lost one?  It then keeps that one's transactional ids. */
extern bool tk_is_heir(int32 pipeline_id);

/* Returns whether this new pipeline continues a lost one, which changes its definition.  Needs a privileged section. */
extern bool tk_begin_heir(int32 pipeline_id);

#endif							/* TK_SERVER_CATALOG_HANDOVER_H */
