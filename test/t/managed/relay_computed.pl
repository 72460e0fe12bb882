# A relay computes the stored generated columns that a source before version 18 doesn't publish, if no value can differ.
use strict;
use warnings;

use AutoRepair;
use JSON::XS ();
use ManagedSource;
use Test::More;
use TransactionalKafka;

my $source = new_source('source', "client_min_messages = error\n");
plan skip_all => 'the source publishes generated columns' if query($source, 'SHOW server_version_num') >= 180000;
my $relay = new_relay('relay', "client_min_messages = error\n");
my $json  = JSON::XS->new->canonical;
my @modes = qw(stored unstored);
my $large = q((SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) i));
my $unknown = '__debezium_unavailable_value';

# Runs the commands for the tables of both modes, in whose names "@" stands for the mode.
sub in_both { return query($source, join ";\n", map { $_[0] =~ s/@/$_/gr } @modes); }

sub mirrors
{
	my ($table, $columns, $name, @only) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	catch_up($relay);
	settle($relay, 'formulas');
	foreach my $mode (@only ? @only : @modes)
	{
		my @rows = sort map { $json->encode(JSON::XS::decode_json($_)) }
		  split /\n/, query($source, "SELECT to_json(r) FROM (SELECT $columns FROM ${mode}_$table) r");
		my $found;

		wait_until { ($found = "@{ fold_topic(qq(formulas.public.${mode}_$table)) }") eq "@rows" }
		sub { "\"$name\"; the topic of ${mode}_$table has: " . $found =~ s/\w{100,}/.../gr };
		pass("$mode: $name");
	}
	return;
}

