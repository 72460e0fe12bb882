/*
 * pattern_review.c
 *	  Gives the patterns of a call, and the names that they could match, to kafka.review_patterns().
 *
 * That function decides (sql/schema/routines/patterns.sql).  kafka-relay calls it too, with the names at the source.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "server/catalog/members.h"
#include "server/options/option_reader.h"
#include "server/options/option_values.h"
#include "server/table/column_masks.h"
#include "server/table/relatives.h"
#include "sql/check/advice.h"
#include "sql/check/pattern_review.h"
#include "sql/tables/table_rules.h"

#define SETTING "transactional_kafka.check_patterns"

bool		tk_checks_patterns = true;

void
tk_define_patterns_setting(void)
{
	DefineCustomBoolVariable(SETTING, "Refuses a new pattern that is to hide data, if it looks mistyped.", NULL,
							 &tk_checks_patterns, true, PGC_USERSET, 0, NULL, NULL, NULL);
}

void
tk_review_patterns(TkCheckReport *report, TkPatternReview review)
{
	const char *sql = "SELECT finding, hint, is_refused FROM kafka.review_patterns($1, $2 COLLATE \"C\", $3, $4, $5)";
	Oid			types[5] = {TEXTOID, TEXTARRAYOID, TEXTARRAYOID, TEXTARRAYOID, TEXTARRAYOID};
	List	   *lists[4] = {review.patterns, review.names, review.applied, review.exposed};
	Datum		values[5] = {CStringGetTextDatum(review.item)};
	Privileged	saved;
	MemoryContext caller = CurrentMemoryContext;

	for (int i = 0; i < (int) lengthof(lists); i++)
		values[i + 1] = PointerGetDatum(strlist_to_textarray(lists[i]));
	tk_check_named_tables(sql);
	tk_begin_privileged(&saved);
	(void) SPI_execute_with_args(sql, lengthof(types), types, values,
								 review.may_refuse && tk_checks_patterns ? NULL : "   n ", false, 0);
	MemoryContextSwitchTo(caller);
	for (uint64 row = 0; row < SPI_processed; row++)
	{
		HeapTuple	found = SPI_tuptable->vals[row];
		const char *hint = SPI_getvalue(found, SPI_tuptable->tupdesc, 2);
		bool		isnull;
		bool		is_refused = DatumGetBool(SPI_getbinval(found, SPI_tuptable->tupdesc, 3, &isnull));

		(void) tk_report_row(report, review.item, is_refused ? TK_CHECK_MISSING : TK_CHECK_OK,
							 SPI_getvalue(found, SPI_tuptable->tupdesc, 1), !is_refused ? hint :
							 psprintf("%s If the pattern is right, first run SET " SETTING " = off.", hint));
	}
	tk_end_privileged(&saved);
}

void
tk_raise_pattern_rows(const TkCheckReport *report, const char *kind, const char *name)
{
	ListCell   *lc;

	foreach(lc, report->rows)
	{
		const TkReportRow *row = (const TkReportRow *) lfirst(lc);

		if (strcmp(row->state, TK_CHECK_MISSING) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("%s \"%s\", %s: %s", kind, name, row->item, row->found),
					 errdetail("With a mistyped pattern, data would be sent that it is to hide."),
					 errhint("%s", row->hint)));
	}
	tk_warn_of_rows(report, kind, name);
}

/* Reviews patterns for tables.  With is_ruled, a table that has a rule of table_rules doesn't count as exposed. */
static void
review_option(const TkPlannedPipeline *pipeline, const char *option, TkPatternReview review, bool is_ruled)
{
	static TkStatement tables = {TK_SELECT_TABLE_NAMES, 0, {0}, NULL};
	ListCell   *lc;

	if (review.patterns == NIL || !tk_has_option(pipeline->given, option))
		return;
	review.item = psprintf("option %s", option);
	review.names = tk_fetch_names(&tables);
	foreach(lc, review.may_refuse ? pipeline->tables : NIL)
	{
		Oid			relid = ((const TkPlannedTable *) lfirst(lc))->sent->relid;
		const List *names = tk_list_ruled_names(list_make1_oid(relid));

		if (names != NIL && (!is_ruled || tk_find_table_rule(&pipeline->d, relid) == NULL))
			review.exposed = lappend(review.exposed, ((const TkRuledName *) linitial(names))->qualified);
	}
	tk_review_patterns(pipeline->report, review);
}

