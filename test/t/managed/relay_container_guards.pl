# Each guard of a running relay's file has one case: the objections, the refusals, "allow", the questions of the
# commands, and the administrator's script. relay_container_heirs.pl has the guards of a successor, and the other
# files relay_container_*.pl have the variants.
use strict;
use warnings;

use Container;
use ManagedSource;
use Objections;
use PostgreSQL::Test::Utils qw(slurp_file);
use Proxy ();
use Test::More;
use TransactionalKafka;

my $source = new_source('source');

query($source, <<'SQL');
CREATE ROLE reader LOGIN REPLICATION;
CREATE TABLE orders (id serial PRIMARY KEY, card text DEFAULT '4111', note text DEFAULT 'n', phone text DEFAULT '555');
CREATE TABLE items (id serial, line serial, cost int DEFAULT 3, PRIMARY KEY (id, line));
CREATE TABLE staff (id int PRIMARY KEY);
CREATE TABLE secrets (id int PRIMARY KEY, pin text DEFAULT '1234');
INSERT INTO orders DEFAULT VALUES;
INSERT INTO items DEFAULT VALUES;
SQL
query($source, 'CREATE DATABASE staging');
my %variables = (URL => address_of($source), BROKERS => broker(), KEY => 'not_to_be_shown' x 3);
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};
my $has_where = $relay->pg_version >= 15;
my $file      = <<'END';
name: guarded
source:
  url: ${URL}
  include: public\..*
  exclude: public\.secrets
kafka:
  bootstrap.servers: ${BROKERS}
  mask_key: ${KEY}
pipelines:
  guarded:
    topic_partitions: 2
    auto_repair: off
    include: .*
    exclude: public\.staff
    column_rules: [{pattern: '.*[.]phone', mask: hash}]
    table_rules: [{pattern: 'public[.]items', options: {mask: {cost: omit}}}]
    tables:
      items: {where: id > 0}
      orders: {mask: {card: omit}}
END
$file =~ s/where: id > 0// unless $has_where;

sub run { return $container->run_script([@_]); }

sub edit
{
	my ($old, $new) = @_;
	my $text = $file;

	$text =~ s/\Q$old\E/$new/ or die "the file lacks $old";
	return $text;
}

sub apply
{
	$container->write_file($_[0]);
	return run('apply');
}

sub read_catalog
{
	return query($relay, <<'SQL');
SELECT options::text FROM kafka.pipeline UNION ALL SELECT options::text FROM kafka.pipeline_table
UNION ALL SELECT concat(include, exclude, store) FROM kafka.relay UNION ALL SELECT subconninfo FROM pg_subscription
UNION ALL SELECT srvoptions::text FROM pg_foreign_server UNION ALL SELECT umoptions::text FROM pg_user_mapping
ORDER BY 1
SQL
}

sub list_rows
{
	my ($table) = @_;

	catch_up($relay);
	return [ sort { $a->{id} <=> $b->{id} } map { value($_)->{after} } consume("guarded.public.$table") ];
}

sub list_pipelines { return query($relay, q(SELECT string_agg(name, ' ' ORDER BY name) FROM kafka.pipeline)); }

$container->write_file($file);
$container->start;
$container->log_shows(qr/agree with the file/, 'the first start applies the file');
catch_up($relay);