# Returns the records of changes as their operation and the values of these fields.
sub list_values
{
	my ($table, @fields) = @_;
	my @values = grep { $_ && $_->{op} ne 'r' } map { value($_) } consume("formulas.public.$table");

	return join ', ', map { my $v = $_; join ' ', $v->{op}, map { $v->{ $_->[0] }{ $_->[1] } // '-' } @fields } @values;
}

my %portable = (
	total  => 'int    | price * n',
	label  => q(varchar(20) | coalesce(name, 'it''s \\') || ' #' || id::text),
	folded => 'text   | lower(name COLLATE "C")',
	share  => 'int    | round(price::numeric / nullif(n, 0), 1)',
	kind   => q(text  | CASE WHEN name IN ('Äb', 'x') THEN 'known' WHEN n IS NULL THEN NULL ELSE md5(name) END),
	size   => q(int   | greatest((data #>> '{a,b}')::int, 1)),
	year   => q(int   | extract(year FROM date '2020-12-30' + n)));
my %refused = (
	own    => 'int      | double(n)',
	upper  => 'text     | upper(name COLLATE "C.utf8")',
	words  => q(tsvector | to_tsvector('english', name)),
	sine   => 'float8   | sin(n)',
	origin => 'bigint   | tableoid::bigint');
my %columns   = (%portable, %refused);
my $generated = join ', ',
  map { "$_ " . $columns{$_} =~ s/\| (.*)/GENERATED ALWAYS AS ($1) STORED/r } sort keys %columns;
my $sent      = join ', ', qw(id price n name), keys %portable;

query($source, 'CREATE FUNCTION double(int) RETURNS int LANGUAGE sql IMMUTABLE RETURN 2 * $1');
query($source, 'CREATE ROLE app; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
in_both(<<"SQL");
CREATE TABLE \@_items (id int PRIMARY KEY, $generated, price int, n int, name varchar, data jsonb, email text,
	login text GENERATED ALWAYS AS (email || '!') STORED);
INSERT INTO \@_items (id, price, n, name, email) VALUES (1, 5, 2, 'Äb', 'secret');
CREATE TABLE \@_docs (id int PRIMARY KEY, n int, body text, length int GENERATED ALWAYS AS (length(body)) STORED,
	mixed int GENERATED ALWAYS AS (length(body) + n) STORED);
INSERT INTO \@_docs VALUES (1, 0, $large);
ALTER TABLE \@_docs OWNER TO app;
CREATE TABLE \@_sums (id int PRIMARY KEY, a int, twice int NOT NULL GENERATED ALWAYS AS (2 * a) STORED, note text);
ALTER TABLE \@_sums REPLICA IDENTITY FULL;
INSERT INTO \@_sums (id, a) VALUES (1, 1)
SQL
create_relay($relay, 'formulas', $source, q(options => '{"store": "public[.]stored_.*"}'));
create_pipeline($relay, 'formulas', options => { include => '.*', auto_repair => 'off', toast => 'placeholder',
	column_rules => [ { pattern => '.*[.](email|data)', mask => 'omit' } ] });
$sent =~ s/, size//;
mirrors('items', $sent, 'the snapshot has the portable columns whose inputs are not hidden');
consume_until("formulas.public.$_", 1) foreach map { ("${_}_docs", "${_}_sums") } @modes;
becomes($relay, q(SELECT DISTINCT substring(reason FROM '18: (.*)') FROM kafka.warnings WHERE kind = 'not_sent'),
	join(', ', map { qq("$_") } sort { length $a <=> length $b || $a cmp $b } keys %refused),
	'a warning names the other columns');

in_both(<<'SQL');
INSERT INTO @_items (id, price, n, name, data, email)
VALUES (2, 7, 3, 'Öl', '{"a": {"b": 4}}', 'secret'), (3, 1, NULL, NULL, NULL, NULL);
UPDATE @_items SET n = 0 WHERE id = 1;
UPDATE @_docs SET n = 5;
INSERT INTO @_sums (id, a) VALUES (2, 2); UPDATE @_sums SET a = 3 WHERE id = 2; DELETE FROM @_sums WHERE id = 2
SQL
mirrors('items', $sent, 'changes have these columns');
mirrors('docs', '*', 'the row follows an UPDATE that lacks an input, even with "toast": "placeholder"', 'unstored');
is(list_values('stored_docs', [qw(after length)], [qw(after mixed)]), 'u 16000 16005', 'a copy gives that input');
is(list_values('unstored_docs', [qw(after length)], [qw(after mixed)]), "u $unknown $unknown",
	'otherwise the columns are unknown');
is(list_values("${_}_sums", [qw(before twice)], [qw(after twice)]), 'c - 4, u 4 6, d 6 -',
	"$_: with REPLICA IDENTITY FULL old rows have the column") foreach @modes;
is(query($relay, 'SELECT size FROM stored_items WHERE id = 2'), 4, 'the copy has a column that the pipeline hides');
query($relay, "CALL kafka.verify('formulas', '${_}_sums')") foreach @modes;
is(query($relay, 'SELECT result FROM kafka.verifications'), "equal\nequal", 'verify() compares the column');

#
# Migrations
#
query($relay, q(SELECT kafka.alter_pipeline('formulas', '{"auto_repair": null}')));
in_both(<<'SQL');
ALTER TABLE @_sums RENAME a TO b; ALTER TABLE @_sums RENAME twice TO double; INSERT INTO @_sums (id, b) VALUES (3, 3);
ALTER TABLE @_sums ADD thrice int GENERATED ALWAYS AS (3 * b) STORED; INSERT INTO @_sums (id, b) VALUES (4, 4);
UPDATE @_sums SET b = b + 1
SQL
mirrors('sums', '*', 'renamed and added columns are computed');
in_both(<<'SQL');
ALTER TABLE @_sums ALTER double DROP EXPRESSION, DROP thrice, ADD next int GENERATED ALWAYS AS (b + 1) STORED;
UPDATE @_sums SET double = -1
SQL
mirrors('sums', '*', 'a column without its expression comes from the stream');
migrate_unreported($source, join ';', map {
	"ALTER TABLE ${_}_items RENAME total TO sum; ALTER TABLE ${_}_items RENAME price TO total;
	ALTER TABLE ${_}_items ALTER login DROP EXPRESSION; ALTER TABLE ${_}_items RENAME login TO remark;
	UPDATE ${_}_items SET total = 9" } @modes);
mirrors('items', $sent =~ s/price/sum/r, 'the columns outlast a migration that no event trigger reports');

#
# A formula is data from another server.
#
query($relay, 'CREATE SEQUENCE calls; CREATE FUNCTION called(int) RETURNS int LANGUAGE plpgsql IMMUTABLE '
	  . q(AS $$BEGIN RETURN nextval('public.calls'); END$$; CREATE DOMAIN checked AS int CHECK (called(VALUE) > 0)));
my @formulas = ('public.called(1)', q(nextval('public.calls')), q(('{1}'::public.checked[])[1]), '(SELECT 1)', '1 / 0',
	'"2" / 0');
query($source, 'CREATE TABLE stored_forged (id int PRIMARY KEY, n int, '
	  . join(', ', map { "g$_ int GENERATED ALWAYS AS (n + $_) STORED" } 0 .. $#formulas) . ')');
query($source, 'CREATE TABLE unstored_forged (LIKE stored_forged INCLUDING ALL)');
catch_up($relay);
query($relay, <<"SQL") foreach 0 .. $#formulas;
UPDATE kafka.relay_table SET description = jsonb_set(description, '{columns, @{[ $_ + 2 ]}, formula}',
	to_jsonb(\$\$$formulas[$_]\$\$::text)) WHERE "table" = 'unstored_forged'::regclass
SQL
query($source, 'INSERT INTO unstored_forged VALUES (1, 1); INSERT INTO stored_forged VALUES (1, 1)');
mirrors('forged', '*', 'a repair brings the values of formulas that are refused or fail');
is(list_values('unstored_forged', map { [ after => "g$_" ] } 0 .. $#formulas), 'c' . " $unknown" x @formulas,
	'the INSERT has none of these values');
is(query($relay, 'SELECT is_called FROM calls'), 'f', 'no function of the relay has run');

query($relay, q(CALL kafka.alter_relay('formulas', options => '{"computed_columns": false}')));
becomes($relay, q(SELECT columns FROM kafka.pipeline_tables WHERE "table" = 'stored_docs'::regclass), '{id,n,body}',
	'with "computed_columns": false the relay computes nothing');
catch_up($relay);
in_both('INSERT INTO @_sums (id, b, double) VALUES (5, 5, 5)');
query($relay, q(CALL kafka.alter_relay('formulas', options => '{"computed_columns": null}')));
mirrors('sums', '*', 'after a reset all rows have their computed columns');
is(scalar(grep { ($_->{payload} // '') =~ /secret/ } map { consume("formulas.public.${_}_items") } @modes), 0,
	'no record reveals a hidden input');

$_->stop foreach $relay, $source;
done_testing();
