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
	o  FenceOptions
	mu sync.Mutex
	m  map[string]*deviceRecord
	// back asks for a new check of devices that failed.
	back chan struct{}
	// late is how old a heartbeat may be that was sent before the node was called off.
	late time.Duration
	// sessions are logins and logouts that no power attempt waits for.
	sessions sync.WaitGroup
}

// NewFenceDevices makes a set that has checked nothing yet.
func NewFenceDevices(o FenceOptions) *FenceDevices {
	if o.Every <= 0 {
		o.Every = 25 * time.Second // less than seenFor
	}
	if o.Device == nil {
		o.Device = devices.New
	}
	return &FenceDevices{o: o, m: map[string]*deviceRecord{}, back: make(chan struct{}, 1), late: time.Second}
}

// record returns the record of a device. d.mu is held.
func (d *FenceDevices) record(node ids.Node, device string) *deviceRecord {
	key := string(node) + "/" + device
	if d.m[key] == nil {
		d.m[key] = &deviceRecord{}
	}
	return d.m[key]
}

// beginCheck reports whether a device is due, and marks its check as running.
func (d *FenceDevices) beginCheck(node ids.Node, device string, s checkInputs, every time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w, now := d.record(node, device), time.Now()
	if !w.due(now, s, every) {
		return false
	}
	w.checking, w.lastCheck = true, now
	return true
}

// noteLogin stores how a login ended at a time, and returns the pause before the next one.
func (d *FenceDevices) noteLogin(now time.Time, node ids.Node, device string, s checkInputs, f loginResult) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.record(node, device)
	w.noteLogin(now, s, f)
	return w.loginPause(now)
}

func (d *FenceDevices) endCheck(node ids.Node, device string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.record(node, device).checking = false
}

// LinkBack checks every failed device at once: the link may have been the reason.
func (d *FenceDevices) LinkBack() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range d.m {
		if !w.ok {
			w.lastCheck = time.Time{}
		}
	}
	cluster.Wake(d.back)
}

// wasOK reports whether a device passed its newest check.
func (d *FenceDevices) wasOK(node ids.Node, x state.FenceDevice) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.record(node, x.ID).ok
}

// checkInputsOf returns the inputs of a check as they are now.
func checkInputsOf(s state.State, node ids.Node, d state.FenceDevice) checkInputs {
	x := checkInputs{device: d.Options(), secret: fileStamps(devices.InfoOf(d).Secrets), revision: s.Revision}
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
		s := d.o.State()
		every := d.intervals(&s.Config)
		for _, nc := range s.Config.Nodes {
			for _, x := range nc.Fence {
				if nc.Name == d.o.Self || s.Node(nc.Name) == nil ||
					!d.beginCheck(nc.Name, x.ID, checkInputsOf(s, nc.Name, x), every(x)) {
					continue
				}
				wg.Go(func() {
					defer d.endCheck(nc.Name, x.ID)
					was := d.wasOK(nc.Name, x)
					f := d.check(ctx, nc.Name, x)
					if !f.OK && was && f.Wait == 0 { // a single missing answer is not reported
						f = d.check(ctx, nc.Name, x)
					}
					d.o.Checked(f)
				})
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.back:
		case <-time.After(lookEvery):
		}
	}
}

// manyPrograms is how many devices that need a program may be checked at the usual pace.
const manyPrograms = 4

// intervals returns how often each device is checked. If many need a program, each of them is checked less
// often: with 15 fence agents a node would otherwise spend a third of a processor on them.
func (d *FenceDevices) intervals(c *state.Config) func(state.FenceDevice) time.Duration {
	n := 0
	for _, nc := range c.Nodes {
		for _, x := range nc.Fence {
			if nc.Name != d.o.Self && devices.InfoOf(x).Program {
				n++
			}
		}
	}
	return func(x state.FenceDevice) time.Duration {
		if n > manyPrograms && devices.InfoOf(x).Program {
			return d.o.Every * time.Duration(n) / manyPrograms
		}
		return d.o.Every
	}
}

// Check checks a device now.
func (d *FenceDevices) Check(ctx context.Context, node ids.Node, x state.FenceDevice) plan.DeviceFact {
	f := d.check(ctx, node, x)
	d.o.Checked(f)
	return f
}

func (d *FenceDevices) check(ctx context.Context, node ids.Node, x state.FenceDevice) plan.DeviceFact {
	d.mu.Lock()
	limit := cmp.Or(devices.InfoOf(x).CheckTime, checkTimeout) << d.record(node, x.ID).timeouts
	d.mu.Unlock()
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := d.o.State()
	about := checkInputsOf(s, node, x)
	dev := d.o.Device(x, device.Params{
		Node: node,
		Log:  d.o.Log,
		UUID: func() string {
			if n := s.Node(node); n != nil {
				return n.UUID
			}
			return ""
		},
	})
	st, err := dev.Verify(bounded)
	said := time.Now()
	_ = dev.Close(bounded)
	f := plan.DeviceFact{Node: node, Device: x.ID, OK: err == nil, Identity: string(st.Identity)}
	if err != nil {
		f.Detail, f.NoAnswer = fencing.ClipDetail(err.Error()), call.FaultOf(err) == call.FaultUnreachable
	} else if st.Identity == fencing.IdentityUnproven {
		f.OK, f.Detail = false, fmt.Sprintf("the device responds but cannot prove that it controls the power of %s: set 'identity: trusted', but only after you have used the device and seen %s power off", node, node)
	} else if !st.On && d.stillHeard(ctx, node) {
		f.OK, f.Detail = false, fmt.Sprintf("the device reports %s as off although it is running: the device controls a different machine, or %s has moved to another host, or this is only one of two power supplies", node, node)
	}
	f.Wait = d.noteLogin(said, node, x.ID, about, loginResult{
		ok:      f.OK,
		on:      st.On,
		refused: dev.LoginRefused(),
		late:    call.FaultOf(err) == call.FaultTimeout,
	})
	return f
}

