-- One transaction that is far larger than the memory for decoding.
\i test/bench/workloads/six_columns.sql
CREATE PUBLICATION p FOR TABLE orders;
-- load
INSERT INTO orders SELECT * FROM new_orders(1, :size);
