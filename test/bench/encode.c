/*
 * encode.c
 *	  make bench: measures what it costs to encode a record in both envelopes,
 *	  as JSON, Avro and Protobuf.
 *
 * The rows have 5 and 10 columns.  Their values are typed, as they come from a
 * tuple, or text, as pgoutput delivers them.  The float is always text, because
 * only PostgreSQL can find its digits.  A transaction has 100 rows.  Prints a
 * line of JSON: nanoseconds of CPU for each record, by envelope, format and
 * number of columns.
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "records/envelope/encode.h"

#define ROUNDS 2000000
#define FLUSH (64 * 1024)		/* the size at which append.c sends */

#define INTEGER(n)	{.kind = TK_VALUE_INTEGER,.integer = (n)}

/* 1234.50 as PostgreSQL stores it */
static const uint16_t total[] = {0x8100, 1234, 5000};

static const struct
{
	const char *name;
	TkKind		kind;
	const char *text;
	TkValue		typed;			/* kind 0: it has no typed form */
}			columns[] = {
	{"id", TK_KIND_BIGINT, "1234567", INTEGER(1234567)},
	{"aid", TK_KIND_INTEGER, "84017", INTEGER(84017)},
	{"delta", TK_KIND_INTEGER, "-42", INTEGER(-42)},
	{"note", TK_KIND_TEXT, "c4ca4238a0b923820dcc509a6f75849babcdefghabcdefghabcdefghabcdefghabcdefghabcdefghabcd", {0}},
	{"ts", TK_KIND_TIMESTAMPTZ, "2026-11-30 19:51:01.306768+00", INTEGER(849383461306768)},
	{"paid", TK_KIND_BOOL, "t", INTEGER(1)},
	{"rate", TK_KIND_FLOAT, "0.3333333333333333", {0}},
	{"total", TK_KIND_NUMERIC, "1234.50", {.kind = TK_VALUE_NUMERIC,.len = sizeof(total),.data = (const char *) total}},
	{"day", TK_KIND_DATE, "2026-11-30", INTEGER(9830)},
	{"state", TK_KIND_TEXT, "delivered", {0}}
};

#define MOST ((int) (sizeof(columns) / sizeof(columns[0])))

static double
now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double) t.tv_sec * 1e9 + (double) t.tv_nsec;
}

static double
encode(const TkEncoder *encoder, TkFormat format, bool typed, int ncolumns)
{
	static const int keys[] = {0};
	static TkBuffer out;
	TkEncodeOptions options = {.pipeline = "bulk",.database = "postgres",.version = "1.0",.format = format};
	TkColumn	described[MOST];
	TkValue		values[MOST];
	TkRelation	relation = {
		.relid = 16384,.schema = "public",.table = "bulk",.replica_identity = 'd',.ncolumns = ncolumns,
		.columns = described,.nkeys = 1,.keys = keys,.topic = "bulk.public.bulk"
	};
	TkTransaction transaction = {
		.xid = 734,.commit_lsn = 22780664,.previous_commit_lsn = 22780000,.commit_us = 1796068261307021,
		.processing_us = 1796068261308112
	};
	TkChange	change = {.operation = TK_INSERT,.relation = &relation,.new = values,.lsn = 22780600};
	TkRecord	records[TK_MAX_RECORDS];
	void	   *plan;
	double		begun;

	options.metadata_headers = encoder->metadata_headers;
	memset(described, 0, sizeof(described));
	for (int i = 0; i < ncolumns; i++)
	{
		described[i].name = columns[i].name;
		described[i].type.kind = columns[i].kind;
		described[i].number = i + 1;
		described[i].type.typmod = -1;
		described[i].identity = i == 0;
		values[i].kind = TK_VALUE_TEXT;
		values[i].len = (uint32_t) strlen(columns[i].text);
		values[i].data = columns[i].text;
		if (typed && columns[i].typed.kind != 0)
			values[i] = columns[i].typed;
	}
	plan = encoder->plan(&options, &relation);
	begun = now_ns();
	for (int i = 0; i < ROUNDS; i++)
	{
		if (i % 100 == 0)
		{
			transaction.xid++;
			transaction.previous_commit_lsn = transaction.commit_lsn;
			transaction.commit_lsn += 20000;
			transaction.commit_us += 500;
			transaction.processing_us += 500;
			transaction.sequence = 0;
		}
		change.lsn += 200;
		encoder->encode(&options, plan, &transaction, &change, &out, records);
		if (out.len >= FLUSH)
			tk_buffer_reset(&out, FLUSH * 2);
	}
	begun = now_ns() - begun;
	encoder->free_plan(plan);
	return begun / ROUNDS;
}

int
main(void)
{
	static const struct
	{
		const char *name;
		const TkEncoder *encoder;
		TkFormat	format;
		bool		typed;
	}			kinds[] = {
		{"plain", &tk_encoder_plain, TK_FORMAT_JSON, true},
		{"debezium", &tk_encoder_debezium, TK_FORMAT_JSON, true},
		{"plain, avro", &tk_encoder_plain, TK_FORMAT_AVRO, true},
		{"debezium, avro", &tk_encoder_debezium, TK_FORMAT_AVRO, true},
		{"debezium, protobuf", &tk_encoder_debezium, TK_FORMAT_PROTOBUF, true},
		{"debezium, from text", &tk_encoder_debezium, TK_FORMAT_JSON, false}
	};

	printf("{");
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
	{
		/* This warms up the caches and the buffer. */
		(void) encode(kinds[i].encoder, kinds[i].format, kinds[i].typed, 5);
		printf("%s\"%s\": {\"5\": %.0f, \"10\": %.0f}", i ? ", " : "", kinds[i].name,
			   encode(kinds[i].encoder, kinds[i].format, kinds[i].typed, 5),
			   encode(kinds[i].encoder, kinds[i].format, kinds[i].typed, MOST));
	}
	printf("}\n");
	return 0;
}
