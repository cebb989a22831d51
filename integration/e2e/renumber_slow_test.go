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

// linkAddresses maps the name of each link to a node's address on it.
type linkAddresses map[string]string

// labAddresses returns the addresses that end in host on the lab's own subnets.
func labAddresses(host int) linkAddresses {
	return linkAddresses{netlab.LinkPublic: fmt.Sprint("192.168.60.", host), netlab.LinkHeartbeat: fmt.Sprint("10.10.10.", host)}
}

// stopAllDaemons stops every daemon cleanly, the owner's last.
func (s *scenario) stopAllDaemons() {
	s.Helper()
	for _, n := range append(s.otherMembers(), s.owner) {
		s.must(s.Lab.StopDaemon(s.ctx, n))
	}
}

// startDaemons starts the daemons on the nodes with empty neighbor caches, as after a boot.
func (s *scenario) startDaemons(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		s.runOn(n, "ip", "neighbour", "flush", "all")
	}
	for _, n := range nodes {
		s.must(s.Lab.StartDaemon(s.ctx, n))
	}
}

// releaseAddresses removes the addresses of machines that are about to exchange them. The lab's observers treat every
// address that the lab did not assign as a virtual IP, so they must see it disappear before another machine gets it.
func (s *scenario) releaseAddresses(nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		for _, link := range []string{netlab.LinkPublic, netlab.LinkHeartbeat} {
			s.runOn(n, "ip", "-4", "address", "flush", "dev", link)
		}
	}
	s.sleep(time.Second)
}

// setAddresses replaces the addresses of a machine.
func (s *scenario) setAddresses(node string, to linkAddresses) {
	s.Helper()
	for link, addr := range to {
		s.runOn(node, "ip", "-4", "address", "flush", "dev", link)
		s.runOn(node, "ip", "address", "add", addr+"/24", "dev", link)
	}
}

// writeAddressesToConfig writes a node's addresses into its node.yaml, and replaces the key peers.
func (s *scenario) writeAddressesToConfig(node string, to linkAddresses, peers ...string) {
	s.Helper()
	b, err := os.ReadFile(s.nodeConfigPath(node))
	s.must(err)
	for link, addr := range to {
		b = regexp.MustCompile(`("`+link+`", address: )[^}]+`).ReplaceAll(b, []byte("${1}"+addr))
	}
	b = regexp.MustCompile(`(?m)^peers:.*\n`).ReplaceAll(b, nil)
	if len(peers) > 0 {
		b = fmt.Appendf(b, "peers: [%s]\n", strings.Join(peers, ", "))
	}
	s.must(os.WriteFile(s.nodeConfigPath(node), b, 0o644))
}

func (s *scenario) renumber(node string, to linkAddresses, peers ...string) {
	s.Helper()
	s.setAddresses(node, to)
	s.writeAddressesToConfig(node, to, peers...)
}

// awaitAdvice waits until node reports a condition with the given code whose action contains text. The status
// must not blame a firewall.
func (s *scenario) awaitAdvice(node, code, text string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		st, err := s.StatusFromNode(s.ctx, node)
		if c, ok := st.FindCondition(code, ""); err != nil || !ok || !strings.Contains(c.Action, text) {
			return fmt.Sprintf("%s reports %s and advises %q: %+v, %v", node, code, text, st.Conditions, err), nil
		}
		return "", nil
	}))
	out, err := s.PicketQuiet(s.ctx, node, "status")
	s.must(err)
	s.Logf("status of %s:\n%s", node, out.Stdout)
	if strings.Contains(out.Stdout, "firewall") {
		s.Errorf("%s blames a firewall", node)
	}
}

