//go:build integration && slow

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// lateScript starts only where what it needs is there, as LSB wants it; stuckScript keeps no process, and says for ever
// that it runs.
const (
	lateScript = `#!/bin/sh
case $1 in
start) [ -e /etc/picket/licence ] || { echo "the licence server does not answer" >&2; exit 1; }; touch /run/late ;;
stop) rm -f /run/late ;;
status) [ -e /run/late ] || exit 3 ;;
esac
`
	stuckScript = `#!/bin/sh
case $1 in
start) touch /run/stuck ;;
stop) [ -e /run/stuck ] && exit 1; exit 0 ;;
status) [ -e /run/stuck ] || exit 3 ;;
esac
`
)

// A mistake with one group costs no other group its service, and no node its power but the one that a stop may cost.
func TestMistakes(t *testing.T) {
	w := form(t)
	file := clusterFile(w.Nodes, "", "")
	group := func(script string) string {
		return file + "  app:\n    nodes: [node1, node2, node3]\n    stop_timeout: 10s\n" +
			"    resources: [{script: /etc/picket/scripts/" + script + "}]\n"
	}
	w.story("what it needs is not there yet", func(s *story) {
		s.everywhere("scripts/late", lateScript)
		s.apply(group("late"))
		s.await("app has failed on every node", func(st cluster.Status) bool { return app(st).State == "failed" })
		s.everywhere("licence", "here")
		s.unmoved(s.await("app is tried again by itself", func(st cluster.Status) bool { return app(st).State == "running" }))
		s.noFence()
		s.apply(file)
		s.everywhere("licence", "")
	})
	w.story("added to a running group", func(s *story) {
		s.everywhere("scripts/late", lateScript)
		s.apply(file + "      - script: /etc/picket/scripts/late\n")
		s.unmoved(
			s.await("web runs on without it, and says so", func(st cluster.Status) bool { return has(st, "ADDED_FAILED") }),
		)
		s.everywhere("licence", "here")
		s.unmoved(s.await("it runs, too", func(st cluster.Status) bool { return !has(st, "ADDED_FAILED") }))
		s.apply(file)
		s.noFence()
		s.everywhere("licence", "")
	})
	w.story("its script is gone on the others", func(s *story) {
		s.everywhere("scripts/late", lateScript)
		s.everywhere("licence", "here")
		s.apply(group("late"))
		owner := app(s.await("app runs", func(st cluster.Status) bool { return app(st).State == "running" })).Owner
		for _, n := range s.Nodes {
			if n != owner {
				s.sh(n, "rm /etc/picket/scripts/late")
			}
		}
		s.must(cluster.Until(s.ctx, 3*time.Minute, func() (string, error) {
			if out := s.picket(owner, "why", "app"); strings.Count(out, "[CANNOT_START_THERE]") < 2 {
				return out, nil
			}
			return "", nil
		}))
		out, err := s.Ask(s.ctx, owner, "simulate", "--lose", owner, "--json")
		if s.must(err); !regexp.MustCompile(`"down": \[\s*"app"`).MatchString(out.Stdout) {
			s.Errorf("the forecast does not know what status knows: %s", out.Stdout)
		}
		other := s.Nodes[(slices.Index(s.Nodes, owner)+1)%len(s.Nodes)]
		out, err = s.Ask(s.ctx, owner, "group", "move", "app", "--to", other)
		if s.must(err); !strings.Contains(out.Stderr, "it would not start on "+other) {
			s.Errorf("a service is stopped for a node that is known to lack it: %+v", out)
		}
		s.everywhere("scripts/late", lateScript)
		s.picket(owner, "group", "move", "app", "--to", other) // at once: it does not go by what was found before
		s.await("app runs there", func(st cluster.Status) bool { return app(st).State == "running" && app(st).Owner == other })
		s.apply(file)
		s.everywhere("licence", "")
	})
	w.story("never stops", func(s *story) { s.neverStops(group("stuck"), file) })
}

// neverStops moves a group that cannot be stopped twice: the first time that costs a node its power, the second time
// not.
func (s *story) neverStops(with, without string) {
	s.everywhere("scripts/stuck", stuckScript)
	s.apply(with)
	on := func(st cluster.Status) bool { return app(st).State == "running" }
	for range 2 {
		owner := app(s.await("app runs", on)).Owner
		s.await("every node is up", func(st cluster.Status) bool {
			for _, n := range s.Nodes {
				if st.NodeNamed(n).State != "online" {
					return false
				}
			}
			return true
		})
		to := "node1"
		if owner == to {
			to = "node2"
		}
		s.picket(to, "group", "move", "app", "--to", to)
		if len(s.newFences()) == 0 {
			s.await(owner+" is fenced for it", func(st cluster.Status) bool { return app(st).Owner != owner && on(st) })
		}
	}
	st := s.await("app is blocked", func(st cluster.Status) bool { return has(st, "STOP_BLOCKED") })
	if list := s.newFences(); len(list) != 1 || list[0].Code != "STOP_FAILED" {
		s.Errorf("a group that never stops cost these their power: %+v", list)
	}
	s.on(app(st).Owner, "rm", "/run/stuck") // somebody has ended it by hand
	s.await("app goes on where it was sent", on)
	for _, n := range s.Nodes {
		s.on(n, "rm", "-f", "/run/stuck")
	}
	s.apply(without)
}
