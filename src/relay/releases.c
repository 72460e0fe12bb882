/*
 * releases.c
 *	  The faults of logical replication that a relay can't work around.  "Minor releases" in README lists them.
 */
#include "postgres.h"

#include "utils/guc.h"

#include "relay/releases.h"

/* For each major version, the first release without those faults */
static const int sound_sources[] = {140019, 150014, 160010, 170006, 0};
static const int sound_relays[] = {140008, 150003, 160005, 0};

static const char *
judge_release(const char *server, int version, const int *sound, const char **hint)
{
	for (; *sound != 0; sound++)
	{
		if (version / 10000 != *sound / 10000 || version >= *sound)
			continue;
		*hint = psprintf("Update %s to PostgreSQL %d.%d or later.", server, *sound / 10000, *sound % 10000);
		return psprintf("%s has PostgreSQL %d.%d, whose logical replication can lose changes or get stuck",
						server, version / 10000, version % 10000);
	}
	return NULL;
}

const char *
tk_find_faulty_release(int source_version, const char **hint)
{
	int			own_version = atoi(GetConfigOption("server_version_num", false, false));
	const char *fault = judge_release("the source", source_version, sound_sources, hint);

	return fault != NULL ? fault : judge_release("the relay's server", own_version, sound_relays, hint);
}
