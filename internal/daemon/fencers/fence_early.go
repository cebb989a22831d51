package fencers

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

const (
	// earlyLoginMaxWait is how long an early login waits for a power request, measured from its start. The
	// status that it has read remains valid for that long, because no machine can finish hibernating within
	// three seconds of its last heartbeat (see minHibernateTime in consensus/core). earlyLoginMaxWarn is the
	// largest Timing.Warn for which that argument holds. A login that itself took longer than earlyLoginMaxWait
	// has only just read the status, and waits for earlyLoginMinWait.
	earlyLoginMaxWait, earlyLoginMaxWarn, earlyLoginMinWait = 1500 * time.Millisecond, time.Second, 50 * time.Millisecond
	// earlyLoginMinInterval is the minimum time between two early logins to a device, because a node's
	// heartbeats may be late repeatedly.
	earlyLoginMinInterval = 10 * time.Second
	// maxEarlyLoginNodes is the number of nodes that log in early when the leader's own heartbeats are late, in
	// which case any node may become the next leader. The number is limited because a BMC has only four
	// sessions.
	maxEarlyLoginNodes = 2
)

// errNoPowerRequest ends an early login for which no power request arrived in time.
var errNoPowerRequest = errors.New("the node recovered, so no power command was sent")

// earlyLogin is a power attempt that starts before the core has requested it. It logs in, verifies the
// machine's identity, reads the power status, and then blocks in its gate, so it cannot send a command. The
// core's request supplies the real gate, which decides whether a command is sent.
type earlyLogin struct {
	device    state.FenceDevice
	uuid      string
	params    device.Params
	cancel    context.CancelFunc
	ready     chan struct{} // closed when the attempt begins to wait for the request
	gate      chan fencing.Gate
	done      chan struct{} // closed once report is set
	report    fencing.Report
	startedAt time.Time
}

// LogInEarly logs in to the first-level fence device of a node whose heartbeats are late, because the login is
// the slowest part of fencing. It does so only if the node would have to be fenced and this node would probably
// carry out the fence. LogInEarly does not block.
func (d *FenceDevices) LogInEarly(node, leader ids.Node) {
	s := d.opts.State()
	n, nc := s.Node(node), s.Config.Node(node)
	if n == nil || nc == nil || len(nc.Fence) == 0 || s.Config.Timing.Warn > earlyLoginMaxWarn {
		return
	}
	wouldBeFenced := !n.Left && !s.NodeRestrictions(n).Forbids(state.ActFence) && len(s.OwnedGroups(node, n.Up.Boot)) > 0
	if !wouldBeFenced || !isLikelyLeader(s, d.opts.Self, node, leader) {
		return
	}
	x := slices.MinFunc(nc.Fence, func(a, b state.FenceDevice) int { return a.Level - b.Level })
	d.mu.Lock()
	defer d.mu.Unlock()
	rec := d.recordFor(node, x.ID)
	if !rec.ok || rec.refusals > 0 || rec.early != nil || time.Since(rec.lastEarlyLogin) < earlyLoginMinInterval {
		return
	}
	e := &earlyLogin{
		device:    x,
		uuid:      n.UUID,
		ready:     make(chan struct{}),
		gate:      make(chan fencing.Gate),
		done:      make(chan struct{}),
		startedAt: time.Now(),
	}
	e.params = rec.paramsWithHistory(x.OptionsKey(), device.Params{
		Node:        node,
		UUID:        func() string { return e.uuid },
		Log:         d.opts.Log,
		Takeover:    true,
		HeardLately: true,
		Boot:        n.Up.Boot,
		Lived:       d.seenAliveFunc(node),
	})
	if e.params.Restarted {
		return // The meaning of an off reading then depends on the age of the last heartbeat, which only the power request knows.
	}
	ctx, cancel := context.WithCancel(d.opts.Context)
	e.cancel, rec.early, rec.lastEarlyLogin = cancel, e, e.startedAt
	d.sessions.Go(func() { d.runEarlyLogin(ctx, node, e) })
}

// isLikelyLeader reports whether self is the leader. If the leader is unknown or is lateNode itself, it instead
// reports whether self is among the first maxEarlyLoginNodes nodes, by name, that could become the next leader.
func isLikelyLeader(s state.State, self, lateNode, leader ids.Node) bool {
	if leader != lateNode && leader != "" {
		return leader == self
	}
	if s.IsReplicaOnly(self) {
		return false
	}
	before := 0
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Name != lateNode && n.Name < self && !n.Left && !n.Up.IsZero() && n.Role != state.ReplicaOnly {
			before++
		}
	}
	return before < maxEarlyLoginNodes
}

// runEarlyLogin runs the power attempt of an early login to completion, and then logs out.
func (d *FenceDevices) runEarlyLogin(ctx context.Context, node ids.Node, e *earlyLogin) {
	defer e.cancel()
	dev := d.opts.Device(e.device, e.params)
	var requestGate fencing.Gate
	e.report = dev.Power(ctx, fencing.OpOff, func(ctx context.Context) error {
		if requestGate == nil {
			close(e.ready)
			t := time.NewTimer(max(earlyLoginMaxWait-time.Since(e.startedAt), earlyLoginMinWait))
			defer t.Stop()
			select {
			case requestGate = <-e.gate:
			case <-t.C:
				return errNoPowerRequest
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return requestGate(ctx)
	})
	d.recordSilence(node, e.device.ID, e.report)
	close(e.done)
	d.mu.Lock()
	if rec := d.recordFor(node, e.device.ID); rec.early == e {
		rec.early = nil
	}
	d.mu.Unlock()
	d.logout(dev, node)
	if dev.LoginRefused() {
		d.recordRefusedLogin(core.Power{Node: node, Device: e.device}, e.report)
	}
}

// powerViaEarlyLogin carries out a power request through the early login to the same machine and device. ok is false
// if there is no usable early login, and the caller must then start a new attempt.
func (d *FenceDevices) powerViaEarlyLogin(ctx context.Context, p core.Power, gate fencing.Gate) (r fencing.Report, ok bool) {
	d.mu.Lock()
	rec := d.recordFor(p.Node, p.Device.ID)
	e := rec.early
	rec.early = nil
	d.mu.Unlock()
	if e == nil {
		return r, false
	}
	if p.Op != fencing.OpOff || e.uuid != p.UUID || !e.device.SameOptions(p.Device) {
		e.cancel()
		return r, false
	}
	began := time.Now()
	select {
	case <-e.ready:
	case <-e.done: // The login failed.
		return r, false
	case <-ctx.Done():
		return r, false
	}
	select {
	case e.gate <- gate:
	case <-e.done: // The early login has given up waiting.
		return r, false
	}
	defer context.AfterFunc(ctx, e.cancel)()
	<-e.done
	r = e.report
	r.Took = time.Since(began)
	return r, true
}
