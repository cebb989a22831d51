//go:build integration

package filesystem

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestBytesWritten checks that the kernel's write counter can be read for a real device, if this machine has
// one.
func TestBytesWritten(t *testing.T) {
	var st unix.Stat_t
	if err := unix.Stat("/", &st); err != nil {
		t.Fatal(err)
	}
	table, err := (&kernel{}).Mounts()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range table {
		d := m.dev
		if m.sourceDev != (devno{}) {
			d = m.sourceDev
		}
		if d.major != 0 && (&kernel{}).BytesWritten(d, "") > 0 {
			return
		}
	}
	t.Skip("needs a disk that has been written to")
}
