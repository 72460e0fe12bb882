-- Precedes the other scripts.  They run as a superuser, but the owner of the database can give it settings.
-- "kafka-relay" pins those settings that could already harm this file, above all search_path.

-- A server refuses a connection with a setting that it doesn't know, so these two can't be pinned in that way.
\if `[ :SERVER_VERSION_NUM -ge 170000 ] && echo true || echo false`
	SET transaction_timeout = 0;
\endif
SELECT count(set_config(name, '', false)) FROM (VALUES ('restrict_nonsystem_relation_kind')) s (name)
WHERE current_setting(name, true) <> '' \gset

SELECT count(set_config(name, boot_val, false)) FROM pg_settings
WHERE context = 'user' AND source IN ('database', 'user', 'database user') \gset

-- A role that can put a function into the schema could overload one of the extension's, and its owner could swap it.
SELECT EXISTS (SELECT FROM pg_extension WHERE extname = 'transactional_kafka') AS has_extension,
	EXISTS (SELECT FROM pg_namespace WHERE nspname = 'kafka') AS has_schema,
	EXISTS (
		SELECT FROM pg_namespace n, LATERAL (
			SELECT nspowner
			UNION ALL SELECT grantee FROM aclexplode(nspacl) WHERE privilege_type = 'CREATE'
			UNION ALL SELECT proowner FROM pg_proc WHERE pronamespace = n.oid
			UNION ALL SELECT oprowner FROM pg_operator WHERE oprnamespace = n.oid) r (role)
		WHERE nspname = 'kafka' AND role NOT IN (SELECT oid FROM pg_roles WHERE rolsuper)) AS is_unsafe \gset
\if :is_unsafe
	DO $$
	BEGIN
		RAISE 'schema "kafka" may have code of a role that is not a superuser' USING ERRCODE = 'insufficient_privilege',
			HINT = 'Only superusers may own the schema, its functions and its operators, or have CREATE on it.';
	END $$;
\endif
