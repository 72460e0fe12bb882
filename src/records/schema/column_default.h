/*
 * column_default.h
 *	  The default that Debezium puts into the schema of a column.
 */
#ifndef TK_COLUMN_DEFAULT_H
#define TK_COLUMN_DEFAULT_H

#include "records/buffer.h"
#include "records/change.h"

/* False if no column of this kind has a default in its schema. */
extern bool tk_kind_has_default(TkKind kind);

/*
 * Appends the text of the value that stands for a column's DEFAULT, given as pg_get_expr() writes it, in UTF-8.
 * The type has its form.  Returns false if the schema has no default; then what was appended means nothing.
 */
extern bool tk_parse_default(TkBuffer *out, const TkType *type, const char *expression);

#endif							/* TK_COLUMN_DEFAULT_H */
