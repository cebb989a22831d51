package core

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/resources"
)

// maxDoings bounds what goes with a renewal, and maxWhy the text of one of them, which only the first maxWhys have:
// nothing may hold up a lease.
const (
	maxDoings = 256
	maxWhys   = 16
	maxWhy    = 300
)

// doings lists the groups that are not as the log has them, as they go with every renewal.
func (o *owner) doings() []plan.Doing {
	var out []plan.Doing
	for _, l := range o.locals() {
		x, ok := l.runner.Problem(o.now)
		if !ok || l.stray || l.final || len(out) == maxDoings {
			continue
		}
		d := plan.Doing{
			Group:    l.name,
			Epoch:    l.epoch,
			Resource: x.ID,
			Op:       string(x.Op),
			Failed:   x.Failed,
			Unasked:  x.Unasked,
			For:      o.now - x.Since,
		}
		if l.mayRun && x.Op != resources.OpStop { // what an earlier process left running is taken over, and serves meanwhile
			if d.Op, d.Failed = string(resources.OpMonitor), false; d.For < plan.Lasting {
				continue
			}
		}
		if len(out) < maxWhys {
			d.Why = x.Err
		}
		if len(d.Why) > maxWhy {
			d.Why = strings.ToValidUTF8(d.Why[:maxWhy], "") + "..."
		}
		out = append(out, d)
	}
	return out
}

// doings is what an owner said with its newest renewal.
type doings struct {
	list []plan.Doing
	at   time.Duration
}

// doingsNow is what all owners say, as of now.
func (d *leader) doingsNow() []plan.Doing {
	var out []plan.Doing
	for _, n := range slices.Sorted(maps.Keys(d.doings)) {
		for _, x := range d.doings[n].list {
			x.For += d.now - d.doings[n].at
			out = append(out, x)
		}
	}
	return out
}
