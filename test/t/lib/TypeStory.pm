# Runs a table with a column of each type into a real sink, through a relay whose file "init --sink" has written.
#
# The sink has the methods of SinkStory.pm. Its adapt_recipe() declares the table every_type in place of the recipe's
# tables, by list_columns(). These methods are optional:
#
#   list_tables              SQL for further tables, which exist before "init" runs
#   check_more($story)       further tests at the end. $story->{file} has the text of "init"
package TypeStory;

use strict;
use warnings;

use Container;
use Exporter qw(import);
use File::Basename qw(dirname);
use JSON::XS ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use SinkStory qw(run_story);
use Test::More;
use TransactionalKafka;

our @EXPORT = qw(run_type_story list_columns compare_types);

# Times have only milliseconds, which each recipe keeps.
my @samples = map { [ split / +\| /, $_, 2 ] } split /\n/, <<'END';
bool           | true
int2           | -5
int4           | 2147483647
int8           | 9007199254740993
oid            | 4294967295
float4         | 1.5
float8         | -0.1
numeric        | 12.5
numeric(8,2)   | -123456.78
amount         | 19.99
money          | 1234.56
text           | it's "a" \ b
varchar(9)     | abc
char(3)        | abc
"char"         | a
name           | abc
citext         | aBc
mood           | glad
uuid           | a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11
bytea          | \x00ff10
json           | {"a": [1, null]}
jsonb          | {"a": [1, null]}
xml            | <a>b</a>
date           | 2016-11-04
time           | 13:51:30.123
timetz         | 13:51:30.123+00
timestamp      | 2016-11-04 13:51:30.123
timestamptz    | 2016-11-04 13:51:30.123+02
interval       | 1 year 2 mons 3 days 04:05:06.789
inet           | 192.0.2.1/24
cidr           | 192.0.2.0/24
macaddr        | 08:00:2b:01:02:03
macaddr8       | 08:00:2b:01:02:03:04:05
bit(1)         | 1
bit(10)        | 0110000011
bit(16)        | 0000000000000000
bit(70)        | 0010000000000000000000000000000000000000000000000000000000000010000001
varbit         | 00101
int4range      | [1,5)
int8range      | [1,5)
numrange       | [1.5,5)
daterange      | [2016-11-04,2016-12-01)
tsrange        | ["2016-11-04 13:51:30",)
tstzrange      | ["2016-11-04 13:51:30+00",)
floatrange     | [1.5,5)
int4multirange | {[1,5),[7,9)}
tsvector       | a:1 fat:2A
tsquery        | fat & rat
jsonpath       | $.a[*]
pg_lsn         | 16/B374D848
point          | (-0.1,1.2345678901234567e+300)
line           | {1,2,3}
lseg           | [(1,2),(3,4)]
box            | (3,4),(1,2)
path           | [(1,2),(3,4)]
polygon        | ((1,2),(3,4),(5,1))
circle         | <(1,2),3>
hstore         | a=>1, b=>NULL
ltree          | a.b.c
place          | (1,home)
END

# Returns the name, type and value in SQL of each column beside the key. Each type also comes as an array.
sub list_columns
{
	return map {
		my ($type, $text) = @$_;
		my $name  = 'of_' . $type =~ s/"/q/gr =~ s/\W//gr;
		my $value = quote($text) . "::$type";

		({ name => $name, type => $type, value => $value },
			{ name => "${name}_array", type => "$type\[]", value => "ARRAY[$value, NULL]" })
	} @samples;
}

# Returns a line for each value of these columns in which the sink's rows differ from a table of the source.
sub compare_types
{
	my ($story, $table, @columns) = @_;
	my $rows   = quote(JSON::XS->new->ascii->encode($story->{sink}->read_rows($table)));
	my $values = join ', ', map { "('$_->{name}', '$_->{type}', t.$_->{name}::text)" } @columns;

	return split /\n/, query($story->{source}, <<"SQL");
SELECT format('%s of row %s: %s <> %s', name, id, left(wanted, 80), left((r -> name)::text, 80))
FROM $table t FULL JOIN jsonb_array_elements($rows) r ON id = (r ->> 'id')::int,
	LATERAL (VALUES ('id', 'int4', id::text), $values) v (name, type, wanted)
WHERE wanted IS DISTINCT FROM app.read_value(r -> name, type)
SQL
}

sub await_types
{
	my ($story, $name, @columns) = @_;
	my @differences;

	wait_until
	{
		my $error = $story->{sink}->find_error;

		die "the sink has stopped: $error\n" if defined $error;
		!(@differences = compare_types($story, 'every_type', @columns));
	}
	sub { join "\n", "$name:", @differences };
	return pass($name);
}

sub create_source
{
	my ($story) = @_;
	my @columns = list_columns();
	my $source  = $story->{source} = new_source("$story->{name}_source", "timezone = 'UTC'\n");

	$source->safe_psql('postgres', slurp_file(dirname(__FILE__) . '/../tools/sink_types.sql') . <<"SQL");
CREATE TABLE every_type (id int PRIMARY KEY, @{[ join ', ', map { "$_->{name} $_->{type}" } @columns ]});
INSERT INTO every_type VALUES (1, @{[ join ', ', map { $_->{value} } @columns ]});
INSERT INTO every_type VALUES (2);
ALTER TABLE every_type ALTER of_text SET STORAGE EXTERNAL;
INSERT INTO every_type (id, of_text) VALUES (3, repeat('large', 2000));
@{[ $story->{sink}->can('list_tables') ? $story->{sink}->list_tables : '' ]}
VACUUM;
SQL
	return;
}

# The statements that the file asks for are the only step at the source.
sub start_relay
{
	my ($story) = @_;
	my $container = $story->{container} = Container->new("$story->{name}_relay",
		{ SOURCE_PASSWORD => 'not_to_be_shown', SCHEMA_REGISTRY_URL => $story->{registry} });
	my ($status, $file, $log) = $container->run_apart([ 'init', address_of($story->{source}), '--name', $story->{name},
		Container::list_stage_settings(),
		'--brokers', $story->{broker}, '--sink', $story->{sink}->recipe =~ s/^sink_//r ]);

	die "init has failed: $log\n" if $status;
	note $story->{file} = $file;
	query($story->{source}, $_) foreach $file =~ /^# +(ALTER TABLE .*);$/mg;
	$container->write_file($file);
	$story->{sender} = $container->{node};
	$story->start_container;
	catch_up($story->{sender});
	return settle($story->{sender}, $story->{name});
}

sub tell_story
{
	my ($story) = @_;

	create_source($story);
	start_relay($story);
	my @sent = grep { $story->{file} !~ /every_type\\\.$_->{name}', mask: omit/ } list_columns();

	$story->{sink}->start($story);
	await_types($story, 'the sink has each value of the snapshot that the file sends', @sent);
	query($story->{source}, 'UPDATE every_type SET id = 4 WHERE id = 1; UPDATE every_type SET of_int4 = id');
	await_types($story, 'and each value of the changes', @sent);
	is_deeply(
		[ map { $_->{payload} =~ /largelarge/ ? 'whole' : 'placeholder' } grep { $_->{key} =~ /"id":3\b/ }
			  consume("$story->{name}.public.every_type", broker => $story->{broker}) ],
		[qw(whole whole)], 'both records of a row have its TOASTed value')
	  unless $story->{registry};
	$story->{sink}->check_more($story) if $story->{sink}->can('check_more');
	return;
}

sub run_type_story
{
	my ($sink) = @_;

	delete local $ENV{TK_SETUP};
	return run_story(\&tell_story, $sink, 'relay');
}

1;
