/*
 * masked_columns.h
 *	  The columns that a pipeline masks, for queries.
 */
#ifndef TK_MASKED_COLUMNS_H
#define TK_MASKED_COLUMNS_H

/* The beginning of a query.  masked(oid, name) has the columns that pipeline $1 masks, with their tables. */
#define TK_WITH_MASKS \
	"WITH RECURSIVE own(oid, name) AS (SELECT \"table\"::oid, pg_catalog.jsonb_object_keys(options -> 'mask')::name " \
	"FROM kafka.pipeline_table WHERE pipeline_id = $1), " \
	"above AS (TABLE own UNION SELECT i.inhparent, a.name FROM above a " \
	"JOIN pg_catalog.pg_inherits i ON i.inhrelid = a.oid), " \
	"below AS (TABLE own UNION SELECT i.inhrelid, b.name FROM below b " \
	"JOIN pg_catalog.pg_inherits i ON i.inhparent = b.oid), " \
	"masked AS (TABLE above UNION TABLE below) "

#endif							/* TK_MASKED_COLUMNS_H */
