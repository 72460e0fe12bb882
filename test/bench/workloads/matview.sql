-- A materialized view is refreshed five times. Only the row that notes each refresh is published.
\i test/bench/workloads/six_columns.sql
INSERT INTO orders SELECT * FROM new_orders(1, :size);
CREATE MATERIALIZED VIEW invoices AS SELECT id, customer, amount * 1.2 AS total, note FROM orders;
CREATE TABLE refreshes (id bigint PRIMARY KEY);
CREATE PUBLICATION p FOR TABLE refreshes;
-- load
SELECT 'REFRESH MATERIALIZED VIEW invoices', format('INSERT INTO refreshes VALUES (%s)', n)
FROM generate_series(1, 5) n \gexec
