# Runs the recipes of examples/README.md, exactly as they are written there, but for addresses.
#
# The consumers need Kafka's client for Python, which test/setup/install fetches if it also needs the librdkafka in it.
# "make recipes" fetches it in any case. The search index is a program of this test, which does what the API "_bulk" of
# Elasticsearch and OpenSearch does.
use strict;
use warnings;

use File::Basename qw(dirname);
use HTTP::Tiny ();
use IPC::Run ();
use JSON::PP ();
use Manual qw(read_section);
use Test::More;
use TransactionalKafka;

my $page = read_section('../examples/README', 'Recipes for applications');
my $directory = PostgreSQL::Test::Utils::tempdir();
my $broker = broker();
my $node = new_node('main');
my $isbn = '9780141439518';
my %run;
END { $_->kill_kill foreach values %run; }

# Returns the examples in this language below a heading, or above the first one.
sub examples
{
	my ($heading, $language) = @_;
	my ($section) = "### \n$page" =~ /^### \Q$heading\E\n(.*?)(?=^### |\z)/ms;

	$section =~ s/localhost:9092/$broker/g;
	return $section =~ /^```$language\n(.*?)^```/msg;
}

sub read_program
{
	my ($name) = @_;
	my $program = PostgreSQL::Test::Utils::slurp_file(dirname(__FILE__) . "/../../../examples/$name.py");

	return $program =~ s/localhost:9092/$broker/r;
}

sub write_file
{
	my ($name, $content) = @_;

	open my $out, '>', "$directory/$name" or die "$name: $!";
	print $out $content;
	close $out or die "$name: $!";
	return "$directory/$name";
}

# Starts a Python program, whose standard input and output are these.
sub start_python
{
	my ($name, $program, $input, $output) = @_;
	local $ENV{PYTHONPATH} = $ENV{TK_PYTHON};

	$run{$name} = IPC::Run::start([ 'python3.15', write_file("$name.py", $program) ],
		'<', $input, '>', $output, '2>', "$PostgreSQL::Test::Utils::log_path/$name.log");
	return;
}

sub records_of { return map { [ @{$_}{qw(key payload)} ] } consume($_[0]); }

create_server($node, name => 'events');
query($node, $_) foreach examples('', 'sql');
query($node, "INSERT INTO books VALUES ('$isbn', 'Pride & Prejudice', 9.99), ('9780141439600', 'A Tale of Two Cities', 8)");
query($node, "INSERT INTO tags VALUES ('$isbn', 'novel')");

subtest 'an outbox without a table' => sub {
	my ($application, $trigger) = examples('An outbox without a table', 'sql');

	query($node, $application);
	query($node, $trigger);
	query($node, "UPDATE books SET price = 6.50 WHERE isbn = '$isbn'; UPDATE books SET title = title");
	query($node, 'BEGIN; UPDATE books SET price = 1; ROLLBACK');
	all_sent($node, 'bookstore');
	is_deeply(
		[ records_of('price-changes') ],
		[ [ $isbn, qq({"isbn": "$isbn", "price": 7.99}) ], [ $isbn, qq({"isbn": "$isbn", "price": 6.50}) ] ],
		'the events of the application and of the trigger');
};

subtest 'a cache that forgets what has changed' => sub {
	plan skip_all => 'make recipes fetches Kafka\'s client for Python' unless $ENV{TK_PYTHON};
	my $program = read_program('invalidate_cache');
	my ($wait) = examples('A cache that forgets what has changed', 'sql');
	my ($input, $output) = ('', '');
	my $ask = sub {
		$output = '';
		$input .= "$_[0]\n";
		$run{cache}->pump until $output =~ s/\n\z//;
		return $output;
	};

	start_python('cache',
		"$program\nimport sys\nfor line in sys.stdin:\n    exec(line)\n    print(*sorted(cache), flush=True)\n", \$input, \$output);
	is($ask->("refresh(); cache = {'$isbn': 1, '9780141439600': 2}"), "$isbn 9780141439600", 'two books in the cache');
	my @left;
	foreach my $price (1 .. 10)
	{
		query($node, "UPDATE books SET price = $price WHERE isbn = '$isbn'");
		push @left, query($node, $wait), $ask->('refresh()');
		$ask->("cache['$isbn'] = $price");
	}
	is_deeply(\@left, [ ('t', '9780141439600') x 10 ], 'after each write the cache has forgotten the book');
	is($ask->('refresh()'), "$isbn 9780141439600", 'a refresh without changes leaves the cache alone, and ends');
	query($node, q(INSERT INTO books VALUES ('x', 'x')));
	query($node, q(DELETE FROM books WHERE isbn IN ('x', '9780141439600')));
	query($node, $wait);
	is($ask->('refresh()'), $isbn, 'neither has it a book that was deleted');
	(delete $run{cache})->kill_kill;
};

