/*
 * datum.h
 *	  Turns the Datum of a column into a value of a change.
 */
#ifndef TK_DATUM_H
#define TK_DATUM_H

#include "postgres.h"

#include "fmgr.h"

#include "records/change.h"

typedef struct TkDatumReader TkDatumReader;
typedef struct TkElementReader TkElementReader;

/* How the values of one column are read */
struct TkDatumReader
{
	void		(*read) (TkDatumReader *reader, Datum datum, TkValue *value);
	FmgrInfo	output;
	bool		is_varlena;
	TkElementReader *element;	/* of an array that is read typed; else NULL */
};

/*
 * Prepares a reader in the current memory context.  typid: the column's type, which may be a domain.  type: its
 * description.  as_text: the values must be PostgreSQL's text, as for masks and outboxes.  The database's encoding
 * must be UTF-8.
 */
extern void tk_init_datum_reader(TkDatumReader *reader, Oid typid, const TkType *type, bool as_text);

/*
 * Reads a Datum that isn't null.  It may be compressed or TOASTed.  The value points into the Datum or into memory of
 * the current context, which the caller resets after the change.  Old and new values of a column need the same reader.
 */
static inline void
tk_read_datum(TkDatumReader *reader, Datum datum, TkValue *value)
{
	reader->read(reader, datum, value);
}

#endif							/* TK_DATUM_H */
