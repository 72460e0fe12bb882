# For tests of the option auto_repair: waits for what it does, and compares topics with tables by a consumer.
package AutoRepair;

use strict;
use warnings;

use Exporter qw(import);
use JSON::XS ();
use Test::More ();
use TransactionalKafka;

our @EXPORT = qw(becomes warnings_become is_mirrored);

# Passes as soon as the query returns this text, or one that matches this pattern.
sub becomes
{
	my ($node, $sql, $expected, $name, %o) = @_;
	my $pattern = ref $expected ? $expected : qr/\A\Q$expected\E\z/;
	my $got;

	wait_until { ($got = query($node, $sql, %o)) =~ $pattern } sub { "\"$name\"; the last result was:\n$got\n" };
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::like($got, $pattern, $name);
}

# The same for the warnings, as lines "table kind" with ": why" if auto_repair is done with them.
sub warnings_become
{
	my ($node, $expected, $name, %o) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return becomes($node, <<'SQL', ref $expected ? $expected : $expected =~ s/\n\z//r, $name, %o);
SELECT "table" || ' ' || kind || coalesce(': ' || auto_repair, '') || CASE WHEN retry_at IS NULL THEN '' ELSE '...' END
FROM kafka.warnings WHERE kind <> 'table_gone' ORDER BY "table"::text COLLATE "C", kind
SQL
}

# Applies the topic's records by key, and expects the rows of the query. The topic must have them in Debezium's form.
sub is_mirrored
{
	my ($node, $topic, $sql, $name) = @_;
	my $json = JSON::XS->new->canonical;
	my %last = map { ($_->{key} => value($_)) } consume($topic);
	my @kept = map { $json->encode($_->{after}) } grep { $_ && $_->{after} } values %last;
	my @rows = map { $json->encode($json->decode($_)) } split /\n/, query($node, "SELECT to_json(r) FROM ($sql) r");

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return Test::More::is(join("\n", sort @kept), join("\n", sort @rows), $name);
}

1;
