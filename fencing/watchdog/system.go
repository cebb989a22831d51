package watchdog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	legacyPath      = "/dev/watchdog" // old name of watchdog0
	firstDevicePath = "/dev/watchdog0"
	// maxDevices limits the number of devices that are listed.
	maxDevices = 32
	// maxHolders limits the number of holders that are listed for a device. A device can be opened only once,
	// but its descriptor can be passed to other processes.
	maxHolders = 8
)

// Kernel is this package's interface to the operating system. [System] is the real implementation.
type Kernel interface {
	// Look lists the machine's watchdogs in order of their numbers, without opening any.
	Look() ([]Candidate, error)
	// Open opens a device, which starts its timer. It returns unix.EBUSY if the device is already open.
	Open(path string) (Handle, error)
	// Adopt takes over a descriptor that is already open.
	Adopt(fd int) (Handle, error)
	// Virtual reads the signs that distinguish a virtual machine from bare metal.
	Virtual() Virtual
	// State returns "active" or "inactive" for a device, or "" if the kernel does not report its state.
	State(path string) string
}

// Handle is an open watchdog device. SetTimeout, SetPretimeout, Write and an unclean Close all count as feeds.
type Handle interface {
	Info() (identity string, options uint32, err error)
	SetTimeout(seconds int) error
	Timeout() (seconds int, err error)
	SetPretimeout(seconds int) error
	Pretimeout() (seconds int, err error)
	Write(b []byte) (int, error)
	Close() error
	FD() int
}

// System is the Kernel of the running machine. Root is a prefix for every path, so that tests can supply their
// own files. It is empty in production.
type System struct{ Root string }

// Look lists the devices in /sys/class/watchdog, with their links and the processes that have them open.
func (s System) Look() ([]Candidate, error) {
	dir := s.Root + "/sys/class/watchdog"
	list, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the watchdog devices: %w", err)
	}
	var out []Candidate
	for _, e := range list {
		if n, ok := strings.CutPrefix(e.Name(), "watchdog"); ok && allDigits(n) && len(out) < maxDevices {
			out = append(out, s.readCandidate(filepath.Join(dir, e.Name()), "/dev/"+e.Name()))
		}
	}
	slices.SortFunc(out, func(a, b Candidate) int {
		return deviceNumber(a.Path) - deviceNumber(b.Path)
	})
	if _, err := os.Stat(s.Root + legacyPath); err == nil && len(out) == 0 {
		// The driver predates the kernel's watchdog core, as ipmi_watchdog does. Only opening the device would
		// reveal more.
		out = append(out, s.legacyCandidate())
	}
	if len(out) > 0 {
		s.fillSymlinks(out)
		s.addHolders(out)
	}
	return out, nil
}

func allDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

func deviceNumber(path string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(path, legacyPath))
	return n
}

func (s System) readCandidate(dir, path string) Candidate {
	c := Candidate{
		Path:       path,
		Identity:   readText(dir + "/identity"),
		State:      readText(dir + "/state"),
		BootStatus: readText(dir + "/bootstatus"),
		Timeout:    readSeconds(dir + "/timeout"),
		Least:      readSeconds(dir + "/min_timeout"),
		Longest:    readSeconds(dir + "/max_timeout"),
		Pretimeout: readSeconds(dir + "/pretimeout"),
		Nowayout:   readText(dir+"/nowayout") == "1",
	}
	c.Unsure = c.State == ""
	if o, err := strconv.ParseUint(readText(dir+"/options"), 0, 32); err == nil {
		c.Options, c.HasOptions = uint32(o), true
	}
	c.Driver, c.Bus = readLinkBase(dir+"/device/driver"), readLinkBase(dir+"/device/subsystem")
	if c.IsSoftware() && readText(s.Root+"/sys/module/softdog/parameters/soft_noboot") == "1" {
		c.Harmless = "softdog was loaded with soft_noboot=1 and never resets the machine: reload it without that parameter"
	}
	return c
}

