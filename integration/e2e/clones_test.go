//go:build integration

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// cloneScript is a service that writes down its starts and stops, and does not start while a file says so.
const cloneScript = `#!/bin/sh
N=${0##*/}
P=/run/$N.pid
case $1 in
start)
	[ -e /run/$N.broken ] && { echo "it is broken" >&2; exit 1; }
	sleep 0.2
	setsid sleep 100000 >/dev/null 2>&1 & echo $! >$P
	echo "+$N" >>/run/clones.log;;
stop) [ -f $P ] || exit 0; sleep 0.2; kill $(cat $P) 2>/dev/null; rm -f $P; echo "-$N" >>/run/clones.log;;
status) [ -f $P ] && kill -0 $(cat $P) 2>/dev/null || exit 3;;
*) exit 2;;
esac
`

const proxyGroup = `    beside: [proxy]
  proxy:
    nodes: [node3, node2, node1]
    resources:
      - {script: /etc/picket/scripts/cache, clone: true, monitor: {interval: 500ms, timeout: 8s}}
      - {script: /etc/picket/scripts/proxy, clone: true, monitor: {interval: 500ms, timeout: 8s}}
`

// until waits until nothing is missing.
func (s *story) until(missing func() string) {
	s.Helper()
	s.must(cluster.Until(s.ctx, settle, func() (string, error) { return missing(), nil }))
}

// cloned waits until the scripts on some nodes have done that since the last time, and no more.
func (s *story) cloned(want string, nodes ...string) {
	s.Helper()
	for _, n := range nodes {
		s.until(func() string {
			if did := strings.Join(strings.Fields(s.seen(n, "/run/clones.log")), " "); did != want {
				return fmt.Sprintf("on %s the scripts did %q, want %q", n, did, want)
			}
			return ""
		})
		s.on(n, "rm", "-f", "/run/clones.log")
	}
}

// webOn waits until the address runs on a node that is accepted, and returns that node.
func (s *story) webOn(accept func(string) bool) string {
	s.Helper()
	st, err := s.Runs(s.ctx, settle, accept)
	s.must(err)
	return st.Group(cluster.Web).Owner
}

func is(node string) func(string) bool  { return func(n string) bool { return n == node } }
func not(node string) func(string) bool { return func(n string) bool { return n != node } }

