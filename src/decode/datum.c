/*
 * datum.c
 *	  Turns the Datum of a column into a value of a change.
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "decode/datum.h"

static void
read_output(TkDatumReader *reader, Datum datum, TkValue *value)
{
	value->kind = TK_VALUE_TEXT;
	value->data = OutputFunctionCall(&reader->output, datum);
	value->len = strlen(value->data);
}

void
tk_init_datum_reader(TkDatumReader *reader, Oid typid, const TkType *type, bool as_text)
{
	Oid			function;
	bool		is_varlena;

	getTypeOutputInfo(typid, &function, &is_varlena);
	fmgr_info(function, &reader->output);
	reader->read = read_output;
}
