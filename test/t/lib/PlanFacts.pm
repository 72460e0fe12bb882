# Finds what "kafka-relay apply" has done, from the relay's catalog and from Kafka's records, and what a plan has
# foretold. Both become lists of the same sentences, which a test compares.
#
# Each text column of the source must have the default 'value', and each table an "id".
package PlanFacts;

use strict;
use warnings;

use Exporter qw(import);
use JSON::XS ();
use KafkaRequest ();
use ManagedSource;
use TransactionalKafka;

our @EXPORT = qw(observe list_done list_foretold list_own_topics);

my $json = JSON::XS->new->canonical->allow_nonref;
my $last_id = 1;

my $READ_CATALOG = <<'SQL';
SELECT jsonb_build_object(
	'relay', (SELECT jsonb_build_object('include', include, 'exclude', exclude, 'store', store, 'confirm', confirm,
		'set_replica_identity', options -> 'set_replica_identity') FROM kafka.relay),
	'kafka', (SELECT jsonb_object_agg(option_name, option_value) FROM (SELECT srvoptions FROM pg_foreign_server
		UNION ALL SELECT umoptions FROM pg_user_mapping) o (options), pg_options_to_table(options)),
	'pipelines', (SELECT jsonb_object_agg(name, jsonb_build_object('options', options, 'tables', (
		SELECT coalesce(jsonb_object_agg(format('%s.%s', relnamespace::regnamespace, relname), jsonb_build_object(
			'topic', topic, 'options', (SELECT options FROM kafka.pipeline_table o
				WHERE (o.pipeline_id, o."table"::oid) = (p.pipeline_id, c.oid) AND dropped_at IS NULL))), '{}')
		FROM kafka.pipeline_tables t JOIN pg_class c ON c.oid = t."table" WHERE t.pipeline = p.name)))
		FROM kafka.pipeline p))
SQL

# A topic has the name of the relay at its beginning. Those with positions don't.
sub list_own_topics
{
	my ($name) = @_;

	return grep { /^\Q$name\E/ } sort(KafkaRequest::list_topics(broker()));
}

sub name_form
{
	my ($value) = @_;

	return !defined $value ? 'omitted' : $value eq 'value' ? 'in clear' : $value =~ /^[0-9a-f]{64}$/ ? 'hashed' :
	  index('value', $value) == 0 ? 'truncated to ' . length $value : 'replaced';
}

# Gives each table a new row, and returns the catalog with the form in which each column of that row has arrived.
# columns: the text columns of each table, and under the name of a partition those of its parent
sub observe
{
	my ($name, $source, $relay, $columns) = @_;

	# The new rows must not be a part of a snapshot.
	catch_up($relay);
	wait_until { !query($relay, 'SELECT 1 FROM kafka.snapshot WHERE finished_at IS NULL AND NOT cancelled') } 'snapshots';
	$last_id++;
	query($source, join ';', map { "INSERT INTO $_ (id) VALUES ($last_id)" } grep { !/_part$/ } keys %$columns);
	catch_up($relay);

	my $state = $json->decode(query($relay, $READ_CATALOG));
	foreach my $tables (map { $_->{tables} } values %{ $state->{pipelines} })
	{
		foreach my $table (keys %$tables)
		{
			my $topic = $tables->{$table}{topic};
			my @values = grep { $_ && $_->{after} } map { value($_) } consume($topic);
			my ($row) = grep { $_->{id} == $last_id } map { $_->{after} } @values;

			$row or die "topic $topic lacks row $last_id of table $table";
			$tables->{$table}{forms} = { map { $_ => name_form($row->{$_}) } @{ $columns->{$table} } };
			$state->{first_rows}{$topic} = grep { $_->{op} eq 'r' && $_->{after}{id} == 1 } @values;
		}
	}
	$state->{topics} = { map { $_ => 1 } list_own_topics($name) };
	return $state;
}

