//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// addressing gives the address of a node on each link.
type addressing map[string]string

// labHost returns the addresses that end in host on the lab's own subnets.
func labHost(host int) addressing {
	return addressing{netlab.LinkPublic: fmt.Sprint("192.168.60.", host), netlab.LinkHeartbeat: fmt.Sprint("10.10.10.", host)}
}

// stopAll stops every daemon cleanly, the owner's last.
func (s *story) stopAll() {
	s.Helper()
	for _, n := range append(s.others(), s.owner) {
		s.must(s.Lab.StopDaemon(s.ctx, n))
	}
}

// startAll starts the daemons of some nodes with empty neighbour caches, as after a boot.
func (s *story) startAll(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		s.on(n, "ip", "neighbour", "flush", "all")
	}
	for _, n := range nodes {
		s.must(s.Lab.StartDaemon(s.ctx, n))
	}
}

// releaseAddresses removes the addresses of machines that are about to exchange them. The lab's observers treat every
// address that the lab did not assign as a virtual IP, so they must see it disappear before another machine gets it.
func (s *story) releaseAddresses(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.on(n, "ip", "-4", "address", "flush", "dev", link)
		}
	}
	s.pause(time.Second)
}

// setAddresses replaces the addresses of a machine.
func (s *story) setAddresses(node string, to addressing) {
	s.Helper()
	for link, addr := range to {
		s.on(node, "ip", "-4", "address", "flush", "dev", link)
		s.on(node, "ip", "address", "add", addr+"/24", "dev", link)
	}
}

// correctNodeFile writes a node's addresses into its node.yaml, and replaces the key peers.
func (s *story) correctNodeFile(node string, to addressing, peers ...string) {
	s.Helper()
	b, err := os.ReadFile(s.nodeFile(node))
	s.must(err)
	for link, addr := range to {
		b = regexp.MustCompile(`("`+link+`", address: )[^}]+`).ReplaceAll(b, []byte("${1}"+addr))
	}
	b = regexp.MustCompile(`(?m)^peers:.*\n`).ReplaceAll(b, nil)
	if len(peers) > 0 {
		b = fmt.Appendf(b, "peers: [%s]\n", strings.Join(peers, ", "))
	}
	s.must(os.WriteFile(s.nodeFile(node), b, 0o644))
}

func (s *story) renumber(node string, to addressing, peers ...string) {
	s.Helper()
	s.setAddresses(node, to)
	s.correctNodeFile(node, to, peers...)
}

// advice waits until a node reports a condition whose action contains a text. No condition may blame a firewall.
func (s *story) advice(node, code, text string) {
	s.Helper()
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		st, err := s.StatusOf(s.ctx, node)
		if c, ok := st.Has(code, ""); err != nil || !ok || !strings.Contains(c.Action, text) {
			return fmt.Sprintf("%s reports %s and advises %q: %+v, %v", node, code, text, st.Conditions, err), nil
		}
		return "", nil
	}))
	out, err := s.Ask(s.ctx, node, "status")
	s.must(err)
	s.Logf("status of %s:\n%s", node, out.Stdout)
	if strings.Contains(out.Stdout, "firewall") {
		s.Errorf("%s blames a firewall", node)
	}
}

// recovered waits until the cluster is healthy, the client is served, and every node receives the heartbeats of every
// other node from the given addresses, which are in the order of the nodes.
func (s *story) recovered(want ...addressing) {
	s.Helper()
	s.well()
	s.must(s.Answers(s.ctx, act))
	s.must(cluster.Until(s.ctx, act, func() (string, error) {
		for _, n := range s.Nodes {
			st, err := s.StatusOf(s.ctx, n)
			if err != nil {
				return "", err
			}
			for i, peer := range s.Nodes {
				links, up := st.NodeNamed(peer).Links, 0
				for _, l := range links {
					if l.State == "up" && l.Addr == want[i][l.Interface] {
						up++
					}
				}
				if peer != n && up != len(want[i]) {
					return fmt.Sprintf("%s hears %s at %v: %+v", n, peer, want[i], links), nil
				}
			}
		}
		return "", nil
	}))
}

