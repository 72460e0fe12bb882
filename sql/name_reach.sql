--
-- Which later columns a hidden name reaches, and which it leaves alone. The option omit_secrets.
-- test/t/security/hidden_names.pl has the ways in which a name could be lost.
--
\set include `echo "${PG_ABS_SRCDIR:-.}/sql/include"`
\i :include/records.sql
SET client_min_messages = error;
CREATE EXTENSION transactional_kafka;
CREATE SERVER kafka FOREIGN DATA WRAPPER transactional_kafka OPTIONS ("bootstrap.servers" :'broker');
CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key 'a secret that is long enough for a hash');
CREATE TABLE users (id int PRIMARY KEY, name text, ssn text, email text, email2 text, city text);
CREATE TABLE cards (id int PRIMARY KEY, holder text, expiry text);
CREATE TABLE shops (id int PRIMARY KEY, title text, tax_number text, api_key text);
CREATE FUNCTION hidden(VARIADIC tables regclass[], OUT "table" regclass, OUT columns text)
RETURNS SETOF record LANGUAGE sql AS $$
	SELECT t, (SELECT string_agg("column" || ':' || sent_as, ' ' ORDER BY "column") FROM kafka.pipeline_columns
		WHERE "table" = t AND sent_as <> 'clear')
	FROM unnest(tables) t
$$;
CALL kafka.create_pipeline('regress_reach', 'kafka', options => '{"include": "public[.].*", "envelope": "plain",
	"topic_partitions": 1, "omit_secrets": true,
	"column_rules": [{"pattern": "public[.]cards[.]id", "mask": "none"}, {"pattern": "public[.]cards[.].*", "mask": "omit"}],
	"tables": {"users": {"mask": {"id": "hash", "name": "omit", "ssn": "omit", "email": {"truncate": 1}}}}}');

-- The columns that exist at first are sent, whatever their names are.
SELECT * FROM hidden('users', 'cards', 'shops');

-- A name that is singled out reaches all later tables. A common name, or one that a rule for all columns leaves out,
-- reaches only those that have all of the original's columns, or are derived from it.
CREATE TABLE products (id int PRIMARY KEY, name text, holder text, "SSN" text);
CREATE TABLE customers (LIKE users INCLUDING ALL, plan text);
CREATE TABLE users_2027 (id int PRIMARY KEY, name text, email text, city text);
CREATE TABLE users_2028 (id int PRIMARY KEY, name text, score int);
CREATE TABLE users_backup (id int PRIMARY KEY, name text);
SELECT kafka.add_table('regress_reach', 'users_backup');
CREATE TABLE wallets (LIKE cards INCLUDING ALL);
CREATE TABLE brands (id int PRIMARY KEY, name text);
SELECT * FROM hidden('products', 'customers', 'users_2027', 'users_2028', 'users_backup', 'wallets', 'brands');

-- A copy from before a migration is reached, and a column that is sent stays so when its name is hidden elsewhere.
ALTER TABLE users ADD born date;
CREATE TABLE members (id int PRIMARY KEY, name text, ssn text, email text, email2 text, city text);
SELECT kafka.set_table('regress_reach', 'users', '{"mask": {"city": "omit"}}');
SELECT * FROM hidden('users', 'members');

CREATE TABLE teams (id int PRIMARY KEY, title text, a int, b int, c int);
CREATE TABLE teams_2 (id int PRIMARY KEY, title text);
SELECT kafka.set_table('regress_reach', 'teams', '{"mask": {"title": "omit"}}');
SELECT * FROM hidden('teams', 'teams_2');

-- A renamed column that was sent in clear stays so, unless its own table has hidden the name.
ALTER TABLE shops RENAME title TO name;
ALTER TABLE shops RENAME tax_number TO ssn;
ALTER TABLE products DROP "SSN";
ALTER TABLE products RENAME holder TO ssn;
SELECT * FROM hidden('shops', 'products');
CREATE TABLE clubs (id int PRIMARY KEY, label text, a int, b int, c int);
SELECT kafka.set_table('regress_reach', 'teams', '{"mask": {"id": "hash"}}');
ALTER TABLE clubs RENAME label TO title;
SELECT * FROM hidden('teams', 'clubs');

