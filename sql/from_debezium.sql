--
-- kafka.from_debezium(): what it reads, writes and refuses.
-- That the records equal Debezium's is tested with the real connector.
--
\set broker `echo "$BROKER"`
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE SCHEMA shop;
CREATE SCHEMA audit;
CREATE TABLE shop.orders (id serial PRIMARY KEY, region text NOT NULL, note text DEFAULT '-', total numeric);
CREATE TABLE shop.people (id int PRIMARY KEY, name text, pin text NOT NULL, pin_hint text);
CREATE TABLE shop.events (id uuid PRIMARY KEY, kind text, entity text, payload jsonb, trace text);
CREATE TABLE audit.log (line text);
\pset format unaligned
\pset tuples_only on

-- The script, or the error with its context, for the least configuration and these lines
CREATE FUNCTION pg_temp.outcome(config text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	detail text;
	context text;
BEGIN
	RETURN string_agg(line, E'\n') FROM kafka.from_debezium(config, 'kafka') line;
EXCEPTION WHEN OTHERS THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, context = PG_EXCEPTION_CONTEXT;
	RETURN concat_ws(E'\n', SQLSTATE || ' ' || SQLERRM, nullif(detail, ''), substring(context from '^JSON.*'));
END $$;
CREATE FUNCTION pg_temp.config(lines text) RETURNS text LANGUAGE sql AS $$
	SELECT E'connector.class=io.debezium.connector.postgresql.PostgresConnector\nplugin.name=pgoutput\n'
		'topic.prefix=regress_dbz\nslot.name=regress_dbz\n' || lines $$;
CREATE FUNCTION pg_temp.script(lines text) RETURNS text LANGUAGE sql AS $$
	SELECT pg_temp.outcome(pg_temp.config(lines)) $$;

-- Only the options that these lines add or change, or the error
CREATE FUNCTION pg_temp.options(lines text) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT rtrim(line, ',') FROM string_to_table(pg_temp.script(lines), E'\n') line, pg_temp.script('') least_script
	WHERE line !~ '^(--|0A000|CALL|})' AND strpos(least_script, rtrim(line, ',')) = 0 $$;

-- A whole script. Values without effect, and so the secrets, are not in it.
\set config '{"name": "shop", "tasks": [], "config": {'
\set config :config '"connector.class": "io.debezium.connector.postgresql.PostgresConnector",'
\set config :config '"plugin.name": "pgoutput", "slot.name": "regress_dbz", "topic.prefix": "regress_dbz",'
\set config :config '"database.password": "s3cret", "database.user": "${file:/s3cret:user}",'
\set config :config '"heartbeat.interval.ms": 5000, "tasks.max": 1,'
\set config :config '"producer.override.sasl.jaas.config": "Plain required password=s3cret;",'
\set config :config '"snapshot.fetch.size": null, "decimal.handling.mode": "String",'
\set config :config '"value.converter.schemas.enable": false, "tombstones.on.delete": false,'
\set config :config '"table.include.list": "shop.orders, audit.log"}}'
SELECT kafka.from_debezium(:'config', 'kafka');
SELECT count(*) FROM kafka.pipelines;
SELECT kafka.from_debezium(:'config', 'kafka') \gexec
SELECT "table", topic, key, operations FROM kafka.pipeline_tables ORDER BY topic COLLATE "C";
CALL kafka.drop_pipeline('regress_dbz');

-- These spellings mean the same.
SELECT name, pg_temp.outcome(config) = pg_temp.script('table.include.list=shop\\.orders,shop.people') FROM (VALUES
	('JSON', '{"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
		"topic.prefix": " regress_dbz ", "slot.name": "regress_dbz",
		"table.include.list": "shop\\.orders,shop.people"}'),
	('CRLF', replace(pg_temp.config(E'table.include.list=shop\\\\.orders,\\\n\tshop.people\n'), E'\n', E'\r\n')),
	('CR', replace(pg_temp.config(E'\ntable.include.list=shop\\\\.orders,shop.people\\'), E'\n', E'\r')),
	('comments', pg_temp.config(E'# a=b\\\n  table.include.list = shop\\\\.orders,shop.people  \n ! c=d\n \n')),
	('colon', pg_temp.config('table.include.list:shop\\.orders,shop.people')),
	('blank', pg_temp.config('table.include.list  shop\\.orders , shop.people,')),
	('escapes', pg_temp.config('table\.include.l\u0069st=shop\u005C.orders\,shop.people')),
	('repeated', pg_temp.config(E'table.include.list=.*\ntable.include.list=shop\\\\.orders,shop.people'))
) v(name, config);
SELECT pg_temp.outcome(convert_from('\xefbbbf', getdatabaseencoding()) || config) = pg_temp.outcome(config)
FROM unnest(ARRAY[:'config', pg_temp.config('')]) config;

-- A KafkaConnector and the answer to ?expand=info. Of a list, the connector of this database counts.
SELECT (:'config'::jsonb -> 'config') || jsonb_build_object('database.dbname', current_database()) AS flat \gset
SELECT jsonb_build_object('info', jsonb_build_object('name', 'shop', 'config', :'flat'::jsonb, 'tasks', '[]'::jsonb),
		'status', '{}'::jsonb) AS entry,
	jsonb_build_object('apiVersion', 'kafka.strimzi.io/v1', 'kind', 'KafkaConnector', 'metadata', '{"name": "a"}'::jsonb,
		'spec', jsonb_build_object('class', :'flat'::jsonb -> 'connector.class', 'tasksMax', 1, 'state', 'running',
			'config', :'flat'::jsonb - 'connector.class')) AS resource,
	'{"sink": {"info": {"config": {"connector.class": "JdbcSinkConnector", "connection.password": "s3cret"}}},
		"far": {"info": {"config": {"connector.class": "Postgres", "database.dbname": "another"}}}}' AS others \gset
