/*
 * checksum.c
 *	  Sums the hashes of the texts of rows, in SQL for the source and in C for the relay.
 *
 * The hash is the same in all versions, because hash partitions depend on it.  The relay plans no query on a copy, and
 * so runs no function that somebody has attached to it.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "nodes/value.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "relay/checksum.h"
#include "server/pg_compat.h"

/* The caller keeps watch after so many bytes. */
#define TICK_BYTES (256 * 1024)

typedef struct Sum
{
	const TkSummedTable *table;
	List	   *row_fields;		/* places among table->columns */
	List	   *key_fields;
	MemoryContext row_context;
	Size		bytes;
	TkChecksum	result;
} Sum;

static void
append_quoted(StringInfo text, const char *value, const char *doubled)
{
	appendStringInfoChar(text, '"');
	while (*value != '\0')
	{
		int			len = (int) strcspn(value, doubled);

		appendBinaryStringInfo(text, value, len);
		value += len;
		if (*value != '\0')
		{
			appendStringInfoChar(text, *value);
			appendStringInfoChar(text, *value++);
		}
	}
	appendStringInfoChar(text, '"');
}

char *
tk_quote_names(const List *names)
{
	StringInfo	text = makeStringInfo();
	const ListCell *lc;

	foreach(lc, names)
	{
		if (text->len > 0)
			appendStringInfoString(text, ", ");
		append_quoted(text, strVal(lfirst(lc)), "\"");
	}
	return text->data;
}

static char *
make_sum(const TkSummedTable *table, const List *columns)
{
	const char *text = psprintf(table->has_our_encoding ? "ROW(%s)::text" :
								"encode(convert_to(ROW(%s)::text, 'UTF8'), 'hex')", tk_quote_names(columns));

	return psprintf("(coalesce(sum(hashtextextended(%1$s COLLATE \"C\", 0)), 0) %% %2$s + %2$s) %% %2$s", text,
					"18446744073709551616");
}

char *
tk_make_sum_targets(const TkSummedTable *table)
{
	return psprintf("%s, %s", make_sum(table, table->columns), make_sum(table, table->key));
}

/* The text is that of ROW(...)::text. */
static uint64
hash_fields(Sum *sum, char *const *fields, const List *places)
{
	StringInfo	text = makeStringInfo();
	const ListCell *lc;

	appendStringInfoChar(text, '(');
	foreach(lc, places)
	{
		const char *field = fields[lfirst_int(lc)];

		if (foreach_current_index(lc) > 0)
			appendStringInfoChar(text, ',');
		if (field != NULL && (field[0] == '\0' || strpbrk(field, "\"\\(), \t\n\v\f\r") != NULL))
			append_quoted(text, field, "\"\\");
		else if (field != NULL)
			appendStringInfoString(text, field);
	}
	appendStringInfoChar(text, ')');
	if (!sum->table->has_our_encoding)
	{
		const char *utf8 = pg_server_to_any(text->data, text->len, PG_UTF8);

		text->data = palloc(2 * strlen(utf8));
		text->len = (int) hex_encode(utf8, strlen(utf8), text->data);
	}
	sum->bytes += text->len;
	return hash_bytes_extended((unsigned char *) text->data, text->len, 0);
}

static void
add_row(Sum *sum, char *const *fields)
{
	MemoryContext caller = MemoryContextSwitchTo(sum->row_context);

	sum->result.rows += hash_fields(sum, fields, sum->row_fields);
	sum->result.keys += hash_fields(sum, fields, sum->key_fields);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(sum->row_context);
}

static Sum
begin_sum(const TkSummedTable *table)
{
	Sum			sum = {.table = table};
	const ListCell *name;
	const ListCell *lc;

	foreach(lc, table->columns)
		sum.row_fields = lappend_int(sum.row_fields, foreach_current_index(lc));
	foreach(name, table->key)
	{
		foreach(lc, table->columns)
		{
			if (equal(lfirst(lc), lfirst(name)))
				sum.key_fields = lappend_int(sum.key_fields, foreach_current_index(lc));
		}
	}
	sum.row_context = AllocSetContextCreate(CurrentMemoryContext, "relay checksum", ALLOCSET_DEFAULT_SIZES);
	return sum;
}

TkChecksum
tk_sum_copy_text(const TkSummedTable *table, copy_data_source_cb read)
{
	Sum			sum = begin_sum(table);
	Relation	copy = table_open(table->copy, NoLock);
	CopyFromState input = BeginCopyFrom(NULL, copy, NULL, NULL, false, read, table->columns, NIL);
	char	  **fields;
	int			nfields;

	while (NextCopyFromRawFields(input, &fields, &nfields))
	{
		if (nfields != list_length(table->columns))
			elog(ERROR, "the source has sent a row with %d columns", nfields);
		add_row(&sum, fields);
	}
	EndCopyFrom(input);
	table_close(copy, NoLock);
	MemoryContextDelete(sum.row_context);
	return sum.result;
}

TkChecksum
tk_sum_copy(const TkSummedTable *table, Snapshot snapshot, TkTick tick)
{
	Sum			sum = begin_sum(table);
	Relation	copy = table_open(table->copy, NoLock);
	TableScanDesc scan = tk_begin_table_scan(copy, snapshot);
	TupleTableSlot *row = table_slot_create(copy, NULL);
	int			nfields = list_length(table->columns);
	int		   *numbers = palloc(nfields * sizeof(int));
	FmgrInfo   *outputs = palloc(nfields * sizeof(FmgrInfo));
	char	  **fields = palloc(nfields * sizeof(char *));

	for (int i = 0; i < nfields; i++)
	{
		Oid			function;
		bool		is_varlena;

		if ((numbers[i] = SPI_fnumber(RelationGetDescr(copy), strVal(list_nth(table->columns, i)))) <= 0)
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_COLUMN),
					 errmsg("the copy has no column \"%s\"", strVal(list_nth(table->columns, i)))));
		getTypeOutputInfo(SPI_gettypeid(RelationGetDescr(copy), numbers[i]), &function, &is_varlena);
		fmgr_info(function, &outputs[i]);
	}
	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		MemoryContext caller = MemoryContextSwitchTo(sum.row_context);

		for (int i = 0; i < nfields; i++)
		{
			bool		isnull;
			Datum		value = slot_getattr(row, numbers[i], &isnull);

			fields[i] = isnull ? NULL : OutputFunctionCall(&outputs[i], value);
		}
		MemoryContextSwitchTo(caller);
		add_row(&sum, fields);
		if (sum.bytes >= TICK_BYTES)
		{
			sum.bytes = 0;
			tick();
		}
	}
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	table_close(copy, NoLock);
	MemoryContextDelete(sum.row_context);
	return sum.result;
}
