package addrfilter

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

const loopbackIndex = 1

// checkSupport returns an explanation if the kernel lacks tcx or refuses eBPF to this process. It tries the feature
// instead of comparing versions, because distributions backport it.
func checkSupport() error {
	// The library reports a query that is refused as unsupported, so the permission is checked first.
	m, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Hash, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	if err == nil {
		_ = m.Close()
		_, err = directions[0].attached(loopbackIndex)
	}
	unsupported := errors.Is(err, ebpf.ErrNotSupported)
	if c := readConfinement(); errors.Is(err, unix.EPERM) || unsupported && (c.userNamespace || !c.capable) {
		return c.explain(unix.EPERM) // the library's own text blames RLIMIT_MEMLOCK
	}
	if unsupported || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		var name unix.Utsname
		_ = unix.Uname(&name)
		return fmt.Errorf("this kernel (%s) cannot attach eBPF programs with tcx: install Linux 6.6 or later, built with "+
			"CONFIG_BPF_SYSCALL, or a kernel with tcx backported, as in RHEL 9.4", unix.ByteSliceToString(name.Release[:]))
	}
	return explain(err)
}

// confinement describes what may keep this process from using eBPF.
type confinement struct {
	userNamespace bool
	capable       bool // the process has CAP_SYS_ADMIN and CAP_NET_ADMIN
	seccomp       bool
}

func readConfinement() confinement {
	const (
		initialUserNamespace = "user:[4026531837]" // PROC_USER_INIT_INO
		needed               = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_NET_ADMIN
	)
	namespace, err := os.Readlink("/proc/self/ns/user")
	var caps [2]unix.CapUserData
	_ = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &caps[0])
	status, _ := os.ReadFile("/proc/thread-self/status")
	return confinement{
		userNamespace: err == nil && namespace != initialUserNamespace,
		capable:       caps[0].Effective&needed == needed,
		seccomp:       strings.Contains(string(status), "\nSeccomp:\t2"),
	}
}

// explain adds the likely cause and the remedy to a permission error, and returns other errors unchanged.
func explain(err error) error {
	var rejected *ebpf.VerifierError // the verifier also returns EACCES
	if !errors.Is(err, os.ErrPermission) || errors.As(err, &rejected) && len(rejected.Log) > 0 {
		return err
	}
	return readConfinement().explain(err)
}

func (c confinement) explain(err error) error {
	switch {
	case c.userNamespace:
		return fmt.Errorf("the daemon runs in a user namespace, such as an unprivileged container, where the kernel "+
			"refuses eBPF programs (%w): run it on the host, in a virtual machine or in a privileged container", err)
	case !c.capable:
		return fmt.Errorf("the daemon lacks the privileges for eBPF programs (%w): run it as root, with CAP_SYS_ADMIN and "+
			"CAP_NET_ADMIN", err)
	case c.seccomp && errors.Is(err, unix.EPERM):
		return fmt.Errorf("a seccomp filter denies the bpf system call (%w): permit it in SystemCallFilter= of "+
			"picket.service or in the container's profile, and restart the service, because a reload keeps the old filter", err)
	}
	return fmt.Errorf("a security module such as SELinux or AppArmor denies eBPF to the daemon (%w): find the denial in "+
		"the audit log, and permit the daemon to create maps and to load and run programs", err)
}

// selfTest runs the programs on a packet before and during a block. This also proves that their clock is not
// behind that of this process, which would make every deadline late.
func (f *Filter) selfTest() error {
	const ethernetSize = 14
	addr := netip.MustParseAddr("100::1") // reserved for discarding traffic (RFC 6666)
	frame := slices.Concat(make([]byte, ethernetSize-2), []byte{0x86, 0xdd},
		[]byte{0x60, 0, 0, 0, 0, 0, unix.IPPROTO_NONE, 1}, addr.AsSlice(), addr.AsSlice())
	for _, c := range []struct {
		from, until time.Duration
		want        int32
	}{{time.Hour, 2 * time.Hour, verdictNext}, {0, time.Hour, verdictDrop}} {
		now := deadline.Now()
		if err := errors.Join(f.Clear([]netip.Addr{addr}), f.Set([]Block{{addr, now + c.from, now + c.until}})); err != nil {
			return err
		}
		for _, h := range f.hooks {
			got, err := h.copies[0].Run(&ebpf.RunOptions{Data: frame})
			if err != nil {
				return err
			}
			if int32(got) != c.want {
				return fmt.Errorf("%s returned %d instead of %d, so its clock may differ from the daemon's",
					h.name, int32(got), c.want)
			}
		}
	}
	return f.Clear([]netip.Addr{addr})
}
