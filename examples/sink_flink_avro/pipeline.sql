-- The pipeline for Flink with Avro, in the source's own server. examples/README.md explains the recipe.
-- The foreign server "kafka" needs the option "schema.registry.url".
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "format": "avro",
    "time_precision": "milliseconds"
}');
