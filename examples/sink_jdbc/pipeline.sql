-- The pipeline for Debezium's JDBC sink, in the source's own server. examples/README.md explains each option.
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "default_key": "primary_key",
    "topic_partitions": 3,
    "envelope": "plain",
    "schemas": true,
    "scalars": "debezium",
    "intervals": "string"
}');
