/*
 * restarts.h
 *	  Tells the log which change of its definition makes a worker restart.
 */
#ifndef TK_RESTARTS_H
#define TK_RESTARTS_H

/* Notes what the worker has started with besides its definition.  To be called in a transaction. */
extern void tk_note_surroundings(void);

/* To be called outside a transaction, when the worker ends in order.  Raises no error. */
extern void tk_log_changed_definition(void);

#endif							/* TK_RESTARTS_H */
