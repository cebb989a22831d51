package watchdogs

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Facts returns the watchdog that this node should declare to the cluster, or nil and the reason why a
// configured watchdog is unusable. The last result is false while the answer is not known yet. During a timeout
// change, Facts declares the longer of the two timeouts, because no node may wait for less than the timeout
// that may be armed.
func (g *WatchdogGuard) Facts() (*state.Watchdog, string, bool) {
	s := g.state()
	want, ok := g.configuredSettings(s)
	h := g.watchdog.Device.Status()
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case s.Revision == 0 && !h.Open:
		return nil, "", false // The Raft log has not been read yet.
	case !ok && !h.Open:
		return nil, "", true
	case !g.inspected:
		return nil, "", false
	case h.Open && g.feedErr != nil && g.clock()-h.Fed > h.Timeout/2:
		return nil, g.feedErr.Error(), true
	case !h.Open && g.inspectErr != nil:
		return nil, g.inspectErr.Error(), true
	}
	if !h.Open {
		if err := g.candidate.CheckUsable(want.Timeout, os.Getpid()); err != nil {
			return nil, err.Error(), true
		}
	}
	return g.buildDeclaration(s, want.Timeout, h), "", true
}

// buildDeclaration builds the result of Facts for a usable watchdog. The caller must hold g.mu.
func (g *WatchdogGuard) buildDeclaration(s state.State, requested time.Duration, h watchdog.Held) *state.Watchdog {
	c := g.candidate
	if h.Open {
		c = h.Candidate
	}
	w := &state.Watchdog{Device: c.Path, Identity: c.Identity, Timeout: max(requested, h.Timeout), Held: h.Open && g.heldBySystemd}
	if requested == g.rejectedTimeout && h.Open {
		w.Timeout = h.Timeout
	}
	if g.rollback != nil && h.Open {
		w.Timeout = max(h.Timeout, g.rollback.Timeout)
	}
	margin := s.Config.Timing.WatchdogMargin
	if margin == 0 {
		margin = time.Second
	}
	d := g.drill.measurementFor(c)
	w.Measured = d.ScaledTo(w.Timeout)
	times, hides := c.TimeoutsUntilReset()
	if hides {
		d = lease.Drill{}
	}
	w.Longest = max(lease.MaxResetDelay(w.Timeout, margin, times, d), w.Measured)
	w.Doubts = g.distrustReasons(c, requested, h)
	return w
}

// distrustReasons returns the sorted reasons why this watchdog cannot be accepted as proof. The caller must
// hold g.mu.
func (g *WatchdogGuard) distrustReasons(c watchdog.Candidate, requested time.Duration, h watchdog.Held) []reason.Code {
	var out []reason.Code
	if c.IsSoftware() {
		out = append(out, reason.WatchdogSoft)
	}
	if g.virtualReason != "" || c.IsEmulated() {
		out = append(out, reason.WatchdogVirtual)
	}
	if known, magic := c.MagicCloseSupport(); (h.Open && !h.HasMagicClose() || !h.Open && known && !magic) && !c.Nowayout {
		out = append(out, reason.WatchdogCloses)
	}
	if g.systemd.CheckSettings() != nil {
		out = append(out, reason.WatchdogSystemd)
	}
	// A device that is not armed yet needs no verified timeout, because no resource runs until it is armed, and
	// it is armed with the declared timeout or not at all. During a timeout change, it is unknown which value
	// the driver will apply.
	times, _ := c.TimeoutsUntilReset()
	unknown := times == 0 && g.drill.measurementFor(c) == lease.Drill{}
	if unknown || g.drill.hasFailedOn(c) || h.Open && (g.verifiedTimeout == 0 || g.rollback != nil || g.needsTimeoutChange(requested, h)) ||
		!h.Open && c.State == "active" && c.Timeout != requested {
		out = append(out, reason.WatchdogUnverified)
	}
	slices.Sort(out)
	return out
}

// WatchdogFeeder is the loop that feeds the watchdog. LookAtWatchdog makes the loop read WatchdogGuard.Facts
// again, and RelaxWatchdog makes it call WatchdogGuard.Relax.
type WatchdogFeeder interface {
	LookAtWatchdog()
	RelaxWatchdog()
	// Drill runs f in the loop, so that the watchdog is not fed while f runs.
	Drill(f func() error) error
}

// NotifyConfigChanged causes Follow to read the cluster configuration again. It does nothing if the receiver is nil, as it
// is on a node that uses no watchdog.
func (g *WatchdogGuard) NotifyConfigChanged() {
	if g == nil {
		return
	}
	cluster.Wake(g.changed)
}

