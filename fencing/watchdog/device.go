package watchdog

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Disarm polls the device's state every disarmPollInterval for at most disarmTimeout. The kernel stops the
// device during the last close, but a duplicate of the descriptor may take a moment to be closed.
const (
	disarmTimeout      = time.Second
	disarmPollInterval = 10 * time.Millisecond
)

// Settings specifies which device to arm and with which timeouts.
type Settings struct {
	Device     string        // device path, or Auto
	Timeout    time.Duration // whole seconds, at least one
	Pretimeout time.Duration // whole seconds, less than Timeout; 0 disables it
}

// Device is one process's access to this machine's watchdog. The methods that open, configure, feed or disarm
// it can block in the driver and must be called from a single goroutine. The other methods may be called from
// any goroutine and never wait for the driver.
type Device struct {
	kernel  Kernel
	selfPID int
	now     func() time.Duration // reads CLOCK_BOOTTIME

	mu     sync.Mutex
	handle Handle // nil if the device is not open
	held   Held
}

// Held is a snapshot of the state of an open Device. It is zero if the device is not open.
type Held struct {
	Open       bool
	Candidate  Candidate
	Options    uint32        // option bits from WDIOC_GETSUPPORT
	Timeout    time.Duration // as read back from the driver
	Pretimeout time.Duration // as read back; 0 if disabled, or if the driver does not support the requested value
	Verified   bool          // whether Timeout is the requested timeout
	Fed        time.Duration // boot clock after the last feed; opening and setting the timeout count as feeds
	Feeds      uint64        // number of writes by this process
	Slowest    time.Duration // duration of this process's slowest write
	// CloseDisarms means that the last write was the magic character, so that any close disarms the device.
	CloseDisarms bool
	// Writing is the boot clock reading at which the write or timeout change in progress began, or 0 if there
	// is none. It lets other goroutines detect a hung driver without waiting for it.
	Writing time.Duration
}

// HasMagicClose reports whether the driver supports magic close, which means that a close disarms the device
// only after the magic character has been written.
func (h Held) HasMagicClose() bool { return h.Options&optMagicClose != 0 }

// New returns a Device that is not open yet. In production, k is [System]. now must read CLOCK_BOOTTIME.
func New(k Kernel, now func() time.Duration) *Device {
	return &Device{kernel: k, selfPID: os.Getpid(), now: now}
}

// Status returns the current state of the device. It never waits for the driver.
func (d *Device) Status() Held {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.held
}

// FD returns the open descriptor, or -1 if there is none. The Device still owns the descriptor, so the caller
// must not close it.
func (d *Device) FD() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handle == nil {
		return -1
	}
	return d.handle.FD()
}

// PrepareHandover returns the descriptor to pass to a process that replaces this one, or -1 if there is none to
// pass. It first cancels a pending magic character, which the successor would not know about. Call it only
// after all feeding has stopped.
func (d *Device) PrepareHandover() int {
	if err := d.clearMagic(); err != nil {
		return -1 // The magic character is still pending, so the device is disarmed when this process closes it.
	}
	return d.FD()
}

// Select is like [Device.SelectFor] without a required timeout. want is a device path or [Auto].
func (d *Device) Select(want string) (Candidate, []Candidate, error) {
	return d.SelectFor(Settings{Device: want})
}

// SelectFor returns the device to use for s, and the list of all of the machine's devices. If a device is
// already open, it is the one returned. SelectFor does not open any device.
func (d *Device) SelectFor(s Settings) (Candidate, []Candidate, error) {
	list, err := d.kernel.Look()
	if err != nil {
		return Candidate{}, nil, err
	}
	if h := d.Status(); h.Open {
		return h.Candidate, list, nil
	}
	c, err := chooseForSettings(s, list, d.selfPID)
	return c, list, err
}

// VirtualReason returns the evidence that this machine is virtual, or "" on bare metal.
func (d *Device) VirtualReason() string { return d.kernel.Virtual().Reason() }

// Adopt takes over a descriptor that an earlier process of this boot opened or that PID 1 has kept open. It
// does not feed the device.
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

