/*
 * encode_row.h
 *	  Writes keys, rows and headers for all envelopes and formats.
 *
 * The envelope (encode_debezium.c, encode_plain.c, encode_unwrapped.c) decides which
 * records there are, and which rows and headers they have.  encode_row.c decides which
 * value each column has.  The format (format_*.c) only writes what it is given.
 *
 * Outside this layer only emit/row.c and decode/key_holders.c include this
 * file, for the keys of changes.  All other code uses encode.h.
 */
#ifndef TK_ENCODE_ROW_H
#define TK_ENCODE_ROW_H

#include "records/schema/schema.h"
#include "records/value/encode_value.h"
#include "records/value/value_loss.h"

/* Constant bytes within TkRowPlan.text */
typedef struct TkPiece
{
	size_t		at;
	size_t		len;
} TkPiece;

/* How a column is written, as a part of the key or of the row.  In JSON each piece begins with the column's name. */
typedef struct TkColumnPlan
{
	bool		sent;			/* false: no record has the column, because Debezium can't convert its type */
	uint32_t	cut_len;		/* of the placeholder for tk_cut_value, also with "omit"; 0: it gets "unknown" */
	const TkSchema *schema;		/* NULL if the format is JSON without schemas */
	bool		required;		/* NULL has no form, so there must be a value */
	bool		refuses_null;	/* NULL may have a form, but the schema promises a value */
	bool		identifies;		/* if null took the place of a value, the key would be another row's */
	bool		special_text;	/* see tk_key_has_special_text() */
	bool		filled;			/* the placeholder is not Debezium's, so the header names the column too */
	TkPiece		before;			/* comes before a value */
	TkScalarWriter scalar;		/* a shorter way than TkWriter.value for values of its kind */
	TkPiece		null;			/* may be empty */
	TkPiece		unknown;		/* takes the place of a value that the WAL doesn't have; may be empty */
	TkPiece		placeholder;	/* the same in a new row, where it says so; empty: there is none, and a header
								 * does */
	TkPiece		unlogged;		/* the same in an old row; may be empty */
	const char *const *separators;	/* texts that a value must not contain, ended by NULL: see format_key.c */
} TkColumnPlan;

/* The parts that are the same for every row of a relation */
typedef struct TkRowPlan
{
	const struct TkWriter *writer;
	TkBuffer	text;			/* holds all pieces, also those of the envelope */
	TkColumnPlan *columns;		/* one for each column of the relation */
	TkColumnPlan *keys;			/* one for each column of the key */
	TkPiece		key_tag;		/* follows these; empty: the relation has none */
	int			style;			/* TK_STYLE_* for the values */
	int			njson;			/* number of columns that are written as inline JSON */
	int		   *json;			/* indexes of these columns */
	int			loss_style;		/* "style" for tk_find_loss() */
	int			nlossy;			/* number of columns whose values may have a loss */
	int		   *lossy;			/* their indexes */

	/* Schemas, unless the format is JSON without them */
	TkSchemaPool pool;
	TkSchema	key_schema;
	TkSchema	value_schema;
	const TkSchema *row_schema; /* the part of value_schema that has the columns */
	TkPiece		key_head;		/* {"schema":…,"payload": in the format json */
	TkPiece		value_head;
	TkRecordSchemas registered; /* in the other formats, whose records begin with the ids of schemas */

	TkLayout	layout;
	struct TkRowPlan *key_plan; /* writes the keys; NULL: this plan does */
	const struct TkUnwrappedPlan *unwrapped;	/* what that envelope adds */
	const char *misfit;			/* for TkRelation.misfit */
	bool		tag_clashes;	/* one reason for it: a column of the key has the field of the tag */
} TkRowPlan;

/*
 * The plan of the envelope "debezium".  Between its pieces stand the values
 * that the pieces are named after.
 */
typedef struct TkEventPlan
{
	TkRowPlan	row;
	TkPiece		to_ts_ms;
	TkPiece		to_sequence;
	TkPiece		copied_to_sequence; /* the same for a row that is copied: "incremental" */
	TkPiece		to_ts_us;
	TkPiece		to_xid;
	TkPiece		to_transaction;
} TkEventPlan;

/* A record in the envelope "debezium" */
typedef struct TkEvent
{
	TkTransaction *transaction;
	const TkChange *change;
	char		op;
	bool		before;			/* has the old row */
	bool		after;			/* has the new row */
	bool		numbered;		/* has the transaction's id and the event's numbers in it */
} TkEvent;

