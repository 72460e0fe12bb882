-- commands.sql
--	  Finds the text of the running ALTER TABLE, for the two clauses that no catalog row shows in time.
--
-- These clauses are DROP NOT NULL and REPLICA IDENTITY.  PostgreSQL tells only the whole string that a client has sent,
-- which may be a script.  So its first ALTER TABLE splits the script, and each one counts itself.  The count is in a
-- setting of the session, because a script may commit.  Where counting is unreliable, all commands of the script are
-- taken to be running.  That can lock a table too early, but makes no command fail.
--
-- "callers" is the context of follow_ddl(), which has one line unless a function runs the command.

CREATE OR REPLACE FUNCTION kafka_relay_NAME.may_have_clause(script text) RETURNS boolean LANGUAGE sql IMMUTABLE
RETURN script ~* '\m(drop\s+not|replica\s+identity|(drop|replica)\s*(--|/\*))';

-- Returns a script's ALTER TABLE commands, separated by semicolons.  Those without the clauses are empty.  NULL: the
-- script is hard to split, or may reset the count, or may run an ALTER TABLE that only it or only the trigger shows.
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

-- Returns the number of the client's running ALTER TABLE.  0: the commands aren't counted.  NULL: no trigger has read
-- this script yet.  All commands of a script have the same statement_timestamp().
CREATE OR REPLACE FUNCTION kafka_relay_NAME.read_place() RETURNS integer LANGUAGE sql STABLE
RETURN CASE split_part(current_setting('kafka_relay_NAME.place', true), '#', 1)
	WHEN statement_timestamp()::text
	THEN split_part(current_setting('kafka_relay_NAME.place', true), '#', 2)::integer END;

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

-- Returns the commands that may be running, without comments.  The context lacks the text of a function in SQL.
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

-- Finds the last ALTER TABLE of this table that has a clause, and returns the first group of that pattern.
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

-- A command changes no catalog row if it sets the identity that the relay has lent or given, so only its text tells.
CREATE OR REPLACE FUNCTION kafka_relay_NAME.find_asked_identity(callers text, relid oid) RETURNS text LANGUAGE sql
RETURN kafka_relay_NAME.find_clause(nullif(kafka_relay_NAME.read_running(callers), ''), relid,
	'\mreplica\s+identity\s+(\w+)');

-- Returns the tables with a given identity for which the running command has DROP NOT NULL, also by an ancestor.
-- With "of_index" only the columns of the identity's index count.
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
