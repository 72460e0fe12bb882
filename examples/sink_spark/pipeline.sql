-- The pipeline for Spark, in the source's own server. examples/README.md explains each option.
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "default_key": "primary_key",
    "topic_partitions": 3
}');