SELECT pg_temp.outcome(config::text) = pg_temp.outcome(:'flat'), pg_temp.outcome(config::text) ~ 'CALL kafka'
FROM unnest(ARRAY[:'resource'::jsonb,
	jsonb_build_object('kind', 'List', 'items', jsonb_build_array(:'resource'::jsonb)),
	:'entry', :'others' || jsonb_build_object('shop', :'entry'::jsonb)]) config;
SELECT pg_temp.outcome(:'others');
SELECT pg_temp.outcome(jsonb_build_object('a', :'entry'::jsonb, 'b', :'entry'::jsonb)::text);
SELECT pg_temp.outcome(jsonb_set(:'resource', '{spec,table.exclude.list}', '"s3cret"')::text);

-- Debezium Server
SELECT regexp_replace(pg_temp.config(''), '^(?=.)', 'debezium.source.', 'gn') || $x$debezium.sink.type=kafka
debezium.sink.kafka.producer.bootstrap.servers=${BROKERS}
debezium.sink.kafka.producer.key.serializer=org.apache.kafka.common.serialization.StringSerializer
debezium.source.database.password=s3cret
debezium.source.offset.storage.file.filename=data/offsets.dat
debezium.source.table.include.list=shop.orders
debezium.format.value=json
debezium.format.key.schemas.enable=true
debezium.format.schemas.enable=false
debezium.transforms=route
debezium.transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
debezium.transforms.route.regex=.*\\.(?<table>\\w+)
debezium.transforms.route.replacement=regress_$${table}
quarkus.log.console.json=false
$x$ AS server \gset
SELECT pg_temp.outcome(:'server');
SELECT pg_temp.outcome(:'server' || $$debezium.sink.type=pubsub
debezium.format.key=protobuf
debezium.source.topic.prefix=${PREFIX}
debezium.sink.kafka.producer.partitioner.class=mine
column.exclude.list=shop.orders.note
%prod.debezium.source.slot.name=s3cret$$);
SET client_min_messages = warning;
SELECT pg_temp.outcome(:'server' || $$debezium.transforms=u
debezium.transforms.u.type=io.debezium.transforms.ExtractNewRecordState
debezium.transforms.u.add.headers=op$$) ~ '"add_headers": \["op"\]';

-- Properties that today's Debezium ignores
SELECT pg_temp.script($$table.whitelist=shop.orders
transforms=u
transforms.u.type=io.debezium.transforms.ExtractNewRecordState
transforms.u.delete.handling.mode=rewrite
transforms.u.drop.tombstones=false$$) ~ '"deletes": "rewrite"';
SET client_min_messages = error;

