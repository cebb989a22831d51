// Package watchdogs arms, feeds and tests this machine's watchdog as the core requests.
package watchdogs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/config"
)

// Watchdog holds the machine's watchdog device and the functions that coordinate its use with PID 1.
type Watchdog struct {
	// Device stays open across a reload, which hands it over to the next instance of the node.
	Device *watchdog.Device
	// Systemd queries the watchdog settings of PID 1.
	Systemd func(ctx context.Context) watchdog.Systemd
	// Keep gives PID 1 a duplicate of the file descriptor. Drop revokes the duplicate, and returns when PID 1
	// has closed it. Either function may be nil.
	Keep func(fd int) error
	Drop func() error
}

const (
	// watchdogInspectInterval is the time between two inspections of the watchdog. They are repeated because
	// the settings of PID 1 may change.
	watchdogInspectInterval = time.Minute
	// systemdTimeout limits the wait for PID 1 to accept or close the file descriptor, and systemdPollInterval
	// is the polling interval during that wait.
	systemdTimeout, systemdPollInterval = time.Second, 20 * time.Millisecond
)

// WatchdogOptions holds the parameters of NewWatchdogGuard.
type WatchdogOptions struct {
	Watchdog
	Name  string // the watchdog setting in node.yaml: a path, auto or off
	Self  ids.Node
	Boot  ids.Boot
	State func() state.State
	// Tell emits an event.
	Tell  func(reason.Reason)
	Dir   string               // the state directory
	Clock func() time.Duration // reads CLOCK_BOOTTIME
}

// WatchdogGuard implements driver.Watchdog. It uses the device that node.yaml or the cluster configuration
// selects, with the timeout from the cluster configuration. Only the driver's watchdog loop calls Hold, Feed
// and Relax.
type WatchdogGuard struct {
	watchdog    Watchdog
	nodeSetting string
	self        ids.Node
	boot        ids.Boot
	state       func() state.State
	report      func(reason.Reason)
	dir         string
	clock       func() time.Duration
	// changed is signalled when the watchdog settings in the cluster configuration may have changed.
	changed chan struct{}

	mu               sync.Mutex
	inspected        bool
	candidate        watchdog.Candidate
	inspectErr       error
	virtualReason    string
	systemd          watchdog.Systemd
	heldBySystemd    bool // whether PID 1 was seen to hold a duplicate descriptor since the device was last armed
	heldBySystemdGen int  // counts updates of heldBySystemd, so that an inspection does not overwrite a newer value
	drill            drillResult
	// drilling is true from the request for a drill until the drill ends.
	drilling atomic.Bool
	// expiry is the result of Expiry, or nil until this process has fed or disarmed the device.
	expiry atomic.Pointer[time.Time]
	// verifiedTimeout is the timeout that the device at path has accepted, as read back during this boot. It is
	// zero if the device has a different timeout from the requested one.
	verifiedTimeout time.Duration
	path            string
	// rejectedTimeout is a timeout that the device did not accept while it was open. The guard does not retry
	// it.
	rejectedTimeout time.Duration
	// rollback holds the settings to restore after the device has rejected a timeout, or is nil.
	rollback       *watchdog.Settings
	feedErr        error
	feedFailures   uint64
	feeds          uint64
	armed          bool // the state that was last reported
	openAfterRelax bool // whether Relax could not close the device
	disarmDeferred bool // whether Relax must be repeated because it ran before the Raft log was read
}

var _ driver.Watchdog = (*WatchdogGuard)(nil)

// NewWatchdogGuard returns a guard for the given watchdog, and recovers the result of a drill that has reset
// the machine. It does not open the device, which happens only if the cluster configuration enables the
// watchdog.
func NewWatchdogGuard(o WatchdogOptions) *WatchdogGuard {
	g := &WatchdogGuard{
		watchdog:    o.Watchdog,
		nodeSetting: o.Name,
		self:        o.Self,
		boot:        o.Boot,
		state:       o.State,
		report:      o.Tell,
		dir:         o.Dir,
		clock:       o.Clock,
		changed:     make(chan struct{}, 1),
	}
	if h := g.watchdog.Device.Status(); h.Open { // The device was inherited, and its timeout was read back when it was adopted.
		g.armed, g.path, g.verifiedTimeout = true, h.Candidate.Path, h.Timeout
	}
	g.recoverDrillResult()
	return g
}

