# clients.pl serve PORT…: takes connections at all addresses, and keeps them.
# clients.pl wait ADDRESS PORT [once]: waits for data without a timeout, and connects again at once until that fails. Prints what happens.
use IO::Select;
use IO::Socket::IP;

$| = 1;
my ($role, @words) = @ARGV;
if ($role eq 'serve') {
    my @ports = map { IO::Socket::IP->new(LocalHost => '::', V6Only => 0, LocalPort => $_, Listen => 99) or die $@ } @words;
    my ($listeners, @kept) = IO::Select->new(@ports);
    print "listening\n";
    push @kept, map { $_->accept } $listeners->can_read while 1;
}
while (my $socket = IO::Socket::IP->new(PeerHost => $words[0], PeerPort => $words[1])) {
    print 'open from ', $socket->sockport, "\n";
    1 while sysread $socket, my $data, 1;
    print "ended\n";
    last if $words[2];
}
print $!{ECONNREFUSED} ? "refused\n" : "done\n";
