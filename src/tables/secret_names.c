/*
 * secret_names.c
 *	  Guesses by a column's name and type whether it has secrets, for the option omit_secrets and "kafka-relay init".
 *
 * The guess sees no value, so it errs both ways.  The last words of a name say what the column has: reset_token is a
 * token, but token_id and token_expiry are not.  Words for the form of a value, as in password_hash, are passed over.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "utils/builtins.h"

#include "options/patterns.h"
#include "tables/scratch_names.h"
#include "tables/secret_names.h"

PG_FUNCTION_INFO_V1(tk_guess_secret);

/* The categories of types that can't hold a secret: booleans, times, intervals, enums and ranges */
#define PLAIN_CATEGORIES "BDTER"

#define ENDS_WITH(words, after) "(^|_)(" words ")" after "$"

#define FORM \
	"(_(hash|hashed|digest|encrypted|enc|ciphertext|crypt|plain|plaintext|raw|value|text|json|data|pem|b64|base64" \
	"|hex|bytes|md5|sha|bcrypt|iv|old|new|lower|normalized|canonical|[0-9]+))*"

#define SECRET_NUMBER "pin|otp|cvv|cvc|passcode|(security|verification)_code"

#define SECRET \
	".*(password|passwd|passphrase|secret)s?|pwd|(db|smtp|user|admin|ftp)_?pass|salt|credentials?" \
	"|(api|access|auth|refresh|bearer)?_?tokens?|jwt|totp|(otp|totp|mfa|2_fa)_(seed|code)|cookies?" \
	"|(api|access|secret|private|priv|auth|signing|encryption|master|session|license|recovery|activation|reset|hmac" \
	"|ssh|client|push)_?keys?" \
	"|(recovery|backup|reset|verification|confirmation|activation|auth|authorization|security)_codes?" \
	"|(registration|activation|confirmation|reset)_hash|auth_data" \
	"|session_(data|dict)|(connection|conn)_?(string|str|uri|url)|dsn|(database|webhook)_url|" SECRET_NUMBER

/* In a table with such a name these columns have the secret. */
#define OF_SECRETS ENDS_WITH("session|credential|secret|token|api_?key|variable|connection", "s?")
#define CONTENT "^(data|val(ue)?|payload|result|extra|.*dict)$"
#define OF_LOGINS ENDS_WITH("session|token|api_?key", "s?")
#define LOGIN_ID "^(key|session_id|sid)$"

/* Such tokens are positions in a stream, or units of text.  That of a lock only names its holder. */
#define NO_SECRET \
	ENDS_WITH("(page|next|prev|previous|last|continuation|pagination|sync|stream|from|to|since|resume|batch|lock" \
			  "|total|input|output|prompt|completion|max|num|search)_tokens?|(has|is|use|uses|needs|requires?)_.+", "")
#define OF_LOCKS ENDS_WITH("locks?", "(_.+)?")

static bool
matches(const char *pattern, const char *words)
{
	return tk_text_matches(cstring_to_text(pattern), words);
}

bool
tk_looks_secret(const char *table, const char *column, char category)
{
	const char *of_table = tk_join_words(table);
	const char *words = tk_join_words(column);

	if (strchr(PLAIN_CATEGORIES, category) != NULL || matches(NO_SECRET, words))
		return false;
	if (category == TYPCATEGORY_NUMERIC || (strcmp(words, "token") == 0 && matches(OF_LOCKS, of_table)))
		return matches(ENDS_WITH(SECRET_NUMBER, FORM), words);
	return matches(ENDS_WITH(SECRET, FORM), words) || (matches(CONTENT, words) && matches(OF_SECRETS, of_table)) ||
		(matches(LOGIN_ID, words) && matches(OF_LOGINS, of_table));
}

/* SQL: kafka.looks_secret("table" name, "column" name, category "char") returns boolean */
Datum
tk_guess_secret(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(tk_looks_secret(NameStr(*PG_GETARG_NAME(0)), NameStr(*PG_GETARG_NAME(1)), PG_GETARG_CHAR(2)));
}
