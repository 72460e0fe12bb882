# A copy of Debezium's JDBC sink stays equal to the source when its topics are rebuilt. The short tier has no relay.
use strict;
use warnings;

use RebuildStory;
use Sink::Jdbc;
use Tier qw(is_check_all);

run_rebuild_story(Sink::Jdbc->new, is_check_all() ? () : 'server');
