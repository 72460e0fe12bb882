-- commands.sql
--	  Finds the text of the running ALTER TABLE, for two clauses that the catalog doesn't show in time.
--
-- The relay may have set a table's replica identity: it "gives" one with the option set_replica_identity
-- (identities.sql), and "lends" FULL while it can't move a table to another publication (publishing.sql).  The event
-- trigger must then know of these clauses:
--
--   DROP NOT NULL      PostgreSQL refuses it for a column of the identity's index, so the identity must change first
--   REPLICA IDENTITY   if it sets the identity that the table has already, no catalog row shows the application's wish
--
-- current_query() returns the whole string that the client has sent, which may be a script of many commands.  So the
-- trigger splits the script at its first ALTER TABLE, and then counts these commands to know which one is running.  It
-- keeps the commands and the count in the settings "commands" and "place" of the session, because a script may commit.
-- Where counting is unreliable, all commands of the script are taken to be running.  That can lock a table too early,
-- but makes no command fail.
--
-- "callers" is the PG_CONTEXT of follow_ddl().  It has one line unless a function runs the command.

-- Returns false if a script certainly has neither clause.  A comment may stand between a clause's first two words.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.may_have_clause(script text) RETURNS boolean LANGUAGE sql IMMUTABLE
RETURN script ~* '\m(drop\s+not|replica\s+identity|(drop|replica)\s*(--|/\*))';

