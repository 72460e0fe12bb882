--
-- kafka.resync_where()
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = warning;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE ROLE regress_owner REPLICATION;
GRANT USAGE ON FOREIGN SERVER kafka TO regress_owner;
CREATE TABLE t (id int PRIMARY KEY, secret text) PARTITION BY RANGE (id);
CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (3);
CREATE TABLE t2 PARTITION OF t DEFAULT;
CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text);
CREATE TABLE unsent (id int PRIMARY KEY);
INSERT INTO t SELECT i, 'secret ' || i FROM generate_series(1, 5) i;
ALTER TABLE t OWNER TO regress_owner;
ALTER TABLE t1 OWNER TO regress_owner;
ALTER TABLE t2 OWNER TO regress_owner;
ALTER TABLE outbox OWNER TO regress_owner;
SET ROLE regress_owner;
CALL kafka.create_pipeline('regress_some', 'kafka', '{t, outbox}', options => '{"envelope": "plain",
	"snapshot": "none", "topic_partitions": 1,
	"tables": {"t": {"mask": {"secret": {"truncate": 3}}}, "outbox": {"route": "outbox"}}}');
RESET ROLE;
SET client_min_messages = notice;

-- The rows have their masks. Each call counts for each partition that has sent rows.
CALL kafka.resync_where('regress_some', 't', $$ secret = 'secret 2' OR t.id IN (SELECT 4) -- a comment $$);
CALL kafka.resync_where('regress_some', 't2', 'id < 4');
CALL kafka.resync_where('regress_some', 't', 'NULL');
SELECT * FROM records('regress_some.public.t');
SELECT repetitions FROM kafka.stat_pipelines;

-- Bad input
CALL kafka.resync_where('regress_some', NULL, 'true');
CALL kafka.resync_where('regress_some', 't', NULL);
CALL kafka.resync_where('regress_some', 'unsent', 'true');
CALL kafka.resync_where('regress_some', 'outbox', 'true');
CALL kafka.resync_where('regress_some', 't', $$ false) UNION (SELECT 1, 1, '(0,1)', '1' $$);
CALL kafka.resync_where('regress_some', 't', 'true; DELETE FROM t');
CALL kafka.resync_where('regress_some', 't', 'true ORDER BY 1');
\set VERBOSITY sqlstate
CALL kafka.resync_where('regress_some', 't', 'id');
CALL kafka.resync_where('regress_some', 't', 'missing = 1');
CALL kafka.resync_where('regress_some', 't', '1 / (id - 4) < 1');
BEGIN;
CALL kafka.resync_where('regress_some', 't', 'true');
ROLLBACK;
\set VERBOSITY terse

-- The condition has the caller's rights, and sees only the caller's rows.
CREATE FUNCTION tell(secret text) RETURNS bool LANGUAGE plpgsql COST 0.001 AS $$
BEGIN
	RAISE NOTICE '% sees %', current_user, secret;
	RETURN true;
END $$;
ALTER TABLE t OWNER TO CURRENT_USER;
ALTER TABLE t ENABLE ROW LEVEL SECURITY;
CREATE POLICY only_one ON t USING (id = 5);
GRANT SELECT (id) ON t TO regress_owner;
SET ROLE regress_owner;
CALL kafka.resync_where('regress_some', 't', 'tell(secret)');
RESET ROLE;
GRANT SELECT ON t TO regress_owner;
SET ROLE regress_owner;
CALL kafka.resync_where('regress_some', 't', 'id IN (TABLE unsent)');
CALL kafka.resync_where('regress_some', 't', 'tell(secret)');
RESET ROLE;
SELECT * FROM records('regress_some.public.t');

-- This session has left the pipeline to others.
SELECT count(*) FROM kafka.stat_progress_verify;
CALL kafka.pause('regress_some');
CALL kafka.resync_where('regress_some', 't', 'true');
SET client_min_messages = warning;
CALL kafka.drop_pipeline('regress_some', force => true);

-- In development the condition is only checked.
\set VERBOSITY sqlstate
SET transactional_kafka.mode = development;
CALL kafka.create_pipeline('regress_some_dev', 'kafka', '{unsent}');
CALL kafka.resync_where('regress_some_dev', 'unsent', 'id = 1');
CALL kafka.resync_where('regress_some_dev', 'unsent', 'missing = 1');
CALL kafka.drop_pipeline('regress_some_dev');

DROP TABLE t, outbox, unsent;
DROP FUNCTION tell;
DROP SERVER kafka;
DROP ROLE regress_owner;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
