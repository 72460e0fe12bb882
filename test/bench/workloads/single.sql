-- Inserts into a table of 6 columns, one row a transaction. A loop in the server is the cheapest way to write them.
\i test/bench/workloads/six_columns.sql
CREATE PUBLICATION p FOR TABLE orders;
CREATE PROCEDURE load(size bigint) LANGUAGE plpgsql AS $$
BEGIN
  FOR n IN 1 .. size LOOP
    INSERT INTO orders
      VALUES (n, n % 100000, n % 100000 * 0.01, n % 3 = 0, rpad(md5(n::text), 84, ' to the door'), now());
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
