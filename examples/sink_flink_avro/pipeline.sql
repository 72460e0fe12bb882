-- The pipeline for Flink with Avro, in the source's own server. examples/README.md explains each option.
-- The foreign server "kafka" needs the option "schema.registry.url".
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "default_key": "primary_key",
    "topic_partitions": 3,
    "topic_config": {"cleanup.policy": "compact"},
    "tombstones": false,
    "format": "avro",
    "time_precision": "milliseconds"
}');
