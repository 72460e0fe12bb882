# Runs the table of examples/README.md with a real registry in the mode BACKWARD. Each migration has its own copy of the
# table. Confluent's client reads the records, and they must have the values of the format json.
use strict;
use warnings;

use JSON::PP ();
use List::Util qw(uniq);
use Manual qw(read_section);
use Oracle;
use PostgreSQL::Test::Utils qw(slurp_file);
use RecordBytes;
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# The warnings must stay until the test has read them.
use_options(auto_repair => 'off');

my $section = read_section('../examples/README', 'Migrations in each format');
my ($setup) = $section =~ /^```sql\n(.*?)^```/ms;
my ($header, undef, @rows) = map { [ split / \| /, s/^\| | \|$//gr ] } $section =~ /^(\|.*)$/mg;
my (undef, @formats) = @$header;
cmp_ok(scalar @rows, '>', 10, 'the manual has the table');

my $registry = SchemaRegistry->new(compatibility => 'BACKWARD');
my $node = new_node('main', 'client_min_messages = warning');
my $json = JSON::PP->new->utf8->canonical;

create_server($node, options => { 'schema.registry.url' => $registry->url });
query($node, join '', map { "CREATE SCHEMA m$_; SET search_path = m$_; $setup" } 0 .. $#rows);

# With dead letters one table that can't be sent doesn't hold up the others.
my %variants = (plain => { envelope => 'plain' }, event => { scalars => 'debezium' });
my @pipelines = map { ("mig_plain_$_", "mig_event_$_") } @formats;

# In the short tier the migrations take turns with the variants.
sub variants_of
{
	my ($i) = @_;
	my @all = sort keys %variants;

	return is_check_all() ? @all : $all[ $i % @all ];
}

sub sends_table
{
	my ($name, $i) = @_;
	return scalar grep { $name =~ /^mig_${_}_/ } variants_of($i);
}

sub tables_of
{
	my ($name) = @_;
	return map { "m$_.t" } grep { sends_table($name, $_) } 0 .. $#rows;
}

foreach my $name (@pipelines)
{
	my ($variant, $format) = $name =~ /^mig_([a-z]+)_(.*)/;

	create_pipeline($node, $name, tables => [ tables_of($name) ],
		options => { %{ $variants{$variant} }, format => $format, undeliverable => 'dead_letter',
			topic_partitions => 1 });
}

sub update_all
{
	query($node, join '', map { "UPDATE m$_.t SET mood = 'sad';" } 0 .. $#rows);
	return is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all is in Kafka');
}

my @messages;
foreach my $i (0 .. $#rows)
{
	my $sql = $rows[$i][0] =~ s/`//gr;

	$sql = join ';', map { $sql =~ s/'shop'/'$_'/r } grep { sends_table($_, $i) } @pipelines if $sql =~ /'shop'/;
	$node->psql('postgres', "SET search_path = m$i; $sql", stderr => \$messages[$i], on_error_die => 1);
}
update_all();

# Other processes find the same schemas, which also have room for NULL.
with_new_worker { start_anew($node, $_) } $node, $_ foreach @pipelines;
query($node, query($node, <<'SQL'));
SELECT format('UPDATE %s SET %s;', attrelid::regclass, string_agg(format('%I = NULL', attname), ', '))
FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
WHERE relname = 't' AND attnum > 0 AND NOT attisdropped AND NOT attnotnull GROUP BY attrelid
SQL
is(query($node, q(SELECT kafka.wait_for(timeout => '5min'))), 't', 'all is in Kafka after a restart');

my $file = PostgreSQL::Test::Utils::tempdir . '/records';
my ($output, %values) = ('');
my @topics = map { my $name = $_; map { "$name.$_" } tables_of($name) } @pipelines;
run_python('typed_records', \$output, broker(), $registry->url, $file, 'own', @topics) or die $output;
foreach my $line (split /\n/, slurp_file($file))
{
	my ($topic, $record) = split /\t/, $line, 2;
	my $value = $json->decode($record)->[1];

	push @{ $values{$topic} }, $value->{after} // $value;
}

# Protocol Buffers can't tell NULL from a field that is never written.
sub without_nulls
{
	my ($value) = @_;

	return $value unless ref $value eq 'HASH';
	return { map { $_ => without_nulls($value->{$_}) } grep { defined $value->{$_} } keys %$value };
}

my %warned = map { $_ => 1 } split /\n/, query($node, 'SELECT pipeline, "table", kind FROM kafka.warnings');

# Says what has happened in the words of the manual.
sub describe_outcome
{
	my ($name, $i) = @_;
	my $topic = "$name.m$i.t";
	my @got = map { without_nulls($_) } @{ $values{$topic} };
	my @expected = map { without_nulls($_) } @{ $values{ $topic =~ s/^(mig_[a-z]+)_\w+/$1_json/r } };
	my $refused = $messages[$i] =~ /WARNING:  pipeline "$name" gets an incompatible type for column/;
	my @words;

	return $refused ? 'stops' : 'stops without a warning' if @got == 1;
	push @words, 'a false warning about the type' if $refused;

	my @records = read_bytes($topic);
	my $new_keys = $records[0]{key} ne $records[1]{key};
	my @told = (scalar($messages[$i] =~ /WARNING: .*"$name".*the keys of table m$i\.t are different in Kafka/),
		$warned{"$name|m$i.t|key_changed"});
	push @words, 'new keys' if $new_keys;
	push @words, 'a wrong warning about keys' if grep { $_ xor $new_keys } @told;
	push @words, 'another schema after the restart'
	  if $records[1]{key} ne $records[2]{key} || substr($records[1]{value}, 0, 5) ne substr($records[2]{value}, 0, 5);

	my @moved = uniq grep { /^(?:\w+_2001|amount|nr)$/ } map { keys %$_ } @got;
	foreach my $field (@moved)
	{
		$_->{ $field =~ s/_2001$//r } = delete $_->{$field} foreach grep { exists $_->{$field} } @got;
		push @words, "new field `$field`";
	}
	push @words, 'a wrong warning about fields' if $warned{"$name|m$i.t|field_moved"} xor @moved;
	push @words, 'other values: ' . $json->encode(\@got) if @expected != 3 ||
		$json->encode(\@got) ne $json->encode(\@expected);
	return join(', ', @words) || 'runs';
}

foreach my $i (0 .. $#rows)
{
	my ($sql, @cells) = @{ $rows[$i] };

	foreach my $variant (variants_of($i))
	{
		is(join(' | ', map { describe_outcome("mig_${variant}_$_", $i) } @formats), join(' | ', @cells),
			"$variant: $sql")
		  or diag $messages[$i], map { "$_->{reason}\n" } grep { $_->{schema} eq "m$i" }
		  map { value($_) } map { consume("mig_${variant}_$_.dead_letter") } @formats;
	}
}

$node->stop;
done_testing();