// stillHeard reports whether a node is heard when its device calls it off, and later. Heartbeats that were already on
// their way do not count, nor those of a machine that has booted meanwhile.
func (d *FenceDevices) stillHeard(ctx context.Context, node ids.Node) bool {
	if d.o.Heard == nil {
		return false
	}
	s := d.o.State()
	late := max(d.late, 2*s.Config.Timing.Interval)
	heard := func() bool {
		age, err := d.o.Heard(ctx, node)
		return err == nil && age >= 0 && age < late
	}
	return heard() && call.Pause(ctx, 2*late) && heard()
}

// Power runs a power attempt with the identity that the fence has pinned. It uses an early login if there is
// one.
func (d *FenceDevices) Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
	r, early := d.useEarlyLogin(ctx, p, gate)
	if !early {
		u := device.Params{
			Node:        p.Node,
			UUID:        func() string { return p.UUID },
			Log:         d.o.Log,
			Takeover:    true,
			HeardLately: p.Ran,
			Lived:       d.heardByAnyone(p.Node),
		}
		s := d.o.State()
		if f := s.Fence(p.Fence); f != nil {
			u.Boot = f.Target.Boot
		}
		d.mu.Lock()
		u = d.record(p.Node, p.Device.ID).addTo(p.Device.Options(), u)
		d.mu.Unlock()
		dev := d.o.Device(p.Device, u)
		r = dev.Power(ctx, p.Op, gate)
		d.sessions.Go(func() { d.logout(dev, p.Node) }) // a takeover does not wait for the logout
		if dev.LoginRefused() {
			d.noteRefusedLogin(p, r)
		}
	}
	d.o.Fenced(p.Node, p.Device.ID, r)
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
		d.o.Log.Warn("failed to close the session with a fence device", "code", reason.FenceLogoutFailed, "node", node, "err", err)
	}
}

// noteRefusedLogin records that a BMC refused the login of a power attempt. It counts like that of a check, and
// the leader is told.
func (d *FenceDevices) noteRefusedLogin(p core.Power, r fencing.Report) {
	s := d.o.State()
	nc := s.Config.Node(p.Node)
	if nc == nil {
		return
	}
	if x := nc.Device(p.Device.ID); x == nil || !x.SameOptions(p.Device) {
		return // the fence began with another configuration
	}
	wait := d.noteLogin(time.Now(), p.Node, p.Device.ID, checkInputsOf(s, p.Node, p.Device), loginResult{refused: true})
	f := plan.DeviceFact{Node: p.Node, Device: p.Device.ID, Identity: string(r.Identity), Detail: r.Detail, Wait: wait}
	d.o.Checked(f)
}

const (
	// callHeard asks another node whether its process has ever heard the node in the body.
	callHeard = "heard-ever"
	// heardTimeout bounds the wait for the answers: a power attempt waits for them.
	heardTimeout = time.Second
)

// Register registers the answer to other nodes.
func (d *FenceDevices) Register(calls cluster.CallMux) {
	calls.Handle(callHeard, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		if d.everHeard(ctx, ids.Node(c.Body)) {
			return []byte("yes"), nil
		}
		return []byte("no"), nil
	})
}

// everHeard reports whether this process has ever heard a node, or cannot tell.
func (d *FenceDevices) everHeard(ctx context.Context, node ids.Node) bool {
	age, err := d.o.Heard(ctx, node)
	return err != nil || age >= 0
}

// heardByAnyone is device.Params.Lived for a node. A machine that a hypervisor calls off may only be suspended.
// That is impossible if every daemon started after the node was gone, as after a power failure. So each daemon
// is asked whether it has heard the node. A daemon that was restarted has forgotten, but then the log has an
// open fence of the node from before. A node that does not answer has no say.
func (d *FenceDevices) heardByAnyone(node ids.Node) func(context.Context) bool {
	return func(ctx context.Context) bool {
		s := d.o.State()
		self := s.Node(d.o.Self)
		if !s.FormatEnabled(8) || self == nil { // older versions do not know the question
			return true
		}
		for i := range s.Fences {
			if f := &s.Fences[i]; f.Open() && f.Target.Node == node && f.ID < self.Up.Gen {
				return true
			}
		}
		if d.everHeard(ctx, node) {
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, heardTimeout)
		defer cancel()
		answers := cluster.CallAll(ctx, cluster.OtherNodes(s, d.o.Self, node), d.o.Ask, callHeard, []byte(node))
		return slices.ContainsFunc(answers, func(a cluster.Reply) bool { return a.Err == nil && string(a.Body) != "no" })
	}
}
