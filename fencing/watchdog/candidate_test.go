package watchdog

import (
	"strings"
	"testing"
	"time"
)

var (
	itco          = Candidate{Path: "/dev/watchdog1", Identity: "iTCO_wdt", Driver: "iTCO_wdt", Bus: "platform", Least: 2 * time.Second, Longest: 613 * time.Second}
	softdog       = Candidate{Path: "/dev/watchdog0", Identity: "Software Watchdog"}
	esb           = Candidate{Path: "/dev/watchdog2", Identity: "i6300ESB timer", Driver: "i6300ESB timer", Bus: "pci"}
	noBootSoftdog = Candidate{Path: "/dev/watchdog3", Identity: "Software Watchdog", Harmless: "softdog was loaded with soft_noboot=1 and never resets: load it without"}
	amt           = Candidate{Path: "/dev/watchdog5", Identity: "iamt_wdt", Driver: "mei_wdt", Bus: "mei", Least: 2 * time.Minute}
	superIO       = Candidate{Path: "/dev/watchdog6", Identity: "W83627HF Watchdog", Least: time.Minute}
	sp510         = Candidate{Path: "/dev/watchdog4", Identity: "SP5100 TCO timer", Driver: "sp5100-tco", Bus: "platform"}
)

func withHolders(c Candidate, p ...Process) Candidate {
	c.Holders = p
	return c
}

// TestChoose checks that Choose prefers free devices to busy ones, hardware to emulated devices, emulated
// devices to softdog, and the first among equals, and that it honors an explicit path.
func TestChoose(t *testing.T) {
	systemd := Process{1, "systemd"}
	for _, c := range []struct {
		name, want string
		list       []Candidate
		path, err  string
	}{
		{"none", Auto, nil, "", "no watchdog device"},
		{"softdog alone", Auto, []Candidate{softdog}, "/dev/watchdog0", ""},
		{"hardware before softdog", Auto, []Candidate{softdog, itco}, "/dev/watchdog1", ""},
		{"hardware before emulated", "", []Candidate{esb, itco}, "/dev/watchdog1", ""},
		{"emulated before softdog", Auto, []Candidate{softdog, esb}, "/dev/watchdog2", ""},
		{"the first of two", Auto, []Candidate{itco, sp510}, "/dev/watchdog1", ""},
		{"free before held", Auto, []Candidate{withHolders(itco, systemd), sp510}, "/dev/watchdog4", ""},
		{"held by this process counts as free", Auto, []Candidate{withHolders(itco, systemd, Process{77, "picket"}), sp510}, "/dev/watchdog1", ""},
		{"what only sounds an alarm last", Auto, []Candidate{amt, softdog}, "/dev/watchdog0", ""},
		{"harmless last", Auto, []Candidate{noBootSoftdog, softdog}, "/dev/watchdog0", ""},
		{"named", "/dev/watchdog0", []Candidate{softdog, itco}, "/dev/watchdog0", ""},
		{"named by its old name", "/dev/watchdog", []Candidate{softdog, itco}, "/dev/watchdog0", ""},
		{"named and missing", "/dev/watchdog7", []Candidate{softdog, itco}, "", "available: /dev/watchdog0 (Software Watchdog); /dev/watchdog1 (iTCO_wdt, platform driver iTCO_wdt)"},
	} {
		got, err := Choose(c.want, c.list, 77)
		if got.Path != c.path || (c.err == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %q, %v", c.name, got.Path, err)
		}
	}
}

// TestChooseForTimeout checks that support for the timeout, and not needing a drill, decide between devices of
// equal rank, but never favor a device of worse rank.
func TestChooseForTimeout(t *testing.T) {
	s := Settings{Device: Auto, Timeout: 5 * time.Second}
	if c, err := chooseForSettings(s, []Candidate{superIO, sp510}, 77); err != nil || c.Path != sp510.Path {
		t.Errorf("%s, %v", c.Path, err)
	}
	if c, err := chooseForSettings(s, []Candidate{softdog, superIO}, 77); err != nil || c.Path != superIO.Path {
		t.Errorf("%s, %v", c.Path, err)
	}
	quick := Candidate{Path: "/dev/watchdog0", Identity: "W83627HF Watchdog"}
	if c, err := chooseForSettings(s, []Candidate{quick, sp510}, 77); err != nil || c.Path != sp510.Path {
		t.Errorf("chooseForSettings = %s, %v; want the device that is usable without a fencing test", c.Path, err)
	}
}

// TestTimeoutsUntilReset checks the number of timeouts until the reset for each known driver, and that it is 0
// where it depends on the board.
func TestTimeoutsUntilReset(t *testing.T) {
	for _, c := range []struct {
		c     Candidate
		times int
		hides bool
	}{
		{itco, 2, false},
		{sp510, 1, false},
		{Candidate{Identity: "wdat_wdt", Longest: 613 * time.Second}, 2, false},
		{Candidate{Identity: "wdat_wdt"}, 3, false}, // before Linux 6.0
		{Candidate{Identity: "SBSA Generic Watchdog", Driver: "sbsa-gwdt"}, 2, true},
		{Candidate{Identity: "HPE iLO2+ HW Watchdog Timer", Driver: "hpwdt"}, 1, false},
		{Candidate{Identity: "IPMI", Driver: "ipmi_watchdog"}, 1, false},
		{superIO, 0, false},
		{Candidate{Identity: "IT87 WDT"}, 0, false},
		{Candidate{Identity: "f71869 watchdog", Driver: "f71808e_wdt"}, 0, false},
	} {
		if times, hides := c.c.TimeoutsUntilReset(); times != c.times || hides != c.hides {
			t.Errorf("%s: %d, %v", c.c.Describe(), times, hides)
		}
	}
	if lpar := (Candidate{Identity: "pseries-wdt", Driver: "pseries-wdt"}); !lpar.IsEmulated() {
		t.Error("the pseries-wdt watchdog of a logical partition is not treated as emulated")
	}
}

