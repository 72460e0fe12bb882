/*
 * plugin.h
 *	  Which library is the slot's plugin, and whether all rows must go through it.
 */
#ifndef TK_PLUGIN_H
#define TK_PLUGIN_H

#include "postgres.h"

#include "replication/output_plugin.h"

/* In a build for tests, defines the setting that makes pipelines pass all rows through pgoutput. */
extern void tk_define_pgoutput_setting(void);

/* To be called once, in a transaction, with the callbacks that the plugin has set. */
extern void tk_identify_plugin(const OutputPluginCallbacks *callbacks);

/*
 * Has dynamic_library_path another library named pgoutput, before PostgreSQL's own?  It may replace or leave out tables and
 * rows, as that of Citus does.
 */
extern bool tk_has_other_plugin(void);

/* Must all rows of this pipeline go through the plugin? */
extern bool tk_needs_pgoutput(void);

/* Would a decoding context get another library than PostgreSQL's pgoutput?  For a process that makes none. */
extern bool tk_finds_other_plugin(void);

#endif							/* TK_PLUGIN_H */
