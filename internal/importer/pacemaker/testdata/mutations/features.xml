<cib>
  <configuration>
    <crm_config>
      <cluster_property_set id="options">
        <nvpair name="stonith-watchdog-timeout" value="10s"/>
        <nvpair name="batch-limit" value="30"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="a">
        <instance_attributes>
          <nvpair name="rack" value="1"/>
        </instance_attributes>
        <utilization>
          <nvpair name="cpu" value="8"/>
        </utilization>
      </node>
      <node id="2" uname="b"/>
    </nodes>
    <resources>
      <template id="server" class="ocf" provider="heartbeat" type="nginx">
        <instance_attributes>
          <nvpair name="port" value="80"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s"/>
        </operations>
      </template>
      <primitive id="web" template="server"/>
      <primitive id="one" class="systemd" type="one"/>
      <primitive id="two" class="systemd" type="two"/>
      <primitive id="old" class="heartbeat" type="IPaddr">
        <instance_attributes>
          <nvpair name="1" value="10.0.0.9/24/eth0/10.0.0.255"/>
        </instance_attributes>
      </primitive>
      <clone id="db_clone">
        <meta_attributes>
          <nvpair name="promotable" value="true"/>
        </meta_attributes>
        <primitive id="db" class="ocf" provider="heartbeat" type="pgsql">
          <instance_attributes>
            <nvpair name="pgdata" value="/var/lib/postgresql/15/main"/>
            <nvpair name="rep_mode" value="async"/>
          </instance_attributes>
          <operations>
            <op name="promote" interval="0" timeout="60s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="by_rack" rsc="web">
        <rule score="100">
          <expression attribute="rack" operation="eq" value="1"/>
        </rule>
      </rsc_location>
      <rsc_colocation id="together" score="INFINITY">
        <resource_set>
          <resource_ref id="one"/>
          <resource_ref id="two"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="in_turn">
        <resource_set action="start">
          <resource_ref id="units"/>
        </resource_set>
        <resource_set>
          <resource_ref id="old"/>
        </resource_set>
      </rsc_order>
    </constraints>
    <tags>
      <tag id="units">
        <obj_ref id="web"/>
      </tag>
    </tags>
    <alerts>
      <alert id="log" path="/usr/bin/alert">
        <meta_attributes>
          <nvpair name="timeout" value="600s"/>
        </meta_attributes>
        <recipient value="/var/log/alerts"/>
      </alert>
    </alerts>
  </configuration>
</cib>
