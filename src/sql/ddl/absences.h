/*
 * absences.h
 *	  Recognizes partitions that a transaction detaches, and attaches again as they were.
 */
#ifndef TK_ABSENCES_H
#define TK_ABSENCES_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "sql/ddl/command.h"

/* The warnings of the partitions that are detached by now stay, even if they return. */
extern void tk_forget_absences(void);

/* To be called before a command.  Does the same unless the command can't change a detached table's records. */
extern void tk_check_absences(const TkCommand *command);

/*
 * To be called with the TkEventless of a command before their warnings are given.  Returns those to warn of.  Needs
 * SPI, in a privileged section.
 */
extern List *tk_follow_absences(const TkDefinition *d, const List *events);

#endif							/* TK_ABSENCES_H */
