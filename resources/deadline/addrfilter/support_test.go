package addrfilter

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestExplain(t *testing.T) {
	for _, c := range []struct {
		confinement
		err  error
		want string
	}{
		{confinement{userNamespace: true, capable: true, seccomp: true}, unix.EPERM, "user namespace"},
		{confinement{seccomp: true}, unix.EPERM, "CAP_SYS_ADMIN"},
		{confinement{capable: true, seccomp: true}, unix.EPERM, "SystemCallFilter="},
		{confinement{capable: true, seccomp: true}, unix.EACCES, "SELinux"},
	} {
		if got := c.explain(c.err); !errors.Is(got, c.err) || !strings.Contains(got.Error(), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestClockSaturates(t *testing.T) {
	for _, c := range []struct{ offset, process, kernel time.Duration }{
		{5, 7, 2}, {-5, 7, 12}, {5, 0, 0}, {5, math.MinInt64, 0}, {-5, math.MaxInt64, math.MaxInt64},
	} {
		if got := (clock{c.offset}).toKernel(c.process); got != c.kernel {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestCheckHierarchies(t *testing.T) {
	const hybrid = "4:net_cls,net_prio:/\n1:name=systemd:/a\n0::/a\n"
	for _, c := range []struct {
		release, own string
		isUsable     bool
	}{
		{"5.14.0-427.el9.x86_64", "0::/a\n", true},
		{"5.14.21-default", hybrid, false},
		{"5.15.0", hybrid, true},
		{"6.1.0", hybrid, true},
		{"6.1.0", "10:name=systemd:/a\n", false},
	} {
		if err := checkHierarchies(c.release, c.own); (err == nil) != c.isUsable {
			t.Errorf("%s with %q: %v", c.release, c.own, err)
		}
	}
}
