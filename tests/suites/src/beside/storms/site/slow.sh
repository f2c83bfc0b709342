#!/bin/sh
# A web server that needs long to start and to stop, once the storm has put those times into files.
runs() { [ -s /run/slow.pid ] && kill -0 "$(cat /run/slow.pid)" 2>/dev/null; }
linger() { sleep "$(cat "/run/lab/told/slow-$1" 2>/dev/null || echo 0)"; }
case $1 in
start)
	runs && exit 0
	linger start
	perl -MIO::Socket::INET -MIO::Select -MPOSIX -e '$s = IO::Socket::INET->new(LocalPort => 8080, Listen => 16, ReuseAddr => 1) or die $!;
		if ($pid = fork) { open $f, ">", "/run/slow.pid"; print $f "$pid\n"; exit } setsid; $SIG{PIPE} = "IGNORE";
		while ($c = $s->accept) { sysread $c, $_, 999 if IO::Select->new($c)->can_read(1); print $c "HTTP/1.0 200 OK\r\n\r\n"; close $c }' </dev/null >/dev/null 2>&1 ;;
stop)
	if runs; then linger stop; kill -9 "$(cat /run/slow.pid)"; fi
	rm -f /run/slow.pid ;;
monitor) runs || exit 7 ;;
validate-all) ;;
meta-data) echo '<resource-agent name="Slow" version="1"><version>1.0</version><parameters/><actions>
	<action name="start" timeout="120s"/><action name="stop" timeout="60s"/><action name="monitor" timeout="20s" interval="5s"/>
	</actions></resource-agent>' ;;
*) exit 3 ;;
esac
