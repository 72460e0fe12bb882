/*
 * encoding.h
 *	  How this pipeline's records are encoded.
 */
#ifndef TK_ENCODING_H
#define TK_ENCODING_H

#include "postgres.h"

#include "records/envelope/encode.h"

extern const TkEncodeOptions *const tk_encode_options;

/* To be called in a transaction, with the pipeline's memory context. */
extern void tk_encoding_init(void);

/* Raises the error of a buffer that has failed, and removes its bytes from "begin" on.  relation: NULL: there is no row. */
extern void tk_check_buffer(TkBuffer *buffer, TkRelation *relation, size_t begin);

#endif							/* TK_ENCODING_H */
