package filesystem

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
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

// TestBusyDevice checks that Start waits for a device that is busy for a moment, but mounts nothing once it has been canceled.
func TestBusyDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystem()
		r := newTestFilesystem(t, f, func(o *Options) { o.Fsck = FsckPreen })
		after := func(d time.Duration, change func()) {
			time.AfterFunc(d, func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				change()
			})
		}
		f.inUse["/dev/vdb"], f.fsckCode, f.mountErr = true, fsckOperationalError, unix.EBUSY
		after(time.Second, func() { f.inUse["/dev/vdb"] = false })
		after(2*time.Second, func() { f.fsckCode = 0 })
		after(3*time.Second, func() { f.mountErr = nil })
		checkError(t, r.Start(timeoutContext(t, testTimeout), 1, false), "")
		checkError(t, r.Stop(timeoutContext(t, testTimeout)), "")

		f.mountErr = unix.EBUSY
		checkError(t, r.Start(timeoutContext(t, testTimeout), 2, false), "busy")
		ctx, cancel := context.WithCancel(t.Context())
		after(time.Second+time.Millisecond, func() { cancel(); f.mountErr = nil })
		err := r.Start(ctx, 3, false)
		time.Sleep(busyDeviceWait)
		if err == nil || topMount(f.table, "/webdata") != nil {
			t.Errorf("a canceled Start returned %v and left the mounts %v", err, mountPoints(f.table))
		}
	})
}
