/*
 * kafka_apis.h
 *	  The requests that our own connections send, and the choice of their versions.
 */
#ifndef TK_KAFKA_APIS_H
#define TK_KAFKA_APIS_H

#include "kafka/wire/kafka_wire.h"

#define TK_API_KEYS		128		/* no request of ours has a higher key */
#define TK_NO_VERSION	(-1)

typedef struct TkApi
{
	const char *name;
	int16_t		key;
	int16_t		lowest;			/* we can write and read the versions from this one ... */
	int16_t		highest;		/* ... to this one */
	int16_t		preferred;
	int16_t		first_flexible;
	size_t		answer_max;		/* in bytes */
} TkApi;

/* The versions of each request that a broker knows: from "lowest" to less than "beyond" */
typedef struct TkVersions
{
	int16_t		lowest[TK_API_KEYS];
	int32_t		beyond[TK_API_KEYS];
} TkVersions;

extern const TkApi tk_api_produce;
extern const TkApi tk_api_fetch;
extern const TkApi tk_api_fetch_batches;	/* prefers a version that gets batches in zstd */
extern const TkApi tk_api_list_offsets;
extern const TkApi tk_api_find_coordinator;
extern const TkApi tk_api_sasl_handshake;
extern const TkApi tk_api_versions;
extern const TkApi tk_api_create_topics;
extern const TkApi tk_api_init_producer_id;
extern const TkApi tk_api_add_partitions;
extern const TkApi tk_api_end_txn;
extern const TkApi tk_api_describe_configs;
extern const TkApi tk_api_sasl_authenticate;
extern const TkApi tk_api_describe_transactions;
extern const TkApi tk_api_list_transactions;
extern const TkApi tk_api_offset_fetch;
extern const TkApi tk_api_list_groups;
extern const TkApi tk_api_share_offsets;
extern const TkApi tk_api_delete_records;
extern const TkApi tk_api_create_partitions;
extern const TkApi tk_api_alter_configs;

/* Metadata.  The second one prefers a version with leader epochs, and the third one a version with topic ids. */
extern const TkApi tk_api_metadata;
extern const TkApi tk_api_metadata_epochs;
extern const TkApi tk_api_metadata_ids;

extern TkDialect tk_dialect(const TkApi *api, int16_t version);

/* Returns the version that both sides know and that is nearest to the preferred one, or TK_NO_VERSION. */
extern int16_t tk_choose_version(const TkVersions *broker, const TkApi *api);

#endif							/* TK_KAFKA_APIS_H */
