# Follows the hints of "kafka-relay status" as they are printed: a shell runs each command, and each setting is merged
# into the file. The cases are those of unstored_hints.pl. test/unit/relay/test_remedies.py covers all kinds and states.
use strict;
use warnings;

use Container;
use File::Basename qw(dirname);
use HintCases qw(list_relay_cases);
use Hints qw(list_statements);
use IPC::Run ();
use JSON::PP qw(decode_json);
use KafkaRequest ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use Time::HiRes qw(time);
use TransactionalKafka;

my $source = new_source('source');
my ($container, $file, $pipeline, %in);

sub at_source { return query($source, $_[0], %in); }
sub run       { return $container->run_script([@_]); }
sub await_relay { return catch_up($container->{node}); }
sub read_status { return ($container->run_json('status'))[1]; }
sub save_file   { return $container->write_file(JSON::PP->new->canonical->pretty->encode($file)); }

sub merge
{
	my ($base, $over) = @_;

	foreach my $key (keys %$over)
	{
		my $value = $over->{$key};

		if    (!defined $value)        { delete $base->{$key} }
		elsif (ref $value eq 'HASH')   { merge($base->{$key} //= {}, $value) }
		elsif ($key eq 'column_rules') { unshift @{ $base->{$key} }, @$value }
		elsif ($key eq 'store')        { $base->{$key} = ref($base->{$key} // \0) ? $value : "$base->{$key}|$value" }
		else                           { $base->{$key} = $value }
	}
	return;
}

sub apply_setting
{
	my ($setting) = @_;

	merge($file, $setting);
	save_file();
	my $result = run('apply');
	$result = $container->allow($result) if $result =~ /apply --allow/;
	$result =~ /^0: / or die $result;
	return;
}

sub parse_yaml
{
	my ($line) = @_;
	local $ENV{PYTHONPATH} = dirname(__FILE__) . '/../../../build/relay';

	IPC::Run::run([ 'python3.15', '-c', 'import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin)))' ],
		\$line, \my $json) or die "no YAML: $line";
	return decode_json($json);
}

# A user would answer the question. The exit codes 4 and 5 say that a topic isn't proved equal yet.
sub run_command
{
	my ($line) = @_;
	my $result = $container->run_shell($line =~ /^kafka-relay (?:rebuild|repair|resync|recreate)\b/ ? "$line --yes" : $line);

	$result =~ /^[045]: / or die "$line: $result";
	return;
}

# Returns the lines of the hint below the message that matches, or nothing.
sub find_hint
{
	my ($status, $message) = @_;

	return $status =~ /^(?:WARNING|NOTICE):  $message.*\n(?:DETAIL: .*\n)?HINT:  (.*\n(?: {7}.*\n)*)/m ? $1 : ();
}

sub follow
{
	my ($hint, $placeholder) = @_;

	note "following: $hint";
	$hint =~ s/<(?:columns?|bytes)>/$placeholder/g if $placeholder;
	foreach my $line (split /\n/, $hint)
	{
		if    ($line =~ /^ {9}(kafka-relay .*)/) { run_command($1) }
		elsif ($line =~ /^ {9}(.*)/)             { apply_setting(parse_yaml($1)); await_relay() }
		elsif ($line =~ /\bkafka\.\w/)           { die "the hint sends the user to SQL: $line" }
		elsif ($line =~ /at the source/i)        { at_source(s/ at the source$//r) foreach list_statements($line) }
	}
	return;
}

sub follow_message
{
	my ($message, $placeholder) = @_;

	return follow((wait_until { find_hint(run(qw(status --all)), $message) } "the hint of $message"), $placeholder);
}

sub start_container
{
	my ($name, $settings, %server) = @_;

	$container->kill_all if $container;
	$pipeline  = $name;
	$container = Container->new($name, {%server});
	$file      = { name => $name, kafka => { 'bootstrap.servers' => broker() },
		source => { url => address_of($source, $in{database} // 'postgres'), include => 'public\..*' } };
	merge($file, $settings);
	save_file();
	$container->start;
	wait_until { $container->read_log =~ /agree with the file/ } sub { 'the start: ' . run('health') };
	return await_relay();
}

sub fill_in
{
	my ($case, $sql) = @_;

	return $sql =~ s/%s/'%p', '%t'/gr =~ s/%p/$pipeline/gr =~ s/%t/$case->{name}/gr;
}

sub topic_of { return $_[0]{name} =~ /^tenant/ ? "$pipeline.tenants" : "$pipeline.public.$_[0]{name}"; }

# The file would undo an option that SQL has reset.
sub provoke
{
	my ($case) = @_;

	return $case->{provoke}->(topic_of($case)) if ref $case->{provoke};
	foreach my $sql (split /(SELECT kafka\.[^;]*);?/, fill_in($case, $case->{provoke} // ''))
	{
		if ($sql =~ /set_table.*'(\{.*)'/)
		{
			apply_setting({ pipelines => { $pipeline => { tables => { "public.$case->{name}" => decode_json($1) } } } });
		}
		elsif ($sql =~ /^SELECT kafka\./) { await_relay(); query($container->{node}, $sql) }
		elsif ($sql =~ /\w/)              { at_source($sql) }
	}
	return;
}

sub find_warning
{
	my ($warnings, $case) = @_;
	my $table = $case->{kind} eq 'table_gone' ? qr/^\d+$/ : qr/^public\.$case->{name}(?:_now)?$/;

	return (grep { $_->{kind} eq $case->{kind} && $_->{table} =~ $table } @$warnings)[0];
}

# Takes the steps that the hint leaves to the user, and then the printed ones.
sub follow_warning
{
	my ($status, $warning, $case) = @_;
	my $hint = find_hint($status, quotemeta qq(pipeline "$pipeline", $warning->{kind}: $warning->{reason})) // return;

	foreach my $step (grep { ref eq 'ARRAY' && !ref $_->[1] } $case ? @{ $case->{ways}[0] } : ())
	{
		$hint =~ /(?:$step->[0])[^.]* at the source/ or die "the hint lacks $step->[0]: $hint";
		at_source(fill_in($case, $step->[1]));
		await_relay();
	}
	return follow($hint, $warning->{kind} eq 'unmasked_copy' ? 'new_v' : 'id');
}

sub try_cases
{
	my ($name, $more, $server, @cases) = @_;

	$pipeline = $name;
	my %policy_of = map { (topic_of($_) => $_->{only} // 'compact') } @cases;
	create_topic($_, { 'cleanup.policy' => $policy_of{$_} }) foreach keys %policy_of;
	at_source(join ';', map { fill_in($_, $_->{create}) } @cases);
	start_container($name, { source => { store => \0, set_replica_identity => \0 }, pipelines => { $name => {
		%$more, topic_partitions => 1, auto_repair => 'off',
		include     => 'public\.(' . join('|', map { $_->{name} } @cases) . ')(_now)?',
		topic_rules => [ { pattern => '.*[.]tenant_.*', topic => "$name.tenants", shared => \1 } ],
		tables      => { map { ("public.$_->{name}" => $_->{options}) } grep { $_->{options} } @cases } } } }, %$server);
	provoke($_) foreach @cases;
	await_relay();

	my $warnings;
	wait_until { $warnings = read_status()->{warnings}; !grep { !find_warning($warnings, $_) } @cases }
	sub { 'the warnings of ' . join ' ', map { $_->{name} } grep { !find_warning($warnings, $_) } @cases };
	my %case_of = map { (find_warning($warnings, $_) => $_) } @cases;

	# A hint tells of one partition at a time, and a remedy can bring another warning, as a new key does.
	foreach my $round (1 .. 4)
	{
		my $status = run(qw(status --all));

		follow_warning($status, $_, $round == 1 && $case_of{$_}) foreach @$warnings;
		await_relay();
		last unless @{ $warnings = read_status()->{warnings} };
	}
	is(join(' ', map { "$_->{table}:$_->{kind}" } @$warnings), '', "$name: the hints settle all warnings");
	my %result_of = map { ($_->{table} =~ s/^public\.|_now$//gr => $_->{result}) }
	  @{ ($container->run_json('verify'))[1]{tables} };
	is($result_of{ $_->{name} } // '', $_->{result}, "$_->{name}: the result of verify") foreach @cases;
	return;
}

#
# Odd names, hidden keys, states, and the file on disk
#
my @odd = ('a b', q(it's), 'Q"uote', '$(touch pasted)`touch pasted`', '${HOME};!\\', "two\nlines", '-x.y');
sub quote_name { return '"' . $_[0] =~ s/"/""/gr . '"'; }

at_source(join ';', map { 'CREATE TABLE ' . quote_name($_) . ' (id int PRIMARY KEY, v text)' } @odd, 'docs');
at_source(join ';', map { 'INSERT INTO ' . quote_name($_) . ' VALUES (1)' } @odd, 'docs');
start_container('odd', { pipelines => { odd => { topic_partitions => 1, auto_repair => 'off',
	column_rules => [ { pattern => '.*[.](v|secret)', mask => 'omit' } ] } } });
at_source('TRUNCATE ' . join ', ', map { quote_name($_) } @odd);
await_relay();
my $status = run(qw(status --all));
my @commands = $status =~ /^ {9}(kafka-relay repair .*)/mg;
is(scalar @commands, scalar @odd, 'each table with an odd name has its command');
run_command($_) foreach @commands;
is_deeply(read_status()->{warnings}, [], 'a shell passes each odd name on');
ok(!-e "$container->{folder}/pasted", 'a shell runs no part of a name');

at_source(q(CREATE TABLE "k$(x) 'y" (secret int PRIMARY KEY); INSERT INTO "k$(x) 'y" VALUES (1)));
follow_message('pipeline "odd", not_sent: .*secret');
my ($keyed) = grep { $_->{table} =~ /k\$/ } @{ read_status()->{tables} };
is_deeply([ @$keyed{qw(snapshot warnings)} ], [ 'done', [] ], 'the printed rule lets a hidden key pass');

my $differs = qr/^WARNING:  the file differs from the applied one/m;
unlike(run('status'), $differs, 'an applied file gives no warning');
$container->write_file('# a comment' . "\n" . JSON::PP->new->encode($file));
unlike(run('status'), $differs, 'comments and the order of keys are no difference');
$container->write_file('name: [');
like(run('status'), qr/^0: healthy.*$differs\nDETAIL:  relay.yaml/s, 'a file that is not YAML differs');
$file->{kafka}{'linger.ms'} = 7;
save_file();
ok(read_status()->{file}{differs}, 'a changed value is a difference');
apply_setting({});
is(read_status()->{file}{differs}, JSON::PP::false, 'apply ends the difference');

sub drop_slot
{
	return wait_until { at_source(q(SELECT pg_drop_replication_slot(slot_name), 1 FROM pg_replication_slots
		WHERE slot_name = 'kafka_relay_odd' AND NOT active)) } 'the slot to be free';
}

sub follow_state
{
	my ($kind, $state) = @_;

	follow_message(qq($kind "odd" is $state));
	return $container->health_becomes(qr/^0: healthy\nrelay "odd": running.*\npipeline "odd": running/,
		"the hint ends the state $state of the $kind");
}

run(qw(pause odd));
follow_state('pipeline', 'stopped');
run('sql', 'ALTER SUBSCRIPTION kafka_relay_odd DISABLE');
follow_state('relay', 'stopped');

run('sql', 'ALTER SUBSCRIPTION kafka_relay_odd DISABLE');
drop_slot();
follow_state('relay', 'slot_lost');

at_source(q(ALTER TABLE docs ADD body text; INSERT INTO docs
	SELECT 2, '', string_agg(md5(i::text), '') FROM generate_series(1, 270000) i));
my $hint = wait_until { find_hint(run('status'), 'pipeline "odd" is failed') } 'the failure';
run_command($hint =~ /^ {9}(kafka-relay sql .*skip.*)/m);
$container->health_becomes(qr/^0: healthy/, 'the hint skips a record that is too large');

at_source(q(INSERT INTO docs SELECT 3, '', string_agg(md5(i::text), '') FROM generate_series(1, 270000) i));
$status = wait_until { (run('status') =~ /(.*pipeline "odd" is failed.*)/s)[0] } 'the failure';
my ($topic, $limit) = $status =~ /--topic (\S+) --add-config max.message.bytes=(\d+)/ or die $status;
KafkaRequest::alter_topic(broker(), $topic, 'max.message.bytes' => $limit) == 0 or die 'the limit stays';
wait_until { KafkaRequest::topic_setting(broker(), $topic, 'max.message.bytes') == $limit } 'the limit';
follow(find_hint($status, 'pipeline "odd" is failed') =~ s/.*\n.*skip.*\n//r, $limit);
is(scalar(grep { ($_->{payload} // '') =~ /"id":3,/ } consume($topic)), 1, 'the hint lets a large record pass');

# Returns the parts of the hint for the original source, and for a clone.
sub lose_slot
{
	$container->lose_volume;
	drop_slot();
	$container->start;
	$container->log_shows(qr/agree with the file/, 'a successor without the slot applies the file');
	return split /^(?= +If the source is a clone)/m,
	  wait_until { find_hint(run('status'), 'pipeline "odd" is \w+\nDETAIL: .*forget_lost') } 'the hint';
}

($hint) = lose_slot();
like($hint, qr/^If the source is the original/, 'the hint for a missing slot proposes no code');
follow($hint);
$container->health_becomes(qr/^0: healthy\n(?!.*sends nothing)/s, 'the hint lets a successor go on without the slot');
await_relay();
await_notes($source);
(undef, $hint) = lose_slot();
merge($file, { pipelines => { odd => { topic_prefix => 'cloned', topic_config => { 'max.message.bytes' => $limit } } } });
save_file();
my ($removal, $beginning) = $hint =~ /^ {9}(kafka-relay .*)/mg;
$container->run_shell("$removal --yes >clean.sql") =~ /^0: / or die "$removal has failed";
$source->safe_psql('postgres', slurp_file("$container->{folder}/clean.sql"));
run_command($beginning);
await_relay();
is(scalar(() = consume('cloned.public.k__x___y')), 1, 'the hint for a clone begins anew in other topics');

is(run('sql', q(SELECT 1, NULL, '100%'; SELECT 2)), "0: 1\t\t100%\n2\n", 'sql prints the rows');
like(run('sql', 'SELEC'), qr/^3: ERROR:  syntax error/, 'sql exits with 3 after an error');

#
# More tables than a screen has lines
#
my $many = by_tier(50, 500);
at_source(join ';', map { "CREATE TABLE many_$_ (id int PRIMARY KEY); INSERT INTO many_$_ VALUES (1)" } 1 .. $many);
await_relay();
at_source('CREATE TABLE many_keyless (id int); TRUNCATE ' . join ', ', map { "many_$_" } 1 .. $many);
await_relay();

# A scan would wait for this lock.
my $locker = $source->background_psql('postgres');
$locker->query_safe('BEGIN; LOCK ' . join ', ', 'docs', map { "many_$_" } 1 .. $many);
my $start = time;
$status = run('status');
note sprintf "status took %.2f s:\n%s", time - $start, $status;
$locker->quit;
cmp_ok($status =~ tr/\n//, '<', 40, "the status of $many tables fits on a screen");
like($status, qr/-\n odd +\| public.many_keyless +\| \(not sent\) +\| +\| not_sent\n/,
	'a table that is not sent is first');
like($status, qr/^\.\.\. and \d+ more, .*status --all/m, 'status says how to see the other tables');
is(scalar(() = run(qw(status --all)) =~ /^ odd +\| public.many_\d+ +\| cloned.public.many_\d+ +\| done/mg), $many,
	'--all lists each table with its topic and snapshot');
is(run('remove', '--yes', '--force', '--timeout', 1) =~ s/:.*//sr, 0, 'the relay is removed');

#
# The cases of all kinds, of which the short tier has a few. With a file, tables join and stay by "include", so
# not_sent and replaced need other causes.
#
my %differences = (
	rewritten => { kind => 'rewritten' },    # the file's "resend_history" is false
	not_sent => { create  => 'CREATE TABLE %t (id int NOT NULL UNIQUE); INSERT INTO %t VALUES (1)', provoke => undef },
	replaced => { provoke => 'DROP TABLE %t; CREATE TABLE %t (id int PRIMARY KEY); INSERT INTO %t VALUES (2)' });
my @cases = map { +{ %$_, %{ $differences{ $_->{name} } // {} } } } list_relay_cases();

%in = (database => 'cases');
query($source, 'CREATE DATABASE cases');
try_cases('cases', {}, {}, grep { !$_->{lossy} && ($_->{short} || is_check_all()) } @cases);

%in = (database => 'lossy');
query($source, q(CREATE DATABASE lossy ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0));
try_cases('lossy', { scalars => 'debezium' },
	{ POSTGRES_INITDB_ARGS => '--no-sync --auth=trust -E SQL_ASCII --locale=C' },
	grep { $_->{lossy} } @cases);

done_testing();
