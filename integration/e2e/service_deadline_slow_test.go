//go:build integration && slow

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

var (
	serviceFaults = flag.Int("service-faults", len(ownerFaults), "how many faults TestServiceDeadlineFaults injects into each cluster")
	serviceSeed   = flag.Uint64("service-seed", 1, "the seed of TestServiceDeadlineFaults")
)

// An observedFailover holds what the clients saw from before a fault until after its repair.
type observedFailover struct {
	observers map[string]*overlap.Observer // by group
	outdated  []overlap.Path
}

// observeFailover injects a fault, keeps it for hold after the failover and the end of the address lifetime, and observes
// for linger after the recovery. It checks that everything else on the former owner keeps working.
func (c *serviceCluster) observeFailover(s *scenario, fault ownerFault, hold, linger time.Duration) observedFailover {
	c.awaitReady(s)
	old, next := s.owner, otherServiceNode(s.owner)
	clients, container := s.newServiceClients(), s.clientBeside("container", old, s.readNodeFile(old, "/run/container.pid"))
	defer s.pinClientToOwner()()
	result := observedFailover{observers: c.watchGroups(s, clients)}
	unmanaged, otherGroup := s.watchBystander(clients.near, unmanagedPort), s.watchBystander(clients.near, otherGroupPort)

	fault.inject(s)
	for _, o := range result.observers {
		o.AwaitTakeover(old)
	}
	var marker int
	var committed time.Time
	if c.db != nil {
		marker, committed = s.advanceMarker(next)
	}
	s.retryShell(old, "! ip address | grep -F "+cluster.VIP)
	s.sleep(hold)
	if fault.signal != "" { // A running daemon stops all groups when it has no quorum.
		otherGroup.AwaitServed(old)
		s.runOn(old, "sh", "-ec", "/etc/picket/scripts/web status; /etc/picket/ocf/lab/server monitor")
	}
	routed := overlap.New(s)
	routed.Watch(container, cluster.VIP, scriptPort, overlap.NewStreams)
	if fault.partition == "" {
		routed.AwaitServed(next)
	}

	s.healFaults()
	s.retryShell(old, "! /etc/picket/scripts/web status")
	s.awaitHealthy()
	routed.AwaitServed(next)
	unmanaged.AwaitServed(old)
	s.watchBystander(clients.near, otherGroupPort)
	s.sleep(linger)
	if c.db != nil {
		result.observers["db"].AwaitStandby(old, marker)
		result.outdated = result.observers["db"].OutdatedReads(marker, committed)
	}
	s.assertNoFencing()
	return result
}

func (f observedFailover) assertSilent(s *scenario) {
	s.Helper()
	for _, o := range f.observers {
		o.AssertNoOverlap(s.owner)
	}
	if len(f.outdated) > 0 {
		s.Errorf("outdated reads: %v", f.outdated)
	}
}

// TestServiceDeadlineFaults deposes the owner in random ways. Once another node serves a group, no client may receive a
// byte of it from the former owner.
func TestServiceDeadlineFaults(t *testing.T) {
	t.Parallel()
	for stream, name := range []string{"stateless", "postgresql"} {
		t.Run(name, func(t *testing.T) {
			c := newServiceCluster(t, true, name == "postgresql")
			rng := rand.New(rand.NewPCG(*serviceSeed, uint64(stream)))
			var deck []int // ensures that even a short run has every fault
			for i := 1; i <= *serviceFaults && !t.Failed(); i++ {
				if len(deck) == 0 {
					deck = rng.Perm(len(ownerFaults))
				}
				fault, hold := ownerFaults[deck[0]], time.Duration(500+rng.IntN(1500))*time.Millisecond
				deck = deck[1:]
				c.runScenario(fmt.Sprintf("%d-%s", i, fault.name), func(s *scenario) { c.observeFailover(s, fault, hold, 0).assertSilent(s) })
			}
			c.runScenario("recovered", c.awaitReady)
		})
	}
}

// TestServiceDeadlineAftermath keeps the clients connected beyond the end of the block on translated packets, and long
// enough for the closed sockets of the former owner to retransmit.
func TestServiceDeadlineAftermath(t *testing.T) {
	c := newServiceCluster(t, true, true)
	for _, fault := range []ownerFault{killFault, freezeFault} {
		c.runScenario(fault.name, func(s *scenario) { c.observeFailover(s, fault, time.Second, 30*time.Second).assertSilent(s) })
	}
}

