/*
 * steps.h
 *	  The steps of a translation, in their order.  Each uses what the earlier ones have found.
 */
#ifndef TK_STEPS_H
#define TK_STEPS_H

#include "postgres.h"

#include "translate/connector.h"

/* debezium_server.c: if the settings are those of that program, they become a connector's */
extern void tk_read_debezium_server(TkConnector *c);

/* confluent_cloud.c: the same for that service.  The first returns its version of Debezium, or NULL for others. */
extern const char *tk_find_cloud_version(const TkConnector *c);
extern void tk_read_confluent_cloud(TkConnector *c);

/* source.c: the slot, the publication and the snapshot */
extern void tk_translate_source(TkConnector *c);

/* records.c: names, operations, and modes of values */
extern void tk_translate_records(TkConnector *c);

/* converters.c */
extern void tk_read_converters(TkConnector *c);

/* selection.c: finds the tables, and gives them their replica identities */
extern void tk_select_tables(TkConnector *c);

/* column_rules.c */
extern void tk_choose_keys(TkConnector *c);

/* transforms.c */
extern void tk_translate_transforms(TkConnector *c);

/* topic_creation.c */
extern void tk_translate_topic_creation(TkConnector *c);

/* column_rules.c: columns that are left out or masked */
extern void tk_translate_columns(TkConnector *c);

/* converters.c: the formats of keys and values, and the names in their schemas */
extern void tk_translate_converters(TkConnector *c);

/* selection.c: the options include and exclude */
extern void tk_translate_selection(TkConnector *c);

/* known_settings.c: verdicts on all other settings */
extern void tk_judge_other_settings(TkConnector *c);

/* confluent_cloud.c: verdicts on that service's own settings, and on those that it lacks */
extern void tk_judge_cloud_settings(TkConnector *c);

/* unknown_names.c: is this like the name of a list, a mask or a filter?  Refuses such names below a known prefix. */
extern bool tk_resembles_hiding(const char *name);
extern void tk_judge_unread_names(TkConnector *c);

/* unknown_names.c: outside of Confluent Cloud passes over those that are still unknown, if that is safe */
extern void tk_judge_unknown_names(TkConnector *c);

/* confluent_cloud.c: the limit that Confluent's template gives to the producer and to new topics */
#define TK_CLOUD_RECORD_BYTES "8388608"

/* record_size.c: adds the codec, and the statements by which the foreign server takes the connector's largest records */
extern void tk_translate_record_size(TkConnector *c, const char *server);

/* script.c: raises an error that names all refused settings, if there are any */
extern void tk_report_refusals(const TkConnector *c);

typedef struct TkScript
{
	List	   *rows;			/* of char *, each a statement or lines of comments */
	List	   *comments;		/* those rows that are comments */
	const char *options;		/* of the pipeline, as JSON */
} TkScript;

/* script.c */
extern TkScript tk_write_script(const TkConnector *c, const char *server);

/* converters.c: returns the first column whose name this field.name.adjustment.mode changes, or NULL */
extern const char *tk_find_adjusted_column(const TkCapturedTable *table, const char *mode);

/* column_rules.c: returns the remedy that omits the columns of these patterns, by the list that the connector has */
extern const char *tk_advise_omission(const TkConnector *c, const char *patterns);

/* converters.c: returns the class for a format of Debezium Server or Confluent Cloud */
extern char *tk_name_converter(const char *format);

/* converters.c: refuses a header.converter that writes other bytes for this column of an outbox */
extern void tk_check_header_column(TkConnector *c, const TkCapturedTable *table, const char *name);

/* A connector that skips deletes also skips that of the old key when an UPDATE changes a key. */
extern bool tk_skips_old_keys(const TkConnector *c);

#endif							/* TK_STEPS_H */
