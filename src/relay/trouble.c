/*
 * trouble.c
 *	  Turns errors into the state of a relay, and chooses the cause.
 *
 * resync_relay() drops the slot with all changes that it keeps.  So a hint proposes that call only if the slot is gone,
 * or can never deliver these changes.  If only this relay can't apply them, and has "confirm": "kafka", the hint
 * proposes an adoption.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/builtins.h"

#include "base/process.h"
#include "changes/copy_selection.h"
#include "relay/source.h"
#include "relay/trouble.h"

#define LASTING_REPEATS 4

#define TOO_LARGE "invalid memory alloc request size "

static char unfit_hint[TK_RELAY_TEXT_MAX] = "";

TkDiagnosis
tk_diagnose_missing_objects(const TkRelay *relay)
{
	if (relay->publications != NULL)
		return TK_BECAUSE(RELAY_RETRIES);
	return relay->role != NULL ? TK_BECAUSE(SCRIPT_NEEDED, tk_propose_script(relay, relay->role)) :
		TK_BECAUSE(OBJECTS_MISSING);
}

/* An adoption leaves out only the changes of the table that has left its root, and warns of these. */
static TkDiagnosis
diagnose_past_partition(const TkRelay *relay, const TkApplyError *error)
{
	const char *advice = psprintf("%s Otherwise:", error->hint);

	return relay->confirms_kafka ? TK_BECAUSE(NEEDS_ADOPTION, advice) : TK_BECAUSE(STREAM_UNREADABLE, advice);
}

char *
tk_propose_grants(const TkRelay *relay, const char *grantee)
{
	if (relay->publications != NULL)
		return psprintf("At the source, grant the denied right to %s.", grantee);
	return psprintf("At the source, grant the denied right to %s. For an object in schema %s do this instead: %s",
					grantee, relay->prefix, tk_make_hint(relay->name, tk_diagnose_missing_objects(relay)));
}

TkRelayTrouble
tk_make_relay_trouble(const char *name, const char *state, const char *reason, TkDiagnosis diagnosis)
{
	TkRelayTrouble trouble = {.cause = diagnosis.cause};
	char	   *hint = tk_make_hint(name, diagnosis);

	tk_copy_text(trouble.state, sizeof(trouble.state), state != NULL ? state : "");
	tk_copy_text(trouble.reason, sizeof(trouble.reason), reason != NULL ? reason : "");
	tk_copy_text(trouble.hint, sizeof(trouble.hint), hint);
	pfree(hint);
	return trouble;
}

void
tk_show_relay_state(const TkRelay *relay, const char *state, const char *reason, TkDiagnosis diagnosis)
{
	static TkRelayTrouble logged;
	TkRelayTrouble trouble = tk_make_relay_trouble(relay->name, state, reason, diagnosis);

	TK_SET_RELAY_STATE(trouble, trouble);
	if (reason != NULL && strcmp(trouble.reason, logged.reason) != 0)
		ereport(LOG,
				(errmsg("relay \"%s\" is %s: %s", relay->name, state != NULL ? state : "running", reason),
				 trouble.hint[0] != '\0' ? errhint("%s", trouble.hint) : 0));
	logged = trouble;
}

bool
tk_is_passing_error(int sqlerrcode)
{
	int			category = ERRCODE_TO_CATEGORY(sqlerrcode);

	return category == ERRCODE_CONNECTION_EXCEPTION || category == ERRCODE_OPERATOR_INTERVENTION ||
		category == ERRCODE_TRANSACTION_ROLLBACK;
}

void
tk_show_supervisor_error(const TkRelay *relay, const ErrorData *error)
{
	TkDiagnosis diagnosis = tk_diagnose_error(error, TK_BECAUSE(RELAY_RETRIES));
	int			code = error->sqlerrcode;
	bool		lacks_objects = code == ERRCODE_UNDEFINED_SCHEMA || code == ERRCODE_UNDEFINED_TABLE ||
	code == ERRCODE_UNDEFINED_FUNCTION;

	if (diagnosis.cause == TK_BECAUSE_SOURCE_OUTDATED)
	{
		if (lacks_objects)
			diagnosis.hint = tk_make_hint(relay->name, tk_diagnose_missing_objects(relay));
	}
	else if (lacks_objects)
		diagnosis = tk_diagnose_missing_objects(relay);
	else if (code == ERRCODE_INSUFFICIENT_PRIVILEGE)
		diagnosis = TK_BECAUSE(RIGHT_MISSING,
							   error->hint != NULL ? error->hint : tk_propose_grants(relay, "the relay's role"));
	else if (code == ERRCODE_DUPLICATE_OBJECT)
		diagnosis.cause = TK_BECAUSE_RELAY_ERROR;
	else if (code == ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION || code == ERRCODE_READ_ONLY_SQL_TRANSACTION)
		diagnosis = TK_BECAUSE(SOURCE_UNREACHABLE,
							   psprintf("%s %s", tk_make_hint(relay->name, diagnosis),
										relay->login == TK_LOGIN_AWS ? "For another address" :
										"If the password has changed and is in a file, edit that file. "
										"For another address or password in the connection string"));
	tk_show_relay_state(relay, lacks_objects || code == ERRCODE_DUPLICATE_OBJECT ? "failed" : "retrying",
						error->message, diagnosis);
}

