<configuration>
  <resources>
    <!-- One primary; the others replicate from it. -->
    <clone id="redis-clone">
      <meta_attributes id="redis-clone-meta">
        <nvpair id="redis-clone-promotable" name="promotable" value="true"/>
        <nvpair id="redis-clone-notify" name="notify" value="true"/>
        <!-- A killed primary would restart with what it last saved, and the replicas would copy that. -->
        <nvpair id="redis-clone-migration-threshold" name="migration-threshold" value="1"/>
        <nvpair id="redis-clone-failure-timeout" name="failure-timeout" value="30s"/>
      </meta_attributes>
      <primitive id="redis" class="ocf" provider="heartbeat" type="redis">
        <instance_attributes id="redis-params">
          <nvpair id="redis-config" name="config" value="/run/node/redis/redis.conf"/>
          <!-- Once all instances have stopped, only the last primary is known to have every write. -->
          <nvpair id="redis-wait" name="wait_last_known_master" value="true"/>
        </instance_attributes>
        <operations>
          <op id="redis-start" name="start" interval="0s" timeout="60s"/>
          <op id="redis-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="redis-promote" name="promote" interval="0s" timeout="60s"/>
          <op id="redis-demote" name="demote" interval="0s" timeout="60s"/>
          <op id="redis-notify" name="notify" interval="0s" timeout="60s"/>
          <op id="redis-monitor" name="monitor" interval="4s" timeout="30s"/>
          <op id="redis-monitor-promoted" name="monitor" interval="3s" timeout="30s" role="Promoted"/>
        </operations>
      </primitive>
    </clone>
    <!-- The address at which clients reach the primary. -->
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-params">
        <nvpair id="address-ip" name="ip" value="192.0.2.100"/>
      </instance_attributes>
      <operations>
        <op id="address-monitor" name="monitor" interval="10s" timeout="20s"/>
      </operations>
    </primitive>
  </resources>
  <constraints>
    <rsc_colocation id="address-with-primary" rsc="address" with-rsc="redis-clone" with-rsc-role="Promoted"
                    score="INFINITY"/>
    <!-- Deliberately no order: the address would wait three seconds, until the other standbys follow the new primary. -->
  </constraints>
</configuration>
