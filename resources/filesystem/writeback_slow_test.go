//go:build integration && slow

package filesystem

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/resources"
)

// TestStopAdvancesOnSlowDisk checks that a stop reports resources.ErrAdvancing while 20 MiB are flushed to a
// disk throttled to 1 MiB/s, and succeeds once the throttle is lifted.
func TestStopAdvancesOnSlowDisk(t *testing.T) {
	const throttle = "/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device"
	r, node, point := newLoopFilesystem(t, "ext4", 64<<20, []string{"-q", "-F"}, "noatime")
	d, err := blockDeviceNumber(node)
	if err != nil {
		t.Fatal(err)
	}
	limit := func(bytes int) error {
		return os.WriteFile(throttle, fmt.Appendf(nil, "%d:%d %d", d.major, d.minor, bytes), 0)
	}
	if err := r.Start(timeoutContext(t, testTimeout), 1, false); err != nil {
		t.Fatal(err)
	}
	if err := limit(1 << 20); err != nil {
		t.Skipf("cannot throttle disk writes: %v", err)
	}
	defer limit(0) //nolint:errcheck // the device goes with the test
	if err := os.WriteFile(filepath.Join(point, "rows"), make([]byte, 20<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := r.Stop(timeoutContext(t, 4*time.Second)); !errors.Is(err, resources.ErrAdvancing) {
			t.Errorf("Stop during writeback of 20 MiB = %v, want ErrAdvancing", err)
		}
	}
	if err := limit(0); err != nil {
		t.Fatal(err)
	}
	if err := r.Stop(timeoutContext(t, testTimeout)); err != nil || procMountsContains(t, point) {
		t.Errorf("Stop failed or left the file system mounted after the write limit was removed: %v", err)
	}
}
