<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>picket health endpoint</short>
  <description>Checks by load balancers. The endpoint has no authentication.</description>
  <port port="6943" protocol="tcp"/>
</service>
