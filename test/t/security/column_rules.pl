# The option column_rules keeps personal data hidden through migrations, beside a pipeline and behind a relay.
# Each value that must stay hidden has the word "private". sql/column_rules.sql has the errors, the view and check().
use strict;
use warnings;

use Digest::SHA qw(hmac_sha256_hex);
use Hints qw(follow_warning_hint);
use JSON::PP qw(encode_json);
use ManagedSource;
use Manual qw(read_section);
use Metrics;
use PostgreSQL::Test::Utils qw(slurp_file system_log system_or_bail);
use Swaps qw(kinds_of warnings_of);
use Test::More;
use TransactionalKafka;

my $source    = new_source('source');
my $node      = new_relay('relay');
my $secret    = 'a secret that is long enough for a hash';
my $hash      = hmac_sha256_hex('private', $secret);
my $is_unstored = ($ENV{TK_STORE} // '') eq 'off';
my @databases = qw(direct postgres);
my ($example) = read_section('tables', 'Hide personal data by rules') =~ /"column_rules": (\[.*?\])\}'/s;

# Many rules here are for the tables and names that a migration will bring.
query($node, $_) foreach 'ALTER ROLE ALL SET log_statement = none', 'CREATE DATABASE direct',
  'ALTER ROLE ALL SET transactional_kafka.check_patterns = off';
create_server($node, database => 'direct');

# Returns the WARNINGs of the session beside the pipeline.
sub migrate
{
	my ($sql) = @_;
	my $said = warnings_of($node, $sql, 'direct');

	query($source, $sql);
	catch_up($node);
	return $said;
}

sub in_both
{
	my ($sql) = @_;

	query($node, $sql =~ s/%p/'ruled_$_'/gr, database => $_) foreach @databases;
	return;
}

# Returns the call that sets these patterns and masks.
sub rules
{
	my (@pairs) = @_;
	my @rules;

	push @rules, { pattern => shift @pairs, mask => shift @pairs } while @pairs;
	return 'SELECT kafka.alter_pipeline(%p, ' . quote(encode_json({ column_rules => @rules ? \@rules : undef })) . ')';
}

# Checks the topic's last record, and that none has a hidden value.
sub last_is
{
	my ($table, $expected, $what) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $database (@databases)
	{
		settle($node, "ruled_$database", database => $database);
		my @records = consume("ruled_$database." . ($table =~ /\./ ? $table : "public.$table"));

		is_deeply([ @records ? value($records[-1]) : undef, grep { /private/ } map { encode_json($_) } @records ],
			[$expected], "$database: $what");
	}
	return;
}

sub kinds_are
{
	my ($table, $expected) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(kinds_of($node, "ruled_$_", $table, $_), $expected, "$_: the warnings of $table") foreach @databases;
	return;
}

sub follow_each_hint
{
	my ($table, $kind) = @_;

	follow_warning_hint($node, $table, $kind, [qr/./], database => $_) foreach @databases;
	return;
}

# Waits until the metric of the alert KafkaChangesLeftOut has these tables, which it takes from the pipeline's reason.
sub left_out_are
{
	my ($tables) = @_;
	my ($metric) = map { $_->{query} } grep { $_->{name} eq 'transactional_kafka_changes' } exporter_queries();

	wait_until { query($node, "SELECT DISTINCT left_out, tables FROM ($metric) m") eq ($tables ? "1|$tables" : '0|') }
	"the reason to name '$tables'";
	return pass("changes are left out of '$tables'");
}

sub read_warning
{
	my ($database, $table, $kind, $column) = @_;

	return query($node, "SELECT $column FROM kafka.warnings WHERE \"table\" = '$table'::regclass AND kind = '$kind'",
		database => $database);
}

# Each subtest has its own tables, which the rules of the next one would reveal.
sub drop { return migrate('DROP TABLE ' . join ', ', @_); }

migrate('CREATE TABLE users (id int PRIMARY KEY, email text); CREATE TABLE orders (id int PRIMARY KEY, total int)');
create_storing_relay($node, 'ruled', $source);
in_both("CREATE USER MAPPING FOR CURRENT_USER SERVER kafka OPTIONS (mask_key '$secret')");
create_pipeline($node, "ruled_$_", database => $_, options => {
	include => '.*', exclude => '.*_unsent', auto_repair => 'off', envelope => 'plain', topic_partitions => 1,
	column_rules => JSON::PP::decode_json($example)
}) foreach @databases;

