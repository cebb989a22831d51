// Package watchdog holds the machine's hardware watchdog: it finds the devices and says what each is worth,
// opens one, sets its timeout and reads it back, feeds it when told to, and disarms it. When it is fed is
// decided elsewhere (consensus/lease). Source: Documentation/watchdog/watchdog-api.rst and
// drivers/watchdog/watchdog_dev.c of the Linux kernel.
package watchdog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Auto lets this package choose among the machine's devices.
const Auto = "auto"

// Option bits of WDIOC_GETSUPPORT and sysfs (include/uapi/linux/watchdog.h).
const (
	optAlarmOnly  = 0x0400 // it sounds an alarm and resets nothing
	optSetTimeout = 0x0080
	optMagicClose = 0x0100
	optPretimeout = 0x0200
	optKeepalive  = 0x8000
)

// Candidate is one watchdog device as sysfs describes it (Documentation/ABI/testing/sysfs-class-watchdog).
// Nothing was opened to learn it: opening starts a watchdog.
type Candidate struct {
	Path     string   // /dev/watchdog0
	Links    []string // symbolic links in /dev that lead to it, as udev rules make them
	Identity string   // the driver's own words; "" where the kernel has no CONFIG_WATCHDOG_SYSFS
	Driver   string   // of the device below it: iTCO_wdt; "" where there is none, as for softdog
	Bus      string   // pci, platform, ...; "" for none
	// State is active while somebody has it open, or had and did not disarm it; else inactive; "" not known.
	State string
	// Timeout is the one in force; Least and Longest what the driver takes, 0 for no limit known.
	Timeout, Least, Longest time.Duration
	Pretimeout              time.Duration
	Nowayout                bool // once opened it cannot be disarmed
	// Unsure says that nothing tells whether a magic close has stopped it: no state in sysfs, no parameter of its
	// driver.
	Unsure     bool
	Options    uint32
	HasOptions bool   // Options was read (kernel 6.1 and later)
	BootStatus string // why the last reset happened, as the driver has it; 0 for no word
	// Harmless says why it would not reset the machine when it is not fed; "" for no such reason.
	Harmless string
	// Holders are the processes that have it open, as far as that can be seen, by number.
	Holders []Process
}

// Process is one process; PID 0 is none.
type Process struct {
	PID  int
	Name string
}

func (p Process) String() string { return fmt.Sprintf("process %d (%s)", p.PID, p.Name) }

// softdogIdentity is what drivers/watchdog/softdog.c calls itself.
const softdogIdentity = "Software Watchdog"

// isAlarmOnly reports whether it only raises an alarm: its options say so where they can be read (Linux 6.1), and mei_wdt's
// source (drivers/watchdog/mei_wdt.c).
func (c Candidate) isAlarmOnly() bool {
	return c.HasOptions && c.Options&optAlarmOnly != 0 || c.Driver == "mei_wdt"
}

// IsSoftware reports whether it is a timer of the kernel itself: a kernel that hangs is not reset by it.
func (c Candidate) IsSoftware() bool { return c.Identity == softdogIdentity || c.Driver == "softdog" }

// HasMagicClose reports whether the driver knows the magic close, without which any close disarms it; known is false
// where only opening it can tell.
func (c Candidate) MagicClose() (known, supported bool) {
	return c.HasOptions, c.Options&optMagicClose != 0
}

// emulatedNames are devices that hypervisors emulate, pseries-wdt that of a partition of IBM Power. They do not reset a
// machine that is paused.
var emulatedNames = []string{"i6300esb", "ib700", "xen", "vmware", "virtio", "hyper-v", "diag288", "pseries"}

// IsEmulated reports whether it is a device known from virtual machines.
func (c Candidate) IsEmulated() bool {
	id := strings.ToLower(c.Identity + " " + c.Driver)
	return slices.ContainsFunc(emulatedNames, func(s string) bool { return strings.Contains(id, s) })
}

// hasPath reports whether a path is this device's: its own, or one that leads to it.
func (c Candidate) hasPath(path string) bool {
	return c.Path == path || path == legacyPath && c.Path == firstDevicePath || slices.Contains(c.Links, path)
}

// Describe names it in one line.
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

// rankNeverResets is the worth of a device that resets nothing.
const rankNeverResets = 4

