# The file's key "allow": a code lifts its own objection, also at a start, and a stale one lifts no other.
use strict;
use warnings;

use Container;
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, 'CREATE TABLE wide (id int PRIMARY KEY, ' . join(', ', map { "c$_ int" } 1 .. 200) . ')');
query($source, <<'SQL');
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111');
INSERT INTO orders DEFAULT VALUES;
SQL
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $file      = <<'END';
name: coded
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: not_to_be_shown_0123456789_0123456789_a
pipelines:
  coded:
    topic_partitions: 1
    tables:
      orders: {mask: {card: {truncate: 1}}}
    column_rules: [{pattern: 'public.wide.c.*', mask: omit}]
END

sub plan_with
{
	my ($text) = @_;

	$container->write_file($text);
	return ($container->run_json('plan', Container::list_stage_settings()))[1];
}

sub list_needed { return map { $_->{code} } @{ $_[0]{needed_codes} }; }

sub count_clear
{
	return query($relay, q(SELECT count(*) FROM kafka.pipeline_columns WHERE sent_as = 'clear' AND "column" <> 'id'));
}

my $slip = $file =~ s/^kafka:/  exclude: public.order\n$&/mr;
my @without_volume = list_needed(plan_with($slip));
$container->write_file($file);
$container->start;
$container->log_shows(qr/agree with the file/, 'the first start applies the file');
is_deeply([ list_needed(plan_with($slip)) ], [ $without_volume[0] ], 'a code is the same with and without a volume');

# The rule revealed 200 columns, and a migration adds one before the file is applied.
$file =~ s/^ +column_rules.*mask: \Komit/none/m;
my $plan = plan_with($file);
is_deeply([ map { scalar @{ $_->{changes} } } @{ $plan->{needed_codes} } ], [200], 'one code is for 200 columns');
my ($line) = $plan->{errors}[0]{hint} =~ /write "(allow: .*)" into the file/;
is_deeply([ @{ plan_with("$file$line") }{qw(errors unneeded_codes)} ], [ [], [] ], 'the line of the hint allows them');
query($source, 'ALTER TABLE wide ADD cvv int');
catch_up($relay);
$container->kill_all;
$container->start;
$container->log_shows(qr/need your permission.*"cvv".*add \w{8} to the file's list "allow"/s,
	'the code does not cover a column that the user has not seen');
is(count_clear(), 0, 'the refused file reveals nothing');
my ($code) = $container->read_log =~ /add (\w{8}) to/;
$container->write_file($file . $line =~ s/\]/, $code]/r);
$container->log_shows(qr/agree with the file/, 'the container takes the code from the changed file');
is(count_clear(), 201, 'the allowed columns are sent');

$plan = plan_with("${file}allow: [$code, 00123456, 1234e567]");
is_deeply($plan->{unneeded_codes}, [ $code, '00123456', '1234e567' ], 'the JSON names the codes that are not needed');
like($container->run_script([qw(plan --exit-code)]), qr/^0: WARNING: +"allow" has .*: $code, 00123456,.*\nNothing/s,
	'the plan warns of them');

# Two changes get two codes for the file, and one for the command.
$file =~ s/truncate: 1/truncate: 2/;
$file =~ s/789_a/789_b/;
$plan = plan_with($file);
my ($of_key, $of_mask) = list_needed($plan);
is_deeply([ list_needed(plan_with("${file}allow: $of_key")) ], [$of_mask], 'a code lifts only its own objection');
my $stale = plan_with($file =~ s/truncate: 2/truncate: 3/r =~ s/789_b/789_c/r . "allow: $of_key,$of_mask");
is_deeply([ scalar list_needed($stale), $stale->{unneeded_codes} ], [ 2, [ $of_key, $of_mask ] ],
	'a code allows no other new value');
$container->write_file("${file}allow: $plan->{allow}");
like($container->run_script(['apply']), qr/^0: /, 'the file takes the code of --allow');

$container->write_file("${file}allow: [yes]");
like($container->run_script(['apply']), qr/^3: .*line 14: "allow" has a value that is not a code/, 'a word is no code');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no secret is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
$source->stop;
done_testing();
