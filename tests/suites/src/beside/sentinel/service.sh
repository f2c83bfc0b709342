#!/bin/bash
# Runs Debian's Redis and its Sentinel on a node of a lab, as a service of the node's first process. The server's configuration exists.
read -r node </proc/sys/kernel/hostname
cd / || exit 1
install -d -o redis -g redis /run/redis /run/node/sentinel

if [ ! -e /run/node/sentinel/sentinel.conf ]; then
	# Sentinel has each server write its new role into its configuration.
	install -o redis /run/node/redis.conf /run/node/sentinel/redis.conf
	[ "$node" = alpha ] || echo 'replicaof 192.0.2.1 6379' >>/run/node/sentinel/redis.conf
	# The tolerance is Systole's default. The failover timeout only keeps a run from waiting for the one before it.
	install -o redis /dev/stdin /run/node/sentinel/sentinel.conf <<END
protected-mode no
logfile /run/node/server-log/sentinel.log
sentinel monitor db 192.0.2.1 6379 2
sentinel down-after-milliseconds db 6000
sentinel failover-timeout db 10000
END
fi

# Debian's unit has systemd restart the server after 100 ms.
while :; do
	setpriv --reuid redis --regid redis --init-groups \
		/usr/bin/redis-server /run/node/sentinel/redis.conf --pidfile /run/redis/redis-server.pid
	sleep 0.1
done &
exec setpriv --reuid redis --regid redis --init-groups /usr/bin/redis-server /run/node/sentinel/sentinel.conf --sentinel
