//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
)

// TestRenumber follows docs/how-to/nodes.md to change the addresses of all nodes, one link at a time, while the
// cluster runs. It also removes and restores a link, and renumbers a cluster that has a single link.
func TestRenumber(t *testing.T) {
	tc := newCluster(t)
	renumber := func(s *scenario, link, from, to string) {
		for i, n := range s.Nodes {
			old, now := fmt.Sprintf(from, 11+i), fmt.Sprintf(to, 11+i)
			s.editNodeConfig(n, old, now)
			if out := s.runPicketRefused(n, "reload"); !strings.Contains(out, link+" does not currently have the address "+now) {
				s.Errorf("without the address: %s", out)
			}
			s.runOn(n, "ip", "address", "add", now+"/24", "dev", link)
			s.checkReload(n, func() { s.runPicket(n, "reload") })
			// Without this setting, deleting the primary address of a subnet also deletes the others
			// (ip-sysctl.rst). systemd enables it by default.
			s.runOn(n, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/"+link+"/promote_secondaries")
			s.runOn(n, "ip", "address", "del", old+"/24", "dev", link)
		}
		st := s.awaitHealthy()
		for i, n := range s.Nodes {
			for j, p := range s.Nodes {
				if i == j {
					continue
				}
				of, err := s.StatusFromNode(s.ctx, n)
				s.must(err)
				up := false
				for _, l := range of.NodeNamed(p).Links {
					up = up || l.Interface == link && l.State == "up" && l.Addr == fmt.Sprintf(to, 11+j)
				}
				if !up {
					s.Errorf("%s does not hear %s at its new address: %+v", n, p, of.NodeNamed(p).Links)
				}
			}
		}
		s.assertNotMoved(st)
	}
	tc.runScenario("another-subnet-beside", func(s *scenario) { renumber(s, netlab.LinkHeartbeat, "10.10.10.%d", "10.77.0.%d") })
	tc.runScenario("same-subnet", func(s *scenario) { renumber(s, netlab.LinkPublic, "192.168.60.%d", "192.168.60.1%d") })
	tc.runScenario("one-link-less-and-back", func(s *scenario) {
		b := s.dropLink(s.owner, netlab.LinkHeartbeat)
		s.must(os.WriteFile(s.nodeConfigPath(s.owner), b, 0o644))
		s.checkReload(s.owner, func() { s.runPicket(s.owner, "reload") })
	})
	tc.runScenario("single-link", func(s *scenario) {
		for _, n := range s.Nodes {
			s.dropLink(n, netlab.LinkHeartbeat)
		}
		const from = "192.168.60.1%d" // An earlier scenario set these addresses.
		renumber(s, netlab.LinkPublic, from, "192.168.60.2%d")
	})
}
