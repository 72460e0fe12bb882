ALTER TABLE kafka.pipeline ADD has_source_defaults boolean NOT NULL DEFAULT false;
ALTER TABLE kafka.pipeline ALTER has_source_defaults SET DEFAULT true;
ALTER TABLE kafka.warning ADD remedy text;
ALTER TABLE kafka.warning ADD traits integer;
