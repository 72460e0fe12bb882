/*
 * mask_values.c
 *	  Copies, spells and compares masks.
 *
 * rank_mask() alone knows which mask reveals more.  SQL and the container's program ask it by kafka.rank_mask().
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/json.h"

#include "base/pg_compat.h"
#include "options/option_values.h"
#include "tables/mask_values.h"

PG_FUNCTION_INFO_V1(tk_rank_mask);

const TkMask *
tk_parse_mask(Jsonb *mask)
{
	Jsonb	   *masks = tk_set_option(tk_no_options(), "column", mask);

	return linitial(tk_parse_table_options(tk_set_option(tk_no_options(), "mask", masks), "a table")->masks);
}

Jsonb *
tk_format_mask(const TkMask *mask)
{
	StringInfoData json;

	initStringInfo(&json);
	if (mask->kind == TK_MASK_TRUNCATE)
		appendStringInfo(&json, "{\"truncate\": %u}", mask->length);
	else if (mask->kind == TK_MASK_REPLACE)
	{
		appendStringInfoString(&json, "{\"replace\": ");
		escape_json(&json, tk_from_utf8(mask->text));
		appendStringInfoChar(&json, '}');
	}
	else
		escape_json(&json, mask->kind == TK_MASK_HASH ? "hash" : "omit");
	return DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(json.data)));
}

TkMask *
tk_copy_mask(const TkMask *mask, const char *column)
{
	TkMask	   *copy = palloc(sizeof(TkMask));

	*copy = *mask;
	copy->column = pstrdup(column);
	if (mask->text != NULL)
		copy->text = pstrdup(mask->text);
	return copy;
}

bool
tk_masks_alike(const TkMask *a, const TkMask *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	return a->kind == b->kind && a->length == b->length &&
		(a->kind != TK_MASK_REPLACE || strcmp(a->text, b->text) == 0);
}

/* Returns a number that is higher the more a mask reveals.  From 0 on it is the number of characters that it shows. */
static int64
rank_mask(const TkMask *mask)
{
	if (mask == NULL)
		return PG_INT64_MAX;
	if (mask->kind == TK_MASK_TRUNCATE)
		return mask->length;
	return mask->kind == TK_MASK_OMIT ? -3 : mask->kind == TK_MASK_REPLACE ? -2 : -1;
}

bool
tk_is_stricter(const TkMask *a, const TkMask *b)
{
	return rank_mask(a) < rank_mask(b);
}

bool
tk_reveals(const TkMask *old, const TkMask *new)
{
	return tk_is_stricter(old, new) && rank_mask(new) >= 0;
}

/* SQL: kafka.rank_mask(mask jsonb) returns bigint.  Null stands for no mask. */
Datum
tk_rank_mask(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64(rank_mask(PG_ARGISNULL(0) ? NULL : tk_parse_mask(PG_GETARG_JSONB_P(0))));
}
