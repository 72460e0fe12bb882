/*
 * left_topics.h
 *	  Warns of the topic that a renamed table leaves behind.
 *
 * All functions need SPI, in a privileged section.
 */
#ifndef TK_LEFT_TOPICS_H
#define TK_LEFT_TOPICS_H

#include "postgres.h"

#include "base/warning_kinds.h"
#include "pipelines/definitions.h"

/* Returns the warning, without its reason.  topic: the former one, or "" if its name isn't known. */
extern TkWarning tk_describe_left_topic(const TkDefinition *d, Oid relid, const char *topic);

/*
 * The table, which had this schema and name, is still sent.  Warns if that name had another topic with records.
 * had_rows: the topic may still get some, because the pipeline lags.
 */
extern void tk_warn_of_left_topic(const TkDefinition *d, Oid relid, const char *schema, const char *name, bool had_rows);

/*
 * Returns the topics (String) that may have records of the table from before a rename, a new option topic, or a
 * swap.  InvalidOid: of all tables that are sent.  This goes by kafka.written_tag.
 */
extern List *tk_list_left_topics(const TkDefinition *d, Oid relid);

#endif							/* TK_LEFT_TOPICS_H */
