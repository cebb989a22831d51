package addrfilter

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// hasCgroupSupport caches only a success, because the cause of a failure may be temporary.
var hasCgroupSupport atomic.Bool

// CheckCgroupSupport returns an explanation if this process cannot use a CgroupFilter. It changes nothing.
func CheckCgroupSupport() error {
	if hasCgroupSupport.Load() {
		return nil
	}
	var name unix.Utsname
	_ = unix.Uname(&name)
	release := unix.ByteSliceToString(name.Release[:])
	own, _ := os.ReadFile("/proc/self/cgroup")
	if err := checkHierarchies(release, string(own)); err != nil {
		return err
	}
	err := testCgroupProgram()
	switch c := readConfinement(); {
	case err == nil:
		hasCgroupSupport.Store(true)
	case errors.Is(err, unix.EPERM) || c.userNamespace || !c.capable:
		return c.explain(unix.EPERM)
	case errors.Is(err, ebpf.ErrNotSupported) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS):
		return fmt.Errorf("this kernel (%s) cannot apply a deadline to a cgroup: install Linux 5.8 or later, built with CONFIG_CGROUP_BPF", release)
	}
	return explain(err)
}

// checkHierarchies checks that sockets belong to a cgroup v2, given the kernel's release and the contents of /proc/self/cgroup. Before
// Linux 5.15, the first use of the controllers net_cls or net_prio silently moves all new sockets to the root cgroup.
func checkHierarchies(release, own string) error {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor)
	hasNetControllers := strings.Contains(own, ":net_cls") || strings.Contains(own, ":net_prio")
	if !strings.Contains("\n"+own, "\n0::") || hasNetControllers && (major < 5 || major == 5 && minor < 15) {
		return errors.New("this machine uses cgroup v1: boot it with systemd.unified_cgroup_hierarchy=1")
	}
	return nil
}

// testCgroupProgram runs the program before and after a deadline, for the same reason as Filter.selfTest.
func testCgroupProgram() error {
	f, err := newCgroupFilter(nil)
	if err != nil {
		return err
	}
	defer f.Close()
	p, err := f.load(cgroupDirections[1])
	if err != nil {
		return err
	}
	defer p.Close()
	for left, want := range map[time.Duration]uint32{time.Hour: cgroupPass, 0: cgroupDrop} {
		f.SetDeadline(deadline.Now() + left)
		got, err := p.Run(&ebpf.RunOptions{Data: make([]byte, 64)})
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("the eBPF program returned %d instead of %d, so its clock may differ from the daemon's", got, want)
		}
	}
	return nil
}
