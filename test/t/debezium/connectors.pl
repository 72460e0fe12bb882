# Runs configurations of connectors in Debezium, each beside the pipeline that kafka.from_debezium() makes of it, and
# compares their records. Those of test/programs/oracle/connectors must match.
#
# With TK_CONNECTORS (see test/run/connectors) it takes the configurations of that folder, which may also be refused,
# and leaves the scripts, the records and a report there. A file NAME.sql replaces the generated script.
#
# With TK_DEBEZIUM_1 (make debezium-1.9) Debezium is of version 1.9, and the default folder is test/programs/oracle/1.9.
#
# Configurations share the names of topics, slots and publications. So they run one after the other, each in a new
# database, and on a broker of this test whose topics are deleted in between.
use strict;
use warnings;

use ConnectorConfig
  qw(expand_cloud_template rename_old_options restore_old_options confine_connector confine_addresses
  uses_avro uses_json_schema);
use ConnectorRecords qw(compare_records format_record);
use ConnectorTables qw(plan_tables);
use ConnectWorker;
use Encode qw(encode);
use File::Basename qw(basename dirname);
use File::Glob qw(bsd_glob);
use JSON::XS ();
use KafkaRequest ();
use List::Util qw(head);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use SchemaRegistry;
use Test::More;
use TransactionalKafka;

# Several partitions need a new broker. In the short tier takeover_debezium.pl compares partitions with Debezium's, and
# sql/from_debezium.sql has the options of the configurations that are left out.
my $is_old = $ENV{TK_DEBEZIUM_1};
my $thorough = is_check_all() || $ENV{TK_CONNECTORS} || $is_old;
my $partitions = $thorough ? 3 : 1;
my %left_out = map { $_ => 1 }
  $thorough ? () : qw(archive cloud_v2 dropped_fields ignored_names json_schema kept_fields old_names outbox_headers
  tenants tenants_avro tenants_unwrapped);
my $database = 'shop';
my $timeout = $PostgreSQL::Test::Utils::timeout_default;
my $folder = $ENV{TK_CONNECTORS} || dirname(__FILE__) . '/../../programs/oracle/' . ($is_old ? '1.9' : 'connectors');
my $results = $ENV{TK_CONNECTORS} ? "$folder/results" : $PostgreSQL::Test::Utils::log_path;

local $ENV{PGCLIENTENCODING} = 'UTF8';
my $worker = ConnectWorker->new(debezium_1 => $is_old);
my $broker = start_broker('connectors', $thorough ? "num.partitions=$partitions" : ())->address;
my $node = new_node('main', "listen_addresses = '127.0.0.1'\n");
my $registry;

sub run_sql { my ($sql) = @_; return query($node, $sql, database => $database); }

sub list_topics { return grep { !/^__(?:consumer_offsets|transaction_state)$/ } KafkaRequest::list_topics($broker); }

sub keep_result
{
	my ($case, $suffix, @lines) = @_;

	append_to_file("$results/$case->{name}.$suffix", join '', @lines);
	return;
}

