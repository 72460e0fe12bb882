/*
 * connection.c
 *	  Talks to a relay's source by libpq, without blocking.
 *
 * A process must keep watch while the source works for it, so that a long read can give way to DDL.  The functions of
 * walreceiver.h can't do that.
 *
 * A statement may take hours, and a proxy may keep a dead connection open.  So neither a timeout nor TCP tells whether
 * an answer will come.  A second connection asks the source whether the first one's process is still working.
 */
#include "postgres.h"

#include <libpq-fe.h>

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/wait_event.h"

#include "base/clock.h"
#include "base/pg_compat.h"
#include "relay/aws_login.h"
#include "relay/connection.h"
#include "relay/settings.h"

/* The source is asked about a silent connection after this time, and then less often while its process works. */
#define SILENCE_MS 5000
#define WORK_MS 20000

/* The source may give a process id to another process. */
#define PROCESS_NAME "concat(pid, ' ', backend_start)"
#define PROCESS_NAME_LEN 64

#define NAME_OWN_PROCESS "SELECT " PROCESS_NAME " FROM pg_stat_get_activity(pg_backend_pid())"
#define FIND_WORKING_PROCESS \
	"SELECT FROM pg_stat_activity WHERE " PROCESS_NAME " = $1 AND coalesce(wait_event, '') !~ '^Client(Read|Write)$'"
#define END_PROCESS \
	"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE " PROCESS_NAME " = $1 AND usename = current_user"

/*
 * Code of a table's owner may have run in the session, with only that owner's rights (queries/create_reader.sql).  It
 * can replace a prepared statement, which no rollback undoes, and which would then run with the login's rights.  But it
 * can't prepare one by the protocol.  raise_composed_error() explains the error, after which readers connect again.
 */
#define REQUIRE_OWN_STATEMENT \
	"SELECT WHERE CASE WHEN EXISTS (SELECT FROM pg_prepared_statement() WHERE name = '%s' AND NOT from_sql) " \
	"THEN false ELSE set_config('relay error 42501: a function has replaced a prepared statement //  // ', '', true) " \
	"IS NULL END; "

struct TkSource
{
	PGconn	   *conn;			/* NULL: it is closed */
	const char *conninfo;		/* without a token */
	TkLogin		login;
	TkTick		tick;
	bool		is_replication;
	char		process[PROCESS_NAME_LEN];	/* empty: silence is not inquired into, but ends the connection */
	int64		silent_us;		/* when the connection counts as silent */
	bool		seemed_dead;	/* at the last inquiry */
	bool		is_refused;		/* a server was reached, and has refused the login */
	PGresult   *result;			/* libpq's memory, which an error must not leak */
	char	   *line;
	int			line_len;
	int			line_read;
	bool		copying;
	char		prepared[256];	/* the names of its prepared statements, each between spaces */
	MemoryContextCallback cleanup;
};

/* The processes of the last connections that were closed amid a transaction.  They may not have noticed that. */
static char abandoned[4][PROCESS_NAME_LEN];
static unsigned nabandoned = 0;

static TkSource *try_connection(const char *conninfo, TkLogin login, bool replication, TkTick tick);

static void
keep_result(TkSource *source, PGresult *result)
{
	PQclear(source->result);
	source->result = result;
}

static void
forget_line(TkSource *source)
{
	PQfreemem(source->line);
	source->line = NULL;
	source->line_len = source->line_read = 0;
}

void
tk_close_source(TkSource *source)
{
	if (source->conn != NULL && source->process[0] != '\0' && PQtransactionStatus(source->conn) != PQTRANS_IDLE)
		strlcpy(abandoned[nabandoned++ % lengthof(abandoned)], source->process, PROCESS_NAME_LEN);
	keep_result(source, NULL);
	forget_line(source);
	PQfinish(source->conn);
	source->conn = NULL;
}

static void
close_with_context(void *source)
{
	tk_close_source((TkSource *) source);
}

bool
tk_is_source_open(const TkSource *source)
{
	return source != NULL && PQstatus(source->conn) == CONNECTION_OK;
}

int
tk_source_version(const TkSource *source)
{
	return PQserverVersion(source->conn);
}

