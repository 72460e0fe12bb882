/*
 * publications.h
 *	  The four publications that a pipeline has where the user gives it none: one
 *	  an operation.  tables.c fills them.
 */
#ifndef TK_PUBLICATIONS_H
#define TK_PUBLICATIONS_H

#include "postgres.h"

/* Makes the publication go with the extension. */
extern void tk_publication_belongs_to_extension(const char *publication);

/* Creates the publications of a pipeline, without tables, or drops them.  Need SPI, in a privileged section. */
extern void tk_create_publications(int32 pipeline_id);
extern void tk_drop_publications(int32 pipeline_id);

/* Lets them publish stored generated columns, or not, if PostgreSQL can. */
extern void tk_publish_generated(int32 pipeline_id, bool publishes);

#endif							/* TK_PUBLICATIONS_H */
