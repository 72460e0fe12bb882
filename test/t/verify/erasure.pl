# A deleted row leaves the broker's files: by Kafka's own cleaner, with seconds in place of days, although its partition
# gets no further record; and at once by kafka.rebuild(). Each case runs in the server and through a relay.
use strict;
use warnings;

use ManagedSource;
use PostgreSQL::Test::Utils qw(slurp_file);
use Rebuild qw(list_ops call_rebuild);
use Test::More;
use TransactionalKafka;

my $broker = start_broker('erasure',
	qw(log.retention.ms=3000 log.retention.check.interval.ms=300 log.cleaner.backoff.ms=200 log.segment.delete.delay.ms=100));
my $server = new_node('main');
my @sides  = (
	{ name => 'erased',         source => $server,              node => $server },
	{ name => 'erased_relayed', source => new_source('source'), node => new_node('relay') });

# Returns the words that the files of a topic have. The cleaner may replace a file meanwhile, so that reads them again.
sub search_files
{
	my ($topic, @words) = @_;
	my $bytes;

	wait_until
	{
		my $pattern = $broker->directory . "/data/$topic-*/*.log*";
		my @files   = glob $pattern;

		$bytes = eval { join '', map { slurp_file($_) } @files };
		defined $bytes && "@files" eq join ' ', glob $pattern;
	}
	"the files of $topic";
	return join ' ', grep { index($bytes, $_) >= 0 } @words;
}

sub is_left
{
	my ($topic, $name) = @_;
	my $found;

	eval { wait_until { ($found = search_files($topic, qw(ann-key ann-value bob-value))) eq 'bob-value' } 'the erasure' };
	return is($found, 'bob-value', $name);
}

sub await_sent
{
	my ($side) = @_;

	catch_up($side->{node}) if $side->{node} != $side->{source};
	return settle($side->{node}, $side->{name});
}

foreach my $side (@sides)
{
	create_server($side->{node}, broker => $broker->address,
		options => { 'compression.type' => 'none', 'topic.metadata.refresh.interval.ms' => 1000 });
	query($side->{source}, "CREATE TABLE $_ (id text PRIMARY KEY, v text); "
		  . "INSERT INTO $_ VALUES ('ann-key', 'ann-value'), ('bob-key', 'bob-value')")
	  foreach qw(cleaned kept);
	if ($side->{node} != $side->{source})
	{
		create_relay($side->{node}, 'erased', $side->{source});
		catch_up($side->{node});
	}

	# Whatever the brokers' retention is, a tombstone stays for at least a week, and the cleaner comes after days.
	create_pipeline($side->{node}, $side->{name}, tables => [qw(cleaned kept)],
		options => { topic_partitions => 1, tables => {
			cleaned => { topic_config => { 'delete.retention.ms' => 1000, 'max.compaction.lag.ms' => 6000, 'segment.ms' => 1000 } },
			kept    => { topic_config => { 'retention.ms' => -1 } } } });
	query($side->{source}, "DELETE FROM $_ WHERE id = 'ann-key'") foreach qw(cleaned kept);
	await_sent($side);
}

foreach my $side (@sides)
{
	my ($name, $node) = @$side{qw(name node)};

	is(query($node, "SELECT found FROM kafka.check('kafka', '$name') WHERE item = 'erasure'") =~ s/.*: //r,
		"$name.public.kept", "$name: check() names the topic without a deadline");
	is(search_files("$name.public.kept", qw(ann-key ann-value)), 'ann-key ann-value', "$name: that topic keeps the row");
	like(call_rebuild($node, "'$name', 'kept'"), qr/is rebuilt/, "$name: the topic is rebuilt");
	is(list_ops("$name.public.kept", broker => $broker->address), 'rbob', "$name: consumers read only the living row");
	is_left("$name.public.kept", "$name: the rebuild takes the deleted row out of the files");
	is_left("$name.public.cleaned", "$name: the cleaner takes it out of a partition that gets no further record");
	is(list_ops("$name.public.cleaned", broker => $broker->address), 'rbob', "$name: consumers see no marker");
}

# These topics don't exist, so check() goes by the settings that they would get.
sub list_undated
{
	my ($options) = @_;

	return query($server, "SELECT found FROM kafka.check('usual', 'planned', '{cleaned}', options => '$options') "
		  . "WHERE item = 'erasure'");
}

create_server($server, name => 'usual');
is(list_undated('{}'), '', "a default topic has its deadline on brokers with Kafka's defaults");
is(list_undated('{"tombstones": false}'), '', 'a topic without tombstones expires by default');
like(list_undated('{"tombstones": false, "topic_config": {"cleanup.policy": "compact", "max.compaction.lag.ms": 1000}}'),
	qr/no tombstone.*: planned.public.cleaned$/, 'a compacted topic without tombstones has no deadline');
like(list_undated('{"topic_config": {"retention.ms": 3000000000}}'), qr/more than 30 days.*: planned.public.cleaned$/,
	'a long retention is named');

done_testing();