int
tk_source_pid(const TkSource *source)
{
	return atoi(source->process);
}

/* libpq's messages have several lines. */
static char *
describe_connection(const TkSource *source)
{
	char	   *message = pchomp(source->conn != NULL ? PQerrorMessage(source->conn) : "no answer");
	char	   *end = strchr(message, '\n');

	if (end != NULL)
		*end = '\0';
	return message;
}

pg_noreturn static void
raise_lost(const TkSource *source)
{
	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("lost the connection to the source: %s", describe_connection(source))));
}

/* Returns whether the socket is ready. */
static bool
await_socket(const TkSource *source, int event)
{
	int			events = WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH | event,
										   PQsocket(source->conn), TK_TICK_MS, PG_WAIT_EXTENSION);

	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	if (source->tick != NULL)
		source->tick();
	return (events & event) != 0;
}

/* A source that refuses the inquiry, as at max_connections, would refuse a new connection too. */
static bool
is_process_working(const TkSource *source)
{
	TkSource   *inquiry = try_connection(source->conninfo, source->login, false, source->tick);
	bool		works = !tk_is_source_open(inquiry) ? inquiry->is_refused :
	tk_source_query(inquiry, FIND_WORKING_PROCESS, TK_ARGS(source->process)).nrows > 0;

	tk_close_source(inquiry);
	return works;
}

/* The answer may be on its way during one inquiry, so only the second one counts. */
static void
judge_silence(TkSource *source)
{
	bool		is_named = source->process[0] != '\0';
	bool		works = is_named && is_process_working(source);

	if (!works && (source->seemed_dead || !is_named))
	{
		tk_close_source(source);
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("lost the connection to the source: no answer")));
	}
	source->seemed_dead = !works;
	source->silent_us = tk_deadline_in(works ? WORK_MS : SILENCE_MS);
}

static void
expect_answer(TkSource *source)
{
	source->seemed_dead = false;
	source->silent_us = tk_deadline_in(source->process[0] != '\0' ? SILENCE_MS : TK_CONNECT_MS);
}

/* PQconsumeInput() also sends what is left of the statement. */
static void
receive_more(TkSource *source)
{
	bool		is_overdue = tk_now_us() >= source->silent_us;
	int			events = WL_SOCKET_READABLE | (PQflush(source->conn) > 0 ? WL_SOCKET_WRITEABLE : 0);

	if (PQsocket(source->conn) < 0)
		raise_lost(source);
	if (await_socket(source, events))
	{
		if (!PQconsumeInput(source->conn))
			raise_lost(source);
		expect_answer(source);
	}
	else if (is_overdue)
		judge_silence(source);
}

static void
ignore_notice(void *arg, const char *message)
{
}

/* The connection string comes after the defaults, which it may replace, and before what it may not. */
static TkSource *
try_connection(const char *conninfo, TkLogin login, bool replication, TkTick tick)
{
	const char *const keys[] = {"keepalives_idle", "keepalives_interval", "tcp_user_timeout", "dbname",
	"application_name", "client_encoding", "replication", NULL};
	const char *const values[] = {"10", "5", "30000", login == TK_LOGIN_AWS ? tk_sign_conninfo(conninfo) : conninfo,
	"transactional_kafka relay", GetDatabaseEncodingName(), replication ? "database" : "false", NULL};
	TkSource   *source = palloc0(sizeof(TkSource));
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;
	int64		deadline = tk_deadline_in(TK_CONNECT_MS);

	source->conninfo = pstrdup(conninfo);
	source->login = login;
	source->tick = tick;
	source->is_replication = replication;
	source->cleanup.func = close_with_context;
	source->cleanup.arg = source;
	MemoryContextRegisterResetCallback(CurrentMemoryContext, &source->cleanup);
	source->conn = PQconnectStartParams(keys, values, true);
	while (PQstatus(source->conn) != CONNECTION_BAD && status != PGRES_POLLING_OK && tk_ms_until(deadline) > 0)
	{
		if (await_socket(source, status == PGRES_POLLING_READING ? WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE))
		{
			bool		has_asked = PQstatus(source->conn) == CONNECTION_AWAITING_RESPONSE ||
			PQstatus(source->conn) == CONNECTION_AUTH_OK;

			status = PQconnectPoll(source->conn);
			source->is_refused = has_asked && status == PGRES_POLLING_FAILED;
		}
	}
	if (status == PGRES_POLLING_OK)
	{
		PQsetNoticeProcessor(source->conn, ignore_notice, NULL);
		(void) PQsetnonblocking(source->conn, true);
		(void) tk_source_query(source, tk_pin_source_session(), TK_NO_ARGS);
	}
	return source;
}

