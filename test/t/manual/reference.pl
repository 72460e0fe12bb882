# Compares doc/reference.md with the catalog and the library, in both directions.
use strict;
use warnings;

use File::Basename qw(dirname);
use ManagedSource;
use POSIX ();
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $top  = dirname(__FILE__) . '/../../..';
my $page = join '', map { slurp_file("$top/doc/$_.md") } qw(reference produce);

# "## Options of a table" also finds the section with the further options of a table.
sub find_section
{
	my ($heading) = @_;
	my $pattern = $heading =~ /^## (Options of .*)/ ? qr/## (?:Further )?\Q$1\E(?: for \w+)?/i : qr/\Q$heading\E/;
	my @texts = $page =~ /^$pattern\n(.*?)(?=^#|\z)/msg or die "the reference lacks \"$heading\"";
	return join '', @texts;
}

# Returns { name => [the other cells of its row] } for all `names` in the first column of a section's table.
sub read_rows
{
	my ($heading) = @_;
	my %rows;

	foreach my $line (find_section($heading) =~ /^\| (`.*)$/mg)
	{
		my ($first, @cells) = map { s/^ | $//gr } split /\|/, $line;
		$rows{$_} = \@cells for $first =~ /`(.*?)`/g;
	}
	return \%rows;
}

# A documented name may end with "*".
sub have_same_names
{
	my ($documented, $existing, $what) = @_;
	my $covers = sub { my ($pattern, $name) = @_; $pattern =~ /(.*)\*$/ ? index($name, $1) == 0 : $name eq $pattern };
	my @missing = grep { my $name    = $_; !grep { $covers->($_, $name) } @$documented } @$existing;
	my @unknown = grep { my $pattern = $_; !grep { $covers->($pattern, $_) } @$existing } @$documented;

	return is(join("\n", (map { "not in the reference: $_" } sort @missing), (map { "only there: $_" } sort @unknown)), '', $what);
}

my $node = new_node('main');
sub select_lines { return split /\n/, query($node, $_[0]); }
sub get_errors { return ($node->psql('postgres', "\\set VERBOSITY verbose\n$_[0]", on_error_stop => 0))[2]; }

create_server($node);
query($node, 'CREATE TABLE reference (id int PRIMARY KEY); CREATE ROLE stranger');
create_pipeline($node, 'reference', tables => ['reference'], options => { transactional_id_prefix => 'reference' });

my $functions = read_rows('## Functions');

my @usual = map { /`(\w+)`/g } ($page =~ s/^## Functions\n.*//msr) =~ /^\| (`.*?) \|/mg;
ok(@usual >= 1 && @usual <= 25, 'the reference begins with at most 25 options') or diag("@usual");

subtest 'functions and their types' => sub {
	my ($internal) = find_section('## Functions') =~ /^These are internal: (.*)/ms;
	my @internal = $internal =~ /`(.*?)`/g;
	my (%signatures, %grantees);

	foreach my $line (select_lines(<<'SQL'))
SELECT proname, prokind, pg_get_function_arguments(oid), pg_get_function_result(oid),
	(SELECT string_agg(CASE grantee WHEN 0 THEN 'PUBLIC' ELSE '`' || grantee::regrole || '`' END, ', ')
	 FROM aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE grantee <> proowner)
FROM pg_proc WHERE pronamespace = 'kafka'::regnamespace
SQL
	{
		my ($name, $kind, $arguments, $result, $grantees) = split /\|/, $line, -1;

		$arguments =~ s/"|\bIN |\bkafka\.|::[\w.]+(?:\[\])?//g;
		$arguments =~ s/ DEFAULT / = /g;
		$result = 'SETOF (' . $1 =~ s/OUT //gr . ')' if $arguments =~ s/(?:^|, )(OUT .*)//;
		push @{ $signatures{$name} }, $kind eq 'p' ? "CALL $name($arguments)" : "$name($arguments) → $result";
		$grantees{$name} = $grantees || 'nobody';
	}
	have_same_names([ @internal, map { /(\w+)\(/ } keys %$functions ], [ keys %signatures ], 'all functions');

	foreach my $signature (sort keys %$functions)
	{
		my ($name) = $signature =~ /(\w+)\(/;
		my @existing = @{ $signatures{$name} or next };
		my ($caller, $text) = @{ $functions->{$signature} };
		my @other_types = grep { $text !~ /\b$_\b/ } map { /\bvalue (\w+)/ } grep { $_ ne $signature } @existing;

		ok((grep { $_ eq $signature } @existing) && !@other_types, "the signature of $name") or diag(join "\n", @existing);
		is($caller =~ /^EXECUTE, granted to (.*)/ ? $1 : 'PUBLIC', $grantees{$name}, '... and its grants');
	}
};

subtest 'the manual calls procedures by CALL, and functions by SELECT' => sub {
	my %verbs = map { /^(CALL )?(\w+)/ ? ($2 => $1 ? 'CALL' : 'SELECT') : () } keys %$functions;
	my @calls = map { slurp_file($_) =~ /\b((?:CALL|SELECT) kafka\.\w+)/g } glob "$top/*.md $top/doc/*.md";

	is(join("\n", grep { /(\w+) kafka\.(\w+)/ && $1 ne ($verbs{$2} // '') } @calls), '', scalar(@calls) . ' calls');
};

subtest 'a role without privileges can call only what anybody may' => sub {
	my %examples = (
		pipeline         => q('reference'),
		relay            => q('reference'),
		source           => q('no connection string'),
		server           => q('kafka'),
		table            => q('reference'),
		options          => q('{}'),
		topic            => q('reference'),
		value            => q('1'),
		schema           => q('1'),
		lsn              => q('0/1'),
		columns          => q('{}'),
		config           => q('{}'),
		headers          => q('{}'),
		condition        => q('true'),
		transactional_id => q('reference.reference.0'),
		commit           => 'false');

	foreach my $signature (sort keys %$functions)
	{
		my ($call, $name, $parameters) = $signature =~ /^(CALL )?(\w+)\((.*?)\)/;
		my @arguments = map { qq("$_" => $examples{$_}) } grep { $examples{$_} } $parameters =~ /(?:^|, )(\w+)/g;
		my $error = get_errors('SET ROLE stranger; ' . ($call || 'SELECT ') . "kafka.$name(" . join(', ', @arguments) . ')');

		like($error, $functions->{$signature}[0] =~ /^anybody/ ? qr/^(?!.*ERROR:  42)/s : qr/ERROR:  42501/, $name);
	}
};

# The library names its options in the hint for an unknown one, and the words that an option takes in the detail.
my %calls = (
	'## Options of a pipeline' => q(SELECT kafka.alter_pipeline('reference', '{"%s": {"?": []}}');),
	'## Options of a table'    => q(SELECT kafka.set_table('reference', 'reference', '{"%s": {"?": []}}');),
	'## Options of an outbox'  => q(SELECT kafka.set_table('reference', 'reference', '{"outbox": {"%s": {"?": []}}}');));
foreach my $heading (sort keys %calls)
{
	subtest $heading =~ s/^#+ //r => sub {
		my $rows = read_rows($heading);
		my ($valid) = get_errors(sprintf $calls{$heading}, 'no such option at all') =~ /Valid options are: (.*)\./;
		my @options = split /, /, $valid;
		my $errors = get_errors(join "\n", map { sprintf $calls{$heading}, $_ } @options);
		my %words = $errors =~ /invalid value for option "(\w+)".*\nDETAIL:  The value must be ((?:"[\w-]+"(?:, | or )?)+)\.$/mg;

		have_same_names([ keys %$rows ], \@options, 'all options');
		ok(%words, 'some take words');
		foreach my $option (grep { $rows->{$_} } sort keys %words)
		{
			my $text = "@{ $rows->{$option} }" =~ s/\[formats\]/find_section('### Formats of an outbox')/er;
			is(join(' ', grep { $text !~ /`\Q$_\E`/ } $words{$option} =~ /"(.*?)"/g), '', "all values of $option");
		}
	};
}

# Returns { name => default } for the words and booleans in an array of the source.
sub read_source_defaults
{
	my ($array) = @_;
	my ($specs) = slurp_file("$top/src/options/options.c") =~ /^static const OptionSpec $array\[\] = (.*?)^};/ms;
	my %defaults = $specs =~ /\{"(\w+)", OPTION_BOOL, \S+, (true|false)\}/g;

	while ($specs =~ /\{"(\w+)", OPTION_WORD, \S+, (\w+),\s*(\{\{.*?\}\})/gs)
	{
		my ($name, $default, $words) = ($1, $2, $3);

		$defaults{$name} = $1 if $words =~ /"([\w-]+)", $default\}/;
	}
	return \%defaults;
}

create_pipeline($node, 'resets');

# reset_option() gives an option the first sample that changes it, and then null. It returns the stored options before
# and after that, and rolls all back. A context has the other options that an option may need.
query($node, <<'SQL');
CREATE TABLE events (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, payload text, at timestamptz, n int);
SELECT kafka.add_table('resets', 'events', '{"route": "outbox"}');
CREATE TABLE plain (LIKE events INCLUDING ALL);
SELECT kafka.add_table('resets', 'plain');
CREATE FUNCTION reset_option(change text, read text, contexts jsonb, name text, samples jsonb, OUT before jsonb,
	OUT after jsonb)
RETURNS SETOF record LANGUAGE plpgsql SET client_min_messages = error AS $$
DECLARE
	context jsonb;
	sample jsonb;
	changed jsonb;
BEGIN
	FOR context, sample IN SELECT * FROM jsonb_array_elements(contexts) c, jsonb_array_elements(samples) s LOOP
		changed := NULL;
		BEGIN
			ALTER SERVER kafka OPTIONS (ADD "schema.registry.url" 'http://127.0.0.1:1');
			EXECUTE change USING context - name;
			EXECUTE read INTO before;
			EXECUTE change USING context || jsonb_build_object(name, sample);
			EXECUTE read INTO changed;
			EXECUTE change USING context || jsonb_build_object(name, NULL);
			EXECUTE read INTO after;
			RAISE 'roll back';
		EXCEPTION WHEN OTHERS THEN
			IF changed <> before THEN
				after := CASE SQLSTATE WHEN 'P0001' THEN after ELSE to_jsonb(SQLERRM) END;
				RETURN NEXT;
				RETURN;
			END IF;
		END;
	END LOOP;
END $$;
SQL
my @samples = ('["' . (POSIX::uname())[1] . '"]', '"id IS NOT NULL"', split ' ', <<'END');
true false 2 "id" "at" "n" "12min" "2MB" "all" "json" "string" ["id"] ["insert"] ["op"] ["replaced"]
{"id":"other"} {"payload":"omit"} {"retention.ms":"1000000"} {"database":"shop"} {"tombstones":true}
[{"pattern":".*[.]n","mask":"omit"}] [{"pattern":"x","options":{}}] [{"pattern":"x","topic":"y"}]
END
my $of_table = q(SELECT %s FROM kafka.pipeline_table WHERE "table" = '%s'::regclass);
my %resets = (
	'## Options of a pipeline' => [
		'pipeline_specs', q(SELECT kafka.alter_pipeline('resets', $1)),
		q(SELECT options FROM kafka.pipeline WHERE name = 'resets'),
		'[{}, {"scalars": "debezium", "envelope": "unwrapped"}]', 'partitions progress_topic' ],
	'## Options of a table' => [
		'table_specs', q(SELECT kafka.set_table('resets', 'plain', $1)), sprintf($of_table, 'options', 'plain'),
		'[{}, {"route": "outbox"}]', $node->pg_version < 15 ? 'columns where' : '' ],
	'## Options of an outbox' => [
		'outbox_specs', q(SELECT kafka.set_table('resets', 'events', jsonb_build_object('outbox', $1))),
		sprintf($of_table, q(jsonb_strip_nulls(options -> 'outbox')), 'events'),
		'[{}, {"value_format": "json", "expand": true}]', '' ]);
foreach my $heading (sort keys %resets)
{
	subtest 'null restores the defaults of the o' . $heading =~ s/^#+ O//r => sub {
		my ($array, $change, $read, $contexts, $fixed) = @{ $resets{$heading} };
		my ($rows, $defaults) = (read_rows($heading), read_source_defaults($array));
		my ($valid) = get_errors(sprintf $calls{$heading}, 'no such option at all') =~ /Valid options are: (.*)\./;
		my @unchanged;

		foreach my $option (sort split /, /, $valid)
		{
			my ($documented) = $rows->{$option}[0] =~ /^`?([\w-]+)`?$/;
			my @words = map { qq("$_") } "@{ $rows->{$option} }" =~ /`([\w-]+)`/g;
			my $values = join ',', grep { s/"//gr ne ($documented // '') } @words, @samples;
			my $arguments = join ', ', map { quote($_) } $change, $read, $contexts, $option, "[$values]";
			my ($before, $after) = split /\|/, query($node, "SELECT * FROM reset_option($arguments)");

			push(@unchanged, $option), next unless defined $before;
			is($after, $before, "null restores $option");
			is($after =~ /"$option": "?([\w-]+)/ ? $1 : $defaults->{$option}, $documented,
				"$option then has its documented default")
			  if defined $documented && defined $defaults->{$option};
		}
		is("@unchanged", $fixed, 'each other option has taken one of the samples');
	};
}

subtest 'null restores the defaults of the options of a relay' => sub {
	my ($source, $relay) = (new_source('source'), new_relay('relay'));
	my $rows = read_rows('## Options of a relay');
	my $alter = sub { return try_sql($relay, "CALL kafka.alter_relay('r', options => '{\"$_[0]\": $_[1]}')"); };
	my $read = sub { return query($relay, "SELECT (options || to_jsonb(r)) ->> '$_[0]' FROM kafka.relay r"); };

	create_relay($relay, 'r', $source, q(options => '{}'));
	my @options = $alter->('unknown', 'true') =~ s/.*HINT://sr =~ /"(\w+)"/g;
	my @unchanged;

	have_same_names([ keys %$rows ], \@options, 'all options');
	foreach my $option (sort @options)
	{
		my $documented = $rows->{$option}[0] =~ s/[`"]//gr;
		my %other = (true => 'false', false => 'true', kafka => '"disk"', password => '"aws"');

		$alter->($option, $other{$documented} // 'true');
		push @unchanged, $option if ($read->($option) || $documented) eq $documented;
		unlike($alter->($option, 'null'), qr/ERROR/, "$option takes null");
		is($read->($option) || $documented, $documented, "null restores $option");
	}

	# Only create_relay() takes "adopt", "allow_publications" and a first "publication". managed/relay_aws_login.pl has a
	# source for "login".
	is("@unchanged", 'adopt allow_publications login publication', 'each other option has taken another value');
	$_->stop foreach $relay, $source;
};

subtest 'settings' => sub {
	my $rows = read_rows('## Settings of the server');
	my %defaults = map { split /\|/, $_, 2 } select_lines(<<'SQL');
SELECT name, current_setting(name) FROM pg_settings
WHERE name LIKE 'transactional\_kafka.%' AND short_desc NOT LIKE '%(test builds only)%'
SQL

	have_same_names([ grep { /^transactional_kafka\./ } keys %$rows ], [ keys %defaults ], 'all settings');
	is($rows->{$_}[0] =~ s/`//gr, $defaults{$_}, "the default of $_") for grep { $rows->{$_} } sort keys %defaults;
};

subtest 'views' => sub {
	my %columns = map { split /\|/ } select_lines(<<'SQL');
SELECT c.oid::regclass, string_agg(attname, ' ') FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE relnamespace = 'kafka'::regnamespace AND relkind = 'v' GROUP BY 1
SQL
	my @documented = $page =~ /^### (kafka\.\w+)$/mg;

	have_same_names(\@documented, [ keys %columns ], 'all views');
	foreach my $view (grep { $columns{$_} } @documented)
	{
		my $subject = $view =~ /^kafka\.relay/ ? 'relay' : 'pipeline';

		have_same_names([ $subject, keys %{ read_rows("### $view") } ], [ split ' ', $columns{$view} ], "the columns of $view");
	}
};

have_same_names(
	[ keys %{ read_rows('## Wait events') } ],
	[ slurp_file("$top/src/registry/stats.c") =~ /\[TK_WAIT_\w+\] = "(\w+)"/g ],
	'wait events');

$node->stop;
done_testing();
