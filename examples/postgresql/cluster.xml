<configuration>
  <resources>
    <!-- One primary and two standbys. The first standby that connects is the synchronous one. -->
    <clone id="postgresql-clone">
      <meta_attributes id="postgresql-clone-meta">
        <nvpair id="postgresql-clone-promotable" name="promotable" value="true"/>
        <nvpair id="postgresql-clone-notify" name="notify" value="true"/>
      </meta_attributes>
      <primitive id="postgresql" class="ocf" provider="heartbeat" type="pgsql">
        <instance_attributes id="postgresql-params">
          <nvpair id="postgresql-pgctl" name="pgctl" value="/usr/lib/postgresql/15/bin/pg_ctl"/>
          <nvpair id="postgresql-pgdata" name="pgdata" value="/run/node/postgresql/data"/>
          <nvpair id="postgresql-tmpdir" name="tmpdir" value="/run/node/postgresql/cluster"/>
          <nvpair id="postgresql-logfile" name="logfile" value="/run/node/postgresql/log"/>
          <nvpair id="postgresql-socketdir" name="socketdir" value="/run/postgresql"/>
          <nvpair id="postgresql-rep_mode" name="rep_mode" value="sync"/>
          <nvpair id="postgresql-node_list" name="node_list" value="alpha beta gamma"/>
          <nvpair id="postgresql-master_ip" name="master_ip" value="192.0.2.100"/>
          <nvpair id="postgresql-primary_conninfo_opt" name="primary_conninfo_opt"
                  value="connect_timeout=2 keepalives_idle=2 keepalives_interval=1 keepalives_count=3"/>
        </instance_attributes>
        <operations>
          <op id="postgresql-start" name="start" interval="0s" timeout="60s"/>
          <op id="postgresql-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="postgresql-promote" name="promote" interval="0s" timeout="60s"/>
          <op id="postgresql-demote" name="demote" interval="0s" timeout="60s"/>
          <op id="postgresql-notify" name="notify" interval="0s" timeout="60s"/>
          <op id="postgresql-monitor" name="monitor" interval="4s" timeout="30s"/>
          <op id="postgresql-monitor-promoted" name="monitor" interval="3s" timeout="30s" role="Promoted"/>
        </operations>
      </primitive>
    </clone>
    <!-- The address at which clients and standbys reach the primary. -->
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-params">
        <nvpair id="address-ip" name="ip" value="192.0.2.100"/>
        <nvpair id="address-cidr_netmask" name="cidr_netmask" value="24"/>
      </instance_attributes>
      <operations>
        <op id="address-monitor" name="monitor" interval="10s" timeout="20s"/>
      </operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_colocation id="address-with-primary" rsc="address" with-rsc="postgresql-clone" with-rsc-role="Promoted"
                    score="INFINITY"/>
    <rsc_order id="primary-before-address" first="postgresql-clone" first-action="promote" then="address"
               then-action="start" symmetrical="false"/>
    <!-- While it is demoted, the primary sends its last data to the standbys, which need this address to reach it.
         Optional, or the address could not stop once no instance is left to demote. -->
    <rsc_order id="demoted-before-address" first="postgresql-clone" first-action="demote" then="address"
               then-action="stop" symmetrical="false" kind="Optional"/>
  </constraints>
</configuration>
