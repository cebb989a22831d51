// Package watchdog controls the machine's hardware watchdog. It discovers and ranks the devices, opens one,
// sets and verifies its timeout, feeds it on request, and disarms it. To feed a watchdog is to restart its
// timer; package consensus/lease decides when to do so.
//
// The package follows Documentation/watchdog/watchdog-api.rst and drivers/watchdog/watchdog_dev.c in the Linux
// kernel.
package watchdog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Auto is the device name that makes this package choose the best of the machine's devices.
const Auto = "auto"

// Option bits, as reported by WDIOC_GETSUPPORT and sysfs (include/uapi/linux/watchdog.h).
const (
	optAlarmOnly  = 0x0400 // the device only raises an alarm and does not reset the machine
	optSetTimeout = 0x0080
	optMagicClose = 0x0100
	optPretimeout = 0x0200
	optKeepalive  = 0x8000
)

// Candidate describes a watchdog device, mostly from sysfs (Documentation/ABI/testing/sysfs-class-watchdog).
// The information is gathered without opening the device, because opening a watchdog starts it.
type Candidate struct {
	Path     string   // for example, /dev/watchdog0
	Links    []string // symbolic links to Path in /dev, as created by udev rules
	Identity string   // name reported by the driver; "" without CONFIG_WATCHDOG_SYSFS
	Driver   string   // driver of the parent device, such as iTCO_wdt; "" if none, as for softdog
	Bus      string   // for example, pci or platform; "" if none
	// State is "active" if the device is open or was closed without being disarmed, "inactive" if it is not,
	// and "" if the state is unknown.
	State string
	// Timeout is the current timeout. Least and Longest are the minimum and maximum that the driver accepts, or
	// 0 if unknown.
	Timeout, Least, Longest time.Duration
	Pretimeout              time.Duration
	Nowayout                bool // the device cannot be disarmed once it has been opened
	// Unsure means that there is no way to tell whether a magic close stops the device, because neither sysfs
	// nor a driver parameter shows it.
	Unsure     bool
	Options    uint32
	HasOptions bool   // whether Options is valid (Linux 6.1 and later)
	BootStatus string // the driver's code for the cause of the last reset; "0" if it reports none
	// Harmless explains why the device would not reset the machine when it expires. It is "" if no such reason
	// is known.
	Harmless string
	// Holders lists the visible processes that have the device open, sorted by PID.
	Holders []Process
}

// Process identifies a process that has a device open. A PID of 0 means no process.
type Process struct {
	PID  int
	Name string
}

// String formats p as in "process 412 (watchdogd)".
func (p Process) String() string { return fmt.Sprintf("process %d (%s)", p.PID, p.Name) }

// softdogIdentity is the identity that drivers/watchdog/softdog.c reports.
const softdogIdentity = "Software Watchdog"

// neverResets reports whether the device only raises an alarm. The options show that since Linux 6.1. For
// mei_wdt it is known from the source (drivers/watchdog/mei_wdt.c).
func (c Candidate) neverResets() bool {
	return c.HasOptions && c.Options&optAlarmOnly != 0 || c.Driver == "mei_wdt"
}

// IsSoftware reports whether the device is softdog, a kernel timer that cannot reset the machine if the kernel
// itself hangs.
func (c Candidate) IsSoftware() bool { return c.Identity == softdogIdentity || c.Driver == "softdog" }

// MagicCloseSupport reports whether the driver supports magic close, without which any close disarms the device. known
// is false if that can be determined only by opening the device.
func (c Candidate) MagicCloseSupport() (known, supported bool) {
	return c.HasOptions, c.Options&optMagicClose != 0
}

// emulatedNames are fragments of the names of devices that hypervisors emulate; "pseries" is the watchdog of an
// IBM Power partition. These devices do not reset a paused machine.
var emulatedNames = []string{"i6300esb", "ib700", "xen", "vmware", "virtio", "hyper-v", "diag288", "pseries"}

// IsEmulated reports whether the device is one that hypervisors are known to emulate.
func (c Candidate) IsEmulated() bool {
	id := strings.ToLower(c.Identity + " " + c.Driver)
	return slices.ContainsFunc(emulatedNames, func(s string) bool { return strings.Contains(id, s) })
}

// hasPath reports whether path refers to this device, directly or as an alias.
func (c Candidate) hasPath(path string) bool {
	return c.Path == path || path == legacyPath && c.Path == firstDevicePath || slices.Contains(c.Links, path)
}

