# A relay that stores no rows reads the TOASTed values of an UPDATE at the source, so that one record has the whole row.
# The relay stands still while the source works, so each read comes after all changes of its case.
use strict;
use warnings;

use ManagedSource;
use Test::More;
use TransactionalKafka;

use_options(auto_repair => 'off', topic_partitions => 1);

my $source = new_source('source', 'log_statement = all');
my $relay  = new_relay('relay');
my %seen;

sub large { return "repeat('$_[0]', 5000)"; }

# Returns a word for each new record, such as "u1:a". The letter is that of the body, and "?" a placeholder. A "+"
# says that the header pg.later names the body.
sub list_new
{
	my ($pipeline, $table, $column) = @_;
	my $topic   = "$pipeline.public.$table";
	my @records = grep { defined $_->{payload} } consume($topic);
	my @words;

	$column //= 'body';
	foreach my $record (splice @records, $seen{$topic} // 0)
	{
		my $value = value($record);
		my $body  = $value->{after} ? $value->{after}{$column} // '' : '';
		my $later = $record->{headers}{'pg.later'} // '';

		push @words, $value->{op} . ($value->{after} // $value->{before})->{id} . ':'
		  . ($body =~ /^(.)\1{4999}\z/ ? $1 : $body eq '__debezium_unavailable_value' ? '?' : $body)
		  . ($later eq qq(["$column"]) ? '+' : $later);
		$seen{$topic}++;
	}
	return "@words";
}

# Each statement is a transaction of its own.
sub run_before_reads
{
	my (@statements) = @_;

	stop_applying($relay, $source);
	query($source, $_) foreach @statements;
	query($relay, 'ALTER SUBSCRIPTION kafka_relay_whole ENABLE');
	catch_up($relay);
	return;
}

# Returns how often the relay has read values of the table. The source logs each statement.
sub count_reads { return logged($source, qr/LOCK TABLE ONLY public\.$_[0] IN ACCESS SHARE MODE;/); }

query($source, "CREATE TYPE mood AS ENUM ('calm'); CREATE TYPE note AS (mood mood, body text)");
query($source, <<"SQL") foreach qw(docs filtered omitted sparing renamed behind rekeyed);
CREATE TABLE $_ (id int PRIMARY KEY, views int, body text, secret text);
ALTER TABLE $_ ALTER body SET STORAGE EXTERNAL, ALTER secret SET STORAGE EXTERNAL;
INSERT INTO $_ SELECT g, 0, @{[ large('a') ]} FROM generate_series(1, 9) g;
SQL
query($source, <<"SQL");
UPDATE renamed SET secret = @{[ large('s') ]};
CREATE TABLE many (tenant text, id int, views int, body text, PRIMARY KEY (tenant, id));
CREATE TABLE notes (id int PRIMARY KEY, views int, body note);
ALTER TABLE many ALTER body SET STORAGE EXTERNAL;
ALTER TABLE notes ALTER body SET STORAGE EXTERNAL;
CREATE TABLE sized (id int PRIMARY KEY, views int, secret text, body int GENERATED ALWAYS AS (length(secret) * views) STORED,
	nothing int GENERATED ALWAYS AS (nullif(length(secret), 5000)) STORED);
ALTER TABLE sized ALTER secret SET STORAGE EXTERNAL;
INSERT INTO sized VALUES (1, 1, @{[ large('a') ]});
CREATE TABLE jobs (id int PRIMARY KEY, views int, body jsonb);
ALTER TABLE jobs ALTER body SET STORAGE EXTERNAL;
INSERT INTO jobs VALUES (1, 0, to_jsonb(@{[ large('a') ]}));
INSERT INTO notes VALUES (1, 0, ('calm', @{[ large('a') ]}));
SQL
create_relay($relay, 'whole', $source);
create_pipeline($relay, 'whole', tables => [qw(docs filtered omitted renamed many notes jobs sized behind rekeyed)], options => { snapshot => 'none' });
query($relay, "SELECT kafka.set_table('whole', $_)")
  foreach q('filtered', '{"where": "id > 0"}'), q('omitted', '{"mask": {"body": "omit"}}'),
  q('renamed', '{"mask": {"secret": "omit"}}');
create_pipeline($relay, 'whole_marks', tables => ['docs'], options => { snapshot => 'none', watermark_interval => '1s' });
create_pipeline($relay, 'whole_sparing', tables => [qw(docs sparing jobs)], options => { snapshot => 'none', toast => 'placeholder' });
create_pipeline($relay, 'whole_alike', tables => ['jobs'],
	options => { snapshot => 'none', scalars => 'debezium', conventions => 'debezium' });

run_before_reads(map { "UPDATE $_ SET views = 1 WHERE id = 1" } qw(docs filtered omitted sparing));
is(list_new('whole', 'docs'), 'u1:a', 'one record has the whole row');
is(list_new('whole', 'filtered') . ' ' . list_new('whole_marks', 'docs'), 'u1:a u1:a', '... also with a filter or watermarks');
is(list_new('whole_sparing', 'docs'), 'u1:?', '"toast": "placeholder" takes no value that another pipeline needs');
is(join(' ', map { count_reads($_) } qw(docs omitted sparing)), '1 0 0', 'the relay reads no value that no pipeline sends');

my @replacing = ('SET views = 2 WHERE id = 2', 'SET body = ' . large('b') . ' WHERE id = 2');
run_before_reads(map { ("UPDATE docs $_", "UPDATE filtered $_") } @replacing);
is(list_new('whole', 'docs'), 'u2:b+ u2:b', 'the header names a value of a later transaction');
is(list_new('whole', 'filtered'), 'u2:? u2:b r2:b', '... which a filter does not take');
is(list_new('whole_marks', 'docs'), 'u2:? u2:b r2:b', '... nor a pipeline with watermarks');

run_before_reads(join(';', 'BEGIN', (map { "UPDATE docs $_" =~ s/id = 2/id = 3/r } @replacing, $replacing[0]), 'COMMIT'),
	'BEGIN; UPDATE docs SET views = 1 WHERE id = 4; UPDATE docs SET views = 2, id = 40 WHERE id = 4; COMMIT',
	'BEGIN; UPDATE docs SET views = 1 WHERE id = 5; DELETE FROM docs WHERE id = 5; '
	  . 'INSERT INTO docs VALUES (5, 1, ' . large('c') . '); COMMIT');
is(list_new('whole', 'docs'), 'u3:b+ u3:b u3:b u4:? d4: c40:a u5:c+ d5: c5:c',
	"a later change of the same transaction counts too, and so does another row with the row's key");

# The xmin doesn't show that the row is the transaction's own. So the stream must reach the read's position in time.
wait_until {
	query($source, 'BEGIN; SAVEPOINT s; UPDATE filtered SET views = views + 1 WHERE id = 6; COMMIT');
	catch_up($relay);
	list_new('whole', 'filtered') eq 'u6:a';
} 'an exact value after a savepoint';
pass('the stream proves the value of a subtransaction');

run_before_reads('BEGIN; UPDATE rekeyed SET views = 1 WHERE id = 1; ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey; '
	  . 'UPDATE rekeyed SET id = 10 - id; ALTER TABLE rekeyed ADD PRIMARY KEY (id); COMMIT');
like(list_new('whole', 'rekeyed'), qr/^u1:a\+/, 'a migration in the same transaction may have hidden a later change');

run_before_reads('BEGIN; UPDATE filtered SET views = 1 WHERE id = 8; '
	  . 'ALTER TABLE filtered ALTER body TYPE text USING upper(body); COMMIT');
like(list_new('whole', 'filtered'), qr/^u8:\? /, 'a rewrite in the same transaction leaves no exact value');

run_before_reads('UPDATE renamed SET views = 1 WHERE id = 1',
	'ALTER TABLE renamed RENAME body TO other; ALTER TABLE renamed RENAME secret TO body; ALTER TABLE renamed RENAME TO moved');
like(list_new('whole', 'renamed'), qr/^u1:a\b/, 'a value is read by its number, and not from a hidden column with its name');

query($source, qq(INSERT INTO many SELECT E'a"\\\\,}', g, 0, g || @{[ large('a') ]} FROM generate_series(1, 1500) g));
run_before_reads('UPDATE many SET views = 1');
my @updates = grep { $_->{op} ne 'c' } map { value($_) } consume('whole.public.many');
is(scalar(grep { $_->{op} eq 'u' && $_->{after}{body} eq $_->{after}{id} . 'a' x 5000 } @updates) . ' of ' . @updates,
	'1500 of 1500', "each record of a large UPDATE has its own row's value");
like(count_reads('many'), qr/^[2-9]$/, '... by a few reads');

run_before_reads('UPDATE notes SET views = 1', "ALTER TYPE mood RENAME VALUE 'calm' TO 'glad'");
is(join(' ', map { $_->{op} . ':' . (ref $_->{after}{body} ? $_->{after}{body}{mood} : '?') } map { value($_) } consume('whole.public.notes')),
	'u:? r:glad', 'a value that the copy can\'t take yet comes with the whole row');

run_before_reads('UPDATE sized SET views = 0', 'UPDATE sized SET views = 2');
like(list_new('whole', 'sized'), qr/^u1:0(\[.*\])? u1:10000$/, 'generated columns are computed with the value that was read, also a NULL');

run_before_reads('UPDATE jobs SET views = 1', 'DELETE FROM jobs');
is(list_new('whole', 'jobs'), 'u1:"__debezium_unavailable_value" d1:', 'the placeholder of a json column is a JSON string');
is(list_new($_, 'jobs'), 'u1:? d1:', "... but not in $_") foreach qw(whole_alike whole_sparing);

my $locker = withhold_values($relay, $source, ['docs'], map { "UPDATE $_ SET views = 1 WHERE id = 7" } qw(docs behind));
my $passed = '';
wait_until { ($passed .= list_new('whole', 'behind')) ne '' } 'the change behind the locked table';
is($passed, 'u7:a', 'a locked table holds up no other');
$locker->('COMMIT');
catch_up($relay);
is(list_new('whole', 'docs'), 'u7:? r7:a', '... and its whole row follows');

done_testing();
