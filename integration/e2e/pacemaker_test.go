//go:build integration && slow

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/internal/pacemaker"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// pacemakerCIB configures a virtual IP and a service that prefer node1 and do not fail back, and a BMC for each
// node. Pacemaker's fencing only powers off, and its agent sends no command to a machine that is already off.
// Any power command that a BMC receives must therefore come from picket.
const pacemakerCIB = `<configuration>
  <crm_config>
    <cluster_property_set id="options">
      <nvpair id="name" name="cluster-name" value="demo"/>
      <nvpair id="action" name="stonith-action" value="off"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    <group id="web">
      <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="address-params">
          <nvpair id="address-ip" name="ip" value="` + cluster.VIP + `"/>
          <nvpair id="address-bits" name="cidr_netmask" value="24"/>
          <nvpair id="address-nic" name="nic" value="eth0"/>
        </instance_attributes>
        <operations><op id="address-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
      <primitive id="shop" class="ocf" provider="heartbeat" type="Dummy">
        <operations><op id="shop-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
    </group>
%s  </resources>
  <constraints>
    <rsc_location id="first" rsc="web" node="node1" score="30"/>
    <rsc_location id="second" rsc="web" node="node2" score="20"/>
    <rsc_location id="third" rsc="web" node="node3" score="10"/>
  </constraints>
  <rsc_defaults>
    <meta_attributes id="defaults"><nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes>
  </rsc_defaults>
  <op_defaults>
    <meta_attributes id="times"><nvpair id="timeout" name="timeout" value="60s"/></meta_attributes>
  </op_defaults>
</configuration>`

// startDefaultPacemaker starts a Pacemaker cluster with pacemakerCIB on all nodes, and waits until the service
// runs on node1.
func startDefaultPacemaker(ctx context.Context, c *cluster.Cluster) error {
	return pacemaker.Start(ctx, c, pacemaker.TolerantTotem, pacemakerCIB, "crm_resource --wait && crm_resource --locate --resource shop | grep 'on: node1'")
}

// groupFootprint returns a dump of the state that a cluster manager changes on node when it starts or stops the
// group.
func (s *scenario) groupFootprint(node string) string {
	s.Helper()
	return s.runOn(node, "sh", "-c", "ip -o -4 addr | sed 's/valid_lft.*//'; ip route; cat /proc/mounts; "+
		"grep -r . /proc/sys/net/ipv4/conf/eth0 /proc/sys/net/ipv4/conf/all 2>/dev/null; find /run -name 'Dummy*' -printf '%p %T@\n'")
}