// fillSymlinks fills in Links for each device from the symbolic links in /dev.
func (s System) fillSymlinks(list []Candidate) {
	dev, err := os.ReadDir(s.Root + "/dev")
	if err != nil {
		return
	}
	for _, e := range dev {
		if e.Type()&os.ModeSymlink == 0 {
			continue
		}
		to, err := os.Readlink(s.Root + "/dev/" + e.Name())
		if err != nil {
			continue
		}
		for i := range list {
			if to == list[i].Path || to == filepath.Base(list[i].Path) {
				list[i].Links = append(list[i].Links, "/dev/"+e.Name())
			}
		}
	}
}

// legacyCandidate describes a /dev/watchdog whose driver does not appear in /sys/class/watchdog. It recognizes
// ipmi_watchdog by its module parameters (drivers/char/ipmi/ipmi_watchdog.c): with action=none that driver
// never resets the machine, and with nowayout it ignores the magic close.
func (s System) legacyCandidate() Candidate {
	c := Candidate{Path: legacyPath, Unsure: true}
	dir := s.Root + "/sys/module/ipmi_watchdog/parameters"
	if _, err := os.Stat(dir); err != nil {
		return c
	}
	c.Identity, c.Driver = "IPMI", "ipmi_watchdog" // the identity that WDIOC_GETSUPPORT reports
	if readText(dir+"/action") == "none" {
		c.Harmless = "ipmi_watchdog was loaded with action=none and never resets the machine: reload it with action=reset"
	}
	if nowayout := readText(dir + "/nowayout"); nowayout != "" {
		c.Unsure, c.Nowayout = false, nowayout != "N" && nowayout != "0"
	}
	return c
}

// readText returns the contents of a small file without surrounding white space or NUL bytes, or "" if it
// cannot be read.
func readText(path string) string {
	b, err := os.ReadFile(path)
	if err != nil || len(b) > 4096 {
		return ""
	}
	return strings.Trim(string(b), " \t\n\x00")
}

func readSeconds(path string) time.Duration {
	n, err := strconv.ParseUint(readText(path), 10, 31)
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Second
}

// readLinkBase returns the last element of a symbolic link's target, or "" if the link cannot be read.
func readLinkBase(path string) string {
	to, err := os.Readlink(path)
	if err != nil {
		return ""
	}
	return filepath.Base(to)
}

// addHolders fills in Holders for each device, as far as this process can read /proc.
func (s System) addHolders(list []Candidate) {
	procs, err := os.ReadDir(s.Root + "/proc")
	if err != nil {
		return
	}
	for _, p := range procs {
		pid, err := strconv.Atoi(p.Name())
		if err != nil {
			continue
		}
		dir := s.Root + "/proc/" + p.Name()
		fds, err := os.ReadDir(dir + "/fd")
		if err != nil {
			continue // The process has exited or belongs to another user.
		}
		for _, fd := range fds {
			to, err := os.Readlink(dir + "/fd/" + fd.Name())
			if err != nil || !strings.HasPrefix(to, legacyPath) {
				continue
			}
			for i := range list {
				if c := &list[i]; (c.Path == to || to == legacyPath && c.Path == firstDevicePath) && !c.HeldBy(pid) && len(c.Holders) < maxHolders {
					c.Holders = append(c.Holders, Process{pid, readText(dir + "/comm")})
				}
			}
		}
	}
	for i := range list {
		slices.SortFunc(list[i].Holders, func(a, b Process) int { return a.PID - b.PID })
	}
}

// Virtual reads the signs that distinguish a virtual machine from bare metal.
func (s System) Virtual() Virtual {
	v := Virtual{
		Vendor:     readText(s.Root + "/sys/class/dmi/id/sys_vendor"),
		Product:    readText(s.Root + "/sys/class/dmi/id/product_name"),
		Hypervisor: readText(s.Root + "/sys/hypervisor/type"),
		DeviceTree: readText(s.Root + "/proc/device-tree/hypervisor/compatible"),
	}
	if v.DeviceTree == "" {
		v.DeviceTree = readText(s.Root + "/proc/device-tree/ibm,partition-name")
	}
	bios, _ := os.ReadFile(s.Root + "/sys/firmware/dmi/entries/0-0/raw")
	v.Firmware = len(bios) > 0x13 && bios[1] > 0x13 && bios[0x13]&(1<<4) != 0 // Byte 1 is the length of the structure.
	b, _ := os.ReadFile(s.Root + "/proc/cpuinfo")
	for l := range strings.Lines(string(b)) {
		if k, flags, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(k) == "flags" {
			v.CPUFlags = strings.TrimSpace(flags)
			break
		}
	}
	return v
}