-- Mistakes, whose errors quote nothing
SELECT pg_temp.outcome(E'{"name": "shop",\n"database.password": "s3cret" "tasks.max": 1}');
SELECT pg_temp.outcome('{"database.password": "s3cret\u0000"}');
SELECT pg_temp.outcome('[{"database.password": "s3cret"}]');
SELECT pg_temp.outcome('{"config": {"transforms": ["s3cret"], "https://me:s3cret@host": 1},
	"table.include.list": "a"}');
SELECT pg_temp.outcome(E'// shop\n{}');
SELECT pg_temp.outcome('');
SELECT pg_temp.outcome(E'# shop\napiVersion: kafka.strimzi.io/v1beta2\nspec:\n  config:\n    database.password: s3cret');
SELECT pg_temp.outcome(E'"database.password": "s3cret",\n"tasks.max": 1');
SELECT pg_temp.outcome('{"connector.class": "MySql", "topic.prefix": "a", "column.exclude.list ": "s3cret"}');
SELECT pg_temp.script(E'z3cret\ns3cret');
SELECT pg_temp.script('database.sslkey=C:\users\s3cret');
SELECT kafka.from_debezium('', 'none');

-- The block "config" of a Strimzi resource is refused unless a properties file would mean the same.
SELECT pg_temp.outcome(replace(pg_temp.config('column.exclude.list=' || value), '=', ': ')) FROM unnest(ARRAY[
	'"shop.people.pin"', '''shop.people.pin''', 'shop.people.pin # secret', E'>-\n  shop.people.pin',
	'[shop.people.pin]', 'shop.people.p\w+']) value;
SELECT pg_temp.outcome(replace(config, '=', ': ')) = pg_temp.outcome(config)
FROM pg_temp.config('column.exclude.list=shop.people.pin') config;

-- Patterns that should hide something, and match nothing
SELECT pg_temp.script(line) FROM unnest(ARRAY['column.exclude.list="shop.people.pin"',
	'column.exclude.list=shop.people.name,shop.people.pin # secret', 'column.mask.with.3.chars=''shop.people.pin''',
	'table.exclude.list="shop.people"', 'schema.blacklist=audit // internal']) line;
SET client_min_messages = warning;
SELECT pg_temp.script(line) ~ 'CALL kafka.create_pipeline'
FROM unnest(ARRAY[
	'column.exclude.list=shop.people.name,people.pin', 'column.truncate.to.3.chars=shop.people.nam',
	'table.exclude.list=audit.log,people', 'schema.exclude.list=audit']) line;
SET client_min_messages = error;

-- All refusals come at once.
SELECT pg_temp.script($$producer.override.sasl.jaas.config=Plain required
s3cret;
column.mask.hash.v2.SHA-256.with.salt.s3cret=shop.people.name
database.dbname=another
decimal.handling.mode=s3cret
key.converter=io.confluent.connect.protobuf.ProtobufConverter
key.converter.schema.registry.url=https://me:s3cret@host
producer.override.partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner
plugin.name=pgouput
producer.override.lingering.ms=5
schema.include.list=${file:/s3cret:schemas}
snapshot.mode=initial_only
snapshot.select.statement.overrides=shop.orders
table.inclde.list=shop.orders
topic.creation.groups=compacted
transforms=unwrap,mask,lost
transforms.mask.type=org.apache.kafka.connect.transforms.MaskField$Value
transforms.mask.fields=pin
transforms.mask.replacement=s3cret
transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
transforms.unwrap.add.field=op
$$);

-- ExtractChangedRecordState needs both rows, so it must come before ExtractNewRecordState.
SELECT regexp_replace(pg_temp.script(E'table.include.list=shop.orders\ntransforms=' || chain || $$
transforms.u.type=io.debezium.transforms.ExtractNewRecordState
transforms.c.type=io.debezium.transforms.ExtractChangedRecordState
transforms.c.header.changed.name=Changed
transforms.c.header.unchanged.name=$$ || other), '^.*("changed_header".*)"envelope".*$', '\1')
FROM (VALUES ('c,u', 'Same'), ('c,u', ''), ('u,c', ''), ('c,u', 'pg.op')) v (chain, other);

