//go:build integration

package node

import (
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// inOrder looks for patterns in a log, each after the one before.
func inOrder(t *testing.T, where, log string, patterns ...string) {
	t.Helper()
	rest := log
	for _, p := range patterns {
		at := regexp.MustCompile(p).FindStringIndex(rest)
		if at == nil {
			t.Errorf("%s does not say %q (after what comes before it):\n%s", where, p, rest)
			return
		}
		rest = rest[at[1]:]
	}
}

// TestWords plays the first of the old acceptance tests, nodes start and one acquires, then a planned standby, and
// reads the daemons' logs: the words that an administrator of Heartbeat looks for, in their order.
func TestWords(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.found("prod")
	y.join(y.boxes[1])
	eventually(t, patience, "node2 is up, so that node3 finds it at its start", func() bool {
		s := y.boxes[0].running().replica.State()
		return !s.Node("node2").Up.IsZero()
	})
	y.join(y.boxes[2])
	y.settled(3)
	y.apply(y.file("prod", "web"))
	old := y.runs("web")
	eventually(t, patience, "its log is written", func() bool {
		return strings.Contains(old.log.String(), "group web runs on "+old.name)
	})
	inOrder(t, "the owner", old.log.String(), `Status update for node `+old.name+`: status active`, `group web granted to `+old.name,
		`acquiring .*web`, `acquired .* in \d+ ms.*web`, `group web runs on `+old.name)
	for _, p := range y.boxes[:2] {
		eventually(t, patience, "node3 says that it found "+p.name+" at its start", func() bool {
			return strings.Contains(y.boxes[2].log.String(), "Status update for node "+p.name+`: status active"`)
		})
	}
	for _, p := range y.boxes {
		if p != old && !strings.Contains(old.log.String(), "Link "+p.name+":lo up.") {
			t.Errorf("%s does not say that its link to %s came up", old.name, p.name)
		}
	}
	y.follower().must(control.Operation{Kind: "node-standby", Node: old.name})
	eventually(t, patience, "the group moves", func() bool {
		l := y.leader()
		if l == nil {
			return false
		}
		s := l.running().replica.State()
		g := s.Group("web")
		return g != nil && g.Phase == state.PhaseStarted && string(g.Owner.Node) != old.name
	})
	now := y.runs("web")
	eventually(t, patience, "both logs are written", func() bool {
		return strings.Contains(now.log.String(), "group web runs on "+now.name) && strings.Contains(old.log.String(), "group web released by "+old.name)
	})
	inOrder(t, "the old owner", old.log.String(), old.name+` wants to go standby, by root`, `group web will be stopped and released`, `releasing .*web`, `released .* in \d+ ms.*web`, `group web released by `+old.name)
	inOrder(t, "the new owner", now.log.String(), old.name+` wants to go standby, by root`, `group web released by `+old.name, `group web granted to `+now.name, `acquiring .*web`, `acquired .* in \d+ ms.*web`, `group web runs on `+now.name)
	lost := y.boxes[0]
	if lost == now {
		lost = y.boxes[1]
	}
	lost.crash()
	eventually(t, patience, "its link is late, then dead", func() bool { return strings.Contains(now.log.String(), "Link "+lost.name+":lo dead.") })
	inOrder(t, "who is left", now.log.String(), `late heartbeat: link `+lost.name+`:lo`, `Link `+lost.name+`:lo dead\.`)
}
