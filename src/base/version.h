/*
 * version.h
 *	  The library's version, which records have as source.version.  The library works only on a catalog of this version.
 */
#ifndef TK_VERSION_H
#define TK_VERSION_H

#define TK_VERSION "3.0"

#endif							/* TK_VERSION_H */
