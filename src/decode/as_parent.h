/*
 * as_parent.h
 *	  Turns the change of a child that is sent as its parent into a change of that parent, for pgoutput.
 */
#ifndef TK_AS_PARENT_H
#define TK_AS_PARENT_H

#include "postgres.h"

#include "decode/tuple_reader.h"

typedef enum TkAsParent
{
	TK_NO_CHILD,				/* the change is as it was */
	TK_CHILD_CONVERTED,			/* the caller closes tuples->relation, which is the parent */
	TK_CHILD_UNSENT				/* the parent has no such change */
} TkAsParent;

extern TkAsParent tk_convert_to_parent(TkTuples *tuples);

#endif							/* TK_AS_PARENT_H */
