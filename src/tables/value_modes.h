/*
 * value_modes.h
 *	  Applies the options for values to the description of a table.
 */
#ifndef TK_VALUE_MODES_H
#define TK_VALUE_MODES_H

#include "postgres.h"

#include "access/tupdesc.h"
#include "nodes/pg_list.h"

#include "pipelines/definitions.h"
#include "records/envelope/encode.h"
#include "records/value/value_form.h"

/*
 * Gives the columns their forms, defaults and declared types, in the current memory context.  They must have their
 * masks already, because a masked column gets none of these.  Returns the OIDs of the users' types whose names the
 * description then depends on.
 */
extern List *tk_apply_value_modes(TkRelation *relation, TupleDesc descriptor, const TkPipelineOptions *options);

/* Returns the DEFAULT of the column with this number as SQL in UTF-8; NULL: it has none. */
extern char *tk_print_default(TupleDesc descriptor, int number);

/*
 * Marks the columns whose domains are NOT NULL.  If "required", they count as NOT NULL, as in Debezium.  Returns the
 * OIDs of the domains that the description then depends on.
 */
extern List *tk_apply_domains(TkRelation *relation, TupleDesc descriptor, bool required);

#endif							/* TK_VALUE_MODES_H */