-- Which tables the lists select, and Java's patterns
CREATE FUNCTION pg_temp.selected(lines text) RETURNS text LANGUAGE sql AS $$
	SELECT CASE WHEN o IS NULL THEN split_part(pg_temp.script(lines), E'\n', 2) ELSE (
		SELECT string_agg(name, ' ') FROM unnest('{audit.log,shop.events,shop.orders,shop.people}'::text[]) name
		WHERE EXISTS (SELECT FROM jsonb_array_elements_text(o->'include') p WHERE name ~* ('^(?:' || p || ')$'))
			AND NOT EXISTS (SELECT FROM jsonb_array_elements_text(o->'exclude') p
				WHERE name ~* ('^(?:' || p || ')$'))) END
	FROM CAST(nullif(split_part(pg_temp.script(lines), '$json$', 2), '') AS jsonb) o $$;
SELECT lines, pg_temp.selected(lines) FROM unnest(ARRAY['', 'schema.whitelist=^shop$',
	'schema.exclude.list=(?!audit$).*',
	'schema.include.list=shop' || E'\n' || 'table.include.list=.*o.*', 'table.blacklist=SHOP.ORDERS',
	'table.include.list=shop.orders' || E'\n' || 'table.exclude.list=audit.log']) lines;
SELECT java, pg_temp.selected('table.include.list=' || replace(java, '\', '\\')) FROM unnest(ARRAY['\Qshop.\Eorders',
	'(?i)Shop\b.(?<name>orders|people)\z', 'shop\.(?!orders$).+', '[\w-.]{1\,9}', '(shop).\1', 'shop.*+', '\p{L}+.log',
	'[a-z&&[^s]]+.log', '(?s).*', 'a)|(b', '(a', 'a{x}', '[a', '*']) java;

-- A changed key is a delete and an insert, which the connector skips by themselves.
SELECT skipped, pg_temp.options('skipped.operations=' || skipped) FROM unnest('{d,c,"u,d"}'::text[]) skipped;

-- Settings that become options
SELECT pg_temp.options($$skipped.operations=u
skip.messages.without.change=true
snapshot.mode=never
time.precision.mode=connect
errors.tolerance=all
extended.headers.enabled=false
provide.transaction.metadata=true
topic.transaction=tx
topic.creation.default.partitions=6
topic.creation.default.replication.factor=-1
topic.creation.default.cleanup.policy=compact
schema.include.list=shop
replica.identity.autoset.values=shop.orders:FULL,shop.people:DEFAULT$$);
SELECT pg_temp.options($$key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=io.confluent.connect.avro.AvroConverter
value.converter.auto.register.schemas=false
value.converter.ignore.default.for.nullables=true$$);
SELECT pg_temp.options('topic.creation.default.partitions=0');

-- Deletes, by the old settings and the new one
SELECT lines, (SELECT string_agg(trim(o), ', ') FROM pg_temp.options(
	E'transforms=u\ntransforms.u.type=io.debezium.transforms.UnwrapFromEnvelope\n' || replace(lines, ' ', E'\n')) o)
FROM unnest(ARRAY['', 'transforms.u.drop.tombstones=true', 'transforms.u.drop.tombstones=false',
	'transforms.u.drop.tombstones=false tombstones.on.delete=false', 'transforms.u.delete.handling.mode=rewrite',
	'transforms.u.delete.handling.mode=rewrite transforms.u.drop.tombstones=false',
	'transforms.u.delete.tombstone.handling.mode=drop transforms.u.delete.handling.mode=rewrite',
	'transforms.u.add.fields=op,source.ts_ms,lsn:at transforms.u.add.fields.prefix=cdc_']) lines;

-- A router that adds a field to keys
\set router 'transforms=r\ntransforms.r.type=io.debezium.transforms.ByLogicalTableRouter\n'
\set router :router 'transforms.r.topic.regex=.*\ntransforms.r.topic.replacement=all\ntable.include.list=shop.orders\n'
SELECT line FROM unnest(ARRAY['', 'transforms.r.key.enforce.uniqueness=false',
	'transforms.r.key.field.name=t transforms.r.key.field.regex=.*[.](.*) transforms.r.key.field.replacement=$1',
	'transforms=r,k transforms.k.type=org.apache.kafka.connect.transforms.ExtractField$Key transforms.k.field=id',
	'transforms.r.key.field.regex=.*', 'transforms.r.key.field.name=a-b', 'provide.transaction.metadata=true',
	'transforms=r,r']) lines, pg_temp.options(:'router' || replace(lines, ' ', E'\n')) line
WHERE line !~ '"include"';

