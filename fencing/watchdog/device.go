package watchdog

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Bounds of disarming: the kernel stops a device within the close; a duplicate of the descriptor may take a
// moment to go.
const (
	disarmTimeout      = time.Second
	disarmPollInterval = 10 * time.Millisecond
)

// Settings is how the device is to be armed.
type Settings struct {
	Device     string        // a path, or Auto
	Timeout    time.Duration // whole seconds, at least one
	Pretimeout time.Duration // whole seconds below Timeout; 0 switches it off
}

// Device is this machine's watchdog as one process holds it. Arm, SetTimeout, Feed and Disarm are called by
// one goroutine; the others by anybody, and they never wait for the device.
type Device struct {
	kernel  Kernel
	selfPID int
	now     func() time.Duration // CLOCK_BOOTTIME

	mu     sync.Mutex
	handle Handle // nil: not open
	held   Held
}

// Held is what is known of a device that is open.
type Held struct {
	Open       bool
	Candidate  Candidate
	Options    uint32        // WDIOC_GETSUPPORT
	Timeout    time.Duration // read back
	Pretimeout time.Duration // read back; 0 for none, also where the driver has only others than the one asked for
	Verified   bool          // the timeout read back is the one asked for
	Fed        time.Duration // reading of the boot clock after the last feed, opening and setting included
	Feeds      uint64        // writes of this process
	Slowest    time.Duration // the longest write of this process
	// CloseDisarms says that the last write was the magic character: any close disarms it.
	CloseDisarms bool
	// Writing is the reading of the boot clock when the write that is under way began, 0 for none: a driver
	// can hang, and nobody may wait for it.
	Writing time.Duration
}

// HasMagicClose reports whether it can be disarmed, and whether a close without disarming leaves it armed.
func (h Held) HasMagicClose() bool { return h.Options&optMagicClose != 0 }

// New makes a device that is not open. now reads CLOCK_BOOTTIME; the kernel's seam is [System] in production.
func New(k Kernel, now func() time.Duration) *Device {
	return &Device{kernel: k, selfPID: os.Getpid(), now: now}
}

// Held returns what is known of the open device. It never waits for the device.
func (d *Device) Held() Held {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.held
}

// FD is the open descriptor, -1 for none. It stays the device's: whoever passes it on must not close it.
func (d *Device) FD() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handle == nil {
		return -1
	}
	return d.handle.FD()
}

// PrepareHandover is FD for a process that replaces this one: no magic character is left that it does not know of. It is called
// when nobody feeds the device any more.
func (d *Device) PrepareHandover() int {
	if err := d.clearMagic(); err != nil {
		return -1 // closed with this process, it is disarmed
	}
	return d.FD()
}

// Select lists the machine's devices and chooses, opening none.
func (d *Device) Select(want string) (Candidate, []Candidate, error) {
	return d.SelectFor(Settings{Device: want})
}

// SelectFor is Look for a device that is to take a timeout.
func (d *Device) SelectFor(s Settings) (Candidate, []Candidate, error) {
	list, err := d.kernel.Look()
	if err != nil {
		return Candidate{}, nil, err
	}
	if h := d.Held(); h.Open {
		return h.Candidate, list, nil
	}
	c, err := chooseForSettings(s, list, d.selfPID)
	return c, list, err
}

// VirtualReason says why this machine counts as virtual, "" for bare metal.
func (d *Device) VirtualReason() string { return d.kernel.Virtual().Reason() }

