/*
 * pg_compat_reorder.h
 *	  Differences between the reorder buffers of PostgreSQL 14 to 19; see pg_compat.h.
 */
#ifndef TK_PG_COMPAT_REORDER_H
#define TK_PG_COMPAT_REORDER_H

#include "postgres.h"

#include "access/xlog_internal.h"
#include "replication/reorderbuffer.h"
#include "replication/snapbuild.h"
#include "utils/rel.h"
#if PG_VERSION_NUM >= 160000
#include "utils/relfilenumbermap.h"
#else
#include "utils/relfilenodemap.h"
#endif

#if PG_VERSION_NUM < 180000
#define ReorderBufferAllocChange ReorderBufferGetChange
#define ReorderBufferFreeChange ReorderBufferReturnChange
#define ReorderBufferAllocTupleBuf ReorderBufferGetTupleBuf
#define ReorderBufferAllocRelids ReorderBufferGetRelids
#endif

#if PG_VERSION_NUM < 160000
#define RelidByRelfilenumber RelidByRelfilenode
#define SnapBuildGetOrBuildSnapshot(builder) SnapBuildGetOrBuildSnapshot(builder, InvalidTransactionId)
#endif

/* The old or the new row of a change */
#if PG_VERSION_NUM >= 170000
typedef HeapTuple TkTupleBuf;
#else
typedef ReorderBufferTupleBuf * TkTupleBuf;
#endif

/* The file of a relation of this database */
typedef struct TkRelationFile
{
	Oid			tablespace;
	Oid			number;
} TkRelationFile;

/* Returns the file that the change of a row has changed. */
static inline TkRelationFile
tk_changed_file(const ReorderBufferChange * change)
{
#if PG_VERSION_NUM >= 160000
	return (TkRelationFile)
	{
		change->data.tp.rlocator.spcOid, change->data.tp.rlocator.relNumber
	};
#else
	return (TkRelationFile)
	{
		change->data.tp.relnode.spcNode, change->data.tp.relnode.relNode
	};
#endif
}

static inline void
tk_set_changed_file(ReorderBufferChange * change, Oid database, TkRelationFile file)
{
#if PG_VERSION_NUM >= 160000
	change->data.tp.rlocator = (RelFileLocator)
	{
		file.tablespace, database, file.number
	};
#else
	change->data.tp.relnode = (RelFileNode)
	{
		file.tablespace, database, file.number
	};
#endif
}

/* Is this member of a transaction's list "tuplecids" about a row of that catalog? */
static inline bool
tk_is_tuplecid_of(const ReorderBufferChange * change, Relation catalog)
{
#if PG_VERSION_NUM >= 160000
	return RelFileLocatorEquals(change->data.tuplecid.locator, catalog->rd_locator);
#else
	return RelFileNodeEquals(change->data.tuplecid.node, catalog->rd_node);
#endif
}

/* Tells whether a block that the WAL record names is one of this relation, and which. */
static inline bool
tk_is_block_of(XLogReaderState *record, uint8 id, Relation rel, BlockNumber * block)
{
#if PG_VERSION_NUM >= 160000
	RelFileLocator file;

	XLogRecGetBlockTag(record, id, &file, NULL, block);
	return RelFileLocatorEquals(file, rel->rd_locator);
#else
	RelFileNode file;

	(void) XLogRecGetBlockTag(record, id, &file, NULL, block);
	return RelFileNodeEquals(file, rel->rd_node);
#endif
}

/* Has an extension its own kind of WAL records that logical decoding reads? */
static inline bool
tk_has_custom_decoder(void)
{
#if PG_VERSION_NUM >= 150000
	for (int id = RM_MIN_CUSTOM_ID; id <= RM_MAX_CUSTOM_ID; id++)
		if (RmgrIdExists(id) && GetRmgr(id).rm_decode != NULL)
			return true;
#endif
	return false;
}

#endif							/* TK_PG_COMPAT_REORDER_H */
