//go:build integration && slow

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestBootstrapMistakes checks that each disagreement between the seeds is reported and prevents a founding, and
// that correcting the file is enough to continue.
func TestBootstrapMistakes(t *testing.T) {
	newBlankCluster(t, threeNodes, "").runStep("boot", func(s *scenario) {
		s.bootMachines("node1", "node2")
		s.awaitBootstrapLog("node1", "seed "+s.publicAddr("node3")+" refuses connections")
		out, err := s.Picket(s.ctx, "node1", "bootstrap", "--timeout", "1s", "--json")
		if s.must(err); out.Code != 7 || len(s.decodeBootstrapResult(out.Stdout).Pending) != 1 {
			s.Errorf("a second bootstrap on one machine ends with %+v", out)
		}
		s.writeEtc("node3", "bootstrap.secret", otherSecret)
		s.runOn("node3", "hostname", "node2")
		s.bootMachines("node3")
		s.awaitBootstrapLog("node1", "has a different secret")
		s.writeEtc("node3", "bootstrap.secret", labSecret)
		s.awaitBootstrapLog("node1", "are both named node2")
		s.writeBootstrapFile("node3", s.Nodes[1:], "")
		s.awaitBootstrapLog("node1", "has the seeds")
		s.runOn("node3", "hostname", "node3")
		s.assertBlank(s.Nodes...)
		// The address of the last machine arrives late.
		s.runOn("node3", "ip", "address", "del", s.publicAddr("node3")+"/24", "dev", netlab.LinkPublic)
		s.writeBootstrapFile("node3", s.Nodes, "")
		s.awaitBootstrapLog("node3", "none of the seed addresses")
		s.runOn("node3", "ip", "address", "add", s.publicAddr("node3")+"/24", "dev", netlab.LinkPublic)
		s.awaitOneServingCluster()
		if lines := strings.Count(s.bootstrapLog("node1"), "\n"); lines > 20 {
			s.Errorf("node1 has printed %d lines", lines)
		}

		// A blank machine with the name and the address of a running node must not replace it.
		go s.Lab.Run(s.ctx, "node3", "sh", "-c",
			"picket bootstrap --config /run/twin/node.yaml --state-dir /run/twin/lib --socket /run/twin/socket 2>>/etc/picket/bootstrap.log")
		s.awaitBootstrapLog("node3", "appears to be running")
		s.awaitServing()
		if out, err := s.Lab.Run(s.ctx, "node3", "test", "-e", "/run/twin/node.yaml"); err != nil || out.Code == 0 {
			s.Errorf("the second machine has joined: %v", err)
		}
	})
}

// TestBootstrapFounderReinstalledEarly reinstalls the founder before the cluster is complete.
func TestBootstrapFounderReinstalledEarly(t *testing.T) {
	t.Parallel()
	// foundAlone lets node1 found the cluster, but keeps its daemon from starting until the other seeds are cut off.
	foundAlone := func(s *scenario) {
		s.writeEtc("node1", holdDaemonFile, "")
		s.bootMachines(s.Nodes...)
		s.awaitBootstrapLog("node1", "has founded cluster")
		s.must(s.Lab.Cut(s.ctx, "node2", netlab.LinkPublic, netlab.Both))
		s.must(s.Lab.Cut(s.ctx, "node3", netlab.LinkPublic, netlab.Both))
		s.must(os.Remove(s.etcPath("node1", holdDaemonFile)))
	}
	t.Run("before a join", func(t *testing.T) {
		newBlankCluster(t, threeNodes, "").runStep("boot", func(s *scenario) {
			foundAlone(s)
			lost := s.clusterIDOnDisk("node1")
			s.powerCycle("node1", true)
			s.healFaults()
			if s.awaitOneServingCluster() == lost {
				s.Error("the cluster has the ID of the one that was erased")
			}
		})
	})
	t.Run("after one join", func(t *testing.T) {
		newBlankCluster(t, threeNodes, "").runStep("boot", func(s *scenario) {
			foundAlone(s)
			s.must(s.Lab.Heal(s.ctx, "node2", netlab.LinkPublic))
			s.awaitBootstrapLog("node2", "has not joined the cluster yet")
			if st, err := s.StatusFromNode(s.ctx, "node2"); err != nil || len(st.Groups) > 0 {
				s.Errorf("the incomplete cluster has the groups %+v, %v", st.Groups, err)
			}
			s.powerCycle("node1", true)
			s.healFaults()
			s.awaitBootstrapLog("node1", "Start over")
			s.assertBlank("node1", "node3")
			s.powerCycle("node2", true)
			s.awaitOneServingCluster()
		})
	})
}

