# Lets a program end before it has read its input, as psql does when the server refuses it. The caller then gets the
# program's exit status and message, whichever of the two processes ran first.
#
# The IPC::Run of Debian 12 and 13 dies of the broken pipe instead. Version 20260402 needs no help.
package UnreadInput;

use strict;
use warnings;

use IPC::Run ();

if (IPC::Run->VERSION < 20260402)
{
	my $write = IPC::Run->can('_write');

	no warnings 'redefine';    ## no critic (ProhibitNoWarnings)
	*IPC::Run::_write = sub {    ## no critic (ProtectPrivateVars)
		my ($descriptor, $bytes) = @_;
		local $@ = '';
		my $written = eval { $write->($descriptor, $bytes) };

		die $@ if $@ && !$!{EPIPE};
		return $@ ? length $bytes : $written;
	};
}

1;
