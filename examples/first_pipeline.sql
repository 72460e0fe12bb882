-- compose.yaml runs this once, when PostgreSQL has created its database.
CREATE EXTENSION transactional_kafka;
CREATE SERVER events FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" 'kafka:19092');
CREATE TABLE orders (id int PRIMARY KEY, state text);
CALL kafka.create_pipeline('shop', 'events', tables => '{orders}');
INSERT INTO orders VALUES (1, 'new');

-- The consumer starts next, and needs the topic.
SELECT kafka.wait_for(pipeline => 'shop', timeout => '2min');
