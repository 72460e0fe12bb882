-- Each tenant has a schema of 20 tables, of which one is published. All tables get 10 rows. Then a migration adds a
-- column to one table after the other, and fills it.
CREATE PUBLICATION p;
CREATE VIEW tenant_tables AS
  SELECT format('tenant_%s.table_%s', n / 20, n % 20) AS name, n / 20 AS tenant, n % 20 = 0 AS published,
    :size / 2 AS inserted
  FROM generate_series(0, :size - 1) n;
SET synchronous_commit = off;
SELECT format('CREATE SCHEMA tenant_%s', tenant) FROM tenant_tables WHERE published \gexec
SELECT format('CREATE TABLE %s (item integer %s, id integer)', name, CASE WHEN published THEN 'PRIMARY KEY' END)
FROM tenant_tables \gexec
SELECT 'ALTER PUBLICATION p ADD TABLE ' || string_agg(name, ', ') FROM tenant_tables WHERE published \gexec
CREATE PROCEDURE load() LANGUAGE plpgsql AS $$
DECLARE
  t record;
BEGIN
  FOR t IN SELECT * FROM tenant_tables LOOP
    EXECUTE format('INSERT INTO %s SELECT n, %s + n FROM generate_series(1, 10) n', t.name, t.tenant * 10);
    IF t.published THEN
      COMMIT;
    END IF;
  END LOOP;
  FOR t IN SELECT * FROM tenant_tables LOOP
    EXECUTE format('ALTER TABLE %s ADD migrated boolean', t.name);
    COMMIT;
    EXECUTE format('UPDATE %s SET migrated = true, id = id + %s', t.name, t.inserted);
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load();
