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
	legacyPath      = "/dev/watchdog" // watchdog0 under its old name
	firstDevicePath = "/dev/watchdog0"
	// maxDevices bounds how many devices are looked at.
	maxDevices = 32
	// maxHolders bounds how many processes are named for one: a device lets itself be opened once, but a
	// descriptor can be passed on.
	maxHolders = 8
)

// Kernel is the interface to the operating system; [System] is the real one.
type Kernel interface {
	// Look lists the machine's watchdogs without opening any, by name.
	Look() ([]Candidate, error)
	// Open opens a device, which starts it. It errs with unix.EBUSY while somebody else has it.
	Open(path string) (Handle, error)
	// Adopt takes over a descriptor that is open already.
	Adopt(fd int) (Handle, error)
	// Virtual reads what tells a virtual machine from a bare one.
	Virtual() Virtual
	// State reads whether a device is active or inactive; "" where the kernel does not tell.
	State(path string) string
}

// Handle is one open watchdog. Everything but Info, Timeout and Pretimeout feeds it.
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

// System is the real kernel. Root is put before every path, so that a test can lay out files; "" is /.
type System struct{ Root string }

// Look reads /sys/class/watchdog and who has the devices open.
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
		// A driver that is older than the kernel's watchdog core, as ipmi_watchdog: only opening it tells more.
		out = append(out, s.legacyCandidate())
	}
	if len(out) > 0 {
		s.addLinks(out)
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

// addLinks fills in the symbolic links of /dev.
func (s System) addLinks(list []Candidate) {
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

// legacyCandidate describes /dev/watchdog of a driver that sysfs knows nothing of. ipmi_watchdog is known by its
// parameters (drivers/char/ipmi/ipmi_watchdog.c): with action=none it resets nothing, with nowayout it ignores the
// magic close.
func (s System) legacyCandidate() Candidate {
	c := Candidate{Path: legacyPath, Unsure: true}
	dir := s.Root + "/sys/module/ipmi_watchdog/parameters"
	if _, err := os.Stat(dir); err != nil {
		return c
	}
	c.Identity, c.Driver = "IPMI", "ipmi_watchdog" // as WDIOC_GETSUPPORT says it
	if readText(dir+"/action") == "none" {
		c.Harmless = "ipmi_watchdog was loaded with action=none and never resets the machine: reload it with action=reset"
	}
	if nowayout := readText(dir + "/nowayout"); nowayout != "" {
		c.Unsure, c.Nowayout = false, nowayout != "N" && nowayout != "0"
	}
	return c
}

// readText reads one small file without its newline; "" where it cannot be read.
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

// readLinkBase is the last part of where a symbolic link leads.
func readLinkBase(path string) string {
	to, err := os.Readlink(path)
	if err != nil {
		return ""
	}
	return filepath.Base(to)
}

// addHolders fills in who has the devices open, as far as /proc tells this process.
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
			continue // it ended, or is another's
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

// Virtual reads what tells a virtual machine from a bare one.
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
	v.Firmware = len(bios) > 0x13 && bios[1] > 0x13 && bios[0x13]&(1<<4) != 0 // its own length is in byte 1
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

// Open opens a device, which starts it.
func (s System) Open(path string) (Handle, error) {
	fd, err := unix.Open(s.Root+path, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return fdHandle(fd), nil
}

// Adopt takes over a descriptor that is open already, and sees that it is one of a watchdog.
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

// fdHandle is a bare descriptor: an *os.File would be closed when it is collected, and a close is a feed.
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
