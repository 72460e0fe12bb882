# For the tests that "make neighbours" runs with the real extensions of other makers.
package Neighbours;

use strict;
use warnings;

use Exporter qw(import);
use Swaps qw(warnings_of);
use Test::More ();
use TransactionalKafka;
use Verify qw(verify);

our @EXPORT_OK = qw(start_with_extension runs_quietly is_verified has_no_warnings records_of history_of);

# Starts a server that has our extension and another one: start_with_extension($name, preload => 1, schema => ...,
# configuration => ..., remedy => how to get it). The test is skipped under other targets, and dies under "make
# neighbours" if the extension is missing.
sub start_with_extension
{
	my ($extension, %o) = @_;

	Test::More::plan(skip_all => "it needs the extension $extension: make neighbours") unless $ENV{TK_NEIGHBOURS};

	# pg_available_extensions doesn't look into extension_destdir.
	chomp(my $shared = qx(pg_config --sharedir));
	die "the extension $extension is missing. " . ($o{remedy} || '"make neighbours" installs it.') . "\n"
	  unless grep { -e "$_$shared/extension/$extension.control" } '', $ENV{TK_STAGE};

	my $preload = $o{preload} ? "shared_preload_libraries = '$extension, transactional_kafka'\n" : '';
	my $node = new_node('main', $preload . ($o{configuration} // ''));

	query($node, "CREATE SCHEMA $o{schema}") if $o{schema};
	query($node, "CREATE EXTENSION $extension SCHEMA " . ($o{schema} || 'public'));
	Test::More::note(query($node, "SELECT extname, extversion FROM pg_extension WHERE extname = '$extension'"));
	create_server($node);
	return $node;
}

# Checks that the SQL succeeds without a WARNING.
sub runs_quietly
{
	my ($node, $sql, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(warnings_of($node, $sql), '', "$name: no WARNING");
}

# Checks that kafka.verify() finds the topic equal to the table. The number of rows shows that it has seen them all.
sub is_verified
{
	my ($node, $pipeline, $table, $rows, $name) = @_;

	settle($node, $pipeline);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(verify($node, $pipeline, $table), "equal: $rows matching", "$name: the topic is equal");
}

sub has_no_warnings
{
	my ($node) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(query($node, 'SELECT pipeline, "table", kind FROM kafka.warnings'), '', 'no warning is left');
}

# Returns the records of everything that has committed, without the tombstones.
sub records_of
{
	my ($node, $pipeline, $table) = @_;

	settle($node, $pipeline);
	return grep { defined $_->{payload} } consume("$pipeline.public.$table");
}

# Returns "1:ru 2:cd": each id with the operations of its records. Kafka orders only the records of one key.
sub history_of
{
	my (@records) = @_;
	my %operations;

	$operations{ ($_->{after} || $_->{before})->{id} } .= $_->{op} foreach map { value($_) } @records;
	return join ' ', map { "$_:$operations{$_}" } sort { $a <=> $b } keys %operations;
}

1;