/*
 * A format.  The functions plan_* are called once for each relation.  They add
 * pieces to the plan's text, and the memory may fail.
 */
typedef struct TkWriter
{
	/* True if values are written by their schemas: a row has all columns, and all names are identifiers. */
	bool		binary;

	/* True if the number of the schema's message follows its id: a schema of Protocol Buffers may have several. */
	bool		indexed;

	/* TK_STYLE_* for the values, in addition to what the options ask for */
	int			style;

	/* Appends a schema in the format's own language.  NULL: records contain their schemas, or have none. */
	void		(*schema) (TkBuffer *out, const TkSchema *schema);

	/* Fills in the pieces of a column, which has its schema already. */
	void		(*plan_column) (TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result);
	void		(*plan_event) (TkEventPlan *plan, const TkEncodeOptions *options, const TkRelation *relation);

	/*
	 * Appends a value that isn't NULL.  Returns false if its schema has no form for it.  Then the caller removes
	 * what was appended.
	 */
	bool		(*value) (TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style);

	/* Ends a key or a row whose columns begin at "start". */
	void		(*end_row) (TkBuffer *out, size_t start);

	/* Appends an event.  Returns the number of unknown values, as tk_append_new_row() does. */
	int			(*event) (const TkEventPlan *plan, const TkEvent *event, TkBuffer *out);

	/* Appends an event whose new row is a logical message. */
	void		(*message) (const TkEventPlan *plan, const TkEvent *event, TkBuffer *out);

	/* Append the key and the value of the transaction metadata: see tk_encode_transaction(). */
	void		(*transaction_key) (const TkTransaction *transaction, TkBuffer *out);
	void		(*transaction) (const TkTransaction *transaction, bool end, TkRelation *const *collections,
								int ncollections, int style, TkBuffer *out);
} TkWriter;

extern const TkWriter tk_json_writer;
extern const TkWriter tk_json_schema_writer;
extern const TkWriter tk_avro_writer;
extern const TkWriter tk_protobuf_writer;
extern const TkWriter tk_confluent_protobuf_writer;

extern const TkWriter *tk_find_writer(const TkEncodeOptions *options);

/* True if a key has NaN and the infinities of this type as PostgreSQL's text, where a row has null. */
extern bool tk_key_has_special_text(const TkEncodeOptions *options, const TkType *type);

/* Builds plan->value_schema and plan->row_schema. */
typedef void (*TkSchemaBuilder) (TkRowPlan *plan, const TkRelation *relation);

/*
 * Begins the plan of an encoder, a structure made by calloc that begins with its
 * TkRowPlan.  "style" is TK_STYLE_INLINE_JSON or 0; the options decide about the
 * other bits.  With "omit" no unknown value has a placeholder.
 */
extern void tk_row_plan_init(TkRowPlan *plan, const TkEncodeOptions *options, const TkRelation *relation, int style,
							 bool omit, TkSchemaBuilder build);

/* Sets plan->misfit if two fields of values have the same name.  "added" has the n fields that follow the columns. */
extern void tk_check_field_names(TkRowPlan *plan, const TkRelation *relation, const char *const *added, int n);

/* Returns the plan, or frees it and returns NULL if there was no memory for a part of it. */
extern void *tk_row_plan_done(void *plan);

/* Frees the plan.  NULL: there is none. */
extern void tk_row_plan_free(void *plan);

/* Returns the schemas that the plan's records need; NULL: the format has none. */
extern TkRecordSchemas *tk_row_plan_schemas(void *plan);

/*
 * A short piece is copied with a constant size, which is faster.  So this many bytes can be read after each piece of a
 * finished plan, and must be reserved after the place that it is written to.
 */
#define TK_PIECE_ROOM	32

static inline char *
tk_write_piece(char *w, const TkRowPlan *plan, TkPiece piece)
{
	if (piece.len <= TK_PIECE_ROOM)
		memcpy(w, plan->text.data + piece.at, TK_PIECE_ROOM);
	else
		memcpy(w, plan->text.data + piece.at, piece.len);
	return w + piece.len;
}

