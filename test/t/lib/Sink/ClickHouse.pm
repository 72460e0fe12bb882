# ClickHouse, by examples/sink_clickhouse. SinkStory.pm describes the methods.
package Sink::ClickHouse;

use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run ();
use JSON::XS ();

my $program = dirname(__FILE__) . '/../../../programs/sink/clickhouse/serve.py';
my $json    = JSON::XS->new->utf8->allow_nonref;

sub new { my ($class) = @_; return bless {}, $class; }
sub recipe { return 'sink_clickhouse'; }
sub needs_registry { return 0; }

sub run_sql
{
	my ($self, $sql) = @_;

	$self->{input} .= $json->encode($sql) . "\n";
	$self->{run}->pump until $self->{output} =~ /\n\z/;
	my $answer = $json->decode(substr $self->{output}, 0, length $self->{output}, '');
	die "ClickHouse: $answer->{error}\n" if $answer->{error};
	return $answer->{rows};
}

sub start
{
	my ($self, $story) = @_;
	local $ENV{PYTHONPATH} = "$ENV{TK_SINKS}/clickhouse";

	@$self{qw(story input output)} = ($story, '', '');
	$self->{run} = IPC::Run::start([ 'python3.14', $program, "$story->{folder}/clickhouse" ],
		'<', \$self->{input}, '>', \$self->{output}, '2>>', "$PostgreSQL::Test::Utils::log_path/clickhouse_engine.log");
	$self->run_sql($story->read_recipe('tables.sql'));
	return;
}

sub before_migration
{
	my ($self, $name) = @_;

	$self->run_sql($self->{story}->read_recipe("$name.sql"));
	return;
}

sub after_migration { return; }

sub replace_key
{
	my ($self, $migrate) = @_;
	my ($prices) = $self->{story}->read_recipe('tables.sql') =~ /^(CREATE TABLE prices \(.*?;)/ms;

	$prices =~ s/^(?= +sku )/id Int64 DEFAULT JSONExtractInt(row, 'id'),/m;
	$self->run_sql('DETACH TABLE prices_topic SYNC');
	$migrate->();
	$self->run_sql('RENAME TABLE prices TO old_prices; ' . $prices =~ s/ORDER BY sku/ORDER BY id/r);
	$self->run_sql('ATTACH TABLE prices_topic');
	return;
}

sub read_rows
{
	my ($self, $table) = @_;

	return $self->run_sql("SELECT * EXCEPT (version, deleted) FROM $table FINAL");
}

# The engine tries a failed block again and again. The passing errors of its client are no DB::Exception.
sub find_error
{
	my ($self) = @_;
	my $rows = $self->run_sql(q(SELECT text FROM system.kafka_consumers ARRAY JOIN exceptions.text AS text
		WHERE text LIKE '%DB::Exception%'));

	return @$rows ? $rows->[0]{text} : undef;
}

sub stop
{
	my ($self) = @_;

	(delete $self->{run} // return)->kill_kill(grace => 1);
	return;
}

1;
