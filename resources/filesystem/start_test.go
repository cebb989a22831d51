package filesystem

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestDeviceWait checks that Start waits for a late device, and gives up on a missing one early enough for
// another node to try.
func TestDeviceWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		delete(f.devices, "/dev/vdb")
		r := newTestFilesystem(t, f, nil)
		time.AfterFunc(50*time.Millisecond, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.devices["/dev/vdb"] = vdb
		})
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")
		delete(f.devices, "/dev/vdb")
		began := time.Now()
		r = newTestFilesystem(t, f, func(o *Options) { o.DeviceWait = time.Hour })
		checkError(t, r.Start(timeoutContext(t, 2*time.Second), 1, false), "does not exist on this node")
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("Start stopped waiting for the device after %v, want at least 500ms", took)
		}
	})
}
