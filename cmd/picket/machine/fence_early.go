package machine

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
	// earlyLoginMaxWait is how long an early login waits for an order. What it has read stays true that long, because no
	// machine has its memory on its disk within three seconds of its last heartbeat (core, imageLeast).
	// earlyLoginMaxWarn is the longest warning time for which that holds. A login that took longer than earlyLoginMaxWait has
	// just read the status, and waits for earlyLoginMinWait.
	earlyLoginMaxWait, earlyLoginMaxWarn, earlyLoginMinWait = 1500 * time.Millisecond, time.Second, 50 * time.Millisecond
	// earlyLoginMinInterval is the least time between two early logins at a device: a node may be late again and again.
	earlyLoginMinInterval = 10 * time.Second
	// maxEarlyLoginNodes is how many nodes log in early if the leader itself is late, and any of them may be the next
	// leader. A BMC has four sessions.
	maxEarlyLoginNodes = 2
)

var errNoPowerRequest = errors.New("the node recovered, so no power command was sent")

// earlyLogin is a power attempt that began before it was ordered. It has logged in, checked the machine's
// identity and read its status. Then it waits before its gate, so no command can leave it: the order brings the
// gate that decides.
type earlyLogin struct {
	device    state.FenceDevice
	uuid      string
	params    device.Params
	cancel    context.CancelFunc
	ready     chan struct{} // closed when it waits for the order
	gate      chan fencing.Gate
	done      chan struct{} // closed when report is set
	report    fencing.Report
	startedAt time.Time
}

// LogInEarly logs in at the fence device of a node that is late, if its death would have to be proven and this node
// would have to do it. The login is the slowest part of a fence. Late never blocks.
func (d *FenceDevices) LogInEarly(node, leader ids.Node) {
	s := d.opts.State()
	n, nc := s.Node(node), s.Config.Node(node)
	if n == nil || nc == nil || len(nc.Fence) == 0 || s.Config.Timing.Warn > earlyLoginMaxWarn || n.Left || n.Maintenance ||
		len(s.OwnedGroups(node, n.Up.Boot)) == 0 ||
		!isLikelyLeader(s, d.opts.Self, node, leader) {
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
	ctx, cancel := context.WithCancel(d.opts.Context)
	e.cancel, rec.early, rec.lastEarlyLogin = cancel, e, e.startedAt
	e.params = rec.addHistory(x.Options(), device.Params{
		Node:        node,
		UUID:        func() string { return e.uuid },
		Log:         d.opts.Log,
		Takeover:    true,
		HeardLately: true,
		Boot:        n.Up.Boot,
		Lived:       d.seenAliveFunc(node),
	})
	d.sessions.Go(func() { d.runEarlyLogin(ctx, node, e) })
}

// isLikelyLeader reports whether a node leads, or may be the next leader if the leader is late.
func isLikelyLeader(s state.State, self, lateNode, leader ids.Node) bool {
	if leader != lateNode && leader != "" {
		return leader == self
	}
	before := 0
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Name != lateNode && n.Name < self && !n.Left && !n.Up.IsZero() {
			before++
		}
	}
	return before < maxEarlyLoginNodes
}

// runEarlyLogin runs an early login to its end.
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

// useEarlyLogin carries out an order with the early login at the same machine, if there is one.
func (d *FenceDevices) useEarlyLogin(ctx context.Context, p core.Power, gate fencing.Gate) (r fencing.Report, ok bool) {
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
	case <-e.done: // it could not log in
		return r, false
	case <-ctx.Done():
		return r, false
	}
	select {
	case e.gate <- gate:
	case <-e.done: // it waited too long
		return r, false
	}
	defer context.AfterFunc(ctx, e.cancel)()
	<-e.done
	r = e.report
	r.Took = time.Since(began)
	return r, true
}
