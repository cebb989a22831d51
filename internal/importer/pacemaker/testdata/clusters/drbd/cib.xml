<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="no-quorum-policy" value="ignore" id="cib-bootstrap-options-no-quorum-policy"/>
        <nvpair name="cluster-name" value="shop" id="cib-bootstrap-options-cluster-name"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alice">
        <instance_attributes id="alice-instance_attributes">
          <nvpair name="standby" value="off" id="alice-instance_attributes-standby"/>
        </instance_attributes>
      </node>
      <node id="2" uname="bob"/>
    </nodes>
    <resources>
      <primitive id="fence_alice" class="stonith" type="fence_ipmilan">
        <instance_attributes id="fence_alice-instance_attributes">
          <nvpair name="pcmk_host_list" value="alice" id="fence_alice-instance_attributes-pcmk_host_list"/>
          <nvpair name="ip" value="10.20.30.101" id="fence_alice-instance_attributes-ip"/>
          <nvpair name="username" value="picket" id="fence_alice-instance_attributes-username"/>
          <nvpair name="password" value="canary-one" id="fence_alice-instance_attributes-password"/>
          <nvpair name="lanplus" value="1" id="fence_alice-instance_attributes-lanplus"/>
          <nvpair name="pcmk_delay_base" value="5s" id="fence_alice-instance_attributes-pcmk_delay_base"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_alice-monitor-60s"/>
        </operations>
      </primitive>
      <primitive id="fence_bob" class="stonith" type="fence_ipmilan">
        <instance_attributes id="fence_bob-instance_attributes">
          <nvpair name="pcmk_host_list" value="bob" id="fence_bob-instance_attributes-pcmk_host_list"/>
          <nvpair name="ip" value="10.20.30.102" id="fence_bob-instance_attributes-ip"/>
          <nvpair name="username" value="picket" id="fence_bob-instance_attributes-username"/>
          <nvpair name="password" value="canary-two" id="fence_bob-instance_attributes-password"/>
          <nvpair name="lanplus" value="1" id="fence_bob-instance_attributes-lanplus"/>
          <nvpair name="privlvl" value="administrator" id="fence_bob-instance_attributes-privlvl"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence_bob-monitor-60s"/>
        </operations>
      </primitive>
      <group id="g_mysql">
        <primitive id="fs_mysql" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="fs_mysql-instance_attributes">
            <nvpair name="device" value="/dev/drbd0" id="fs_mysql-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/mysql" id="fs_mysql-instance_attributes-directory"/>
            <nvpair name="fstype" value="ext4" id="fs_mysql-instance_attributes-fstype"/>
            <nvpair name="options" value="noatime,data=ordered" id="fs_mysql-instance_attributes-options"/>
          </instance_attributes>
          <operations>
            <op name="start" timeout="60s" interval="0s" id="fs_mysql-start-0s"/>
            <op name="stop" timeout="60s" interval="0s" id="fs_mysql-stop-0s"/>
            <op name="monitor" interval="20s" timeout="40s" id="fs_mysql-monitor-20s"/>
          </operations>
        </primitive>
        <primitive id="ip_mysql" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="ip_mysql-instance_attributes">
            <nvpair name="ip" value="192.168.60.200" id="ip_mysql-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="ip_mysql-instance_attributes-cidr_netmask"/>
            <nvpair name="nic" value="eth0" id="ip_mysql-instance_attributes-nic"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="ip_mysql-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="mysql" class="ocf" provider="heartbeat" type="mysql">
          <instance_attributes id="mysql-instance_attributes">
            <nvpair name="config" value="/srv/mysql/my.cnf" id="mysql-instance_attributes-config"/>
            <nvpair name="datadir" value="/srv/mysql/data" id="mysql-instance_attributes-datadir"/>
            <nvpair name="test_user" value="monitor" id="mysql-instance_attributes-test_user"/>
            <nvpair name="test_passwd" value="canary three" id="mysql-instance_attributes-test_passwd"/>
          </instance_attributes>
          <operations>
            <op name="start" timeout="120s" interval="0s" id="mysql-start-0s"/>
            <op name="stop" timeout="120s" interval="0s" id="mysql-stop-0s"/>
            <op name="monitor" interval="20s" timeout="30s" id="mysql-monitor-20s"/>
            <op name="monitor" interval="120s" timeout="30s" id="mysql-monitor-120s">
              <instance_attributes id="mysql-monitor-120s-instance_attributes">
                <nvpair name="OCF_CHECK_LEVEL" value="10" id="mysql-monitor-120s-instance_attributes-OCF_CHECK_LEVEL"/>
              </instance_attributes>
            </op>
          </operations>
        </primitive>
      </group>
      <master id="ms_drbd_mysql">
        <meta_attributes id="ms_drbd_mysql-meta_attributes">
          <nvpair name="master-max" value="1" id="ms_drbd_mysql-meta_attributes-master-max"/>
          <nvpair name="master-node-max" value="1" id="ms_drbd_mysql-meta_attributes-master-node-max"/>
          <nvpair name="clone-max" value="2" id="ms_drbd_mysql-meta_attributes-clone-max"/>
          <nvpair name="clone-node-max" value="1" id="ms_drbd_mysql-meta_attributes-clone-node-max"/>
          <nvpair name="notify" value="true" id="ms_drbd_mysql-meta_attributes-notify"/>
        </meta_attributes>
        <primitive id="drbd_mysql" class="ocf" provider="linbit" type="drbd">
          <instance_attributes id="drbd_mysql-instance_attributes">
            <nvpair name="drbd_resource" value="mysql" id="drbd_mysql-instance_attributes-drbd_resource"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="29s" role="Master" id="drbd_mysql-monitor-29s"/>
            <op name="monitor" interval="31s" role="Slave" id="drbd_mysql-monitor-31s"/>
          </operations>
        </primitive>
      </master>
      <clone id="gateway_clone">
        <primitive id="gateway" class="ocf" provider="pacemaker" type="ping">
          <instance_attributes id="gateway-instance_attributes">
            <nvpair name="host_list" value="192.168.60.1 192.168.60.2" id="gateway-instance_attributes-host_list"/>
            <nvpair name="multiplier" value="1000" id="gateway-instance_attributes-multiplier"/>
            <nvpair name="dampen" value="5s" id="gateway-instance_attributes-dampen"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="gateway-monitor-10s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="fence_alice_elsewhere" rsc="fence_alice" score="-INFINITY" node="alice"/>
      <rsc_location id="fence_bob_elsewhere" rsc="fence_bob" score="-INFINITY" node="bob"/>
      <rsc_location id="g_mysql_connected" rsc="g_mysql">
        <rule score="-INFINITY" boolean-op="or" id="g_mysql_connected-rule">
          <expression operation="not_defined" attribute="pingd" id="g_mysql_connected-rule-expression"/>
          <expression operation="lt" attribute="pingd" value="1000" id="g_mysql_connected-rule-expression-0"/>
        </rule>
      </rsc_location>
      <rsc_location id="g_mysql_likes_alice" rsc="g_mysql" score="100" node="alice"/>
      <rsc_colocation id="mysql_on_drbd" score="INFINITY" rsc="g_mysql" with-rsc="ms_drbd_mysql" with-rsc-role="Master"/>
      <rsc_order id="drbd_before_mysql" kind="Mandatory" first="ms_drbd_mysql" first-action="promote" then="g_mysql" then-action="start"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="200" id="rsc-options-resource-stickiness"/>
        <nvpair name="migration-threshold" value="3" id="rsc-options-migration-threshold"/>
        <nvpair name="failure-timeout" value="10min" id="rsc-options-failure-timeout"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status/>
</cib>
