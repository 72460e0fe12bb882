/*
 * readers.c
 *	  Waits for the consumer groups of a topic that is being rebuilt.
 *
 * Many consumers commit the offset after their last record, which is that of a transaction's marker.  So a group lags
 * only if a committed record lies between its offset and ours.
 *
 * But a consumer whose offset is removed starts anew by auto.offset.reset, which may skip records.  So a group with
 * members is also awaited until it has committed beyond our offset, unless the partition has no record for that.  For a
 * group without members the markers stay.  A share group needs neither, because the brokers move its offset on.
 *
 * The brokers' lists may miss a group whose coordinator is moving.  So a wait ends only if two looks in a row find no
 * group that lags.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "rebuild/readers.h"

/* The pause grows with the time that has been waited, and with the time that a question takes. */
#define PAUSE_MIN_MS 100
#define PAUSE_MAX_MS 5000

/* A group that is about to commit is not worth a message. */
#define SILENCE_US INT64CONST(1000000)

/* A group has a coordinator again within this time, or the brokers say that it is being loaded. */
#define SECOND_LOOK_MS TK_PAUSE(2000)

#define NAMED_GROUPS 10

/* What is known of the committed records that a partition has before "end" */
typedef struct LastRecord
{
	int64		end;
	int64		from;			/* one is at this offset or later; -1: none is known */
	int64		before;			/* none is at this offset or later */
	int			reads;
} LastRecord;

/* A wait for the groups */
typedef struct GroupWait
{
	TkRebuiltTopic *topic;
	const int64 *offsets;		/* that the groups must reach */
	int64	   *harmless;		/* lowered to where stopped groups go on; NULL: no removal follows */
	List	   *stopped;		/* the names of these groups */
	List	   *lagging;		/* the names of those that lag in the latest look */
} GroupWait;

/* Adds the group's name to a list, of which only the first names are kept, and a NULL for each further one. */
static List *
add_name(List *names, const TkConsumerGroup *group)
{
	char		name[256];

	tk_printable(name, sizeof(name), group->name, strlen(group->name));
	return lappend(names, list_length(names) < NAMED_GROUPS ? pstrdup(name) : NULL);
}

/* Returns the text for a list of add_name(). */
static char *
join_names(const List *names)
{
	StringInfoData text;

	initStringInfo(&text);
	for (int i = 0; i < Min(list_length(names), NAMED_GROUPS); i++)
		appendStringInfo(&text, "%s\"%s\"", i > 0 ? ", " : "", (const char *) list_nth(names, i));
	if (list_length(names) > NAMED_GROUPS)
		appendStringInfo(&text, ", and %d more", list_length(names) - NAMED_GROUPS);
	return text.data;
}

/*
 * Has the partition a committed record from "first" up to before last->end?  Thousands of groups may ask, each with
 * another offset.  So all reads but the first halve what is unknown.
 */
static bool
has_record_from(TkRebuiltTopic *topic, int partition, LastRecord *last, int64 first)
{
	while (first > last->from && first < last->before)
	{
		int64		offset = last->reads++ == 0 ? first : last->from + (last->before - last->from) / 2;

		if (tk_has_rebuilt_records(topic, partition, offset, last->end))
			last->from = offset;
		else
			last->before = offset;
	}
	return first <= last->from;
}

/* Has the group yet to read a record?  "lasts" has two for each partition: before our offset, and before its end. */
static bool
is_lagging(const GroupWait *wait, const TkConsumerGroup *group, LastRecord (*lasts)[2])
{
	for (int i = 0; i < wait->topic->partitions; i++)
	{
		int64		first = Max(group->offsets[i], wait->topic->ends.ends[i].low);
		bool		must_pass = wait->harmless != NULL && group->has_members && !group->is_share &&
		group->offsets[i] >= 0;

		if (first < wait->offsets[i] && has_record_from(wait->topic, i, &lasts[i][must_pass], first))
			return true;
	}
	return false;
}