// TestBootstrapWithWitnessStore forms clusters of two nodes and a witness store, and reinstalls the founder.
func TestBootstrapWithWitnessStore(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"server", "bmc"} {
		t.Run(kind, func(t *testing.T) {
			newBlankCluster(t, threeNodes[:2], "").runStep("boot", func(s *scenario) {
				address := kind
				if kind == "server" {
					server, err := s.ServeWitness(s.ctx, "picket")
					s.must(err)
					defer server.Close()
					address = server.Address
				}
				for _, n := range s.Nodes {
					s.writeBootstrapFile(n, s.Nodes, "witness: "+address+"\n")
				}
				s.bootMachines(s.Nodes...)
				id := s.awaitOneServingCluster()
				s.awaitStatus("the witness votes", func(st cluster.Status) bool { return st.Quorum.Reachable == 3 })
				s.powerCycle("node1", true)
				if got := s.awaitOneServingCluster(); got != id {
					s.Errorf("the cluster %s was replaced by %s", id, got)
				}
			})
		})
	}
}

// TestBootstrapNeverFoundsOverSurvivor reinstalls all seeds but one, whose daemon is stopped, and then that one
// too, while a node that is not a seed survives.
func TestBootstrapNeverFoundsOverSurvivor(t *testing.T) {
	newBlankCluster(t, threeNodes, "").runStep("boot", func(s *scenario) {
		seeds := s.Nodes[:2]
		for _, n := range s.Nodes {
			s.writeBootstrapFile(n, seeds, "")
		}
		s.bootMachines("node3")
		s.awaitBootstrapLog("node3", "joins only after the seeds")
		s.bootMachines(seeds...)
		s.awaitOneServingCluster()
		reinstall := func(node string) {
			s.must(os.Remove(s.etcPath(node, "bootstrap.log")))
			s.reinstallNode(node)
		}
		for _, n := range s.Nodes {
			s.must(s.Lab.UnplugPower(s.ctx, n))
		}
		s.writeEtc("node2", holdDaemonFile, "")
		s.must(os.Remove(s.etcPath("node2", "bootstrap.log")))
		s.must(s.Lab.PlugPower(s.ctx, "node2"))
		s.awaitBootstrapLog("node2", "start the daemon with")
		reinstall("node1")
		s.awaitBootstrapLog("node1", "seed "+s.publicAddr("node2")+" refuses connections")
		s.assertBlank("node1")

		s.must(s.Lab.PlugPower(s.ctx, "node3"))
		s.awaitBootstrapLog("node1", "heartbeats from "+s.publicAddr("node3"))
		s.must(s.Lab.UnplugPower(s.ctx, "node2"))
		reinstall("node2")
		s.awaitBootstrapLog("node2", "heartbeats from "+s.publicAddr("node3"))
		s.assertBlank(seeds...)
	})
}

// TestBootstrapUnderFaults boots the machines in a seeded random order, while it cuts their power and their
// network. The number in the name of a subtest is its seed.
func TestBootstrapUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			witnessNode := ""
			if seed%2 == 0 { // For seed 0, the lowest address belongs to a machine that cannot found the cluster.
				witnessNode = threeNodes[seed/2%3]
			}
			newBlankCluster(t, threeNodes, witnessNode).runStep("boot", func(s *scenario) {
				order := random.Perm(len(s.Nodes))
				for round := range 10 {
					node := s.Nodes[random.IntN(len(s.Nodes))]
					if round < len(order) {
						s.bootMachines(s.Nodes[order[round]])
					}
					switch fault := random.IntN(6); {
					case fault < 2:
						s.Logf("round %d: power cut on %s", round, node)
						s.powerCycle(node, false)
					case fault < 3:
						s.Logf("round %d: %s is isolated", round, node)
						s.must(s.Lab.Cut(s.ctx, node, netlab.LinkPublic, []netlab.Direction{netlab.Both, netlab.In, netlab.Out}[random.IntN(3)]))
					default:
						s.must(s.Lab.Heal(s.ctx, "", ""))
					}
					s.sleep(time.Duration(random.IntN(1200)) * time.Millisecond)
					s.assertAtMostOneCluster()
				}
				s.healFaults()
				s.awaitOneServingCluster()
			})
		})
	}
}
