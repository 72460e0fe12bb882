/*
 * secret_names.h
 *	  Guesses by a column's name and type whether it has secrets.
 */
#ifndef TK_SECRET_NAMES_H
#define TK_SECRET_NAMES_H

#include "postgres.h"

/* table: its name without the schema.  category: the typcategory of the column's type.  Decoding can call this. */
extern bool tk_looks_secret(const char *table, const char *column, char category);

#endif							/* TK_SECRET_NAMES_H */