// awaitRecoveredAt waits until the cluster is healthy, the client is served, and every node receives the
// heartbeats of every other node from the given addresses, which are in the order of the nodes.
func (s *scenario) awaitRecoveredAt(want ...linkAddresses) {
	s.Helper()
	s.awaitHealthy()
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		for _, n := range s.Nodes {
			st, err := s.StatusFromNode(s.ctx, n)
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

// TestRenumberWhileDown checks that a cluster recovers when the addresses of several nodes change while it is
// down. Each scenario starts from the addresses that the previous one left.
func TestRenumberWhileDown(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("two-of-three", func(s *scenario) {
		s.stopAllDaemons()
		moved := map[string]linkAddresses{"node2": labAddresses(72), "node3": labAddresses(73)}
		for n, to := range moved {
			s.setAddresses(n, to)
		}
		// A machine that is not node2 now has node2's former address and refuses connections.
		s.runOn("node3", "ip", "address", "add", labAddresses(12)[netlab.LinkPublic]+"/24", "dev", netlab.LinkPublic)
		s.startDaemons(s.Nodes...)
		s.awaitAdvice("node1", "LEADERLESS", "peers: [")
		for n, to := range moved {
			s.awaitAdvice(n, "LEADERLESS", "picket reload")
			s.writeAddressesToConfig(n, to)
			s.runPicket(n, "reload")
		}
		s.awaitRecoveredAt(labAddresses(11), labAddresses(72), labAddresses(73))
		s.assertNoFencing()
	})
	tc.runScenario("swap", func(s *scenario) {
		s.stopAllDaemons()
		s.releaseAddresses("node2", "node3")
		s.renumber("node2", labAddresses(73))
		s.renumber("node3", labAddresses(72))
		s.startDaemons(s.Nodes...)
		s.awaitRecoveredAt(labAddresses(11), labAddresses(73), labAddresses(72))
		s.assertNoFencing()
	})
	tc.runScenario("swap-on-one-link", func(s *scenario) {
		s.stopAllDaemons()
		node2, node3 := labAddresses(73), labAddresses(72)
		node2[netlab.LinkHeartbeat], node3[netlab.LinkHeartbeat] = node3[netlab.LinkHeartbeat], node2[netlab.LinkHeartbeat]
		s.releaseAddresses("node2", "node3")
		s.setAddresses("node2", node2)
		s.setAddresses("node3", node3)
		s.startDaemons(s.Nodes...)
		s.awaitStatus("the service runs over the other link", isWebRunning)
		for n, to := range map[string]linkAddresses{"node2": node2, "node3": node3} {
			s.writeAddressesToConfig(n, to)
			s.runPicket(n, "reload")
		}
		s.awaitRecoveredAt(labAddresses(11), node2, node3)
		s.assertNoFencing()
	})
	tc.runScenario("all", func(s *scenario) {
		s.stopAllDaemons()
		for i, n := range s.Nodes {
			s.renumber(n, labAddresses(81+i))
		}
		s.startDaemons(s.Nodes...)
		for i, n := range s.Nodes[:2] {
			s.awaitAdvice(n, "LEADERLESS", "peers: [")
			s.writeAddressesToConfig(n, labAddresses(81+i), labAddresses(83)[netlab.LinkPublic])
		}
		s.runPicket("node1", "reload")
		s.runPicket("node2", "reload")
		s.awaitRecoveredAt(labAddresses(81), labAddresses(82), labAddresses(83))
		s.assertNoFencing()
	})
	// The owner's daemon has crashed, and its machine still has the virtual IP. The others can no longer reach it, so
	// they must fence it before they start the service.
	tc.runScenario("other-subnets-without-the-owner", func(s *scenario) {
		at := func(node string) linkAddresses {
			host := 1 + s.NodeIndex(node)
			return linkAddresses{netlab.LinkPublic: fmt.Sprint("10.88.0.", host), netlab.LinkHeartbeat: fmt.Sprint("10.89.0.", host)}
		}
		survivors := s.otherMembers()
		for _, n := range s.Nodes {
			s.must(s.Lab.PauseDaemon(s.ctx, n)) // Pause all daemons first, so that none sees another one die.
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.Kill(s.ctx, n))
		}
		hint := at(survivors[0])[netlab.LinkPublic]
		s.writeAddressesToConfig(s.owner, at(s.owner), hint)
		s.renumber(survivors[0], at(survivors[0]))
		s.renumber(survivors[1], at(survivors[1]), hint)
		s.startDaemons(survivors...)
		s.awaitStatusWithin(settleTimeout, "a survivor runs the service", func(st cluster.Status) bool {
			return isWebRunning(st) && slices.Contains(survivors, st.Group(cluster.WebGroup).Owner)
		})
		if fences := s.newFences(); len(fences) != 1 {
			s.Errorf("fences: %+v, want one of %s", fences, s.owner)
		}
		s.awaitAdvice(s.owner, "LEADERLESS", "picket reload") // The node has rebooted with the lab's default addresses.
		s.setAddresses(s.owner, at(s.owner))
		s.awaitRecoveredAt(at("node1"), at("node2"), at("node3"))
	})
}

// TestRenumberWhileDownWithWitness is like TestRenumberWhileDown, for two nodes and a witness server.
func TestRenumberWhileDownWithWitness(t *testing.T) {
	tc := newCluster(t, withTwoNodes("bmc"))
	m := tc.startWitnessServer()
	tc.runScenario("both", func(s *scenario) {
		s.changeWitness(m.Address, witnessServerStore)
		s.stopAllDaemons()
		s.renumber("node1", labAddresses(71))
		s.renumber("node2", labAddresses(72), labAddresses(71)[netlab.LinkPublic])
		s.startDaemons(s.Nodes...)
		s.awaitRecoveredAt(labAddresses(71), labAddresses(72))
		s.awaitWitnessVoteAt(witnessServerStore)
		s.assertNoFencing()
	})
	tc.runScenario("swap", func(s *scenario) {
		s.stopAllDaemons()
		s.releaseAddresses(s.Nodes...)
		s.renumber("node1", labAddresses(72))
		s.renumber("node2", labAddresses(71))
		s.startDaemons(s.Nodes...)
		s.awaitRecoveredAt(labAddresses(72), labAddresses(71))
		s.awaitWitnessVoteAt(witnessServerStore)
		s.assertNoFencing()
	})
}
