-- The pipeline for Debezium's JDBC sink, in the source's own server. examples/README.md explains the recipe.
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "envelope": "plain",
    "schemas": true,
    "scalars": "debezium",
    "intervals": "string"
}');
