# The tests of relay_kills.pl, with a relay that stores no rows.
use strict;
use warnings;

use ManagedSource;

repeat_unstored('relay_kills.pl');
