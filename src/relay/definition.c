/*
 * definition.c
 *	  Reads and locks the definition of this database's relay.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_extension.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/guc.h"

#include "base/pg_compat.h"
#include "base/process.h"
#include "own_catalog/members.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/definitions.h"
#include "relay/connection.h"
#include "relay/definition.h"
#include "relay/rows.h"

/* The options that the source knows too, whose defaults are $2 */
#define SHARED(options) \
	"(SELECT coalesce(jsonb_object_agg(key, value), '{}') FROM jsonb_each(" options ") WHERE $2::jsonb ? key)"

TkRelay *
tk_make_relay(const char *name)
{
	TkRelay    *relay = palloc0(sizeof(TkRelay));

	relay->name = name;
	relay->prefix = psprintf(TK_RELAY_PREFIX "%s", name);
	relay->include = ".*";
	relay->options = TK_RELAY_DEFAULT_OPTIONS;
	relay->old_defaults = relay->given = relay->inherited = "{}";
	return relay;
}

void
tk_keep_old_defaults(TkRelay *relay, const char *old_defaults)
{
	TkTextRows	rows = tk_relay_query("SELECT $1::jsonb || kept, kept FROM " SHARED("$3::jsonb") " s (kept)",
									  TK_ARGS(relay->options, TK_RELAY_DEFAULT_OPTIONS, old_defaults));

	relay->options = tk_text_at(rows, 0, 0);
	relay->old_defaults = tk_text_at(rows, 0, 1);
}

TkRelay *
tk_load_relay(void)
{
	TkTextRows	rows;
	TkRelay    *relay;

	if (!OidIsValid(tk_catalog_oid()))
		return NULL;
	rows = tk_relay_query("SELECT r.name, r.id, r.include, r.exclude, r.created, s.oid, s.subconninfo, s.subenabled, "
						  "EXISTS (SELECT FROM pg_subscription_rel "
						  "WHERE srsubid = s.oid AND srrelid = to_regclass($1 || r.name || '.message')), "
						  "$2::jsonb || coalesce(r.options, '{}') - '{login, publication, trust_table_owners}'::text[], "
						  "r.role, r.confirm = 'kafka', "
						  "r.adoption ? 'streams', r.adoption ->> 'described', r.released <> 'null', "
						  "r.options ->> 'login' = 'aws', " SHARED("r.old_defaults") ", "
						  "r.options ? 'trust_table_owners', r.options -> 'publication', "
						  "(SELECT min(sent_lsn) FROM kafka.relay_heir WHERE r.adoption IS NOT NULL) "
						  "FROM kafka.relay r LEFT JOIN pg_subscription s ON s.subname = $1 || r.name "
						  "AND s.subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())",
						  TK_ARGS(TK_RELAY_PREFIX, TK_RELAY_DEFAULT_OPTIONS));
	if (rows.nrows == 0)
		return NULL;
	relay = tk_make_relay(tk_text_at(rows, 0, 0));
	relay->id = tk_text_at(rows, 0, 1);
	relay->include = tk_text_at(rows, 0, 2);
	relay->exclude = tk_text_at(rows, 0, 3);
	relay->created = tk_bool_at(rows, 0, 4);
	relay->subscription = (Oid) tk_int_at(rows, 0, 5);
	relay->conninfo = tk_text_at(rows, 0, 6);
	relay->enabled = tk_bool_at(rows, 0, 7);
	relay->attached = tk_bool_at(rows, 0, 8);
	relay->options = tk_text_at(rows, 0, 9);
	relay->role = tk_text_at(rows, 0, 10);
	relay->confirms_kafka = tk_bool_at(rows, 0, 11);
	relay->adopts = tk_text_at(rows, 0, 12) != NULL;
	relay->awaits_heirs = relay->adopts && !tk_bool_at(rows, 0, 12);
	relay->backlog_end = tk_parse_lsn(tk_text_at(rows, 0, 13));
	relay->is_released = tk_bool_at(rows, 0, 14);
	relay->login = tk_bool_at(rows, 0, 15) ? TK_LOGIN_AWS : TK_LOGIN_PASSWORD;
	relay->old_defaults = tk_text_at(rows, 0, 16);
	relay->trusts_owners = tk_bool_at(rows, 0, 17);
	relay->publications = tk_text_at(rows, 0, 18);
	relay->sent_until = tk_parse_lsn(tk_text_at(rows, 0, 19));
	return relay;
}

TkRelay *
tk_require_relay(const char *name)
{
	TkRelay    *relay = tk_load_relay();

	if (relay == NULL || strcmp(relay->name, name) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("relay \"%s\" does not exist", name),
				 relay != NULL ? errhint("The relay of this database is \"%s\".", relay->name) : 0));
	return relay;
}

/* PostgreSQL locks no part of an extension, so these tags are free. */
static LOCKTAG
make_tag(TkRelayLock lock)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, tk_extension_oid(), lock);
	return tag;
}

bool
tk_try_lock_relay(TkRelayLock lock)
{
	LOCKTAG		tag = make_tag(lock);

	return LockAcquire(&tag, ExclusiveLock, true, true) != LOCKACQUIRE_NOT_AVAIL;
}

void
tk_unlock_relay(TkRelayLock lock)
{
	LOCKTAG		tag = make_tag(lock);

	LockRelease(&tag, ExclusiveLock, true);
}

bool
tk_takes_other_settings(void)
{
	const char *value = GetConfigOption("kafka_relay.takes_other_settings", true, false);

	return value != NULL && strcmp(value, "on") == 0;
}

void
tk_relay_commit(void)
{
	MemoryContext caller = CurrentMemoryContext;

	if (MyBackendType != B_BG_WORKER)
		tk_spi_commit();
	else
	{
		CommitTransactionCommand();
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
	}
	MemoryContextSwitchTo(caller);
}
