# The option column_rules behind a relay that stores no rows
use strict;
use warnings;

use ManagedSource;

repeat_unstored('column_rules.pl');
