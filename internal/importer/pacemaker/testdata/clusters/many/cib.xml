<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="stonith-timeout" value="90s" id="cib-bootstrap-options-stonith-timeout"/>
        <nvpair name="no-quorum-policy" value="freeze" id="cib-bootstrap-options-no-quorum-policy"/>
        <nvpair name="cluster-name" value="farm" id="cib-bootstrap-options-cluster-name"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1.example.com"/>
      <node id="2" uname="n2.example.com"/>
      <node id="3" uname="n3.example.com"/>
    </nodes>
    <resources>
      <primitive id="app" class="systemd" type="shop-app">
        <operations>
          <op name="monitor" interval="15s" timeout="20s" id="app-monitor-15s"/>
          <op name="stop" interval="0" timeout="90s" on-fail="block" id="app-stop-0"/>
        </operations>
        <meta_attributes id="app-meta_attributes">
          <nvpair name="migration-threshold" value="1" id="app-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="batch" class="systemd" type="shop-batch.service"/>
      <primitive id="cache_ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="cache_ip-instance_attributes">
          <nvpair name="ip" value="192.168.60.204" id="cache_ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="cache_ip-instance_attributes-cidr_netmask"/>
          <nvpair name="nic" value="eth0" id="cache_ip-instance_attributes-nic"/>
        </instance_attributes>
      </primitive>
      <primitive id="fence_pdu" class="stonith" type="fence_apc_snmp">
        <instance_attributes id="fence_pdu-instance_attributes">
          <nvpair name="ip" value="10.20.30.9" id="fence_pdu-instance_attributes-ip"/>
          <nvpair name="username" value="picket" id="fence_pdu-instance_attributes-username"/>
          <nvpair name="password" value="canary-four" id="fence_pdu-instance_attributes-password"/>
          <nvpair name="pcmk_host_map" value="n1.example.com:1;n2.example.com:2;n3.example.com:3" id="fence_pdu-instance_attributes-pcmk_host_map"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_pdu-monitor-60s"/>
        </operations>
      </primitive>
      <primitive id="fence_vc" class="stonith" type="fence_vmware_soap">
        <instance_attributes id="fence_vc-instance_attributes">
          <nvpair name="ip" value="vc.example.com" id="fence_vc-instance_attributes-ip"/>
          <nvpair name="username" value="picket" id="fence_vc-instance_attributes-username"/>
          <nvpair name="password" value="canary-five" id="fence_vc-instance_attributes-password"/>
          <nvpair name="ssl_insecure" value="1" id="fence_vc-instance_attributes-ssl_insecure"/>
          <nvpair name="pcmk_host_map" value="n1.example.com:vm-n1;n2.example.com:vm-n2;n3.example.com:vm-n3" id="fence_vc-instance_attributes-pcmk_host_map"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_vc-monitor-60s"/>
        </operations>
      </primitive>
      <primitive id="logs" class="lsb" type="shop-logs"/>
      <primitive id="mail" class="ocf" provider="heartbeat" type="MailTo">
        <instance_attributes id="mail-instance_attributes">
          <nvpair name="email" value="root@example.com" id="mail-instance_attributes-email"/>
        </instance_attributes>
      </primitive>
      <group id="g_db">
        <primitive id="data" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="data-instance_attributes">
            <nvpair name="device" value="/dev/disk/by-id/wwn-0x5000c500a0b1c2d3-part1" id="data-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/pg" id="data-instance_attributes-directory"/>
            <nvpair name="fstype" value="xfs" id="data-instance_attributes-fstype"/>
          </instance_attributes>
        </primitive>
        <primitive id="db_ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="db_ip-instance_attributes">
            <nvpair name="ip" value="192.168.60.201" id="db_ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="db_ip-instance_attributes-cidr_netmask"/>
            <nvpair name="nic" value="eth0" id="db_ip-instance_attributes-nic"/>
            <nvpair name="iflabel" value="db" id="db_ip-instance_attributes-iflabel"/>
          </instance_attributes>
        </primitive>
        <primitive id="db" class="ocf" provider="heartbeat" type="pgsql">
          <instance_attributes id="db-instance_attributes">
            <nvpair name="pgdata" value="/srv/pg/data" id="db-instance_attributes-pgdata"/>
            <nvpair name="rep_mode" value="none" id="db-instance_attributes-rep_mode"/>
            <nvpair name="pghost" value="/run/postgresql" id="db-instance_attributes-pghost"/>
          </instance_attributes>
          <operations>
            <op name="start" interval="0" timeout="300s" id="db-start-0"/>
            <op name="stop" interval="0" timeout="300s" id="db-stop-0"/>
            <op name="monitor" interval="30s" timeout="60s" on-fail="fence" id="db-monitor-30s"/>
          </operations>
        </primitive>
      </group>
      <group id="g_web">
        <primitive id="web_ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="web_ip-instance_attributes">
            <nvpair name="ip" value="192.168.60.202" id="web_ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="255.255.255.0" id="web_ip-instance_attributes-cidr_netmask"/>
            <nvpair name="nic" value="eth0:0" id="web_ip-instance_attributes-nic"/>
          </instance_attributes>
        </primitive>
        <primitive id="web" class="ocf" provider="heartbeat" type="apache">
          <instance_attributes id="web-instance_attributes">
            <nvpair name="configfile" value="/etc/apache2/apache2.conf" id="web-instance_attributes-configfile"/>
            <nvpair name="statusurl" value="http://localhost/server-status" id="web-instance_attributes-statusurl"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="1min" id="web-monitor-1min"/>
          </operations>
        </primitive>
      </group>
      <master id="cache_ms">
        <meta_attributes id="cache_ms-meta_attributes">
          <nvpair name="master-max" value="1" id="cache_ms-meta_attributes-master-max"/>
          <nvpair name="notify" value="true" id="cache_ms-meta_attributes-notify"/>
        </meta_attributes>
        <primitive id="cache" class="ocf" provider="heartbeat" type="redis">
          <instance_attributes id="cache-instance_attributes">
            <nvpair name="bin" value="/usr/bin/redis-server" id="cache-instance_attributes-bin"/>
          </instance_attributes>
        </primitive>
      </master>
      <clone id="balancer_clone">
        <meta_attributes id="balancer_clone-meta_attributes">
          <nvpair name="interleave" value="true" id="balancer_clone-meta_attributes-interleave"/>
        </meta_attributes>
        <primitive id="balancer" class="systemd" type="haproxy">
          <operations>
            <op name="monitor" interval="10s" id="balancer-monitor-10s"/>
          </operations>
        </primitive>
      </clone>
      <clone id="dlm_clone">
        <meta_attributes id="dlm_clone-meta_attributes">
          <nvpair name="interleave" value="true" id="dlm_clone-meta_attributes-interleave"/>
        </meta_attributes>
        <primitive id="dlm" class="ocf" provider="pacemaker" type="controld">
          <operations>
            <op name="monitor" interval="60s" timeout="60s" id="dlm-monitor-60s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="batch_home" rsc="batch" score="50" node="n3.example.com"/>
      <rsc_location id="batch_not_here" rsc="batch" score="-INFINITY" node="n1.example.com"/>
      <rsc_location id="db_home" rsc="g_db">
        <rule score="200" id="db_home-rule">
          <expression operation="eq" attribute="#uname" value="n2.example.com" id="db_home-rule-expression"/>
        </rule>
      </rsc_location>
      <rsc_colocation id="app_with_db" score="INFINITY" rsc="app" with-rsc="g_db"/>
      <rsc_colocation id="batch_apart" score="-INFINITY" rsc="batch" with-rsc="g_db"/>
      <rsc_colocation id="cache_ip_with_cache" score="INFINITY" rsc="cache_ip" with-rsc="cache_ms" with-rsc-role="Master"/>
      <rsc_colocation id="web_likes_app" score="100" rsc="g_web" with-rsc="app"/>
      <rsc_order id="db_then_app" kind="Mandatory" first="g_db" first-action="start" then="app" then-action="start"/>
      <rsc_order id="db_then_web" kind="Mandatory" first="g_db" then="g_web"/>
      <rsc_order id="logs_first" kind="Optional" first="logs" then="g_web"/>
    </constraints>
    <fencing-topology>
      <fencing-level target="n1.example.com" index="1" devices="fence_vc" id="fencing"/>
      <fencing-level target="n1.example.com" index="2" devices="fence_pdu" id="fencing-0"/>
      <fencing-level target="n2.example.com" index="1" devices="fence_vc" id="fencing-1"/>
      <fencing-level target="n2.example.com" index="2" devices="fence_pdu" id="fencing-2"/>
      <fencing-level target="n3.example.com" index="1" devices="fence_vc,fence_pdu" id="fencing-3"/>
    </fencing-topology>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="1" id="rsc-options-resource-stickiness"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op-options">
        <nvpair name="timeout" value="60s" id="op-options-timeout"/>
      </meta_attributes>
    </op_defaults>
  </configuration>
  <status/>
</cib>
