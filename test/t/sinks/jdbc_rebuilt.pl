# A copy of Debezium's JDBC sink stays equal to the source when its topics are rebuilt.
use strict;
use warnings;

use RebuildStory;
use Sink::Jdbc;

run_rebuild_story(Sink::Jdbc->new);
