package state

import "time"

// ConfigWait records how long a revision has been waiting for its confirmation. The leader proposes it periodically, so
// that a leader that has restarted does not begin the whole wait again.
type ConfigWait struct {
	Revision uint64 `json:"revision"`
	// Elapsed is a lower bound on the time since the revision was committed.
	Elapsed time.Duration `json:"elapsed"`
}

func (cmd ConfigWait) apply(c applyContext) Result {
	if r := c.requireUnconfirmed(cmd.Revision); !r.OK() {
		return r
	}
	if p := *c.s.Confirmation; cmd.Elapsed > p.Elapsed {
		p.Elapsed, p.Entry = min(cmd.Elapsed, p.Within), c.index
		c.s.Confirmation = &p
	}
	return Result{}
}

func (cmd ConfigWait) describe() string {
	return "record of the time for which revision " + itoa(cmd.Revision) + " has been unconfirmed"
}

func (ConfigWait) event(*State, uint64) Event { return Event{} }