// TestShadowBesidePacemaker runs the service with Debian's Pacemaker and Corosync, next to a picket cluster in
// shadow mode that has imported their live CIB. It checks that picket reports what it would have done, follows
// Pacemaker's decisions and changes nothing.
func TestShadowBesidePacemaker(t *testing.T) {
	for _, program := range []string{"corosync", "pacemakerd", "cibadmin", "fence_ipmilan", "ipmitool"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s: make test-all provides it", program)
		}
	}
	tc := newCluster(t, func(o *cluster.Options) { o.Shadow, o.BeforeApply = true, startDefaultPacemaker })
	bothOn := func(node string, records int) func(shadowReport) bool {
		return func(got shadowReport) bool {
			return len(got.Records) >= records && len(got.Groups) == 1 && got.Groups[0].Picket == node && slices.Equal(got.Groups[0].On, []string{node})
		}
	}
	before := map[string]string{}
	unchanged := func(s *scenario, nodes ...string) {
		s.Helper()
		for _, n := range nodes {
			if got := s.groupFootprint(n); got != before[n] {
				s.Errorf("something has changed on %s:\n%s\nand was\n%s", n, got, before[n])
			}
		}
	}
	tc.runStep("imported", func(s *scenario) {
		for _, n := range s.Nodes {
			before[n] = s.groupFootprint(n)
		}
		out := s.importRunningPacemaker()
		if !strings.Contains(out.Stdout, "heartbeat:Dummy") {
			s.Fatalf("the agent is missing: %s%s", out.Stdout, out.Stderr)
		}
		for _, m := range regexp.MustCompile(`-f /etc/picket/(\S+)`).FindAllStringSubmatch(out.Stdout, -1) {
			for _, n := range s.Nodes {
				s.must(os.WriteFile(filepath.Join(s.Lab.Dir(), "nodes", n, "etc", m[1]), []byte(netlab.BMCPassword), 0o600))
			}
		}
		s.applyConfig(regexp.MustCompile(`(?m)^timing:.*\n`).ReplaceAllString(out.Stdout, "") + "timing: " + tolerantTiming + "\n")
		s.awaitHealthy()
		s.awaitShadowReport("node3", "both have it on node1", bothOn("node1", 0))
		unchanged(s, s.Nodes...)
	})
	tc.runStep("a fence on paper", func(s *scenario) {
		s.runPicket("node1", "node", "fence", "node3")
		s.awaitStatus("node3 is back as after a reboot", func(st cluster.Status) bool {
			return st.State == "ok" && strings.Contains(s.eventLog(), "node3 would have been reset")
		})
		unchanged(s, s.Nodes...)
	})
	tc.runStep("Pacemaker moves it", func(s *scenario) {
		s.runOn("node1", "sh", "-ec", "crm_resource --move --resource web --node node2; crm_resource --wait; crm_resource --clear --resource web")
		got := s.awaitShadowReport("node3", "a difference, and picket has followed", bothOn("node2", 1))
		if r := got.Records[len(got.Records)-1]; r.Same || r.Other != "moved it from node1 to node2" || r.Picket != "would have left it on node1" {
			s.Errorf("the difference is %+v", r)
		}
		unchanged(s, "node3")
	})
	tc.runStep("its node dies", func(s *scenario) {
		earlier := len(s.awaitShadowReport("node3", "it answers", bothOn("node2", 0)).Records)
		s.must(s.Lab.SetPower(s.ctx, "node2", false))
		s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
			out, err := s.Lab.Run(s.ctx, "node1", "crm_resource", "--locate", "--resource", "shop")
			if !strings.Contains(out.Stdout, "on: node1") {
				return "Pacemaker has taken over: " + out.Stdout, err
			}
			return "", err
		}))
		got := s.awaitShadowReport("node3", "both have moved it, and a fence would have been", bothOn("node1", earlier+2))
		var moved, fenced bool
		for _, r := range got.Records[earlier:] {
			moved = moved || r.Kind == "move" && r.Same && r.Other == "moved it from node2 to node1" && r.OtherDownMS > 0
			fenced = fenced || r.Kind == "fence" && r.Same && r.Node == "node2" && strings.Contains(r.Picket, "would have succeeded")
		}
		if !moved || !fenced {
			s.Errorf("the records are %+v", got.Records[earlier:])
		}
		s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
		s.Log(s.runPicket("node3", "shadow"), s.runOn("node1", "stonith_admin", "--history", "*"))
		unchanged(s, "node3")
		if failed := s.runOn("node1", "crm_mon", "-1"); strings.Contains(failed, "Failed") {
			s.Errorf("Pacemaker has noticed something:\n%s", failed)
		}
	})
	if sent, err := tc.PowerCommands(t.Context(), 0); err != nil || len(sent) > 0 {
		t.Errorf("power commands = %+v, %v; want none", sent, err)
	}
}

// importRunningPacemaker imports the configuration of the lab's Pacemaker. That one leaves a fenced node off, which must be the only
// behavior that the import reports as missing.
func (s *scenario) importRunningPacemaker() netlab.Output {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, "node1", "sh", "-c", "cibadmin -Q | picket import pacemaker -")
	s.must(err)
	_, missing, _ := strings.Cut(out.Stderr, "Missing from the cluster configuration:\n")
	missing, _, _ = strings.Cut(missing, "\n\n")
	if out.Code != 1 || !strings.Contains(out.Stderr, "stdout is valid") || strings.Count("\n"+missing, "\n  line ") != 1 || !strings.Contains(missing, "action=off") {
		s.Fatalf("exit code %d: %s%s", out.Code, out.Stdout, out.Stderr)
	}
	return out
}
