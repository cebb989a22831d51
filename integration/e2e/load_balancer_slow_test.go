//go:build integration && slow

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

var (
	healthFaultCount = flag.Int("health-faults", tier.Rounds(8, 20), "how many faults TestHealthEndpointIsExclusive injects")
	healthFaultSeed  = flag.Uint64("health-seed", 1, "the seed of TestHealthEndpointIsExclusive")
)

// healthWatch compares the answers that an observer receives for a group with the grants in the Raft log.
type healthWatch struct {
	group    string
	observer *lbtest.Observer
	// grant is the grant that was current before the unread samples began, in the form of cluster.Grants.
	grant string
	// requests, successes and grants count what has been examined.
	requests, successes, grants int
}

func (s *scenario) watchHealth(group string, port int) *healthWatch {
	s.Helper()
	g := s.awaitAllServed().Group(group)
	name := fmt.Sprint(group, port, check.Now())
	w := &healthWatch{group: group, grant: fmt.Sprint(g.Owner, " ", g.Epoch), observer: lbtest.StartObserver(s.ctx, s.Cluster, name, port, "/groups/"+group)}
	s.readUntilSuccess(w)
	return w
}

// awaitAllServed waits until every node is online and every group is running.
func (s *scenario) awaitAllServed() cluster.Status {
	s.Helper()
	return s.awaitStatusWithin(2*settleTimeout, "all nodes are online and all groups run", isAllServed)
}

func isAllServed(st cluster.Status) bool {
	return st.Leader == st.Node && st.Quorum.Reachable == len(st.Nodes) && len(st.Groups) > 0 &&
		!slices.ContainsFunc(st.Nodes, func(n cluster.Node) bool { return n.State != "online" }) &&
		!slices.ContainsFunc(st.Groups, func(g cluster.Group) bool { return g.State != "running" })
}

// readUntilSuccess returns the unread samples once they include a 200 for a request that was sent after the call.
func (s *scenario) readUntilSuccess(w *healthWatch) (samples []lbtest.Sample) {
	s.Helper()
	since := check.Now()
	s.pollUntil("a node answers 200 for "+w.group, func() bool {
		more, err := w.observer.Read()
		s.must(err)
		samples = append(samples, more...)
		return slices.ContainsFunc(more, func(x lbtest.Sample) bool { return x.Status == http.StatusOK && x.Sent > since })
	})
	return samples
}

// findOverlap examines the unread samples, and describes a 200 that cannot have come from the only active node. It returns
// "" if there is none. The group must be running in st.
func (s *scenario) findOverlap(w *healthWatch, st cluster.Status) string {
	s.Helper()
	samples := s.readUntilSuccess(w)
	events, err := s.Events(s.ctx)
	s.must(err)
	grants := cluster.Grants(events, w.group)
	first := slices.Index(grants, w.grant)
	if first < 0 {
		s.Fatalf("the grants of %s do not include %q: %q", w.group, w.grant, grants)
	}
	var owners []string
	for _, g := range grants[first:] {
		owners = append(owners, strings.Fields(g)[0])
	}
	w.grant = fmt.Sprint(st.Group(w.group).Owner, " ", st.Group(w.group).Epoch)
	w.grants += slices.Index(grants, w.grant) - first
	for _, x := range samples {
		if w.requests++; x.Status == http.StatusOK {
			w.successes++
		}
	}
	if x, found := lbtest.Unexplained(samples, owners); found {
		return fmt.Sprintf("%s was granted to %v in turn, which does not explain %+v", w.group, owners, x)
	}
	return ""
}

// restartUntilServed repairs the network, and keeps starting a node until all groups are served. Once is not enough: a
// fence that has found the node off leaves it off, even if it was powered on just before the power-off command arrived.
func (s *scenario) restartUntilServed(node string) cluster.Status {
	s.Helper()
	s.must(s.Lab.Heal(s.ctx, "", ""))
	var st cluster.Status
	s.must(cluster.PollUntil(s.ctx, 2*settleTimeout, func() (missing string, err error) {
		if err := errors.Join(s.Lab.SetPower(s.ctx, node, true), s.Lab.StartDaemon(s.ctx, node)); err != nil {
			return "", err
		}
		if st, err = s.Status(s.ctx); err == nil && !isAllServed(st) {
			missing = st.Summary()
		}
		return missing, err
	}))
	return st
}

// healthFaults lists the faults of TestHealthEndpointIsExclusive. None of them hides a running daemon from the observer.
var healthFaults = []struct {
	name   string
	inject func(s *scenario, node string)
}{
	{"partition", func(s *scenario, n string) { s.separateFromPeers(n, netlab.Both) }},
	{"outgoing partition", func(s *scenario, n string) { s.separateFromPeers(n, netlab.In) }},
	{"incoming partition", func(s *scenario, n string) { s.separateFromPeers(n, netlab.Out) }},
	{"pause", func(s *scenario, n string) { s.must(s.Lab.PauseDaemon(s.ctx, n)) }},
	{"pause and partition", func(s *scenario, n string) {
		s.must(s.Lab.PauseDaemon(s.ctx, n))
		s.separateFromPeers(n, netlab.Both)
	}},
	{"daemon crash", func(s *scenario, n string) { s.must(s.Lab.Kill(s.ctx, n)) }},
	{"power loss", func(s *scenario, n string) { s.must(s.Lab.SetPower(s.ctx, n, false)) }},
}

