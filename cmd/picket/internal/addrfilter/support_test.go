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
