<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>picket cluster</short>
  <description>Heartbeats, Raft and joins between the nodes of a picket cluster.</description>
  <port port="6940" protocol="tcp"/>
  <port port="6940" protocol="udp"/>
</service>
