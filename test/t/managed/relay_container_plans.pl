# "kafka-relay plan" says all that "apply" will do or refuse. The file gets random changes and slips, once with the
# source's administrator and once with a prepared source. TK_SEED repeats a run.
use strict;
use warnings;

use Container;
use JSON::XS ();
use List::Util qw(shuffle);
use ManagedSource;
use PlanFacts;
use PostgreSQL::Test::Utils qw(slurp_file);
use Storable qw(dclone);
use Test::More;
use TransactionalKafka;

seed();
my $json   = JSON::XS->new->canonical->pretty;
my $source = new_source('source');
my %columns = (
	'public.orders'      => [qw(card note phone)],
	'public.items'       => [qw(cost note)],
	'public.secrets'     => ['token'],
	'public.visits'      => ['page'],
	'public.events'      => ['note'],
	'public.events_part' => ['note'],
	'crm.users'          => [qw(email iban phone)],
	'crm.leads'          => ['email']);

sub define_columns { return join ', ', map { "$_ text DEFAULT 'value'" } @{ $columns{ $_[0] } }; }

query($source, join ";\n", 'CREATE ROLE reader LOGIN REPLICATION; CREATE SCHEMA crm',
	(map { "CREATE TABLE $_ (id int PRIMARY KEY, " . define_columns($_) . ')' } grep { !/visits|events/ } sort keys %columns),
	'CREATE TABLE visits (id int, ' . define_columns('public.visits') . ')',
	'CREATE TABLE events (id int PRIMARY KEY, ' . define_columns('public.events') . ') PARTITION BY RANGE (id)',
	'CREATE TABLE events_part PARTITION OF events DEFAULT',
	q(ALTER TABLE crm.users ADD derived text GENERATED ALWAYS AS (CASE WHEN id > 0 THEN 'value' END) STORED),
	'CREATE UNLOGGED TABLE cache (id int PRIMARY KEY)',
	map { "INSERT INTO $_ (id) VALUES (1)" } grep { !/_part$/ } sort keys %columns);
push @{ $columns{'crm.users'} }, 'derived';

sub make_rules { return [ map { { pattern => $_->[0], mask => $_->[1] } } @_ ]; }

# Each is a place in the file with its values, of which undef removes it. NAME stands for the relay's name.
my ($true, $false) = (JSON::XS::true, JSON::XS::false);
my @changes = (
	[ 'source/include', 'public\..*', [ 'public\..*', 'crm\..*' ], 'public\.(orders|items)|crm\.users' ],
	[ 'source/include', 'public\..*', '(public|crm)\..*' ],
	[ 'source/exclude', undef, 'public\.secrets', 'public\.(secrets|visits)', 'public\.secrets|crm\.leads|later' ],
	[ 'source/store',                undef, $true, $false ],
	[ 'source/confirm',              undef, 'disk' ],
	[ 'source/set_replica_identity', undef, $true ],
	[ 'kafka/linger.ms',             undef, 3, 4 ],
	[ 'kafka/mask_key',              'a' x 32, 'b' x 32 ],
	[ 'pipelines/NAME/include',      undef, '.*', 'public\.orders|crm\..*' ],
	[ 'pipelines/NAME/exclude',      undef, 'public\.items', 'public\.(items|events)' ],
	[ 'pipelines/NAME/topic_prefix', undef, 'NAME_other' ],
	[ 'pipelines/NAME/topic_partitions',     undef, 2 ],
	[ 'pipelines/NAME/retained_checkpoints', undef, 7 ],
	[ 'pipelines/NAME/auto_repair',          undef, 'off', 'rows' ],
	[ 'pipelines/NAME/snapshot',             undef, 'none' ],
	[ 'pipelines/NAME/bare_key',             undef, $true ],
	[ 'pipelines/NAME/column_rules', undef, make_rules([ '.*\.phone', 'hash' ]),
		make_rules([ '.*\.(phone|note|ssn)', 'omit' ]), make_rules([ '.*\.(id|note)', 'none' ], [ '.*', 'omit' ]) ],
	[ 'pipelines/NAME/table_rules', undef, [ { pattern => 'crm\..*', options => { mask => { email => 'omit' } } } ] ],
	[ 'pipelines/NAME/tables/orders', undef, { mask => { card => 'omit' } }, { mask => { card => { truncate => 2 } } },
		{ mask => { card => 'hash', note => { replace => 'x' } }, topic => 'NAME_orders' } ],
	[ 'pipelines/NAME/tables/items', undef, { topic => 'NAME_items' },
		$source->pg_version < 15 ? () : ({ columns => [qw(id cost)] }, { where => 'id > 0' }) ],
	[ 'pipelines/NAME/tables/crm.users', undef, { mask => { iban => 'omit' } } ],
	[ 'pipelines/NAME_audit', undef, { include => 'public\.(orders|events)' },
		{ include => 'public\.items|crm\..*', column_rules => make_rules([ '.*\.(email|note)', 'hash' ]) } ],
	[ 'pipelines/NAME_leaves', undef, { include => 'public\.events.*', partitions => 'leaf' } ]);