// Clones run on every node in their order, and an address that needs them is only where they are well.
func TestClones(t *testing.T) {
	const proxy, crash = "/etc/picket/scripts/proxy", "touch /run/proxy.broken; kill $(cat /run/proxy.pid)"
	w := form(t)
	file := clusterFile(w.Nodes, "", proxyGroup)
	w.story("start", func(s *story) {
		s.everywhere("scripts/cache", cloneScript)
		s.everywhere("scripts/proxy", cloneScript)
		s.on("node2", "/etc/picket/scripts/cache", "start")
		s.apply(file)
		s.cloned("+cache +proxy", s.Nodes...)
		s.unmoved(s.well())
		if said := s.refused("node1", "group", "restart", "proxy"); !strings.Contains(said, "one node at a time") {
			s.Errorf("group restart says: %s", said)
		}
	})
	w.story("one fails", func(s *story) {
		s.on(s.owner, "sh", "-c", crash)
		s.webOn(not(s.owner))
		s.await("the failure is told", func(st cluster.Status) bool {
			c, _ := st.Has("COPY_FAILED", "")
			return strings.Contains(c.Text, "it is broken")
		})
		s.refused(s.owner, "group", "move", cluster.Web, "--to", s.owner)
		s.on(s.owner, "rm", "/run/proxy.broken")
		s.cloned("-proxy +proxy", s.owner)
		s.cloned("", s.others()...)
	})
	w.story("standby", func(s *story) {
		s.picket(s.owner, "node", "standby", s.owner)
		s.cloned("-proxy -cache", s.owner)
		s.webOn(not(s.owner))
		s.picket(s.owner, "node", "online", s.owner)
		s.cloned("+cache +proxy", s.owner)
	})
	w.slowStory("stop", func(s *story) {
		s.picket(s.owner, "group", "stop", "proxy")
		s.cloned("-proxy -cache", s.Nodes...)
		s.await("the address waits", func(st cluster.Status) bool { return st.Group(cluster.Web).State == "stopped" })
		s.picket(s.owner, "group", "start", "proxy")
		s.cloned("+cache +proxy", s.Nodes...)
	})
	w.slowStory("all fail", func(s *story) {
		for _, n := range append(s.others(), s.owner) {
			s.on(n, "sh", "-c", crash)
			s.cloned("-proxy", n)
		}
		s.unmoved(s.await("the failures are told", func(st cluster.Status) bool { return has(st, "COPY_FAILED") }))
		for _, n := range s.Nodes {
			s.on(n, "rm", "/run/proxy.broken")
			s.cloned("+proxy", n)
		}
	})
	w.slowStory("unmanaged", func(s *story) {
		n := s.others()[0]
		s.picket(n, "group", "unmanage", "proxy")
		s.on(n, proxy, "stop")
		s.until(func() string {
			if !strings.Contains(s.told(), "picket may not start resources on that node") {
				return "the stop by hand is seen"
			}
			return ""
		})
		s.cloned("-proxy", n)
		s.picket(n, "group", "manage", "proxy")
		s.cloned("+proxy", n)
	})
	w.slowStory("daemon", func(s *story) {
		was := s.before.NodeNamed(s.owner).Incarnation
		s.must(s.Lab.Kill(s.ctx, s.owner))
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
		s.await("it is back", func(st cluster.Status) bool { return st.NodeNamed(s.owner).Incarnation != was })
		s.unmoved(s.well())
		s.cloned("", s.owner)
		s.must(s.Lab.StopDaemon(s.ctx, s.owner))
		s.cloned("-proxy -cache", s.owner)
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
		s.cloned("+cache +proxy", s.owner)
	})
	w.slowStory("a plain resource, and gone", func(s *story) {
		owner := s.before.Group("proxy").Owner
		others := slices.DeleteFunc(slices.Clone(s.Nodes), is(owner))
		s.apply(strings.Replace(file, "proxy, clone: true", "proxy", 1))
		s.cloned("-proxy +proxy", owner)
		s.cloned("-proxy", others...)
		s.apply(file)
		s.cloned("-proxy +proxy", owner)
		s.cloned("+proxy", others...)
		s.apply(clusterFile(w.Nodes, "", ""))
		s.cloned("-proxy -cache", s.Nodes...)
	})
	w.slowStory("an agent in the group of the address", func(s *story) {
		const state = "/run/resource-agents/Dummy-Dummy.state"
		if _, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Dummy"); err != nil {
			s.Skip("needs Debian's resource-agents (make test provides it)")
		}
		s.apply(following(clusterFile(w.Nodes, "", ""), "{ocf: heartbeat:Dummy, clone: true, monitor: 500ms}"))
		for _, n := range s.Nodes {
			s.succeeds(n, "test -e "+state)
		}
		s.until(func() string {
			if strings.Count(s.told(), "[COPY_READY]") < len(s.Nodes) {
				return "all clones are ready"
			}
			return ""
		})
		s.unmoved(s.well())
		s.on(s.owner, "rm", state)
		s.succeeds(s.owner, "test -e "+state)
	})
	w.slowStory("no fence device", func(s *story) {
		s.apply(cluster.ByExpiry(clusterFile(w.Nodes, "", "")) + proxyGroup)
		s.cloned("+cache +proxy", s.Nodes...)
		dead := s.well().Group("proxy").Owner
		s.must(s.Lab.Power(s.ctx, dead, false))
		s.awaitIn(settle, "nothing is held for the clones", func(st cluster.Status) bool {
			g := st.Group("proxy")
			return g.State == "running" && g.Owner != dead
		})
		s.webOn(not(dead))
		s.noPower("")
	})
}
