# The relay by SQL of doc/reference.md, for AgedShop.pm: it has a role and a password of its own, is 2 ms away from
# its source, stores only the table "customers" beside those of "auto", and has only the ACLs of doc/connecting.md. It
# has two pipelines:
#
#   year      sends snapshots and the outbox, to topics whose records the test lets expire
#   year_new  has "snapshot": "none"
#
# The source's statistics count only for the relay's role. So they tell which rows the relay has read, in whatever way.
package ShopRelay;

use strict;
use warnings;

use JSON::XS qw(decode_json);
use LockedBroker ();
use ManagedSource;
use PostgreSQL::Test::Utils qw(append_to_file);
use Proxy ();
use TransactionalKafka;

our $SOURCE_SETTINGS = "listen_addresses = '127.0.0.1'\ntrack_counts = off\n";

my $patterns      = q(include => 'public\..*');
my $without_first = 'public\.(documents|payments|refunds)';
my %pipelines     = (
	year =>
	  { include => 'public\..*', exclude => $without_first, tables => { outbox => { route => 'outbox' } } },
	year_new => { include => $without_first, snapshot => 'none' });

sub new
{
	my ($class) = @_;
	my $self = bless { kafka => LockedBroker->new, proxy => Proxy->new, volumes => 0, reads => {} }, $class;
	my $source = new_source('source', $SOURCE_SETTINGS);

	$self->{passfile} = $source->basedir . '/pgpass';
	$self->{proxy}->opaque;
	$self->{proxy}->delay(0.002);
	query($source, q(CREATE ROLE admin LOGIN SUPERUSER; CREATE ROLE relay LOGIN REPLICATION;
		ALTER ROLE relay SET track_counts = on));
	$self->use_source($source);
	$self->change_password('first');
	return $self;
}

sub source { my ($self) = @_; return $self->{source}; }
sub relay  { my ($self) = @_; return $self->{relay}; }
sub kafka  { my ($self) = @_; return $self->{kafka}; }

# Lets the source's address lead to this server.
sub use_source
{
	my ($self, $source) = @_;

	unlink $source->data_dir . '/pg_hba.conf';
	$source->append_conf('pg_hba.conf', "host all relay 127.0.0.1/32 scram-sha-256\nlocal all all trust");
	$source->reload;
	$self->{proxy}->forward_to('127.0.0.1:' . $source->port);
	$self->{source} = $source;
	return;
}

# The function runs while only the source has the new password.
sub change_password
{
	my ($self, $password, $meanwhile) = @_;
	my $file = $self->{passfile};

	query($self->source, "ALTER ROLE relay PASSWORD '$password'");
	$meanwhile->() if $meanwhile;
	append_to_file("$file.new", "127.0.0.1:*:postgres:relay:$password\n");
	chmod 0600, "$file.new";
	rename "$file.new", $file or die "$file: $!\n";
	return;
}

sub grant_acls
{
	my ($self) = @_;
	my $prefix = query($self->relay, q(SELECT format('pg.%s.%s', system_identifier, oid)
		FROM pg_control_system(), pg_database WHERE datname = current_database()));

	foreach my $name (sort keys %pipelines)
	{
		$self->kafka->grant('User:shop', transactional_id => "$prefix.$name.", 'Write');
		$self->kafka->grant('User:shop', topic => $_->[0], $_->[1])
		  foreach map { ([ "$prefix.$name.", $_ ], [ "$name.", $_ ]) } qw(Write Read Create DescribeConfigs);
	}
	$self->kafka->grant('User:shop', topic => 'outbox.event.', $_) foreach qw(Write Create DescribeConfigs);
	return;
}

