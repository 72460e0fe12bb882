# The JDBC sink's variant of examples/README.md: with REPLICA IDENTITY FULL, new NOT NULL columns need column_defaults.
# The short tier has no relay, which jdbc.pl has.
package Sink::JdbcFull;    ## no critic (RequireFilenameMatchesPackage)

use strict;
use warnings;

use parent 'Sink::Jdbc';

use SinkStory;
use Tier qw(is_check_all);

sub list_migrations { return; }

sub adapt_recipe
{
	my ($self, $file, $text) = @_;

	return 'ALTER TABLE orders REPLICA IDENTITY FULL' if $file eq 'source.sql';
	return $text =~ s/^CREATE TABLE .*//mr if $file eq 'copy.sql';
	return $text =~ s/envelope: plain/column_defaults: schema/r =~ s/"envelope": "plain"/"column_defaults": "schema"/r;
}

run_sink_story(__PACKAGE__->new, is_check_all() ? () : 'server');
