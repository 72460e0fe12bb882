/*
 * modes.c
 *	  The only writer of the columns is_stored, keeps_rows, is_supplied and is_switching of kafka.relay_table.
 *
 * is_stored is what the option "store" wants.  The other three columns together are the mode, which follows that wish
 * in steps (../README).  The constraint relay_table_mode refuses all combinations that are no mode.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/fmgroids.h"

#include "relay/rows.h"
#include "relay/supply/modes.h"

/* The values are arguments of a query.  NULL leaves a column as it is. */
typedef struct ModeColumns
{
	const char *name;
	const char *keeps_rows;
	const char *is_supplied;
	const char *is_switching;
} ModeColumns;

static const ModeColumns modes[] = {
	[TK_MODE_STORED] = {"stored", "t", "f", "f"},
	[TK_MODE_EMPTYING] = {"emptying", "f", "t", "t"},
	[TK_MODE_UNSTORED] = {"unstored", "f", "t", "f"},
	[TK_MODE_FILLING] = {"filling", "t", "t", "t"}
};
static const ModeColumns same_mode = {0};

PG_FUNCTION_INFO_V1(tk_relay_set_mode);

/* "copies" is the text of an array of OIDs. */
static void
write_mode(const char *copies, const char *is_stored, const ModeColumns *mode)
{
	(void) tk_relay_query("UPDATE kafka.relay_table SET is_stored = coalesce($2::boolean, is_stored), "
						  "keeps_rows = coalesce($3::boolean, keeps_rows), "
						  "is_supplied = coalesce($4::boolean, is_supplied), "
						  "is_switching = coalesce($5::boolean, is_switching) WHERE \"table\" = ANY ($1::oid[])",
						  TK_ARGS(copies, is_stored, mode->keeps_rows, mode->is_supplied, mode->is_switching));
}

void
tk_set_copy_mode(Oid copy, TkCopyMode mode)
{
	write_mode(psprintf("{%u}", copy), NULL, &modes[mode]);
}

static const ModeColumns *
find_mode(const char *name)
{
	for (size_t i = 0; i < lengthof(modes); i++)
	{
		if (strcmp(modes[i].name, name) == 0)
			return &modes[i];
	}
	elog(ERROR, "a copy has no mode \"%s\"", name);
}

/* kafka.relay_set_mode(copies oid[], is_stored boolean, mode text).  A null leaves its part as it is. */
Datum
tk_relay_set_mode(PG_FUNCTION_ARGS)
{
	const char *is_stored = NULL;

	if (!PG_ARGISNULL(1))
		is_stored = PG_GETARG_BOOL(1) ? "t" : "f";
	if (!PG_ARGISNULL(0))
		write_mode(OidOutputFunctionCall(F_ARRAY_OUT, PG_GETARG_DATUM(0)), is_stored,
				   PG_ARGISNULL(2) ? &same_mode : find_mode(TextDatumGetCString(PG_GETARG_DATUM(2))));
	PG_RETURN_VOID();
}
