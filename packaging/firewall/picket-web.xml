<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>picket web UI</short>
  <description>The web UI of a picket node.</description>
  <port port="6942" protocol="tcp"/>
</service>
