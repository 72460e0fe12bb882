# Random schemas, changes and migrations in a source that has both a pipeline and a relay: the copies equal their
# tables, and the relay's pipeline sends the same changes. See "With a relay" in test/generator/README.
use strict;
use warnings;

use Scenarios;

test_scenarios(relay => 1);