// TestServiceDeadlineUnavailable is the control. Without cgroups, the same clients must hear the former owner at its own
// addresses, but never at a virtual IP.
func TestServiceDeadlineUnavailable(t *testing.T) {
	c := newServiceCluster(t, false, true)
	c.runScenario("freeze", func(s *scenario) {
		f := c.observeFailover(s, freezeFault, 3*time.Second, 0)
		for group, o := range f.observers {
			deadline, heard := s.before.Group(group).Deadline, o.Overlap(s.owner)
			if deadline.Covers != "addresses" || deadline.Why == "" {
				s.Errorf("the deadline of %s is %+v", group, deadline)
			}
			for _, p := range o.Paths() {
				got, want := heard[p] > 0, !strings.HasPrefix(p.Address, cluster.VIP) && !strings.HasPrefix(p.Address, dbAddress)
				if got != want {
					s.Errorf("%s: the former owner was heard: %t (%v), want %t", p, got, heard[p], want)
				}
			}
			s.Logf("%s: the former owner was heard on %d of %d paths", group, len(heard), len(o.Paths()))
		}
		if len(f.outdated) == 0 {
			s.Error("no client has noticed an outdated read")
		}
	})
}

// outlastDeadline waits until any deadline that was set before the call has passed.
func (s *scenario) outlastDeadline() {
	s.sleep(2 * time.Duration(s.before.NodeNamed(s.owner).AddressDeadline.WaitMS) * time.Millisecond)
}

// TestServiceDeadlineSparesHealthyServices checks that routine operations lose no connection, and leave the services covered.
func TestServiceDeadlineSparesHealthyServices(t *testing.T) {
	c := newServiceCluster(t, true, true)
	keepConnections := func(s *scenario, steps ...func(*scenario)) {
		c.awaitReady(s)
		observers := c.watchGroups(s, s.newServiceClients())
		for _, step := range steps {
			step(s)
			s.outlastDeadline()
			for _, o := range observers {
				o.AwaitServed(s.owner)
			}
		}
		s.healFaults()
		c.awaitReady(s)
	}
	reload := func(s *scenario) { s.runPicket(s.owner, "reload") }
	c.runScenario("election", func(s *scenario) {
		c.awaitReady(s)
		if s.before.Leader == s.owner {
			s.owner = otherServiceNode(s.owner)
			for _, g := range c.groups {
				s.runOn(s.owner, "picket", "group", "move", g, "--to", s.owner, "--wait")
			}
		}
		keepConnections(s, func(s *scenario) {
			s.must(s.Lab.PauseDaemon(s.ctx, s.before.Leader))
			s.awaitStatus("another node leads", func(st cluster.Status) bool { return st.IsCurrent() && st.Leader != s.before.Leader })
		})
	})
	c.runScenario("reload", func(s *scenario) { keepConnections(s, reload) })
	c.runScenario("daemon-restart", func(s *scenario) {
		keepConnections(s, func(s *scenario) {
			s.must(s.Lab.Kill(s.ctx, s.owner))
			s.must(s.Lab.StartDaemon(s.ctx, s.owner))
		})
	})
	c.runScenario("maintenance", func(s *scenario) {
		keepConnections(s,
			func(s *scenario) { s.runPicket(s.owner, "node", "maintenance", s.owner) },
			reload,
			func(s *scenario) { s.runPicket(s.owner, "node", "online", s.owner) })
	})
	c.runScenario("still-enforced", func(s *scenario) { c.observeFailover(s, freezeFault, time.Second, 0).assertSilent(s) })
}

// TestServiceDeadlineAfterRestart checks that the status names a service that was restarted by hand, and that
// "picket group restart" brings it back under the deadline.
func TestServiceDeadlineAfterRestart(t *testing.T) {
	c := newServiceCluster(t, true, true)
	c.runScenario("by-hand", func(s *scenario) {
		c.awaitReady(s)
		s.runPicket(s.owner, "group", "unmanage", cluster.WebGroup) // Otherwise a health check could restart the service first.
		s.runOn(s.owner, "sh", "-ec", "/etc/picket/scripts/web stop; /etc/picket/scripts/web start")
		s.runPicket(s.owner, "group", "manage", cluster.WebGroup)
		st := s.awaitStatus("the script is reported to escape", func(st cluster.Status) bool {
			d := st.Group(cluster.WebGroup).Deadline
			return d.Covers == "addresses" && strings.Contains(d.Why, "scripts/web")
		})
		s.Log(st.Group(cluster.WebGroup).Deadline.Why)
	})
	c.runScenario("by-picket", func(s *scenario) {
		for _, g := range c.groups {
			s.runOn(s.owner, "picket", "group", "restart", g, "--wait")
		}
		s.outlastDeadline()
		c.observeFailover(s, killFault, time.Second, 0).assertSilent(s)
	})
}
