/*
 * schema_reader.h
 *	  Reads the texts of our own schemas back into trees, as a registry returns them.
 *
 * A tree has what a registry compares, and the name of its root.  Deprecated fields are among the children.  Printing a
 * tree and reading it again gives the same tree.  The functions return false for a text that has other constructs than
 * ours, or if there is no memory.
 */
#ifndef TK_SCHEMA_READER_H
#define TK_SCHEMA_READER_H

#include "records/schema/schema.h"

/* More levels than the types of a table have */
#define TK_SCHEMA_DEPTH_MAX 64

extern bool tk_read_avro_schema(TkSchemaPool *pool, const char *text, TkSchema *schema);
extern bool tk_read_json_schema(TkSchemaPool *pool, const char *text, TkSchema *schema);
extern bool tk_read_protobuf_schema(TkSchemaPool *pool, const char *text, TkSchema *schema);

/*
 * Also accepts what Confluent's ProtobufConverter writes: options within messages, and fields without a label.  Only a
 * field with the label "optional" is optional in the tree.
 */
extern bool tk_read_foreign_protobuf_schema(TkSchemaPool *pool, const char *text, TkSchema *schema);

#endif							/* TK_SCHEMA_READER_H */
