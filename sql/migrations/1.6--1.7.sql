ALTER TABLE kafka.relay ADD relies_on_disk boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.relay ADD PRIMARY KEY (name);
ALTER TABLE kafka.relay_wanted ADD is_in_slot boolean;
ALTER TABLE kafka.relay ADD wanted_passed pg_lsn NOT NULL DEFAULT '0/0';
ALTER TABLE kafka.relay_supply ADD source_file oid;
ALTER TABLE kafka.relay ADD released jsonb;
ALTER TABLE kafka.relay_comparison ADD trust integer;
ALTER TABLE kafka.relay_table ADD is_automatic boolean NOT NULL DEFAULT false,
	ADD is_too_large boolean NOT NULL DEFAULT false, ADD source_bytes bigint;
ALTER TABLE kafka.relay_table ADD CONSTRAINT relay_table_mode
	CHECK (CASE WHEN keeps_rows THEN is_supplied = is_switching ELSE is_supplied END);
