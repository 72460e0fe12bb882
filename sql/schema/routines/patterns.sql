-- Finds the patterns that match nothing, and guesses what was meant

-- A bar in parentheses, in brackets or after a backslash doesn't end an alternative.
CREATE FUNCTION kafka.split_pattern(pattern text) RETURNS SETOF text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $$
DECLARE
	alternative text := '';
	depth integer := 0;
	token text;
BEGIN
	FOR token IN
		SELECT (regexp_matches(pattern, '\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]\\])*\]|[^[\\()|]+|.', 'g'))[1]
	LOOP
		depth := depth + CASE token WHEN '(' THEN 1 WHEN ')' THEN -1 ELSE 0 END;
		IF token = '|' AND depth = 0 THEN
			RETURN NEXT alternative;
			alternative := '';
		ELSE
			alternative := alternative || token;
		END IF;
	END LOOP;
	RETURN NEXT alternative;
END $$;
COMMENT ON FUNCTION kafka.split_pattern(text) IS 'internal: the top-level alternatives of a pattern';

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
		-- long list gets no such guesses, because each one reads all names.
		guess := NULL;
		FOR attempt IN 1..2 LOOP
			EXIT WHEN guess IS NOT NULL OR cardinality(guesses) >= 20;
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

-- Returns a row for each pattern with top-level alternatives that match none of the names.  The item is that of
-- kafka.check(), or an argument of a relay.  Callers may hold locks, and each such alternative is tried on all names.
-- So the more names there are, the fewer such alternatives are reported, and the fewer of these get a guess.
CREATE FUNCTION kafka.review_patterns(item text, patterns text[], names text[], OUT finding text, OUT hint text)
RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on SET jit = off
SET plan_cache_mode = force_generic_plan AS $$
DECLARE
	is_rule CONSTANT boolean := item = 'option column_rules';
	flag CONSTANT text := CASE item WHEN 'option store' THEN 'c' ELSE 'i' END;

	-- A relay has no copies of the tables that it excludes itself.
	exempt CONSTANT text[] := '{.*}'::text[] || ARRAY(SELECT kafka.split_pattern(exclude) FROM kafka.relay
		WHERE item = 'option exclude');

	-- Thousands of patterns may each begin with the name of a table, so that table is tried first.
	by_table CONSTANT jsonb := (SELECT jsonb_object_agg(head, own) FROM (
		SELECT lower(split_part(name, '.', 1) || '.' || split_part(name, '.', 2)), array_agg(name)::text
		FROM unnest(names) name GROUP BY 1) t (head, own));
	max_misses CONSTANT integer := greatest(10, 500000 / (cardinality(names) + 1));
	misses integer := 0;
	unmatched text[];
	corrected text[];
	alternative text;
	first_table text;
	likely text;
BEGIN
	FOR number IN 1..cardinality(patterns) LOOP
		unmatched := '{}';
		corrected := '{}';
		FOR alternative IN SELECT kafka.split_pattern(patterns[number]) LOOP
			CONTINUE WHEN alternative = '' AND patterns[number] ~ '[^|]';
			first_table := substring(lower(translate(alternative, '\[]^(?:', '')) FROM '^\w+\.\w+');
			IF misses < max_misses AND alternative <> ALL (exempt)
				AND NOT kafka.try_pattern(alternative, (by_table ->> first_table)::text[], flag)
				AND NOT kafka.try_pattern(alternative, names, flag)
			THEN
				misses := misses + 1;
				unmatched := unmatched || alternative;
				IF misses <= least(20, max_misses / 10) THEN
					alternative := coalesce(kafka.guess_pattern(alternative, names, flag), alternative);
				END IF;
			END IF;
			corrected := corrected || alternative;
		END LOOP;
		CONTINUE WHEN unmatched = '{}';
		finding := concat(CASE WHEN cardinality(unmatched) < cardinality(corrected)
			THEN format('"%s" in ', array_to_string(unmatched, '|')) END,
			format('the pattern "%s" ', patterns[number]),
			CASE WHEN is_rule THEN format('of rule %s matches no column of a sent table', number)
			ELSE 'matches no table' END);
		likely := array_to_string(corrected, '|');
		hint := CASE
			WHEN NOT corrected @> unmatched THEN format('Perhaps you meant %s.',
				CASE WHEN item ^@ 'option' THEN to_json(likely)::text
				ELSE format('''%s''', replace(likely, '''', '''''')) END)
			WHEN is_rule THEN 'Correct it, unless it is for future columns. It is a regular expression for the whole '
				'of schema.table.column, such as ".*[.]email". A partition counts by the name of the table that has '
				'the topic.'
			ELSE 'Correct it, unless it is for future tables. It is a regular expression for the whole of '
				'schema.table, such as "public[.]audit_.*".' END;
		RETURN NEXT;
	END LOOP;
END $$;
COMMENT ON FUNCTION kafka.review_patterns(text, text[], text[]) IS 'internal: the patterns that match nothing';
