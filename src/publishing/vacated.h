/*
 * vacated.h
 *	  The names that a pipeline's tables have given up, with the options that these tables had.
 *
 * All functions need SPI, in a privileged section.
 */
#ifndef TK_VACATED_H
#define TK_VACATED_H

#include "postgres.h"

#include "pipelines/definitions.h"

typedef struct TkVacated
{
	char	   *schema;			/* these two are set only by the readers */
	char	   *name;
	Oid			relid;			/* the table that had the name, perhaps dropped; InvalidOid if it has taken over
								 * another vacated name since, or was not restored */
	Jsonb	   *options;		/* its options then */
	List	   *columns;		/* of char *: its columns then */
	List	   *types;			/* by tk_column_types() */
	List	   *numbers;		/* of char *: their attnums; NIL if the table was dropped, or the row has none */
	Jsonb	   *kept_hidden;	/* from tk_describe_kept_warning(); NULL if the row has none */
	List	   *kept;			/* only from tk_find_vacated(): its columns (char *) with a kept mask */
	bool		had_rows;
	bool		needs_include;	/* see tk_give_up_unmatched_names() */
} TkVacated;

/* Stores that the table has given up this name.  It fills in options and numbers. */
extern void tk_vacate_name(const TkDefinition *d, const char *schema, const char *name, TkVacated *vacated);

/* Stores the name with just these facts, as for a table that a dump lacks. */
extern void tk_store_vacated(int32 pipeline_id, const char *schema, const char *name, const TkVacated *vacated);

/* If this name is vacated, stores that its topic may have keys.  Returns false if an open transaction takes the name. */
extern bool tk_presume_rows_of_vacated(const TkDefinition *d, const char *schema, const char *name);

/* If a table has vacated the name that this table has now, returns what was stored then; otherwise NULL. */
extern TkVacated *tk_read_vacated(const TkDefinition *d, Oid relid);

/* Return the TkVacated of each name, and that of one name or NULL. */
extern List *tk_list_vacated(const TkDefinition *d);
extern TkVacated *tk_read_vacated_name(const TkDefinition *d, const char *schema, const char *name);

/* Returns the set of tables that now have a vacated name. */
extern List *tk_tables_with_vacated_names(const TkDefinition *d);

/*
 * A table leaves when the option include stops matching it, and so does a vacated name: a successor then joins only if
 * include matches it again.  The name keeps the options that hide data until then.
 */
extern void tk_give_up_unmatched_names(const TkDefinition *before, const TkDefinition *d);

/* Do the patterns keep this table from joining by the vacated name that it has? */
extern bool tk_shuts_out_successor(const TkDefinition *d, Oid relid, const TkVacated *vacated);

/* Deletes the name that the table has now.  Only tk_occupy_name() calls this, after the table has inherited. */
extern void tk_forget_vacated(const TkDefinition *d, Oid relid);

/* Protects the keys (kept_keys.h) in the topics of the names that these tables have vacated.  NIL: of all names. */
extern void tk_keep_keys_of_vacated(const TkDefinition *d, const List *tables, TkKeyLoss cause);

/* Deletes old names without options.  Otherwise a publication FOR ALL TABLES would leave one for each scratch table. */
extern void tk_forget_old_names(const TkDefinition *d);

#endif							/* TK_VACATED_H */
