package ocf

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Least is the time that the agent's metadata asks for a start and for a stop: nothing less brings its service up, or
// down in order. 0 where it names none, or cannot be asked.
func (a *Agent) Least(ctx context.Context) (start, stop time.Duration) {
	m, err := a.Metadata(ctx)
	if err != nil {
		return 0, 0 // the start says so
	}
	if a.opt.Copies == state.Promoted { // a promotion may have to start it first, and a demotion to stop it
		return m.timeout("start") + m.timeout("promote"), m.timeout("demote") + m.timeout("stop")
	}
	return m.timeout("start"), m.timeout("stop")
}

// timeout is the longest time that an agent asks for an action; 0 for none.
func (m Metadata) timeout(action string) (longest time.Duration) {
	for _, x := range m.Actions {
		if x.Name == action {
			longest = max(longest, x.Timeout)
		}
	}
	return longest
}

// Checks is the longest time that the agent's metadata asks for a monitor, and the shortest interval of those that ask
// the least of it. 0 where it names none, or cannot be asked.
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
