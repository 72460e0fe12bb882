# The tests of relayed_types.pl, with a relay that stores no rows.
use strict;
use warnings;

use ManagedSource;

repeat_unstored('relayed_types.pl');