// configuredSettings returns the watchdog settings from the cluster configuration and node.yaml. The result is
// false if either of them disables the watchdog on this node.
func (g *WatchdogGuard) configuredSettings(s state.State) (watchdog.Settings, bool) {
	nc := s.Config.Node(g.self)
	if nc == nil || nc.Watchdog == nil || g.nodeSetting == config.WatchdogOff {
		return watchdog.Settings{}, false
	}
	return watchdog.Settings{
		Device:     g.deviceName(nc.Watchdog),
		Timeout:    s.Config.WatchdogTimeout(g.self),
		Pretimeout: nc.Watchdog.Pretimeout,
	}, true
}

// deviceName returns the device that node.yaml names, or otherwise the one that the cluster configuration
// names, or otherwise watchdog.Auto.
func (g *WatchdogGuard) deviceName(c *state.WatchdogConfig) string {
	if g.nodeSetting != "" && g.nodeSetting != config.WatchdogAuto {
		return g.nodeSetting
	}
	return cmp.Or(c.Device, watchdog.Auto)
}

// CheckUsable returns the reason why this node would declare no watchdog if the cluster configuration assigned c to
// it, or nil. c.Timeout must be set. Examine does not open the device. The receiver is nil on a node that uses
// no watchdog.
func (g *WatchdogGuard) CheckUsable(c state.WatchdogConfig) error {
	switch {
	case g == nil:
		return errors.New("this daemon does not use a watchdog")
	case g.nodeSetting == config.WatchdogOff:
		return errors.New("node.yaml has 'watchdog: off': change it to 'watchdog: auto', then run: picket reload")
	case g.watchdog.Device.Status().Open:
		return nil // An open device keeps its current timeout if it rejects a new one.
	}
	best, _, err := g.watchdog.Device.SelectFor(watchdog.Settings{Device: g.deviceName(&c), Timeout: c.Timeout})
	if err != nil {
		return err
	}
	return best.CheckUsable(c.Timeout, os.Getpid())
}

// declaredInLog returns the watchdog that the Raft log records for this boot, or nil.
func (g *WatchdogGuard) declaredInLog(s state.State) *state.Watchdog {
	if x := s.Node(g.self); x != nil && x.Up.Boot == g.boot {
		return x.Watchdog
	}
	return nil
}

// Hold opens the device. If set is true, it also arms the device with the configured timeout. If set is false,
// an earlier process of this boot has left the watchdog armed, so Hold opens the device that the Raft log names
// and keeps its timeout. Hold never opens a device that was not configured.
func (g *WatchdogGuard) Hold(set bool) error {
	s := g.state()
	want, ok := g.configuredSettings(s)
	if !ok && set {
		return fmt.Errorf("neither the cluster configuration nor node.yaml specifies a watchdog for %s", g.self)
	}
	if !set {
		if w := g.declaredInLog(s); w != nil {
			want.Device = w.Device
		}
		if want.Timeout == 0 {
			want.Timeout = time.Second // The timeout is not applied, but the usability check needs a valid one.
		}
	}
	err := g.watchdog.Device.Open(want)
	if set && err == nil {
		err = g.watchdog.Device.Arm(want)
	}
	g.recordTimeout(want.Timeout)
	if err != nil {
		return err
	}
	g.noteExpiry()
	g.storeFDInSystemd()
	g.reportArmedChange(true)
	return nil
}

