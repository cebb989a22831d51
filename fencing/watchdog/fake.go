package watchdog

import (
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Fake is a Kernel for tests with one watchdog that behaves like drivers/watchdog/watchdog_dev.c. Opening the
// device, setting its timeout and an unclean close all feed it, and a magic close stops it. If it is not fed in
// time, [Fake.HasReset] reports true.
type Fake struct {
	mu sync.Mutex

	// Candidate is the device that Look lists. If its Path is empty, there is no device.
	Candidate Candidate
	// Options are the option bits that the open device reports.
	Options uint32
	// Takes maps a requested timeout to the one that the driver sets instead, in seconds. Other timeouts are
	// set as requested.
	Takes map[int]int
	// Early is the only pre-timeout that the driver supports, in seconds. If it is 0, the driver supports any.
	Early int
	// Machine is the result of Virtual.
	Machine Virtual
	// Mute makes the kernel withhold whether the device is running.
	Mute bool
	// OpenErr, InfoErr, SetErr, WriteErr and CloseErr, if set, are returned by Open, Info, SetTimeout, Write
	// and Close.
	OpenErr, InfoErr, SetErr, WriteErr, CloseErr error
	// Stall, if set, is called before each write with no lock held. It simulates a driver that hangs.
	Stall func()
	// Looked, if set, is called at the start of [Fake.Look].
	Looked func()
	// Now reads the machine's clock.
	Now func() time.Duration

	open         bool
	duplicates   int // number of duplicates of the descriptor in other processes
	magicWritten bool
	running      bool
	timeout      int
	pretimeout   int
	lastFed      time.Duration
	opens        int
	calls        []string
}

// NewFake returns a Fake for a bare-metal machine whose watchdog supports every feature. now is its clock.
func NewFake(now func() time.Duration) *Fake {
	return &Fake{
		Now:       now,
		Options:   optSetTimeout | optMagicClose | optKeepalive | optPretimeout,
		timeout:   60,
		Candidate: Candidate{Path: firstDevicePath, Identity: "iTCO_wdt", Driver: "iTCO_wdt", Bus: "platform", State: "inactive", Timeout: time.Minute},
	}
}

// HasReset reports whether the watchdog has expired and reset the machine.
func (f *Fake) HasReset() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasResetLocked()
}

func (f *Fake) hasResetLocked() bool {
	return f.running && f.Now()-f.lastFed > time.Duration(f.timeout)*time.Second
}

// Calls returns the operations on the device, in order. Each is one of "open", "set DURATION", "pre DURATION",
// "feed", "V", "close" and "unclean".
func (f *Fake) Calls() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// Running reports whether the timer is running.
func (f *Fake) Running() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running
}

// SimulateProcessExit simulates the exit of the process that has the device open. That closes the device, unless another
// process holds a duplicate of the descriptor.
func (f *Fake) SimulateProcessExit() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open && f.duplicates == 0 {
		f.release()
	}
}

// SetDuplicateHeld sets whether another process, such as PID 1, holds a duplicate of the descriptor.
func (f *Fake) SetDuplicateHeld(held bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.duplicates = 0
	if held {
		f.duplicates = 1
	}
}

// SetHolders sets the processes that Look reports as having the device open.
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

// release models the kernel's watchdog_release.
func (f *Fake) release() {
	f.open = false
	if (f.magicWritten || f.Options&optMagicClose == 0) && !f.Candidate.Nowayout {
		f.calls, f.running = append(f.calls, "close"), false
		return
	}
	f.calls = append(f.calls, "unclean")
	f.ping()
}

// Look returns the fake's device, if it has one.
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

// State returns the state of the fake's device, whatever the path.
func (f *Fake) State(string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state()
}

// Virtual returns f.Machine.
func (f *Fake) Virtual() Virtual { return f.Machine }

// Open opens and starts the fake's device, whatever the path.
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

// Adopt returns a handle for the device, which must already be open.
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
	h.f.magicWritten = slices.Contains(b, 'V') // Each write cancels an earlier magic character.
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
