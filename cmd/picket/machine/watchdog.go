package machine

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

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/watchdog"
)

// Watchdog is the watchdog of the machine, and its ties to PID 1.
type Watchdog struct {
	// Device stays open over a reload, which hands it to the next node.
	Device *watchdog.Device
	// Systemd asks PID 1 what it does with watchdogs.
	Systemd func(ctx context.Context) watchdog.Systemd
	// Keep gives PID 1 a duplicate of the descriptor. Drop takes it back, and returns when PID 1 has closed it.
	// Either may be nil.
	Keep func(fd int) error
	Drop func() error
}

const (
	// watchdogInspectInterval is the pause between two checks of what the watchdog is worth: PID 1's settings may change.
	watchdogInspectInterval = time.Minute
	// systemdTimeout and systemdPollInterval bound the wait for PID 1 to take the descriptor, or to close it.
	systemdTimeout, systemdPollInterval = time.Second, 20 * time.Millisecond
)

// WatchdogOptions is what NewWatchdogGuard needs.
type WatchdogOptions struct {
	Watchdog
	Name  string // of node.yaml: a path, auto or off
	Self  ids.Node
	Boot  ids.Boot
	State func() state.State
	Tell  func(reason.Reason)
	Dir   string               // the state directory
	Clock func() time.Duration // CLOCK_BOOTTIME
}

// WatchdogGuard is driver.Watchdog. It uses the device that node.yaml names, with the timeout of the cluster
// file. The feeding loop calls Hold, Feed and Relax.
type WatchdogGuard struct {
	watchdog    Watchdog
	nodeSetting string
	self        ids.Node
	boot        ids.Boot
	state       func() state.State
	report      func(reason.Reason)
	dir         string
	clock       func() time.Duration
	// changed is signalled when the cluster file may ask for another watchdog.
	changed chan struct{}

	mu               sync.Mutex
	inspected        bool
	candidate        watchdog.Candidate
	inspectErr       error
	virtualReason    string
	systemd          watchdog.Systemd
	heldBySystemd    bool // PID 1 was seen to have a duplicate since the last arming
	heldBySystemdGen int  // changes of kept; a check that began before the last one does not count
	drill            drillResult
	// drilling is true from the request of a drill to its end.
	drilling atomic.Bool
	// verifiedTimeout is the timeout that the device at path has taken, as it was read back in this boot.
	verifiedTimeout time.Duration
	path            string
	// rejectedTimeout is a timeout that the device did not take while it was held. It is not tried again.
	rejectedTimeout time.Duration
	// rollback is what a device is to be set to again after it refused a timeout, or nil.
	rollback       *watchdog.Settings
	feedErr        error
	feedFailures   uint64
	feeds          uint64
	armed          bool // the last state that was reported
	openAfterRelax bool // Relax could not close the device
	disarmDeferred bool // Relax was called before the log was read, and has to be repeated
}

var _ driver.Watchdog = (*WatchdogGuard)(nil)

// NewWatchdogGuard opens nothing. The device is opened when the cluster file asks for it.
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
	if h := g.watchdog.Device.Held(); h.Open { // inherited; the timeout was read back when it was adopted
		g.armed, g.path, g.verifiedTimeout = true, h.Candidate.Path, h.Timeout
	}
	g.recoverDrillResult()
	return g
}

// configuredSettings returns the settings that the cluster file and node.yaml ask for; false if either wants no watchdog
// here.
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

// deviceName is the device that node.yaml names, or else the one of the cluster file.
func (g *WatchdogGuard) deviceName(c *state.WatchdogConfig) string {
	if g.nodeSetting != "" && g.nodeSetting != config.WatchdogAuto {
		return g.nodeSetting
	}
	return cmp.Or(c.Device, watchdog.Auto)
}

// Examine says why this node would declare no watchdog if a cluster file gave it that one, whose timeout is set. It
// opens nothing. The guard is nil on a node without any watchdog.
func (g *WatchdogGuard) Examine(c state.WatchdogConfig) error {
	switch {
	case g == nil:
		return errors.New("this daemon does not use a watchdog")
	case g.nodeSetting == config.WatchdogOff:
		return errors.New("node.yaml has 'watchdog: off': change it to 'watchdog: auto', then run: picket reload")
	case g.watchdog.Device.Held().Open:
		return nil // it keeps its timeout if it does not take another one
	}
	best, _, err := g.watchdog.Device.SelectFor(watchdog.Settings{Device: g.deviceName(&c), Timeout: c.Timeout})
	if err != nil {
		return err
	}
	return best.CheckUsable(c.Timeout, os.Getpid())
}

// declaredInLog is the watchdog that the log has for this boot, or nil.
func (g *WatchdogGuard) declaredInLog(s state.State) *state.Watchdog {
	if x := s.Node(g.self); x != nil && x.Up.Boot == g.boot {
		return x.Watchdog
	}
	return nil
}

// Hold opens the device, and arms it if set is true. Otherwise an earlier process of this boot left it armed: it
// is the device that the log names, and its timeout stays. A device that nobody asked for is never opened.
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
			want.Timeout = time.Second // it will not be set, but Usable needs a valid one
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
	g.storeInSystemd()
	g.reportArmed(true)
	return nil
}

