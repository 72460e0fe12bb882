/*
 * schema_search.c
 *	  Asks a schema registry, in a thread, which versions some subjects have.
 *
 * The search registers nothing.  A subject that is missing, or that the account may not read, has no versions.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/schemas/schema_search.h"

#define THREAD_STACK	((size_t) 512 * 1024)

/* So many of a subject's newest versions are read. */
#define VERSIONS_READ 100

static const TkKafkaWait patience = {5000, NULL};

static bool
is_answer(TkKafkaStatus status, const TkKafkaError *error)
{
	return status != TK_KAFKA_RETRY || tk_schema_request_rejected(error);
}

/*
 * An audit finds a schema by its text, so a version that the text alone doesn't identify is left out.  That is one with
 * references, for example.  Returns false if the search must be repeated.
 */
static bool
keep_version(TkSchemaSearch *search, const TkRegistered *version, int age)
{
	TkRegistered again;
	TkKafkaError error;
	TkKafkaStatus status;
	TkFoundVersion *found;
	size_t		size = strlen(version->text) + 1;

	if (version->format != search->format)
		return true;
	status = tk_schema_find(search->registry, search->subjects[search->done], version->format, version->text, &patience,
							&again, &error);
	if (status != TK_KAFKA_OK || again.id != version->id)
		return is_answer(status, &error);
	found = malloc(sizeof(TkFoundVersion) + size);
	if (found == NULL)
		return false;
	found->next = search->found;
	found->subject = search->done;
	found->age = age;
	found->id = version->id;
	memcpy(found->text, version->text, size);
	search->found = found;
	return true;
}

/* Returns false if the search must be repeated. */
static bool
read_subject(TkSchemaSearch *search)
{
	const char *subject = search->subjects[search->done];
	int			latest = 1;
	bool		answered = true;

	for (int age = 0; answered && age < latest && age < VERSIONS_READ; age++)
	{
		TkRegistered version;
		TkKafkaError error;
		TkKafkaStatus status = age == 0 ? tk_schema_latest(search->registry, subject, &patience, &version, &error) :
		tk_schema_version(search->registry, subject, latest - age, &patience, &version, &error);

		answered = is_answer(status, &error);
		if (status != TK_KAFKA_OK)
			continue;
		if (age == 0)
			latest = version.version;
		answered = keep_version(search, &version, age);
		free(version.text);
	}
	return answered;
}

static void
run_search(void *data)
{
	TkSchemaSearch *search = data;

	while (search->done < search->n && read_subject(search))
		search->done++;
}

bool
tk_begin_schema_search(TkSchemaSearch *search)
{
	return tk_thread_start(&search->thread, THREAD_STACK, run_search, NULL, search) == 0;
}

bool
tk_end_schema_search(TkSchemaSearch *search)
{
	return tk_thread_await(&search->thread, 0) && tk_thread_end(&search->thread, 0);
}