subtest 'a search index' => sub {
	my ($trigger) = examples('A search index', 'sql');
	my $program = read_program('index_documents');
	my $count = sub { return scalar records_of('book-documents') };

	query($node, $trigger);
	all_sent($node, 'bookstore');
	is($count->(), query($node, 'SELECT count(*) FROM books'), 'the existing books are sent');

	# Two transactions change the same document: the second one waits, and its document has both changes.
	my $first = $node->background_psql('postgres');
	$first->query_safe("BEGIN; INSERT INTO tags VALUES ('$isbn', 'classic')");
	my $second = background_sql($node, "INSERT INTO tags VALUES ('$isbn', 'love')");
	wait_until { query($node, q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock')) } 'the second transaction to wait';
	$first->query_safe('COMMIT');
	$first->quit;
	ok($second->{run}->finish, 'the second transaction') or diag $second->{errors};
	query($node, q(INSERT INTO books VALUES ('1', 'one'), ('2', 'two'), ('3', 'three'); INSERT INTO tags VALUES ('1', 'a'), ('2', 'b')));
	query($node, q(UPDATE tags SET isbn = '3' WHERE isbn = '2'; DELETE FROM books WHERE isbn = '1'));
	all_sent($node, 'bookstore');

	my $documents = JSON::PP::decode_json(query($node, <<'SQL'));
SELECT json_object_agg(isbn, json_build_object('title', title, 'tags',
	ARRAY(SELECT tag FROM tags t WHERE t.isbn = b.isbn ORDER BY tag))) FROM books b
SQL
	is_deeply($documents->{$isbn}{tags}, [qw(classic love novel)], 'the book has all tags');
	my %sent;
	$sent{ $_->[0] } = $_->[1] foreach records_of('book-documents');
	is_deeply({ map { $_ => JSON::PP::decode_json($sent{$_}) } grep { defined $sent{$_} } keys %sent },
		$documents, 'the newest documents are those of the tables');

	return unless $ENV{TK_PYTHON};
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	start_python('index', <<"PYTHON", \undef, \my $ignored);
import http.server, json
documents = {}
class Index(http.server.BaseHTTPRequestHandler):
    def answer(self, content):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())
    def do_GET(self):
        self.answer(documents)
    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length'])).decode()
        assert self.path == '/_bulk' and self.headers['Content-Type'] == 'application/x-ndjson' and body.endswith('\\n')
        lines = map(json.loads, body.splitlines())
        for line in lines:
            (action, target), = line.items()
            assert target['_index'] == 'books'
            if action == 'index':
                documents[target['_id']] = next(lines)
            else:
                assert action == 'delete'
                documents.pop(target['_id'], None)
        self.answer({'errors': False})
http.server.HTTPServer(('127.0.0.1', $port), Index).serve_forever()
PYTHON
	my $indexed = sub {
		my $answer = HTTP::Tiny->new->get("http://127.0.0.1:$port/");
		return $answer->{success} ? JSON::PP->new->canonical->encode(JSON::PP::decode_json($answer->{content})) : '';
	};
	wait_until { $indexed->() eq '{}' } 'an empty index';
	$program =~ s/localhost:9200/127.0.0.1:$port/ or die 'no address of an index';
	start_python('search', $program, \undef, \$ignored);
	my $expected = JSON::PP->new->canonical->encode($documents);
	wait_until { $indexed->() eq $expected } 'the index to have the documents';

	# A consumer that is killed may repeat the last records.
	(delete $run{search})->kill_kill(grace => 0);
	query($node, q(DELETE FROM books WHERE isbn = '2'; UPDATE books SET title = 'drei' WHERE isbn = '3'));
	delete $documents->{2};
	$documents->{3}{title} = 'drei';
	$expected = JSON::PP->new->canonical->encode($documents);
	start_python('search', $program, \undef, \$ignored);
	wait_until { $indexed->() eq $expected } 'the index to have the documents after a restart of the consumer';
	pass('the index follows the tables');
	(delete $run{$_})->kill_kill foreach qw(search index);
};

subtest 'who did what' => sub {
	my ($function, $application) = examples('Who did what', 'sql');

	query($node, $function);
	query($node, 'CREATE ROLE clerk LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON books, tags TO clerk');
	query($node, 'DROP TRIGGER index_book ON books; DROP TRIGGER index_book ON tags; DROP TRIGGER announce_price ON books');
	all_sent($node, 'bookstore');
	my $earlier = () = consume('bookstore.public.books');
	my $clerk = $node->connstr('postgres') . ' user=clerk application_name=till';
	foreach my $sql ($application, q(INSERT INTO books VALUES ('4', 'four')),
		q(BEGIN; SELECT act_for('eve'); DELETE FROM books; ROLLBACK),
		q(BEGIN; SELECT act_for('bob'); DELETE FROM books WHERE isbn = '4'; COMMIT))
	{
		my @psql = ('psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $clerk);
		ok(IPC::Run::run(\@psql, '<', \$sql, '>', \my $ignored), 'a role without any right to produce');
	}
	fails_with($node, q(SET ROLE clerk; SELECT kafka.set_headers('{"role": "boss"}')), qr/permission denied/,
		'it can\'t forge the headers');
	all_sent($node, 'bookstore');

	my @records = consume('bookstore.public.books');
	my @entries = map {
		join ' ', (value($_) // { op => 'tombstone' })->{op},
		  map { $_ // '-' } @{ $_->{headers} }{qw(role application actor)}
	} @records[ $earlier .. $#records ];
	is_deeply(\@entries,
		[ 'u clerk till ada@example.com', 'c - - -', 'd clerk till bob', 'tombstone clerk till bob' ],
		'each change has the role, application and actor of its transaction');
};

$node->stop;
done_testing();
