# The tests of takeover_relayed.pl, with a relay that stores no rows.
use strict;
use warnings;

use ManagedSource;

repeat_unstored('takeover_relayed.pl');
