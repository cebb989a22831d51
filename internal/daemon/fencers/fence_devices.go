// Package fencers operates the fence devices of the other nodes, and accesses the witness stores.
package fencers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// checkTimeout is the time limit for a device check, unless the device's type specifies its own.
const checkTimeout = 5 * time.Second

// FenceOptions holds the parameters of NewFenceDevices.
type FenceOptions struct {
	// Context bounds the lifetime of early logins.
	Context context.Context
	Self    ids.Node
	State   func() state.State
	// Every is the interval between two checks of a device. The default is 25 seconds.
	Every time.Duration
	// Device creates a device client for a single use. The default is devices.New.
	Device func(d state.FenceDevice, use device.Params) device.Device
	// Checked receives the result of each check, and Fenced receives the result of each power attempt.
	Checked func(plan.DeviceFact)
	Fenced  func(node ids.Node, device string, r fencing.Report)
	// Heard returns the time since this process last received a heartbeat from a node, or a negative value if
	// it never has. Ask makes a remote call to another node.
	Heard func(ctx context.Context, node ids.Node) (time.Duration, error)
	Ask   cluster.CallFunc
	Log   *slog.Logger
}

// FenceDevices continuously checks the fence devices of the other nodes, and carries out the power attempts
// that the core requests.
type FenceDevices struct {
	opts    FenceOptions
	mu      sync.Mutex
	records map[string]*deviceRecord
	// recheck wakes Follow so that it checks the failed devices again.
	recheck chan struct{}
	// maxHeartbeatDelay is how long a heartbeat that was sent before a device reported the node as off may
	// still appear to be recent.
	maxHeartbeatDelay time.Duration
	// sessions tracks the background logins and logouts for which no power attempt waits.
	sessions sync.WaitGroup
}

// NewFenceDevices returns a FenceDevices that has not checked any device yet. Call Follow to start the checks.
func NewFenceDevices(o FenceOptions) *FenceDevices {
	if o.Every <= 0 {
		o.Every = 25 * time.Second // must be less than powerReadingTTL
	}
	if o.Device == nil {
		o.Device = devices.New
	}
	return &FenceDevices{opts: o, records: map[string]*deviceRecord{}, recheck: make(chan struct{}, 1), maxHeartbeatDelay: time.Second}
}

// recordFor returns the record of a device, and creates it if necessary. The caller must hold d.mu.
func (d *FenceDevices) recordFor(node ids.Node, device string) *deviceRecord {
	key := string(node) + "/" + device
	if d.records[key] == nil {
		d.records[key] = &deviceRecord{}
	}
	return d.records[key]
}

// beginCheckIfDue reports whether a check of the device is due. If so, it marks the check as running, and the caller
// must call endCheck afterward.
func (d *FenceDevices) beginCheckIfDue(node ids.Node, device string, inputs checkInputs, interval time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	rec, now := d.recordFor(node, device), time.Now()
	if !rec.isCheckDue(now, inputs, interval) {
		return false
	}
	rec.checking, rec.lastCheck = true, now
	return true
}

// recordLogin records the outcome of a login that ended at now, and returns how long to wait before the next
// login.
func (d *FenceDevices) recordLogin(now time.Time, node ids.Node, device string, inputs checkInputs, result loginResult) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	rec := d.recordFor(node, device)
	rec.recordLogin(now, inputs, result)
	return rec.loginBackoff(now)
}

func (d *FenceDevices) endCheck(node ids.Node, device string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recordFor(node, device).checking = false
}

// RecheckFailedDevices schedules an immediate check of every failed device that is not refusing logins. Call it
// when a link recovers, because the link may have caused the failures.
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

// passedLastCheck reports whether a device passed its latest check.
func (d *FenceDevices) passedLastCheck(node ids.Node, x state.FenceDevice) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recordFor(node, x.ID).ok
}