// Arm ensures that the device is open, has the requested timeout and is running. Opening the device and setting
// its timeout start most drivers, but ipmi_watchdog starts only with the first write, so Arm also feeds it. If
// the device is already open with the requested timeout, Arm only cancels a pending magic character.
//
// After an error, the device may be open and running with a different timeout; see [Device.Status]. Arm never
// closes it, because only the caller knows what may be running and can decide whether to disarm the device or
// let it expire.
func (d *Device) Arm(s Settings) error {
	if h := d.Status(); h.Open && h.Timeout == s.Timeout {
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

// Open ensures that the device is open, without changing its timeout, which [Device.Status] then reports. Opening
// feeds the device once. If it is already open, Open only cancels a pending magic character.
func (d *Device) Open(s Settings) error {
	if d.Status().Open {
		return d.clearMagic()
	}
	return d.chooseAndOpen(s)
}

// clearMagic cancels a pending magic character by feeding the device.
func (d *Device) clearMagic() error {
	if d.Status().CloseDisarms {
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
	got, err := h.Timeout() // The driver may hang, so d.mu must not be held.
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.Identity == "" {
		d.held.Candidate.Identity = identity
	}
	d.held.Options = options
	if err != nil {
		return fmt.Errorf("%s does not report its timeout (WDIOC_GETTIMEOUT): %w", c.Path, err)
	}
	d.held.Timeout = time.Duration(got) * time.Second
	if options&optAlarmOnly != 0 {
		return fmt.Errorf("%s cannot be used for fencing: it only raises an alarm and does not reset the machine", d.held.Candidate.Describe())
	}
	return nil
}

// SetTimeout sets the timeout and pre-timeout of the open device and reads them back. It returns an error if
// the driver chose a different timeout. The call counts as a feed even if it fails.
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

// applyTimeouts sets the timeout and the pre-timeout. It disables a pre-timeout that was not requested, because
// with the "panic" governor it would keep softdog from resetting the machine.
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

// verifyPretimeout reads back the pre-timeout and returns the value in effect. It disables a pre-timeout that
// the driver has rounded. For example, hpwdt turns any value into 9 s (see hpwdt_set_pretimeout), and a machine
// that is fed every few seconds would then panic between two feeds.
func verifyPretimeout(h Handle, want time.Duration) (time.Duration, error) {
	if want == 0 {
		return 0, nil
	}
	if got, err := h.Pretimeout(); err == nil && time.Duration(got)*time.Second == want {
		return want, nil
	}
	return 0, h.SetPretimeout(0)
}

// Feed restarts the timer by writing one byte. The write may block in the driver, in which case Held.Writing
// shows when it began.
func (d *Device) Feed() error { return d.write(0) } // any byte other than 'V'

// FeedWithMagicChar feeds the device with the magic character, so that any close disarms it, including the exit of
// this process. It is meant for a device that currently protects nothing, but stays open because there is no
// way to verify that a close has stopped it.
func (d *Device) FeedWithMagicChar() error { return d.write('V') }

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

// CanDisarm reports whether the device is open and can be verifiably disarmed: the driver supports magic close,
// and nowayout is known to be off.
func (d *Device) CanDisarm() bool {
	h := d.Status()
	return h.Open && h.HasMagicClose() && !h.Candidate.Nowayout && !h.Candidate.Unsure
}

// Disarm writes the magic character, closes the device and verifies that the kernel has stopped it. If
// closeDuplicates is not nil, Disarm calls it first. It must ensure that no other process holds a duplicate of
// the descriptor, because the device would otherwise stay open without being fed. If Disarm fails before the
// close, the device is still open and armed.
func (d *Device) Disarm(closeDuplicates func() error) error {
	if h := d.Status(); h.Candidate.Unsure {
		return fmt.Errorf("%s does not report whether closing it stops the timer, "+
			"so it stays open and is fed for as long as this process runs", h.Candidate.Path)
	}
	if !d.CanDisarm() {
		return fmt.Errorf("%s cannot be disarmed (nowayout, or a driver without magic close support): "+
			"it is fed for as long as this process runs, and then resets the machine", d.Status().Candidate.Path)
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
