/*
 * trial.c
 *	  Finds out, before a change is emitted, what its records would lack and whether they could be sent.
 *
 * The records are made and thrown away.  That costs less than reading the TOASTed values for which it is done, and
 * keeps the way of all other rows free of it.
 */
#include "postgres.h"

#include "emit/encoding.h"
#include "emit/record.h"
#include "emit/suspect.h"
#include "emit/transaction.h"
#include "emit/trial.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_outbox.h"
#include "records/envelope/encode_row.h"

/* The numbers of the event within its transaction are not known yet, and may take more room than those of the trial. */
#define NUMBERS_ROOM 48

bool
tk_records_have(const TkRelation *relation, int column)
{
	if (relation->outbox.routed)
		return tk_outbox_uses(relation, column, false);
	return ((const TkRowPlan *) relation->plan)->columns[column].sent;
}

bool
tk_records_lack(const TkChange *change, int column)
{
	return tk_lacks_new_value(change, column) && tk_records_have(change->relation, column);
}

const TkTopicRoute *
tk_route_of_row(const TkRowChange *row)
{
	TkRelation *relation = row->change.relation;
	TkTableTrouble trouble;

	if (relation->plan == NULL || relation->missing_outbox != NULL || relation->missing_key != NULL ||
		relation->masked_key != NULL || relation->misfit != NULL)
		return NULL;
	if (relation->route == NULL)
		relation->route = tk_table_route(&row->id, relation->relid, relation->schema, relation->table, &trouble);
	return relation->route;
}

bool
tk_try_row(const TkRowChange *row, size_t extras)
{
	const TkEncoder *encoder = tk_pipeline->options->envelope;
	TkRelation	relation = *row->change.relation;	/* the encoder counts events in it and in the transaction */
	TkTransaction transaction = *tk_emitted;
	TkDelivery	delivery = {.route = relation.route,.more_headers_size = NUMBERS_ROOM};
	TkChange	change = row->change;
	TkBuffer   *buffer = tk_append_buffer();
	size_t		begin = buffer->len;
	TkRecord	records[TK_MAX_RECORDS];
	const TkRecord *last;
	bool		passes;
	int			n;

	change.relation = &relation;
	n = encoder->encode(tk_encode_options, relation.plan, &transaction, &change, buffer, records);
	last = &records[n - 1];
	passes = !buffer->failed && !tk_is_oversized(&delivery, last);
	if (!passes && !buffer->failed && tk_pipeline->options->cut_large_values)
		passes = tk_stays_oversized(relation.route, last, extras);
	tk_buffer_take_back(buffer, begin);
	tk_note_extras(&row->id, passes ? last->key.len + last->value.len : 0);
	return passes;
}
