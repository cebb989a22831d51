// Package pacemaker runs Debian's Pacemaker and Corosync on the nodes of a lab.
package pacemaker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Totem options for Start.
const (
	// DefaultTotem leaves Corosync's timeouts at their defaults.
	DefaultTotem = ""
	// TolerantTotem sets a token timeout that suits a busy machine.
	TolerantTotem = "token: 5000"
)

// stepTimeout limits each wait while the cluster forms.
const stepTimeout = 90 * time.Second

// corosyncFile is a format string for a Corosync configuration. It takes totem options and the nodes.
// In a user namespace, Corosync can neither raise its priority nor force the size of its socket buffers.
const corosyncFile = `totem {
	version: 2
	cluster_name: demo
	%s
	crypto_cipher: none
	crypto_hash: none
}
system {
	sched_rr: no
	move_to_root_cgroup: no
	allow_knet_handle_fallback: yes
}
logging {
	to_syslog: no
	to_logfile: yes
	logfile: /etc/picket/corosync.log
}
quorum {
	provider: corosync_votequorum
}
nodelist {
%s}
`

// StartScript starts Corosync and Pacemaker on a node. Only uid 0 exists there, so it gives
// Pacemaker's user and group that ID. The entries that it replaces in /etc and /var/lib are the node's own
// links to the host's files.
const StartScript = `set -e
for f in passwd group; do
	sed -E 's/^(hacluster:x):[0-9]+:[0-9]+/\1:0:0/; s/^(haclient:x):[0-9]+/\1:0/' /etc/$f >/tmp/$f
	mv /tmp/$f /etc/$f
done
rm -f /var/lib/pacemaker /var/lib/corosync
mkdir -p /var/lib/corosync /var/lib/pacemaker/cib /var/lib/pacemaker/pengine /var/lib/pacemaker/cores
mount -t tmpfs -o size=512m tmpfs /dev/shm
corosync -c /etc/picket/corosync.conf
PCMK_logfile=/etc/picket/pacemaker.log PCMK_logfacility=none setsid pacemakerd >/dev/null 2>&1 &
`

const bmcResource = `    <primitive id="bmc-%[1]s" class="stonith" type="fence_ipmilan">
      <instance_attributes id="%[1]s-params">
        <nvpair id="%[1]s-host" name="pcmk_host_list" value="%[1]s"/>
        <nvpair id="%[1]s-ip" name="ip" value="%[2]s"/>
        <nvpair id="%[1]s-user" name="username" value="` + netlab.BMCUser + `"/>
        <nvpair id="%[1]s-password" name="password" value="` + netlab.BMCPassword + `"/>
        <nvpair id="%[1]s-lanplus" name="lanplus" value="1"/>
        <nvpair id="%[1]s-cipher" name="cipher" value="17"/>
        <nvpair id="%[1]s-level" name="privlvl" value="operator"/>
      </instance_attributes>
    </primitive>
`

// Start starts a Pacemaker cluster, and waits until the shell command readyCheck succeeds on node1. totem holds
// options for the totem section of corosync.conf. cib is a format string that takes the nodes' fence devices.
func Start(ctx context.Context, c *cluster.Cluster, totem, cib, readyCheck string) error {
	var nodes, bmcs string
	for i, n := range c.Nodes {
		nodes += fmt.Sprintf("\tnode {\n\t\tname: %s\n\t\tnodeid: %d\n\t\tring0_addr: %s\n\t}\n", n, i+1, netlab.Addr(i, netlab.LinkHeartbeat))
		bmcs += fmt.Sprintf(bmcResource, n, netlab.Addr(i, netlab.LinkBMC))
	}
	for _, n := range c.Nodes {
		for name, text := range map[string]string{"corosync.conf": fmt.Sprintf(corosyncFile, totem, nodes), "cib.xml": fmt.Sprintf(cib, bmcs)} {
			if err := os.WriteFile(filepath.Join(c.Lab.Dir(), "nodes", n, "etc", name), []byte(text), 0o600); err != nil {
				return err
			}
		}
		if out, err := c.Lab.Run(ctx, n, "sh", "-c", StartScript); err != nil || out.Code != 0 {
			return fmt.Errorf("start Pacemaker on %s: %v: %s%s", n, err, out.Stdout, out.Stderr)
		}
	}
	for _, step := range []string{
		"crm_mon -1 | grep 'Online: . node1 node2 node3 '",
		"cibadmin --modify --allow-create --scope configuration --xml-file /etc/picket/cib.xml",
		readyCheck,
	} {
		err := cluster.PollUntil(ctx, stepTimeout, func() (string, error) {
			out, err := c.Lab.Run(ctx, "node1", "sh", "-c", step)
			if out.Code != 0 {
				return step + ": " + out.Stdout + out.Stderr, err
			}
			return "", err
		})
		if err != nil {
			log, _ := os.ReadFile(filepath.Join(c.Lab.Dir(), "nodes/node1/etc/pacemaker.log"))
			return fmt.Errorf("%w\n%s", err, log[max(0, len(log)-4000):])
		}
	}
	return nil
}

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
