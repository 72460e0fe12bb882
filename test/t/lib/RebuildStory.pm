# Rebuilds topics under a real sink and under writers: for more partitions, a wider key, a new primary key and a late
# mask. The sink takes a step only for the new key. Beside the methods of SinkStory.pm it has this one:
#
#   replace_key($migrate)    stops reading, calls $migrate, gives its table "prices" the key "id", and reads on
package RebuildStory;

use strict;
use warnings;

use Exporter qw(import);
use KafkaRequest ();
use SinkStory qw(run_story);
use Test::More;
use TransactionalKafka;

our @EXPORT = qw(run_rebuild_story);

sub set_table
{
	my ($story, $table, $options) = @_;

	return query($story->{sender}, "SELECT kafka.set_table('$story->{name}', '$table', '$options')");
}

sub rebuild
{
	my ($story, $table, $is_forced) = @_;

	return query($story->{sender}, "CALL kafka.rebuild('$story->{name}', '$table', force => " . ($is_forced ? 'true)' : 'false)'))
	  unless $story->{container};
	my $output = $story->{container}->run_script([ 'rebuild', $story->{name}, $table, '--yes', $is_forced ? '--force' : () ]);

	return like($output, qr/^0: .*is rebuilt/s, "kafka-relay rebuilds the topic of $table");
}

sub migrate
{
	my ($story, $sql) = @_;

	query($story->{source}, $sql);
	ManagedSource::catch_up($story->{sender}) if $story->{container};
	return $story->await_writes;
}

sub read_topic
{
	my ($story, $table) = @_;

	return Kcat::kcat_read($story->{broker}, "$story->{name}.public.$table", format => '%k %s\n');
}

sub hide_faxes
{
	my ($story) = @_;
	my $faxes;

	query($story->{source}, q(UPDATE orders SET fax = 'secret-fax'));
	$story->await_equality('with a value in clear');
	set_table($story, 'orders', '{"mask": {"fax": {"replace": "hidden"}}}');
	rebuild($story, 'orders');
	unlike(read_topic($story, 'orders'), qr/secret-fax/, 'the topic has lost the clear values');
	eval {
		wait_until
		{
			my %seen = map { $_->{fax} // 'null' => 1 } @{ $story->{sink}->read_rows('orders') };
			($faxes = join ' ', sort keys %seen) eq 'hidden';
		}
		'the masked values';
	};
	is($faxes, 'hidden', 'the sink has only masked values');
	return is(join(', ', grep { !/^orders fax\|/ } $story->list_differences), '', 'all other values equal the source');
}

sub tell_story
{
	my ($story) = @_;
	my $topic = "$story->{name}.public.orders";

	$story->create_source;
	$story->meet_event('the first snapshot', sub { $story->start_pipeline; $story->await_pipeline; $story->{sink}->start($story) });
	$story->meet_event('more partitions',
		sub { set_table($story, 'orders', '{"topic_partitions": 5}'); rebuild($story, 'orders') });
	is({ KafkaRequest::count_partitions($story->{broker}, $topic) }->{$topic}, 5, 'the topic has five partitions');
	$story->meet_event('a key that has become bigint',
		sub { migrate($story, 'ALTER TABLE prices ALTER sku TYPE bigint'); rebuild($story, 'prices') });
	$story->meet_event('a new primary key', sub {
		$story->{sink}->replace_key(sub {
			migrate($story, 'ALTER TABLE prices DROP CONSTRAINT prices_pkey, ADD UNIQUE (sku), ADD id bigserial PRIMARY KEY');
			rebuild($story, 'prices', 1);
		});
	});
	hide_faxes($story);
	is($story->{sink}->find_error, undef, 'the sink still runs');
	return is(query($story->{sender}, 'SELECT state, (SELECT count(*) FROM kafka.warnings) FROM kafka.pipelines'),
		'running|0', 'the pipeline runs without a warning');
}

sub run_rebuild_story
{
	my ($sink, @setups) = @_;

	return run_story(\&tell_story, $sink, @setups);
}

1;
