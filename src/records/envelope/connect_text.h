/*
 * connect_text.h
 *	  Writes a scalar as the text that Kafka Connect makes of it for a header.  Pure C.
 */
#ifndef TK_CONNECT_TEXT_H
#define TK_CONNECT_TEXT_H

#include "records/change.h"
#include "records/schema/schema.h"

/*
 * Appends a value that came as text.  "schema" is that of its column in JSON of this style.  Returns false, and appends
 * nothing, if the value is null there.
 */
extern bool tk_append_connect_text(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value,
								   int style);

#endif							/* TK_CONNECT_TEXT_H */
