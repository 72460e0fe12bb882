-- pgbench's tables at scale 10, and its standard transaction from a loop in the server. Each table also has the column
-- "id" for the number of a change, which is the primary key of the history.
CREATE TABLE pgbench_branches (bid integer PRIMARY KEY, bbalance integer, filler char(88), id integer);
CREATE TABLE pgbench_tellers (tid integer PRIMARY KEY, bid integer, tbalance integer, filler char(84), id integer);
CREATE TABLE pgbench_accounts (aid integer NOT NULL, bid integer, abalance integer, filler char(84), id integer);
CREATE TABLE pgbench_history (tid integer, bid integer, aid integer, delta integer, mtime timestamp, filler char(22),
  id integer PRIMARY KEY);
INSERT INTO pgbench_branches SELECT n, 0 FROM generate_series(1, 10) n;
INSERT INTO pgbench_tellers SELECT n, (n + 9) / 10, 0 FROM generate_series(1, 100) n;
-- A smaller run has fewer accounts.
INSERT INTO pgbench_accounts SELECT n, (n + 99999) / 100000, 0, '', 0 FROM generate_series(1, least(:size, 1000000)) n;
ALTER TABLE pgbench_accounts ADD PRIMARY KEY (aid);
CREATE PUBLICATION p FOR TABLE pgbench_branches, pgbench_tellers, pgbench_accounts, pgbench_history;
CREATE PROCEDURE load(size integer) LANGUAGE plpgsql AS $$
DECLARE
  account integer;
  teller integer;
  branch integer;
  amount integer;
BEGIN
  FOR n IN 0 .. size - 4 BY 4 LOOP
    account := 1 + floor(random() * least(size, 1000000));
    teller := 1 + floor(random() * 100);
    branch := 1 + floor(random() * 10);
    amount := floor(random() * 10001) - 5000;
    UPDATE pgbench_accounts SET abalance = abalance + amount, id = n + 1 WHERE aid = account;
    UPDATE pgbench_tellers SET tbalance = tbalance + amount, id = n + 2 WHERE tid = teller;
    UPDATE pgbench_branches SET bbalance = bbalance + amount, id = n + 3 WHERE bid = branch;
    INSERT INTO pgbench_history VALUES (teller, branch, account, amount, clock_timestamp(), NULL, n + 4);
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
