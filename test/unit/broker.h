/*
 * broker.h
 *	  Shared by the unit tests that use a real broker.  main() must set
 *	  "broker" and "run".
 */
#ifndef TK_BROKER_H
#define TK_BROKER_H

#include <arpa/inet.h>
#include <dirent.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>

#include "kafka/client/kafka_conf.h"
#include "kafka/kafka_thread.h"
#include "unit.h"
#include "waits.h"

/* The broker must not abort a transaction only because the machine is slow. */
#define TRANSACTION_MS 600000

static const char *broker;
static char run[32];			/* makes names unique if the broker is used for several runs */

/* Returns an address that refuses connections.  Its socket stays open, so that no server can get the port. */
static const char *
closed_address(void)
{
	static char text[40];
	struct sockaddr_in address = {.sin_family = AF_INET,.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t	size = sizeof(address);
	int			fd;

	if (text[0] != '\0')
		return text;
	fd = socket(AF_INET, SOCK_STREAM, 0);
	if (!CHECK(bind(fd, (struct sockaddr *) &address, size) == 0 &&
			   getsockname(fd, (struct sockaddr *) &address, &size) == 0))
		exit(1);
	snprintf(text, sizeof(text), "127.0.0.1:%d", ntohs(address.sin_port));
	return text;
}

/* Waits for the threads that were left behind, and tells whether they have ended. */
static bool
await_threads(void)
{
	AWAIT(!tk_kafka_threads_left());
	return !tk_kafka_threads_left();
}

static const char *
name(const char *what)
{
	static char names[16][80];
	static int	next;

	next = (next + 1) % 16;
	snprintf(names[next], sizeof(names[next]), "%s-%s", what, run);
	return names[next];
}

/* Checks that the status is OK.  Otherwise prints the error message. */
static bool
is_ok(TkKafkaStatus status, const TkKafkaError *error)
{
	if (status != TK_KAFKA_OK)
		printf("\tstatus %d cause %d code %d: %s\n", status, error->cause, error->code, error->message);
	return status == TK_KAFKA_OK;
}

#define OK(call)	CHECK(is_ok((call), &error))

/* Returns the values that a read_committed consumer sees in partition 0, joined by commas. */
static const char *
committed(const char *topic)
{
	static char text[4096];
	char		why[300];
	rd_kafka_conf_t *c = rd_kafka_conf_new();
	rd_kafka_t *k;
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
	double		end = now() + PATIENT_MS / 1e3;
	bool		done = false;

	rd_kafka_conf_set(c, "bootstrap.servers", broker, why, sizeof(why));
	rd_kafka_conf_set(c, "group.id", "test", why, sizeof(why));
	rd_kafka_conf_set(c, "isolation.level", "read_committed", why, sizeof(why));
	rd_kafka_conf_set(c, "enable.partition.eof", "true", why, sizeof(why));
	rd_kafka_conf_set(c, "fetch.wait.max.ms", "10", why, sizeof(why));
	k = rd_kafka_new(RD_KAFKA_CONSUMER, c, why, sizeof(why));
	rd_kafka_topic_partition_list_add(list, topic, 0)->offset = RD_KAFKA_OFFSET_BEGINNING;
	rd_kafka_assign(k, list);
	rd_kafka_topic_partition_list_destroy(list);
	text[0] = '\0';
	while (!done && now() < end)
	{
		rd_kafka_message_t *m = rd_kafka_consumer_poll(k, 100);

		if (m == NULL)
			continue;
		if (m->err == RD_KAFKA_RESP_ERR__PARTITION_EOF)
			done = true;
		else if (m->err == 0)
			snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%.*s", text[0] ? "," : "",
					 m->payload ? (int) m->len : 4, m->payload ? (char *) m->payload : "null");
		rd_kafka_message_destroy(m);
	}
	rd_kafka_destroy(k);
	return done ? text : "timed out";
}

/* Tells whether all threads of a process have stopped. */
static bool
is_stopped(pid_t pid)
{
	char		path[300];
	DIR		   *dir;
	struct dirent *thread;
	bool		stopped = true;

	snprintf(path, sizeof(path), "/proc/%d/task", (int) pid);
	dir = opendir(path);
	while (stopped && dir != NULL && (thread = readdir(dir)) != NULL)
	{
		char		state = 'T';
		FILE	   *file;

		if (thread->d_name[0] == '.')
			continue;
		snprintf(path, sizeof(path), "/proc/%d/task/%s/stat", (int) pid, thread->d_name);
		file = fopen(path, "r");
		if (file == NULL)
			continue;			/* the thread has ended */
		stopped = fscanf(file, "%*d (%*[^)]) %c", &state) == 1 && state == 'T';
		fclose(file);
	}
	if (dir != NULL)
		closedir(dir);
	return stopped;
}

/* Suspends a process and waits until it has stopped: it goes on for a moment after kill(). */
static void
suspend_process(pid_t pid)
{
	kill(pid, SIGSTOP);
	while (!is_stopped(pid))
		usleep(1000);
}

#endif							/* TK_BROKER_H */