// LatestReadings reports whether the latest checks have found a node powered off, and whether none of its devices answered them.
// This explains why a node is missing, and is not proof.
func (d *FenceDevices) LatestReadings(node ids.Node) (isOff, areSilent bool) {
	s := d.opts.State()
	nc := s.Config.Node(node)
	if nc == nil || len(nc.Fence) == 0 {
		return false, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	isOn, areSilent := false, true
	for _, x := range nc.Fence {
		rec := d.recordFor(node, x.ID)
		isOff, isOn, areSilent = isOff || rec.reportsOff, isOn || rec.ok && !rec.reportsOff, areSilent && rec.isSilent
	}
	return isOff && !isOn, areSilent
}

// checkInputsOf returns the current inputs for a check of the given device.
func checkInputsOf(s state.State, node ids.Node, d state.FenceDevice) checkInputs {
	x := checkInputs{options: d.OptionsKey(), secretStamps: fileChangeTokens(devices.InfoOf(d).Secrets), revision: s.Revision}
	if n := s.Node(node); n != nil {
		x.boot = n.Up.Boot
	}
	return x
}

// RunHealthChecks checks every fence device that this node may have to use, until ctx is done. A check logs in, verifies
// the machine's identity and reads the power status. It never sends a power command. Checks run concurrently,
// so that an unresponsive device does not delay the others.
func (d *FenceDevices) RunHealthChecks(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		s := d.opts.State()
		intervalFor := d.checkIntervals(&s.Config)
		for _, nc := range s.Config.Nodes {
			for _, x := range nc.Fence {
				if nc.Name == d.opts.Self || s.Node(nc.Name) == nil || s.IsReplicaOnly(d.opts.Self) ||
					!d.beginCheckIfDue(nc.Name, x.ID, checkInputsOf(s, nc.Name, x), intervalFor(x)) {
					continue
				}
				wg.Go(func() {
					defer d.endCheck(nc.Name, x.ID)
					wasOK := d.passedLastCheck(nc.Name, x)
					f := d.runCheck(ctx, nc.Name, x)
					if !f.OK && wasOK && f.Wait == 0 { // Retry once, so that a single lost response is not reported.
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

// maxFullRateAgents is the number of devices that need an external program and can still be checked at the
// normal interval.
const maxFullRateAgents = 4

// checkIntervals returns a function that gives the check interval of a device. If more than maxFullRateAgents
// devices need an external program, each of those is checked proportionally less often. With 15 fence agents, a
// node would otherwise spend a third of a CPU on the checks.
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

// Check checks a device immediately. It returns the result and also passes it to FenceOptions.Checked.
func (d *FenceDevices) Check(ctx context.Context, node ids.Node, x state.FenceDevice) plan.DeviceFact {
	f := d.runCheck(ctx, node, x)
	d.opts.Checked(f)
	return f
}

// runCheck checks a device and records the outcome in its history. The check also fails if the device cannot
// prove the machine's identity, or if it reports a running machine as off.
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
	} else if !st.On && d.isStillHeartbeating(ctx, node) {
		fact.OK, fact.Detail = false, fmt.Sprintf("the device reports %s as off although it is running: the device controls a different machine, or %s has moved to another host, or this is only one of two power supplies", node, node)
	} else if st.Identity == fencing.IdentityUnproven {
		fact = judgeUnprovenDevice(&s, x, fact)
	}
	fact.Wait = d.recordLogin(respondedAt, node, x.ID, inputs, loginResult{
		ok:        fact.OK,
		poweredOn: st.On,
		refused:   dev.LoginRefused(),
		timedOut:  call.FaultOf(err) == call.FaultTimeout,
		silent:    fact.NoAnswer,
	})
	return fact
}

// judgeUnprovenDevice completes the check of a working device x whose UUID could not be compared with its machine's.
func judgeUnprovenDevice(s *state.State, x state.FenceDevice, fact plan.DeviceFact) plan.DeviceFact {
	switch n := s.Node(fact.Node); {
	case n == nil || n.Up.IsZero():
		fact.OK, fact.Detail = false, fmt.Sprintf("the device responds, but %s has not reported its UUID yet: wait until it has joined", fact.Node)
	case s.IsDrilled(n, x):
		fact.NoUUID, fact.Identity = true, "drilled"
	default:
		fact.NoUUID, fact.OK = true, false
		fact.Detail = fmt.Sprintf("the device responds but has not proved that it controls the power of %s: "+
			"put the node in standby, and run 'picket fence drill %[1]s'", fact.Node)
	}
	return fact
}

// isStillHeartbeating reports whether a node is sending heartbeats both now, when its device reports it as off,
// and after a pause. Sampling twice excludes heartbeats that were already in flight, and those of a machine
// that has booted in the meantime.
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
	return hasRecentHeartbeat() && bounded.Sleep(ctx, 2*maxAge) && hasRecentHeartbeat()
}

// Power runs a power attempt against the machine identity that the fence has pinned. It uses the early login to
// the device if there is one.
func (d *FenceDevices) Power(ctx context.Context, p core.Power, gate fencing.Gate) fencing.Report {
	hibernationAt := time.Now().Add(p.HibernationIn)
	r, early := d.powerViaEarlyLogin(ctx, p, gate)
	if !early {
		params := device.Params{
			Node:          p.Node,
			UUID:          func() string { return p.UUID },
			Log:           d.opts.Log,
			Takeover:      true,
			HeardLately:   p.Ran,
			HibernationAt: hibernationAt,
			Lived:         d.seenAliveFunc(p.Node),
		}
		s := d.opts.State()
		if f := s.Fence(p.Fence); f != nil {
			params.Boot = f.Target.Boot
		}
		d.mu.Lock()
		params = d.recordFor(p.Node, p.Device.ID).paramsWithHistory(p.Device.OptionsKey(), params)
		d.mu.Unlock()
		dev := d.opts.Device(p.Device, params)
		r = dev.Power(ctx, p.Op, gate)
		d.sessions.Go(func() { d.logout(dev, p.Node) }) // A failover must not wait for the logout.
		if dev.LoginRefused() {
			d.recordRefusedLogin(p, r)
		}
	}
	d.recordSilence(p.Node, p.Device.ID, r)
	d.opts.Fenced(p.Node, p.Device.ID, r)
	return r
}

// recordSilence notes that an attempt has not reached its device, which may therefore be restarting together with the machine.
func (d *FenceDevices) recordSilence(node ids.Node, id string, r fencing.Report) {
	if r.Sent == 0 && r.OffReadings == 0 && (r.Outcome == fencing.OutcomeFailed || r.Outcome == fencing.OutcomeExpired) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.recordFor(node, id).lastFailure = time.Now()
	}
}

// WaitForSessionsClosed blocks until all device sessions are closed. Call it after FenceOptions.Context is done. On a nil
// receiver it returns immediately.
func (d *FenceDevices) WaitForSessionsClosed() error {
	if d != nil {
		d.sessions.Wait()
	}
	return nil
}

// logout closes the session with a device, and logs a failure to do so.
func (d *FenceDevices) logout(dev device.Device, node ids.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := dev.Close(ctx); err != nil {
		d.opts.Log.Warn("failed to close the session with a fence device", "code", reason.FenceLogoutFailed, "node", node, "err", err)
	}
}

// recordRefusedLogin records that a BMC refused the login of a power attempt. The refusal counts toward the
// backoff like that of a check, and is reported to the leader.
func (d *FenceDevices) recordRefusedLogin(p core.Power, r fencing.Report) {
	s := d.opts.State()
	nc := s.Config.Node(p.Node)
	if nc == nil {
		return
	}
	if x := nc.Device(p.Device.ID); x == nil || !x.SameOptions(p.Device) {
		return // The fence was opened with a different device configuration.
	}
	wait := d.recordLogin(time.Now(), p.Node, p.Device.ID, checkInputsOf(s, p.Node, p.Device), loginResult{refused: true})
	f := plan.DeviceFact{Node: p.Node, Device: p.Device.ID, Identity: string(r.Identity), Detail: r.Detail, Wait: wait}
	d.opts.Checked(f)
}

const (
	// rpcEverHeard asks another node whether its process has ever received a heartbeat from the node that is
	// named in the request body.
	rpcEverHeard = "heard-ever"
	// everHeardTimeout limits the wait for the responses to rpcEverHeard, because that wait delays a power
	// attempt.
	everHeardTimeout = time.Second
)

// Register installs the handler through which other nodes ask whether this process has ever received a
// heartbeat from a node.
func (d *FenceDevices) Register(calls cluster.CallMux) {
	calls.Handle(rpcEverHeard, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		if d.hasEverHeard(ctx, ids.Node(c.Body)) {
			return []byte("yes"), nil
		}
		return []byte("no"), nil
	})
}

// hasEverHeard reports whether this process has ever received a heartbeat from a node. It returns true if it
// cannot tell.
func (d *FenceDevices) hasEverHeard(ctx context.Context, node ids.Node) bool {
	age, err := d.opts.Heard(ctx, node)
	return err != nil || age >= 0
}

// seenAliveFunc returns the device.Params.Lived function for a node.
//
// A machine that a hypervisor reports as off may only be suspended. That is impossible if every daemon started
// after the node went down, as is the case after a power failure. The function therefore asks each daemon
// whether it has ever received a heartbeat from the node. A daemon that was restarted has forgotten, but in
// that case the Raft log has an open fence of the node from before the restart. Nodes that do not respond are
// ignored.
func (d *FenceDevices) seenAliveFunc(node ids.Node) func(context.Context) bool {
	return func(ctx context.Context) bool {
		s := d.opts.State()
		self := s.Node(d.opts.Self)
		if self == nil {
			return true
		}
		for i := range s.Fences {
			if f := &s.Fences[i]; f.IsOpen() && f.Target.Node == node && f.ID < self.Up.Gen {
				return true
			}
		}
		if d.hasEverHeard(ctx, node) {
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, everHeardTimeout)
		defer cancel()
		answers := cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(s, d.opts.Self, node), d.opts.Ask, rpcEverHeard, []byte(node))
		return slices.ContainsFunc(answers, func(a cluster.Reply) bool { return a.Err == nil && string(a.Body) != "no" })
	}
}
