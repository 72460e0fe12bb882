-- Transactions that update 50 rows and delete 50 others. The key is the number of the change.
\i test/bench/workloads/six_columns.sql
INSERT INTO orders SELECT * FROM new_orders(1, :size);
ANALYZE orders;
CREATE PUBLICATION p FOR TABLE orders;
CREATE PROCEDURE load(size bigint) LANGUAGE plpgsql AS $$
BEGIN
  FOR batch IN 0 .. size / 100 - 1 LOOP
    UPDATE orders SET paid = true, amount = amount + 1 WHERE id BETWEEN batch * 100 + 1 AND batch * 100 + 50;
    DELETE FROM orders WHERE id BETWEEN batch * 100 + 51 AND batch * 100 + 100;
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