my @slips = (
	[ 'source/exlude',                    'public\.secrets' ],
	[ 'source/exclude',                   'public\.secret' ],
	[ 'source/include',                   'public\.(' ],
	[ 'source/url',                       address_of($source, 'nowhere') ],
	[ 'kafka/lingre.ms',                  5 ],
	[ 'pipelines/NAME/snapshto',          'none' ],
	[ 'pipelines/NAME/envelope',          'unwraped' ],
	[ 'pipelines/NAME/partitions',        'leaf' ],
	[ 'pipelines/NAME/column_rules',      make_rules([ '.*\.phnoe', 'omit' ]) ],
	[ 'pipelines/NAME/tables/odrers',     { mask => { card => 'omit' } } ],
	[ 'pipelines/NAME/tables/crm.users',  { mask => { ibna => 'omit' } } ],
	[ 'pipelines/NAME_wrong', { include => 'public\.items', topic_replication_factor => 9 } ]);

my ($name, $container, $relay, $state, %is_repaired);

# Gives a place another one of its values, and returns a description.
sub change
{
	my ($file, $path, @values) = @_;
	my @keys = split m{/}, $path;
	my $last = pop @keys;
	my $holder = $file;

	$holder = $holder->{$_} //= {} foreach @keys;
	my @others = grep { $json->encode([$_]) ne $json->encode([ $holder->{$last} ]) } @values or return ();
	defined($holder->{$last} = $others[ rand @others ]) or delete $holder->{$last};
	return "$path = " . JSON::XS->new->canonical->allow_nonref->encode($holder->{$last});
}

sub write_file { return $container->write_file($json->encode($_[0]) =~ s/NAME/$name/gr); }

sub prepare
{
	my ($status, $script) = $container->run_apart([ qw(prepare reader), Container::list_stage_settings() ]);

	$source->safe_psql('postgres', $script) if $status == 0;
	return;
}

# The versions of the rows show also a change that has been undone. A running relay has short-lived functions at
# the source, so only those with its settings count.
sub take_fingerprint
{
	return join "\n", list_own_topics($name), (map { "$_ " . slurp_file($_) } glob $relay->data_dir . '/kafka-relay.*'),
	  query($source, <<'SOURCE'), $state->{relay} ? query($relay, <<'RELAY') : ();
SELECT xmin::text FROM pg_proc WHERE proname IN ('settings', 'list_settings', 'matches')
UNION ALL SELECT xmin::text FROM pg_event_trigger UNION ALL SELECT concat(oid, prrelid) FROM pg_publication_rel
UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_'
UNION ALL SELECT concat(oid, relreplident) FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
UNION ALL SELECT slot_name FROM pg_replication_slots WHERE NOT temporary ORDER BY 1
SOURCE
SELECT concat(xmin, options) FROM kafka.pipeline UNION ALL SELECT concat(xmin, options) FROM kafka.pipeline_table
UNION ALL SELECT concat(include, exclude, options, store, confirm) FROM kafka.relay
UNION ALL SELECT concat(xmin, obj_description(oid, 'pg_foreign_server')) FROM pg_foreign_server
UNION ALL SELECT xmin::text FROM pg_user_mapping UNION ALL SELECT subconninfo FROM pg_subscription
UNION ALL SELECT relname FROM pg_class WHERE oid >= 16384 UNION ALL SELECT slot_name FROM pg_replication_slots ORDER BY 1
RELAY
}

sub make_plan
{
	my @arguments = @_;
	my $before = take_fingerprint();
	my ($status, $plan) = $container->run_json('plan', @arguments, $state->{relay} ? () : Container::list_stage_settings());

	is(take_fingerprint(), $before, 'the plan changes nothing');
	return { %$plan, status => $status };
}

