# DRBD 8.4, as in Debian's kernel. The names after "on" are those of the hosts.
resource mail {
    device /dev/drbd0;
    disk /dev/vdb;
    meta-disk internal;
    on alpha { address 192.0.2.1:7789; }
    on beta { address 192.0.2.2:7789; }

    net {
        # A write is complete once it is on both disks.
        protocol C;
        # In tenths of a second: as long as the cluster rides out a stall.
        ping-timeout 60;
    }

    disk {
        # By default, a node catches up with only 250 KiB/s while the other is in use.
        c-min-rate 10M;
        # Without its peer, the primary writes nothing until the cluster knows that the peer must not be promoted.
        fencing resource-and-stonith;
    }
    handlers {
        fence-peer "/usr/lib/drbd/crm-fence-peer.sh";
        after-resync-target "/usr/lib/drbd/crm-unfence-peer.sh";
    }
}
