<configuration>
  <resources>
    <!-- The address comes last, so that no client is refused. -->
    <group id="mail">
      <meta_attributes id="mail-meta">
        <nvpair id="mail-stays" name="resource-stickiness" value="100"/>
      </meta_attributes>
      <primitive id="mail-disk" class="ocf" provider="heartbeat" type="Filesystem">
        <instance_attributes id="mail-disk-params">
          <nvpair id="mail-disk-device" name="device" value="/dev/drbd0"/>
          <nvpair id="mail-disk-directory" name="directory" value="/srv/mail"/>
          <nvpair id="mail-disk-fstype" name="fstype" value="ext4"/>
        </instance_attributes>
        <operations>
          <op id="mail-disk-start" name="start" interval="0s" timeout="60s"/>
          <op id="mail-disk-stop" name="stop" interval="0s" timeout="60s"/>
          <op id="mail-disk-monitor" name="monitor" interval="10s" timeout="40s"/>
        </operations>
      </primitive>
      <primitive id="mail-server" class="systemd" type="dovecot">
        <operations>
          <op id="mail-server-start" name="start" interval="0s" timeout="100s"/>
          <op id="mail-server-stop" name="stop" interval="0s" timeout="100s"/>
          <op id="mail-server-monitor" name="monitor" interval="10s" timeout="100s"/>
        </operations>
      </primitive>
      <primitive id="mail-address" class="ocf" provider="systole" type="vip">
        <instance_attributes id="mail-address-params">
          <nvpair id="mail-address-ip" name="ip" value="192.0.2.120"/>
        </instance_attributes>
        <operations>
          <op id="mail-address-monitor" name="monitor" interval="10s" timeout="20s"/>
        </operations>
      </primitive>
    </group>
    <!-- DRBD runs on two nodes, and one of them is its primary. -->
    <clone id="mail-mirror">
      <meta_attributes id="mail-mirror-meta">
        <nvpair id="mail-mirror-promotable" name="promotable" value="true"/>
        <nvpair id="mail-mirror-notify" name="notify" value="true"/>
        <nvpair id="mail-mirror-max" name="clone-max" value="2"/>
      </meta_attributes>
      <primitive id="mail-drbd" class="ocf" provider="linbit" type="drbd">
        <instance_attributes id="mail-drbd-params">
          <nvpair id="mail-drbd-resource" name="drbd_resource" value="mail"/>
        </instance_attributes>
        <operations>
          <op id="mail-drbd-start" name="start" interval="0s" timeout="240s"/>
          <op id="mail-drbd-stop" name="stop" interval="0s" timeout="100s"/>
          <op id="mail-drbd-promote" name="promote" interval="0s" timeout="90s"/>
          <op id="mail-drbd-demote" name="demote" interval="0s" timeout="90s"/>
          <op id="mail-drbd-notify" name="notify" interval="0s" timeout="90s"/>
          <op id="mail-drbd-monitor" name="monitor" interval="20s" timeout="20s"/>
          <op id="mail-drbd-monitor-promoted" name="monitor" interval="10s" timeout="20s" role="Promoted"/>
        </operations>
      </primitive>
    </clone>
  </resources>
  <constraints>
    <rsc_colocation id="mail-with-primary" rsc="mail" with-rsc="mail-mirror" with-rsc-role="Promoted" score="INFINITY"/>
    <rsc_order id="mail-after-promotion" first="mail-mirror" first-action="promote" then="mail" then-action="start"/>
  </constraints>
</configuration>