sub compare_with_plan
{
	my ($plan, $what) = @_;
	my $after = observe($name, $source, $relay, \%columns);
	my %totals = (add => 0, change => 0, remove => 0);

	my %is_lacked = map { $_->{name} => 1 } grep { $_->{text} =~ /^the file lacks it/ } @{ $plan->{changes} };
	my %balance;
	$balance{$_}++ foreach @{ list_foretold($plan, \%columns) };
	$balance{$_}-- foreach @{ list_done($state, $after) };

	# An announced repair comes some seconds later, and so perhaps during a later step.
	$_->{text} =~ /^auto_repair may .* table (\S+)/ and $is_repaired{"$_->{name} reads $1"} = 1
	  foreach @{ $plan->{changes} };
	delete @balance{ grep { ($balance{$_} // 0) < 0 } keys %is_repaired };

	# A topic of a pipeline that the file lacks is named in the line of its table.
	delete @balance{ map { $_->{text} =~ /^table \S+, to (\S+)/ && $is_lacked{ $_->{name} } ? "kafka gets topic $1" : () }
		  @{ $plan->{changes} } };
	is(join('', map { $balance{$_} > 0 ? "only planned: $_\n" : "only done: $_\n" } grep { $balance{$_} } sort keys %balance),
		'', "apply does what the plan lists: $what") or diag explain $plan->{changes};
	$state = $after;
	exists $totals{ $_->{action} } and $totals{ $_->{action} }++ foreach @{ $plan->{changes} };
	is_deeply($plan->{totals}, \%totals, 'the totals count the changes');

	my ($status, $next) = $container->run_json(qw(plan --exit-code));
	is_deeply([ $status, grep { $_->{action} ne 'keep' } @{ $next->{changes} } ], [0], 'the next plan is empty')
	  or diag explain $next->{errors}, $next->{changes};
	return;
}

# Returns the plan, after apply has agreed with it.
sub plan_and_apply
{
	my ($what, @arguments) = @_;
	my $plan = make_plan(@arguments);
	my ($status, undef, $log) = $container->run_apart([ 'apply', @arguments ]);

	is($status, $plan->{status}, "apply has the verdict of the plan: $what") or diag $log, explain $plan->{errors};
	if ($status == 0)
	{
		compare_with_plan($plan, $what);
		return $plan;
	}
	my ($first) = $log =~ /^ERROR: +(.*)/m;
	ok(scalar(grep { $_->{message} eq $first } @{ $plan->{errors} }), 'the plan has the error of apply')
	  or diag $log, explain $plan->{errors};

	# The relay gets its new patterns before the pipelines are tried on the new copies.
	$state = observe_anew() if grep { $_->{object} eq 'relay' } @{ $plan->{changes} };
	return $plan;
}

sub observe_anew
{
	my $now = observe($name, $source, $relay, \%columns);

	note 'the refused file has done: ', join ', ', @{ list_done($state, $now) };
	return $now;
}

# Follows the hints as far as they ask for permission and for the administrator's script. Returns whether that suffices.
sub try_file
{
	my ($file, $what) = @_;

	write_file($file);
	my $plan = plan_and_apply($what);
	my @permission = $plan->{allow} ? ('--allow', $plan->{allow}) : ();

	$plan = plan_and_apply("$what, allowed", @permission) if @permission;
	if (@{ $plan->{errors} } == 1 && ($plan->{errors}[0]{hint} // '') =~ /kafka-relay prepare/)
	{
		prepare();
		$plan = plan_and_apply("$what, after the script", @permission);
	}
	return $plan->{status} == 0;
}

foreach my $role (qw(reader administrator))
{
	$name      = "plans_$role";
	$container = Container->new($name, {});
	$relay     = $container->{node};
	$state     = {};

	my $file = {
		name      => $name,
		source    => { url => address_of($source) . ($role eq 'reader' ? ' user=reader' : ''), include => 'public\..*' },
		kafka     => { 'bootstrap.servers' => broker(), mask_key => 'a' x 32 },
		pipelines => { NAME => {} } };
	my @first = map { change($file, @$_) } grep { $_->[0] !~ /include|crm|table_rules|items/ && rand() < 0.4 } @changes;

	write_file($file);
	prepare() if $role eq 'reader';
	my $plan = make_plan();
	is_deeply($plan->{errors}, [], 'the first plan has no error') or die explain $plan->{errors};
	$container->start;
	$container->log_shows(qr/agree with the file/, 'the first start applies the file');
	compare_with_plan($plan, join ', ', 'the first file', @first);

	my @steps = shuffle(@changes, @slips);
	foreach my $step (@steps[ 0 .. by_tier(3, $#steps) ])
	{
		my $changed = dclone($file);
		my $what = join ', ', map { change($changed, @$_) } $step, map { $changes[ rand @changes ] } 1 .. int rand 3;

		$file = $changed if try_file($changed, $what) && !grep { $_ == $step } @slips;
	}

	# The short tier takes the remaining steps with one role.
	if ($role eq 'reader' && !is_check_all())
	{
		$container->kill_all;
		next;
	}

	# With the second patterns the pipeline would take the copies that the relay gives up at the same time. With the
	# last ones the relay again copies a table that the pipeline has sent, and doesn't want any more.
	foreach my $patterns ([ '(public|crm)\..*', 'public\.orders' ], [ 'public\.(orders|items)', '.*' ],
		[ 'public\.orders', '.*' ], [ 'public\..*', 'public\.orders' ])
	{
		$file->{source}{include} = $patterns->[0];
		$file->{pipelines} = { NAME => { include => $patterns->[1] } };
		ok(try_file($file, "include @$patterns"), 'the file is applied');
	}

	$file->{pipelines}{NAME_hashed} = { include => 'public\.orders', column_rules => make_rules([ '.*\.(card|note|phone)', 'hash' ]) };
	ok(try_file($file, 'a pipeline with hashes'), 'the file is applied');
	delete $file->{pipelines}{NAME_hashed};
	$file->{kafka}{mask_key} = 'c' x 32;
	ok(try_file($file, 'a new secret') && $is_repaired{"${name}_hashed reads public.orders"},
		'the plan announces the repair in a pipeline that the file lacks');
	$container->kill_all;
}
done_testing();