// Adopt takes over a descriptor that an earlier process of this boot opened, or PID 1 kept. Nothing is fed.
func (d *Device) Adopt(fd int) error {
	h, err := d.kernel.Adopt(fd)
	if err != nil {
		return err
	}
	identity, options, err := h.Info()
	if err != nil {
		return fmt.Errorf("cannot identify the inherited watchdog: %w", err)
	}
	got, err := h.Timeout()
	if err != nil {
		return fmt.Errorf("cannot read the timeout of the inherited watchdog: %w", err)
	}
	c := Candidate{Identity: identity, Options: options, HasOptions: true}
	if list, err := d.kernel.Look(); err == nil {
		for _, x := range list {
			if x.HeldBy(d.selfPID) {
				c = x
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.handle = h
	d.held = Held{Open: true, Candidate: c, Options: options, Timeout: time.Duration(got) * time.Second, Fed: d.now()}
	return nil
}

// Arm makes sure that the device is open, its timeout is the one asked for, and it runs. Opening and setting feed most
// devices, but ipmi_watchdog begins with the first write, so one is made. If it was open with the right timeout already
// nothing is done. On an error it may be open and armed with another timeout; Held tells. It is never closed here: only
// the caller knows what may be running, and disarms it or lets it run out.
func (d *Device) Arm(s Settings) error {
	if h := d.Held(); h.Open && h.Timeout == s.Timeout {
		d.markVerified()
		return d.clearMagic()
	}
	if err := d.Open(s); err != nil {
		return err
	}
	if err := d.SetTimeout(s); err != nil {
		return err
	}
	return d.Feed()
}

// Open makes sure that the device is open and leaves its timeout as it is, which Held then tells. Opening feeds
// it once; where it is open already nothing is done, unless a close would disarm it.
func (d *Device) Open(s Settings) error {
	if d.Held().Open {
		return d.clearMagic()
	}
	return d.chooseAndOpen(s)
}

// clearMagic takes an earlier magic character back.
func (d *Device) clearMagic() error {
	if d.Held().CloseDisarms {
		return d.Feed()
	}
	return nil
}

func (d *Device) markVerified() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held.Verified = true
}

func (d *Device) chooseAndOpen(s Settings) error {
	list, err := d.kernel.Look()
	if err != nil {
		return err
	}
	c, err := chooseForSettings(s, list, d.selfPID)
	if err != nil {
		return err
	}
	if err := c.CheckUsable(s.Timeout, d.selfPID); err != nil {
		return err
	}
	h, err := d.kernel.Open(c.Path)
	switch {
	case errors.Is(err, unix.EBUSY):
		return busyError(c.Path, c.firstHolder())
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return fmt.Errorf("cannot open %s: %w: the systemd unit must allow the device (DeviceAllow=, which DevicePolicy=closed requires)",
			c.Path, err)
	case err != nil:
		return fmt.Errorf("cannot open %s: %w: check that its driver is loaded and working (see dmesg)", c.Path, err)
	}
	d.mu.Lock()
	d.handle, d.held = h, Held{Open: true, Candidate: c, Fed: d.now()}
	d.mu.Unlock()
	identity, options, err := h.Info()
	if err != nil {
		return fmt.Errorf("%s does not report its identity (WDIOC_GETSUPPORT): %w", c.Path, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.Identity == "" {
		d.held.Candidate.Identity = identity
	}
	d.held.Options = options
	got, err := h.Timeout()
	if err != nil {
		return fmt.Errorf("%s does not report its timeout (WDIOC_GETTIMEOUT): %w", c.Path, err)
	}
	d.held.Timeout = time.Duration(got) * time.Second
	if options&optAlarmOnly != 0 {
		return fmt.Errorf("%s cannot be used for fencing: it only raises an alarm and does not reset the machine", d.held.Candidate.Describe())
	}
	return nil
}

// SetTimeout sets the timeout of the open device and reads it back. It counts as a feed, whatever comes of it.
func (d *Device) SetTimeout(s Settings) error {
	d.mu.Lock()
	h, path, options := d.handle, d.held.Candidate.Path, d.held.Options
	if h == nil {
		d.mu.Unlock()
		return errors.New("the watchdog is not open")
	}
	d.held.Verified, d.held.Writing = false, d.now()
	d.mu.Unlock()
	err := applyTimeouts(h, path, options, s)
	pre := time.Duration(0)
	if err == nil {
		pre, err = verifyPretimeout(h, s.Pretimeout)
	}
	got, rerr := h.Timeout()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held.Fed, d.held.Writing = d.now(), 0
	if rerr != nil {
		return errors.Join(err, fmt.Errorf("cannot read back the timeout of %s: %w", path, rerr))
	}
	d.held.Timeout = time.Duration(got) * time.Second
	if err != nil {
		return err
	}
	if d.held.Timeout != s.Timeout {
		return fmt.Errorf("%s was asked for a timeout of %v but set %v: choose a timing profile whose timeout the device supports, "+
			"or another device", path, s.Timeout, d.held.Timeout)
	}
	d.held.Verified, d.held.Pretimeout = true, pre
	return nil
}

// applyTimeouts sets pre-timeout and timeout. A pre-timeout that nobody asked for is taken away: with the governor panic
// it would keep softdog from resetting the machine.
func applyTimeouts(h Handle, path string, options uint32, s Settings) error {
	if options&optSetTimeout == 0 {
		if now, err := h.Timeout(); err == nil && time.Duration(now)*time.Second == s.Timeout {
			return nil
		}
		return fmt.Errorf("the driver of %s cannot change the timeout at run time: set it to %v with the driver's module parameter",
			path, s.Timeout)
	}
	if s.Pretimeout > 0 && options&optPretimeout == 0 {
		return fmt.Errorf("%s does not support a pre-timeout: remove the pre-timeout from the cluster configuration", path)
	}
	if options&optPretimeout != 0 {
		if err := h.SetPretimeout(0); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("cannot disable the pre-timeout of %s: %w", path, err)
		}
	}
	if err := h.SetTimeout(int(s.Timeout / time.Second)); err != nil {
		return fmt.Errorf("%s does not support a timeout of %v: %w: choose another timing profile or another device", path, s.Timeout, err)
	}
	if s.Pretimeout > 0 {
		if err := h.SetPretimeout(int(s.Pretimeout / time.Second)); err != nil {
			return fmt.Errorf("%s does not support a pre-timeout of %v: %w", path, s.Pretimeout, err)
		}
	}
	return nil
}

// verifyPretimeout is the pre-timeout as read back. One that the driver has rounded is switched off: hpwdt makes 9 s of
// any (hpwdt_set_pretimeout), and a machine that is fed every few seconds would panic between two feeds.
func verifyPretimeout(h Handle, want time.Duration) (time.Duration, error) {
	if want == 0 {
		return 0, nil
	}
	if got, err := h.Pretimeout(); err == nil && time.Duration(got)*time.Second == want {
		return want, nil
	}
	return 0, h.SetPretimeout(0)
}

// Feed writes one byte, which starts the time anew. The driver may make it wait; Held().Writing tells since when.
func (d *Device) Feed() error { return d.write(0) } // anything but V

// FeedDisarming feeds the device and lets any close disarm it, also the end of this process. It is for a device that
// guards nothing and stays open because nothing can tell whether a close has stopped it.
func (d *Device) FeedDisarming() error { return d.write('V') }

func (d *Device) write(b byte) error {
	d.mu.Lock()
	h := d.handle
	if h == nil {
		d.mu.Unlock()
		return errors.New("cannot feed the watchdog because it is not open")
	}
	began := d.now()
	d.held.Writing, d.held.CloseDisarms = began, d.held.CloseDisarms || b == 'V'
	d.mu.Unlock()
	n, err := h.Write([]byte{b})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held.Writing = 0
	if err == nil && n != 1 {
		err = errors.New("nothing was written")
	}
	if err != nil {
		return fmt.Errorf("cannot feed the watchdog %s: %w", d.held.Candidate.Path, err)
	}
	d.held.Fed, d.held.CloseDisarms = d.now(), b == 'V'
	d.held.Feeds++
	d.held.Slowest = max(d.held.Slowest, d.held.Fed-began)
	return nil
}

// CanDisarm reports whether the open device can be disarmed, and be seen to be: the driver knows the magic close, and
// nowayout is known not to be set.
func (d *Device) CanDisarm() bool {
	h := d.Held()
	return h.Open && h.HasMagicClose() && !h.Candidate.Nowayout && !h.Candidate.Unsure
}

// Disarm writes V, closes the device and sees that the kernel has stopped it. alone is asked first where it is
// given: it must see to it that no other process has a duplicate, or the device stays open and unfed. On an
// error before the close the device is still open and armed.
func (d *Device) Disarm(closeDuplicates func() error) error {
	if h := d.Held(); h.Candidate.Unsure {
		return fmt.Errorf("%s does not report whether closing it stops the timer, "+
			"so it stays open and is fed for as long as this process runs", h.Candidate.Path)
	}
	if !d.CanDisarm() {
		return fmt.Errorf("%s cannot be disarmed (nowayout, or a driver without magic close support): "+
			"it is fed for as long as this process runs, and then resets the machine", d.Held().Candidate.Path)
	}
	if closeDuplicates != nil {
		if err := closeDuplicates(); err != nil {
			return err
		}
	}
	d.mu.Lock()
	h, path, reportsState := d.handle, d.held.Candidate.Path, d.held.Candidate.State != ""
	d.mu.Unlock()
	if n, err := h.Write([]byte{'V'}); err != nil || n != 1 {
		return fmt.Errorf("%s could not be disarmed: %w", path, errors.Join(err, unix.EIO))
	}
	err := h.Close()
	d.mu.Lock()
	d.handle, d.held = nil, Held{}
	d.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s could not be closed: %w", path, err)
	}
	for until := d.now() + disarmTimeout; ; time.Sleep(disarmPollInterval) {
		switch state := d.kernel.State(path); {
		case state == "inactive" || !reportsState && state == "":
			return nil
		case d.now() >= until:
			return fmt.Errorf("%s is still %s after the magic close: it will reset this machine when its timer expires", path, state)
		}
	}
}
