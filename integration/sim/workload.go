package sim

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// workQueue models a processor or disk that handles one task at a time. Each task takes Options.Effort, so the
// queue is never busy if that is zero.
type workQueue struct{ busyUntil time.Duration }

func (e *workQueue) isBusy(w *World) bool { return w.now < e.busyUntil }

// add queues one task and returns the time from now until it completes.
func (e *workQueue) add(w *World) time.Duration {
	if w.opt.Effort == 0 {
		return 0
	}
	e.busyUntil = max(e.busyUntil, w.now) + w.opt.Effort
	return e.busyUntil - w.now
}

// whenIdle runs do in process p when the tasks that are currently queued have completed.
func (e *workQueue) whenIdle(p *process, do func()) {
	p.m.w.after(e.busyUntil-p.m.w.now, func() { p.runOrQueue(do) })
}

// afterDiskWrite runs do after one disk write has completed. Writes that are requested while the disk is busy are
// combined into one batch.
func (p *process) afterDiskWrite(do func()) {
	w, m := p.m.w, p.m
	if w.opt.Effort == 0 {
		p.whenDiskReady(do)
		return
	}
	if !m.diskQueue.isBusy(w) {
		m.diskQueue.add(w)
		m.batchEnd = m.diskQueue.busyUntil
	} else if m.batchEnd == m.diskQueue.busyUntil {
		m.batchEnd += w.opt.Effort
		w.after(m.diskQueue.busyUntil-w.now, func() { m.diskQueue.busyUntil = max(m.diskQueue.busyUntil, m.batchEnd) })
	}
	w.after(m.batchEnd-w.now, func() { p.runOrQueue(func() { p.whenDiskReady(do) }) })
}

// addExtraGroups adds Options.Many groups, each of which has one address.
func (w *World) addExtraGroups(c *state.Config, members []ids.Node) {
	for i := range w.opt.Many {
		addr := netip.AddrFrom4([4]byte{10, 0, byte(i / 250), byte(1 + i%250)})
		c.Groups = append(
			c.Groups,
			state.GroupConfig{
				Name:         ids.Group(fmt.Sprintf("many%03d", i)),
				Nodes:        members,
				StartTimeout: 20 * time.Second,
				StopTimeout:  10 * time.Second,
				Resources: []state.ResourceConfig{
					{
						ID:      ids.Resource("ip:" + addr.String()),
						Monitor: 10 * time.Second,
						IP:      &state.IPResource{Prefix: netip.PrefixFrom(addr, 24), Interface: "eth0"},
					},
				},
			},
		)
	}
	if w.opt.Many > 0 {
		slices.SortFunc(c.Groups, func(a, b state.GroupConfig) int { return cmp.Compare(a.Name, b.Name) })
	}
}

// flagForbiddenLeaseLoss reports a lost lease as a violation if no lease may be lost: when load is the only disturbance
// (Options.Effort), or while World.forbidLeaseLoss is set.
func (w *World) flagForbiddenLeaseLoss(p *process, what string) {
	if w.opt.Effort > 0 || w.forbidLeaseLoss {
		w.violationf("LEASE: %s: %s", p.m.name, what)
	}
}