/*
 * Before version 18 a walsender can't pass a change that was made while a publication was missing, even if that has
 * been created again.  Each error of the walsender counts as a violation of the protocol.
 */
static bool
lacks_publication(const TkRelay *relay, const TkApplyError *error)
{
	const char *names = relay->publications != NULL ? relay->publications : "";
	const char *quote = strchr(error->message, '"');

	/* The first quoted word of the walsender's message is the publication, and the option has it in quotes too. */
	if (quote != NULL && strchr(quote + 1, '"') != NULL)
		quote = pnstrdup(quote, strchr(quote + 1, '"') + 1 - quote);
	return error->sqlerrcode == ERRCODE_PROTOCOL_VIOLATION &&
		(strstr(error->message, psprintf("%s_all", relay->prefix)) != NULL ||
		 strstr(error->message, psprintf("%s_inserts", relay->prefix)) != NULL ||
		 (quote != NULL && strstr(names, quote) != NULL));
}

/*
 * Before version 16 any role can write a logical message whose WAL record is too large for every reader.  The reader
 * asks for whole pages, which tells its error from other allocations that fail.  That error is never translated.
 */
static bool
has_unreadable_record(const TkApplyError *error)
{
	const char *words = strstr(error->message, TOO_LARGE);

	return error->sqlerrcode == ERRCODE_PROTOCOL_VIOLATION && words != NULL &&
		strtoull(words + strlen(TOO_LARGE), NULL, 10) % XLOG_BLCKSZ == 0;
}

/* PostgreSQL has no hint for an UPDATE or DELETE that a publication of the relay refuses. */
void
tk_study_apply_error(const TkApplyError *error)
{
	if (error->sqlerrcode == ERRCODE_INVALID_COLUMN_REFERENCE)
		tk_copy_text(unfit_hint, sizeof(unfit_hint), tk_advise_on_unfit_copy());
}

/* The next worker may get past the change, so only a repetition tells an error that lasts. */
void
tk_show_apply_error(const TkRelay *relay, const TkApplyError *error, const char *slot_user, bool awaits_source)
{
	const char *reason = psprintf("its subscription fails: %s", error->message);
	bool		is_of_walsender = error->sqlerrcode == ERRCODE_PROTOCOL_VIOLATION;
	bool		passes = error->repeats < LASTING_REPEATS ||
	(tk_is_passing_error(error->sqlerrcode) && (error->is_at_start || !is_of_walsender)) ||
	ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_INSUFFICIENT_RESOURCES;

	if (passes && awaits_source && tk_is_passing_error(error->sqlerrcode))
		tk_show_relay_state(relay, "retrying", "it has connected again, and waits for the source's next transaction",
							TK_BECAUSE(SOURCE_REREADS));
	else if (error->is_at_start && is_of_walsender && slot_user != NULL && strstr(error->message, slot_user) != NULL)
		tk_show_relay_state(relay, "retrying", psprintf("process %s at the source still uses its slot", slot_user),
							TK_BECAUSE(SLOT_IN_USE));
	else if (passes)
		tk_show_relay_state(relay, "retrying", reason, TK_BECAUSE(RELAY_RETRIES));
	else if (error->sqlerrcode == ERRCODE_INVALID_COLUMN_REFERENCE)
		tk_show_relay_state(relay, unfit_hint[0] != '\0' ? "failed" : "retrying", reason,
							TK_BECAUSE(COPY_UNFIT, unfit_hint));
	else if (error->sqlerrcode == ERRCODE_NO_DATA_FOUND && error->hint[0] != '\0')	/* receiver/relations.sql */
		tk_show_relay_state(relay, "failed", reason, diagnose_past_partition(relay, error));
	else if (error->hint[0] != '\0')
		tk_show_relay_state(relay, "failed", reason, TK_BECAUSE(RELAY_ERROR,.hint = error->hint));
	else if (error->sqlerrcode == ERRCODE_INSUFFICIENT_PRIVILEGE)
		tk_show_relay_state(relay, "failed", reason, TK_BECAUSE(APPLY_DENIED));
	else if (lacks_publication(relay, error))
		tk_show_relay_state(relay, "failed", reason, TK_BECAUSE(STREAM_UNREADABLE));
	else if (has_unreadable_record(error))
		tk_show_relay_state(relay, "failed", reason,
							TK_BECAUSE(STREAM_UNREADABLE,
									   "Before PostgreSQL 16 no slot can pass a logical message of 1 GB. If a role has "
									   "written one, revoke EXECUTE on the functions pg_logical_emit_message "
									   "from PUBLIC at the source. Then"));
	else
		tk_show_relay_state(relay, "failed", reason, TK_BECAUSE(RELAY_ERROR));
}
