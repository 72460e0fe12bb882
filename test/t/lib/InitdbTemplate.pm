# Creates data directories as copies of one that initdb has made, in a tenth of its time. Each copy gets a system
# identifier of its own, because transactional ids and the names of progress topics contain it.
package InitdbTemplate;

use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use Fcntl qw(LOCK_EX);
use KafkaRequest ();
use List::Util qw(first);
use Time::HiRes qw(gettimeofday);

# The same as $node->init(%parameters).
sub init
{
	my ($node, %parameters) = @_;
	my $original = \&PostgreSQL::Test::Utils::system_or_bail;

	# PostgreSQL's own INITDB_TEMPLATE, from version 17 on, would give all servers the same identifier.
	local *PostgreSQL::Test::Utils::system_or_bail = sub {
		$_[0] eq 'initdb' ? copy($PostgreSQL::Test::Utils::tmp_check, $node->data_dir, @_) : $original->(@_);
	};
	$node->init(%parameters);
	return;
}

sub run
{
	my (@command) = @_;

	system(@command) == 0 or die "@command has failed\n";
	return;
}

# Fills the directory as the command would. The folder $templates has one template for each command line and
# environment. The first test that needs a template creates it.
sub copy
{
	my ($templates, $directory, @command) = @_;
	my @kind = ((grep { $_ ne $directory } @command), map { "$_=$ENV{$_}" } grep { /^(PATH|TZ|LANG|LC_.*)$/ } sort keys %ENV);
	my $template = "$templates/initdb_" . md5_hex(join "\0", @kind);

	open my $lock, '>', "$template.lock" or die "$template.lock: $!";
	flock $lock, LOCK_EX or die "$template.lock: $!";
	if (!-d $template)
	{
		run(map { $_ eq $directory ? "$template.$$" : $_ } @command);
		rename "$template.$$", $template or die "$template: $!";
	}
	close $lock;
	run('cp', '-RPpT', $template, $directory);
	set_new_identifier($directory);
	return;
}

# The identifier is at the start of pg_control, and in the header of each WAL segment. It is made as initdb makes it.
sub set_new_identifier
{
	my ($directory) = @_;
	my ($seconds, $microseconds) = gettimeofday;
	my $identifier = pack 'Q', $seconds << 32 | $microseconds << 12 | $$ & 0xfff;
	my $file = "$directory/global/pg_control";

	open my $in, '<:raw', $file or die "$file: $!";
	read $in, my $control, -s $file or die "$file: $!";
	close $in;
	my $checksum = sub { pack 'L', KafkaRequest::crc32c(substr $control, 0, $_[0]) };

	# The checksum is the last field, whose place depends on the version. Zeros follow it.
	my $end = length $control =~ s/\0+\z//r;
	my $place = first { substr($control, $_, 4) eq $checksum->($_) } $end - 4 .. $end or die "$file has no checksum";

	substr $control, 0, 8, $identifier;
	overwrite($file, 0, substr($control, 0, $place) . $checksum->($place));
	overwrite($_, 24, $identifier) foreach glob "$directory/pg_wal/0*";
	return;
}

sub overwrite
{
	my ($file, $offset, $bytes) = @_;

	open my $out, '+<:raw', $file or die "$file: $!";
	seek $out, $offset, 0 or die "$file: $!";
	print $out $bytes;
	close $out or die "$file: $!";
	return;
}

1;