// recordTimeout records the timeout that was read back after the device was opened or configured. The timeout
// counts as verified only if it equals requested.
func (g *WatchdogGuard) recordTimeout(requested time.Duration) {
	h := g.watchdog.Device.Status()
	if h.Open {
		g.updateOpenMarker(h.Candidate, true)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if h.Open {
		g.openAfterRelax, g.disarmDeferred, g.feedErr, g.rollback = false, false, nil, nil
		g.path, g.candidate, g.inspectErr, g.inspected = h.Candidate.Path, h.Candidate, nil, true
		if g.verifiedTimeout = 0; h.Timeout == requested {
			g.verifiedTimeout = requested
		}
	}
}

// needsTimeoutChange reports whether the open device should be given the requested timeout. Zero requests no
// change. The caller must hold g.mu.
func (g *WatchdogGuard) needsTimeoutChange(requested time.Duration, h watchdog.Held) bool {
	return requested != 0 && h.Open && requested != h.Timeout && requested != g.rejectedTimeout
}

// pendingTimeoutChange returns the settings to apply in place of the next feed, if there are any. The driver
// may round a timeout up to whole minutes, and a process that exits at that moment leaves the long timeout
// armed. A change is therefore attempted only once the Raft log holds the longer of the two timeouts (rule 12)
// and marks the watchdog as unverified, so that it is not accepted as proof.
func (g *WatchdogGuard) pendingTimeoutChange() (watchdog.Settings, bool) {
	s := g.state()
	want, ok := g.configuredSettings(s)
	h, w := g.watchdog.Device.Status(), g.declaredInLog(s)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rollback != nil {
		return *g.rollback, true
	}
	return want, ok && g.needsTimeoutChange(want.Timeout, h) && w != nil && w.Timeout >= max(want.Timeout, h.Timeout) &&
		slices.Contains(w.Doubts, reason.WatchdogUnverified)
}

// Feed feeds the device, or applies a pending timeout change, which also feeds it. It feeds the device only
// once, because a second feed after a pause would keep the machine alive for longer than the watchdog bound
// allows (rule 13).
func (g *WatchdogGuard) Feed() error {
	var err error
	if set, ok := g.pendingTimeoutChange(); ok {
		err = g.setTimeout(set)
	} else if g.needsMagicCloseFeed() {
		err = g.watchdog.Device.FeedWithMagicChar()
	} else {
		err = g.watchdog.Device.Feed()
	}
	if err == nil {
		g.noteExpiry()
	}
	g.mu.Lock()
	first := err != nil && g.feedErr == nil
	defer func() {
		g.mu.Unlock()
		if first {
			g.report(reason.New(reason.WatchdogNotFed, "node", string(g.self), "why", err.Error()))
		}
	}()
	if g.feedErr = err; err != nil {
		g.feedFailures++
	} else {
		g.feeds++
	}
	return err
}

// noteExpiry updates the result of Expiry after the device was fed or disarmed.
func (g *WatchdogGuard) noteExpiry() {
	var at time.Time
	if h := g.watchdog.Device.Status(); h.Open {
		at = time.Now().Add(h.Timeout)
	}
	g.expiry.Store(&at)
}

// Expiry estimates, for diagnosis, when the watchdog expires unless it is fed. The time is zero if it is disarmed. known is
// false if this process has not used it, and during a drill, which reports its own result. The receiver may be nil.
func (g *WatchdogGuard) Expiry() (at time.Time, known bool) {
	if g == nil || g.drilling.Load() || g.expiry.Load() == nil {
		return time.Time{}, false
	}
	return *g.expiry.Load(), true
}

// needsMagicCloseFeed reports whether the device is open only because closing it might not stop its timer. Such
// a device is fed with the magic character.
func (g *WatchdogGuard) needsMagicCloseFeed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.openAfterRelax && g.watchdog.Device.Status().Candidate.Unsure
}

// setTimeout changes the timeout of an armed device. If the driver rounds the value, the feed for the next
// lease grant restores the old timeout. The watchdog is not accepted as proof until the old timeout has been
// read back.
func (g *WatchdogGuard) setTimeout(want watchdog.Settings) error {
	before := g.watchdog.Device.Status()
	err := g.watchdog.Device.SetTimeout(want)
	g.mu.Lock()
	rollingBack := g.rollback != nil
	switch {
	case err == nil:
		g.rollback = nil
	case !rollingBack:
		g.rejectedTimeout = want.Timeout
		if h := g.watchdog.Device.Status(); h.Timeout != before.Timeout || before.Pretimeout != 0 {
			g.rollback = &watchdog.Settings{Timeout: before.Timeout, Pretimeout: before.Pretimeout}
		}
	}
	g.mu.Unlock()
	switch {
	case err == nil:
		g.recordTimeout(want.Timeout)
	case !rollingBack:
		g.report(reason.New(reason.WatchdogFailed, "node", string(g.self), "why", err.Error()))
		return nil // The device is still running, and the next lease grant feeds it.
	}
	return err
}

// Relax disarms the device, and reports whether it is still open. The device stays open if it cannot be
// disarmed, or if PID 1 does not close its duplicate descriptor.
func (g *WatchdogGuard) Relax() (bool, error) {
	if !g.watchdog.Device.Status().Open {
		if reopened, err := g.reopenIfLeftArmed(); !reopened {
			return false, err
		}
	}
	c := g.watchdog.Device.Status().Candidate
	err := g.watchdog.Device.Disarm(g.removeFDFromSystemd)
	open := g.watchdog.Device.Status().Open
	if !open {
		g.noteExpiry()
		g.updateOpenMarker(c, false)
	}
	g.mu.Lock()
	g.openAfterRelax = open
	g.mu.Unlock()
	if !open {
		g.reportArmedChange(false)
	}
	return open, err
}

