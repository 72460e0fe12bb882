/*
 * reorder.c
 *	  Gives WAL records to PostgreSQL's reorder buffer.
 */
#include "postgres.h"

#include "replication/decode.h"

#include "decode/reorder.h"
#include "server/wal_reader.h"

void
tk_reorder_init(LogicalDecodingContext *ctx, bool other_plugin)
{
}

void
tk_reorder_record(LogicalDecodingContext *ctx)
{
	if (!tk_pass_foreign_message(ctx->reader, ctx->reorder))
		LogicalDecodingProcessRecord(ctx, ctx->reader);
}