/* Asks for the groups and their offsets, and lists those that lag. */
static void
find_lagging(GroupWait *wait)
{
	TkRebuiltTopic *topic = wait->topic;
	int64	   *ends = tk_find_rebuilt_ends(topic);
	LastRecord	(*lasts)[2] = palloc0(topic->partitions * sizeof(*lasts));

	for (int i = 0; i < topic->partitions; i++)
	{
		lasts[i][0].from = lasts[i][1].from = topic->ends.ends[i].low - 1;
		lasts[i][0].end = lasts[i][0].before = wait->offsets[i];
		lasts[i][1].end = lasts[i][1].before = ends[i];
	}
	tk_find_rebuilt_groups(topic);
	for (int i = 0; i < Min(list_length(wait->lagging), NAMED_GROUPS); i++)
		pfree(list_nth(wait->lagging, i));
	list_free(wait->lagging);
	wait->lagging = NIL;
	for (int i = 0; i < topic->groups.n; i++)
	{
		if (is_lagging(wait, &topic->groups.groups[i], lasts))
			wait->lagging = add_name(wait->lagging, &topic->groups.groups[i]);
	}
	pfree(lasts);
	pfree(ends);
}

/* Lowers wait->harmless to the offsets of the groups without members, and lists those that are before our offsets. */
static void
spare_stopped_groups(GroupWait *wait)
{
	const TkRebuiltTopic *topic = wait->topic;
	List	   *stopped = NIL;

	for (const TkConsumerGroup *group = topic->groups.groups; group < topic->groups.groups + topic->groups.n; group++)
	{
		bool		keeps_markers = false;

		for (int i = 0; i < topic->partitions && !group->has_members && !group->is_share; i++)
		{
			if (group->offsets[i] < topic->ends.ends[i].low || group->offsets[i] >= wait->offsets[i])
				continue;
			wait->harmless[i] = Min(wait->harmless[i], group->offsets[i]);
			keeps_markers = true;
		}
		if (keeps_markers)
			stopped = add_name(stopped, group);
	}
	if (list_length(stopped) > list_length(wait->stopped))
		wait->stopped = stopped;
}

/* Looks at the groups twice, unless one lags in the first look.  Returns whether none lags. */
static bool
have_all_read(GroupWait *wait, void (*pause) (long ms))
{
	wait->stopped = NIL;
	if (wait->harmless != NULL)
		memcpy(wait->harmless, wait->offsets, wait->topic->partitions * sizeof(int64));
	for (int look = 0; look < 2; look++)
	{
		if (look > 0)
			pause(SECOND_LOOK_MS);
		find_lagging(wait);
		if (wait->lagging != NIL)
			return false;
		if (wait->harmless != NULL)
			spare_stopped_groups(wait);
	}
	return true;
}

/* Returns when no group lags, and names those that do meanwhile. */
static void
await_groups(GroupWait *wait, void (*pause) (long ms))
{
	int64		began_us = tk_now_us();
	char	   *told = pstrdup("");

	for (int64 asked_us = began_us; !have_all_read(wait, pause); asked_us = tk_now_us())
	{
		if (asked_us - began_us >= SILENCE_US)
		{
			char	   *names = join_names(wait->lagging);

			if (strcmp(names, told) != 0)
				ereport(NOTICE,
						(errmsg("the rebuild of topic \"%s\" waits for these consumer groups: %s",
								wait->topic->name, names),
						 errdetail("They have yet to read records, or to commit their offsets."),
						 errhint("Let them read on, or delete a group that is not used. "
								 "With force => true the call doesn't wait, and these groups may miss deletes.")));
			pfree(told);
			told = names;
		}
		pause((long) Max(Min(PAUSE_MIN_MS + (asked_us - began_us) / 20000, PAUSE_MAX_MS),
						 (tk_now_us() - asked_us) / 500));
	}
}

bool
tk_has_readers(TkRebuiltTopic *topic)
{
	if (topic->groups.n == 0)
		tk_find_rebuilt_groups(topic);
	return topic->groups.n > 0;
}

void
tk_await_readers(TkRebuiltTopic *topic, const int64 *offsets, void (*pause) (long ms))
{
	GroupWait	wait = {.topic = topic,.offsets = offsets};

	await_groups(&wait, pause);
}

int64 *
tk_await_removal(TkRebuiltTopic *topic, const int64 *offsets, void (*pause) (long ms))
{
	GroupWait	wait = {.topic = topic,.offsets = offsets,.harmless = palloc(topic->partitions * sizeof(int64))};

	await_groups(&wait, pause);
	if (wait.stopped != NIL)
		ereport(WARNING,
				(errmsg("the brokers' files keep some removed records of topic \"%s\"", topic->name),
				 errdetail("No consumer can read them, but their last segment has the offset at which these stopped "
						   "groups go on: %s.", join_names(wait.stopped)),
				 errhint("To erase those files too, repeat the call while the groups run, or with force => true.")));
	return wait.harmless;
}
