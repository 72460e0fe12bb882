# A small schema registry for Avro that can lose everything at once. A real one would need a restart for that. Like
# Confluent's, it returns schemas in a spelling of its own.
#
#   my $registry = ForgetfulRegistry->new;
#   $registry->url                    for the option schema.registry.url
#   $registry->forget($n)             it is empty, and then other clients get the ids 1 to n
#   $registry->skip($n)               it is empty, and its next id is n + 1
#   $registry->hide($subject)         deletes the subject softly
#   $registry->encrypt($subject)      gives its versions a rule that encrypts the payload
#   $registry->subject_of($id)        the first subject that has had the id; '' if the id is unknown
package ForgetfulRegistry;

use strict;
use warnings;

use HTTP::Tiny ();
use HttpServer;
use JSON::PP ();

my $json = JSON::PP->new->allow_nonref;
my @not_found = ('404 Not Found', '{"error_code":40403,"message":"not found"}');
my %rules = (ruleSet => { encodingRules => [ { name => 'seal', type => 'ENCRYPT_PAYLOAD' } ] });

# Only the server's process uses these.
my (@schemas, %subjects);

sub obey
{
	my ($command, $argument) = @_;

	return $argument <= @schemas && $schemas[ $argument - 1 ]{subject} || '' if $command eq 'subject_of';
	if ($command eq 'hide' || $command eq 'encrypt')
	{
		$_->{$command} = 1 foreach values %{ $subjects{$argument} };
		return '';
	}
	%subjects = ();
	@schemas = map { $command eq 'forget' ? { subject => 'foreign', schema => '"string"' } : {} } 1 .. $argument;
	return '';
}

sub find_or_add
{
	my ($subject, $rest, $text) = @_;
	my $version = $subjects{$subject}{$text};

	if ($rest eq '/versions')
	{
		push @schemas, { subject => $subject, schema => "$text " } if !$version;
		$version = $subjects{$subject}{$text} = { id => $version ? $version->{id} : scalar @schemas };
	}
	return @not_found if !$version || ($version->{hide} && $rest ne '?deleted=true');
	return $json->encode({ id => $version->{id}, schema => "$text ", $version->{encrypt} ? %rules : () });
}

sub is_listed
{
	my ($subject) = @_;

	return scalar grep { !$_->{hide} } values %{ $subjects{$subject} };
}

sub answer
{
	my ($request, undef, $body) = @_;

	return '["AVRO"]' if $request eq 'GET /schemas/types';
	return $json->encode([ grep { is_listed($_) } keys %subjects ]) if $request eq 'GET /subjects';
	if (my @command = $request =~ m{^GET /test/(\w+)/(.*)}) { return obey(@command); }
	if (my @path = $request =~ m{^POST /subjects/([^/?]+)(.*)})
	{
		return find_or_add(@path, $json->decode($body)->{schema});
	}
	my ($id) = $request =~ m{^GET /schemas/ids/(\d+)};

	return @not_found if !$id || $id > @schemas || !$schemas[ $id - 1 ]{schema};
	return $json->encode({ schema => $schemas[ $id - 1 ]{schema} });
}

sub new
{
	my ($class) = @_;

	return bless { server => HttpServer->new(\&answer) }, $class;
}

sub command
{
	my ($self, $path) = @_;
	my $answer = HTTP::Tiny->new->get($self->url . "/test/$path");

	die "the registry has not obeyed $path\n" if !$answer->{success};
	return $answer->{content};
}

sub url        { my ($self) = @_; return $self->{server}->url; }
sub forget     { my ($self, $n) = @_; return $self->command("forget/$n"); }
sub skip       { my ($self, $n) = @_; return $self->command("skip/$n"); }
sub hide       { my ($self, $subject) = @_; return $self->command("hide/$subject"); }
sub encrypt    { my ($self, $subject) = @_; return $self->command("encrypt/$subject"); }
sub subject_of { my ($self, $id) = @_; return $self->command("subject_of/$id"); }

1;