-- Returns a script's ALTER TABLE commands without comments and strings, separated by semicolons.  A command that has
-- neither clause is left empty, so that the n-th part is still the n-th ALTER TABLE.
--
-- Returns NULL if counting would be unreliable:
--
--   * the script is hard to split, as with nested comments or a backslash before a quote
--   * it may reset the count, as by ROLLBACK or RESET ALL
--   * the trigger may see other ALTER TABLE commands than the text has, as with CREATE EXTENSION or SET event_triggers
CREATE OR REPLACE FUNCTION kafka_relay_NAME.split_script(script text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $f$
DECLARE
	dollar_quotes text[] := ARRAY(
		SELECT DISTINCT format('|\$%1$s\$(?:[^$]|\$(?!%1$s\$))*\$%1$s\$', btrim(tag[1], '$'))
		FROM regexp_matches(script, '\$(?:[[:alpha:]_]\w*)?(?=\$)', 'g') tag);
BEGIN
	IF cardinality(dollar_quotes) > 20 OR strpos(script, '\''') > 0 THEN
		RETURN NULL;
	END IF;
	script := regexp_replace(script, $r$((?:"[^"]*")+|\w\$[\w$]*)|--[^\n\r]*|/\*(?:[^*]|\*+[^*/])*\*+/|'[^']*'$r$
		|| array_to_string(dollar_quotes, ''), '\1 ', 'g');
	RETURN (
		SELECT string_agg(CASE WHEN kafka_relay_NAME.may_have_clause(m[1]) THEN replace(m[1], ';', ' ') ELSE '' END, ';'
			ORDER BY place) FILTER (WHERE m[1] ~* '^\s*alter\s+table\M')
		FROM regexp_matches(script, '(?:[^;"]|"[^"]*")+', 'g') WITH ORDINALITY c (m, place)
		HAVING NOT bool_or(m[1] ~* ('^\s*(rollback|abort|reset\s+all|(create|alter)\s+extension)\M'
			'|\*/|\mevent_triggers\M|set\s*\(\s*\w+\.')));
END $f$;

-- Returns a whole script without comments, or nothing if it lacks the clauses.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.strip_script(script text) RETURNS text LANGUAGE sql IMMUTABLE
RETURN CASE WHEN kafka_relay_NAME.may_have_clause(script)
	THEN regexp_replace(script, '--[^\n]*|/\*(?:[^*]|\*+[^*/])*\*+/', ' ', 'g') ELSE '' END;

-- Returns which ALTER TABLE of the client's script is running, counted from 1.  Returns 0 if this script's commands
-- aren't counted, and NULL if no trigger has read the script yet.  The setting has the form "timestamp#number".  All
-- commands of a script have the same statement_timestamp(), so another timestamp means an earlier script.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_place() RETURNS integer LANGUAGE sql STABLE
RETURN CASE split_part(current_setting('kafka_relay_NAME.place', true), '#', 1)
	WHEN statement_timestamp()::text
	THEN split_part(current_setting('kafka_relay_NAME.place', true), '#', 2)::integer END;

-- Counts an ALTER TABLE at its start, unless a function runs it.  The first one of a script stores the script's
-- commands.  Counting is needed only if the script may have one of the clauses, and has several ALTER TABLE commands.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.count_command(callers text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	place integer := kafka_relay_NAME.read_place();
	commands text;
BEGIN
	IF strpos(callers, E'\n') > 0 OR place = 0 THEN
		RETURN;
	ELSIF place IS NULL THEN
		IF kafka_relay_NAME.may_have_clause(current_query()) THEN
			commands := kafka_relay_NAME.split_script(current_query());
		END IF;
		PERFORM set_config('kafka_relay_NAME.commands',
			coalesce(commands, kafka_relay_NAME.strip_script(current_query())), false);
	END IF;
	PERFORM set_config('kafka_relay_NAME.place',
		concat(statement_timestamp(), '#', coalesce(place + 1, (strpos(commands, ';') > 0)::integer, 0)), false);
END $$;

-- Returns the text of the commands that may be running, without comments.  If a function runs the ALTER TABLE, its text
-- is usually in "callers".  PostgreSQL leaves it out for a function in SQL, and the client's whole script is then
-- taken.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_running(callers text) RETURNS text LANGUAGE plpgsql STRICT AS $$
DECLARE
	place integer := kafka_relay_NAME.read_place();
BEGIN
	IF callers ~* '\malter\s' THEN
		RETURN kafka_relay_NAME.strip_script(callers);
	ELSIF place IS NULL OR strpos(callers, E'\n') > 0 THEN
		RETURN kafka_relay_NAME.strip_script(current_query());
	ELSIF place = 0 THEN
		RETURN current_setting('kafka_relay_NAME.commands');
	END IF;
	RETURN split_part(current_setting('kafka_relay_NAME.commands'), ';', place);
END $$;

-- Finds the last ALTER TABLE of this table in "commands" that matches the regular expression "clause".  Returns the
-- text of the expression's first group in lower case, or NULL if there is no such command.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_clause(commands text, relid oid, clause text) RETURNS text
LANGUAGE plpgsql STRICT AS $$
DECLARE
	names text[] := (pg_identify_object_as_address('pg_class'::regclass, relid, 0)).object_names;
	pattern text;
BEGIN
	-- Compiling a pattern for each table would take long.
	IF strpos(lower(commands COLLATE "C"), lower(substring(names[2] FROM '^\w*') COLLATE "C")) = 0 THEN
		RETURN NULL;
	END IF;
	pattern := format('\malter\s+table\s+(?:if\s+exists\s+)?(?:only\s+)?(?:"?%s"?\s*\.\s*)?"?%s["\s][^;]*',
		VARIADIC ARRAY(SELECT regexp_replace(replace(n, '"', '""'), '\W', '.', 'g') FROM unnest(names) n));
	RETURN (SELECT lower(word[1]) FROM regexp_matches(commands, pattern || clause, 'gi') WITH ORDINALITY m (word, place)
		ORDER BY place DESC LIMIT 1);
END $$;

-- Returns the word after REPLICA IDENTITY in the running command on this table, such as "full" or "using", or NULL.
-- Only this text shows that the application has asked for the same identity that the relay has lent or given.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_asked_identity(callers text, relid oid) RETURNS text LANGUAGE sql
RETURN kafka_relay_NAME.find_clause(nullif(kafka_relay_NAME.read_running(callers), ''), relid,
	'\mreplica\s+identity\s+(\w+)');

-- Returns the tables whose identity the relay has given, and on which the running command has DROP NOT NULL.  A command
-- on an ancestor counts too.  With "of_index" the clause must name a column of the identity's index.  The tables are
-- found by the empty functions named given_<OID>_..., which record given identities (identities.sql).
CREATE OR REPLACE FUNCTION kafka_relay_NAME.list_loosened(callers text, of_index boolean) RETURNS SETOF oid
LANGUAGE plpgsql STRICT AS $$
DECLARE
	commands text := kafka_relay_NAME.read_running(callers);
BEGIN
	IF commands !~* '\mdrop\s+not\s+null' THEN
		RETURN;
	END IF;
	RETURN QUERY
	WITH RECURSIVE line (relid, named, columns) AS (
		SELECT id, id, CASE WHEN of_index THEN (
			SELECT '["\s](?:' || string_agg(regexp_replace(replace(attname, '"', '""'), '\W', '.', 'g'), '|')
				|| ')"?\s+'
			FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
			WHERE indrelid = id AND indisreplident) ELSE '' END
		FROM (SELECT split_part(proname, '_', 2)::oid FROM pg_proc
			WHERE proname > 'given_0' AND proname < 'given_:' AND pronamespace = 'kafka_relay_NAME'::regnamespace
			OFFSET 0) notes (id)
		WHERE (SELECT pg_has_role(session_user, relowner, 'MEMBER') FROM pg_class WHERE oid = id LIMIT 1)
		UNION
		SELECT relid, inhparent, columns
		FROM line, LATERAL (SELECT inhparent FROM pg_inherits WHERE inhrelid = named OFFSET 0) i)
	SELECT DISTINCT t FROM (
		SELECT array_agg(relid) FROM line GROUP BY named, columns
		HAVING kafka_relay_NAME.find_clause(commands, named, columns || '(drop)\s+not\s+null') IS NOT NULL
	) l (tables), unnest(tables) t
	WHERE kafka_relay_NAME.has_given_identity(t);
END $$;
