package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/resources"
)

// A service often hangs shortly before its node fails, and the Raft log learns of a hung service only after several
// health checks. Meanwhile the owner informs every node, because it may be the leader itself. Whichever node declares
// it lost can then tell when the outage began. Nothing in this file affects a decision.

// unansweredCheck is an owner's latest report of a health check without a result.
type unansweredCheck struct{ since, reportedAt time.Duration }

// announceUnansweredChecks sends the age of the oldest unanswered health check, if there is one, to the other nodes.
func (o *owner) announceUnansweredChecks(activities []plan.GroupActivity) {
	var age time.Duration
	for _, x := range activities {
		if x.Op == string(resources.OpMonitor) && !x.Unasked {
			age = max(age, x.For)
		}
	}
	if age == 0 {
		return
	}
	for i := range o.st.Nodes {
		if n := &o.st.Nodes[i]; n.Name != o.opt.Self && !n.Up.IsZero() {
			o.emit(Send{n.Name, Message{Unanswered: age}})
		}
	}
}

func (d *leader) handleUnansweredCheck(from ids.Node, age time.Duration) {
	d.unansweredChecks[from] = unansweredCheck{since: d.now - age, reportedAt: d.now}
}

// unansweredBeforeSilence returns how long a health check had been unanswered when the heartbeats of node n stopped, or 0.
// An owner repeats its report with every renewal, so one that it no longer repeated concerns a check that has succeeded since.
func (d *leader) unansweredBeforeSilence(n ids.Node) time.Duration {
	x, ok := d.unansweredChecks[n]
	if !ok {
		return 0
	}
	p := d.peers.view(n)
	lastHeard := d.now - p.Age
	if !p.Silent || lastHeard-x.reportedAt > 2*d.timing.Renew {
		return 0
	}
	return max(0, lastHeard-x.since)
}
