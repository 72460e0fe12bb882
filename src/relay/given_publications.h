/*
 * given_publications.h
 *	  Checks the publications that the option "publication" names.
 */
#ifndef TK_RELAY_GIVEN_PUBLICATIONS_H
#define TK_RELAY_GIVEN_PUBLICATIONS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* For statements at the source: the names in a value of the option that are no publications which a relay can use */
#define TK_LIST_UNFIT_PUBLICATIONS(option) \
	"SELECT name, p.oid IS NULL FROM jsonb_array_elements_text('[]' || " option "::jsonb) given (name) " \
	"LEFT JOIN pg_publication p ON pubname = name WHERE p.oid IS NULL OR pubviaroot"

/* Returns why the relay can't use one of its publications, and sets *hint.  NULL: it can use all. */
extern const char *tk_find_unfit_publication(TkSource *source, const TkRelay *relay, const char **hint);

/* Raises that error.  Also refuses a publication that is younger than the position of the relay's slot. */
extern void tk_check_given_publications(TkSource *source, const TkRelay *relay);

/* Warns of the tables whose UPDATEs the publications make fail, and of those whose changes they lack. */
extern void tk_review_given_publications(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_GIVEN_PUBLICATIONS_H */
