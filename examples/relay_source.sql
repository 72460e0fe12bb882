-- compose_relay.yaml runs this once in the source, which knows nothing of the relay.
CREATE TABLE orders (id int PRIMARY KEY, state text);
INSERT INTO orders VALUES (1, 'new');