# Starts the relay on an empty volume. Each volume gets the same calls, and only the first needs the administrators.
sub deploy
{
	my ($self)  = @_;
	my $is_first = !$self->{volumes}++;
	my $address = 'postgresql://relay@' . $self->{proxy}->address . "/postgres?passfile=$self->{passfile}";
	my $relay   = $self->{relay} =
	  new_node($is_first ? 'relay' : "relay_$self->{volumes}", "wal_retrieve_retry_interval = 200ms\n");

	$self->kafka->make_server($relay, 'SASL_SSL');
	if ($is_first)
	{
		$self->grant_acls;
		prepare_source($relay, $self->source, "'year', 'relay', $patterns");
	}
	query($relay, "CALL kafka.create_relay('year', '$address', $patterns, "
		  . q(options => '{"store": "auto|public[.]customers", "confirm": "kafka", "adopt": true}') . ')');
	create_pipeline($relay, $_, options => $pipelines{$_}, settle => 0) foreach sort keys %pipelines;
	return;
}

# Returns what the relay still has to do about a new file or a warning, or ''.
sub describe_work
{
	my ($self) = @_;
	my $files = query($self->source, q(SELECT array_agg(relfilenode) FROM pg_class
		WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace));

	return query($self->relay, <<"SQL");
SELECT 'a new file' FROM kafka.relay_table HAVING NOT array_agg(description ->> 'file') @> '$files'
UNION ALL SELECT "table" || ' is ' || state FROM kafka.relay_tables WHERE state <> 'streaming'
UNION ALL SELECT 'a doubt about ' || "table" FROM kafka.relay_table WHERE doubt IS NOT NULL OR is_switching
UNION ALL SELECT 'a comparison of ' || "table" FROM kafka.relay_comparison
UNION ALL SELECT concat_ws(' ', "table"::regclass, kind, reason, auto_repair) FROM kafka.warning
	WHERE NOT dismissed AND kind <> 'partition_removed' AND (tried_with IS NULL OR retry_at IS NOT NULL)
UNION ALL SELECT backend_type FROM pg_stat_activity WHERE backend_type ~ 'repair'
SQL
}

# Returns when the relay has drawn all conclusions from what the source has done so far.
sub await_work
{
	my ($self) = @_;
	my $work;

	catch_up($self->relay);
	wait_until { !($work = $self->describe_work) } sub { "the end of: $work" };
	return;
}

# For a source without writers: returns when Kafka also has the fetched values.
sub await_rest
{
	my ($self) = @_;

	$self->await_work;
	wait_until { !query($self->relay, 'SELECT count(*) FROM kafka.relay_wanted') } 'the wanted values';
	settle($self->relay, $_) foreach sort keys %pipelines;
	return;
}

sub list_warnings
{
	my ($self) = @_;

	return split /\n/, query($self->relay, q(SELECT "table" || ' ' || kind FROM kafka.warnings ORDER BY 1));
}

# Saves the source's statistics, which a crash or an upgrade would lose. A session reports its counts when it ends, when
# it becomes idle a second after its last report, or after ten idle seconds.
sub save_reads
{
	my ($self) = @_;
	my $now = query($self->source, 'SELECT now()');

	wait_until { !query($self->source, <<"SQL") } "the statistics of the relay's sessions";
SELECT count(*) FROM pg_stat_activity WHERE usename = 'relay' AND backend_type = 'client backend'
	AND backend_start < '$now' AND NOT (state = 'idle'
		AND (state_change > timestamptz '$now' + '1s' OR state_change < now() - interval '11s'))
SQL
	my $counts = decode_json(query($self->source, q(SELECT json_object_agg(relname, seq_tup_read + idx_tup_fetch)
		FROM pg_stat_user_tables WHERE schemaname = 'public')));

	query($self->source, 'SELECT pg_stat_reset()');
	$self->{reads}{$_} += $counts->{$_} foreach grep { $counts->{$_} } keys %$counts;
	return;
}

# Returns { table or partition => rows } that the relay has read since the last call.
sub take_reads
{
	my ($self) = @_;

	$self->save_reads;
	my $reads = $self->{reads};
	$self->{reads} = {};
	return $reads;
}

1;