-- A name that only adds a scratch word or digits is sent like its base. Other names are not.
ALTER TABLE users ADD email_new text, ADD "oldEmail" text, ADD _pgroll_new_name text, ADD ssn_2 text, ADD id_tmp int,
	ADD email_domain text, ADD renewal text;
ALTER TABLE shops ADD ssn_new text, ADD name_new text, ADD email_old text;
SELECT * FROM hidden('users', 'shops');
SELECT "table", kind FROM kafka.warnings WHERE "table" = 'users'::regclass AND kind ~ 'hidden|copy' ORDER BY 2;

-- A later column that looks like a secret is omitted, unless it is a key.
SET client_min_messages = warning;
CREATE TABLE oauth_tokens (id int PRIMARY KEY, access_token text, refresh_token text, token_type text);
SET client_min_messages = error;
INSERT INTO oauth_tokens VALUES (1, 'private', 'private', 'bearer');
SELECT * FROM records('regress_reach.public.oauth_tokens');
CREATE TABLE invitations (access_token text PRIMARY KEY, password text);
CREATE TABLE links (token text NOT NULL, target text);
ALTER TABLE links REPLICA IDENTITY FULL;
ALTER TABLE links ADD PRIMARY KEY (token);
ALTER TABLE shops ADD webhook_secret text;
ALTER TABLE oauth_tokens RENAME access_token TO payload;
SELECT * FROM hidden('invitations', 'links', 'shops', 'oauth_tokens');
SELECT kafka.unmask('regress_reach', 'invitations', '{password}');

-- Without the option the columns that it has omitted stay so, and later ones are sent.
SELECT kafka.alter_pipeline('regress_reach', '{"omit_secrets": null}');
ALTER TABLE links ADD password text;
SELECT * FROM hidden('invitations', 'links', 'oauth_tokens');

-- The guess, which "kafka-relay init" uses too
SELECT kafka.looks_secret('a', name, 'S'), string_agg(name, ', ' ORDER BY place)
FROM unnest('{password, passwordHash, encrypted_password, "API key", apikey, APIKey, reset_password_token, client_secret,
	otp_secret_enc, session_data, PWD, recovery_codes, private_key_pem, token_id, password_changed_at, next_page_token,
	secretary, key, public_key, idempotency_key, has_password}'::name[]) WITH ORDINALITY n (name, place)
GROUP BY 1 ORDER BY 1;
SELECT *, kafka.looks_secret("table"::name, "column"::name, category::"char") FROM (VALUES
	('a', 'pin', 'N'), ('a', 'spin', 'N'), ('a', 'token', 'N'), ('a', 'secret', 'B'), ('sessions', 'data', 'S'),
	('events', 'data', 'S'), ('authtoken_token', 'key', 'S'), ('variable', 'key', 'S'), ('variable', 'val', 'S'),
	('worker_locks', 'token', 'S')) c ("table", "column", category);

-- One order says which mask reveals more.
SELECT mask FROM unnest('{"\"hash\"", NULL, "{\"truncate\": 2}", "\"omit\"", "{\"truncate\": 1}",
	"{\"replace\": \"*\"}"}'::jsonb[]) mask ORDER BY kafka.rank_mask(mask);

CALL kafka.drop_pipeline('regress_reach', force => true);
DROP FUNCTION hidden;
DROP TABLE users, cards, shops, products, customers, users_2027, users_2028, wallets, members, oauth_tokens,
	invitations, links;
DROP USER MAPPING FOR CURRENT_USER SERVER kafka;
DROP SERVER kafka;
DROP EXTENSION transactional_kafka;
DROP SCHEMA kafka;
