-- The table that several workloads share, and a function that makes its rows.
CREATE TABLE orders (id bigint PRIMARY KEY, customer integer, amount numeric(12, 2), paid boolean, note text,
  placed_at timestamptz);
CREATE FUNCTION new_orders(low bigint, high bigint) RETURNS SETOF orders LANGUAGE sql STABLE AS $$
  SELECT id, (id * 7919 % 100000)::integer, (id % 100000 * 0.01)::numeric(12, 2), id % 3 = 0,
    rpad(md5(id::text), 84, ' to the door'), now() + id * interval '1 microsecond'
  FROM generate_series(low, high) id
$$;
