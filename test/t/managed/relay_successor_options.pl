# Each option of a pipeline or table needs a decision: must the pipeline of a new relay have it like the lost one?
use strict;
use warnings;

use File::Basename qw(dirname);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

# kafka.relay_list_shared_options() has the options that a successor must share. Here are all others, by their reasons.
my %others = (
	'its effect on each table is compared' => [qw(columns exclude include mask topic where)],
	'it is inherited, and compared only if it is given' => [qw(continue_source progress_topic transactional_id_prefix)],
	'it is inherited, and the forms of keys are compared' => [qw(source_defaults)],
	'it is a remedy, which the user may have set by SQL' =>
	  [qw(cut_large_values ignore_warnings register_schemas undeliverable)],
	'it only concerns later snapshots, repairs and migrations' => [
		qw(auto_delete auto_repair expect follow resend_history resend_shared_keys set_replica_identity snapshot)
	],
	'it changes no record' => [
		qw(checkpoint_interval checkpoint_max_bytes checkpoint_max_records checkpoint_timeout compact_topics
		  compression create_topics hosts max_concurrent_checkpoints retained_checkpoints standby_confirms
		  tolerable_failed_checkpoints topic_config topic_partitions topic_replication_factor transaction_timeout)
	],
	'a relay refuses it' => [qw(origin)]);

my $node  = new_node('main');
my $specs = slurp_file(dirname(__FILE__) . '/../../../src/options/options.c');
my %options = map { $_ => 1 } map { /^\t\{"(\w+)", OPTION_/mg } $specs =~ /(?:pipeline|table)_specs\[\] = (.*?)^\};/msg;

create_server($node);
my @shared = split /\n/, query($node, 'SELECT name FROM kafka.relay_list_shared_options()');
is_deeply([ sort @shared, map { @$_ } values %others ], [ sort keys %options ], 'each option has exactly one decision');

# Returns in what a pipeline with the second options differs from a lost one, whose note has these fields.
sub list_differences
{
	my ($lost, $own, $fields) = @_;

	return query($node, <<"SQL");
BEGIN;
INSERT INTO kafka.relay_lost_note VALUES (jsonb_build_object('is', 'pipeline', 'pipeline', 'p',
	'options', kafka.relay_digest_options('$lost')) || '$fields', true);
SELECT kafka.relay_list_differences(jsonb_populate_record(NULL::kafka.pipeline,
	'{"name": "p", "options": $own, "old_defaults": {"children": false}}'));
ROLLBACK;
SQL
}

is(list_differences('{"skip_unchanged": true}', '{"watermark_interval": "1s"}', '{"edition": 2}'),
	qq(had no option "watermark_interval"\nhad the option "skip_unchanged"),
	'options that the notes record must agree');
is(list_differences('{}', '{"skip_unchanged": true, "tombstones": false}', '{}'),
	'had no option "tombstones"', 'an option that the notes of 1.6 do not record is no difference');
is(list_differences('{"toast": "fetch"}', '{"toast": "fetch", "time_precision": "milliseconds"}', '{"edition": 2}'),
	'had no option "time_precision"', 'a relay of 1.7 did not have an option of a later release');
is(list_differences('{"cut_large_values": true}', '{}', '{"edition": 2}'), '', 'a remedy is no difference');
is(list_differences('{}', '{"children": false}', '{"edition": 2}'), '', 'an old default is no difference');

done_testing();
