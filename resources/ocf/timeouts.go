package ocf

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Least implements [resources.TimeoutAdvisor]. It returns the start and stop timeouts that the agent's metadata
// advises; with less time, the service may not come up or stop gracefully. A timeout is 0 if the metadata gives none.
func (a *Agent) Least(ctx context.Context) (start, stop time.Duration, err error) {
	m, err := a.Metadata(ctx)
	if err != nil {
		return 0, 0, err
	}
	if a.opt.Copies == state.Promoted { // A promotion may have to start the service first, and a demotion may have to stop it.
		return m.timeout("start") + m.timeout("promote"), m.timeout("demote") + m.timeout("stop"), nil
	}
	return m.timeout("start"), m.timeout("stop"), nil
}

// timeout returns the longest timeout that the metadata advises for an action, or 0 if it gives none.
func (m Metadata) timeout(action string) (longest time.Duration) {
	for _, x := range m.Actions {
		if x.Name == action {
			longest = max(longest, x.Timeout)
		}
	}
	return longest
}

// Checks implements [resources.MonitorAdvisor]. It returns the shortest interval among the monitor actions with
// the lowest depth, and the longest timeout of any monitor action. A value is 0 if the metadata gives none or
// cannot be read.
func (a *Agent) Checks(ctx context.Context) (interval, timeout time.Duration) {
	m, err := a.Metadata(ctx)
	if err != nil {
		return 0, 0
	}
	depth := 0
	for _, x := range m.Actions {
		if x.Name != "monitor" {
			continue
		}
		timeout = max(timeout, x.Timeout)
		if x.Interval > 0 && (interval == 0 || x.Depth < depth || x.Depth == depth && x.Interval < interval) {
			interval, depth = x.Interval, x.Depth
		}
	}
	return interval, timeout
}