// RunInspections inspects the watchdog periodically and whenever its configuration changes, until ctx is done. It
// notifies f after each inspection.
func (g *WatchdogGuard) RunInspections(ctx context.Context, f WatchdogFeeder) error {
	t := time.NewTicker(watchdogInspectInterval)
	defer t.Stop()
	var previous string
	for {
		want, ok := g.configuredSettings(g.state())
		if current := fmt.Sprint(want, ok); current != previous {
			previous = current
			g.refreshDeviceFacts(ctx)
		}
		f.LookAtWatchdog()
		if g.consumeDeferredDisarm() {
			f.RelaxWatchdog()
		}
		var soon <-chan time.Time
		if g.isSystemdUnresponsive() { // Retry sooner, because the watchdog is not accepted as proof until systemd responds.
			soon = time.After(watchdogInspectInterval / 20)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.changed:
		case <-soon:
			g.refreshDeviceFacts(ctx)
		case <-t.C:
			g.refreshDeviceFacts(ctx)
		}
	}
}

// refreshDeviceFacts reads the facts that do not change from one feed to the next, without opening the device. If no
// watchdog is configured for this node and none is open, it reads nothing and returns false.
func (g *WatchdogGuard) refreshDeviceFacts(ctx context.Context) bool {
	want, ok := g.configuredSettings(g.state())
	if !ok && !g.watchdog.Device.Status().Open {
		return false
	}
	g.mu.Lock()
	gen := g.heldBySystemdGen
	g.mu.Unlock()
	best, list, err := g.watchdog.Device.SelectFor(want)
	virtual, systemd := g.watchdog.Device.VirtualReason(), g.watchdog.Systemd(ctx)
	d := readDrillResult(g.dir)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inspected, g.candidate, g.inspectErr, g.virtualReason, g.systemd, g.drill = true, best, err, virtual, systemd, d
	if i := slices.IndexFunc(list, func(c watchdog.Candidate) bool { return c.Path == best.Path }); i >= 0 &&
		gen == g.heldBySystemdGen {
		g.heldBySystemd = list[i].HeldBy(1) && list[i].HeldBy(os.Getpid())
	}
	return true
}

// isSystemdUnresponsive reports whether systemd failed to respond during the last inspection.
func (g *WatchdogGuard) isSystemdUnresponsive() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.systemd.Silent
}

// consumeDeferredDisarm reports whether Relax must be repeated, because it ran before the Raft log was read and
// the log has now been read. It returns true only once for each such call of Relax.
func (g *WatchdogGuard) consumeDeferredDisarm() bool {
	read := g.state().Revision != 0
	g.mu.Lock()
	defer g.mu.Unlock()
	again := g.disarmDeferred && read
	g.disarmDeferred = g.disarmDeferred && !read
	return again
}

// LocalStatus returns the watchdog status that picket doctor shows. The receiver is nil on a node that uses no
// watchdog.
func (g *WatchdogGuard) LocalStatus(s state.State) control.LocalWatchdog {
	out := control.LocalWatchdog{Mode: "off", Doubts: []string{}}
	if g == nil {
		return out
	}
	nc := s.Config.Node(g.self)
	out.Configured = nc != nil && nc.Watchdog != nil
	want, ok := g.configuredSettings(s)
	w, why, _ := g.Facts()
	h := g.watchdog.Device.Status()
	out.Wanted, out.AskedMS, out.Error = ok, want.Timeout.Milliseconds(), why
	if h.Open {
		out.Open, out.Device = true, h.Candidate.Path
		out.Nowayout = !g.watchdog.Device.CanDisarm() && !h.Candidate.Unsure
		out.TimeoutMS, out.FedMS = h.Timeout.Milliseconds(), (g.clock() - h.Fed).Milliseconds()
		out.SlowestMS = h.Slowest.Milliseconds()
	}
	g.mu.Lock()
	out.Feeds, out.Failures = g.feeds, g.feedFailures
	if out.Open {
		out.Mode = map[bool]string{true: "free", false: "granted"}[g.openAfterRelax]
	}
	g.mu.Unlock()
	if w == nil {
		return out
	}
	out.Device, out.Identity, out.Held = w.Device, w.Identity, w.Held
	out.LongestMS, out.MeasuredMS = w.Longest.Milliseconds(), w.Measured.Milliseconds()
	out.BoundMS = lease.WatchdogBound(w.Longest, s.Config.Timing.Drain, false).Milliseconds()
	for _, d := range w.Doubts {
		out.Doubts = append(out.Doubts, string(d))
	}
	return out
}