// State reads /sys/class/watchdog/watchdogN/state.
func (s System) State(path string) string {
	name := filepath.Base(path)
	if path == legacyPath {
		name = filepath.Base(firstDevicePath)
	}
	return readText(s.Root + "/sys/class/watchdog/" + name + "/state")
}

// Open opens a device, which starts its timer.
func (s System) Open(path string) (Handle, error) {
	fd, err := unix.Open(s.Root+path, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return fdHandle(fd), nil
}

// Adopt takes over a descriptor that is already open. It sets close-on-exec and verifies that the descriptor
// refers to a watchdog.
func (s System) Adopt(fd int) (Handle, error) {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, unix.FD_CLOEXEC); err != nil {
		return nil, fmt.Errorf("the inherited descriptor %d is not open: %w", fd, err)
	}
	h := fdHandle(fd)
	if _, _, err := h.Info(); err != nil {
		return nil, fmt.Errorf("the inherited descriptor %d is not a watchdog: %w", fd, err)
	}
	return h, nil
}

// fdHandle is a Handle for a raw descriptor. An *os.File would be closed when it is garbage collected, and a
// close feeds the device.
type fdHandle int

func (h fdHandle) Info() (string, uint32, error) {
	i, err := unix.IoctlGetWatchdogInfo(int(h))
	if err != nil {
		return "", 0, err
	}
	id, _, _ := strings.Cut(string(i.Identity[:]), "\x00")
	id = strings.TrimSpace(id)
	return id, effectiveOptions(id, i.Options), nil
}

func (h fdHandle) SetTimeout(s int) error {
	return unix.IoctlSetPointerInt(int(h), unix.WDIOC_SETTIMEOUT, s)
}

func (h fdHandle) Timeout() (int, error) {
	s, err := unix.IoctlGetUint32(int(h), unix.WDIOC_GETTIMEOUT)
	return int(s), err
}

func (h fdHandle) SetPretimeout(s int) error {
	return unix.IoctlSetPointerInt(int(h), unix.WDIOC_SETPRETIMEOUT, s)
}

func (h fdHandle) Pretimeout() (int, error) {
	s, err := unix.IoctlGetUint32(int(h), unix.WDIOC_GETPRETIMEOUT)
	return int(s), err
}

func (h fdHandle) Write(b []byte) (int, error) { return unix.Write(int(h), b) }

func (h fdHandle) Close() error { return unix.Close(int(h)) }

func (h fdHandle) FD() int { return int(h) }

// Virtual holds the signs that a machine is virtual, as reported by the kernel. CPUFlags are the flags in
// /proc/cpuinfo, where only x86 has a hypervisor flag. Vendor and Product are DMI's sys_vendor and
// product_name. Hypervisor is /sys/hypervisor/type. DeviceTree is the compatible string in
// /proc/device-tree/hypervisor, or the name of an IBM Power partition.
type Virtual struct {
	CPUFlags, Vendor, Product, Hypervisor, DeviceTree string
	// Firmware means that the BIOS characteristics describe a virtual machine (DSP0134 section 7.1.2.2, bit 4).
	// Not all virtual machines set that bit.
	Firmware bool
}

// virtualVendors are the DMI vendor and product names of virtual machines. systemd-detect-virt recognizes the
// same ones.
var virtualVendors = []string{"kubevirt", "qemu", "kvm", "vmware", "innotek", "virtualbox", "xen", "bochs", "parallels", "bhyve", "openstack", "google compute engine", "virtual machine", "apple virtualization"}

// Reason briefly describes the evidence that the machine is virtual. It returns "" on bare metal.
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
	if strings.Contains(dmi, "amazon ec2") && !strings.Contains(dmi, ".metal") { // EC2 also offers bare-metal instances.
		return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
	}
	for _, s := range virtualVendors {
		if strings.Contains(dmi, s) {
			return "DMI identifies the machine as " + strings.TrimSpace(v.Vendor+" "+v.Product)
		}
	}
	return ""
}