// TestHealthEndpointIsExclusive checks that an outside observer never gets 200 from two nodes for one group during random
// partitions, pauses and crashes. The group app fails over by fencing. The group web fails over by address expiry when the
// BMC is unreachable, which leaves its former node running and able to answer.
func TestHealthEndpointIsExclusive(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.File = cluster.ConfigText([]string{"node1", "node2", "node3"}, "", "    proof: expiry\n") + balancedGroup()
		o.BeforeApply = lbtest.Prepare
	})
	tc.runStep("the observer detects a stale answer", func(s *scenario) {
		for _, n := range s.Nodes {
			lbtest.StartStaleEndpoint(s.ctx, s.Lab, n)
		}
		w := s.watchHealth(cluster.WebGroup, lbtest.StalePort)
		old := strings.Fields(w.grant)[0]
		s.cutLinks(old, netlab.Both, netlab.LinkBMC)
		s.must(s.Lab.PauseDaemon(s.ctx, old))
		st, err := s.AwaitWebGroupRunning(s.ctx, settleTimeout, func(owner string) bool { return owner != old })
		s.must(err)
		s.sleep(2 * time.Second)
		if s.findOverlap(w, st) == "" {
			s.Error("the observer accepted an endpoint that repeats its last answer")
		}
		s.healFaults()
		s.restartUntilServed(old)
	})
	tc.runStep("random faults", func(s *scenario) {
		s.startedAt = check.Now()
		watches := []*healthWatch{s.watchHealth(cluster.WebGroup, lbtest.HealthPort), s.watchHealth("app", lbtest.HealthPort)}
		random, counts := rand.New(rand.NewPCG(*healthFaultSeed, 0)), map[string]int{}
		for i := range *healthFaultCount {
			st := s.awaitAllServed()
			web := st.Group(cluster.WebGroup).Owner
			node := []string{web, web, st.Group("app").Owner, st.Leader}[random.IntN(4)]
			fault, withoutBMC := healthFaults[random.IntN(len(healthFaults))], random.IntN(2) == 0
			length := time.Duration(random.IntN(6000)) * time.Millisecond
			s.Logf("fault %d: %s of %s for %v (BMC unreachable: %t)", i+1, fault.name, node, length, withoutBMC)
			counts[fault.name]++
			if withoutBMC {
				s.cutLinks(node, netlab.Both, netlab.LinkBMC)
			}
			fault.inject(s, node)
			s.sleep(length)
			// A daemon that resumes behind a partition has only its clock to tell it that it has been replaced. The call
			// fails if the node is off.
			_ = s.Lab.ResumeDaemon(s.ctx, node)
			s.sleep(200 * time.Millisecond)
			st = s.restartUntilServed(node)
			for _, w := range watches {
				if overlap := s.findOverlap(w, st); overlap != "" {
					s.Fatalf("%s\n%s", overlap, s.eventLog())
				}
			}
		}
		s.Logf("faults: %v; failovers by expiry: %d", counts, strings.Count(s.eventLog(), "have expired on"))
		for _, w := range watches {
			s.Logf("%s: %d requests, %d answered with 200, %d new grants", w.group, w.requests, w.successes, w.grants)
			if w.grants == 0 {
				s.Errorf("%s never failed over", w.group)
			}
		}
	})
}

// TestHealthEndpointStaysAvailable checks that neither a reload nor a flood makes a balancer drop the active node, and that
// a flood does not disturb the cluster.
func TestHealthEndpointStaysAvailable(t *testing.T) {
	requirePrograms(t, "curl", "bash")
	tc := newCluster(t, func(o *cluster.Options) { o.BeforeApply = lbtest.Prepare })
	// The published configurations mark a server down after two failed checks in a row.
	assertNeverMarkedDown := func(s *scenario, w *healthWatch) {
		samples := slices.DeleteFunc(s.readUntilSuccess(w), func(x lbtest.Sample) bool { return x.Node != s.owner })
		for i, x := range samples[1:] {
			if x.Status != http.StatusOK && samples[i].Status != http.StatusOK {
				s.Fatalf("two checks in a row failed: %+v", samples[i:i+2])
			}
		}
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoFencing()
	}
	tc.runScenario("reload", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		for _, n := range s.Nodes {
			s.replaceByReload(n)
		}
		assertNeverMarkedDown(s, w)
	})
	tc.runScenario("flood-and-slow-clients", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		addr, sources := s.publicAddr(s.owner), s.otherMembers()
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		slow := fmt.Sprintf(`for i in {1..900}; do exec {fd}<>/dev/tcp/%s/%d && printf 'GET /' >&$fd; sleep 0.01; done`, addr, lbtest.HealthPort)
		go func() { _, _ = s.Lab.Run(ctx, sources[0], "bash", "-c", slow) }() // The end of the scenario kills it.
		const requests = 20000
		out := s.runOn(sources[1], "curl", "--silent", "--noproxy", "*", "--parallel", "--parallel-immediate", "--parallel-max", "100",
			fmt.Sprintf("http://%s:%d/groups/web?lag=[1-%d]", addr, lbtest.HealthPort, requests))
		if got := strings.Count(out, "OK"); got != requests {
			s.Errorf("%d of %d requests succeeded", got, requests)
		}
		assertNeverMarkedDown(s, w)
		s.assertNoElection(s.awaitHealthy())
	})
}
