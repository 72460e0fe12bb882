/*
 * space.h
 *	  Keeps the temporary files of a comparison from filling a relay's disk.
 */
#ifndef TK_VERIFY_SPACE_H
#define TK_VERIFY_SPACE_H

#include "postgres.h"

/* Raises an error unless so many bytes fit into a sort's memory, or on the disk. */
extern void tk_check_estimated_space(int64 bytes, int memory_kb);

/* Counts bytes that a sort writes to its file.  On a relay it raises an error before the disk is full. */
extern void tk_count_used_space(int64 bytes, int memory_kb);

#endif							/* TK_VERIFY_SPACE_H */
