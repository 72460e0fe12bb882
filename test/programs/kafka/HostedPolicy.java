import java.util.HashSet;
import java.util.Map;
import java.util.Set;

import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Refuses settings of new topics as hosted clusters do. The topic's name chooses the rule. */
public class HostedPolicy implements CreateTopicPolicy {
    /** The first request for such a topic only validates, and passes. */
    private final Set<String> seen = new HashSet<>();

    @Override
    public void validate(RequestMetadata request) {
        String topic = request.topic();
        if (topic.contains("forbidden")) {
            throw new PolicyViolationException("this name is forbidden");
        }
        String policy = request.configs().getOrDefault("cleanup.policy", "");
        Short replicas = request.replicationFactor();
        if (topic.contains("tiered") && !topic.endsWith(".progress") && policy.contains("compact")) {
            throw new InvalidConfigurationException("a tiered topic can't be compacted");
        }
        if (topic.contains("onepolicy") && policy.contains(",")) {
            throw new PolicyViolationException("a topic has one policy");
        }
        if (topic.contains("threefold") && (replicas == null || replicas != 3)) {
            throw new PolicyViolationException("a topic must have 3 replicas");
        }
        if (topic.contains("onefold") && replicas != null && replicas > 1) {
            throw new PolicyViolationException("a topic must have 1 replica");
        }
        if (topic.contains("counted") && !topic.endsWith(".progress") && policy.contains("compact") && !seen.add(topic)) {
            throw new InvalidRequestException("too many compacted partitions");
        }
        for (Map.Entry<String, String> setting : request.configs().entrySet()) {
            String name = setting.getKey();
            if (topic.contains("serverless") && !name.equals("cleanup.policy")) {
                throw new PolicyViolationException(name + " can't be set");
            }
            if (topic.contains("nolag") && name.equals("min.compaction.lag.ms")
                    || topic.contains("nomaxlag") && name.equals("max.compaction.lag.ms")
                    || topic.contains("small") && name.equals("max.message.bytes")) {
                throw new PolicyViolationException(name + " can't be set");
            }
            if (topic.contains("cloud") && name.equals("segment.bytes") && Long.parseLong(setting.getValue()) < 52428800) {
                throw new PolicyViolationException("segment.bytes must be at least 52428800");
            }
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {
    }

    @Override
    public void close() {
    }
}