static inline void
tk_append_piece(TkBuffer *out, const TkRowPlan *plan, TkPiece piece)
{
	if (piece.len > 0 && tk_buffer_reserve(out, piece.len + TK_PIECE_ROOM))
		tk_buffer_end_at(out, tk_write_piece(out->data + out->len, plan, piece));
}

/* Returns the piece that was appended to the text since *start, and lets the next piece begin behind it. */
extern TkPiece tk_cut_piece(const TkRowPlan *plan, size_t *start);

/* Returns the span from "start" to the buffer's end. */
static inline TkSpan
tk_span_since(const TkBuffer *out, size_t start)
{
	TkSpan		span = {start, out->len - start};

	return span;
}

/*
 * Append the key.  Return a null span if the relation has no key, or if the old
 * tuple lacks one of its columns.
 */
extern TkSpan tk_append_new_key(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);
extern TkSpan tk_append_old_key(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);
extern bool tk_has_old_key(const TkChange *change);

/*
 * Returns the key as headers have it, which is always JSON.  "key" is the
 * record's key, made of the old or the new tuple.
 */
extern TkSpan tk_key_for_header(const TkRowPlan *plan, const TkChange *change, bool old, TkSpan key, TkBuffer *out);

/* Returns a column's value in the old or the new row, or NULL if the WAL doesn't have it. */
extern const TkValue *tk_find_value(const TkChange *change, int column, bool old);

/* True if neither tuple has the column's value in the new row. */
extern bool tk_lacks_new_value(const TkChange *change, int column);

/* Returns the worst loss of a value in the new row of an INSERT or UPDATE.  Sets *column if there is one. */
extern TkLoss tk_find_row_loss(const TkChange *change, int *column);

/* True if the change is an UPDATE that changed a key column, and has the whole old key. */
extern bool tk_row_key_changed(const TkChange *change);

/* Appends the old tuple.  It has only the columns that the WAL has, as far as the format can leave out others. */
extern void tk_append_old_row(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);

/*
 * Appends the new tuple.  A value that the new tuple doesn't have is taken from
 * the old one.  If that doesn't have it either, it is unknown.  Returns the
 * number of unknown values without a placeholder, and of cut ones.
 */
extern int	tk_append_new_row(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);

/* Both again, but the caller ends the row. */
extern void tk_append_old_columns(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);
extern int	tk_append_new_columns(const TkRowPlan *plan, const TkChange *change, TkBuffer *out);

/* Begins a value.  Returns its start for tk_end_value(). */
extern size_t tk_begin_value(const TkRowPlan *plan, TkBuffer *out);
extern TkSpan tk_end_value(const TkRowPlan *plan, TkBuffer *out, size_t start);

/*
 * Adds headers that say more about the new row:
 *
 * pg.unavailable names the unknown values without Debezium's placeholder.  "unknown" is
 * their number.
 *
 * pg.json_null names the columns that hold JSON's null.  If JSON is written
 * inline, they look like those with SQL's NULL.
 *
 * pg.later names the columns whose values may be those of a later change.
 */
extern void tk_add_row_headers(const TkRowPlan *plan, const TkChange *change, int unknown, TkBuffer *out,
							   TkRecord *record);

/* Adds the headers of the options changed_header and unchanged_header.  "op" is that of the record. */
extern void tk_add_change_headers(const TkLayout *layout, const TkChange *change, char op, TkBuffer *out,
								  TkRecord *record);

/* Stands for a value that emit/cut.c has taken out of a row. */
extern const TkValue tk_cut_value;

/* Adds a header that names the columns with such values, if the row has any. */
extern void tk_add_cut_header(const TkRelation *relation, const TkValue *row, const char *header, TkBuffer *out,
							  TkRecord *record);

/* Counts one event of the transaction, and of the relation within the transaction. */
extern void tk_count_event(TkTransaction *transaction, TkRelation *relation);

/*
 * Build the schemas of a relation's keys, and of its values in the envelopes
 * "plain" and "debezium".
 */
extern void tk_build_key_schema(TkRowPlan *plan, const TkRelation *relation);
extern void tk_build_plain_schema(TkRowPlan *plan, const TkRelation *relation);
extern void tk_build_event_schema(TkRowPlan *plan, const TkRelation *relation);

/* The same for the values of logical messages */
extern void tk_build_message_schema(TkRowPlan *plan, const TkRelation *relation);

