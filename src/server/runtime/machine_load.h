/*
 * machine_load.h
 *	  How busy the machine's cores are.  Pure C.
 */
#ifndef TK_MACHINE_LOAD_H
#define TK_MACHINE_LOAD_H

/*
 * Returns the percentage of all cores' time that was idle lately.  A call looks at that if the last look is a quarter of
 * a second ago, and the new figure counts half.  Where the system doesn't tell, it is 0.  Limits of a container aren't
 * considered.
 */
extern int	tk_idle_percent(void);

#endif							/* TK_MACHINE_LOAD_H */
