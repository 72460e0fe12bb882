/*
 * migrations.h
 *	  DDL that changes the columns or the key of a table that is sent.
 */
#ifndef TK_MIGRATIONS_H
#define TK_MIGRATIONS_H

/* Called by _PG_init(). */
extern void tk_migrations_init(void);

#endif							/* TK_MIGRATIONS_H */
