<resources>
  @DEVICES@
  <group id="web">
    <primitive id="web-address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="web-address-params">
        <nvpair id="web-address-ip" name="ip" value="@WEB@"/>
      </instance_attributes>
      <operations>
        <op id="web-address-monitor" name="monitor" interval="10s"/>
      </operations>
    </primitive>
    <primitive id="web-server" class="systemd" type="nginx">
      <operations>
        <op id="web-server-monitor" name="monitor" interval="10s"/>
      </operations>
    </primitive>
  </group>
  <clone id="db-clone">
    <meta_attributes id="db-clone-meta">
      <nvpair id="db-clone-promotable" name="promotable" value="true"/>
      <nvpair id="db-clone-notify" name="notify" value="true"/>
    </meta_attributes>
    <primitive id="db" class="ocf" provider="heartbeat" type="redis">
      <operations>
        <op id="db-monitor-promoted" name="monitor" interval="10s" role="Promoted"/>
        <op id="db-monitor-unpromoted" name="monitor" interval="11s" role="Unpromoted"/>
      </operations>
    </primitive>
  </clone>
  <primitive id="db-address" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="db-address-params">
      <nvpair id="db-address-ip" name="ip" value="@DB@"/>
    </instance_attributes>
    <operations>
      <op id="db-address-monitor" name="monitor" interval="10s"/>
    </operations>
  </primitive>
</resources>
<constraints>
  <rsc_colocation id="db-address-with-primary" rsc="db-address" with-rsc="db-clone" with-rsc-role="Promoted" score="INFINITY"/>
  <rsc_order id="db-address-after-primary" first="db-clone" first-action="promote" then="db-address" then-action="start"/>
</constraints>
<op_defaults>
  <meta_attributes id="op-defaults">
    <nvpair id="op-defaults-timeout" name="timeout" value="60s"/>
  </meta_attributes>
</op_defaults>
