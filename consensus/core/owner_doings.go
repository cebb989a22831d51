package core

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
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
func (o *owner) doings() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, l := range o.locals() {
		x, ok := l.runner.Problem(o.now)
		if !ok || !l.state.holdsGrant() || len(out) == maxDoings {
			continue
		}
		d := plan.GroupActivity{
			Group:      l.name,
			Epoch:      l.epoch,
			Resource:   x.ID,
			Op:         string(x.Op),
			Failed:     x.Failed,
			Unasked:    x.Unasked,
			For:        o.now - x.Since,
			Incomplete: l.firstStopped != 0,
		}
		if l.mayRun && x.Op != resources.OpStop { // what an earlier process left running is taken over, and serves meanwhile
			if d.Op, d.Failed = string(resources.OpMonitor), false; d.For < plan.SlowOperationThreshold {
				continue
			}
		}
		if len(out) < maxWhys {
			d.Why = clipWhy(x.Err)
		}
		out = append(out, d)
	}
	return out
}

// clipWhy shortens an error text to maxWhy.
func clipWhy(why string) string {
	if len(why) > maxWhy {
		return strings.ToValidUTF8(why[:maxWhy], "") + "..."
	}
	return why
}

// doings is what an owner said with its newest renewal.
type doings struct {
	list []plan.GroupActivity
	at   time.Duration
	inc  ids.Incarnation
	// replaced is when that process first spoke in the place of another.
	replaced time.Duration
}

// inherited is for how long a check that had no answer counts against a group after its owner's daemon was replaced: the
// next one has not asked yet.
const inherited = plan.SlowOperationThreshold / 2

// after is what holds once an owner has renewed.
func (was doings) after(r Renew, now time.Duration) doings {
	is := doings{list: r.Doings, at: now, inc: r.Inc, replaced: was.replaced}
	if was.inc != r.Inc {
		is.replaced = now
	}
	for _, x := range was.list {
		said := func(y plan.GroupActivity) bool { return y.Group == x.Group }
		if now-is.replaced < inherited && (was.inc != r.Inc || x.Inherited) && x.Op == "monitor" && !slices.ContainsFunc(r.Doings, said) {
			x.For, x.Inherited = x.For+now-was.at, true
			is.list = append(slices.Clip(is.list), x)
		}
	}
	return is
}

// doingsNow is what all owners say, as of now. Of a restart after a failure the log tells where they do not: a new leader
// has had no renewal yet, and a reloaded owner does not know yet what it has taken over.
func (d *leader) doingsNow() []plan.GroupActivity {
	var out []plan.GroupActivity
	for _, n := range slices.Sorted(maps.Keys(d.doings)) {
		for _, x := range d.doings[n].list {
			x.For += d.now - d.doings[n].at
			out = append(out, x)
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		said := func(x plan.GroupActivity) bool { return x.Group == g.Name && x.Epoch == g.Epoch }
		if d.recovers(g) && g.Phase == state.PhaseStarted && !d.st.IsUnmanaged(g) && !slices.ContainsFunc(out, said) {
			out = append(out, plan.GroupActivity{Group: g.Name, Epoch: g.Epoch, Resource: g.Restart, Op: string(resources.OpStart), Failed: true})
		}
	}
	return out
}

// recovers reports whether, by the log, a group is being restarted in place since it failed.
func (d *leader) recovers(g *state.Group) bool {
	return g.RestartAt != 0 && d.st.FormatEnabled(8) && slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index == g.RestartAt })
}