/* Such a process would keep its snapshot and its locks. */
static void
end_abandoned_processes(TkSource *source)
{
	for (unsigned i = 0; i < Min(nabandoned, lengthof(abandoned)); i++)
		(void) tk_source_query(source, END_PROCESS, TK_ARGS(abandoned[i]));
	nabandoned = 0;
}

TkSource *
tk_connect_source(const char *conninfo, TkLogin login, bool replication, TkTick tick)
{
	TkSource   *source;

	tk_check_conninfo(conninfo);
	source = try_connection(conninfo, login, replication, tick);
	while (!tk_is_source_open(source) && (PQstatus(source->conn) != CONNECTION_BAD || login == TK_LOGIN_AWS) &&
		   (conninfo = tk_skip_first_host(conninfo)) != NULL)
	{
		tk_close_source(source);
		source = try_connection(conninfo, login, replication, tick);
	}
	if (!tk_is_source_open(source))
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to the source%s: %s", replication ? " for replication" : "",
						PQstatus(source->conn) == CONNECTION_BAD ? describe_connection(source) : "no answer"),
				 PQconnectionNeedsPassword(source->conn) ?
				 errhint("Put the password into ~/.pgpass of the system user that runs the relay's server, "
						 "and give that file the mode 0600.") :
				 strstr(PQerrorMessage(source->conn), "CONNECT privilege") != NULL ?
				 errhint("At the source, run GRANT CONNECT ON DATABASE %s TO %s.", quote_identifier(PQdb(source->conn)),
						 quote_identifier(PQuser(source->conn))) :
				 login == TK_LOGIN_AWS && source->is_refused ?
				 errhint("Check that role %s has rds_iam, that the AWS role may use rds-db:connect for it, that the "
						 "host is the endpoint that RDS shows and no alias, and that the relay's clock is right.",
						 quote_identifier(PQuser(source->conn))) : 0));
	strlcpy(source->process, tk_text_at(tk_source_query(source, NAME_OWN_PROCESS, TK_NO_ARGS), 0, 0), PROCESS_NAME_LEN);
	if (!replication)
		end_abandoned_processes(source);
	return source;
}

/*
 * Raises the error that a query has put into the name of a parameter, if there is one: see kafka.relay_compose_error().
 * The source's message then has a part such as "relay error 40001: the message // the hint // ".
 */
static void
raise_composed_error(const char *code, const char *text)
{
	const char *marker = "relay error ";
	const char *found = strstr(text, marker);
	const char *hint = found != NULL ? strstr(found, " // ") : NULL;
	const char *end = hint != NULL ? strstr(hint + strlen(" // "), " // ") : NULL;
	const char *message;

	if (end == NULL || (strcmp(code, "42704") != 0 && strcmp(code, "42602") != 0))
		return;
	code = found + strlen(marker);
	message = Min(code + strlen("40001: "), hint);
	ereport(ERROR,
			(errcode(MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4])),
			 errmsg("the source answers: %.*s", (int) (hint - message), message),
			 end > hint + strlen(" // ") ?
			 errhint("At the source: %s", pnstrdup(hint, end - hint) + strlen(" // ")) : 0));
}

