-- One transaction moves a table into 500 partitions, which are published as their root. Consecutive rows go to
-- different partitions.
\i test/bench/workloads/six_columns.sql
INSERT INTO orders SELECT * FROM new_orders(1, :size);
CREATE TABLE archive (LIKE orders, PRIMARY KEY (id, customer)) PARTITION BY RANGE (customer);
SELECT format('CREATE TABLE archive_%s PARTITION OF archive FOR VALUES FROM (%s) TO (%s)', n, n * 200, n * 200 + 200)
FROM generate_series(0, 499) n \gexec
CREATE PUBLICATION p FOR TABLE archive WITH (publish_via_partition_root);
-- load
BEGIN;
INSERT INTO archive SELECT * FROM orders;
DROP TABLE orders CASCADE;
COMMIT;
