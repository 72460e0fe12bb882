/*
 * lastcall.h
 *	  When the server is shut down, a pipeline still sends what has committed.
 */
#ifndef TK_LASTCALL_H
#define TK_LASTCALL_H

/* From now on the process listens to SIGTERM in this way. */
extern void tk_last_call_begin(void);

/* Decides what an order to end means, if there is one: the last call, or the end. */
extern void tk_last_call_decide(void);

/* The process ends by itself now: its time can't run out any more. */
extern void tk_last_call_end(void);

/* Tells whether Kafka has all that the database has committed before this shutdown. */
extern bool tk_has_drained(void);

#endif							/* TK_LASTCALL_H */
