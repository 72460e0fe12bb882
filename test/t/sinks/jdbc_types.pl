# The JDBC sink takes all that the file of "init --sink jdbc" sends, and none of the types that it omits.
package Sink::JdbcTypes;    ## no critic (RequireFilenameMatchesPackage)

use strict;
use warnings;

use parent 'Sink::Jdbc';

use HTTP::Tiny ();
use JSON::XS ();
use List::Util qw(sample);
use ManagedSource;
use Test::More;
use TransactionalKafka;
use TypeStory;

sub list_tables
{
	return <<'SQL';
CREATE TABLE "Steps" ("stepId" int PRIMARY KEY, "order" int, "Due Date" text);
CREATE TABLE keyed_links (pet int, tag int, PRIMARY KEY (pet, tag));
CREATE TABLE unique_links (pet int NOT NULL, tag int NOT NULL, UNIQUE (pet, tag));
CREATE TABLE full_links (pet int NOT NULL, tag int NOT NULL);
CREATE TABLE late_links (pet int NOT NULL, tag int NOT NULL);
CREATE TABLE log (line text);
CREATE TABLE odd_key (id date[] PRIMARY KEY);
CREATE TABLE places (id int PRIMARY KEY, at point);
ALTER TABLE full_links REPLICA IDENTITY FULL;
ALTER TABLE log REPLICA IDENTITY FULL;
INSERT INTO "Steps" VALUES (1, 2, 'soon'), (2, 1, NULL);
INSERT INTO keyed_links VALUES (1, 2), (1, 3);
INSERT INTO unique_links TABLE keyed_links;
INSERT INTO full_links TABLE keyed_links;
INSERT INTO late_links TABLE keyed_links;
INSERT INTO log VALUES ('a');
INSERT INTO odd_key VALUES ('{2016-11-04}');
INSERT INTO places VALUES (1, '(0,-0)'), (2, '(5e-324,-1.7976931348623157e308)'), (3, '(NaN,-Infinity)'), (4, NULL);
SQL
}

# The copy has the extensions and the tables that the file asks for.
sub adapt_recipe
{
	my ($self, $file, $text) = @_;

	return $text if $file ne 'copy.sql';
	my @tables = $self->{story}{file} =~ /^# +(CREATE TABLE .*;)$/mg or die "the file asks for no table\n";

	return join "\n", 'CREATE EXTENSION ltree;', @tables, $text;
}

sub query_copy { my ($self, $sql) = @_; return query($self->{story}{copy}, $sql, database => 'copy'); }

sub await_copies
{
	my ($self, $name, @tables) = @_;

	foreach my $table (@tables)
	{
		my $rows = "SELECT to_jsonb(t) FROM $table t ORDER BY 1";

		wait_until
		{
			my $error = $self->find_error;

			die "the sink has stopped: $error\n" if defined $error;
			$self->query_copy("SELECT to_regclass('$table')")
			  && $self->query_copy($rows) eq query($self->{story}{source}, $rows);
		}
		sub { "an equal $table; the copy has " . $self->query_copy($rows) };
	}
	return pass($name);
}

sub check_tables
{
	my ($self, $story) = @_;
	my @links = map { "${_}_links" } qw(keyed unique full);

	$self->await_copies('reserved names, mixed case, points and link tables are copied', '"Steps"', 'places', @links);
	query($story->{source}, join ';', (map { "DELETE FROM $_ WHERE tag = 2; UPDATE $_ SET pet = 7" } @links), <<'SQL');
UPDATE "Steps" SET "order" = 3; DELETE FROM "Steps" WHERE "stepId" = 1;
ALTER TABLE "Steps" ADD "group" text DEFAULT 'a';
INSERT INTO log VALUES ('b');
ALTER TABLE late_links REPLICA IDENTITY FULL;
CREATE TABLE later (id int PRIMARY KEY, of_date_array text); INSERT INTO later VALUES (1, 'sent')
SQL
	$self->await_copies('so are their changes', '"Steps"', @links, 'late_links');
	$self->await_copies("a later table's column is sent, although it has the name of an omitted one", 'later');
	is($self->query_copy(q(SELECT to_regclass('log'), to_regclass('odd_key'))), '|',
		'tables without a usable key are not copied');
	unlike($story->{container}->run_script(['status']), qr/hidden_name|not_sent.*every_type|unmatched/,
		'the status finds no fault with the rules');
	return;
}

# Returns why the sink hasn't copied the column's own table, or nothing if it has.
sub probe_column
{
	my ($self, $story, $column) = @_;
	my $http  = HTTP::Tiny->new(timeout => 60);
	my $url   = "$self->{api}/connectors/$story->{name}";
	my $table = "probe_$column->{name}";
	my %config = $story->read_recipe('connector.properties') =~ s/\\\\/\\/gr =~ /^([\w.]+)=(.*)/mg;
	my $error;

	$config{'topics.regex'} = "$story->{name}.public.$table";
	$http->put("$url/config",
		{ headers => { 'Content-Type' => 'application/json' }, content => JSON::XS::encode_json(\%config) })->{success}
	  or die "the connector for $table was refused\n";
	wait_until { defined($error = $self->find_error) || @{ $self->read_rows($table) } } "the copy of $table";
	$self->drop_connector;
	return $error // (compare_types($story, $table, { %$column, name => 'probed' }))[0];
}

sub drop_connector
{
	my ($self) = @_;
	my ($http, $url) = (HTTP::Tiny->new(timeout => 60), "$self->{api}/connectors/$self->{story}{name}");

	$http->delete($url)->{success} or die "the connector was not deleted\n";
	return wait_until { $http->get("$url/status")->{status} == 404 } 'the end of the connector';
}

sub check_more
{
	my ($self, $story) = @_;
	my @omitted = grep { $story->{file} =~ /every_type\\\.$_->{name}', mask: omit/ } list_columns();

	# Each probe starts a connector, so the short tier has two.
	seed();
	@omitted = sample 2, @omitted unless is_check_all();
	$self->check_tables($story);
	$self->drop_connector;
	query($story->{source}, "CREATE TABLE probe_$_->{name} (id int PRIMARY KEY, probed $_->{type});"
		  . "INSERT INTO probe_$_->{name} VALUES (1, $_->{value})")
	  foreach @omitted;
	catch_up($story->{sender});
	settle($story->{sender}, $story->{name});
	foreach my $column (@omitted)
	{
		my $fault = $self->probe_column($story, $column);

		ok($fault, "the sink can't write $column->{type}") and note substr $fault =~ s/.*\n//sr, 0, 200;
	}
	return;
}

run_type_story(__PACKAGE__->new);
