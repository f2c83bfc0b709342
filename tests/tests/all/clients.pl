# clients.pl serve PORT…: takes connections at all addresses, and keeps them.
# clients.pl wait ADDRESS PORT [once]: waits for data without a timeout, and connects again at once until that fails. Prints what happens.
# clients.pl echo PORT: answers datagrams at all addresses, and leaves their source to the kernel.
# clients.pl ask PORT ADDRESS…: sends each address a datagram from one socket, and prints the source of each answer.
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
if ($role eq 'echo') {
    my $socket = IO::Socket::IP->new(Proto => 'udp', LocalHost => '::', V6Only => 0, LocalPort => $words[0]) or die $@;
    print "listening\n";
    $socket->send($_) while defined $socket->recv($_, 9000);
}
if ($role eq 'ask') {
    my $port = shift @words;
    my $socket = IO::Socket::IP->new(Proto => 'udp', LocalHost => $words[0] =~ /:/ ? '::' : '0.0.0.0') or die $@;
    alarm 5;
    for my $address (@words) {
        my (undef, $to) = Socket::getaddrinfo($address, $port, { socktype => Socket::SOCK_DGRAM });
        # This needs fragments, so the receiver verifies the checksum.
        $socket->send('x' x 4000, 0, $to->{addr});
        print((Socket::getnameinfo($socket->recv(my $answer, 9000), Socket::NI_NUMERICHOST))[1], ' ');
    }
    exit;
}
while (my $socket = IO::Socket::IP->new(PeerHost => $words[0], PeerPort => $words[1])) {
    print 'open from ', $socket->sockport, "\n";
    1 while sysread $socket, my $data, 1;
    print "ended\n";
    last if $words[2];
}
print $!{ECONNREFUSED} ? "refused\n" : "done\n";
