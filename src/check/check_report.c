/*
 * check_report.c
 *	  Collects the rows that kafka.check() returns.
 *
 * They are kept until the end, because Kafka's answers can still change the row of a table.
 */
#include "postgres.h"

#include "nodes/execnodes.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "check/check_report.h"

TkReportRow *
tk_report_row(TkCheckReport *report, const char *item, const char *state, const char *found, const char *hint)
{
	TkReportRow *row = palloc0(sizeof(TkReportRow));

	row->item = item;
	row->state = state;
	row->found = found;
	row->hint = hint;
	report->rows = lappend(report->rows, row);
	return row;
}

bool
tk_report_error(TkCheckReport *report, const char *item, const ErrorData *error)
{
	if (error == NULL)
		return true;
	(void) tk_report_row(report, item, TK_CHECK_MISSING,
						 error->detail == NULL ? error->message : psprintf("%s. %s", error->message, error->detail),
						 error->hint);
	return false;
}

void
tk_warn_of_rows(const TkCheckReport *report, const char *kind, const char *name)
{
	ListCell   *lc;

	foreach(lc, report->rows)
	{
		const TkReportRow *row = (const TkReportRow *) lfirst(lc);

		if (row->hint != NULL)
			ereport(WARNING,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("%s \"%s\", %s: %s", kind, name, row->item, row->found),
					 errhint("%s", row->hint),
					 err_generic_string(PG_DIAG_COLUMN_NAME, row->item)));
	}
}

void
tk_return_rows(const TkCheckReport *report, FunctionCallInfo fcinfo)
{
	const ReturnSetInfo *rsinfo = (const ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *lc;

	foreach(lc, report->rows)
	{
		const TkReportRow *row = (const TkReportRow *) lfirst(lc);
		const char *texts[] = {row->item, row->state, row->found, row->hint, row->kind};
		Datum		values[lengthof(texts)];
		bool		nulls[lengthof(texts)];

		/* kafka.check() lacks the last column. */
		for (size_t i = 0; i < lengthof(texts); i++)
		{
			nulls[i] = texts[i] == NULL;
			values[i] = nulls[i] ? (Datum) 0 : CStringGetTextDatum(texts[i]);
		}
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
}