/* For other envelopes: returns the schema of "before" or "after", without a field's name; and sets that of values. */
extern TkSchema tk_build_row_schema(TkRowPlan *plan, const TkRelation *relation, bool before);
extern void tk_set_value_schema(TkRowPlan *plan, const TkRelation *relation, TkSchema schema);

/* Returns the schema of a field of the envelope "debezium", such as "op" or "source.lsn".  It must exist. */
extern const TkSchema *tk_find_event_schema(const char *path);

/* Returns source.snapshot for a change, or NULL. */
static inline const char *
tk_streaming_word(const TkEncodeOptions *options)
{
	return options->layout.snapshot_is_null ? NULL : "false";
}

/* Returns source.snapshot for a row of a snapshot.  Debezium has "incremental" only if a signal has asked for it. */
static inline const char *
tk_snapshot_word(const TkEncodeOptions *options)
{
	return options->layout.like_debezium ? "true" : "incremental";
}

/* A tombstone lets compaction remove a key.  A delete without a key needs none, but has one in Debezium. */
static inline bool
tk_needs_tombstone(const TkEncodeOptions *options, TkSpan key)
{
	return options->tombstones && (!tk_span_is_null(key) || options->layout.like_debezium);
}

/* The schemas of Debezium's transaction metadata */
extern const TkSchema tk_transaction_key_schema;
extern const TkSchema tk_transaction_schema;

/* Describes a schema for a registry.  The text is in the pool. */
extern TkRecordSchema tk_describe_schema(const TkWriter *writer, TkSchemaPool *pool, const TkSchema *schema);

/* Appends the bytes with which a key or value begins that has a registered schema. */
extern void tk_append_schema_id(TkBuffer *out, const TkWriter *writer, const TkRecordSchema *schema);

extern void tk_record_init(TkRecord *record, TkSpan key, TkSpan value);
extern void tk_record_add_header(TkRecord *record, const char *name, TkSpan value);
extern void tk_record_add_op(TkRecord *record, char op, TkBuffer *out);

/*
 * Adds the headers pg.op, pg.xid, pg.lsn, pg.seq and pg.ts, and pg.source if there is a source_name.
 * transaction->sequence must already count this record.
 */
extern void tk_record_add_metadata(TkRecord *record, char op, const TkEncodeOptions *options,
								   TkTransaction *transaction, TkBuffer *out);

/* Adds the headers __debezium.context.* if the options ask for them. */
extern void tk_record_add_context(TkRecord *record, const TkEncodeOptions *options, TkBuffer *out);

/* Calls TkWriter.plan_column, and adds the pieces that have the column's default or zero: see placeholder.c. */
extern void tk_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result);

/* Returns the piece of a column with a constant value, or "otherwise" if the value has no form. */
extern TkPiece tk_plan_constant(TkRowPlan *plan, const TkColumnPlan *column, const TkType *type, const TkValue *value,
								TkPiece otherwise);

/*
 * The tag of keys: key_tag.c
 */

/* Adds its field to plan->key_schema. */
extern void tk_add_tag_schema(TkRowPlan *plan, const TkKeyTag *tag);

/* Sets plan->key_tag, and plan->misfit if a column of the key has the same name. */
extern void tk_plan_key_tag(TkRowPlan *plan, const TkRelation *relation);
extern bool tk_tag_clashes(const TkRowPlan *plan);

/* Appends a comma and the tag as a member of a JSON object. */
extern void tk_append_json_tag(TkBuffer *out, const TkKeyTag *tag);

/*
 * Keys that are not written like values: format_key.c
 */

/* A key of the format TK_KEY_STRING begins with this word, unless it is bare. */
#define TK_STRUCT_WORD "Struct"

/*
 * Returns the plan for TkRowPlan.key_plan; NULL if there is no memory.  If the relation's key can't have the layout,
 * the plan has a misfit, and writes keys as JSON objects.
 */
extern TkRowPlan *tk_plan_keys(const TkEncodeOptions *options, const TkRelation *relation, int style);

/* Appends the key of the transaction metadata, in a layout other than TK_KEY_LIKE_VALUE. */
extern void tk_append_transaction_key(const TkLayout *layout, const TkTransaction *transaction, TkBuffer *out);

/* Appends a value as Kafka Connect's SimpleHeaderConverter has it within a struct. */
extern void tk_append_header_value(TkBuffer *out, const TkType *type, const TkValue *value, int style);

#endif							/* TK_ENCODE_ROW_H */