sub list_differing
{
	my ($old, $new) = map { $_ // {} } @_;
	my %keys = (%$old, %$new);

	return grep { $json->encode($old->{$_}) ne $json->encode($new->{$_}) } keys %keys;
}

sub list_done_to_table
{
	my ($table, $old, $new) = @_;

	return "loses $table" unless $new;
	return ("gets $table", "sends $table to $new->{topic}",
		map { "sends $table.$_ $new->{forms}{$_}" } keys %{ $new->{forms} })
	  unless $old;
	return (
		$old->{topic} ne $new->{topic} ? "sends $table to $new->{topic}" : (),
		(map { "sends $table.$_ $new->{forms}{$_}" } list_differing($old->{forms}, $new->{forms})),
		map { "changes $_ of $table" } list_differing($old->{options}, $new->{options}));
}

sub list_done_to_pipeline
{
	my ($name, $before, $after) = @_;
	my ($old, $new) = map { $_->{pipelines}{$name} } $before, $after;
	my %tables = (%{ $old ? $old->{tables} : {} }, %{ $new->{tables} });
	my @facts = !$old ? 'is created' :
	  map { "has $_ " . $json->encode($new->{options}{$_}) } list_differing($old->{options}, $new->{options});

	foreach my $table (keys %tables)
	{
		my $now = $new->{tables}{$table};

		push @facts, list_done_to_table($table, $old && $old->{tables}{$table}, $now);
		push @facts, "reads $table"
		  if $now && $after->{first_rows}{ $now->{topic} } > ($before->{first_rows}{ $now->{topic} } // 0);
	}
	return map { "$name $_" } @facts;
}

# The first state may be {}. The second one takes over the counts of the topics that no table has any more.
sub list_done
{
	my ($before, $after) = @_;

	$after->{first_rows} = { %{ $before->{first_rows} // {} }, %{ $after->{first_rows} // {} } };
	return [
		sort((!$before->{relay} ? 'relay is created' :
			  map { "relay has $_ " . $json->encode($after->{relay}{$_}) } list_differing($before->{relay}, $after->{relay})),
			(map { "kafka changes $_" } list_differing($before->{kafka}, $after->{kafka})),
			(map { "kafka gets topic $_" } list_differing($before->{topics}, $after->{topics})),
			map { list_done_to_pipeline($_, $before, $after) } keys %{ $after->{pipelines} }) ];
}

sub translate_pipeline_change
{
	my ($change, $columns, $joining) = @_;
	local $_ = "$change->{action} $change->{text}";

	return 'is created'     if /^add it is created$/;
	return "loses $1"       if /^remove table (\S+)$/;
	return "reads $1"       if /^add snapshot of table (\S+),/;
	return "sends $1 to $2" if /^change table (\S+), to (\S+)$/;
	return "sends $2.$1 $3" if /^change column "(\w+)" of table (\S+) is \w+: (.*) instead of/;
	return $joining->{"$change->{name} $2"} ? () : "changes $1 of $2" if /^change (\w+) of table (\S+): /;
	return "has $1 " . $json->encode($json->decode("$2")) if /^change (\w+): (.*)/;

	my ($table, $topic) = /^add table (\S+), to (\S+)$/ or return "has the unknown line: $_";
	my %forms = map { my ($form, @names) = split /: |, /; map { $_ => $form } @names } @{ $change->{details} };
	return ("gets $table", "sends $table to $topic", map { "sends $table.$_ $forms{$_}" } @{ $columns->{$table} });
}

sub list_foretold
{
	my ($plan, $columns) = @_;
	my @changes = grep { $_->{action} !~ /^(keep|warn)$/ } @{ $plan->{changes} };
	my %joining = map { $_->{action} eq 'add' && $_->{text} =~ /^table (\S+),/ ? ("$_->{name} $1" => 1) : () } @changes;
	my @facts = $plan->{creates_relay} ? 'relay is created' : ();

	foreach my $change (@changes)
	{
		my ($object, $text) = @$change{qw(object text)};

		push @facts,
			$object eq 'kafka' ? "kafka changes $text"
		  : $object eq 'relay' ? ($plan->{creates_relay} ? () : 'relay has ' . $text =~ s/: / /r)
		  : $text =~ /^topic (\S+)$/ ? "kafka gets topic $1"
		  :   map { "$change->{name} $_" } translate_pipeline_change($change, $columns, \%joining);
	}
	return [ sort @facts ];
}

1;
