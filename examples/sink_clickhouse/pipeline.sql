-- The pipeline for ClickHouse, in the source's own server. examples/README.md explains the recipe.
CALL kafka.create_pipeline('shop', 'kafka', options => '{
    "include": "public\\..*",
    "metadata_headers": true
}');
