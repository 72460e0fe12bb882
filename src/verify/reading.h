/*
 * reading.h
 *	  The verifier's reader of records, and the schemas that it needs.
 */
#ifndef TK_READING_H
#define TK_READING_H

#include "postgres.h"

#include "records/readback/read_record.h"

extern TkRecordReader *tk_reader;

/* Prepares the process to encode rows and to read records.  To be called once, when the pipeline is loaded. */
extern void tk_reading_init(void);

/* A reader knows the columns of one table.  This sets tk_reader to that of the group's member in this place. */
extern void tk_use_reader(int place);

/* Gives a relation's schemas private ids that the reader can resolve.  May ask the registry, but registers nothing. */
extern void tk_make_readable(TkRelation *relation);

/* Would the worker write exactly the bytes of_record as this row's key?  of_row may have such a private schema id. */
extern bool tk_has_same_key_bytes(TkBytes of_row, TkBytes of_record);

/* Does a key or value that was read begin with an id that the schema registry doesn't know? */
extern bool tk_has_unknown_schema(TkBytes bytes);

/* Raises an error if the reader has run out of memory. */
extern void tk_check_reader(void);

/* Returns a hash of a table's names in UTF-8. */
extern uint64 tk_hash_table_name(TkBytes schema, TkBytes table);

#endif							/* TK_READING_H */
