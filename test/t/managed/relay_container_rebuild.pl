# "kafka-relay rebuild" asks first, and its messages name switches. "plan" names the topics without a deadline,
# and the tables that a late mask sends again.
use strict;
use warnings;

use Container;
use KafkaRequest ();
use ManagedSource;
use Rebuild qw(list_ops);
use Test::More;
use TransactionalKafka;

my $source    = new_source('source');
my $container = Container->new('relay', { URL => address_of($source), BROKERS => broker() });
my $relay     = $container->{node};
my $topic     = 'renewed.public.parted';
my $undated   = qr/erasure: deleted rows may stay for more than 30 days in these topics: renewed.public.audit\n.*kafka-relay rebuild/;

sub run { return $container->run_script([@_]); }

query($source, <<'SQL');
CREATE TABLE audit (id int PRIMARY KEY);
CREATE TABLE parted (id int PRIMARY KEY, note text) PARTITION BY LIST (id);
CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1); CREATE TABLE parted_2 PARTITION OF parted FOR VALUES IN (2);
INSERT INTO parted VALUES (1), (2);
SQL
$container->write_file(my $file = <<'END');
name: renewed
source:
  url: ${URL}
  include: public\..*
kafka:
  bootstrap.servers: ${BROKERS}
pipelines:
  renewed:
    topic_partitions: 1
    auto_repair: off
    tables:
      audit: {topic_config: {retention.ms: -1}}
END
like(run('plan', Container::list_stage_settings()), $undated, 'the first plan names the topic without a deadline');
$container->start;
$container->health_becomes(qr/^0: healthy/, 'the container is healthy');
consume_until($topic, 2);
like(run('plan'), $undated, 'a plan without changes names that topic too');

KafkaRequest::add_partitions(broker(), $topic, 2) == 0 or die "topic $topic has got no partitions";
wait_until { query($relay, q(SELECT count(*) FROM kafka.warnings WHERE kind = 'redefined')) } 'the warning';
like(run(qw(status --all)), qr/kafka-relay rebuild renewed public.parted/, 'status proposes a rebuild for more partitions');

query($source, 'DROP TABLE parted_1');
catch_up($relay);
like(run(qw(rebuild renewed parted)), qr/^1: .*such as Spark/s, 'the command needs a yes');
like(run(qw(rebuild renewed parted --yes)), qr/^3: .*only copy of 1 rows.*--delete-archived/s, 'an archived row needs a switch');
is(list_ops($topic), 'r1 r2', 'the refused command has changed nothing');
like(run(qw(rebuild renewed parted --yes --delete-archived)), qr/^0: .*is rebuilt/s, 'the switch lets the command go on');
is(list_ops($topic), 'r2', 'the topic has only the living row');
is(query($relay, 'SELECT count(*) FROM kafka.warnings'), 0, 'no warning is left');

$container->write_file($file =~ s/ *auto_repair: off\n//r . "      parted: {mask: {note: omit}}\n");
like(run('plan'), qr/auto_repair may send the rows of table public.parted again/, 'a plan announces the rows after a late mask');
$container->write_file($file);

query($source, 'CREATE TABLE audit_next (id int PRIMARY KEY); INSERT INTO audit_next VALUES (1)');
consume_until('renewed.public.audit_next', 1);
query($source, 'BEGIN; DROP TABLE audit; ALTER TABLE audit_next RENAME TO audit; COMMIT');
catch_up($relay);
like(run('plan'), qr/former topics of tables: renewed.public.audit_next\nHINT: +Delete these topics/,
	'a plan proposes no rebuild for a former topic');
$container->kill_all;

done_testing();
