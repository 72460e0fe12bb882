/*
 * plugin.c
 *	  Which library is the slot's plugin, and whether all rows must go through it.
 *
 * The slot names pgoutput although most rows never reach it.  Stored slots have that name, and newer servers refuse plugins
 * that output_plugin_libraries doesn't list.
 */
#include "postgres.h"

#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "decode/plugin.h"
#include "protocol/pipeline.h"

static char *forced_pipelines = "";
static bool forced = false;
static bool has_other_plugin = false;

void
tk_define_pgoutput_setting(void)
{
#ifdef TK_FAILPOINTS
	DefineCustomStringVariable("transactional_kafka.pgoutput_pipelines",
							   "Pipelines whose rows all go through pgoutput, or * for all (test builds only).",
							   NULL, &forced_pipelines, "", PGC_SUSET, GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
#endif
}

static bool
is_forced(void)
{
	List	   *names;
	ListCell   *lc;

	(void) SplitGUCList(pstrdup(forced_pipelines), ',', &names);
	foreach(lc, names)
	{
		if (strcmp(lfirst(lc), "*") == 0 || strcmp(lfirst(lc), tk_pipeline->name) == 0)
			return true;
	}
	return false;
}

static LogicalOutputPluginInit
load_plugin(const char *library)
{
	return (LogicalOutputPluginInit) load_external_function(library, "_PG_output_plugin_init", true, NULL);
}

/* From version 18 on, "$libdir/pgoutput" is looked for in dynamic_library_path, too. */
static LogicalOutputPluginInit
load_core_plugin(void)
{
	return load_plugin(psprintf("%s/pgoutput", pkglib_path));
}

bool
tk_finds_other_plugin(void)
{
	return load_plugin("pgoutput") != load_core_plugin();
}

void
tk_identify_plugin(const OutputPluginCallbacks *callbacks)
{
	OutputPluginCallbacks core = {0};

	load_core_plugin() (&core);
	has_other_plugin = callbacks->change_cb != core.change_cb;
	forced = is_forced();
	if (forced)
		ereport(LOG, (errmsg("pipeline \"%s\" passes all rows through pgoutput", tk_pipeline->name)));
}

bool
tk_has_other_plugin(void)
{
	return has_other_plugin;
}

bool
tk_needs_pgoutput(void)
{
	return has_other_plugin || forced || GetDatabaseEncoding() != PG_UTF8;
}
