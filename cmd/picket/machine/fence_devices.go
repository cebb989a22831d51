package machine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
)

// checkTimeout bounds a check, unless the kind of device names another time.
const checkTimeout = 5 * time.Second

// FenceOptions is what NewFenceDevices needs.
type FenceOptions struct {
	// Context ends early logins.
	Context context.Context
	Self    ids.Node
	State   func() state.State
	// Every is the interval between two checks of a device. The default is 25 s.
	Every time.Duration
	// Device makes a device for one use. The default is devices.New.
	Device func(d state.FenceDevice, use device.Params) device.Device
	// Checked receives the result of each check, and Fenced that of each power attempt.
	Checked func(plan.DeviceFact)
	Fenced  func(node ids.Node, device string, r fencing.Report)
	// Heard returns how long ago this process last heard a node; below zero for never. Ask calls another node.
	Heard func(ctx context.Context, node ids.Node) (time.Duration, error)
	Ask   cluster.CallFunc
	Log   *slog.Logger
}

// FenceDevices checks the fence devices of other nodes all the time, and carries out the power attempts that the
// core orders.
type FenceDevices struct {
	opts    FenceOptions
	mu      sync.Mutex
	records map[string]*deviceRecord
	// recheck asks for a new check of devices that failed.
	recheck chan struct{}
	// maxHeartbeatDelay is how old a heartbeat may be that was sent before the node was called off.
	maxHeartbeatDelay time.Duration
	// sessions are logins and logouts that no power attempt waits for.
	sessions sync.WaitGroup
}

// NewFenceDevices makes a set that has checked nothing yet.
func NewFenceDevices(o FenceOptions) *FenceDevices {
	if o.Every <= 0 {
		o.Every = 25 * time.Second // less than powerReadingTTL
	}
	if o.Device == nil {
		o.Device = devices.New
	}
	return &FenceDevices{opts: o, records: map[string]*deviceRecord{}, recheck: make(chan struct{}, 1), maxHeartbeatDelay: time.Second}
}

// recordFor returns the record of a device. d.mu is held.
func (d *FenceDevices) recordFor(node ids.Node, device string) *deviceRecord {
	key := string(node) + "/" + device
	if d.records[key] == nil {
		d.records[key] = &deviceRecord{}
	}
	return d.records[key]
}

// beginCheck reports whether a device is due, and marks its check as running.
func (d *FenceDevices) beginCheck(node ids.Node, device string, inputs checkInputs, interval time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	rec, now := d.recordFor(node, device), time.Now()
	if !rec.isCheckDue(now, inputs, interval) {
		return false
	}
	rec.checking, rec.lastCheck = true, now
	return true
}

// recordLogin stores how a login ended at a time, and returns the pause before the next one.
func (d *FenceDevices) recordLogin(now time.Time, node ids.Node, device string, inputs checkInputs, result loginResult) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	rec := d.recordFor(node, device)
	rec.recordLogin(now, inputs, result)
	return rec.loginPause(now)
}

func (d *FenceDevices) endCheck(node ids.Node, device string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recordFor(node, device).checking = false
}

// RecheckFailedDevices checks every failed device at once: the link may have been the reason.
func (d *FenceDevices) RecheckFailedDevices() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, rec := range d.records {
		if !rec.ok {
			rec.lastCheck = time.Time{}
		}
	}
	cluster.Wake(d.recheck)
}

// passedLastCheck reports whether a device passed its newest check.
func (d *FenceDevices) passedLastCheck(node ids.Node, x state.FenceDevice) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recordFor(node, x.ID).ok
}

// checkInputsOf returns the inputs of a check as they are now.
func checkInputsOf(s state.State, node ids.Node, d state.FenceDevice) checkInputs {
	x := checkInputs{options: d.Options(), secretStamps: fileStamps(devices.InfoOf(d).Secrets), revision: s.Revision}
	if n := s.Node(node); n != nil {
		x.boot = n.Up.Boot
	}
	return x
}

