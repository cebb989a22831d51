package status

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

// replicaStateUnknown is the state of a replica whose node is not online or has not checked the replica since
// booting.
const replicaStateUnknown = "unknown"

// renderReplicas returns the status of a group's replicas according to the Raft log. A node with an in-sync
// replica is included even if the cluster configuration does not list it for the group.
func renderReplicas(v core.View, g *state.GroupConfig) (out []control.CopyStatus) {
	if g == nil {
		return nil
	}
	for _, r := range g.Resources {
		if x := v.State.Replica(r.ID); x != nil && r.Copies != "" {
			listed := g.NodesFor(&r)
			unlisted := slices.DeleteFunc(slices.Clone(x.Complete), func(n ids.Node) bool { return slices.Contains(listed, n) })
			for _, n := range slices.Concat(listed, unlisted) {
				out = append(out, renderReplica(v, r, x, n))
			}
		}
	}
	return out
}

func renderReplica(v core.View, r state.ResourceConfig, x *state.Replica, n ids.Node) control.CopyStatus {
	out := control.CopyStatus{Resource: string(r.ID), Kind: string(r.Copies), Node: string(n), State: replicaStateUnknown}
	detail := ""
	at := slices.IndexFunc(v.Plan.Nodes, func(p plan.NodeView) bool { return p.Name == n })
	switch c := v.State.LatestReplicaReport(r.ID, n); {
	case at >= 0 && !v.Plan.Nodes[at].Is(state.NodeOnline):
		detail = string(n) + " is not online"
	case c == nil:
		detail = "the replica has not been checked yet"
	default:
		out.State, detail = string(c.Is), c.Why
		out.Primary = c.Primary || r.Copies == state.Followed && c.Is == state.CopyReady
	}
	if a := v.State.Config.Group(v.State.GroupOf(r.ID)).AsyncNode(n); a != nil {
		out.Async, out.ReplayDelayS = true, a.Delay.Seconds()
	}
	_, cost := v.State.DataLoss(r.ID, n)
	switch b := x.OutOfSyncRecord(n); {
	case r.Copies != state.Promoted:
	case x.Version == 0:
		out.Text = "the authoritative replica has not been chosen yet"
	case v.State.IsStalled(r.ID, n):
		out.Text = "has every acknowledged write, but confirms no new ones"
	case slices.Contains(x.Complete, n):
		owns := v.State.Group(v.State.GroupOf(r.ID)).Owner.Node == n
		if k, _ := kinds.Lookup(r.Kind()); !owns && len(x.Complete) > 1 {
			out.Unverified = k.Unverified != nil && k.Unverified(r)
			if k.Caveat != nil {
				out.Caveat = k.Caveat(r)
			}
		}
		out.Complete, out.Text = true, strings.TrimSpace("has every acknowledged write "+out.Caveat)
		switch c := v.State.LatestReplicaReport(r.ID, n); {
		case c != nil && (c.Is == state.CopyFailed || c.Is == state.CopyLost):
			out.Text = "was in sync until it failed, but may have lost data since"
		case out.Unverified:
			out.Text = "can take over according to its agent, but picket cannot verify its data"
		}
	case out.Async:
		out.Text = "is an asynchronous replica"
		if out.ReplayDelayS > 0 {
			out.Text += " with a replay delay of " + (time.Duration(out.ReplayDelayS) * time.Second).String()
		}
		if c := v.State.LatestReplicaReport(r.ID, n); c != nil && c.Async.CompleteAt != 0 {
			out.Cost, out.Text = cost, out.Text+"; promoting it would lose "+cost
		}
	case b.At == 0:
		out.Cost, out.Text = cost, "has not completed its initial synchronization"
	default:
		out.Cost, out.BehindSince = cost, TimeFromLogMillis(b.At)
		out.Text = "promoting it would lose " + out.Cost
		if b.Why != "" && b.Why != detail {
			out.Text += "; reason for falling behind: " + b.Why
		}
	}
	out.Text = joinClauses(out.Text, detail)
	return out
}

// joinClauses joins the non-empty clauses with semicolons.
func joinClauses(list ...string) string {
	return strings.Join(slices.DeleteFunc(list, func(s string) bool { return s == "" }), "; ")
}

// ReplicaProgressByNode holds, by node and resource, the synchronization progress and replication lag that the
// nodes report outside the Raft log.
type ReplicaProgressByNode map[ids.Node]map[ids.Resource]resources.ReplicaProgress

func (l ReplicaProgressByNode) addToGroups(groups []control.GroupStatus) {
	for _, g := range groups {
		l.addToReplicas(g.Copies)
	}
}

// minShownBacklog is the smallest replay backlog, in bytes, that the status mentions. A busy replica always has a little.
const minShownBacklog = 64 << 10

// addToReplicas adds to each replica its progress, which the replica's own node reports, and its lag, which the
// primary reports.
func (l ReplicaProgressByNode) addToReplicas(replicas []control.CopyStatus) {
	for i := range replicas {
		c := &replicas[i]
		r, n := ids.Resource(c.Resource), ids.Node(c.Node)
		for _, reported := range l {
			if lag, ok := reported[r].Lag[n]; ok && (c.LagBytes == nil || lag > *c.LagBytes) {
				c.LagBytes = &lag
			}
		}
		if c.LagBytes != nil && *c.LagBytes > 0 {
			c.Text = joinClauses(c.Text, "lags by "+state.FormatBytes(*c.LagBytes))
		}
		if !c.Primary {
			c.UnappliedBytes = l[n][r].Unapplied
		}
		if c.UnappliedBytes >= minShownBacklog {
			c.Text = joinClauses(c.Text, "has "+state.FormatBytes(c.UnappliedBytes)+" to replay")
		}
		c.Progress = l[n][r].Progress
		c.Text = joinClauses(c.Text, c.Progress)
	}
}
