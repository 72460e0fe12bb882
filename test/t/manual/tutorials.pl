# Follows doc/tutorial.md and doc/tutorial_relay.md: runs each block of commands, and compares what it prints with the
# block of text below it. A block without such a text must print nothing.
#
# The services of the compose files are servers of this test, which a stand-in for "docker" reaches. After a failure
# the logs have each page with the output of this run, as tutorial.md.log and tutorial_relay.md.log.
use strict;
use warnings;

use Container;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use IPC::Run ();
use ManagedSource;
use Manual qw(read_page);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use TransactionalKafka;

my $top = abs_path(dirname(__FILE__) . '/../../..');
my $folder = PostgreSQL::Test::Utils::tempdir();

# What the pages and the examples say, and what stands for it here
my %ours = ('metrics: 9187' => '# no port for metrics');

sub write_anew
{
	my ($path, $text) = @_;

	unlink $path;
	append_to_file($path, $text);
	return;
}

sub replace_all
{
	my ($text, %replacements) = @_;

	$text =~ s/\Q$_\E/$replacements{$_}/g foreach sort keys %replacements;
	return $text;
}

sub copy_example
{
	my ($name) = @_;
	my $text = replace_all(slurp_file("$top/examples/$name"), %ours);

	write_anew("$folder/examples/$name", $text);
	return $text;
}

# "docker compose exec NAME" then runs its command with these variables.
sub add_service
{
	my ($name, %variables) = @_;

	write_anew("$folder/$name.env", join '', map { "export $_='$variables{$_}'\n" } sort keys %variables);
	return;
}

sub add_database
{
	my ($name, $node, $example) = @_;

	query($node, 'CREATE ROLE postgres SUPERUSER LOGIN') if query($node, q(SELECT to_regrole('postgres') IS NULL)) eq 't';
	add_service($name, PGHOST => $node->host, PGPORT => $node->port);
	$node->safe_psql('postgres', copy_example($example), extra_params => [qw(-U postgres)]);
	return;
}

# Returns what the reader sees. The variables that a block exports hold for the later ones.
sub run_in_shell
{
	my ($commands, $input) = @_;
	local $ENV{PATH} = "$folder:$top/docker:$ENV{PATH}";
	local $ENV{PSQLRC} = '/dev/null';
	local $ENV{PGDATABASE} = 'postgres';

	IPC::Run::run([ 'bash', '-c', "cd '$folder'\n" . replace_all($commands, %ours) ], '<', \$input, '>&', \my $output);
	return replace_all($output, reverse %ours) =~ s/ +$//mgr =~ s/\n+\z/\n/r;
}

# Times, positions, ids of transactions, the version, a progress topic's name and the figures of the lag may differ.
sub blur
{
	my ($text) = @_;

	$text =~ s/"(?:ts_[mun]s|txId|lsn|sequence|version)": \K.*?(?=,?$)/…/mg;
	$text =~ s/\bpg\.\d+\.\d+\.shop\.\w+\.progress/…/g;
	$text =~ s{^ lag of .*?\n\n}{${^MATCH} =~ s/[\d.]+(?: bytes| [kM]B)?|[ -]//gr}mspe;
	return $text;
}

# The steps are "start" for "docker compose up", "settle" for the moment that a reader takes after each block, and
# "stop" for "docker compose down". A block of SQL is typed into the psql that an earlier block has opened.
sub follow
{
	my ($name, %steps) = @_;
	my ($psql, $heading);
	my $follow_block = sub {
		my ($language, $commands, $shown) = @_;

		if ($commands =~ /^docker compose (up|down) /m)
		{
			$steps{ $1 eq 'up' ? 'start' : 'stop' }->();
			return '';
		}
		if ($commands =~ /^docker compose exec \w+ psql -U postgres$/)
		{
			$psql = $commands;
			return '';
		}
		my $printed = $language eq 'sql' ? run_in_shell($psql, $commands) : run_in_shell($commands, '');

		is(blur($printed), blur($shown), "$name.md, $heading: " . $commands =~ s/\n.*//sr);
		$steps{settle}->();
		return blur($printed) eq blur($shown) ? $shown : $printed;
	};
	my $page = read_page($name) =~ s{^\#+\ (\N*)$ | ^(```(sh|sql)\n(.*?)^```\n) (?:\n```text\n(.*?)^```\n)?}{
		my ($whole, $title, $block, @parts) = (${^MATCH}, $1, $2, $3, $4, $5 // '');
		my $output = $block && $follow_block->(@parts);

		$heading = $title // $heading;
		$block ? $block . ($output && "\n```text\n$output```\n") : $whole;
	}msgexpr;

	write_anew(dirname($PostgreSQL::Test::Utils::test_logfile) . "/$name.md.log", $page);
	return;
}

mkdir "$folder/examples" or die "mkdir: $!";
write_anew("$folder/docker", <<'SH');
#!/bin/bash
[ "$1 $2" = 'compose exec' ] || { echo "the test has no stand-in for: docker $*"; exit 1; }
shift 2
[ "$1" != -T ] || shift
. "./$1.env" && exec "${@:2}"
SH
chmod 0755, "$folder/docker" or die "chmod: $!";

# Other tests have a pipeline named "shop" too.
my $broker = start_broker('tutorials');
$ours{'kafka:19092'} = $broker->address;

my $server;

sub settle_server
{
	wait_until { query($server, 'SELECT count(*) FROM kafka.warnings') == 0 } 'the automatic repair';
	settle($server, $_) foreach split /\n/, query($server, 'SELECT pipeline FROM kafka.pipelines');
	return;
}

follow(
	'tutorial',
	start  => sub { add_database('postgres', $server = new_node('main'), 'first_pipeline.sql') },
	settle => \&settle_server,
	stop   => sub { $server->stop; $broker->delete_topics });

my ($source, $container);

sub start_relay
{
	add_database('source', $source = new_source('source'), 'relay_source.sql');
	copy_example('relay_first.yaml');
	$container = Container->new('relay', {
		RELAY_CONFIG_FILE => "$folder/examples/relay_first.yaml",
		SOURCE_URL        => address_of($source) . ' user=postgres'
	});
	add_service('relay', %{ $container->{variables} }, %{ $container->{server} }{qw(PGDATA PGHOST PGPORT)});
	$container->start;
	$container->health_becomes(qr/^0: healthy/, 'the relay starts');
	return settle_relay();
}

sub settle_relay
{
	my $relay = $container->{node};

	return if query($relay, 'SELECT count(*) FROM kafka.relays') == 0;
	catch_up($relay);
	wait_until { query($relay, 'SELECT count(*) FROM kafka.warnings') == 0 } 'the automatic repair';
	catch_up($relay);
	return;
}

sub stop_relay
{
	is(list_leftovers($source), '', 'the source has nothing of the relay, without the script');
	$container->kill_all;
	$source->stop;
	return;
}

follow('tutorial_relay', start => \&start_relay, settle => \&settle_relay, stop => \&stop_relay);

done_testing();
