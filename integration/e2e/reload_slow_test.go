//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
)

// All nodes are given other addresses on one link while the other carries, then on the other; at last a
// link is taken out and put back. Step by step as docs/how-to/nodes.md has it.
func TestRenumber(t *testing.T) {
	w := form(t)
	renumber := func(s *story, link, from, to string) {
		for i, n := range s.Nodes {
			old, now := fmt.Sprintf(from, 11+i), fmt.Sprintf(to, 11+i)
			s.edit(n, old, now)
			if out := s.refused(n, "reload"); !strings.Contains(out, link+" does not currently have the address "+now) {
				s.Errorf("without the address: %s", out)
			}
			s.on(n, "ip", "address", "add", now+"/24", "dev", link)
			s.reloaded(n, func() { s.picket(n, "reload") })
			// Without this the kernel takes away all addresses of a subnet with its first one (ip-sysctl.rst);
			// a machine with systemd has it set.
			s.on(n, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/"+link+"/promote_secondaries")
			s.on(n, "ip", "address", "del", old+"/24", "dev", link)
		}
		st := s.well()
		for i, n := range s.Nodes {
			for j, p := range s.Nodes {
				if i == j {
					continue
				}
				of, err := s.StatusOf(s.ctx, n)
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
		s.unmoved(st)
	}
	w.story("another-subnet-beside", func(s *story) { renumber(s, netlab.LinkHeartbeat, "10.10.10.%d", "10.77.0.%d") })
	w.story("same-subnet", func(s *story) { renumber(s, netlab.LinkPublic, "192.168.60.%d", "192.168.60.1%d") })
	w.story("one-link-less-and-back", func(s *story) {
		b := s.dropLink(s.owner, netlab.LinkHeartbeat)
		s.must(os.WriteFile(s.nodeFile(s.owner), b, 0o644))
		s.reloaded(s.owner, func() { s.picket(s.owner, "reload") })
	})
	w.story("single-link", func(s *story) {
		for _, n := range s.Nodes {
			s.dropLink(n, netlab.LinkHeartbeat)
		}
		const from = "192.168.60.1%d" // an earlier story has changed it
		renumber(s, netlab.LinkPublic, from, "192.168.60.2%d")
	})
}