// reopenIfLeftArmed opens a device that an earlier process of this boot left armed, and reports whether it is
// now open. That device is unknown until the Raft log has been read, so if the call comes too early, Follow
// repeats the attempt later.
func (g *WatchdogGuard) reopenIfLeftArmed() (bool, error) {
	s := g.state()
	g.mu.Lock()
	g.disarmDeferred = s.Revision == 0
	g.mu.Unlock()
	w := g.declaredInLog(s)
	if w == nil {
		return false, nil
	}
	_, list, err := g.watchdog.Device.Select(w.Device)
	i := slices.IndexFunc(list, func(c watchdog.Candidate) bool { return c.Path == w.Device })
	if err != nil {
		return false, err
	}
	if i < 0 || len(list[i].Holders) > 0 || list[i].State != "active" && (list[i].State != "" || !g.hasOpenMarker()) {
		return false, nil
	}
	err = g.watchdog.Device.Open(watchdog.Settings{Device: w.Device, Timeout: w.Timeout})
	g.recordTimeout(w.Timeout)
	return g.watchdog.Device.Status().Open, err
}

// reportArmedChange emits an event if the watchdog has changed between armed and disarmed.
func (g *WatchdogGuard) reportArmedChange(armed bool) {
	g.mu.Lock()
	was := g.armed
	g.armed = armed
	path := g.path
	g.mu.Unlock()
	if was == armed {
		return
	}
	if armed {
		g.report(reason.New(reason.WatchdogArmed,
			"node", string(g.self),
			"device", path,
			"timeout", g.watchdog.Device.Status().Timeout.String(),
		))
		return
	}
	g.report(reason.New(reason.WatchdogDisarmed, "node", string(g.self), "device", path))
}

// storeFDInSystemd gives PID 1 a duplicate of the file descriptor, and verifies that PID 1 holds it.
func (g *WatchdogGuard) storeFDInSystemd() {
	if g.watchdog.Keep == nil {
		return
	}
	held := false
	if err := g.watchdog.Keep(g.watchdog.Device.FD()); err == nil {
		held = g.waitForSystemdHold(true)
	}
	g.setHeldBySystemd(held)
}

func (g *WatchdogGuard) setHeldBySystemd(held bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.heldBySystemd = held
	g.heldBySystemdGen++
}

// removeFDFromSystemd makes PID 1 close its duplicate of the file descriptor. While another process has the device
// open, a magic close does not stop the timer.
func (g *WatchdogGuard) removeFDFromSystemd() error {
	g.setHeldBySystemd(false)
	if g.watchdog.Drop == nil {
		return nil
	}
	if err := g.watchdog.Drop(); err != nil {
		return err
	}
	if !g.waitForSystemdHold(false) {
		return errors.New("PID 1 has not released the watchdog's file descriptor, so the watchdog is fed for as long as this daemon runs")
	}
	return nil
}

// waitForSystemdHold waits until PID 1 has the device open if want is true, or has closed it if want is false.
// It reports whether that happened within systemdTimeout.
func (g *WatchdogGuard) waitForSystemdHold(want bool) bool {
	path := g.watchdog.Device.Status().Candidate.Path
	for end := time.Now().Add(systemdTimeout); ; time.Sleep(systemdPollInterval) {
		_, list, err := g.watchdog.Device.Select(path)
		i := slices.IndexFunc(list, func(c watchdog.Candidate) bool { return c.Path == path })
		if err == nil && i >= 0 && list[i].HeldBy(1) == want {
			return true
		}
		if time.Now().After(end) {
			return false
		}
	}
}

// openMarkerFile holds the ID of the boot in which a daemon opened a watchdog whose driver does not report
// whether it is running. If that daemon exits without disarming the device, the file tells the next daemon to
// do so.
const openMarkerFile = "watchdog-open"

// updateOpenMarker writes or removes openMarkerFile if the device does not report its state. Errors are
// ignored. If the file could not be written, the next daemon leaves the device alone.
func (g *WatchdogGuard) updateOpenMarker(c watchdog.Candidate, open bool) {
	path := filepath.Join(g.dir, openMarkerFile)
	switch {
	case c.State != "":
	case open && !g.hasOpenMarker():
		_ = atomicfile.Write(path, []byte(g.boot), 0o600)
	case !open:
		_ = os.Remove(path)
	}
}

// hasOpenMarker reports whether a daemon of this boot opened a watchdog that does not report its state, and did
// not disarm it.
func (g *WatchdogGuard) hasOpenMarker() bool {
	b, err := os.ReadFile(filepath.Join(g.dir, openMarkerFile))
	return err == nil && ids.Boot(b) == g.boot
}