static void
check_result(const TkSource *source)
{
	const char *code = PQresultErrorField(source->result, PG_DIAG_SQLSTATE);
	const char *hint = PQresultErrorField(source->result, PG_DIAG_MESSAGE_HINT);

	if (source->result != NULL && PQresultStatus(source->result) != PGRES_FATAL_ERROR)
		return;
	if (code == NULL || strlen(code) != 5)
		raise_lost(source);
	raise_composed_error(code, PQresultErrorField(source->result, PG_DIAG_MESSAGE_PRIMARY));

	/* A timeout at the source is no cancellation of this process. */
	if (strcmp(code, "57014") == 0)
		code = "57000";
	ereport(ERROR,
			(errcode(MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4])),
			 errmsg("the source answers: %s", PQresultErrorField(source->result, PG_DIAG_MESSAGE_PRIMARY)),
			 hint != NULL ? errhint("At the source: %s", hint) : 0));
}

/* Keeps the first error, or the last result that has columns.  COPY's result comes before its data. */
static void
await_results(TkSource *source)
{
	keep_result(source, NULL);
	while (PQresultStatus(source->result) != PGRES_COPY_OUT)
	{
		PGresult   *result;

		while (PQisBusy(source->conn))
			receive_more(source);
		if ((result = PQgetResult(source->conn)) == NULL)
			break;
		if (source->result != NULL &&
			(PQresultStatus(source->result) == PGRES_FATAL_ERROR || PQresultStatus(result) == PGRES_COMMAND_OK ||
			 (PQresultStatus(result) == PGRES_TUPLES_OK && PQnfields(result) == 0 && PQnfields(source->result) > 0)))
			PQclear(result);
		else
			keep_result(source, result);
		if (PQstatus(source->conn) == CONNECTION_BAD)
			break;
	}
	check_result(source);
}

/* Returns statements that run a query with its arguments.  A walsender takes no arguments by the protocol. */
static char *
embed_arguments(const char *sql, int nargs, const char *const *args)
{
	StringInfo	list = makeStringInfo();

	for (int i = 0; i < nargs; i++)
		appendStringInfo(list, "%s%s", i > 0 ? ", " : "", args[i] != NULL ? quote_literal_cstr(args[i]) : "NULL");
	return psprintf("PREPARE once AS %s; EXECUTE once (%s); DEALLOCATE once", sql, list->data);
}

TkTextRows
tk_source_query(TkSource *source, const char *sql, int nargs, const char *const *args)
{
	TkTextRows	rows;

	if (nargs > 0 && source->is_replication)
		return tk_source_query(source, embed_arguments(sql, nargs, args), TK_NO_ARGS);
	if (!(nargs > 0 ? PQsendQueryParams(source->conn, sql, nargs, NULL, args, NULL, NULL, 0) : PQsendQuery(source->conn,
																										   sql)))
		raise_lost(source);
	expect_answer(source);
	await_results(source);
	rows = tk_make_text_rows(PQntuples(source->result), PQnfields(source->result));
	for (int i = 0; i < rows.nrows * rows.ncolumns; i++)
	{
		if (!PQgetisnull(source->result, i / rows.ncolumns, i % rows.ncolumns))
			rows.values[i] = pstrdup(PQgetvalue(source->result, i / rows.ncolumns, i % rows.ncolumns));
	}
	return rows;
}

/* Prepares a statement by the protocol, unless the connection is one for replication, which lacks that. */
static void
prepare_statement(TkSource *source, const char *name, const char *sql)
{
	if (source->is_replication)
	{
		(void) tk_source_query(source, psprintf("PREPARE %s AS %s", name, sql), TK_NO_ARGS);
		return;
	}
	if (!PQsendPrepare(source->conn, name, sql, 0, NULL))
		raise_lost(source);
	expect_answer(source);
	await_results(source);
}

/*
 * The plan is kept while the catalog grows, so it must use indexes even if the catalog is small now.  The savepoint
 * takes that setting back.
 */