-- A chain with an outbox. The second router sees the topic of the first.
\set chain 'schema.include.list=shop\ntransforms=route,again,unwrap,rename,key,outbox\n'
SELECT :'chain' || $$predicates=events
predicates.events.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
predicates.events.pattern=.*\\.events
transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
transforms.route.regex=(regress_dbz)\\.shop\\.(?<table>.*)
transforms.route.replacement=$1.${table}
transforms.again.type=org.apache.kafka.connect.transforms.RegexRouter
transforms.again.regex=regress_dbz\\.(orders|people)
transforms.again.replacement=$0.v2
transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
transforms.rename.type=org.apache.kafka.connect.transforms.ReplaceField$Value
transforms.rename.renames=id:ID
transforms.key.type=org.apache.kafka.connect.transforms.ExtractField$Key
transforms.key.field=id
transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
transforms.outbox.predicate=events
transforms.outbox.route.by.field=kind
transforms.outbox.route.topic.replacement=regress_dbz.${routedByValue}
transforms.outbox.table.field.event.key=entity
transforms.outbox.table.fields.additional.placement=trace:header:traceparent,kind:envelope
$$ || string_agg(format(E'transforms.%1$s.predicate=events\ntransforms.%1$s.negate=true\n', name), '') AS chain
FROM unnest('{again,unwrap,rename,key}'::text[]) name \gset
SELECT pg_temp.options(:'chain');
SELECT kafka.from_debezium(pg_temp.config(:'chain'), 'kafka') \gexec
SELECT "table", topic FROM kafka.pipeline_tables ORDER BY "table"::text;
CALL kafka.drop_pipeline('regress_dbz');
SELECT pg_temp.options(:'chain' || lines) FROM unnest(ARRAY['transforms=outbox,unwrap', 'transforms=rename',
	'transforms.again.regex=regress_dbz.(order|orders)', 'transforms.again.replacement=$2',
	'transforms.key.field=region',
	'transforms.outbox.table.field.event.key=', 'transforms.outbox.route.topic.regex=x(.*)',
	E'transforms=outbox,again\ntransforms.outbox.route.topic.regex=(?<routedByValue>.*)Event',
	E'transforms=unwrap\npredicates.events.pattern=.*orders']) lines;

-- Columns
SELECT pg_temp.options($$column.exclude.list=shop.people.pin
message.key.columns=shop.orders:region,id
replica.identity.autoset.values=shop.orders:FULL$$);
\set schemaless 'value.converter=org.apache.kafka.connect.json.JsonConverter\nvalue.converter.schemas.enable=false\n'
SELECT pg_temp.options(:'schemaless' || $$column.truncate.to.1.chars=shop.people.name
column.mask.with.4.chars=shop.people.pin
replica.identity.autoset.values=shop.people:FULL$$);
SELECT pg_temp.options(lines) FROM unnest(ARRAY['column.exclude.list=shop.people.id',
	'message.key.columns=shop.orders:region',
	'column.truncate.to.1.chars=shop.people.name', :'schemaless' || 'column.mask.with.4.chars=shop.people.name',
	:'schemaless' || 'column.mask.with.4.chars=shop.people.pin',
	:'schemaless' || 'column.truncate.to.1.chars=shop.orders.note']) lines;

-- The list comes first, then truncations from the shortest on, then masks.
SELECT pg_temp.options(:'schemaless' || $$column.mask.with.4.chars=shop.people.name,.*_iban
column.truncate.to.10.chars=.*_text
column.truncate.to.2.chars=shop.people.(name|pin),.*[.]name
column.exclude.list=.*[.]pin,.*_hint$$);
CREATE TABLE shop.codes (code text NOT NULL UNIQUE, n int);
SELECT pg_temp.options(:'schemaless' || lines) FROM unnest(ARRAY['column.exclude.list=.*code',
	'column.truncate.to.1.chars=.*total', 'column.truncate.to.0.chars=.*name', 'column.include.list=',
	E'column.truncate.to.1.chars=.*name\ncolumn.truncate.to.2.chars=.*name',
	E'column.include.list=.*\ncolumn.exclude.list=.*name']) lines;
DROP TABLE shop.codes;
SELECT pg_temp.options(:'chain' || 'column.exclude.list=.*trace');

