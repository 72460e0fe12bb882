-- Finds the patterns that match nothing, guesses what was meant, and tells which new ones must be refused

-- A bar in parentheses, in brackets or after a backslash doesn't end an alternative.  A bracket that isn't closed takes
-- the rest of the pattern, or each further one would scan that again.
CREATE FUNCTION kafka.split_pattern(pattern text) RETURNS SETOF text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	tokens text[] := '{}';
	depth integer := 0;
	token text;
BEGIN
	FOR token IN
		SELECT (regexp_matches(pattern, '\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*(?:\]|\\?$)|[^[\\()|]+|.', 'g'))[1]
	LOOP
		depth := depth + CASE token WHEN '(' THEN 1 WHEN ')' THEN -1 ELSE 0 END;
		IF token = '|' AND depth = 0 THEN
			RETURN NEXT array_to_string(tokens, '');
			tokens := '{}';
		ELSE
			tokens := array_append(tokens, token);
		END IF;
	END LOOP;
	RETURN NEXT array_to_string(tokens, '');
END $$;
COMMENT ON FUNCTION kafka.split_pattern(text) IS 'internal: the top-level alternatives of a pattern';

-- Returns each escape, pair of brackets, bound, beginning of a group and word, and each other character.
CREATE FUNCTION kafka.list_pattern_tokens(pattern text) RETURNS text[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
	SELECT ARRAY(SELECT (regexp_matches(pattern,
		'\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*(?:\]|\\?$)|\{\d[\d,]*\}|\((?:\?<?.)?|[\w-]+|.', 'g'))[1])
$$;
COMMENT ON FUNCTION kafka.list_pattern_tokens(text) IS 'internal: the pieces of a pattern';

-- Returns the "words" of a pattern: one for each alternative, also in a group.  So s[.](a|b) has s[.]a and s[.]b.  Of
-- two groups one stays whole, because not each pair of their alternatives needs to exist.  An alternative is its only
-- word if its words would have more than 500 times its length, as with thousands of groups in a row.
CREATE FUNCTION kafka.expand_pattern(pattern text) RETURNS SETOF text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	alternative text;
	tokens text[];
	depth integer;
	opened_at integer;
	word text;
	words text[];
	head text;
	tail text;
	room bigint;
BEGIN
	FOR alternative IN SELECT kafka.split_pattern(pattern) LOOP
		tokens := CASE WHEN strpos(alternative, '(') > 0 THEN kafka.list_pattern_tokens(alternative) ELSE '{}' END;
		depth := 0;
		words := '{}';
		room := 500 * octet_length(alternative)::bigint;
		<<groups>>
		FOR place IN 1..cardinality(tokens) LOOP
			IF tokens[place] ^@ '(' AND depth = 0 THEN
				opened_at := place;
			END IF;
			depth := depth + CASE WHEN tokens[place] ^@ '(' THEN 1 WHEN tokens[place] = ')' THEN -1 ELSE 0 END;
			CONTINUE WHEN (tokens[place] = ')' AND depth = 0 AND tokens[opened_at] IN ('(', '(?:')) IS NOT TRUE
				OR left(tokens[place + 1], 1) IN ('?', '*', '+', '{');
			head := array_to_string(tokens[:opened_at - 1], '');
			tail := array_to_string(tokens[place + 1:], '');
			FOR word IN SELECT kafka.expand_pattern(array_to_string(tokens[opened_at + 1:place - 1], '')) LOOP
				room := room - octet_length(head) - octet_length(word) - octet_length(tail);
				EXIT groups WHEN room < 0;
				words := array_append(words, head || word || tail);
			END LOOP;
		END LOOP;
		RETURN QUERY SELECT unnest(CASE WHEN room < 0 OR cardinality(words) = 0 THEN ARRAY[alternative] ELSE words END);
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.expand_pattern(text) IS 'internal: a pattern for each alternative, also within groups';

-- The flag is i to ignore case, or c.  Returns null if the pattern is invalid, as a guess can be.
CREATE FUNCTION kafka.try_pattern(pattern text, names text[], flag text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	anchored text := format('(?%s)^(?:%s)$', flag, pattern);
BEGIN
	RETURN EXISTS (SELECT FROM (SELECT unnest(names)) n (name) WHERE name ~ anchored);
EXCEPTION WHEN invalid_regular_expression THEN
	RETURN NULL;
END $$;
COMMENT ON FUNCTION kafka.try_pattern(text, text[], text) IS 'internal: whether a pattern matches any of these names';

-- Replaces each word that no name has by one that differs in case, in one letter, or in the order of two letters.
CREATE FUNCTION kafka.respell_pattern(pattern text, names text[]) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH known (word) AS MATERIALIZED (
		SELECT DISTINCT regexp_split_to_table(part, '[^A-Za-z]+')
		FROM (SELECT DISTINCT string_to_table(name, '.') FROM unnest(names) name) p (part))
	SELECT string_agg(coalesce(CASE WHEN length(typed) BETWEEN 4 AND 63 AND typed ~ '^[A-Za-z]' THEN (
		SELECT word FROM known
		WHERE word ~* (
			SELECT string_agg(format('^%1$s(.?%3$s|.%2$s%3$s|%2$s.%3$s|%3$s%2$s)%4$s$', left(typed, i - 1),
				substr(typed, i, 1), substr(typed, i + 1, 1), substr(typed, i + 2)), '|')
			FROM generate_series(1, length(typed)) i)
		ORDER BY word <> typed, lower(word) <> lower(typed), word LIMIT 1) END, typed), '' ORDER BY place)
	FROM regexp_matches(pattern, '[A-Za-z]+|[^A-Za-z]+', 'g') WITH ORDINALITY m (found, place), unnest(found) typed
$$;
COMMENT ON FUNCTION kafka.respell_pattern(text, text[]) IS 'internal: corrects the typing errors in a pattern';

-- Returns the likely spelling of an alternative that matches nothing, or null.  A guess counts only if it matches.
CREATE FUNCTION kafka.guess_pattern(typed text, names text[], flag text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	-- Text that is pasted from a document can have typographic quotes and spaces.
	quotes CONSTANT text := '["''`\u2018\u2019\u201c\u201d\u200b\ufeff]';
	separators CONSTANT text := '[\s\u00a0,;|]+(?!\d*\})';
	guesses text[];
	guess text;
	item text;
BEGIN
	typed := regexp_replace(typed, '^\s*(?:\[(?=\s*["''])|[{/])(.*)[]}/]\s*$', '\1');	-- an array, or /slashes/
	typed := regexp_replace(regexp_replace(typed, quotes, '', 'g'), '\\+\.', '[.]', 'g');
	IF kafka.try_pattern(typed, names, flag) THEN
		RETURN typed;
	END IF;
	FOR item IN SELECT kafka.split_pattern(btrim(regexp_replace(typed, separators, '|', 'g'), '|')) LOOP
		item := regexp_replace(ltrim(item, '^'), '%|(?<![]).]|\\\w)\*|(?<=\[\.\])\*', '.*', 'g');	-- LIKE, a shell
		item := regexp_replace(item, '(?<=[\w*)])\.(?=[\w(])', '[.]', 'g');

		-- The name may lack its beginning or its end, or begin with a database or the wrong schema.  The rest of a
		-- long list gets no such guesses, because each one reads all names.  Nor does a very long item, which would
		-- take seconds to compile for each.
		guess := NULL;
		FOR attempt IN 1..2 LOOP
			EXIT WHEN guess IS NOT NULL OR cardinality(guesses) >= 20 OR length(item) > 4000;
			SELECT candidate INTO guess
			FROM coalesce(CASE attempt WHEN 2 THEN kafka.respell_pattern(item, names) END, item) s,
				substring(s FROM '^\w*(?:\[\.\]|\.)(\w.*)') rest,
				unnest(ARRAY[s, '.*[.]' || s, s || '[.].*', '.*[.]' || s || '[.].*', rest,
					CASE attempt WHEN 2 THEN '.*[.]' || rest END]) candidate
			WHERE kafka.try_pattern(candidate, names, flag) LIMIT 1;
		END LOOP;
		guesses := guesses || coalesce(guess, item);
	END LOOP;
	guess := array_to_string(guesses, '|');
	RETURN CASE WHEN kafka.try_pattern(guess, names, flag) THEN guess END;
END $$;
COMMENT ON FUNCTION kafka.guess_pattern(text, text[], text) IS 'internal: the likely spelling of a pattern';

CREATE FUNCTION kafka.is_near(typed text, name text) RETURNS boolean
AS 'MODULE_PATHNAME', 'tk_is_near' LANGUAGE C STRICT STABLE;
COMMENT ON FUNCTION kafka.is_near(text, text) IS 'internal: whether a word may be a mistyped name';

-- Returns the exposed names that a word would match if one of its schemas, tables or columns were a near one.  The word
-- may also lack its schema.  parts: each schema, table and column that exists, in lower case
CREATE FUNCTION kafka.list_near_names(word text, parts text[], exposed text[]) RETURNS SETOF text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	tokens CONSTANT text[] := '{.}'::text[] || kafka.list_pattern_tokens(regexp_replace(word, '^\^', '')) || '{$}';
	respelled text[];
	candidates text[];
	typed text;
	rest text;
	count integer := 0;
BEGIN
	FOR place IN 2..cardinality(tokens) LOOP
		CONTINUE WHEN tokens[place] !~ '^[\w-]+$' OR tokens[place - 1] NOT IN ('.', '\.', '[.]');

		-- No name has so many parts, and each one costs a copy of the word.
		count := count + 1;
		EXIT WHEN count > 200;
		typed := lower(tokens[place]);
		rest := array_to_string(tokens[place + 1:], '');
		candidates := parts;

		-- Before a wildcard the beginnings of names count too.  If there is a table "orders", the first word of
		-- "orders_p.*" is right.
		IF rest !~ '^(\$|\\\.|\[\.\]|\.\w)' THEN
			candidates := ARRAY(
				SELECT DISTINCT unnest(ARRAY[part, substring(part FROM format('^(?:[^_]*_){%s}[^_]{0,%s}',
					least(length(regexp_replace(typed, '[^_]', '', 'g')), 64),
					least(length(split_part(typed, '_', -1)), 64)))])
				FROM unnest(parts) part
				WHERE part ^@ coalesce((SELECT root || '_' FROM unnest(parts) root WHERE typed ^@ (root || '_')
					ORDER BY length(root) DESC LIMIT 1), ''));
		END IF;
		respelled := respelled || ARRAY(
			SELECT format('^(?:.*[.])?%s(?:%s)%s', array_to_string(tokens[2:place - 1], ''),
				string_agg(regexp_replace(near, '[][^.$*+?(){}|\\]', '\\\&', 'g'), '|'), rest)
			FROM unnest(candidates) near WHERE near <> typed AND kafka.is_near(typed, near) HAVING count(*) > 0);
	END LOOP;
	IF respelled <> '{}' THEN
		RETURN QUERY SELECT DISTINCT name FROM unnest(exposed) name WHERE name ~* ANY (respelled) ORDER BY 1;
	END IF;
EXCEPTION WHEN invalid_regular_expression THEN
	RETURN;
END $$;
COMMENT ON FUNCTION kafka.list_near_names(text, text[], text[]) IS 'internal: the names that a word may have meant';

-- Thousands of words may each begin with the name of a table, or end with that of a column.  The index has the names by
-- their first two parts, and by a dot with their last part.
CREATE FUNCTION kafka.try_indexed_pattern(word text, names text[], index jsonb, flag text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	head CONSTANT text := substring(lower(translate(word, '\[]^(?:', '') COLLATE "C") FROM '^\w+\.\w+');
	tail CONSTANT text := substring(lower(word COLLATE "C") FROM '(?<!\\)(?:\[\.\]|\\\.)([a-z0-9_]+)\$?$');
BEGIN
	RETURN kafka.try_pattern(word, (index ->> head)::text[], flag) OR
		kafka.try_pattern(word, CASE WHEN tail IS NULL THEN names ELSE (index ->> ('.' || tail))::text[] END, flag);
END $$;
COMMENT ON FUNCTION kafka.try_indexed_pattern(text, text[], jsonb, text) IS 'internal: kafka.try_pattern(), but faster';

-- Returns a row for each pattern with alternatives that match none of the names.  In a pattern that can hide data each
-- word counts.  The item is that of kafka.check(), or an argument of a relay.  harmless: the rules that hide nothing
--
-- With "applied" the function also judges each word that these patterns don't have.  It may be for future tables or
-- columns, so new_words has it with the exposed names that it nearly matches.  The pattern is_refused if there is such a
-- name, or if it belongs to a rule and is_unmatched: a whole new alternative matches nothing.
--
-- Callers may hold locks, and each miss may read all names.  So the more names there are, the fewer misses of applied
-- patterns are reported, and the fewer misses get a guess.
CREATE FUNCTION kafka.review_patterns(item text, patterns text[], names text[], applied text[] DEFAULT NULL,
	exposed text[] DEFAULT '{}', harmless integer[] DEFAULT '{}', OUT finding text, OUT hint text, OUT pattern text,
	OUT is_refused boolean, OUT is_unmatched boolean, OUT new_words jsonb)
RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	is_for_columns CONSTANT boolean := item = 'option column_rules';
	is_rule CONSTANT boolean := item IN ('option column_rules', 'option table_rules');
	flag CONSTANT text := CASE item WHEN 'option store' THEN 'c' ELSE 'i' END;

	-- kafka-relay sets this, because its user writes the options in YAML, where single quotes keep a backslash.
	is_json CONSTANT boolean := item ^@ 'option' AND
		current_setting('kafka_relay.proposes_yaml', true) IS DISTINCT FROM 'on';

	-- A relay has no copies of the tables that it excludes itself.  The word "auto" of its option store names no table.
	-- This set and the others are the keys of objects, because a search in an array would read thousands of members.
	exempt CONSTANT jsonb := (SELECT jsonb_object_agg(a, true) FROM unnest('{.*}'::text[]
		|| ARRAY(SELECT kafka.split_pattern(exclude) FROM kafka.relay WHERE item = 'option exclude')
		|| CASE WHEN item = 'option store' AND kafka.relay_is_auto(to_jsonb(patterns[1])) THEN '{auto}'::text[] END) a);
	applied_set CONSTANT jsonb := coalesce((SELECT jsonb_object_agg(a, true) FROM unnest(applied) a), '{}');
	harmless_set CONSTANT jsonb := coalesce((SELECT jsonb_object_agg(n, true) FROM unnest(harmless) n), '{}');
	index CONSTANT jsonb := (SELECT jsonb_object_agg(key, own) FROM (
		SELECT lower(key COLLATE "C"), array_agg(name)::text
		FROM unnest(names) name,
			unnest(ARRAY[split_part(name, '.', 1) || '.' || split_part(name, '.', 2), '.' || split_part(name, '.', -1)]) key
		GROUP BY 1) t (key, own));
	max_misses CONSTANT integer := greatest(10, 500000 / (cardinality(names) + 1));
	number integer := 0;
	misses integer := 0;
	can_hide boolean;
	is_new boolean;
	is_blank boolean;
	known jsonb;
	parts text[];
	alternative text;
	word text;
	words text[];
	is_missing boolean;
	unmatched text[];
	corrected text[];
	is_corrected boolean;
	likely text;
	near text[];
	new_pairs jsonb[];
	nearest text;
BEGIN
	FOREACH pattern IN ARRAY patterns LOOP
		number := number + 1;
		is_blank := pattern !~ '[^|]';
		can_hide := (is_rule OR item IN ('option exclude', 'argument exclude')) AND NOT harmless_set ? number::text;
		is_new := can_hide AND applied IS NOT NULL AND NOT applied_set ? pattern;
		is_unmatched := false;
		is_corrected := false;
		new_pairs := '{}';
		unmatched := '{}';
		corrected := '{}';
		nearest := NULL;
		FOR alternative IN SELECT kafka.split_pattern(pattern) LOOP
			CONTINUE WHEN alternative = '' AND NOT is_blank;
			corrected := array_append(corrected, alternative);
			CONTINUE WHEN exempt ? alternative OR NOT is_new AND misses >= max_misses;
			words := ARRAY(
				SELECT w FROM unnest(CASE WHEN can_hide THEN ARRAY(SELECT kafka.expand_pattern(alternative))
					ELSE ARRAY[alternative] END) w
				WHERE NOT kafka.try_indexed_pattern(w, names, index, flag)
				LIMIT CASE WHEN NOT is_new THEN max_misses - misses END);
			CONTINUE WHEN words = '{}';
			is_missing := words = ARRAY[alternative] OR NOT kafka.try_indexed_pattern(alternative, names, index, flag);
			FOREACH word IN ARRAY CASE WHEN is_missing THEN ARRAY[alternative] ELSE words END LOOP
				unmatched := array_append(unmatched, word);
			END LOOP;
			IF misses < least(20, max_misses / 10) THEN
				likely := CASE WHEN is_missing THEN kafka.guess_pattern(alternative, names, flag)
					ELSE kafka.respell_pattern(alternative, names) END;
				IF likely <> alternative AND kafka.try_pattern(likely, names, flag) THEN
					corrected[cardinality(corrected)] := likely;
					is_corrected := true;
				END IF;
			END IF;
			misses := misses + CASE WHEN is_missing THEN 1 ELSE cardinality(words) END;
			CONTINUE WHEN NOT is_new;

			-- Version 1.7 has stored a pattern of a YAML block with its line break.
			IF known IS NULL THEN
				known := coalesce((SELECT jsonb_object_agg(w, true)
					FROM unnest(applied) p, kafka.expand_pattern(rtrim(p, E'\n')) w), '{}');
				parts := ARRAY(SELECT DISTINCT string_to_table(lower(name), '.') FROM unnest(names) name);
			END IF;
			FOREACH word IN ARRAY words LOOP
				CONTINUE WHEN known ? rtrim(word, E'\n');
				is_unmatched := is_unmatched OR is_rule AND is_missing;
				CONTINUE WHEN is_rule AND is_missing;

				-- An "exclude" may lack its schema, or have the syntax of LIKE.
				likely := CASE WHEN NOT is_rule THEN kafka.guess_pattern(word, exposed, flag) END;
				near := CASE WHEN likely IS NULL THEN ARRAY(SELECT kafka.list_near_names(word, parts, exposed))
					ELSE ARRAY(SELECT name FROM unnest(exposed) name WHERE name ~* format('^(?:%s)$', likely) ORDER BY 1) END;
				new_pairs := array_append(new_pairs, jsonb_build_array(word, near));
				nearest := coalesce(nearest, near[1]);
			END LOOP;
		END LOOP;
		CONTINUE WHEN unmatched = '{}';
		new_words := coalesce((SELECT jsonb_object_agg(pair ->> 0, pair -> 1) FROM unnest(new_pairs) pair), '{}');
		is_refused := is_unmatched OR nearest IS NOT NULL;
		finding := concat(CASE WHEN unmatched <> ARRAY(SELECT a FROM kafka.split_pattern(pattern) a WHERE a <> '')
				AND NOT is_blank THEN format('"%s" in ', array_to_string(unmatched, '|')) END,
			format('the pattern "%s" ', pattern),
			CASE WHEN is_for_columns THEN format('of rule %s matches no column of a sent table', number)
			ELSE 'matches no table' END,
			', but nearly matches ' || nearest);
		likely := array_to_string(corrected, '|');
		hint := CASE
			WHEN is_corrected THEN format('Perhaps you meant %s.',
				CASE WHEN is_json THEN to_json(likely)::text
				ELSE format('''%s''', replace(likely, '''', '''''')) END)
			WHEN is_for_columns THEN 'Correct it, unless it is for future columns. It is a regular expression for the '
				'whole of schema.table.column, such as ".*[.]email". A partition counts by the name of the table that '
				'has the topic.'
			ELSE 'Correct it, unless it is for future tables. It is a regular expression for the whole of '
				'schema.table, such as "public[.]audit_.*".' END;
		RETURN NEXT;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.review_patterns(text, text[], text[], text[], text[], integer[]) IS
'internal: the patterns that match nothing';
