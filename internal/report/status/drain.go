package status

import (
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// RenderDrain describes the drain lock, or returns nil if no node holds it.
func RenderDrain(s *state.State) *control.Drain {
	d := s.Drain
	if d.IsZero() {
		return nil
	}
	out := &control.Drain{Node: string(d.Node), State: control.DrainDraining, Entry: d.Entry, Since: TimeFromLogMillis(d.At),
		Operator: d.Operator, Keep: d.Keep, AllowDown: ids.Strings(d.AllowDown)}
	switch {
	case d.Returned:
		out.State = control.DrainReturning
	case d.SuspendedFor != "":
		out.State = control.DrainSuspended
	case s.IsDrained(d.Node):
		out.State = control.DrainDrained
	}
	return out
}

// predictGroupStopObstacles returns plan.GroupStopObstacle for every node.
func predictGroupStopObstacles(v core.View, proceed func() bool) map[ids.Node]reason.Reason {
	out := map[ids.Node]reason.Reason{}
	for _, n := range v.State.Nodes {
		out[n.Name] = plan.GroupStopObstacle(v.State, v.Facts, plan.StopQuery{Node: n.Name, Goes: proceed})
	}
	return out
}

// addStopSafety records for each node whether it can go down. This is plan.StopObstacle, except that the part that
// needs a forecast is cached with the survival summary, which the caller must have requested for v.
func (r *Status) addStopSafety(nodes []control.NodeStatus, v core.View) {
	forecasts := r.survival.getStopObstacles(v)
	for i := range nodes {
		n := &nodes[i]
		if !v.Leading {
			setStopUnknown(n, "no leader has answered")
			continue
		}
		why := plan.ClusterStopObstacle(v.State, v.Facts, plan.StopQuery{Node: ids.Node(n.Name)})
		switch forecast, ok := forecasts[ids.Node(n.Name)]; {
		case r.Shadow:
			setStopUnknown(n, "another cluster manager runs the services")
		case !why.IsZero():
			setStopObstacle(n, why)
		case !ok:
			setStopUnknown(n, "the forecast has not finished")
		default:
			setStopObstacle(n, forecast)
		}
	}
}

// setStopObstacle records why a node must not go down, or that it may if why is zero.
func setStopObstacle(n *control.NodeStatus, why reason.Reason) {
	if n.SafeToStop, n.NotSafeToStop = why.IsZero(), nil; !why.IsZero() {
		n.NotSafeToStop = new(ReasonText(why))
	}
}

func setStopUnknown(n *control.NodeStatus, why string) {
	setStopObstacle(n, reason.New(reason.UnsafeUnknown, "node", n.Name, "why", why))
}
