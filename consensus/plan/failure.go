package plan

import (
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A start that failed is tried again for ever: what it needs may only not be there yet. The pause doubles with every
// failure.
const (
	minStartRetryDelay = 5 * time.Second
	maxStartRetryDelay = 5 * time.Minute
)

// StartRetryDelay is the time from the n-th failed start in a row to the next one.
func StartRetryDelay(n int) time.Duration {
	d := minStartRetryDelay
	for i := 1; i < n && d < maxStartRetryDelay; i++ {
		d *= 2
	}
	return min(d, maxStartRetryDelay)
}

// retryDelayOnNode is the time until a failed start is tried again on its node; 0 when it may be.
func (f Facts) retryDelayOnNode(fl state.Failure) time.Duration {
	for _, x := range f.Failures {
		if x.Entry == fl.Index {
			return max(0, StartRetryDelay(fl.Count)-x.Age)
		}
	}
	return StartRetryDelay(fl.Count)
}

// exceedsRestartLimit reports whether a service failed more often on a node than may be answered by a restart: then the node waits
// for the end of the window, unless no other can run it (respite).
func exceedsRestartLimit(conf *state.GroupConfig, f state.Failure) bool {
	return !f.Start && f.RecentCount() > max(1, conf.RestartLimit().Count)
}

// failureExclusion says why the failures of a group on a node keep it from there now, or nothing.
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

// retryDelay is the time until a group that no other node can run is tried again where it failed too often; 0 when it may be. It
// counts from the newest failure anywhere, so that the group does not go round the nodes without a pause.
func (f Facts) retryDelay(g *state.Group) time.Duration {
	var left time.Duration
	for _, fl := range g.Failures {
		if fl.ExcludesNode() && !fl.Start {
			left = max(left, f.retryDelayOnNode(fl))
		}
	}
	return left
}

// restartLimitReason says that a group failed more often on a node than may be answered by a restart.
func (f Facts) restartLimitReason(conf *state.GroupConfig, g *state.Group, fl state.Failure) reason.Reason {
	window := conf.RestartLimit().Window
	args := []string{"group", string(g.Name), "node", string(fl.Node), "count", strconv.Itoa(fl.RecentCount()), "window", formatDuration(window), "why", fl.Why}
	if len(fl.Recent) > 0 { // else calendars decide
		args = append(args, "left", min(max(0, window-f.entryAge(fl.Index)), f.retryDelay(g)).Round(time.Second).String())
	}
	return reason.New(reason.FailedOften, args...)
}

// failureReason tells of what failed on a node: it runs there again, or other nodes come first.
func failureReason(s *state.State, g *state.Group, f state.Failure) reason.Reason {
	conf := s.Config.Group(g.Name)
	if f.Away || f.ExcludesNode() {
		return reason.New(reason.FailedHere, "group", string(g.Name), "node", string(f.Node), "why", f.Why, "until", describeFailureExpiry(s, conf, f))
	}
	l := conf.RestartLimit()
	return reason.New(reason.RestartedHere, "group", string(g.Name), "node", string(f.Node), "count", strconv.Itoa(f.RecentCount()), "limit", strconv.Itoa(l.Count),
		"window", formatDuration(l.Window), "why", f.Why)
}

// describeFailureExpiry describes the event after which the state no longer records a failure. It must agree with the rule in
// package state, which keeps a failed start so that a failback does not repeatedly stop a working service.
func describeFailureExpiry(s *state.State, conf *state.GroupConfig, f state.Failure) string {
	switch {
	case !f.Start:
		return "a cleanup or the end of the restart period"
	case conf == nil || conf.Failback || !s.FormatEnabled(7):
		return "a cleanup"
	}
	return "a cleanup, or until the restart period has ended and the group is running"
}
