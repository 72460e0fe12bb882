/*
 * tables.c
 *	  kafka.add_table() and kafka.set_table().
 *
 * membership/table_functions.c makes the change.  These calls then warn of their options that have no effect.
 */
#include "postgres.h"

#include "executor/spi.h"
#include "fmgr.h"

#include "check/idle_options.h"
#include "membership/arguments.h"
#include "membership/table_functions.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "publishing/repeated_names.h"

PG_FUNCTION_INFO_V1(tk_add_table);
PG_FUNCTION_INFO_V1(tk_set_table);

/* Runs a call with the arguments pipeline, table and options. */
static void
change_table(FunctionCallInfo fcinfo, const char *function, void (*change) (TkDefinition *d, Oid relid, Jsonb *options))
{
	TkDefinition *d = tk_begin_table_call(fcinfo, function);
	TkTableChoice choice = {.relid = PG_GETARG_OID(1),.options = PG_GETARG_JSONB_P(2)};
	TkCall		call = {.given = tk_no_options(),.choices = list_make1(&choice)};
	Privileged	saved;

	tk_check_repeated_names(fcinfo, 2);
	tk_survey_topics_of_call(d, &call);
	change(d, choice.relid, choice.options);

	/* The pipeline's options may have changed before the call got its lock. */
	tk_begin_privileged(&saved);
	d = tk_definition_by_id(d->pipeline_id);
	tk_review_given_options(d, &call, tk_options_of(d));
	tk_end_privileged(&saved);
	SPI_finish();
}

/* SQL: kafka.add_table(pipeline name, table regclass, options jsonb) → void */
Datum
tk_add_table(PG_FUNCTION_ARGS)
{
	change_table(fcinfo, "add_table()", tk_add_given_table);
	PG_RETURN_VOID();
}

/* SQL: kafka.set_table(pipeline name, table regclass, options jsonb) → void */
Datum
tk_set_table(PG_FUNCTION_ARGS)
{
	change_table(fcinfo, "set_table()", tk_set_given_options);
	PG_RETURN_VOID();
}
