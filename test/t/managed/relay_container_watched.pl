# The image verifies the source's certificate, follows changed files with its password without a restart, and serves the
# metrics. "make monitoring" installs the exporter; without it that part is skipped.
use strict;
use warnings;

use Container;
use HTTP::Tiny ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file system_or_bail);
use Takeover qw(changes_in);
use Test::More;
use TransactionalKafka;

my $folder  = PostgreSQL::Test::Utils::tempdir();
my $source  = new_source('source', "listen_addresses = '127.0.0.1'\n");
my $url     = 'postgresql://admin@127.0.0.1:' . $source->port . '/postgres?sslmode=verify-full';
my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $id      = 0;

sub replace_file
{
	my ($path, $text) = @_;

	append_to_file("$path.new", $text);
	rename "$path.new", $path or die "$path: $!";
	return;
}

sub set_password { return query($source, 'ALTER ROLE admin PASSWORD ' . quote($_[0])); }

replace_file($source->data_dir . '/pg_hba.conf', "local all all trust\nhost all admin 127.0.0.1/32 scram-sha-256\n");
my $files = $source->data_dir . '/server';
system_or_bail(qw(openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=127.0.0.1),
	'-keyout', "$files.key", '-out', "$files.crt");
$source->append_conf('postgresql.conf', 'ssl = on');
$source->restart;

# A bundle that is too large for a process's environment
replace_file("$folder/ca", slurp_file("$files.crt") x 150);
query($source, 'CREATE ROLE admin LOGIN SUPERUSER; CREATE TABLE orders (id int PRIMARY KEY)');
set_password('not_to_be_shown');
replace_file("$folder/password", "not_to_be_shown\n");
replace_file("$folder/source",   $url);

my %variables = (
	RELAY_NAME                 => 'rotated',
	RELAY_SOURCE_FILE          => "$folder/source",
	RELAY_SOURCE_PASSWORD_FILE => "$folder/password",
	RELAY_BROKERS              => broker(),
	RELAY_INCLUDE              => 'public\..*',
	RELAY_OPTIONS              => '{"topic_partitions": 1}',
	RELAY_METRICS              => $ENV{TK_MONITORING} ? $address : '');
my $container = Container->new('relay', \%variables);
my $relay     = $container->{node};

# Ends the relay's connections, so that it must log in with the new password.
sub rotate
{
	my ($password, $file, $content, $name) = @_;

	set_password($password);
	query($source, q(SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE usename = 'admin'));
	query($source, 'INSERT INTO orders VALUES (' . ++$id . ')');
	$container->health_becomes(qr/^1: .*relay "rotated": retrying: .*password authentication failed/s,
		"$name: refused");
	replace_file("$folder/$file", $content);
	$container->health_becomes(qr/^0: healthy/, '... until the file has changed');
	catch_up($relay);
	return is(changes_in('rotated.public.orders'), join(' ', map { "c$_" } 1 .. $id), '... and nothing is lost');
}

sub scrape { return HTTP::Tiny->new(proxy => undef, http_proxy => undef)->get("http://$address/metrics")->{content}; }

symlink "$ENV{TK_MONITORING}/prometheus-postgres-exporter", "$container->{folder}/prometheus-postgres-exporter"
  if $ENV{TK_MONITORING};
like($container->run_script(['plan'], RELAY_METRICS => 'yes'), qr/^3: .*RELAY_METRICS: "metrics" must be a port/,
	'a bad port is refused');
like($container->run_script(['plan'], RELAY_SOURCE_CA => "$folder/ca"), qr/^3: .*set RELAY_SOURCE_CA_FILE/s,
	'... and a path in place of certificates');
$container->start;
$container->log_shows(qr/root certificate file .* does not exist|certificate verify failed/, 'verify-full needs a CA');
$container->kill_all;
$variables{RELAY_SOURCE_CA_FILE} = "$folder/ca";
$container->start;
$container->health_becomes(qr/^0: healthy/, 'the password comes from a file of its own');
catch_up($relay);
my $started = query($relay, 'SELECT pg_postmaster_start_time()');
unlike(query($relay, 'SELECT subconninfo FROM pg_subscription'), qr/not_to_be_shown/, '... and is not in the catalog');

my $odd = q(not_to_be_shown: \a 'b' $c & *);
rotate($odd, password => "$odd\n", 'a new password');
rotate('not_to_be_shown_3', source => $url =~ s/admin/admin:not_to_be_shown_3/r, 'a new password in the URL');
is(query($relay, 'SELECT pg_postmaster_start_time()'), $started, 'the server has not restarted');

SKIP:
{
	skip 'make monitoring installs the exporter', 7 unless $ENV{TK_MONITORING};
	my $metrics;

	wait_until { ($metrics = scrape()) =~ /^transactional_kafka_records_total\{.*pipeline="rotated".*\} 2$/m }
	sub { "the pipeline's metrics in: $metrics" };
	like($metrics, qr/^transactional_kafka_relay_state_info\{.*relay="rotated",.*state="running"\} 1$/m,
		'the port has the metrics of the pipeline and of the relay');
	like($metrics, qr/^pg_exporter_last_scrape_error 0$/m, 'no query fails');
	unlike($metrics, qr/^pg_settings_/m, "the server's settings are left out");
	is(query($relay, <<'SQL'), 'f|pg_monitor', "the exporter's role has only pg_monitor");
SELECT DISTINCT rolsuper, roleid::regrole FROM pg_stat_activity JOIN pg_roles r ON r.oid = usesysid
	JOIN pg_auth_members ON member = r.oid
WHERE usename = 'kafka_relay_metrics'
SQL
	my ($exporter) = grep { (readlink("/proc/$_/exe") // '') =~ /exporter$/ }
	  map { TransactionalKafka::children($_) } TransactionalKafka::children($relay->{_pid});
	unlike(slurp_file("/proc/$exporter/environ"), qr/RELAY_|not_to_be_shown/, '... and its process has no secret');
	kill 'KILL', $exporter;
	$container->log_shows(qr/the metrics are not served/, 'the end of the exporter is logged');
	wait_until { scrape() =~ /^transactional_kafka_records_total/m } 'the next exporter';
	unlike($container->read_log, qr/terminating any other active server processes/, '... and only it is restarted');
}

$container->kill_all;
unlike(slurp_file($_), qr/not_to_be_shown/, 'no password is in ' . s{.*/}{}r)
  foreach "$container->{folder}/outputs", $relay->logfile;
$source->stop;
done_testing();
