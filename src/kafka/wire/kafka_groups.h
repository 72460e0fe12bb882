/*
 * kafka_groups.h
 *	  Finds the consumer groups and share groups that have offsets in a topic.  Results are as in kafka_rpc.h.
 */
#ifndef TK_KAFKA_GROUPS_H
#define TK_KAFKA_GROUPS_H

#include "kafka/wire/kafka_rpc.h"

typedef struct TkConsumerGroup
{
	char	   *name;			/* in the encoding that the broker sent */
	bool		is_share;		/* the brokers keep its offsets, and move them past removed records */
	bool		has_members;	/* false also if the broker doesn't tell */
	int64_t    *offsets;		/* one for each partition; negative: the group has committed none there */
} TkConsumerGroup;

typedef struct TkConsumerGroups
{
	TkConsumerGroup *groups;
	int			n;
} TkConsumerGroups;

/*
 * Brokers silently leave out the groups that we may not describe, so this fails with TK_CAUSE_AUTHORIZATION unless we
 * may describe any group.  The result replaces *found, which must be zeroed before its first use and freed after its
 * last.  It may lack a group whose coordinator is just moving.
 */
extern TkKafkaStatus tk_rpc_find_groups(TkRpc *rpc, const char *topic, int partitions, const TkKafkaWait *wait,
										TkConsumerGroups *found, TkKafkaError *error);
extern void tk_free_groups(TkConsumerGroups *found);

#endif							/* TK_KAFKA_GROUPS_H */