// Follow checks every fence device that this node may have to use, until ctx ends: login, identity and power
// status, never a command. The checks run side by side, so that a dead device delays no other.
func (d *FenceDevices) Follow(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		s := d.opts.State()
		intervalFor := d.checkIntervals(&s.Config)
		for _, nc := range s.Config.Nodes {
			for _, x := range nc.Fence {
				if nc.Name == d.opts.Self || s.Node(nc.Name) == nil ||
					!d.beginCheck(nc.Name, x.ID, checkInputsOf(s, nc.Name, x), intervalFor(x)) {
					continue
				}
				wg.Go(func() {
					defer d.endCheck(nc.Name, x.ID)
					wasOK := d.passedLastCheck(nc.Name, x)
					f := d.runCheck(ctx, nc.Name, x)
					if !f.OK && wasOK && f.Wait == 0 { // a single missing answer is not reported
						f = d.runCheck(ctx, nc.Name, x)
					}
					d.opts.Checked(f)
				})
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.recheck:
		case <-time.After(checkPollInterval):
		}
	}
}

// maxFullRateAgents is how many devices that need a program may be checked at the usual pace.
const maxFullRateAgents = 4

// checkIntervals returns how often each device is checked. If many need a program, each of them is checked less
// often: with 15 fence agents a node would otherwise spend a third of a processor on them.
func (d *FenceDevices) checkIntervals(c *state.Config) func(state.FenceDevice) time.Duration {
	n := 0
	for _, nc := range c.Nodes {
		for _, x := range nc.Fence {
			if nc.Name != d.opts.Self && devices.InfoOf(x).Program {
				n++
			}
		}
	}
	return func(x state.FenceDevice) time.Duration {
		if n > maxFullRateAgents && devices.InfoOf(x).Program {
			return d.opts.Every * time.Duration(n) / maxFullRateAgents
		}
		return d.opts.Every
	}
}

// Check checks a device now.
func (d *FenceDevices) Check(ctx context.Context, node ids.Node, x state.FenceDevice) plan.DeviceFact {
	f := d.runCheck(ctx, node, x)
	d.opts.Checked(f)
	return f
}

func (d *FenceDevices) runCheck(ctx context.Context, node ids.Node, x state.FenceDevice) plan.DeviceFact {
	d.mu.Lock()
	limit := cmp.Or(devices.InfoOf(x).CheckTime, checkTimeout) << d.recordFor(node, x.ID).timeouts
	d.mu.Unlock()
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := d.opts.State()
	inputs := checkInputsOf(s, node, x)
	dev := d.opts.Device(x, device.Params{
		Node: node,
		Log:  d.opts.Log,
		UUID: func() string {
			if n := s.Node(node); n != nil {
				return n.UUID
			}
			return ""
		},
	})
	st, err := dev.Verify(bounded)
	respondedAt := time.Now()
	_ = dev.Close(bounded)
	fact := plan.DeviceFact{Node: node, Device: x.ID, OK: err == nil, Identity: string(st.Identity)}
	if err != nil {
		fact.Detail, fact.NoAnswer = fencing.ClipDetail(err.Error()), call.FaultOf(err) == call.FaultUnreachable
	} else if st.Identity == fencing.IdentityUnproven {
		fact.OK, fact.Detail = false, fmt.Sprintf("the device responds but cannot prove that it controls the power of %s: set 'identity: trusted', but only after you have used the device and seen %s power off", node, node)
	} else if !st.On && d.isStillHeartbeating(ctx, node) {
		fact.OK, fact.Detail = false, fmt.Sprintf("the device reports %s as off although it is running: the device controls a different machine, or %s has moved to another host, or this is only one of two power supplies", node, node)
	}
	fact.Wait = d.recordLogin(respondedAt, node, x.ID, inputs, loginResult{
		ok:        fact.OK,
		poweredOn: st.On,
		refused:   dev.LoginRefused(),
		timedOut:  call.FaultOf(err) == call.FaultTimeout,
	})
	return fact
}

// isStillHeartbeating reports whether a node is heard when its device calls it off, and later. Heartbeats that were already on
// their way do not count, nor those of a machine that has booted meanwhile.
func (d *FenceDevices) isStillHeartbeating(ctx context.Context, node ids.Node) bool {
	if d.opts.Heard == nil {
		return false
	}
	s := d.opts.State()
	maxAge := max(d.maxHeartbeatDelay, 2*s.Config.Timing.Interval)
	hasRecentHeartbeat := func() bool {
		age, err := d.opts.Heard(ctx, node)
		return err == nil && age >= 0 && age < maxAge
	}
	return hasRecentHeartbeat() && call.Pause(ctx, 2*maxAge) && hasRecentHeartbeat()
}

