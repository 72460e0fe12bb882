# A table in ClickHouse stays equal to the source when its topic is rebuilt.
use strict;
use warnings;

use RebuildStory;
use Sink::ClickHouse;
use Test::More;

plan skip_all => 'make sinks fetches ClickHouse' unless -d "$ENV{TK_SINKS}/clickhouse";
run_rebuild_story(Sink::ClickHouse->new);
