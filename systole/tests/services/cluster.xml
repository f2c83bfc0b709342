<cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1">
  <configuration>
    <crm_config/>
    <nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/><node id="3" uname="gamma"/></nodes>
    <resources>
      <primitive id="cloud" class="stonith" type="hetzner-cloud"/>
      <primitive id="base" class="ocf" provider="systole" type="Dummy"/>
    </resources>
    <constraints/>
  </configuration>
  <status/>
</cib>
