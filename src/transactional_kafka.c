/*
 * transactional_kafka.c
 *	  Called when the server loads the library.
 *
 * Shared memory and the launcher exist only if the library is in
 * shared_preload_libraries.  If a session loads it later, by LOAD or by
 * calling a function, they are missing, and each function that needs them
 * raises an error that says so.  The mode development does without them.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "decode/plugin.h"
#include "relay/supervisor.h"
#include "relay/supply/scans.h"
#include "server/catalog/unlisted.h"
#include "server/failpoint.h"
#include "server/pg_compat.h"
#include "server/runtime/launcher.h"
#include "server/runtime/permit.h"
#include "server/runtime/process.h"
#include "server/runtime/read_rate.h"
#include "server/runtime/registry.h"
#include "sql/api/servers.h"
#include "sql/api/upgrade.h"
#include "sql/check/pattern_review.h"
#include "sql/ddl/commit.h"
#include "sql/ddl/hooks.h"

TK_MODULE_MAGIC("transactional_kafka", TK_VERSION);

PGDLLEXPORT void _PG_init(void);

void
_PG_init(void)
{
	tk_commit_init();
	tk_servers_init();
	tk_define_mode_setting();
	tk_define_default_setting();
	tk_define_patterns_setting();
	if (!process_shared_preload_libraries_in_progress)
		return;

	/* During pg_upgrade no pipeline may run, and nobody may write. */
	if (IsBinaryUpgrade)
	{
		tk_upgrade_init();
		return;
	}

	tk_registry_init();
	tk_read_rate_init();
	tk_failpoint_init();
	tk_define_pgoutput_setting();
	tk_launcher_init();
	tk_hooks_init();
	tk_unlisted_init();
	tk_relay_init();
	tk_source_scans_init();
	EmitWarningsOnPlaceholders("transactional_kafka");
}
