/*
 * advice.h
 *	  What kafka.check() can know of the checklist in doc/production.md.
 *
 * Each function returns a List of TkAdvice, which is empty if it can't know the answer.
 */
#ifndef TK_ADVICE_H
#define TK_ADVICE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "kafka/wire/kafka_survey.h"
#include "server/options/options.h"

/* A row of kafka.check() with the state "ok" */
typedef struct TkAdvice
{
	const char *item;
	const char *found;
	const char *hint;			/* NULL: there is nothing to improve */
} TkAdvice;

/* Needs SPI.  publication: the one that the pipeline would use, or NULL. */
extern List *tk_advise_on_server(const char *server, const char *publication, const TkPipelineOptions *options);

extern List *tk_advise_on_connection(const char *server, const TkRpc *rpc);

/* The topics need their fields "replicas" and "min_insync". */
extern List *tk_advise_on_min_insync(const TkTopicSurvey *topics, int n);

/* Joins the first few of these names (char *), and says how many more there are. */
extern char *tk_join_first_names(const List *names);

#endif							/* TK_ADVICE_H */
