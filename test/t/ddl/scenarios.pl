# Random schemas, changes and migrations under faults: each topic equals its table, or kafka.warnings says why not.
#
# test/generator has the generator, the consumer and a README.
use strict;
use warnings;

use Scenarios;

test_scenarios();
