/*
 * neighbours.h
 *	  Warns of publications to which nobody can subscribe because they have the extension's tables.
 */
#ifndef TK_NEIGHBOURS_H
#define TK_NEIGHBOURS_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Called after a utility statement. */
extern void tk_warn_of_new_publication(const Node *stmt);

#endif							/* TK_NEIGHBOURS_H */
