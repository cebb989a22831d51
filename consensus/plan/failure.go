package plan

import (
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A failed start is retried indefinitely, because what it needs may simply not be available yet. The delay
// doubles with each failure, between these bounds.
const (
	minStartRetryDelay = 5 * time.Second
	maxStartRetryDelay = 5 * time.Minute
)

// StartRetryDelay returns the delay between the nth consecutive failed start and the next attempt.
func StartRetryDelay(n int) time.Duration {
	d := minStartRetryDelay
	for i := 1; i < n && d < maxStartRetryDelay; i++ {
		d *= 2
	}
	return min(d, maxStartRetryDelay)
}

// retryDelayOnNode returns the time left until the group may be started again on the node of failure fl, or 0
// if it may be started now.
func (f Facts) retryDelayOnNode(fl state.Failure) time.Duration {
	for _, x := range f.Failures {
		switch {
		case x.Entry != fl.Index:
		case x.Repaired:
			return 0
		default:
			return max(0, StartRetryDelay(fl.Count)-x.Age)
		}
	}
	return StartRetryDelay(fl.Count)
}

// exceedsRestartLimit reports whether a running group has failed on a node more often than its restart limit
// allows. The node is then excluded until the restart window ends, unless no other node can run the group (see
// restartLimitRetryDelay).
func exceedsRestartLimit(conf *state.GroupConfig, f state.Failure) bool {
	return !f.Start && f.RecentCount() > max(1, conf.RestartLimit().Count)
}

// failureExclusion returns the reason why the group's failures on node n currently exclude that node, or the
// zero Reason.
func (f Facts) failureExclusion(conf *state.GroupConfig, g *state.Group, n ids.Node) reason.Reason {
	for _, fl := range g.Failures {
		if fl.Node != n || !fl.ExcludesNode() {
			continue
		}
		if exceedsRestartLimit(conf, fl) {
			return f.restartLimitReason(conf, g, fl)
		}
		if left := f.retryDelayOnNode(fl); left > 0 {
			in := left.Round(time.Second).String()
			return reason.New(reason.StartFailedHere, "node", string(n), "group", string(g.Name), "why",
				fl.Why+"; the next attempt on that node is in "+in, "left", in, "cause", fl.Why)
		}
	}
	return reason.Reason{}
}

// restartLimitRetryDelay returns the time left until a group that no other node can run may be retried on a node where it
// exceeded its restart limit, or 0 if it may be retried now. The delay counts from the latest failure on any
// node, so that the group does not cycle through the nodes without a pause.
func (f Facts) restartLimitRetryDelay(g *state.Group) time.Duration {
	var left time.Duration
	for _, fl := range g.Failures {
		if fl.ExcludesNode() && !fl.Start {
			left = max(left, f.retryDelayOnNode(fl))
		}
	}
	return left
}

// restartLimitReason returns the reason for a node on which the group has exceeded its restart limit.
func (f Facts) restartLimitReason(conf *state.GroupConfig, g *state.Group, fl state.Failure) reason.Reason {
	window := conf.RestartLimit().Window
	args := []string{"group", string(g.Name), "node", string(fl.Node), "count", strconv.Itoa(fl.RecentCount()), "window", formatDuration(window), "why", fl.Why}
	if len(fl.Recent) > 0 {
		args = append(args, "left", min(max(0, window-f.pendingExpiryAge(fl.Index)), f.restartLimitRetryDelay(g)).Round(time.Second).String())
	}
	return reason.New(reason.FailedOften, args...)
}

// failureReason describes a failure of the group on a node. The group was either restarted there, or now
// prefers other nodes.
func failureReason(s *state.State, g *state.Group, f state.Failure) reason.Reason {
	conf := s.Config.Group(g.Name)
	if f.Away || f.ExcludesNode() {
		return reason.New(reason.FailedHere, "group", string(g.Name), "node", string(f.Node), "why", f.Why, "until", describeFailureExpiry(s, conf, f))
	}
	l := conf.RestartLimit()
	return reason.New(reason.RestartedHere, "group", string(g.Name), "node", string(f.Node), "count", strconv.Itoa(f.RecentCount()), "limit", strconv.Itoa(l.Count),
		"window", formatDuration(l.Window), "why", f.Why)
}

// describeFailureExpiry describes the event after which the state no longer records a failure. It must agree
// with the rule in package state, which keeps a failed start so that a failback does not repeatedly stop a
// working service.
func describeFailureExpiry(s *state.State, conf *state.GroupConfig, f state.Failure) string {
	switch {
	case !f.Start:
		return "a cleanup or the end of the restart period"
	case conf == nil || conf.MovesBack():
		return "a cleanup"
	}
	return "a cleanup, or until the restart period has ended and the group is running"
}