# Each case replaces a text of the file.
my $catalog = read_catalog();
my $option  = 'auto_repair: off';
foreach my $case (
	[ 'public\..*', 'public\.(orders|staff)', table_removed => qr/source: table public.items would no longer be sent/ ],
	[ 'include: .*',              '', include_lost => qr/its "include" is gone/ ],
	[ 'exclude: public\.secrets', '', exclude_lost => qr/source: "exclude" no longer has "public..secrets"/ ],
	[ 'secrets', 'secrets|itemz', exclude_slip => qr/source: "itemz" .* nearly matches table public.items/ ],
	[ '${URL}', address_of($source, 'staging'), url => qr/"url" leads to a database that this relay has not followed/ ],
	[ '${KEY}', '${KEY}_2',   mask_key => qr/"mask_key" would change/ ],
	[ '${BROKERS}', start_broker('empty')->address, cluster => qr/would move to a Kafka cluster/ ],
	[ 'hash',   'none',       column   => qr/"phone" of table public.orders would be sent in clear instead of hashed/ ],
	[ '.*[.]phone', 'public[.]orders[.]phone', column_rule_lost => qr/no longer hides later columns that match/ ],
	[ 'card: omit', 'card: omit, id: hash', key_column => qr/"id" of the key of table public.orders would be hashed/ ],
	[ $option, 'topic_prefix: other', topic    => qr/would go to other.public.orders instead of guarded/ ],
	[ $option, 'bare_key: true',      key_form => qr/table public.orders has a new key/ ],
	[ 'items: {', 'items: {key: [id], ', key => qr/public.items would have the key \(id\) instead of \(id, line\)/ ],
	[
		'items: {', 'items: {partition_by: [id], ',
		routing    => qr/table public.items would have other topics, keys or partitions, because of "partition_by"/,
		partitions => qr/table public.items has its rows sent to other partitions/
	],
	[ ']phone', '](phone|noet)', column_rule_slip => qr/".*noet" in "column_rules" .* column public.orders.note/ ],
	[
		'hash}', "hash}, {pattern: '.*[.]note', mask: none}, {pattern: 'public.orders.note', mask: omit}",
		column_rule_shadowed => qr/rule 3 in "column_rules", .* hides nothing, because rule 2 comes first/
	],
	[
		'hash}', "hash}, {pattern: 'public[.]orders[.].*', mask: none}, {pattern: '.*[.](note|cost)', mask: omit}",
		column_rule_shadowed => qr/rule 3 in "column_rules", .* misses a column, .* "note" of table public.orders/
	],
	[
		'column_rules: [', "column_rules: [{pattern: 'public[.]items[.].*', mask: none}, ",
		column_rule_shadowed => qr/"public.*items.*" may send later columns in clear that ".*phone" hides today/
	],
	[
		q([{pattern: '.*[.]phone'), q([{pattern: 'public[.]later[.][a-z_]+', mask: none}, {pattern: '.*[.](phone|card)'),
		column_rule_shadowed => qr/"public.*later.*" may send later columns in clear that ".*phone" hides today/
	],
	[
		'hash}', "hash}, {pattern: 'public[.]orders[.][a-z]+', mask: none}, {pattern: '.*[.](note|cost)', mask: omit}",
		column_rule_shadowed => qr/rule 3 in "column_rules", .* misses a column, .* "note" of table public.orders/
	],
	[
		']items', ']itmes',
		table_rule_unmatched => qr/in "table_rules" the pattern .*itmes.* matches no table/,
		table_rule_lost      => qr/no longer gives the mask of column "cost" to later tables/
	],
	[ ']items', '](items|odrers)', table_rule_slip => qr/".*odrers" in "table_rules" .* matches table public.orders/ ],
	[ '  guarded:', '  gaurded:', pipeline_replaced => qr/"gaurded" would be created, while the file lacks "guarded"/ ],
	[
		"pipelines:\n", "pipelines:\n  audit: {}\n",
		column_hidden_elsewhere => qr/"audit": column "card" .* in clear, but is omitted in "guarded"/,
		table_hidden_elsewhere  => qr/"audit": table public.staff would be sent, while pipeline "guarded" excludes it/,
		$has_where ? (rows_hidden_elsewhere => qr/"audit": table public.items .* without the "where" of/) : ()
	],
	$has_where ? [ 'where: id > 0', '', where => qr/table public.items would be sent without its "where"/ ] : ())
{
	my ($old, $new, @objections) = @$case;

	objects(apply(edit($old, $new)), @objections);
}
foreach my $case (
	[ 'name: guarded', 'name: other',       qr/Write "name: guarded"/ ],
	[ '${BROKERS}',    Proxy::free_port(), qr/the new settings below "kafka" don't work/ ],
	[ 'mask: {card',   'msak: {card',       qr/line 19: .*"msak".*meant the option "mask"/s ],
	[ 'card: omit',    'crad: omit',        qr/"crad"/ ],
	[ '  orders:',     '  odrers:',         qr/line 19 names the table public.odrers/ ])
{
	my ($old, $new, $error) = @$case;

	like(apply(edit($old, $new)), qr/^3: ERROR: .*$error/s, "a file is refused with $error");
}
$container->write_file(edit('hash}', "hash}, {pattern: 'public[.]items[.].*', mask: none}"));
like(run('plan'), qr/^0: /, 'a wildcard with "none" passes after the rule that it would overrule');
$container->write_file(edit('column_rules: [', "column_rules: [{pattern: '.*_at|.*[.]ids?', mask: none}, "));
like(run('plan'), qr/^0: /, 'a wildcard with "none" passes before a rule of which it can take no column');
is(read_catalog(), $catalog, 'no refused file has changed anything');

# A code in the file allows a rule for future columns.
my $ruled   = edit('hash}', "hash}, {pattern: '.*[.]iban', mask: omit}");
my $refusal = apply($ruled);
my $allow   = 'allow: [' . list_codes($refusal) . "]\n";
objects($refusal, column_rule_unmatched => qr/iban" of rule 2 matches no column/);
objects(apply($allow . $ruled =~ s/iban/bic/r), column_rule_unmatched => qr/bic" of rule 2 matches no column/);
like(apply($allow . $ruled), qr/^0: /, 'a code in the file allows its own change');
$refusal = apply($file);
objects($refusal, column_rule_lost => qr/no longer hides later columns that match ".*iban"/);
$container->write_file(edit('hash', 'none'));
objects($container->allow($refusal), column => qr/"phone" of table public.orders would be sent in clear/);
$container->write_file($file);
like($container->allow($refusal), qr/^0: /, 'the code of --allow allows its own change');

# The file takes over a pipeline that SQL has created.
query($relay, <<'SQL');
CALL kafka.create_pipeline('guarded_sql', 'events', options => '{"include": "public.staff", "snapshot": "none"}')
SQL
$file .= "  guarded_sql:\n";
$refusal = apply("$file    topic_partitions: 1\n");
objects($refusal, include_lost => qr/"guarded_sql": its "include" is gone/);
$file .= "    include: public.staff\n";
like(apply($file), qr/^0: /, 'with its own "include" the file takes over a pipeline of SQL');

# Without a terminal a command says what it would do, and does nothing.
# Only version 1 gives the warning rule_lost.
query($relay, q(SELECT kafka.alter_pipeline('guarded', '{"column_rules": null}');
	SELECT kafka.relay_warn(pipeline_id, 'orders', 'rule_lost', 'no rule matches phone', '{}') FROM kafka.pipeline
	WHERE name = 'guarded'));
like(run(@$_[ 1 .. $#$_ ]), qr/^1: .*$_->[0].*Add --yes/s, "$_->[1] needs a yes")
  foreach [ 'public.orders, to guarded.public.orders.*reveal columns', qw(repair guarded) ],
  [ 'will send all rows.*reveal columns.*phone', qw(resync guarded) ],
  [ 'No rule hides these columns.*phone',        qw(dismiss guarded) ],
  [ 'drop its slot at the source',               'begin-upgrade' ],
  [ '"guarded" will be dropped',                 qw(drop guarded) ],
  [ '"guarded" will be removed',                 'remove' ];
like(join(' ', $container->run_apart([qw(resync guarded)], "no\n")), qr/^1 .*Go on\?.*nothing was done/s,
	'the answer "no" ends a command');
like(run(qw(finish-upgrade --written --yes)), qr/^3: .*has not released/, 'finish-upgrade needs a released source');
is(scalar @{ list_rows('orders') }, 1, 'no row was sent again');
is(query($relay, q(SELECT kind FROM kafka.warnings WHERE kind = 'rule_lost')), 'rule_lost', 'the warning has stayed');
like(apply($file), qr/^0: /, 'the file brings the rule back');

like(join(' ', $container->run_apart(['begin-upgrade'], "yes\n")), qr/^0 The source is released/,
	'the answer "yes" lets a command go on');
like(run(qw(finish-upgrade --yes)), qr/^1: .*--unchanged or --written/, '--yes does not vouch for the source');
like(run(qw(finish-upgrade --written)), qr/^1: .*only the present rows.*Add --yes/s, '--written needs a yes');
like(run(qw(finish-upgrade --unchanged)), qr/^0: /, '--unchanged ends the upgrade');
catch_up($relay);

run(qw(pause guarded_sql));
query($source, 'INSERT INTO staff VALUES (1)');
like(run(qw(drop guarded_sql --yes --timeout 1)), qr/^3: .*Kafka may lack.*"guarded_sql" has not sent.*--force/s,
	'--yes alone drops no pipeline that has unsent changes');

# A pipeline that was cloned with its database has the state of another database.
my $move_state = q(UPDATE kafka.pipeline_state s SET database_oid = database_oid::int + %d FROM kafka.pipeline p
	WHERE p.pipeline_id = s.pipeline_id AND name = 'guarded_sql');
query($relay, sprintf $move_state, 1);
like(run(qw(resume guarded_sql)), qr/^1: .*restored or cloned.*Add --yes/s, 'resuming a cloned pipeline needs a yes');
query($relay, sprintf $move_state, -1);
like(run(qw(drop guarded_sql --yes --force --timeout 1)), qr/^0: .*WARNING: +Kafka may lack.*is dropped/s,
	'--force says what is lost, and drops the pipeline');
like(run('apply'), qr/^0: WARNING: +pipeline "guarded_sql" was dropped/, 'apply warns of a dropped pipeline');
is(list_pipelines(), 'guarded', 'apply does not create a dropped pipeline again');
$container->write_file(edit('{card: omit}', '{card: omit, cart: omit}'));
like(run(qw(recreate --yes)), qr/^3: .*"cart"/s, 'recreate refuses a mask for a column that does not exist');
$container->write_file($file);
like(run('recreate'), qr/^1: .*pipeline "guarded_sql".*Add --yes/s, 'a refused recreate can be repeated');

my (undef, $cleaning) = $container->run_apart([qw(remove --yes)]);
$source->safe_psql('postgres', $cleaning);
like(run('apply'), qr/^3: .*the relay was removed/, 'apply does not create a removed relay again');
like(run('recreate'), qr/^1: .*the relay with all its pipelines.*Add --yes/s, 'recreate needs a yes');

# The relay returns with a role of its own. The administrator's script then adds a table whose mask only "apply" sets.
$variables{URL} .= ' user=reader';
$file =~ s/  guarded_sql:.*//s;
$file =~ s/^  exclude.*\n//m;
$container->prepare_source($source, edit('public\..*', 'public\.(orders|items|staff)'), 'reader');
like(run(qw(recreate --yes)), qr/^0: .*agree with the file/s, 'recreate undoes the removal');
$file .= "      secrets: {mask: {pin: omit}}\n";
like(apply($file), qr/^3: .*kafka-relay prepare/s, 'a wider "include" needs the script');
$container->prepare_source($source, $file, 'reader');

# DDL makes the source publish a wanted table at once, and not only at the relay's next survey.
query($source, q(ALTER TABLE secrets ALTER pin SET DEFAULT '5678'; INSERT INTO secrets VALUES (1)));
catch_up($relay);
is(query($source, q(SELECT count(*) FROM pg_publication_tables WHERE tablename = 'secrets')), 0,
	'the script alone publishes no table');
like(run('apply'), qr/^0: /, 'apply follows the script');
is_deeply([ map { value($_)->{after} } consume_until('guarded.public.secrets', 1) ], [ { id => 1 } ],
	'the table is never sent without its mask');

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no secret is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
done_testing();
