-- One transaction inserts each row in a subtransaction of its own, as a loop with an EXCEPTION block does. 100,000 of
-- these rows exceed the default of logical_decoding_work_mem.
CREATE TABLE imports (id bigint PRIMARY KEY, line text);
CREATE PUBLICATION p FOR TABLE imports;
CREATE PROCEDURE load(size integer) LANGUAGE plpgsql AS $$
BEGIN
  FOR n IN 1 .. size LOOP
    BEGIN
      INSERT INTO imports VALUES (n, repeat(md5(n::text), 20));
    EXCEPTION WHEN integrity_constraint_violation THEN
      RAISE WARNING 'line % is left out', n;
    END;
  END LOOP;
END $$;
-- load
CALL load(:size);
