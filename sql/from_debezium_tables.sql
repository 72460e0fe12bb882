--
-- kafka.from_debezium(): the properties that it accepts only where the tables or topics allow that.
--
\set broker `echo "$BROKER"`
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA shop;
CREATE TABLE shop.orders (id int PRIMARY KEY, note text, totals numeric[]);
CREATE TABLE shop.people (id int PRIMARY KEY, note text, pin_code text);
CREATE TABLE shop.events (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, payload jsonb, n int, data bytea);
\pset format unaligned
\pset tuples_only on

-- The script for these properties, which blanks separate. It has no schemas and no outbox unless they say so.
CREATE FUNCTION pg_temp.translate(properties text) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT kafka.from_debezium(regexp_replace($x$connector.class=Postgres plugin.name=pgoutput
		topic.prefix=regress_dbz table.include.list=shop.(orders|people)
		value.converter=JsonConverter value.converter.schemas.enable=false
		predicates=p predicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
		predicates.p.pattern=.*people
		transforms.u.type=io.debezium.transforms.ExtractNewRecordState
		transforms.c.type=io.debezium.transforms.ExtractChangedRecordState transforms.c.header.changed.name=changed
		transforms.o.type=io.debezium.transforms.outbox.EventRouter
		transforms.f.type=org.apache.kafka.connect.transforms.ReplaceField$Value
		transforms.g.type=org.apache.kafka.connect.transforms.ReplaceField$Value $x$ || properties, '\s+', E'\n', 'g'),
		'kafka') $$;

-- These options of the script, or the refusals
CREATE FUNCTION pg_temp.outcome(properties text, VARIADIC names text[] DEFAULT '{}') RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	detail text;
BEGIN
	RETURN coalesce(jsonb_object_agg(key, value)::text, 'accepted')
	FROM pg_temp.translate(properties) line, jsonb_each(nullif(split_part(line, '$json$', 2), '')::jsonb)
	WHERE key = ANY (names);
EXCEPTION WHEN feature_not_supported THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
	RETURN detail;
END $$;

-- The lists of ReplaceField hide these columns. The last three don't exist yet.
SELECT properties, (
	SELECT string_agg(name, ' ') FROM unnest(ARRAY['orders.note', 'orders.totals', 'people.note', 'people.pin_code',
		'orders.PIN_CODE', 'orders.later', 'later.pin-code']) name
	WHERE EXISTS (SELECT FROM jsonb_array_elements(rules::jsonb -> 'column_rules') rule
		WHERE rule ->> 'mask' = 'omit' AND 'shop.' || name ~* format('^(?:%s)$', rule ->> 'pattern')))
FROM unnest(ARRAY['transforms.f.exclude=pin_code', 'transforms.f.blacklist=note transforms.f.predicate=p',
	'transforms.f.exclude=note transforms.f.blacklist=totals', 'transforms.f.include=id,pin_code',
	'transforms.f.whitelist=id transforms.f.predicate=p transforms.f.negate=true',
	'transforms.f.include=id,note,totals transforms.f.exclude=note',
	'transforms=u,f,g transforms.f.exclude=note transforms.g.exclude=totals transforms.g.renames=id:n']) properties,
	pg_temp.outcome('transforms=u,f ' || properties, 'column_rules') rules;
SELECT line FROM pg_temp.translate('transforms=u,f transforms.f.include=id,note') line WHERE line ^@ 'CALL' \gexec
SELECT "table", "column" FROM kafka.pipeline_columns WHERE sent_as = 'omit' ORDER BY "table"::text;
CALL kafka.drop_pipeline('regress_dbz');

-- Lists that would change keys, headers, other fields or other records
SELECT pg_temp.outcome('transforms=u,f transforms.f.exclude=note ' || properties) FROM unnest(ARRAY[
	'transforms.f.exclude=id', 'transforms.f.include=note', 'transforms.f.exclude=NOTE', 'transforms=c,u,f',
	'skip.messages.without.change=true', 'value.converter.schemas.enable=true',
	'transforms.f.include=id transforms.u.delete.tombstone.handling.mode=rewrite',
	'transforms.f.exclude=__source_ts_ms transforms.u.add.fields=source.ts_ms',
	'transforms.f.exclude=__at transforms.u.add.fields=lsn:at',
	'transforms.f.exclude=status provide.transaction.metadata=true',
	'transforms.f.exclude=message message.prefix.include.list=a',
	'transforms=f transforms.f.exclude=before', 'transforms=f transforms.f.include=id',
	'transforms=u,g,f transforms.g.renames=pin_code:note']) properties;
