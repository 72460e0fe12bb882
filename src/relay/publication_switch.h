/*
 * publication_switch.h
 *	  Moves a relay from its own publications to those that the option "publication" names.
 */
#ifndef TK_RELAY_PUBLICATION_SWITCH_H
#define TK_RELAY_PUBLICATION_SWITCH_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Raises an error unless the user's publications have all changes that the relay has yet to pass on. */
extern void tk_check_publication_switch(TkSource *source, const TkRelay *relay);

/* Makes that check, and gives the copies their new memberships.  The caller commits them together with the option. */
extern void tk_switch_publications(TkSource *source, const TkRelay *relay);

/* Removes the objects that such a relay still has at its source.  Returns false if it must wait for its notes. */
extern bool tk_leave_own_publications(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_PUBLICATION_SWITCH_H */
