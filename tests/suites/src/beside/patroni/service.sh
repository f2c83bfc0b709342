#!/bin/bash
# Runs Debian's etcd and Patroni on a node of a lab, as a service of the node's first process. All times are their defaults.
read -r node </proc/sys/kernel/hostname
case $node in
alpha) address=192.0.2.1 ;;
beta) address=192.0.2.2 ;;
gamma) address=192.0.2.3 ;;
esac
programs=$(printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n 1)
cd / || exit 1
install -d -o postgres -g postgres /run/postgresql /run/node/postgresql

cat >/run/patroni.yml <<END
scope: db
name: $node
restapi: {listen: "$address:8008", connect_address: "$address:8008"}
etcd3: {hosts: "192.0.2.1:2379,192.0.2.2:2379,192.0.2.3:2379"}
# The lab's nodes would share the watchdog of the machine that carries them.
watchdog: {mode: "off"}
bootstrap:
  dcs:
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      parameters: {dynamic_shared_memory_type: sysv, logging_collector: "on", log_directory: /run/node/postgresql/server-log}
  pg_hba: [host all all samenet trust, host replication all samenet trust]
postgresql:
  listen: "*:5432"
  connect_address: "$address:5432"
  data_dir: /run/node/postgresql/data
  bin_dir: ${programs%/*}
  pgpass: /run/node/postgresql/pgpass
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
END

etcd --name "$node" --data-dir /run/node/etcd \
	--listen-client-urls "http://$address:2379" --advertise-client-urls "http://$address:2379" \
	--listen-peer-urls "http://$address:2380" --initial-advertise-peer-urls "http://$address:2380" \
	--initial-cluster alpha=http://192.0.2.1:2380,beta=http://192.0.2.2:2380,gamma=http://192.0.2.3:2380 \
	>>/run/node/log/etcd.log 2>&1 &
# A Patroni that finds no etcd sleeps for five seconds before it tries again.
until curl --silent --fail --max-time 2 --output /dev/null "http://$address:2379/health"; do sleep 0.1; done
exec runuser -u postgres -- env PATH=/usr/bin:/bin patroni /run/patroni.yml >>/run/node/log/patroni.log 2>&1