-- No name escapes from a comment or a literal.
CREATE TABLE audit.U&"x\000ADROP TABLE shop.orders; --$json$'" ();
SELECT kafka.from_debezium(pg_temp.config(E'schema.include.list=audit\ndatabase.x\\nDROP\\ TABLE\\ shop.orders;=1'),
	'kafka') \gexec
SELECT topic FROM kafka.pipeline_tables ORDER BY topic COLLATE "C";
SELECT count(*) FROM shop.orders;
CALL kafka.drop_pipeline('regress_dbz');

SELECT pg_temp.script('publication.autocreate.mode=disabled');

-- The types of columns in schemas
SELECT line FROM pg_temp.options(E'column.propagate.source.type=shop.people.*,.*[.]id\n'
	'datatype.propagate.source.type=.+[.]VARCHAR') line WHERE line ~ 'column_types';

-- Patterns hold for later tables and columns.
CREATE PUBLICATION dbz_publication FOR ALL TABLES;
SELECT pg_temp.options(E'table.include.list=shop.p.*\ncolumn.blacklist=.*\\\\.pin.*');
SELECT pg_temp.options(E'table.include.list=shop.(orders|people)\n'
	'column.include.list=shop.orders.*,shop.people.(id|name)');

-- A very long list would be a slow rule.
SELECT pg_temp.options(E'table.include.list=shop.people\ncolumn.include.list=shop.people.id,'
	|| (SELECT string_agg('shop.people.column_' || i, ',') FROM generate_series(1, 3000) i));