ALTER TABLE shop.orders ADD "1st" text;
SELECT pg_temp.outcome('transforms=u,f transforms.f.exclude=_1st
	value.converter=io.confluent.connect.avro.AvroConverter');
ALTER TABLE shop.orders DROP "1st";

-- The remedies of refusals, and what they give
\set schemas 'value.converter.schemas.enable=true '
\set mask 'transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.m.fields=note,pin_code '
SELECT refusal, (
	SELECT string_agg(name, ' ')
	FROM unnest('{orders.id,orders.note,orders.totals,people.note,people.pin_code}'::text[]) name
	WHERE 'shop.' || name ~* format('^(?:%s)$', pg_temp.outcome(:'schemas' || 'transforms=u ' || m[2] || '=' || m[1],
		'column_rules')::jsonb #>> '{column_rules,0,pattern}'))
FROM unnest(ARRAY['transforms=u,f transforms.f.exclude=note,pin_code', 'transforms=u,f transforms.f.include=id,note',
		'transforms=u,f transforms.f.exclude=note transforms.f.predicate=p',
		'transforms=u,f transforms.f.include=id transforms.f.predicate=p', :'mask' || 'transforms=u,m',
		:'mask' || 'transforms=u,m transforms.m.predicate=p']) properties,
	pg_temp.outcome(:'schemas' || properties) refusal, regexp_match(refusal, 'add (\S+) to (column\S+list)') m;
SELECT pg_temp.outcome(:'schemas' || :'mask' || 'column.include.list=.*(id|note) ' || properties)
FROM unnest(ARRAY['transforms=u,f transforms.f.include=id', 'transforms=u,m', 'column.mask.hash.MD5.with.salt.a=.*note',
	'column.mask.with.3.chars=shop.people.note']) properties;
SELECT pg_temp.outcome(:'schemas' || 'column.mask.with.3.chars=shop.people.note') AS refusal \gset
SELECT replace(line, '"column_rules": [', '"column_rules": [' || substring(:'refusal' FROM '\{.*\}') || ',')
FROM pg_temp.translate(:'schemas' || 'snapshot.mode=never column.exclude.list=shop.people.note') line
WHERE line ^@ 'CALL' \gexec
SELECT options -> 'column_rules' FROM kafka.pipelines;
CALL kafka.drop_pipeline('regress_dbz');
SELECT pg_temp.outcome('table.include.list=shop.(people|events) transforms.o.predicate=p transforms.o.negate=true
	transforms.u.predicate=p transforms=' || chain) FROM unnest(ARRAY['o,u', 'u,o']) chain;
SELECT pg_temp.outcome('table.include.list=shop.(people|events) transforms.o.predicate=p transforms.o.negate=true '
	|| properties) FROM unnest(ARRAY['transforms=c,o', 'transforms=c,o transforms.c.predicate=p']) properties;
SELECT pg_temp.outcome('transforms.r.type=io.debezium.transforms.ByLogicalTableRouter transforms.r.topic.regex=.*
	transforms.r.topic.replacement=all transforms=' || chain) FROM unnest(ARRAY['u,r', 'r,u']) chain;

-- Without the connector's publication the script says what it assumes, and which later tables it leaves out.
SELECT slot_name FROM pg_create_logical_replication_slot('regress_dbz', 'pgoutput');
SET client_min_messages = warning;
SELECT line ~ 'publication does not exist', line ~ 'A later table without a primary key'
FROM kafka.from_debezium(E'connector.class=Postgres\ntopic.prefix=regress_dbz\nslot.name=regress_dbz\n'
	'publication.name=typo', 'kafka') line WHERE line ^@ '-- Assum';
SET client_min_messages = error;

-- The keys of such a pipeline are compared once it exists.
SELECT line FROM pg_temp.translate('slot.name=regress_dbz') line OFFSET 6;

-- A connector that drops its slot gets a pipeline that waits, and has no more than the connector's publication.
\set drops 'slot.name=regress_dbz slot.drop.on.stop=true '
CREATE PUBLICATION all_tables FOR ALL TABLES WITH (publish_via_partition_root);
CREATE PUBLICATION one_table FOR TABLE shop.orders;
CREATE PUBLICATION inserts FOR TABLE shop.orders WITH (publish = 'insert');
SELECT pg_temp.outcome(:'drops' || 'publication.name=' || name, 'include', 'partitions', 'start_slot', 'start_offset')
FROM unnest('{all_tables,one_table,inserts}'::text[]) name;
SELECT count(*) FROM pg_temp.translate(:'drops' || 'publication.name=one_table') line WHERE line ~ 'publication =>';
DROP PUBLICATION all_tables, one_table, inserts;
SELECT pg_drop_replication_slot('regress_dbz');

-- On an envelope a column's name hides nothing.
SET client_min_messages = notice;
SELECT pg_temp.outcome('transforms=f,u transforms.f.exclude=note', 'column_rules');

\set idle 'transforms.f.type= transforms.g.type= '
SELECT pg_temp.outcome(:'idle' || :'mask' || properties, 'column_rules', 'tombstones') FROM unnest(ARRAY['transforms=m',
	'transforms=m transforms.m.fields=note,after', 'transforms=m transforms.m.predicate=p']) properties;
SELECT pg_temp.outcome(:'idle' || 'snapshot.mode=always', 'snapshot');
\set schema 'value.converter=io.confluent.connect.json.JsonSchemaConverter '
SELECT pg_temp.outcome(:'idle' || :'schema', 'format', 'key_format');
SET client_min_messages = error;
SELECT pg_temp.outcome(:'schema' || properties) FROM unnest(ARRAY['transforms=u',
	'key.converter=io.confluent.connect.json.JsonSchemaConverter', 'value.converter.auto.register.schemas=false',
	'transforms=o table.include.list=shop.events']) properties;

-- StringConverter for headers
\set outbox 'table.include.list=shop.events transforms=o '
SELECT pg_temp.outcome('header.converter=StringConverter ' || properties) FROM unnest(ARRAY['', 'skipped.operations=u',
	'skipped.operations=u transforms=c', :'outbox' || 'transforms.o.table.fields.additional.placement=n:header',
	:'outbox' || 'transforms.o.table.fields.additional.placement=data:header',
	:'outbox' || 'transforms.o.table.field.event.id=data',
	:'outbox' || 'header.converter.converter.encoding=UTF-16']) properties;

-- A group inherits the counts, and no other settings. The topics of an outbox may be in any group.
SELECT pg_temp.outcome('topic.creation.default.partitions=6 topic.creation.default.retention.ms=1
	topic.creation.groups=a,b topic.creation.a.cleanup.policy=compact topic.creation.b.partitions=2 ' || properties,
	'topic_partitions', 'topic_config')
FROM unnest(ARRAY['', 'topic.creation.a.include=.*orders,.*people topic.creation.b.include=.*',
	'topic.creation.a.include=.* topic.creation.a.exclude=.*shop.* topic.creation.b.include=.*',
	'topic.creation.a.include=.*orders', 'topic.creation.a.include=.*shop.* provide.transaction.metadata=true',
	:'outbox' || 'topic.creation.a.include=.*', :'outbox' || 'topic.creation.a.include=.*events']) properties;

-- The pipeline has the connector's codec. Kafka Connect ignores the other names, and a provider's value isn't known.
SELECT pg_temp.outcome(properties, 'compression') FROM unnest(ARRAY['', 'producer.override.compression.type=lz4',
	'producer.compression.type=lz4 compression.type=lz4', 'producer.override.compression.type=${env:CODEC}']) properties;
BEGIN;
ALTER SERVER kafka OPTIONS (ADD "compression.type" 'zstd');
SELECT pg_temp.outcome('', 'compression'), substring(line FROM 'The option compression replaces.*?pipeline')
FROM pg_temp.translate('') line WHERE line ~ 'compression replaces';
ROLLBACK;
SELECT substring(line FROM '"compression": "\w+"') FROM kafka.from_debezium('debezium.sink.type=kafka
debezium.source.connector.class=Postgres
debezium.source.topic.prefix=regress_dbz
debezium.source.producer.override.compression.type=lz4', 'kafka') line WHERE line ~ '"compression"';

-- A pipeline follows each topic's limit of size. The server needs options only if the connector has compressed larger
-- records to fit, or if the server has a lower limit.
CREATE FUNCTION pg_temp.server_options(properties text) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(m[1], ', ')
	FROM pg_temp.translate(properties) line, regexp_matches(line, 'ALTER SERVER kafka OPTIONS \(([^)]*)\)', 'g') m
$$;
\set large 'producer.override.max.request.size=20000000 '
SELECT pg_temp.server_options(properties) FROM unnest(ARRAY['producer.override.compression.type=zstd', :'large',
	:'large' || 'producer.override.compression.type=zstd', 'producer.override.max.request.size=99000000']) properties;
BEGIN;
ALTER SERVER kafka OPTIONS (ADD "message.max.bytes" '2000000');
SELECT pg_temp.server_options(:'large');
ROLLBACK;

-- Settings for a type
SELECT pg_temp.outcome('value.converter.decimal.format=numeric money.fraction.digits=4 ' || properties)
FROM unnest(ARRAY['', 'decimal.handling.mode=string', 'table.include.list=shop.people']) properties;
ALTER TABLE shop.people ADD fee money;
SELECT pg_temp.outcome('money.fraction.digits=' || digits) FROM unnest('{2,4}'::text[]) digits;

-- With database.include.list the connector sends no table, unless its only other list is that of schemas.
SELECT pg_temp.outcome('database.include.list=shop');
SELECT kafka.from_debezium(E'connector.class=Postgres\ntopic.prefix=regress_dbz\ndatabase.include.list=shop', 'kafka');
SELECT bool_or(line ~ '^CALL') FROM kafka.from_debezium(E'connector.class=Postgres\ntopic.prefix=regress_dbz\n'
	'database.include.list=shop\nschema.include.list=shop', 'kafka') line;

DROP SCHEMA shop CASCADE;
DROP EXTENSION transactional_kafka CASCADE;
