package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestReadTracker checks what a replica reports for a limit of 100 bytes. It has been fit for a minute at second 0. Each case
// describes how the node differs from that state at each second, and lists the reports with their times.
func TestReadTracker(t *testing.T) {
	const never = -1
	during := func(from, to int, change func(*node)) func(int, *node) {
		return func(at int, n *node) {
			if at >= from && at < to {
				change(n)
			}
		}
	}
	lags := func(n *node) { n.replica.Lag = 101 }
	busy := func(n *node) { n.replica.Ready = false }
	noPrimary := func(n *node) { n.state.Groups[0], n.replica.ReportedUntil = state.Group{Name: "db"}, 0 }
	for _, c := range []struct {
		name     string
		reloadAt int
		change   func(at int, n *node)
		want     string
	}{
		{"a burst of writes", never, during(0, 3, lags), ""},
		{"lasting lag", never, during(0, 20, lags), "3:lagging 25:fit"},
		{"lag around the limit", never, func(at int, n *node) { n.replica.Lag = int64(110 - at/10%2*20) }, "3:lagging"},
		{"lag that settles below the limit", never, func(at int, n *node) { n.replica.Lag = int64(max(110-at, 90)) }, "3:lagging 70:fit"},
		{"a reconnection", never, during(0, 2, busy), ""},
		{"a rebuild", never, during(0, 30, busy), "3:unready 35:fit"},
		{"a stopped server", never, during(0, 1, func(n *node) { busy(n); n.replica.Down = true }), "0:unready 6:fit"},
		{"a check that hangs", never, during(0, 10, func(n *node) { n.replica.CheckedUntil = 1 }), "3:unready 15:fit"},
		{"a long failover", never, during(0, 90, noPrimary), ""},
		{"a backlog during a failover", never, during(0, 10, func(n *node) { noPrimary(n); lags(n) }), "3:lagging 15:fit"},
		{"a new primary that knows only the slot", never, func(at int, n *node) { n.state.Groups[0].Epoch = 2; during(0, 8, lags)(at, n) }, ""},
		{"cut off from the primary", never, during(0, 10, func(n *node) { n.replica.ReportedUntil, n.state.Replicas[0].Complete = 0, nil }),
			"3:unmeasured 15:fit"},
		{"a promotion and a demotion", never, during(0, 10, func(n *node) { n.state.Groups[0].Owner.Node = "n1" }), "0: 10:fit"},
		{"a slow reload", 0, during(0, 8, func(n *node) { n.replica = Replica{} }), ""},
		{"a reload while it lags", 20, during(0, 20, lags), "3:lagging 25:fit"},
	} {
		gc := &state.GroupConfig{Name: "reads", ReplicaOf: &state.ReplicaOf{Group: "db", MaxLag: 100}}
		var tracker ReadTracker
		var reports []string
		was := state.ReadFit
		for at := -60; at < 200; at++ {
			n, now := newNode("n2", database), time.Hour+time.Duration(at)*time.Second
			n.replica = Replica{Ready: true, CheckedUntil: now + 1, ReportedUntil: now + 1}
			n.state.Groups[0].Phase = state.PhaseStarted
			n.state.Groups = append(n.state.Groups, state.Group{Name: gc.Name, ReadReports: []state.ReadReport{{Node: "n1", Is: was}}})
			n.state.Replicas = []state.Replica{{Resource: database.ID, Version: 1, Complete: []ids.Node{"n1", "n2"}}}
			if at >= 0 {
				if c.change(at, n); at == c.reloadAt {
					tracker = ReadTracker{}
				}
			}
			if is := tracker.Next(ReadFacts{now, "n1", &n.state, func(ids.Resource) Replica { return n.replica }}, gc); is != was {
				was, reports = is, append(reports, fmt.Sprintf("%d:%s", at, is))
			}
		}
		if got := strings.Join(reports, " "); got != c.want {
			t.Errorf("%s: got the reports %q, want %q", c.name, got, c.want)
		}
	}
}
