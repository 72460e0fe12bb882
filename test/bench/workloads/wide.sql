-- Inserts into a table of 31 columns of the usual types, 100 rows a transaction.
CREATE TABLE shipments (id bigint PRIMARY KEY,
  customer bigint, carrier integer, depot integer, pieces smallint, priority smallint, attempts integer,
  net numeric(12, 2), tax numeric(12, 2), freight numeric(10, 4), weight float8, volume float8, temperature real,
  insured boolean, fragile boolean, signed boolean,
  recipient text, street text, city varchar(40), country char(2), status text, remark text,
  created_at timestamptz, changed_at timestamptz, pickup_at timestamp, due date,
  tracking uuid, label bytea, attributes jsonb, stops integer[], tags text[]);
CREATE PUBLICATION p FOR TABLE shipments;
CREATE PROCEDURE load(size bigint) LANGUAGE plpgsql AS $$
BEGIN
  FOR batch IN 0 .. size / 100 - 1 LOOP
    INSERT INTO shipments SELECT id,
      id * 7919::bigint % 1000003, id % 40, id % 900, id % 12, id % 3, id % 4,
      id % 100000 * 0.01, id % 19000 * 0.01, id % 7001 * 0.0125, id % 5000 / 7.0::float8, id % 800 * 0.125::float8,
      id % 60 - 20.5, id % 2 = 0, id % 7 = 0, id % 5 = 0,
      'Recipient ' || id, id % 300 || ' Harbour Road', 'City ' || id % 2000, 'NL', 'in transit',
      CASE WHEN id % 4 = 0 THEN 'Ring twice, and ask for "the office"' END,
      now() - id * interval '1 second', clock_timestamp(), localtimestamp + id * interval '1 minute',
      current_date + id % 30, md5(id::text)::uuid, int8send(id) || int8send(-id),
      jsonb_build_object('gate', id % 50, 'service', 'express'), ARRAY[id % 900, id % 77, id % 13], '{parcel,tracked}'
    FROM generate_series(batch * 100 + 1, batch * 100 + 100) id;
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
