package watchdog

import (
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Fake is a kernel with one watchdog, for tests: it behaves as drivers/watchdog/watchdog_dev.c does. Opening,
// setting and an unclean close feed; a magic close stops it; a machine that is not fed in time is Dead.
type Fake struct {
	mu sync.Mutex

	// What it shows. Takes maps a timeout that is asked for to the one that the driver takes; missing: the same.
	Candidate Candidate
	Options   uint32
	Takes     map[int]int
	// Early is the only pre-timeout that the driver has, in seconds; 0: any.
	Early   int
	Machine Virtual
	// Mute makes it a kernel that does not tell whether the device runs.
	Mute bool
	// Errors that its calls give.
	OpenErr, InfoErr, SetErr, WriteErr, CloseErr error
	// Stall is called before each write, with nothing locked: a driver that hangs.
	Stall func()
	// Looked is called by each Look.
	Looked func()
	// Now is the clock of the machine.
	Now func() time.Duration

	open         bool
	duplicates   int // duplicates of the descriptor that another process holds
	magicWritten bool
	running      bool
	timeout      int
	pretimeout   int
	lastFed      time.Duration
	opens        int
	calls        []string
}

// NewFake makes a fake of bare metal with a device that knows everything. now is its clock.
func NewFake(now func() time.Duration) *Fake {
	return &Fake{
		Now:       now,
		Options:   optSetTimeout | optMagicClose | optKeepalive | optPretimeout,
		timeout:   60,
		Candidate: Candidate{Path: firstDevicePath, Identity: "iTCO_wdt", Driver: "iTCO_wdt", Bus: "platform", State: "inactive", Timeout: time.Minute},
	}
}

// HasReset reports whether the watchdog has reset the machine.
func (f *Fake) HasReset() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasResetLocked()
}

func (f *Fake) hasResetLocked() bool {
	return f.running && f.Now()-f.lastFed > time.Duration(f.timeout)*time.Second
}

// Calls returns what was done to the device, in order: open, set N, pre N, feed, V, close, unclean.
func (f *Fake) Calls() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// Running reports whether the timer runs.
func (f *Fake) Running() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running
}

// Kill is the end of the process that holds the device: an unclean close, unless PID 1 has a duplicate.
func (f *Fake) Kill() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open && f.duplicates == 0 {
		f.release()
	}
}

// SetDuplicateHeld makes another process hold a duplicate of the descriptor, or let go of it.
func (f *Fake) SetDuplicateHeld(held bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.duplicates = 0
	if held {
		f.duplicates = 1
	}
}

// SetHolders says who is seen to have the device open.
func (f *Fake) SetHolders(p ...Process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Candidate.Holders = p
}

func (f *Fake) ping() {
	if !f.hasResetLocked() {
		f.lastFed = f.Now()
	}
}

// release is watchdog_release().
func (f *Fake) release() {
	f.open = false
	if (f.magicWritten || f.Options&optMagicClose == 0) && !f.Candidate.Nowayout {
		f.calls, f.running = append(f.calls, "close"), false
		return
	}
	f.calls = append(f.calls, "unclean")
	f.ping()
}

// Look returns the one candidate.
func (f *Fake) Look() ([]Candidate, error) {
	if f.Looked != nil {
		f.Looked()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Candidate.Path == "" {
		return nil, nil
	}
	c := f.Candidate
	c.State, c.Timeout = f.state(), time.Duration(f.timeout)*time.Second
	return []Candidate{c}, nil
}

func (f *Fake) state() string {
	if f.Mute {
		return ""
	}
	if f.running {
		return "active"
	}
	return "inactive"
}

// State is the one device's.
func (f *Fake) State(string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state()
}

// Virtual returns Machine.
func (f *Fake) Virtual() Virtual { return f.Machine }

// Open opens the device.
func (f *Fake) Open(string) (Handle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.OpenErr != nil {
		return nil, f.OpenErr
	}
	if f.open {
		return nil, unix.EBUSY
	}
	f.open, f.magicWritten, f.running = true, false, true
	f.opens++
	f.calls = append(f.calls, "open")
	f.lastFed = f.Now()
	return fakeHandle{f}, nil
}

// Adopt takes over the open device.
func (f *Fake) Adopt(int) (Handle, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.open {
		return nil, unix.EBADF
	}
	return fakeHandle{f}, nil
}

type fakeHandle struct{ f *Fake }

func (h fakeHandle) Info() (string, uint32, error) {
	return h.f.Candidate.Identity, h.f.Options, h.f.InfoErr
}

func (h fakeHandle) SetTimeout(s int) error {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	if h.f.SetErr != nil {
		return h.f.SetErr
	}
	if t, ok := h.f.Takes[s]; ok {
		s = t
	}
	if h.f.hasResetLocked() {
		return unix.EIO
	}
	h.f.calls = append(h.f.calls, "set "+(time.Duration(s)*time.Second).String())
	h.f.timeout = s
	h.f.ping()
	return nil
}

func (h fakeHandle) Timeout() (int, error) {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	return h.f.timeout, nil
}

func (h fakeHandle) SetPretimeout(s int) error {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	h.f.calls = append(h.f.calls, "pre "+(time.Duration(s)*time.Second).String())
	if h.f.pretimeout = s; s > 0 && h.f.Early > 0 {
		h.f.pretimeout = h.f.Early
	}
	return nil
}

func (h fakeHandle) Pretimeout() (int, error) {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	return h.f.pretimeout, nil
}

func (h fakeHandle) Write(b []byte) (int, error) {
	h.f.mu.Lock()
	stall := h.f.Stall
	h.f.mu.Unlock()
	if stall != nil {
		stall()
	}
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	if h.f.WriteErr != nil {
		return 0, h.f.WriteErr
	}
	h.f.magicWritten = slices.Contains(b, 'V') // each write takes an earlier V back
	if h.f.magicWritten {
		h.f.calls = append(h.f.calls, "V")
	} else {
		h.f.calls = append(h.f.calls, "feed")
	}
	h.f.ping()
	return len(b), nil
}

func (h fakeHandle) Close() error {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	if h.f.CloseErr != nil {
		return h.f.CloseErr
	}
	if h.f.open && h.f.duplicates == 0 {
		h.f.release()
	}
	return nil
}

func (h fakeHandle) FD() int { return 3 }