// rank orders candidates: hardware first, then emulated devices, then software, then those that never reset anything.
func (c Candidate) rank() int {
	switch {
	case c.Harmless != "" || c.isAlarmOnly():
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

// Choose picks a device: the one named, or with [Auto] the best one that nobody else holds, and among equals
// the first. self is this process, whose own hold does not count. The error says what is there and what to do.
func Choose(want string, list []Candidate, self int) (Candidate, error) {
	return chooseForSettings(Settings{Device: want}, list, self)
}

// chooseForSettings is Choose with a known timeout: among equals one that takes it comes first, and then one that counts without a
// drill. 0 is none.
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
		return cmp.Or(compareBool(a.isBusy(self), b.isBusy(self)), a.rank()-b.rank(), compareBool(!a.supportsTimeout(s.Timeout), !b.supportsTimeout(s.Timeout)),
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

// supportsTimeout reports whether the device takes a timeout, as far as it tells.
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

// isBusy reports whether others have it open and this process has not: PID 1 may keep a duplicate of ours.
func (c Candidate) isBusy(self int) bool {
	return len(c.Holders) > 0 && !c.HeldBy(self)
}

// HeldBy reports whether that process is seen to have it open.
func (c Candidate) HeldBy(pid int) bool {
	return slices.ContainsFunc(c.Holders, func(p Process) bool { return p.PID == pid })
}

// firstHolder is the one to name: the lowest process, PID 0 for none.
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

// CheckUsable says why a device cannot be held by this process with that timeout; nil when it can.
func (c Candidate) CheckUsable(timeout time.Duration, self int) error {
	switch {
	case c.Harmless != "":
		return fmt.Errorf("%s cannot be used for fencing: %s", c.Describe(), c.Harmless)
	case c.isAlarmOnly():
		return fmt.Errorf("%s cannot be used for fencing: it only raises an alarm and does not reset the machine", c.Describe())
	case c.isBusy(self):
		return busyError(c.Path, c.firstHolder())
	case timeout <= 0 || timeout%time.Second != 0:
		return fmt.Errorf("a watchdog timeout of %v is invalid: it must be a whole number of seconds and at least 1s", timeout)
	case !c.supportsTimeout(timeout):
		return fmt.Errorf("%s does not support a timeout of %v (%s): choose another timing profile or another device",
			c.Describe(), timeout, c.describeLimits())
	}
	return nil
}

// busyError explains a device that somebody else has open. systemd is PID 1's usual name.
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

// Virtual says by what this machine shows that it is virtual, "" for bare metal. All are texts as the kernel
// gives them: the flags of /proc/cpuinfo, DMI's sys_vendor and product_name, /sys/hypervisor/type, and the
// compatible string of /proc/device-tree/hypervisor, or the name of a partition of IBM Power. Only x86 has such a flag.
type Virtual struct {
	CPUFlags, Vendor, Product, Hypervisor, DeviceTree string
	// Firmware: the BIOS characteristics say so (DSP0134 section 7.1.2.2, bit 4). Not all that are virtual do.
	Firmware bool
}

// virtualVendors of virtual machines in DMI (systemd's detect-virt knows the same).
var virtualVendors = []string{"kubevirt", "qemu", "kvm", "vmware", "innotek", "virtualbox", "xen", "bochs", "parallels", "bhyve", "openstack", "google compute engine", "virtual machine", "apple virtualization"}

// Reason says it in a few words; "" means bare metal.
func (v Virtual) Reason() string {
	if slices.Contains(strings.Fields(v.CPUFlags), "hypervisor") {
		return "the processor reports a hypervisor"
	}
	if v.Hypervisor != "" {
		return "the kernel runs under " + v.Hypervisor
	}
	if v.DeviceTree != "" {
		return "the device tree names a hypervisor, " + v.DeviceTree
	}
	if v.Firmware {
		return "the firmware reports a virtual machine"
	}
	dmi := strings.ToLower(v.Vendor + " " + v.Product)
	if strings.Contains(dmi, "amazon ec2") && !strings.Contains(dmi, ".metal") { // it rents out whole machines, too
		return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
	}
	for _, s := range virtualVendors {
		if strings.Contains(dmi, s) {
			return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
		}
	}
	return ""
}

// effectiveOptions returns what a driver can do. ipmi_watchdog names no options at all, and knows all of these
// (drivers/char/ipmi/ipmi_watchdog.c: ipmi_ioctl, ipmi_write).
func effectiveOptions(identity string, options uint32) uint32 {
	if identity == "IPMI" && options == 0 {
		return optSetTimeout | optMagicClose | optPretimeout | optKeepalive
	}
	return options
}