// Power runs a power attempt with the identity that the fence has pinned. It uses an early login if there is
// one.
func (d *FenceDevices) Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
	r, early := d.useEarlyLogin(ctx, p, gate)
	if !early {
		params := device.Params{
			Node:        p.Node,
			UUID:        func() string { return p.UUID },
			Log:         d.opts.Log,
			Takeover:    true,
			HeardLately: p.Ran,
			Lived:       d.seenAliveFunc(p.Node),
		}
		s := d.opts.State()
		if f := s.Fence(p.Fence); f != nil {
			params.Boot = f.Target.Boot
		}
		d.mu.Lock()
		params = d.recordFor(p.Node, p.Device.ID).addHistory(p.Device.Options(), params)
		d.mu.Unlock()
		dev := d.opts.Device(p.Device, params)
		r = dev.Power(ctx, p.Op, gate)
		d.sessions.Go(func() { d.logout(dev, p.Node) }) // a takeover does not wait for the logout
		if dev.LoginRefused() {
			d.recordRefusedLogin(p, r)
		}
	}
	d.opts.Fenced(p.Node, p.Device.ID, r)
	return r
}

// Wait waits until no session is open, once FenceOptions.Context has ended. A nil set has none.
func (d *FenceDevices) Wait() error {
	if d != nil {
		d.sessions.Wait()
	}
	return nil
}

// logout ends the session of a device.
func (d *FenceDevices) logout(dev device.Device, node ids.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := dev.Close(ctx); err != nil {
		d.opts.Log.Warn("failed to close the session with a fence device", "code", reason.FenceLogoutFailed, "node", node, "err", err)
	}
}

// recordRefusedLogin records that a BMC refused the login of a power attempt. It counts like that of a check, and
// the leader is told.
func (d *FenceDevices) recordRefusedLogin(p core.Power, r fencing.Report) {
	s := d.opts.State()
	nc := s.Config.Node(p.Node)
	if nc == nil {
		return
	}
	if x := nc.Device(p.Device.ID); x == nil || !x.SameOptions(p.Device) {
		return // the fence began with another configuration
	}
	wait := d.recordLogin(time.Now(), p.Node, p.Device.ID, checkInputsOf(s, p.Node, p.Device), loginResult{refused: true})
	f := plan.DeviceFact{Node: p.Node, Device: p.Device.ID, Identity: string(r.Identity), Detail: r.Detail, Wait: wait}
	d.opts.Checked(f)
}

const (
	// rpcEverHeard asks another node whether its process has ever heard the node in the body.
	rpcEverHeard = "heard-ever"
	// everHeardTimeout bounds the wait for the answers: a power attempt waits for them.
	everHeardTimeout = time.Second
)

// Register registers the answer to other nodes.
func (d *FenceDevices) Register(calls cluster.CallMux) {
	calls.Handle(rpcEverHeard, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		if d.hasEverHeard(ctx, ids.Node(c.Body)) {
			return []byte("yes"), nil
		}
		return []byte("no"), nil
	})
}

// hasEverHeard reports whether this process has ever heard a node, or cannot tell.
func (d *FenceDevices) hasEverHeard(ctx context.Context, node ids.Node) bool {
	age, err := d.opts.Heard(ctx, node)
	return err != nil || age >= 0
}

// seenAliveFunc is device.Params.Lived for a node. A machine that a hypervisor calls off may only be suspended.
// That is impossible if every daemon started after the node was gone, as after a power failure. So each daemon
// is asked whether it has heard the node. A daemon that was restarted has forgotten, but then the log has an
// open fence of the node from before. A node that does not answer has no say.
func (d *FenceDevices) seenAliveFunc(node ids.Node) func(context.Context) bool {
	return func(ctx context.Context) bool {
		s := d.opts.State()
		self := s.Node(d.opts.Self)
		if !s.FormatEnabled(8) || self == nil { // older versions do not know the question
			return true
		}
		for i := range s.Fences {
			if f := &s.Fences[i]; f.Open() && f.Target.Node == node && f.ID < self.Up.Gen {
				return true
			}
		}
		if d.hasEverHeard(ctx, node) {
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, everHeardTimeout)
		defer cancel()
		answers := cluster.CallAll(ctx, cluster.OtherNodes(s, d.opts.Self, node), d.opts.Ask, rpcEverHeard, []byte(node))
		return slices.ContainsFunc(answers, func(a cluster.Reply) bool { return a.Err == nil && string(a.Body) != "no" })
	}
}
