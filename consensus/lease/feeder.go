package lease

import "time"

// Mode is what the feeding loop of a watchdog goes by.
type Mode int

// The modes of a Feeder.
const (
	// ModeOff: the device is not open; nothing is fed.
	ModeOff Mode = iota
	// ModeFree: nothing runs on this machine, verified; the watchdog is fed as often as it likes.
	ModeFree
	// ModeGranted: something may run; the watchdog is fed for grants only.
	ModeGranted
)

// String returns the mode's word for logs.
func (m Mode) String() string {
	return [...]string{"off", "free", "granted"}[m]
}

// Feeder is the rule by which a watchdog is fed (rules 7 and 13). Its mode is the one
// variable of the feeding loop: whoever writes to the device asks MayFeed immediately before each write, in
// that very loop, and tells Fed immediately after it. The zero value is a device that is not open. It is not
// safe for concurrent use.
//
// Opening the device, setting its timeout and closing it uncleanly all count as feeding it: the kernel pings
// the hardware each time. So a process that may find something running opens the device in place of the
// feeding for a grant of its own (Open), and changes no timeout in the same breath.
type Feeder struct {
	mode Mode
	// grantedSince is the reading after which nothing but a grant has fed.
	grantedSince time.Duration
	// lastFeedAt is the newest reading at which the device may have been fed: taken after the write returned.
	lastFeedAt time.Duration
	hasFed     bool // it was fed at all
}

// Mode returns the mode.
func (f *Feeder) Mode() Mode { return f.mode }

// GrantedSince returns the reading after which nothing but a grant has fed the watchdog, and false outside of the
// mode Granted. A start needs a grant whose renewal was sent after it (rule 7).
func (f *Feeder) GrantedSince() (time.Duration, bool) { return f.grantedSince, f.mode == ModeGranted }

// EnterFreeMode takes the device into the mode Free: nothing runs, verified. now is read after whatever was done to
// the device for it.
func (f *Feeder) EnterFreeMode(now time.Duration) {
	f.mode = ModeFree
	f.advanceLastFeed(now)
}

// EnterGrantedMode takes the device into the mode Granted: from now on only grants feed it. now is read after the device
// was opened and its timeout was set and read back, which count as feeding it. Where the mode is Granted
// already nothing changes.
func (f *Feeder) EnterGrantedMode(now time.Duration) {
	if f.mode == ModeGranted {
		return
	}
	f.mode, f.grantedSince = ModeGranted, now
	f.advanceLastFeed(now)
}

// Inherit begins in the mode Granted with a device that an earlier process of this boot left open. That
// process may have fed it at any time up to now, when this one started.
func (f *Feeder) Inherit(now time.Duration) { f.EnterGrantedMode(now) }

// Close takes the device into the mode Off. Only a close that disarms, or the end of the process, may follow.
func (f *Feeder) Close() { *f = Feeder{} }

// MayFeed reports whether the grant of a renewal sent at that reading may feed the watchdog: it was sent
// after everything that has fed it so far. Then the timer that runs was started before the sending, and so
// ends at most one timeout after it, however long this process stood still between the grant and the write.
func (f *Feeder) MayFeed(sent time.Duration) bool {
	return f.mode == ModeGranted && f.hasFed && sent > f.lastFeedAt
}

// MayFeedFreely reports whether the loop may feed without a grant.
func (f *Feeder) MayFeedFreely() bool { return f.mode == ModeFree }

// RecordFeed tells that the device was written to. now is read after the write returned: a reading before it could
// let a grant pass for newer than a feeding that it is older than.
func (f *Feeder) RecordFeed(now time.Duration) { f.advanceLastFeed(now) }

func (f *Feeder) advanceLastFeed(now time.Duration) {
	if !f.hasFed || now > f.lastFeedAt {
		f.lastFeedAt, f.hasFed = now, true
	}
}

// LeaseStart returns when the newest granted renewal of the streak was sent, and false while none was granted.
func (o *Owner) LeaseStart() (time.Duration, bool) { return o.granted.at, o.granted.k != 0 }
