-- One large transaction in a table that isn't published, and then one row that is.
\i test/bench/workloads/six_columns.sql
CREATE TABLE events (id bigint PRIMARY KEY);
CREATE PUBLICATION p FOR TABLE events;
-- load
INSERT INTO orders SELECT * FROM new_orders(1, :size);
INSERT INTO events VALUES (1);