// The addresses of several nodes change while the whole cluster is down. Each story starts from the addresses that the
// previous one has left.
func TestRenumberWhileDown(t *testing.T) {
	w := form(t)
	w.story("two-of-three", func(s *story) {
		s.stopAll()
		moved := map[string]addressing{"node2": labHost(72), "node3": labHost(73)}
		for n, to := range moved {
			s.setAddresses(n, to)
		}
		// A machine that is not node2 now has node2's former address and refuses connections.
		s.on("node3", "ip", "address", "add", labHost(12)[netlab.LinkPublic]+"/24", "dev", netlab.LinkPublic)
		s.startAll(s.Nodes...)
		s.advice("node1", "LEADERLESS", "peers: [")
		for n, to := range moved {
			s.advice(n, "LEADERLESS", "picket reload")
			s.correctNodeFile(n, to)
			s.picket(n, "reload")
		}
		s.recovered(labHost(11), labHost(72), labHost(73))
		s.noFence()
	})
	w.story("swap", func(s *story) {
		s.stopAll()
		s.releaseAddresses("node2", "node3")
		s.renumber("node2", labHost(73))
		s.renumber("node3", labHost(72))
		s.startAll(s.Nodes...)
		s.recovered(labHost(11), labHost(73), labHost(72))
		s.noFence()
	})
	w.story("swap-on-one-link", func(s *story) {
		s.stopAll()
		node2, node3 := labHost(73), labHost(72)
		node2[netlab.LinkHeartbeat], node3[netlab.LinkHeartbeat] = node3[netlab.LinkHeartbeat], node2[netlab.LinkHeartbeat]
		s.releaseAddresses("node2", "node3")
		s.setAddresses("node2", node2)
		s.setAddresses("node3", node3)
		s.startAll(s.Nodes...)
		s.await("the service runs over the other link", running)
		for n, to := range map[string]addressing{"node2": node2, "node3": node3} {
			s.correctNodeFile(n, to)
			s.picket(n, "reload")
		}
		s.recovered(labHost(11), node2, node3)
		s.noFence()
	})
	w.story("all", func(s *story) {
		s.stopAll()
		for i, n := range s.Nodes {
			s.renumber(n, labHost(81+i))
		}
		s.startAll(s.Nodes...)
		for i, n := range s.Nodes[:2] {
			s.advice(n, "LEADERLESS", "peers: [")
			s.correctNodeFile(n, labHost(81+i), labHost(83)[netlab.LinkPublic])
		}
		s.picket("node1", "reload")
		s.picket("node2", "reload")
		s.recovered(labHost(81), labHost(82), labHost(83))
		s.noFence()
	})
	// The owner's daemon has crashed, and its machine still has the virtual IP. The others can no longer reach it, so
	// they must fence it before they start the service.
	w.story("other-subnets-without-the-owner", func(s *story) {
		at := func(node string) addressing {
			host := 1 + s.Index(node)
			return addressing{netlab.LinkPublic: fmt.Sprint("10.88.0.", host), netlab.LinkHeartbeat: fmt.Sprint("10.89.0.", host)}
		}
		survivors := s.others()
		for _, n := range s.Nodes {
			s.must(s.Lab.Pause(s.ctx, n)) // so that no daemon sees another one die
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.Kill(s.ctx, n))
		}
		hint := at(survivors[0])[netlab.LinkPublic]
		s.correctNodeFile(s.owner, at(s.owner), hint)
		s.renumber(survivors[0], at(survivors[0]))
		s.renumber(survivors[1], at(survivors[1]), hint)
		s.startAll(survivors...)
		s.awaitIn(settle, "a survivor runs the service", func(st cluster.Status) bool {
			return running(st) && slices.Contains(survivors, st.Group(cluster.Web).Owner)
		})
		if fences := s.newFences(); len(fences) != 1 {
			s.Errorf("fences: %+v, want one of %s", fences, s.owner)
		}
		s.advice(s.owner, "LEADERLESS", "picket reload") // it has booted with the lab's own addresses
		s.setAddresses(s.owner, at(s.owner))
		s.recovered(at("node1"), at("node2"), at("node3"))
	})
}

func TestRenumberWhileDownWithWitness(t *testing.T) {
	w := form(t, twoMachines("bmc"))
	m := w.serveWitness()
	w.story("both", func(s *story) {
		s.changeWitness(m.Address, witnessPlace)
		s.stopAll()
		s.renumber("node1", labHost(71))
		s.renumber("node2", labHost(72), labHost(71)[netlab.LinkPublic])
		s.startAll(s.Nodes...)
		s.recovered(labHost(71), labHost(72))
		s.settledAt(witnessPlace)
		s.noFence()
	})
	w.story("swap", func(s *story) {
		s.stopAll()
		s.releaseAddresses(s.Nodes...)
		s.renumber("node1", labHost(72))
		s.renumber("node2", labHost(71))
		s.startAll(s.Nodes...)
		s.recovered(labHost(72), labHost(71))
		s.settledAt(witnessPlace)
		s.noFence()
	})
}