// Describe returns a one-line description with the device's path, identity and driver.
func (c Candidate) Describe() string {
	s := c.Path
	if c.Identity != "" {
		s += " (" + c.Identity
		switch {
		case c.Bus != "" && c.Driver != "":
			s += ", " + c.Bus + " driver " + c.Driver
		case c.Driver != "":
			s += ", driver " + c.Driver
		}
		s += ")"
	}
	return s
}

// rankNeverResets is the rank of a device that never resets the machine.
const rankNeverResets = 4

// rank returns the device's order of preference, lowest first: hardware, unidentified devices, emulated
// devices, softdog, and finally devices that never reset the machine.
func (c Candidate) rank() int {
	switch {
	case c.Harmless != "" || c.neverResets():
		return rankNeverResets
	case c.IsSoftware():
		return 3
	case c.IsEmulated():
		return 2
	case c.Identity == "":
		return 1
	}
	return 0
}

// chooseForSettings is like Choose, but also considers s.Timeout unless it is 0. Among devices of equal rank,
// it prefers one that supports the timeout, and then one that can be trusted without a drill.
func chooseForSettings(s Settings, list []Candidate, self int) (Candidate, error) {
	want := s.Device
	if want != "" && want != Auto {
		i := slices.IndexFunc(list, func(c Candidate) bool { return c.hasPath(want) })
		if i < 0 {
			return Candidate{}, fmt.Errorf("watchdog %s does not exist on this machine (available: %s): "+
				"correct 'watchdog' in node.yaml, or load its driver", want, describeAll(list))
		}
		return list[i], nil
	}
	if len(list) == 0 {
		return Candidate{}, fmt.Errorf("this machine has no watchdog device: enable it in the firmware and load its driver " +
			"(iTCO_wdt, sp5100_tco or ipmi_watchdog, or softdog if there is no hardware watchdog)")
	}
	ranked := slices.Clone(list)
	slices.SortStableFunc(ranked, func(a, b Candidate) int {
		return cmp.Or(compareBool(a.isHeldByOther(self), b.isHeldByOther(self)), a.rank()-b.rank(), compareBool(!a.supportsTimeout(s.Timeout), !b.supportsTimeout(s.Timeout)),
			compareBool(a.needsDrill(), b.needsDrill()))
	})
	return ranked[0], nil
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// supportsTimeout reports whether timeout is within the device's known limits. A timeout of 0 always is.
func (c Candidate) supportsTimeout(timeout time.Duration) bool {
	return timeout == 0 || (c.Least == 0 || timeout >= c.Least) && (c.Longest == 0 || timeout <= c.Longest)
}

// describeLimits describes the timeouts that the driver accepts. A driver may report only one of its limits.
func (c Candidate) describeLimits() string {
	switch {
	case c.Longest == 0:
		return fmt.Sprintf("its minimum is %v", c.Least)
	case c.Least == 0:
		return fmt.Sprintf("its maximum is %v", c.Longest)
	}
	return fmt.Sprintf("its range is %v to %v", c.Least, c.Longest)
}

// isHeldByOther reports whether another process has the device open and the process self does not. If self has it
// open, the other holder may be PID 1 with a duplicate of the same descriptor.
func (c Candidate) isHeldByOther(self int) bool {
	return len(c.Holders) > 0 && !c.HeldBy(self)
}

// HeldBy reports whether the process pid is among c.Holders.
func (c Candidate) HeldBy(pid int) bool {
	return slices.ContainsFunc(c.Holders, func(p Process) bool { return p.PID == pid })
}

// firstHolder returns the holder with the lowest PID, for use in messages, or the zero Process if there is
// none.
func (c Candidate) firstHolder() Process {
	if len(c.Holders) == 0 {
		return Process{}
	}
	return c.Holders[0]
}

func describeAll(list []Candidate) string {
	if len(list) == 0 {
		return "none"
	}
	var out []string
	for _, c := range list {
		out = append(out, c.Describe())
	}
	return strings.Join(out, "; ")
}

// CheckUsable returns an error that explains why the process self cannot use the device with the given timeout,
// or nil if it can.
func (c Candidate) CheckUsable(timeout time.Duration, self int) error {
	switch {
	case c.Harmless != "":
		return fmt.Errorf("%s cannot be used for fencing: %s", c.Describe(), c.Harmless)
	case c.neverResets():
		return fmt.Errorf("%s cannot be used for fencing: it only raises an alarm and does not reset the machine", c.Describe())
	case c.isHeldByOther(self):
		return busyError(c.Path, c.firstHolder())
	case timeout <= 0 || timeout%time.Second != 0:
		return fmt.Errorf("a watchdog timeout of %v is invalid: it must be a whole number of seconds and at least 1s", timeout)
	case !c.supportsTimeout(timeout):
		return fmt.Errorf("%s does not support a timeout of %v (%s): choose another timing profile or another device",
			c.Describe(), timeout, c.describeLimits())
	}
	return nil
}

// busyError returns the error for a device that the process p has open. It assumes that PID 1 is systemd.
func busyError(path string, p Process) error {
	switch {
	case p.PID == 1:
		return fmt.Errorf("%s is held by PID 1 (%s) because of systemd's RuntimeWatchdogSec=: set RuntimeWatchdogSec=0, "+
			"RebootWatchdogSec=0 and KExecWatchdogSec=0 under [Manager] in /etc/systemd/system.conf.d/picket.conf, "+
			"then run systemctl daemon-reexec", path, p.Name)
	case p.PID != 0:
		return fmt.Errorf("%s is held by %v: stop that program (only one program can feed a watchdog), "+
			"or set 'watchdog' in node.yaml to another device", path, p)
	}
	return fmt.Errorf("%s is held by another process that picket cannot see: find it (fuser %s) and stop it, "+
		"or set 'watchdog' in node.yaml to another device", path, path)
}

// effectiveOptions returns the options that a driver really supports. ipmi_watchdog reports none, although it
// supports all of those returned here (see ipmi_ioctl and ipmi_write in drivers/char/ipmi/ipmi_watchdog.c).
func effectiveOptions(identity string, options uint32) uint32 {
	if identity == "IPMI" && options == 0 {
		return optSetTimeout | optMagicClose | optPretimeout | optKeepalive
	}
	return options
}

// driverTiming describes when a driver's hardware resets a machine that is no longer fed, according to the
// driver's source.
type driverTiming struct {
	nameFragment string // part of the identity or driver name, in lower case
	// timeouts is the maximum number of timeout periods between the last feed and the reset.
	timeouts int
	// hidesWorstCase means that a drill cannot measure the longest delay, because the delay depends on how the
	// kernel hangs.
	hidesWorstCase bool
}

// knownDrivers lists the drivers in the Linux kernel's drivers/watchdog and drivers/char/ipmi whose timing is
// known from their source:
//
//   - iTCO_wdt programs the full timeout since TCO version 2. The chipset resets the machine at the second
//     expiry, unless the firmware does so at the first (TCO_EN among its SMIs).
//   - wdat_wdt drives the same chipsets through a firmware table. Before Linux 6.0 it passed the minimum
//     countdown to the kernel's watchdog core as min_hw_heartbeat_ms, and the core delays a feed by up to that
//     long (see mayDelayFeed).
//   - sbsa_gwdt with action=1 panics after one timeout and resets after two. A kernel that hangs badly enough
//     does not panic, and the parameter cannot be read.
//   - The others count the timeout down once, in steps of a second or less.
//
// Super I/O chips (w83627hf_wdt, it87_wdt, f71808e_wdt) are deliberately missing. Their timer only drives a
// pin, and the board determines which pin, if any, resets the machine ("hope the BIOS does the right thing", in
// w83627hf_init). it87_wdt also never resets the machine if it was loaded with testmode=1, and that parameter
// cannot be read.
var knownDrivers = []driverTiming{
	{"itco_wdt", 2, false},
	{"wdat_wdt", 2, false},
	{"sbsa", 2, true},
	{"sp5100", 1, false},
	{"hpwdt", 1, false},
	{"hpe ilo", 1, false},
	{"ipmi", 1, false},
}

// TimeoutsUntilReset returns the maximum number of timeout periods between the last feed and the reset. It
// returns 0 for an unknown driver, whose delay only a drill can determine. hidesWorstCase means that a drill
// cannot prove a shorter delay.
func (c Candidate) TimeoutsUntilReset() (timeouts int, hidesWorstCase bool) {
	if c.IsSoftware() || c.IsEmulated() {
		return 1, false
	}
	id := strings.ToLower(c.Identity + " " + c.Driver)
	for _, k := range knownDrivers {
		if strings.Contains(id, k.nameFragment) {
			if c.mayDelayFeed() {
				return k.timeouts + 1, k.hidesWorstCase
			}
			return k.timeouts, k.hidesWorstCase
		}
	}
	return 0, false
}

// mayDelayFeed reports whether the kernel may delay a feed, by less than one timeout. The change that fixed
// this in wdat_wdt also made the driver report its maximum timeout, so a missing maximum identifies the old
// driver.
func (c Candidate) mayDelayFeed() bool { return c.Identity == "wdat_wdt" && c.Longest == 0 }

// needsDrill reports whether only a drill can show whether and when the device resets the machine.
func (c Candidate) needsDrill() bool {
	timeouts, _ := c.TimeoutsUntilReset()
	return timeouts == 0
}
