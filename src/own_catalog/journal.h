/*
 * journal.h
 *	  What the current transaction has done that concerns pipelines.
 *
 * Hooks and functions make notes, and the end of the command or of the transaction takes them.  The journal follows
 * savepoints: a rollback removes the notes that were made since, and puts back those that were taken since.
 */
#ifndef TK_JOURNAL_H
#define TK_JOURNAL_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef enum TkNoteKind
{
	/* These are taken at the end of a command. */
	TK_NOTE_TOUCHED,			/* a table is created, altered or dropped; payload: TkTouched */
	TK_NOTE_UNPUBLISHED,		/* a table leaves the publication "other" */
	TK_NOTE_SCHEMA_UNPUBLISHED, /* the same for the schema "relid" */
	TK_NOTE_EVENTLESS,			/* its rows change without events; payload: TkEventless */
	TK_NOTE_TRUNCATED,			/* it is truncated, with or without rows */
	TK_NOTE_CHANGED,			/* a relation of any kind is created or altered */
	TK_NOTE_DROPPED,			/* a table is dropped */
	TK_NOTE_DROPPED_BELOW,		/* the same, once for each table "other" above it */
	TK_NOTE_MOVED,				/* it has got or lost the parent "other" */
	TK_NOTE_PARENT,				/* it has got or lost a partition or child */
	TK_NOTE_DETACHING,			/* it is being detached */
	TK_NOTE_SET_ASIDE,			/* it is out of its publications during a call */
	TK_NOTE_CASCADE,			/* CASCADE takes it out of a publication; payload: List of TkDescription */

	/* These last until the end of the transaction. */
	TK_NOTE_ANY_DROP,			/* something is dropped that concerns the event trigger */
	TK_NOTE_DETACHED,			/* a partition has been detached */
	TK_NOTE_FOLLOWED,			/* the pipelines have followed a touched table; payload: TkTouched */
	TK_NOTE_REDEFINED,			/* the pipeline "other" wants other tables; payload: its earlier options */
	TK_NOTE_MATCHED,			/* a table joins it by its patterns */
	TK_NOTE_OWN_TOPIC,			/* a table gets a topic there because its parents have changed */
	TK_NOTE_IDENTITY,			/* a table may need a replica identity */
	TK_NOTE_WITHHELD,			/* a table's updates and deletes leave its publications; payload: int64 */
	TK_NOTE_PUBLISHING,			/* its publication is altered; payload: what that had before */
	TK_NOTE_LACKING,			/* that loses operations; relid has their TK_OP_* bits */
	TK_NOTE_UNLOCKED_JOIN,		/* a table joins it without a lock against writers */
	TK_NOTE_LOST_KEY,			/* a table loses its key there */
	TK_NOTE_HIDDEN_KEY,			/* its key becomes hidden there, while nobody else can write */
	TK_NOTE_ABSENT,				/* a partition is detached there, and may return */
	TK_NOTE_REVISED_OPTIONS,	/* a table's options change there; payload: TkRevision */
	TK_NOTE_REVISED_FIELDS,		/* the same for the names of its fields */
	TK_NOTE_REVISED_COLUMNS,	/* the same for the values of its columns */
	TK_NOTE_RELABELLED,			/* a label is renamed; relid is the enum */
	TK_NOTE_CLEAR_COPY,			/* a table gets a copy of a masked column */
	TK_NOTE_HIDDEN_NAMES,		/* the pipeline "other" hides more names; payload: List of char * */
	TK_NOTE_LATE_MASK,			/* a table that has records gets a mask there */
	TK_NOTE_FIRST_MASKS,		/* its names change under the rules of the pipeline "other" */
	TK_NOTE_SENT_COLUMNS,		/* its columns may come to be sent otherwise there */
	TK_NOTE_WARNING,			/* a table has got a warning, of which the client has not heard */
	TK_NOTE_SPARED,				/* it has left the pipeline "other", and has kept a warning for now */
	TK_NOTE_PRODUCTION,			/* produce() was called for it; relid is that of kafka.pipeline */
	TK_NOTE_HEADERS,			/* set_headers() was called in the mode development; payload: Jsonb */
	TK_NOTE_PIPELINE,			/* it is created or dropped; payload: TkPublication */
	TK_NOTE_DATABASE_DROPPED,	/* "other" is the database */
	TK_NOTE_DATABASE_ALTERED,
	TK_NUM_NOTE_KINDS
} TkNoteKind;

typedef struct TkNote
{
	TkNoteKind	kind;
	Oid			relid;
	Oid			other;
	SubTransactionId noted_in;
	void	   *payload;		/* it must last as long as CurTransactionContext; or NULL */
} TkNote;

extern void tk_note(TkNoteKind kind, Oid relid, Oid other, void *payload);

/* Returns the notes that nobody has taken, the oldest first.  The list is valid until the journal changes. */
extern const List *tk_list_notes(TkNoteKind kind);

/* Returns the newest of them with these two values, or NULL. */
extern const TkNote *tk_find_note(TkNoteKind kind, Oid relid, Oid other);

/* Take all notes of a kind.  Return copies, the oldest first; or their payloads; or the set of their tables. */
extern List *tk_take_notes(TkNoteKind kind);
extern List *tk_take_payloads(TkNoteKind kind);
extern List *tk_take_noted_tables(TkNoteKind kind);

/* Takes a single note, which is invalid afterwards.  Its payload stays valid. */
extern void tk_take_note(const TkNote *note);

/* Has the transaction made any note? */
extern bool tk_has_journal(void);

/* To be called when a subtransaction is rolled back, and when the transaction has ended. */
extern void tk_roll_back_journal(SubTransactionId id);
extern void tk_close_journal(void);

#endif							/* TK_JOURNAL_H */
