<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>picket witness server</short>
  <description>The tie-breaker for two-node picket clusters.</description>
  <port port="6943" protocol="tcp"/>
</service>