TkTextRows
tk_query_catalog(TkSource *source, const char *name, const char *sql, int nargs, const char *const *args)
{
	bool		is_in_transaction = PQtransactionStatus(source->conn) != PQTRANS_IDLE;
	const char *word = psprintf(" %s ", name);
	StringInfo	command = makeStringInfo();

	if (strstr(source->prepared, word) == NULL)
	{
		prepare_statement(source, name, sql);
		strlcat(source->prepared, word, sizeof(source->prepared));
	}
	if (!source->is_replication)
		appendStringInfo(command, REQUIRE_OWN_STATEMENT, name);
	appendStringInfo(command, "%sSET LOCAL enable_seqscan = off; EXECUTE %s",
					 is_in_transaction ? "SAVEPOINT catalog; " : "", name);
	for (int i = 0; i < nargs; i++)
		appendStringInfo(command, "%s%s%s", i == 0 ? " (" : ", ",
						 args[i] != NULL ? quote_literal_cstr(args[i]) : "NULL", i == nargs - 1 ? ")" : "");
	if (is_in_transaction)
		appendStringInfoString(command, "; ROLLBACK TO catalog; RELEASE catalog");
	return tk_source_query(source, command->data, TK_NO_ARGS);
}

void
tk_abort_at_source(TkSource *source)
{
	PGTransactionStatusType status = PQtransactionStatus(source->conn);

	if (status == PQTRANS_INTRANS || status == PQTRANS_INERROR)
		(void) tk_source_query(source, "ROLLBACK", TK_NO_ARGS);
	else if (status != PQTRANS_IDLE)
		tk_close_source(source);
}

void
tk_begin_source_copy(TkSource *source, const char *sql)
{
	(void) tk_source_query(source, sql, TK_NO_ARGS);
	source->copying = true;
}

int
tk_read_source_copy(TkSource *source, char *buffer, int size)
{
	int			filled = 0;

	while (source->copying && filled < size)
	{
		int			len = Min(source->line_len - source->line_read, size - filled);

		if (len > 0)
		{
			memcpy(buffer + filled, source->line + source->line_read, len);
			source->line_read += len;
			filled += len;
			continue;
		}
		forget_line(source);
		len = PQgetCopyData(source->conn, &source->line, true);
		source->line_len = Max(len, 0);
		source->copying = len >= 0;
		if (len == 0)
			receive_more(source);
		else if (len == -1)
			await_results(source);
		else if (len < 0)
			raise_lost(source);
	}
	return filled;
}

bool
tk_is_standby(TkSource *source)
{
	return tk_bool_at(tk_source_query(source, "SELECT pg_is_in_recovery()", TK_NO_ARGS), 0, 0);
}

const char *
tk_name_source_cluster(TkSource *source)
{
	TkTextRows	system = tk_source_query(source, "IDENTIFY_SYSTEM", TK_NO_ARGS);
	TkTextRows	database = tk_source_query(source, "SELECT oid FROM pg_database WHERE datname = current_database()",
										   TK_NO_ARGS);

	return psprintf("%s.%s", tk_text_at(system, 0, 0), tk_text_at(database, 0, 0));
}

XLogRecPtr
tk_parse_lsn(const char *text)
{
	return text == NULL ? InvalidXLogRecPtr : DatumGetLSN(DirectFunctionCall1(pg_lsn_in, CStringGetDatum(text)));
}

/* The slot's creation waits for transactions by their locks. */
XLogRecPtr
tk_create_source_slot(TkSource *source, const char *name, bool temporary)
{
	const char *create = psprintf(temporary ? "CREATE_REPLICATION_SLOT %s TEMPORARY LOGICAL pgoutput USE_SNAPSHOT" :
								  PQserverVersion(source->conn) >= TK_FAILOVER_SLOT_VERSION && !tk_is_standby(source) ?
								  "CREATE_REPLICATION_SLOT %s LOGICAL pgoutput (SNAPSHOT 'use', FAILOVER)" :
								  "CREATE_REPLICATION_SLOT %s LOGICAL pgoutput USE_SNAPSHOT", name);
	XLogRecPtr	position;

	(void) tk_source_query(source, "SET lock_timeout = 0", TK_NO_ARGS);
	(void) tk_source_query(source, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ", TK_NO_ARGS);
	position = tk_parse_lsn(tk_text_at(tk_source_query(source, create, TK_NO_ARGS), 0, 1));
	(void) tk_source_query(source, "SET lock_timeout = 100", TK_NO_ARGS);
	if (temporary)
		(void) tk_source_query(source, psprintf("SELECT pg_drop_replication_slot('%s')", name), TK_NO_ARGS);
	return position;
}