-- The columns that an include list leaves
SELECT java, string_agg(name, ' ') FROM unnest(ARRAY['.*', '^AUDIT.log.line$,\Qaudit.log.\El(at|ow)er',
		'audit\.log\.(?!secret).*', '.*(?<!secret)', 'audit.log.line|x', '.*?line']) WITH ORDINALITY p(java, n),
	pg_temp.script(E'table.include.list=audit.log\ncolumn.include.list=' || replace(java, '\', '\\')) script,
	unnest('{line,line2,later,secret}'::text[]) name
WHERE 'audit.log.' || name !~* format('^(?:%s)$', split_part(script, '$json$', 2)::jsonb #>> '{column_rules,0,pattern}')
GROUP BY n, java ORDER BY n;

-- The connector's publication has all tables, and the pipeline sends only those of the list.
SELECT slot_name FROM pg_create_logical_replication_slot('regress_dbz', 'pgoutput');
SELECT line FROM kafka.from_debezium(pg_temp.config('table.include.list=shop.orders'), 'kafka') line OFFSET 2;
SELECT line FROM kafka.from_debezium(pg_temp.config('table.include.list=shop.orders'), 'kafka') line
WHERE line ^@ 'CALL' \gexec
SELECT "table", topic FROM kafka.pipeline_tables;
CALL kafka.drop_pipeline('regress_dbz');
SELECT pg_drop_replication_slot('regress_dbz');

-- A partitioned table that the list names without its partitions is not left out silently.
CREATE TABLE shop.parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE shop.parts_1 PARTITION OF shop.parts DEFAULT;
SELECT pg_temp.script('table.include.list=shop.' || name) ~ 'partitioned table shop.parts is not published'
FROM unnest('{parts,parts_1}'::text[]) name;

-- A rule for a parent would hold for its partitions, so there are rules only if that hides no further column.
ALTER TABLE shop.parts ADD pan text;
SELECT line, pg_temp.options(E'table.include.list=shop.parts_.*\n' || line) FROM unnest(ARRAY[
	'column.include.list=shop.parts.*.id', 'column.include.list=shop.parts.*.id,shop.parts.pan',
	'column.exclude.list=shop.parts.pan,shop.parts_1.pan', 'column.include.list=shop.parts_.*.id']) line;
SELECT substring(pg_temp.script(E'table.include.list=shop.parts_.*\ncolumn.exclude.list=shop.parts.pan')
	from 'The script names.*again');

-- Differences that depend on the tables
CREATE TABLE shop.days (day date PRIMARY KEY);
SELECT pg_temp.script(E'table.include.list=shop.days\ntime.precision.mode=' || mode) ~ 'a key of table shop.days'
FROM unnest('{connect,adaptive}'::text[]) mode;
SELECT substring(pg_temp.script(E'table.include.list=shop.events\nprovide.transaction.metadata=true\n'
	'transforms=o\ntransforms.o.type=io.debezium.transforms.outbox.EventRouter') from 'provide[a-z.]*: [a-z ]*');
CREATE TABLE shop.badges (id int PRIMARY KEY, code int NOT NULL UNIQUE);
ALTER TABLE shop.badges REPLICA IDENTITY USING INDEX badges_code_key;
CREATE TABLE shop.pairs (a int NOT NULL UNIQUE, b int NOT NULL UNIQUE);
ALTER TABLE shop.pairs CLUSTER ON pairs_b_key;
SELECT script ~ 'table shop.badges lacks a column', script ~ 'shop.pairs has no primary key'
FROM unnest('{badges,pairs}'::text[]) name, pg_temp.script('table.include.list=shop.' || name) script;

-- The caller needs USAGE on the server, and nothing else.
CREATE ROLE regress_translator;
SET ROLE regress_translator;
SELECT kafka.from_debezium(:'config', 'kafka');
RESET ROLE;
GRANT USAGE ON FOREIGN SERVER kafka TO regress_translator;
SET ROLE regress_translator;
SELECT count(*) FROM kafka.from_debezium(:'config', 'kafka');
RESET ROLE;

-- The script names the topic of messages, unless the connector sends none.
SELECT coalesce(substring(regexp_replace(pg_temp.script(lines), '\n--\s+', ' ', 'g')
	from 'emit_message\(\) to the topic (\S+)\.'), 'none')
FROM unnest(ARRAY['topic.delimiter=_', 'message.prefix.exclude.list=beat', 'message.prefix.exclude.list=.*',
	E'transforms=r\ntransforms.r.type=org.apache.kafka.connect.transforms.RegexRouter\n'
	'transforms.r.regex=regress_dbz(.*)\ntransforms.r.replacement=regress_routed$1']) lines;

-- It tells the option that sends them. A list of wanted prefixes becomes that option.
SELECT substring(regexp_replace(pg_temp.script(lines), '\n--\s+', ' ', 'g')
	from '(?:adds the option )?"messages": .*?"\]')
FROM unnest(ARRAY['message.prefix.exclude.list=beat,noise.*', 'message.prefix.include.list=order.*,bill']) lines;

-- A setting that is too long for a rule becomes masks, or lists of today's columns if a pattern could match later ones.
DROP TABLE shop.parts, shop.pairs;
SELECT repeat(',shop.people.pin', 700) AS pins, repeat(',shop.people.id', 700) AS ids \gset
SELECT substring(pg_temp.script(E'table.include.list=shop.people\ncolumn.exclude.list=shop.people.pin' || :'pins')
	from 'The script names.*again');
SELECT pg_temp.options(:'schemaless' || E'table.include.list=shop.people\n'
	|| E'column.truncate.to.1.chars=shop.people.name\ncolumn.exclude.list=shop.people.pin' || :'pins');
SELECT pg_temp.options(E'table.include.list=shop.p.*\ncolumn.blacklist=.*\\\\.pin.*' || :'pins');
SELECT pg_temp.options(E'table.include.list=shop.(orders|people)\n'
	'column.include.list=shop.orders.*,shop.people.(id|name)' || :'ids');

-- Later columns are sent only if it is certain that the connector would send them. All of these take today's.
SELECT pattern, pg_temp.script(E'table.include.list=audit.log\ncolumn.include.list=' || replace(pattern, '\', '\\')
	|| :'ids') ~ '"columns": \["line"\]' AS listed
FROM unnest(ARRAY['.*', 'audit\.log\..+', '(shop|audit)\.[^.]+\.(.*)$', 'x,\Qaudit.log.\E.*',
	'audit\.log\.(?!secret).*', '(?!.*secret).*', 'audit\.log\.[^s].*', 'audit\.log\.[^s]*', '.*(?<!secret)',
	'audit\.log\..?.?.?.?', 'audit\.log\.[^s]*|x.*', 'audit\.log\.[^s]*\.*', 'audit\.log\.(line|$).*']) pattern;
SELECT pg_temp.script(E'table.include.list=shop.people\ncolumn.exclude.list=' || pattern || :'pins')
	~ '"columns"' AS listed
FROM unnest(ARRAY['shop.people.pin', 'shop.people.pi.']) pattern;

DROP PUBLICATION dbz_publication;
DROP SCHEMA shop, audit CASCADE;
DROP EXTENSION transactional_kafka CASCADE;
DROP ROLE regress_translator;
