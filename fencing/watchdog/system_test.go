package watchdog

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// newTestSystem returns a System whose root is a temporary directory with the given files. A value that starts
// with "->" creates a symbolic link.
func newTestSystem(t *testing.T, files map[string]string) System {
	t.Helper()
	root := t.TempDir()
	for p, v := range files {
		p = filepath.Join(root, p)
		if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if to, isLink := strings.CutPrefix(v, "->"); isLink {
			err = os.Symlink(to, p)
		} else {
			err = os.WriteFile(p, []byte(v+"\n"), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return System{root}
}

const sysfsClass = "sys/class/watchdog/"

// TestLook checks that Look reads two devices as a Debian kernel presents them, a third without
// CONFIG_WATCHDOG_SYSFS, and the processes that have them open.
func TestLook(t *testing.T) {
	s := newTestSystem(t, map[string]string{
		sysfsClass + "watchdog0/identity": "Software Watchdog", sysfsClass + "watchdog0/state": "inactive", sysfsClass + "watchdog0/timeout": "60",
		sysfsClass + "watchdog0/nowayout": "0", sysfsClass + "watchdog0/max_timeout": "65535", sysfsClass + "watchdog0/min_timeout": "1", sysfsClass + "watchdog0/bootstatus": "0",
		sysfsClass + "watchdog1/identity": "iTCO_wdt", sysfsClass + "watchdog1/state": "active", sysfsClass + "watchdog1/timeout": "30", sysfsClass + "watchdog1/nowayout": "1",
		sysfsClass + "watchdog1/options": "0x8380", sysfsClass + "watchdog1/pretimeout": "7",
		sysfsClass + "watchdog1/device/driver": "->../../../bus/platform/drivers/iTCO_wdt", sysfsClass + "watchdog1/device/subsystem": "->../../../bus/platform",
		sysfsClass + "watchdog10/dev": "250:10",
		sysfsClass + "power/x":        "not a device",
		"dev/watchdog-hw":             "->watchdog1", "dev/watchdog-other": "->/dev/null",
		"proc/1/comm":   "systemd",
		"proc/1/fd/9":   "->/dev/watchdog1",
		"proc/812/comm": "picket",
		"proc/812/fd/5": "->/dev/watchdog1",
		"proc/812/fd/6": "->/dev/watchdog",
		"proc/900/fd/1": "->/dev/watchdog-not-one-of-them",
		"sys/module/softdog/parameters/soft_noboot": "0",
	})
	list, err := s.Look()
	if err != nil || len(list) != 3 {
		t.Fatalf("%d devices, %v", len(list), err)
	}
	soft, itco, bare := list[0], list[1], list[2]
	if soft.Path != "/dev/watchdog0" || !soft.IsSoftware() || soft.Harmless != "" || soft.State != "inactive" || soft.Timeout != time.Minute || soft.Least != time.Second ||
		soft.Longest != 65535*time.Second || soft.Nowayout || soft.HasOptions || soft.Driver != "" || !slices.Equal(soft.Holders, []Process{{812, "picket"}}) {
		t.Errorf("softdog: %+v", soft)
	}
	if itco.Path != "/dev/watchdog1" || itco.IsSoftware() || !itco.Nowayout || itco.Options != 0x8380 || !itco.HasOptions || itco.Driver != "iTCO_wdt" || itco.Bus != "platform" ||
		itco.Pretimeout != 7*time.Second || !slices.Equal(itco.Holders, []Process{{1, "systemd"}, {812, "picket"}}) {
		t.Errorf("iTCO: %+v", itco)
	}
	if bare.Path != "/dev/watchdog10" || bare.Identity != "" || bare.HasOptions || len(bare.Holders) != 0 {
		t.Errorf("device without attributes = %+v, want only its path set", bare)
	}
	if c, err := Choose("/dev/watchdog-hw", list, 0); err != nil || c.Path != itco.Path {
		t.Errorf("Choose with a udev symlink = %q, %v; want the iTCO device", c.Path, err)
	}
	if s.State("/dev/watchdog1") != "active" || s.State("/dev/watchdog") != "inactive" || s.State("/dev/watchdog10") != "" {
		t.Error("State returned the wrong value for an active, inactive or stateless device")
	}
}

// TestLookLegacyAndHarmlessDrivers checks Look on a machine without watchdogs, with a driver that predates the
// kernel's watchdog core, and with modules that were configured never to reset the machine.
func TestLookLegacyAndHarmlessDrivers(t *testing.T) {
	if list, err := (System{t.TempDir()}).Look(); err != nil || len(list) != 0 {
		t.Errorf("Look on a machine without watchdogs = %v, %v; want no devices and no error", list, err)
	}
	s := newTestSystem(t, map[string]string{"dev/watchdog": "", "sys/module/ipmi_watchdog/parameters/action": "none"})
	if list, err := s.Look(); err != nil || len(list) != 1 || list[0].Path != "/dev/watchdog" || !strings.Contains(list[0].Harmless, "action=none") {
		t.Errorf("Look with ipmi_watchdog action=none = %+v, %v; want one harmless device", list, err)
	}
	for param, want := range map[string]Candidate{"Y": {Nowayout: true}, "1": {Nowayout: true}, "N": {}, "": {Unsure: true}} {
		f := map[string]string{"dev/watchdog": "", "sys/module/ipmi_watchdog/parameters/action": "reset"}
		if param != "" {
			f["sys/module/ipmi_watchdog/parameters/nowayout"] = param
		}
		list, err := newTestSystem(t, f).Look()
		if err != nil || len(list) != 1 || list[0].Nowayout != want.Nowayout ||
			list[0].Unsure != want.Unsure || list[0].Identity != "IPMI" {
			t.Errorf("ipmi_watchdog with nowayout=%q: %+v, %v", param, list, err)
		}
	}
	if list, _ := newTestSystem(t, map[string]string{"dev/watchdog": ""}).Look(); len(list) != 1 || !list[0].Unsure {
		t.Errorf("Look with an unknown driver = %+v, want one device marked Unsure", list)
	}
	s = newTestSystem(t, map[string]string{sysfsClass + "watchdog0/identity": "Software Watchdog", "sys/module/softdog/parameters/soft_noboot": "1"})
	if list, _ := s.Look(); len(list) != 1 || !strings.Contains(list[0].Harmless, "soft_noboot=1") {
		t.Errorf("Look with softdog soft_noboot=1 = %+v, want one harmless device", list)
	}
}

// TestSystemVirtual checks that each sign of a virtual machine is read from its file.
func TestSystemVirtual(t *testing.T) {
	got := newTestSystem(t, map[string]string{"proc/cpuinfo": "processor\t: 0\nflags\t\t: fpu hypervisor\nbugs\t:\n", "sys/class/dmi/id/sys_vendor": "QEMU", "sys/class/dmi/id/product_name": "Q35",
		"sys/hypervisor/type": "xen", "proc/device-tree/hypervisor/compatible": "linux,kvm\x00",
		"sys/firmware/dmi/entries/0-0/raw": "\x00\x1a" + strings.Repeat("\x00", 17) + "\x1c"}).Virtual()
	if want := (Virtual{"fpu hypervisor", "QEMU", "Q35", "xen", "linux,kvm", true}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := newTestSystem(t, map[string]string{"proc/device-tree/ibm,partition-name": "lpar7\x00"}).Virtual(); got.DeviceTree != "lpar7" {
		t.Errorf("Virtual() in a logical partition = %+v, want DeviceTree lpar7", got)
	}
}

// TestReadSystemd checks ReadSystemdSettings against a fake systemctl.
func TestReadSystemd(t *testing.T) {
	bin := t.TempDir()
	script := func(body string) {
		if err := os.WriteFile(bin+"/systemctl", []byte("#!/bin/sh\n"+body), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	base := map[string]string{"proc/1/comm": "systemd", "proc/self/ns/pid": "->" + initialPIDNamespace}
	read := func() Systemd { return newTestSystem(t, base).ReadSystemdSettings(context.Background()) }

	if systemctlTimeout != 2*time.Second {
		t.Errorf("systemctlTimeout = %v, want 2s", systemctlTimeout)
	}
	setSystemctlTimeout(t, time.Minute)
	script(`printf 'RuntimeWatchdogUSec=0\nRebootWatchdogUSec=0\nKExecWatchdogUSec=0\n'`)
	if got := read(); got.CheckSettings() != nil || !got.Is {
		t.Errorf("systemd with its watchdogs disabled: got %+v, want systemd detected and the settings accepted", got)
	}
	script(`printf 'RuntimeWatchdogUSec=0\nRebootWatchdogUSec=10min\nKExecWatchdogUSec=0\n'`)
	if got := read(); got.CheckSettings() == nil || len(got.On) != 1 {
		t.Errorf("systemd with default settings: got %+v, want the settings rejected for one enabled watchdog", got)
	}
	script("exit 1")
	synctest.Test(t, func(t *testing.T) { // Virtual time stops while systemctl runs and skips the pauses between retries.
		if got := read(); got.CheckSettings() == nil || !strings.Contains(got.Why, "systemctl failed") {
			t.Errorf("failing systemctl: got %+v, want the settings rejected with \"systemctl failed\"", got)
		}
	})
	setSystemctlTimeout(t, 100*time.Millisecond)
	script("exec sleep 60")
	if got := read(); got.CheckSettings() == nil || !strings.Contains(got.Why, "within 100ms") {
		t.Errorf("hung systemctl: got %+v, want the settings rejected with a timeout", got)
	}
	base["proc/1/comm"] = "busybox"
	if got := read(); got.CheckSettings() != nil || got.Is {
		t.Errorf("without systemd: got %+v, want systemd not detected and no error", got)
	}
	base["proc/self/ns/pid"] = "->pid:[4026532999]"
	if got := read(); got.CheckSettings() == nil || !strings.Contains(got.Why, "namespace") {
		t.Errorf("in a container: got %+v, want the settings rejected because of the namespace", got)
	}
}

// TestNotAWatchdog checks that Adopt rejects a descriptor that is closed or is not a watchdog, and that Open
// sets close-on-exec.
func TestNotAWatchdog(t *testing.T) {
	var p [2]int
	if err := unix.Pipe2(p[:], 0); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(p[0])
	defer unix.Close(p[1])
	if h, err := (System{}).Adopt(p[1]); err == nil {
		t.Errorf("a pipe was adopted: %v", h)
	} else if !strings.Contains(err.Error(), "not a watchdog") {
		t.Error(err)
	}
	if _, err := (System{}).Adopt(999); err == nil || !strings.Contains(err.Error(), "not open") {
		t.Errorf("Adopt of a closed descriptor = %v, want a \"not open\" error", err)
	}
	root := newTestSystem(t, map[string]string{"dev/watchdog0": ""})
	h, err := root.Open("/dev/watchdog0")
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if flags, err := unix.FcntlInt(uintptr(h.FD()), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC == 0 {
		t.Errorf("the watchdog descriptor lacks FD_CLOEXEC, so child processes would inherit it: flags %d, %v", flags, err)
	}
}