subtest "the manual's rules hide whatever is new" => sub {
	migrate(q(INSERT INTO users VALUES (1, 'private'); CREATE TABLE backup (LIKE users INCLUDING ALL);
		INSERT INTO backup TABLE users));
	last_is('backup', { id => 1, email => $hash }, 'a backup table');
	migrate(q(ALTER TABLE users ADD recovery text DEFAULT 'private'; UPDATE users SET recovery = email));
	migrate(q(BEGIN; ALTER TABLE users ADD e2 text; UPDATE users SET e2 = email; ALTER TABLE users DROP email;
		ALTER TABLE users RENAME e2 TO email; COMMIT));
	migrate(q(INSERT INTO users VALUES (2, 'private', 'private')));
	last_is('users', { id => 2, email => $hash }, 'a new column; add, fill, drop and rename');
	drop(qw(users backup));
};

subtest 'a hidden key' => sub {
	migrate(q(CREATE TABLE coupons (code text PRIMARY KEY, owner text); INSERT INTO coupons VALUES ('a', 'private');
		INSERT INTO orders VALUES (1, 10)));
	last_is('coupons', undef, 'the table is not sent');
	last_is('orders', { id => 1, total => 10 }, '... and the others go on');
	kinds_are('coupons', 'not_sent');
	left_out_are('public.coupons');
	follow_each_hint('coupons', 'not_sent');
	last_is('coupons', { code => 'a' }, 'the hint sends its rows');
	kinds_are('coupons', '');
	left_out_are('');

	migrate(q(ALTER TABLE coupons RENAME code TO token; DELETE FROM coupons; INSERT INTO coupons VALUES ('b')));
	last_is('coupons', { code => 'a' }, 'a migration hides the key');
	follow_each_hint('coupons', 'not_sent');
	last_is('coupons', { token => 'b' }, 'it is allowed again');
	like(kinds_of($node, "ruled_$_", 'coupons', $_), qr/redefined/, '... with a warning of the lost delete')
	  foreach @databases;
	drop('coupons');
};

subtest 'a table whose updates and deletes are withheld' => sub {
	migrate('CREATE TABLE logs (id int PRIMARY KEY)');
	migrate('ALTER TABLE logs DROP CONSTRAINT logs_pkey');
	left_out_are('public.logs');
	migrate('ALTER TABLE logs REPLICA IDENTITY FULL');
	left_out_are('');
	drop('logs');
};

subtest 'a migration says what it hides' => sub {
	my $hidden = qr/orders is now sent with "amount" omitted instead of in clear; topic \S+ keeps .* of "amount"/;

	like(migrate('ALTER TABLE orders RENAME total TO amount'), $hidden, 'the session is told');
	is(read_warning(qw(direct orders sent_otherwise reason)), '', '... so nothing is stored');
	migrate('ALTER TABLE orders RENAME amount TO phone');
	like(read_warning(qw(postgres orders sent_otherwise reason)), qr/"phone" hashed instead of omitted; .*$hidden/,
		'a relay stores the messages of both migrations');
	follow_warning_hint($node, 'orders', 'sent_otherwise', [qr/dismiss/]);
	migrate('ALTER TABLE orders DROP phone, ADD total int');
	is(read_warning(qw(postgres orders sent_otherwise reason)), '', 'a new column is no existing one');
};

