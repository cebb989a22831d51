package lease

import "time"

// Mode determines when a watchdog may be fed.
type Mode int

// Modes of a Feeder.
const (
	// ModeOff means that the device is not open and is never fed.
	ModeOff Mode = iota
	// ModeFree means that the node has verified that no resource is running, so the watchdog may be fed at any
	// time.
	ModeFree
	// ModeGranted means that resources may be running, so the watchdog is fed only on lease grants.
	ModeGranted
)

// String returns the name of the mode for log messages.
func (m Mode) String() string {
	return [...]string{"off", "free", "granted"}[m]
}

// Feeder decides when a watchdog may be fed (rules 7 and 13). It belongs to the loop that writes to the device.
// That loop must call MayFeed immediately before each write, and RecordFeed immediately after it. The zero
// value is in ModeOff. A Feeder is not safe for concurrent use.
//
// The kernel also feeds the watchdog when the device is opened, when its timeout is set, and when it is closed
// without the magic character. A process that may find resources running must therefore open the device only in
// place of the feed for one of its own lease grants, and must not change the timeout on the same grant.
type Feeder struct {
	mode Mode
	// grantedSince is the time after which only lease grants have fed the watchdog.
	grantedSince time.Duration
	// lastFeedAt is the latest time at which the device may have been fed. It is read after the write has
	// returned.
	lastFeedAt time.Duration
	hasFed     bool // lastFeedAt is valid
}

// Mode returns the current mode.
func (f *Feeder) Mode() Mode { return f.mode }

// GrantedModeSince returns the time after which only lease grants have fed the watchdog, or false if the mode is
// not ModeGranted. A start requires a lease whose renewal was sent after that time (rule 7).
func (f *Feeder) GrantedModeSince() (time.Duration, bool) {
	return f.grantedSince, f.mode == ModeGranted
}

// EnterFreeMode switches to ModeFree. The caller must have verified that no resource is running, and must read
// now after any operation on the device that the switch required.
func (f *Feeder) EnterFreeMode(now time.Duration) {
	f.mode = ModeFree
	f.advanceLastFeed(now)
}

// EnterGrantedMode switches to ModeGranted, in which only lease grants feed the watchdog. The caller must read
// now after it has opened the device and has set and read back the timeout, because those operations count as
// feeds. EnterGrantedMode does nothing if the mode is already ModeGranted.
func (f *Feeder) EnterGrantedMode(now time.Duration) {
	if f.mode == ModeGranted {
		return
	}
	f.mode, f.grantedSince = ModeGranted, now
	f.advanceLastFeed(now)
}

// InheritOpenDevice switches to ModeGranted for a device that an earlier process of this boot left open. now is the time
// at which this process started, because the earlier process may have fed the watchdog at any time until then.
func (f *Feeder) InheritOpenDevice(now time.Duration) { f.EnterGrantedMode(now) }

// Close switches to ModeOff. Afterward, the caller may only disarm and close the device, or exit.
func (f *Feeder) Close() { *f = Feeder{} }

// MayFeed reports whether the lease grant for a renewal that was sent at the given time may feed the watchdog.
// That requires the renewal to have been sent after every earlier feed. The running timer was then started
// before the renewal was sent, so it expires at most one timeout after that moment, however long this process
// is paused between the grant and the write.
func (f *Feeder) MayFeed(sent time.Duration) bool {
	return f.mode == ModeGranted && f.hasFed && sent > f.lastFeedAt
}

// MayFeedFreely reports whether the watchdog may be fed without a lease grant.
func (f *Feeder) MayFeedFreely() bool { return f.mode == ModeFree }

// RecordFeed records a write to the device, whether or not it succeeded. The caller must read now after the
// write has returned. With an earlier reading, a renewal that was sent before the feed could appear to be newer
// than it.
func (f *Feeder) RecordFeed(now time.Duration) { f.advanceLastFeed(now) }

func (f *Feeder) advanceLastFeed(now time.Duration) {
	if !f.hasFed || now > f.lastFeedAt {
		f.lastFeedAt, f.hasFed = now, true
	}
}
