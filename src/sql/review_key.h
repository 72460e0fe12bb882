/*
 * review_key.h
 *	  Finds keys that don't identify the rows of a table.
 */
#ifndef TK_REVIEW_KEY_H
#define TK_REVIEW_KEY_H

#include "postgres.h"

#include "sql/review.h"

extern void tk_review_key(TkReview *review);

#endif							/* TK_REVIEW_KEY_H */
