# Compares doc/reference.md with the catalog and the library, in both directions.
use strict;
use warnings;

use File::Basename qw(dirname);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;
use TransactionalKafka;

my $top  = dirname(__FILE__) . '/../../..';
my $page = join '', map { slurp_file("$top/doc/$_.md") } qw(reference produce);

sub find_section
{
	my ($heading) = @_;
	my ($text) = $page =~ /^\Q$heading\E\n(.*?)(?=^#|\z)/ms or die "the reference lacks \"$heading\"";
	return $text;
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
	[ slurp_file("$top/src/server/runtime/stats.c") =~ /\[TK_WAIT_\w+\] = "(\w+)"/g ],
	'wait events');

$node->stop;
done_testing();