sub keep_records
{
	my ($case, $side, @records) = @_;

	foreach my $part (grep { uses_avro($case->{properties}, $_) } qw(key value))
	{
		$_->{$part} = $worker->describe_avro($registry->url, $_->{$part})
		  foreach grep { ($_->{$part} // '') =~ /^\0/ } @records;
	}
	keep_result($case, $side, map { format_record($_) } @records);
	$case->{$side} = \@records;
	return;
}

# Runs a step of one side, "debezium" or "pipeline", unless that side has failed. The other side goes on, because a
# refusal is a result also if Debezium can't run the configuration.
sub attempt
{
	my ($case, $side, $step) = @_;

	return if $case->{errors}->{$side} || eval { $step->($case); 1 };
	die $@ if $@ =~ /^(?:the test ran for|killed by)/;
	$case->{errors}->{$side} = $@ =~ s/\s*\bwith sql '.*//sr =~ s/\s+/ /gr;
	return;
}

sub start_connector
{
	my ($case) = @_;
	my $properties = confine_connector($case->{properties}, $case->{registry});
	my $created = $properties->{'topic.creation.default.partitions'} // 0;

	$properties = restore_old_options(expand_cloud_template($case->{original}), $properties) if $is_old;
	run_sql('CREATE PUBLICATION ' . ($properties->{'publication.name'} // 'dbz_publication') . ' FOR ALL TABLES')
	  if lc($properties->{'publication.autocreate.mode'} // '') =~ /disabled|no_tables/;

	# With the slot that the configuration names, the script would take over from the connector.
	$worker->start($node, { %$properties, 'slot.name' => 'beside_the_pipeline' },
		database => $database, partitions => $created > 0 ? $created : $partitions);
	$worker->await_streaming;
	return;
}

sub translate
{
	my ($case) = @_;
	my $confined = confine_addresses($case->{original}, $case->{registry});
	my $text = $confined ? JSON::XS->new->utf8->canonical->encode($confined) : $case->{text};
	my ($script, $errors);

	$node->psql($database, "\\set VERBOSITY verbose\n"
		  . "SELECT kafka.from_debezium(convert_from('\\x" . unpack('H*', $text) . "', 'UTF8'), 'kafka')",
		stdout => \$script, stderr => \$errors) or return "$script\n";
	($case->{refusal}) = $errors =~ /ERROR:  0A000: .*?^DETAIL:  (.*?)\n(?:HINT|CONTEXT|LOCATION):/ms;
	die "$errors\n";
}

sub read_pipeline
{
	my ($case) = @_;

	return $worker->read_topics($broker, grep { $_ ne $case->{progress_topic} } list_topics());
}

sub await_pipeline
{
	my ($function) = @_;

	run_sql("SELECT kafka.$function(pipeline => pipeline, timeout => '${timeout}s') FROM kafka.pipelines") eq 't'
	  or die 'the pipeline is ' . run_sql(q(SELECT concat_ws(': ', state, reason) FROM kafka.pipelines)) . "\n";
	return;
}

# The extension comes after the connector's snapshot, as in real life, so that its tables aren't part of that.
sub start_pipeline
{
	my ($case) = @_;
	my $by_hand = "$folder/$case->{name}.sql";

	create_server($node, database => $database, broker => $broker,
		options => { $case->{registry} ? ('schema.registry.url' => $case->{registry}) : () });
	my $script = -e $by_hand ? slurp_file($by_hand) : translate($case);

	keep_result($case, 'script.sql', $script);
	run_sql($script);
	await_pipeline('wait_for_snapshots');
	$case->{progress_topic} = run_sql('SELECT progress_topic FROM kafka.pipelines');
	$case->{in_snapshot}->{"@$_{qw(topic partition offset)}"} = 1 foreach read_pipeline($case);
	return;
}

sub finish_pipeline
{
	my ($case) = @_;

	await_pipeline('wait_for');
	my @records = read_pipeline($case);

	$_->{phase} = $case->{in_snapshot}->{"@$_{qw(topic partition offset)}"} ? 'snapshot' : 'changes' foreach @records;
	if (uses_json_schema($case->{properties}))
	{
		$_->{value} =~ s/^\0.{4}//s or die "a value has no schema id\n" foreach grep { defined $_->{value} } @records;
	}
	keep_records($case, 'pipeline', @records);
	return;
}

sub clean_up
{
	note "stopping the connector: $@" if !eval { $worker->stop; 1 };
	if (run_sql(q(SELECT to_regclass('kafka.pipelines'))))
	{
		run_sql('CALL kafka.drop_pipeline(' . quote($_) . ', force => true)')
		  foreach split /\n/, run_sql('SELECT pipeline FROM kafka.pipelines');
	}
	query($node, "DROP DATABASE $database WITH (FORCE)");
	foreach my $topic (list_topics())
	{
		KafkaRequest::delete_topic($broker, $topic);
		wait_until { KafkaRequest::partition_error($broker, $topic, 0) } "topic $topic to be deleted";
	}
	return;
}

# Returns the text with the properties of a KafkaConnector, or of a list of ?expand=info with one connector.
sub unwrap_configuration
{
	my ($text) = @_;
	my $json = JSON::XS->new->utf8;
	my $object = eval { $json->decode($text) } // return $text;
	my ($spec, @entries) = ($object->{spec}, grep { ref eq 'HASH' && $_->{info} } values %$object);

	return $json->encode({ %{ $spec->{config} }, 'connector.class' => $spec->{class} }) if $spec;
	return @entries == 1 ? $json->encode($entries[0]->{info}) : $text;
}

# Debezium 3.7 would ignore or refuse these properties, so it has run with others in their place.
sub describe_rewriting
{
	my ($case) = @_;
	my ($original, $run) = map { $_ // {} } @$case{qw(original properties)};
	my @names = grep { defined $original->{$_} && $original->{$_} ne ($run->{$_} // "\0") } sort keys %$original;

	return @names && !$is_old ? ' (rewritten for Debezium 3.7: ' . join(', ', @names) . ')' : '';
}

my $write_comments = q(
	SELECT format('COMMENT ON TABLE %s IS %3$L; COMMENT ON COLUMN %1$s.%2$I IS %3$L;', relid::regclass, attname, 'x')
	FROM pg_stat_user_tables JOIN pg_attribute ON attrelid = relid AND attnum > 0);

sub run_case
{
	my ($case) = @_;

	$case->{original} = $worker->parse_configuration(unwrap_configuration($case->{text}));
	$case->{properties} = rename_old_options(expand_cloud_template($case->{original}));
	$case->{registry} = ($registry //= SchemaRegistry->new)->url
	  if uses_json_schema($case->{properties}) || grep { uses_avro($case->{properties}, $_) } qw(key value);
	my ($tables, $changes) = map { encode('UTF-8', $_) } plan_tables($case->{properties});

	keep_result($case, 'tables.sql', $tables, "-- the connector and the pipeline start\n", $changes);
	run_sql($tables);
	run_sql(run_sql($write_comments)) if $case->{properties}->{'include.schema.comments'};
	attempt($case, debezium => \&start_connector);
	attempt($case, pipeline => \&start_pipeline);
	run_sql($changes);
	attempt($case, debezium => sub { keep_records($case, 'debezium', $worker->catch_up) });
	attempt($case, pipeline => \&finish_pipeline);
	return;
}

# Returns the verdict and its reason.
sub judge_case
{
	my ($case) = @_;
	my $errors = $case->{errors};

	return ('refused', $case->{refusal} =~ s/\n/ /gr) if $case->{refusal};
	return ('fails', join '; ', map { "$_: $errors->{$_}" } sort keys %$errors) if %$errors;
	my @differences = compare_records($case->{properties}, @$case{qw(debezium pipeline)});

	keep_result($case, 'differences', map { "$_\n" } @differences) if @differences;
	return ('differs', join "\n    ", 'in ' . @differences . ' places', head(3, @differences)) if @differences;
	return ('fails', 'no change has become a record') if !grep { $_->{phase} eq 'changes' } @{ $case->{debezium} };
	return ('matches', @{ $case->{debezium} } . ' records');
}

my (%verdicts, $matching);
foreach my $file (bsd_glob("$folder/*.{json,properties}"))
{
	my $case = { name => basename($file) =~ s/\.\w+$//r, text => slurp_file($file), errors => {} };

	next if $left_out{ $case->{name} };
	query($node, "CREATE DATABASE $database TEMPLATE template0 ENCODING 'UTF8'");
	attempt($case, test => \&run_case);
	clean_up();

	my ($verdict, $reason) = judge_case($case);
	my $line = "$case->{name} $verdict: $reason" . describe_rewriting($case);

	$verdicts{$verdict}++;
	$matching //= $case if $verdict eq 'matches';
	append_to_file("$results/report", "$line\n");
	ok($verdict eq 'matches' || ($verdict eq 'refused' && $ENV{TK_CONNECTORS}), $line);
}
append_to_file("$results/report",
	join(', ', map { "$_: " . ($verdicts{$_} // 0) } qw(matches refused differs fails)) . "\n");
ok(%verdicts, 'there are configurations');

# The comparison notices a change in each part of a record.
if ($matching)
{
	my @records = @{ $matching->{pipeline} };
	my ($index) = grep { $records[$_]{phase} eq 'changes' && defined $records[$_]{key} } 0 .. $#records;
	my %damages = (topic => 'other', partition => 99, key => '{}', headers => [ [ 'other', '' ] ], value => '{}');

	foreach my $part (sort keys %damages)
	{
		local $records[$index] = { %{ $records[$index] }, $part => $damages{$part} };
		my @differences = compare_records($matching->{properties}, $matching->{debezium}, \@records);

		ok(scalar @differences, "another $part differs");
	}
}
done_testing();