void
tk_review_table_patterns(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	const TkPipelineOptions *options = pipeline->options;
	TkPatternReview include = {.patterns = options->include};
	TkPatternReview expect = {.patterns = options->expect};
	TkPatternReview exclude = {.patterns = options->exclude,.may_refuse = applied != NULL};

	exclude.applied = applied != NULL ? applied->exclude : NIL;
	review_option(pipeline, "include", include, false);
	review_option(pipeline, "exclude", exclude, false);
	review_option(pipeline, "expect", expect, false);
}

static bool
hides_something(const TkTableRule *rule)
{
	static const char *const hiding[] = {"mask", "columns", "where"};

	for (int i = 0; i < (int) lengthof(hiding); i++)
	{
		const JsonbValue *value = tk_find_option(rule->options, hiding[i]);

		if (value != NULL && value->type != jbvNull)
			return true;
	}
	return false;
}

/* Returns the patterns that no hiding rule has. */
static List *
list_harmless(const List *patterns, const List *hiding)
{
	List	   *harmless = NIL;
	const ListCell *each;
	const ListCell *lc;

	foreach(each, patterns)
	{
		bool		hides = false;

		foreach(lc, hiding)
			hides = hides || strcmp(lfirst(each), lfirst(lc)) == 0;
		harmless = hides ? harmless : lappend(harmless, lfirst(each));
	}
	return harmless;
}

static List *
list_table_patterns(const List *rules, bool only_hiding)
{
	List	   *patterns = NIL;
	const ListCell *lc;

	foreach(lc, rules)
	{
		if (!only_hiding || hides_something(lfirst(lc)))
			patterns = lappend(patterns, ((const TkTableRule *) lfirst(lc))->pattern);
	}
	return patterns;
}

void
tk_review_table_rules(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	const List *rules = pipeline->options->table_rules;
	TkPatternReview review = {.patterns = list_table_patterns(rules, false),.may_refuse = applied != NULL};

	if (applied != NULL)
		review.applied = list_concat(list_table_patterns(applied->table_rules, true),
									 list_harmless(review.patterns, list_table_patterns(rules, true)));
	review_option(pipeline, "table_rules", review, true);
}

static List *
list_column_patterns(const List *rules, bool only_hiding)
{
	List	   *patterns = NIL;
	const ListCell *lc;

	foreach(lc, rules)
	{
		const TkColumnRule *rule = lfirst(lc);

		if (!only_hiding || rule->mask != NULL)
			patterns = lappend(patterns, rule->pattern);
	}
	return patterns;
}

/* Rules see a column also under the names of its table's ancestors, and they don't apply to an outbox. */
static void
add_ruled_columns(TkPatternReview *review, const TkSentTable *table)
{
	List	   *columns = table->entry->outbox ? NIL : review->may_refuse ?
	tk_find_column_masks(table->d, table->relid, table->entry) : tk_list_columns(table->relid);
	ListCell   *above;
	ListCell   *lc;

	foreach(above, tk_list_ruled_names(tk_tables_above(list_make1_oid(table->relid))))
	{
		foreach(lc, columns)
		{
			const TkColumnMask *column = lfirst(lc);
			char	   *name = psprintf("%s.%s", ((const TkRuledName *) lfirst(above))->qualified, column->name);

			review->names = lappend(review->names, name);
			if (review->may_refuse && column->mask == NULL)
				review->exposed = lappend(review->exposed, name);
		}
	}
}

void
tk_review_column_rules(const TkPlannedPipeline *pipeline, const TkPipelineOptions *applied)
{
	const List *rules = pipeline->options->column_rules;
	TkPatternReview review = {.item = "option column_rules",.patterns = list_column_patterns(rules, false)};
	ListCell   *lc;

	review.may_refuse = applied != NULL && tk_checks_patterns;
	if (review.may_refuse)
		review.applied = list_concat(list_column_patterns(applied->column_rules, true),
									 list_harmless(review.patterns, list_column_patterns(rules, true)));
	foreach(lc, pipeline->tables)
		add_ruled_columns(&review, ((const TkPlannedTable *) lfirst(lc))->sent);
	tk_review_patterns(pipeline->report, review);
}
