//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// maxGroups is the largest number of groups that a cluster may have (docs/reference/cluster-configuration.md).
const maxGroups = 256

// manyGroupsTimeout bounds the wait for all groups to run. It only catches a cluster that never settles and is
// not a performance requirement.
const manyGroupsTimeout = 3 * time.Minute

// manyGroupsFile returns a cluster configuration with a total of n groups. Each has one virtual IP, and all
// prefer the same node.
func manyGroupsFile(nodes []string, n int) string {
	var b strings.Builder
	b.WriteString(clusterFile(nodes, "", ""))
	for i := 1; i < n; i++ { // The lab's group web is the first.
		fmt.Fprintf(&b, "  g%03d: {nodes: [%s], resources: [{ip: 192.168.%d.%d/24, interface: eth0}]}\n", i,
			strings.Join(nodes, ", "), 70+i/250, 1+i%250)
	}
	return b.String()
}

// TestManyGroups checks that hundreds of groups start at once on one node, move to another together, and fail
// over when that node crashes. Every owner must keep its lease throughout, so a burst of starts must not delay
// a renewal for long.
//
// The test does not check the observers, which would have to evaluate thousands of announcements of addresses
// that they do not track.
func TestManyGroups(t *testing.T) {
	tc := newSerialCluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*manyGroupsTimeout)
	defer cancel()
	s := &scenario{Cluster: tc.Cluster, T: t, ctx: ctx}
	defer func() {
		if t.Failed() {
			t.Logf("%s", tc.Logs(40))
		}
	}()
	s.must(s.Apply(s.ctx, manyGroupsFile(s.Nodes, maxGroups)))
	owner := s.awaitAllGroupsRunning("all groups have come up", "")
	s.runPicket(owner, "node", "standby", owner)
	next := s.awaitAllGroupsRunning("all groups have left "+owner, owner)
	s.runPicket(owner, "node", "online", owner)
	s.assertNoLeaseLost()
	if list := s.fenceHistory(); len(list) != 0 {
		s.Errorf("somebody was fenced: %+v", list)
	}
	s.must(s.Lab.SetPower(s.ctx, next, false))
	s.awaitAllGroupsRunning("all groups were taken over from "+next, next)
	s.assertNoLeaseLost()
	if list := s.fenceHistory(); len(list) != 1 || list[0].Node != next {
		s.Errorf("fences: %+v", list)
	}
}

// awaitAllGroupsRunning waits until every group runs on a node other than formerOwner, and returns the owner of
// web.
func (s *scenario) awaitAllGroupsRunning(what, formerOwner string) string {
	s.Helper()
	st := s.awaitStatusWithin(manyGroupsTimeout, what, func(st cluster.Status) bool {
		for _, g := range st.Groups {
			if g.State != "running" || g.Owner == formerOwner {
				return false
			}
		}
		return len(st.Groups) == maxGroups
	})
	return st.Group(cluster.WebGroup).Owner
}

// assertNoLeaseLost checks that no daemon has ever stopped a group because its lease expired. It reads the
// daemon logs because, with hundreds of groups, events are discarded within a minute.
func (s *scenario) assertNoLeaseLost() {
	s.Helper()
	for _, n := range s.Nodes {
		log, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", n, "daemon.log"))
		s.must(err)
		for _, line := range strings.Split(string(log), "\n") {
			if strings.Contains(line, "LEASE_LOST") || strings.Contains(line, "this machine is reset") {
				s.Fatalf("%s: %s", n, line)
			}
		}
	}
}

// TestOneGroupDoesNotAnnounceOthers counts the gratuitous ARP frames of an address. Stopping and starting another group on
// the same interface must cause none, whereas a change of the interface's own configuration must.
func TestOneGroupDoesNotAnnounceOthers(t *testing.T) {
	const quiet, framesPerBurst = "192.168.70.1", 6
	newCluster(t).runScenario("restarts", func(s *scenario) {
		neighbor := s.otherMembers()[0]
		s.runOn(neighbor, "nft", "table arp seen { chain in { type filter hook input priority 0; arp saddr ip "+quiet+" counter; }; }")
		frames := func() (n int) {
			_, counter, _ := strings.Cut(s.runOn(neighbor, "nft", "list table arp seen"), "packets ")
			_, err := fmt.Sscan(counter, &n)
			s.must(err)
			return n
		}
		s.applyConfig(clusterFile(s.Nodes, "", "") + fmt.Sprintf(`  quiet: {nodes: [%[1]s], resources: [{ip: %[2]s/32, interface: eth0, refresh: 1h}]}
  busy: {nodes: [%[1]s], resources: [{ip: 192.168.70.2/32, interface: eth0}]}
`, s.owner, quiet))
		s.awaitStatus("the first burst has been sent", func(cluster.Status) bool { return frames() >= framesPerBurst })
		for range 3 {
			for _, step := range [][2]string{{"stop", "stopped"}, {"start", "running"}} {
				s.runPicket(s.owner, "group", step[0], "busy")
				s.awaitStatus("the other group is "+step[1], func(st cluster.Status) bool { return st.Group("busy").State == step[1] })
			}
		}
		if n := frames(); n != framesPerBurst {
			s.Errorf("the neighbor received %d frames, want %d", n, framesPerBurst)
		}
		s.runOn(s.owner, "ip", "addr", "add", "192.168.71.1/24", "dev", "eth0")
		s.awaitStatus("the address is announced again", func(cluster.Status) bool { return frames() >= 2*framesPerBurst })
	})
}
