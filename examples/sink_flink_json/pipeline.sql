-- The pipeline for Flink with JSON, in the source's own server. examples/README.md explains the recipe.
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*"
}');