subtest 'a call by a background process is no migration' => sub {
	plan skip_all => 'a trigger needs stored rows' if $is_unstored;
	my $hide = q(kafka.set_table('ruled_postgres', 'public.orders', '{"mask": {"total": "omit"}}'));
	my $log = -s $node->logfile;

	migrate('CREATE TABLE jobs (id int PRIMARY KEY)');
	query($node, "CREATE FUNCTION hide() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET log_min_messages = notice
		AS \$\$ BEGIN PERFORM $hide; RETURN NULL; END \$\$;
		CREATE TRIGGER hide AFTER INSERT ON jobs FOR EACH ROW EXECUTE FUNCTION hide();
		ALTER TABLE jobs ENABLE ALWAYS TRIGGER hide");
	migrate('INSERT INTO jobs VALUES (1)');
	like(slurp_file($node->logfile, $log), qr/NOTICE: .*"total" omitted instead of in clear/, 'the caller is told');
	is(read_warning(qw(postgres orders sent_otherwise reason)), '', '... and nothing is stored');
	query($node, q(SELECT kafka.unmask('ruled_postgres', 'orders', '{total}')));
	drop('jobs');
};

subtest 'a key is widened through a new column' => sub {
	my %ways = (
		at_once => 'BEGIN; @ DROP id, ADD PRIMARY KEY (wide); @ RENAME wide TO id; COMMIT',
		by_steps => '@ DROP CONSTRAINT by_steps_pkey; @ DROP id; @ RENAME wide TO id; @ ADD PRIMARY KEY (id)',
		exchanged => 'BEGIN; @ RENAME id TO x; @ RENAME wide TO id; @ RENAME x TO wide;
			@ DROP CONSTRAINT exchanged_pkey; @ ADD PRIMARY KEY (id); @ ALTER wide DROP NOT NULL; COMMIT');
	my $for_all = sub {
		my ($sql) = @_;

		return migrate(join ';', map { ($sql // $ways{$_}) =~ s/@/ALTER TABLE %/gr =~ s/%/$_/gr } sort keys %ways);
	};

	$for_all->('CREATE TABLE % (id int PRIMARY KEY); INSERT INTO % VALUES (1); @ ADD wide int8; '
		  . 'UPDATE % SET wide = id');
	settle($node, "ruled_$_", database => $_) foreach @databases;
	my %records = map { $_ => scalar(() = consume("ruled_$_.public.exchanged")) } @databases;

	like($for_all->(), qr/at_once is now sent with "id" in clear instead of omitted/, 'the session is told');
	settle($node, "ruled_$_", database => $_) foreach @databases;
	$for_all->('INSERT INTO % (id) VALUES (7)');
	last_is($_, { id => 7 }, "$_: its changes are sent") foreach sort keys %ways;
	is(scalar(() = consume("ruled_$_.public.exchanged")), $records{$_} + 1,
		"$_: a key that was hidden only between two commands causes no snapshot") foreach @databases;
	is(query($node, q(SELECT hint FROM kafka.warnings WHERE hint ~ 'needs a key|relay store'), database => $_), '',
		"$_: no hint dates from the time without a key") foreach @databases;
	drop(keys %ways);
};

subtest 'a swap and new partitions, where only allowed columns are sent' => sub {
	my $like = 'LIKE orders INCLUDING ALL';

	migrate("CREATE TABLE orders_new ($like, note text) PARTITION BY LIST (id);
		CREATE TABLE part_1 PARTITION OF orders_new FOR VALUES IN (1); INSERT INTO orders_new VALUES (1, 11, 'private');
		BEGIN; DROP TABLE orders; ALTER TABLE orders_new RENAME TO orders; COMMIT");
	last_is('orders', { id => 1, total => 11 }, 'the new table is judged by the name that it takes');
	migrate("CREATE TABLE part_2 ($like); ALTER TABLE orders ATTACH PARTITION part_2 FOR VALUES IN (2);
		CREATE TABLE part_unsent ($like); INSERT INTO part_unsent VALUES (3, 13, 'private');
		ALTER TABLE orders ATTACH PARTITION part_unsent FOR VALUES IN (3)");
	last_is('orders', { id => 3, total => 13 }, 'an empty table and one that was not sent hide nothing');
	migrate("CREATE TABLE part_4 ($like); INSERT INTO part_4 VALUES (4, 14, 'private')");
	like($_, qr/part_4 is now sent with "total" in clear instead of omitted/, 'ATTACH says what it reveals')
	  foreach migrate('ALTER TABLE orders ATTACH PARTITION part_4 FOR VALUES IN (4)'),
	  read_warning(qw(postgres orders sent_otherwise reason));
	last_is('orders', { id => 4, total => 14 }, "the root's rules decide");
	drop('orders');

	migrate(q(CREATE TABLE orders (state text PRIMARY KEY, note text) PARTITION BY LIST (state);
		CREATE TABLE paid (LIKE orders INCLUDING ALL); INSERT INTO paid VALUES ('paid', 'private')));
	migrate('ALTER TABLE orders ATTACH PARTITION paid DEFAULT');
	last_is('orders', { state => 'paid' }, '... also for a key that was hidden');
	left_out_are('');
	drop('orders');
};

subtest 'ATTACH of a table whose copy awaits its rows' => sub {
	plan skip_all => 'the relay stores no rows' if $is_unstored;
	in_both(rules('public\.(late|blank)\.(?!id).*' => 'omit'));
	migrate('CREATE TABLE orders (id int PRIMARY KEY, state text) PARTITION BY LIST (id)');
	migrate(q(CREATE TABLE late (LIKE orders INCLUDING ALL); INSERT INTO late VALUES (1, 'private');
		CREATE TABLE blank (LIKE orders INCLUDING ALL)));

	# No cast gives these values, so the relay empties the copy. It can't fetch them while its supervisor waits.
	set_failpoint($node, 'relay-ranges-read:wait');
	query($node, q(SELECT kafka.relay_doubt('{blank}', 'the source has rewritten it')));

	# Without surveys the copy follows an ATTACH at the table's next change.
	query($source, 'ALTER TABLE orders ATTACH PARTITION blank FOR VALUES IN (0); TRUNCATE blank');
	wait_until { query($node, q(SELECT relispartition FROM pg_class WHERE relname = 'blank')) eq 't' } 'the ATTACH';
	is(query($node, q(SELECT mask FROM kafka.pipeline_tables WHERE "table" = 'orders'::regclass)), '',
		'a table that is empty at the source hides nothing');
	query($node, 'ALTER TABLE orders ATTACH PARTITION blank FOR VALUES IN (0)', database => 'direct');
	foreach my $sql ('ALTER TABLE late ALTER state TYPE int USING 7',
		q(ALTER TABLE late ALTER state TYPE text USING 'private'), 'ALTER TABLE orders ATTACH PARTITION late DEFAULT')
	{
		query($source, $sql);
		query($node, $sql, database => 'direct');
	}
	query($source, 'UPDATE late SET id = id');
	wait_until { query($node, q(SELECT relispartition FROM pg_class WHERE relname = 'late')) eq 't' } 'the ATTACH';
	set_failpoint($node, '');
	catch_up($node);
	settle($node, "ruled_$_", database => $_) foreach @databases;
	migrate(q(INSERT INTO orders VALUES (2, 'private')));
	last_is('orders', { id => 2 }, 'the column stays hidden');
	drop('orders');
};

subtest 'renames and DETACH' => sub {
	in_both(rules('\w+\.(cards|people|calls)\.(pin|puk)|old\.keys\.pin' => { replace => '*' }));
	migrate(q(CREATE TABLE cards (id int PRIMARY KEY, pin text, puk text); CREATE SCHEMA old;
		CREATE TABLE old.keys (id int PRIMARY KEY, pin text); CREATE TABLE people (LIKE old.keys INCLUDING ALL);
		CREATE TABLE calls (LIKE old.keys INCLUDING ALL) PARTITION BY LIST (id);
		CREATE TABLE calls_1 PARTITION OF calls DEFAULT; INSERT INTO calls VALUES (1, 'private')));
	migrate(q(BEGIN; ALTER TABLE cards RENAME pin TO x; ALTER TABLE cards RENAME puk TO b;
		ALTER TABLE cards RENAME x TO a;
		INSERT INTO cards VALUES (1, 'private', 'private');
		ALTER SCHEMA old RENAME TO new; INSERT INTO new.keys VALUES (1, 'private');
		ALTER TABLE calls DETACH PARTITION calls_1; COMMIT));
	in_both(q(SELECT kafka.add_table(pipeline, 'calls_1') FROM kafka.pipelines));
	migrate(q(UPDATE calls_1 SET pin = 'private too'));
	last_is('cards', { id => 1, a => '*', b => '*' }, 'renamed columns');
	last_is($_, { id => 1, pin => '*' }, "$_ has had another name") foreach qw(new.keys calls_1);
	kinds_are('cards',   'kept_hidden');
	kinds_are('calls_1', '');

	migrate(q(UPDATE cards SET a = 'open', b = 'too'));
	follow_each_hint('cards', 'kept_hidden');
	kinds_are('cards', 'rows_missing');
	follow_each_hint('cards', 'rows_missing');
	last_is('cards', { id => 1, a => 'open', b => 'too' }, 'the hints reveal both columns');

	foreach my $id (1, 2)
	{
		migrate("DROP TABLE IF EXISTS people_away; CREATE TABLE people_unsent (LIKE people INCLUDING ALL);
			ALTER TABLE people RENAME TO people_away; ALTER TABLE people_unsent RENAME TO people;
			INSERT INTO people VALUES ($id, 'private'); INSERT INTO people_away VALUES (-$id, 'private')");
		last_is('people', { id => $id, pin => '*' }, "swap $id");
		migrate("UPDATE people_away SET pin = pin WHERE id = -$id");
		last_is('people_away', { id => -$id, pin => '*' }, '... and the old table');
	}
	is(query($node, q(SELECT decided_by FROM kafka.pipeline_columns
		WHERE "table"::text = 'people' AND "column" = 'pin'),
			database => $_), 'column_rules', 'the new table has not inherited a mask') foreach @databases;
	drop(qw(cards people people_away calls new.keys));
};

subtest 'a second call lacks a rule' => sub {
	my @phone = ('.*\.phone' => 'omit');

	in_both(rules('.*\.(email|city)' => 'omit') . q(; SELECT kafka.alter_pipeline(%p, '{"auto_repair": "all"}'),
		kafka.unmask(%p, NULL, '{phone}')));
	migrate(q(CREATE TABLE members (id int PRIMARY KEY, email text, city text, phone text);
		INSERT INTO members VALUES (1, 'private', 'Rome', '555')));
	last_is('members', { id => 1, phone => '555' }, 'the first rule');
	in_both(rules(@phone));
	foreach my $database (@databases)
	{
		like(read_warning($database, qw(members hidden_name reason)), qr/"email" and 1 more/, 'the warning');
		settle($node, "ruled_$database", database => $database);
	}
	migrate(q(UPDATE members SET phone = '556'));
	last_is('members', { id => 1 }, 'the columns stay hidden');
	in_both(q(SELECT kafka.unmask(%p, 'members', '{city}'), kafka.dismiss_warnings(%p, kind => 'late_mask'),
		kafka.dismiss_warnings(%p, kind => 'hidden_name')));
	wait_until { kinds_of($node, "ruled_$_", 'members', $_) eq '' } 'auto_repair' foreach @databases;
	last_is('members', { id => 1, city => 'Rome' }, '... until the user acts');
	drop('members');

	in_both(rules('.*\.token' => 'omit'));
	migrate(q(CREATE TABLE sessions (token text PRIMARY KEY); INSERT INTO sessions VALUES ('private')));
	last_is('sessions', undef, 'a table with a hidden key');
	in_both(rules(@phone));
	catch_up($node);
	last_is('sessions', undef, '... gets no snapshot when the key loses its rule');
	in_both(rules('.*\.token' => 'hash'));
	last_is('sessions', { token => $hash }, '... and is sent when the key has a rule again');
	in_both(q(SELECT kafka.alter_pipeline(%p, '{"auto_repair": "off"}')));
	drop('sessions');
};

# The remaining cases read the relay's copy, or need no relay.
if ($is_unstored)
{
	done_testing();
	exit;
}

subtest 'a removed rule holds for earlier commits' => sub {
	in_both(rules((map { ("public\\.table_$_\\.secret" => 'omit') } 1 .. 300), '.*\.note' => 'omit'));
	migrate('CREATE TABLE notes (id int PRIMARY KEY, note text)');
	last_is('notes', undef, 'an empty table');
	in_both('CALL kafka.pause(%p)');
	query($_->[0], q(INSERT INTO notes VALUES (1, 'private'); UPDATE notes SET note = 'cleaned'), database => $_->[1])
	  foreach [ $source, 'postgres' ], [ $node, 'direct' ];
	wait_until { query($node, 'SELECT note FROM notes') eq 'cleaned' } 'the copy';
	in_both(rules() . q(; SELECT kafka.dismiss_warnings(%p), kafka.unmask(%p, NULL, '{note}')));
	$node->restart;
	in_both('CALL kafka.resume(%p)');
	last_is('notes', { id => 1 }, 'the rule is read as of the change');
	kinds_are('notes', 'rows_missing');
	in_both(q(SELECT kafka.alter_pipeline(%p, '{"auto_repair": "rows"}')));
	wait_until { kinds_of($node, "ruled_$_", 'notes', $_) eq '' } 'auto_repair' foreach @databases;
	last_is('notes', { id => 1, note => 'cleaned' }, 'auto_repair sends the allowed column');
};

@databases = ('direct');

subtest 'a column of a new table is allowed at once' => sub {
	in_both(rules('.*\.note' => 'omit') . q(; CALL kafka.pause(%p); CREATE TABLE fresh (id int PRIMARY KEY, note text);
		INSERT INTO fresh VALUES (1, 'open');) . rules('.*\.note' => 'none'));
	kinds_are('fresh', 'rows_missing');
	in_both('CALL kafka.resume(%p)');
	wait_until { kinds_of($node, 'ruled_direct', 'fresh', 'direct') eq '' } 'auto_repair';
	consume_until('ruled_direct.public.fresh', sub { @_ && value($_[-1])->{note} });
	last_is('fresh', { id => 1, note => 'open' }, 'the value arrives');
};

subtest "a mask is taken off before its table's snapshot has ended" => sub {
	in_both(rules() . q(; CALL kafka.pause(%p); CREATE TABLE masked_unsent (id int PRIMARY KEY, note text);
		INSERT INTO masked_unsent VALUES (1, 'old'); BEGIN; ALTER TABLE masked_unsent RENAME TO masked;
		SELECT kafka.add_table(%p, 'masked', '{"mask": {"note": "omit"}}'); COMMIT;
		INSERT INTO masked VALUES (2, 'new'); SELECT kafka.unmask(%p, 'masked', '{note}'); CALL kafka.resume(%p)));
	settle($node, 'ruled_direct', database => 'direct');
	wait_until { kinds_of($node, 'ruled_direct', 'masked', 'direct') eq '' } 'auto_repair';
	settle($node, 'ruled_direct', database => 'direct');
	is_deeply({ map { @{ value($_) }{qw(id note)} } consume('ruled_direct.public.masked') }, { 1 => 'old', 2 => 'new' },
		'the values arrive');
	in_both(q(SELECT kafka.alter_pipeline(%p, '{"auto_repair": "off"}')));
};

subtest 'a hidden key whose warning is ignored' => sub {
	in_both(rules('.*\.code' => 'omit') . q(; BEGIN; CREATE TABLE quiet (code text PRIMARY KEY);
		SELECT kafka.set_table(%p, 'quiet', '{"ignore_warnings": ["not_sent"]}');
		INSERT INTO quiet VALUES ('a'); COMMIT));
	last_is('quiet', undef, 'the table is not sent');
	kinds_are('quiet', '');
	in_both(rules('.*\.code' => 'none'));
	last_is('quiet', { code => 'a' }, 'its rows are sent when the key is allowed');
};

subtest 'errors and dead letters' => sub {
	plan skip_all => 'the option where needs PostgreSQL 15' if $node->pg_version < 15;
	in_both(rules('.*\.note' => 'omit') . q(; SELECT kafka.alter_pipeline(%p, '{"undeliverable": "dead_letter"}');
		CREATE TABLE failing (id int PRIMARY KEY, note text);
		SELECT kafka.set_table(%p, 'failing',
			'{"operations": "insert", "where": "date_part(note, interval ''1 day'') > 0"}');
		INSERT INTO failing VALUES (1, 'private'), (2, 'day')));
	last_is('failing', { id => 2 }, 'a condition fails');
	my ($letter) = consume('ruled_direct.dead_letter');

	like($letter->{payload}, qr/^(?!.*private).*error 22023/s, 'the dead letter has only the SQLSTATE');
};

subtest 'a copy of a column that the option columns leaves out' => sub {
	plan skip_all => 'the option columns needs PostgreSQL 15' if $node->pg_version < 15;
	in_both(q(CREATE TABLE listed (id int PRIMARY KEY, pin text); INSERT INTO listed VALUES (1);
		SELECT kafka.set_table(%p, 'listed', '{"columns": {"except": ["pin"]}}');
		BEGIN; ALTER TABLE listed ADD pin_hex text; UPDATE listed SET pin_hex = pin; ALTER TABLE listed DROP pin;
		ALTER TABLE listed RENAME pin_hex TO pin; COMMIT));
	like(kinds_of($node, 'ruled_direct', 'listed', 'direct'), qr/unmasked_copy/, 'the warning stays');
};

subtest 'a restore' => sub {
	my $dump = $node->basedir . '/dump';

	in_both(rules('.*\.note' => 'omit') . q(; CREATE TABLE far_unsent (id int PRIMARY KEY, note text);
		INSERT INTO far_unsent VALUES (1, 'private'); ALTER TABLE far_unsent RENAME note TO remark));
	in_both("CREATE TABLE $_ (id int PRIMARY KEY, note text); ALTER TABLE $_ RENAME note TO remark")
	  foreach qw(apart_early apart_late);
	system_or_bail('pg_dump', '-Fc', '-f', $dump, '-T', 'apart_*', $node->connstr('direct'));
	system_or_bail('pg_dump', '-Fc', '-f', "$dump.$_", '-t', "apart_$_", $node->connstr('direct'))
	  foreach qw(early late);
	in_both('CALL kafka.drop_pipeline(%p, force => true)');
	query($node, $_) foreach 'DROP DATABASE direct (FORCE)', 'CREATE DATABASE direct';

	# From version 18 on the dump adds the excluded tables to their publications, and these statements fail.
	system_log('pg_restore', '-d', $node->connstr('direct'), $dump);
	system_or_bail('pg_restore', '-d', $node->connstr('direct'), "$dump.early");
	in_both(q(CALL kafka.resume(%p); SELECT kafka.wait_for_snapshots(%p); CALL kafka.pause(%p);
		INSERT INTO notes VALUES (2, 'private'); DELETE FROM notes; INSERT INTO calls_1 VALUES (2, 'private');)
		  . rules() . q(; SELECT kafka.unmask(%p, 'notes', '{note}'); INSERT INTO notes VALUES (3, 'open');
		 CALL kafka.resume(%p)));
	last_is('notes', { id => 3, note => 'open' }, 'the rules hold, also as of the change');
	last_is('calls_1', { id => 2, pin => '*' }, 'a mask that was kept holds');
	in_both(q(SELECT kafka.set_table(%p, 'calls_1', '{"mask": {"id": "hash"}}');
		INSERT INTO calls_1 VALUES (3, 'private'); ALTER TABLE far_unsent RENAME TO far;
		SELECT kafka.add_table(%p, 'far')));
	last_is('calls_1', { id => hmac_sha256_hex(3, $secret), pin => '*' }, '... also beside a new mask');
	last_is('far', { id => 1 }, '... and for a table that was not sent');
	system_or_bail('pg_restore', '-d', $node->connstr('direct'), "$dump.late");
	in_both("INSERT INTO apart_$_ VALUES (1, 'private')") foreach qw(early late);
	last_is('apart_early', { id => 1 }, '... and for a table that is loaded apart');
	last_is('apart_late', { id => 1 }, '... also after resume');
};

subtest 'a table is loaded after a restore, into a publication FOR ALL TABLES' => sub {
	my $dump = $node->basedir . '/all';

	@databases = ('everything');
	query($node, 'CREATE DATABASE everything');
	create_server($node, database => 'everything');
	in_both('CREATE TABLE late (id int PRIMARY KEY, note text); CREATE PUBLICATION everything FOR ALL TABLES');
	create_pipeline($node, 'ruled_everything', database => 'everything', publication => 'everything',
		options => { envelope => 'plain', column_rules => [ { pattern => '.*\.note', mask => 'omit' } ] });
	in_both(q(ALTER TABLE late RENAME note TO remark; CALL kafka.pause(%p); INSERT INTO late VALUES (1, 'private')));
	system_or_bail('pg_dump', '-Fc', '-f', "$dump$_", $_, 'late', $node->connstr('everything')) foreach qw(-T -t);
	in_both('CALL kafka.drop_pipeline(%p, force => true)');
	query($node, $_) foreach 'DROP DATABASE everything (FORCE)', 'CREATE DATABASE everything';
	system_or_bail('pg_restore', '-d', $node->connstr('everything'), "$dump-T");
	in_both('CALL kafka.resume(%p)');
	system_or_bail('pg_restore', '-d', $node->connstr('everything'), "$dump-t");

	# The row is loaded before the key, and the topic is compacted. So it is the automatic repair that sends the row.
	wait_until { consume('ruled_everything.public.late') > 0 } 'the repair';
	last_is('late', { id => 1 }, 'it has its kept mask');
};

unlike(slurp_file($node->logfile) =~ s/STATEMENT: .*(?:\n\t.*)*//gr, qr/private/, 'the log has no hidden value');

done_testing();