// TestCheckUsable checks that an unusable device is rejected before it is opened, with the cause and the
// remedy.
func TestCheckUsable(t *testing.T) {
	alarm := itco
	alarm.Options, alarm.HasOptions = optAlarmOnly|optSetTimeout, true
	onlyMin, onlyMax := itco, itco
	onlyMin.Longest, onlyMax.Least = 0, 0
	for _, c := range []struct {
		name    string
		c       Candidate
		timeout time.Duration
		err     string
	}{
		{"fine", itco, 5 * time.Second, ""},
		{"no limits known", softdog, 5 * time.Second, ""},
		{"too short", itco, time.Second, "its range is 2s to 10m13s"},
		{"no maximum", onlyMin, time.Second, "(its minimum is 2s)"},
		{"no minimum", onlyMax, 700 * time.Second, "(its maximum is 10m13s)"},
		{"too long", itco, 700 * time.Second, "its range is 2s to 10m13s"},
		{"not whole", itco, 2500 * time.Millisecond, "whole number of seconds"},
		{"zero", itco, 0, "whole number of seconds"},
		{"alarm only", alarm, 5 * time.Second, "does not reset the machine"},
		{"alarm only, on a kernel that does not tell", amt, 2 * time.Minute, "does not reset the machine"},
		{"never resets", noBootSoftdog, 5 * time.Second, "soft_noboot=1"},
		{"systemd holds it", withHolders(itco, Process{1, "systemd"}), 5 * time.Second, "RuntimeWatchdogSec=0"},
		{"another holds it", withHolders(itco, Process{412, "watchdogd"}), 5 * time.Second, "process 412 (watchdogd)"},
		{"this process holds it", withHolders(itco, Process{1, "systemd"}, Process{77, "picket"}), 5 * time.Second, ""},
	} {
		err := c.c.CheckUsable(c.timeout, 77)
		if (c.err == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestVirtual checks that any single sign identifies a virtual machine and that bare metal is not mistaken for
// one.
func TestVirtual(t *testing.T) {
	for _, c := range []struct {
		v    Virtual
		want string
	}{
		{Virtual{CPUFlags: "fpu vme sse2 ht", Vendor: "Dell Inc.", Product: "PowerEdge R750"}, ""},
		{Virtual{}, ""},
		{Virtual{CPUFlags: "fpu hypervisor lahf_lm"}, "hypervisor"},
		{Virtual{CPUFlags: "fpu nohypervisor"}, ""},
		{Virtual{Vendor: "QEMU", Product: "Standard PC (Q35 + ICH9, 2009)"}, "QEMU Standard PC"},
		{Virtual{Vendor: "Microsoft Corporation", Product: "Virtual Machine"}, "Virtual Machine"},
		{Virtual{Vendor: "Microsoft Corporation", Product: "Surface"}, ""},
		{Virtual{Hypervisor: "xen"}, "under xen"},
		{Virtual{DeviceTree: "linux,kvm"}, "linux,kvm"},
		{Virtual{Vendor: "Amazon EC2", Product: "c7g.large"}, "c7g.large"}, // ARM, which has no hypervisor flag
		{Virtual{Vendor: "Amazon EC2", Product: "c7g.metal"}, ""},
		{Virtual{Vendor: "Hetzner", Product: "vServer", Firmware: true}, "firmware"},
	} {
		if got := c.v.Reason(); (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q, want %q", c.v, got, c.want)
		}
	}
}

// TestParseManagerSettings checks that all three watchdog settings must be present and 0. RebootWatchdogSec
// defaults to ten minutes.
func TestParseManagerSettings(t *testing.T) {
	for _, c := range []struct{ show, want string }{
		{"RuntimeWatchdogUSec=0\nRebootWatchdogUSec=0\nKExecWatchdogUSec=0\n", ""},
		{"RuntimeWatchdogUSec=0\nRebootWatchdogUSec=10min\nKExecWatchdogUSec=0\n", "(RebootWatchdogSec=10min)"},
		{"RuntimeWatchdogUSec=10s\nRebootWatchdogUSec=infinity\nKExecWatchdogUSec=0\n", "RuntimeWatchdogSec=10s, RebootWatchdogSec=infinity"},
		{"RuntimeWatchdogUSec=0\nRebootWatchdogUSec=0\n", "does not report KExecWatchdogSec"},
		{"RuntimeWatchdogUSec=\nRebootWatchdogUSec=0\nKExecWatchdogUSec=0\n", "does not report RuntimeWatchdogSec"},
		{"", "does not report"},
		{"RuntimeWatchdogUSec=0\nShutdownWatchdogUSec=0\n", ""}, // systemd 242 and older
		{"RuntimeWatchdogUSec=0\nShutdownWatchdogUSec=10min\n", "set RuntimeWatchdogSec=0 and ShutdownWatchdogSec=0 under"},
	} {
		on, why := parseManagerSettings(c.show)
		err := Systemd{Is: true, On: on, Why: why}.CheckSettings()
		if (c.want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v", c.show, err)
		}
	}
}
