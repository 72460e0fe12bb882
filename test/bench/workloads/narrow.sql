-- Inserts into a table of 6 columns, 100 rows a transaction.
\i test/bench/workloads/six_columns.sql
CREATE PUBLICATION p FOR TABLE orders;
CREATE PROCEDURE load(size bigint) LANGUAGE plpgsql AS $$
BEGIN
  FOR batch IN 0 .. size / 100 - 1 LOOP
    INSERT INTO orders SELECT * FROM new_orders(batch * 100 + 1, batch * 100 + 100);
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
