/*
 * displaced.h
 *	  Warns when a command ends the sending of a table under its own name as a side effect, or lets it begin again.
 */
#ifndef TK_DISPLACED_H
#define TK_DISPLACED_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* To be called before a utility command, and with the result after it.  They need no SPI. */
extern List *tk_note_sent_tables(const Node *stmt);
extern void tk_compare_sent_tables(List *noted);

/* To be called before a row of pg_publication_rel is dropped by another command than ALTER PUBLICATION. */
extern void tk_note_cascade(Oid membership);

#endif							/* TK_DISPLACED_H */
