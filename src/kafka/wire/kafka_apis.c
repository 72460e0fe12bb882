/*
 * kafka_apis.c
 *	  The requests that our own connections send, and the choice of their versions.
 *
 * Other implementations of Kafka lack new versions, and hosted brokers drop old ones.  So each connection chooses from
 * its broker's ranges.  Every Apache Kafka from 3.0 to 4.4 knows the preferred versions, except that share
 * groups and their request came with 4.1.
 *
 * These limits must stay:
 *
 * Metadata before 4 creates the topics that it asks for, and ListOffsets before 2 can't ask for last stable offsets.
 *
 * EndTxn 5 belongs to the newer transaction protocol.  It would increase the epoch of a transaction that librdkafka has
 * opened by the older one.  All lower versions mean the same, so a repeated EndTxn may have another version.
 */
#include "kafka/wire/kafka_apis.h"

#define SMALL	((size_t) 65536)
#define LARGE	((size_t) 8 * 1024 * 1024)
#define NEVER	INT16_MAX

/* name, key; the lowest, highest and preferred version, and the first flexible one; the largest answer */
const TkApi tk_api_produce = {"Produce", 0, 3, 11, 3, 9, LARGE};
const TkApi tk_api_fetch = {"Fetch", 1, 4, 12, 4, 12, LARGE};
const TkApi tk_api_fetch_batches = {"Fetch", 1, 4, 12, 11, 12, TK_BUFFER_MAX};
const TkApi tk_api_list_offsets = {"ListOffsets", 2, 2, 9, 2, 6, TK_BUFFER_MAX};
const TkApi tk_api_metadata = {"Metadata", 3, 4, 12, 4, 9, LARGE};
const TkApi tk_api_metadata_epochs = {"Metadata", 3, 4, 12, 7, 9, TK_BUFFER_MAX};
const TkApi tk_api_metadata_ids = {"Metadata", 3, 4, 12, 10, 9, TK_BUFFER_MAX};
const TkApi tk_api_offset_fetch = {"OffsetFetch", 9, 3, 8, 8, 6, TK_BUFFER_MAX};
const TkApi tk_api_find_coordinator = {"FindCoordinator", 10, 1, 3, 2, 3, SMALL};
const TkApi tk_api_list_groups = {"ListGroups", 16, 1, 4, 4, 3, TK_BUFFER_MAX};
const TkApi tk_api_sasl_handshake = {"SaslHandshake", 17, 1, 1, 1, NEVER, SMALL};
const TkApi tk_api_versions = {"ApiVersions", 18, 0, 2, 2, 3, SMALL};
const TkApi tk_api_create_topics = {"CreateTopics", 19, 2, 7, 5, 5, LARGE};
const TkApi tk_api_delete_records = {"DeleteRecords", 21, 0, 2, 1, 2, LARGE};
const TkApi tk_api_init_producer_id = {"InitProducerId", 22, 0, 4, 1, 2, SMALL};
const TkApi tk_api_add_partitions = {"AddPartitionsToTxn", 24, 0, 3, 1, 3, TK_BUFFER_MAX};
const TkApi tk_api_end_txn = {"EndTxn", 26, 0, 4, 2, 3, SMALL};
const TkApi tk_api_describe_configs = {"DescribeConfigs", 32, 1, 4, 1, 4, LARGE};
const TkApi tk_api_sasl_authenticate = {"SaslAuthenticate", 36, 0, 2, 1, 2, SMALL};
const TkApi tk_api_create_partitions = {"CreatePartitions", 37, 0, 3, 1, 2, SMALL};
const TkApi tk_api_alter_configs = {"IncrementalAlterConfigs", 44, 0, 1, 1, 1, SMALL};
const TkApi tk_api_describe_transactions = {"DescribeTransactions", 65, 0, 0, 0, 0, LARGE};
const TkApi tk_api_list_transactions = {"ListTransactions", 66, 0, 0, 0, 0, TK_BUFFER_MAX};
const TkApi tk_api_share_offsets = {"DescribeShareGroupOffsets", 90, 0, 1, 0, 0, TK_BUFFER_MAX};

TkDialect
tk_dialect(const TkApi *api, int16_t version)
{
	TkDialect	dialect = {version, version >= api->first_flexible};

	return dialect;
}

int16_t
tk_choose_version(const TkVersions *broker, const TkApi *api)
{
	int			lowest = broker->lowest[api->key] > api->lowest ? broker->lowest[api->key] : api->lowest;
	int			highest = broker->beyond[api->key] <= api->highest ? broker->beyond[api->key] - 1 : api->highest;

	if (lowest > highest)
		return TK_NO_VERSION;
	if (api->preferred < lowest)
		return (int16_t) lowest;
	return (int16_t) (api->preferred < highest ? api->preferred : highest);
}