// recordTimeout stores what was read back after the device was opened or set.
func (g *WatchdogGuard) recordTimeout(requested time.Duration) {
	h := g.watchdog.Device.Held()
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

// needsTimeoutChange reports whether the open device is to get another timeout. Zero asks for none.
func (g *WatchdogGuard) needsTimeoutChange(requested time.Duration, h watchdog.Held) bool {
	return requested != 0 && h.Open && requested != h.Timeout && requested != g.rejectedTimeout
}

// pendingTimeoutChange returns the timeout that is to be set in place of the next feed. The driver may round it up to
// minutes, and a process that ends then leaves those armed. So it is tried only when the log holds the longer of
// the two timeouts (rule 12), and says that this watchdog proves nothing for now.
func (g *WatchdogGuard) pendingTimeoutChange() (watchdog.Settings, bool) {
	s := g.state()
	want, ok := g.configuredSettings(s)
	h, w := g.watchdog.Device.Held(), g.declaredInLog(s)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rollback != nil {
		return *g.rollback, true
	}
	return want, ok && g.needsTimeoutChange(want.Timeout, h) && w != nil && w.Timeout >= max(want.Timeout, h.Timeout) &&
		slices.Contains(w.Doubts, reason.WatchdogUnverified)
}

// Feed feeds the device, or sets another timeout, which feeds it too. It touches the device only once. A second
// feed after a pause would keep the machine alive for longer than the bound counts (rule 13).
func (g *WatchdogGuard) Feed() error {
	var err error
	if set, ok := g.pendingTimeoutChange(); ok {
		err = g.setTimeout(set)
	} else if g.shouldFeedDisarming() {
		err = g.watchdog.Device.FeedDisarming()
	} else {
		err = g.watchdog.Device.Feed()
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

// shouldFeedDisarming reports whether the device is open only because it may not stop when it is closed.
func (g *WatchdogGuard) shouldFeedDisarming() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.openAfterRelax && g.watchdog.Device.Held().Candidate.Unsure
}

// setTimeout sets another timeout on an armed device. If the driver rounds it, the next grant sets the old one
// again. Until that is read back this watchdog proves nothing.
func (g *WatchdogGuard) setTimeout(want watchdog.Settings) error {
	before := g.watchdog.Device.Held()
	err := g.watchdog.Device.SetTimeout(want)
	g.mu.Lock()
	rollingBack := g.rollback != nil
	switch {
	case err == nil:
		g.rollback = nil
	case !rollingBack:
		g.rejectedTimeout = want.Timeout
		if h := g.watchdog.Device.Held(); h.Timeout != before.Timeout || before.Pretimeout != 0 {
			g.rollback = &watchdog.Settings{Timeout: before.Timeout, Pretimeout: before.Pretimeout}
		}
	}
	g.mu.Unlock()
	switch {
	case err == nil:
		g.recordTimeout(want.Timeout)
	case !rollingBack:
		g.report(reason.New(reason.WatchdogFailed, "node", string(g.self), "why", err.Error()))
		return nil // the device runs, and the next grant feeds it
	}
	return err
}

// Relax disarms the device. It stays open if it cannot be disarmed, or if PID 1 does not close its duplicate.
func (g *WatchdogGuard) Relax() (bool, error) {
	if !g.watchdog.Device.Held().Open {
		if reopened, err := g.reopenIfLeftArmed(); !reopened {
			return false, err
		}
	}
	c := g.watchdog.Device.Held().Candidate
	err := g.watchdog.Device.Disarm(g.dropFromSystemd)
	open := g.watchdog.Device.Held().Open
	if !open {
		g.updateOpenMarker(c, false)
	}
	g.mu.Lock()
	g.openAfterRelax = open
	g.mu.Unlock()
	if !open {
		g.reportArmed(false)
	}
	return open, err
}

// reopenIfLeftArmed opens a device that an earlier process of this boot left armed, and reports whether it is open now.
// Before the log is read nobody knows which device that is, so Follow tries again.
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
	return g.watchdog.Device.Held().Open, err
}

// reportArmed reports a change between armed and disarmed.
func (g *WatchdogGuard) reportArmed(armed bool) {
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
			"timeout", g.watchdog.Device.Held().Timeout.String(),
		))
		return
	}
	g.report(reason.New(reason.WatchdogDisarmed, "node", string(g.self), "device", path))
}

// storeInSystemd gives PID 1 a duplicate of the descriptor, and checks that it has it.
func (g *WatchdogGuard) storeInSystemd() {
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

// dropFromSystemd takes the duplicate back. As long as somebody else has the device open, closing it with the
// magic character leaves it running.
func (g *WatchdogGuard) dropFromSystemd() error {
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

// waitForSystemdHold waits until PID 1 has the device open, or has closed it, and reports whether that happened.
func (g *WatchdogGuard) waitForSystemdHold(want bool) bool {
	path := g.watchdog.Device.Held().Candidate.Path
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

// openMarkerFile holds the boot in which a daemon opened a watchdog whose driver cannot tell whether it runs. If that
// daemon ends before it has disarmed the device, the next one knows that it has to.
const openMarkerFile = "watchdog-open"

// updateOpenMarker writes or removes openMarkerFile. If that fails, the next daemon leaves the device alone.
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

// hasOpenMarker reports whether a daemon of this boot opened such a watchdog and did not disarm it.
func (g *WatchdogGuard) hasOpenMarker() bool {
	b, err := os.ReadFile(filepath.Join(g.dir, openMarkerFile))
	return err == nil && ids.Boot(b) == g.boot
}
