-- Many commits change the catalog while a transaction that has written stays open. Decoding adds a snapshot to the open
-- transaction for each of them, and each snapshot is larger than the one before.
CREATE TABLE events (id bigint PRIMARY KEY);
CREATE TABLE settings (value integer);
CREATE PUBLICATION p FOR TABLE events;
CREATE PROCEDURE load(size integer) LANGUAGE plpgsql AS $$
BEGIN
  FOR n IN 1 .. size LOOP
    EXECUTE format('ALTER TABLE settings ALTER value SET (n_distinct = %s)', n);
    IF n % 100 = 0 THEN
      INSERT INTO events VALUES (n / 100);
    END IF;
    COMMIT;
  END LOOP;
END $$;
-- load
BEGIN;
INSERT INTO events VALUES (:size / 100 + 1);
PREPARE TRANSACTION 'open';
CALL load(:size);
COMMIT PREPARED 'open';
