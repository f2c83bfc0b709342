<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Systole</short>
  <description>The ports on which the members of a Systole cluster reach each other, and on which new nodes join or are invited. The last two TCP ports are those of the lock manager, and the UDP port is that of the mirrors.</description>
  <port protocol="tcp" port="5560-5563"/>
  <port protocol="tcp" port="3121"/>
  <port protocol="tcp" port="21064-21065"/>
  <port protocol="udp" port="5565"/>
</service>
