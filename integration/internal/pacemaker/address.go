package pacemaker

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// addressCIB takes the value of stonith-enabled and further resources, and yields the format string for
// Start.
//
// Fencing only powers off, which is faster than
// the default reboot. The load threshold keeps Pacemaker from throttling itself because of the other labs.
const addressCIB = `<configuration>
  <crm_config>
    <cluster_property_set id="options">
      <nvpair id="fencing" name="stonith-enabled" value="%t"/>
      <nvpair id="action" name="stonith-action" value="off"/>
      <nvpair id="load" name="load-threshold" value="10000%%%%"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-params">
        <nvpair id="address-ip" name="ip" value="` + cluster.VIP + `"/>
        <nvpair id="address-bits" name="cidr_netmask" value="24"/>
        <nvpair id="address-nic" name="nic" value="eth0"/>
      </instance_attributes>
      <operations><op id="address-monitor" name="monitor" interval="10s"/></operations>
    </primitive>
%s  </resources>
  <constraints/>
  <rsc_defaults>
    <meta_attributes id="defaults"><nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes>
  </rsc_defaults>
</configuration>`

// StartWithAddress starts a lab whose Pacemaker cluster serves the virtual IP, with fence_ipmilan or else with fencing disabled.
// If it returns a cluster, the caller closes its lab.
func StartWithAddress(ctx context.Context, o netlab.Options, totem string, bmc bool) (*cluster.Cluster, error) {
	c, err := cluster.StartUnformed(ctx, cluster.Options{Lab: o})
	if err != nil {
		return nil, err
	}
	devices := "%.0s" // Omit the fence devices.
	if bmc {
		devices = "%s"
	}
	return c, Start(ctx, c, totem, fmt.Sprintf(addressCIB, bmc, devices), "crm_resource --locate -r address | grep 'on: node'")
}
