#!/usr/bin/perl
# server.pl PORT [SECONDS]: after these seconds, listens on the port and forks a session for each client.
# SIGUSR1 opens or closes a further port. SIGHUP replaces the server with a new process, which listens on the next port after 2 s.
# SIGUSR2 hands the port and the next client over to a new process.
use IO::Socket::INET;
sub open_port { IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => shift, Listen => 9, ReuseAddr => 1) or die $! }
my ($port, $delay) = @ARGV;
sleep($delay // 0);
my ($listener, $further) = open_port($port);
$0 = "server $port";
$SIG{CHLD} = 'IGNORE';
$SIG{USR1} = sub { $further = $further ? undef : open_port($port + 100) };
$SIG{HUP} = sub { fork and exit; exec '/run/lab/server.pl', $port + 1, 2 };
$SIG{USR2} = sub { our $kept = $listener->accept; fork and exit; $0 = "heir $port" };
while (1) {
	my $client = $listener->accept or next;
	next if fork;
	chomp(my $wish = <$client>);
	close $listener if $wish ne 'keep';
	# Like an FTP server in passive mode, the session has a port of its own.
	my $passive = $wish eq 'orphans' || open_port(0);
	if ($wish =~ /job|orphans/) { close $client; fork and exit }
	$0 = "$wish $port";
	<$client> if $wish =~ /passive|keep/;
	sleep if $wish eq 'job';
	# There is always a young process without a parent.
	while ($wish eq 'orphans') { sleep 1; fork and exit }
	exit;
}
