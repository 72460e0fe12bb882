/*
 * invalid_bytes.c
 *	  Warns of values that reach the topic with other bytes than the table has.
 *
 * A database with the encoding SQL_ASCII stores any bytes.  Records are in UTF-8, so the encoders write U+FFFD for each
 * byte that is not valid there.  All values of such a database come as text.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "utils/rel.h"

#include "decode/invalid_bytes.h"
#include "emit/trial.h"
#include "emit/warn.h"
#include "records/envelope/encode_outbox.h"

static bool
is_invalid(const TkValue *value)
{
	return value->kind == TK_VALUE_TEXT &&
		pg_encoding_verifymbstr(PG_UTF8, value->data, (int) value->len) != (int) value->len;
}

/* Outside of JSON the bytes of an outbox are sent as they are. */
static bool
is_in_utf8(const TkRelation *relation, int column)
{
	if (relation->outbox.routed)
		return tk_outbox_uses(relation, column, true);
	return relation->plan != NULL && tk_records_have(relation, column);
}

/* Old rows don't count: the UPDATE or DELETE that removes such a value makes the topic right. */
void
tk_warn_of_invalid_bytes(const TkChange *change, Relation relation)
{
	const TkRelation *sent = change->relation;

	if ((change->operation != TK_INSERT && change->operation != TK_UPDATE) ||
		tk_is_warning_noted(TK_WARNING_INVALID_BYTES, RelationGetRelid(relation)))
		return;
	for (int i = 0; i < sent->ncolumns; i++)
	{
		bool		from_old = change->new[i].kind == TK_VALUE_UNCHANGED && change->old_kind != 0;

		if (!is_in_utf8(sent, i) || !is_invalid(from_old ? &change->old[i] : &change->new[i]))
			continue;
		tk_warn_later(TK_WARNING_INVALID_BYTES, RelationGetRelid(relation),
					  psprintf("column \"%s\" of table \"%s.%s\" has bytes that are not valid in UTF-8, "
							   "which were sent as U+FFFD",
							   sent->columns[i].name, sent->schema, sent->table),
					  "Convert the values to UTF-8.");
		return;
	}
}
